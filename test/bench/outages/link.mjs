// A TCP relay that simulates one direction of the network between two members, with latency, limited bandwidth and
// partitions.

/** Connections share the bandwidth in turns of this many bytes. */
const quantumBytes = 8192;

export class Link {
  delayMs = 0;
  mbitPerSecond = Infinity;
  #busyUntilMs = 0;
  /** The relays that are waiting for a cut link to heal. Undefined while the link is up. */
  #blocked;
  #generation = 0;
  #sockets = new Set();
  #sleepUntil;

  /** If `isExact` is false, delays may be up to a millisecond too long, but they never block the event loop. */
  constructor({ isExact = true } = {}) {
    this.#sleepUntil = isExact ? sleepExactlyUntil : sleepUntil;
  }

  /** Holds all data back, as TCP does while its packets are lost. */
  cut() {
    this.#blocked ??= [];
  }

  heal() {
    const blocked = this.#blocked ?? [];
    this.#blocked = undefined;
    for (const resume of blocked) resume();
  }

  /** Silently drops all further data on the established connections, like a firewall that has lost its state. */
  blackHole() {
    this.#generation++;
  }

  /** Resets the established connections, and loses the data that is on its way. */
  reset() {
    this.blackHole();
    for (const socket of this.#sockets) socket.resetAndDestroy();
    this.heal();
  }

  async relay(from, to) {
    this.#sockets.add(from);
    from.once('close', () => this.#sockets.delete(from));
    const generation = this.#generation;
    let delivered = Promise.resolve();
    const deliver = async (action) => {
      if (this.#blocked !== undefined) await new Promise((resume) => this.#blocked.push(resume));
      if (generation !== this.#generation) return;
      const dueMs = performance.now() + this.delayMs;
      delivered = delivered.then(() => this.#sleepUntil(dueMs)).then(action);
    };
    try {
      for await (const chunk of from) {
        const step = this.mbitPerSecond === Infinity ? chunk.length : quantumBytes;
        for (let at = 0; at < chunk.length; at += step) {
          const part = chunk.subarray(at, at + step);
          await this.#transmit(part.length);
          await deliver(() => to.write(part));
        }
      }
      await deliver(() => to.end());
    } catch {
      await deliver(() => to.destroy());
    }
  }

  #transmit(bytes) {
    if (this.mbitPerSecond === Infinity) return undefined;
    // Let a transmission start up to 5 ms in the past, so that late timers do not reduce the bandwidth.
    this.#busyUntilMs = Math.max(this.#busyUntilMs, performance.now() - 5) + bytes / (125 * this.mbitPerSecond);
    return sleepUntil(this.#busyUntilMs);
  }
}

function sleepUntil(dueMs) {
  const ms = dueMs - performance.now();
  return ms <= 0 ? undefined : new Promise((resolve) => setTimeout(resolve, Math.ceil(ms)));
}

const neverNotified = new Int32Array(new SharedArrayBuffer(4));

/** Timers have a resolution of 1 ms, so this spends the last millisecond in short blocking waits. */
async function sleepExactlyUntil(dueMs) {
  await sleepUntil(dueMs - 1.5);
  while (performance.now() < dueMs) {
    Atomics.wait(neverNotified, 0, 0, 0.05);
    await new Promise(setImmediate);
  }
}
