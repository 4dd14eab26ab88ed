// The tsetcd side of a run with restarts: one member, or three that act as one target. Faults are injected between
// calls, so that no call's outcome is ambiguous.
import { freePorts } from '../../../support/free-ports.mjs';
import { DifferentialServer } from './servers.mjs';
import { Target } from './target.mjs';

/** Reads that may lag behind on a member which is not the leader. */
const inOrder = (message) =>
  Buffer.isBuffer(message) || typeof message !== 'object' || message === null
    ? message
    : Array.isArray(message)
      ? message.map(inOrder)
      : Object.fromEntries(Object.entries(message).map(([k, v]) => [k, k === 'serializable' ? false : inOrder(v)]));

export class RestartingCluster {
  kind = 'tsetcd';
  disturbances = 0;
  #members = [];
  #targets = new Map();
  /** Ends when no member is about to stop or start. */
  #disturbance = Promise.resolve();
  #rng;

  /** @param members  1 or 3 */
  static async start({ members, program, rng }) {
    const side = new RestartingCluster();
    side.#rng = rng;
    const ports = await freePorts(2 * members);
    for (let i = 0; i < members; i++) {
      // Three members catch up by snapshots after a few entries.
      const flags =
        members === 1
          ? []
          : [
              '--snapshot-count=30',
              '--snapshot-catchup-entries=10',
              '--heartbeat-interval=50',
              '--election-timeout=500',
            ];
      side.#members.push(
        new DifferentialServer('tsetcd', { name: `m${i}`, ports: ports.slice(2 * i, 2 * i + 2), program, flags }),
      );
    }
    for (const m of side.#members) m.launch(side.#cluster);
    await side.settled();
    return side;
  }

  get #cluster() {
    return this.#members.map((m) => `${m.name}=${m.peerUrl}`).join(',');
  }

  get #running() {
    return this.#members.filter((m) => m.alive);
  }

  /** At least a quorum, whatever is down on purpose. */
  get alive() {
    return this.#running.length * 2 > this.#members.length;
  }

  get urls() {
    return this.#members.map((m) => m.peerUrl);
  }

  logTail() {
    return this.#members.map((m) => m.logTail()).join('\n');
  }

  /** All that run have a leader and answer. */
  async settled() {
    await Promise.all(this.#running.map((m) => m.ready()));
  }

  /** The answers of one member, any of those that run. */
  #any() {
    return this.#of(this.#rng.pick(this.#running));
  }

  #of(member) {
    let target = this.#targets.get(member);
    if (target === undefined) this.#targets.set(member, (target = new Target(member)));
    return target;
  }

  #sent(message) {
    return this.#members.length === 1 ? message : inOrder(message);
  }

  async unary(name, message, token) {
    const target = this.#any();
    // A transaction that reads no key waits for nobody, as in etcd: without a read before it, a follower answers with an older revision.
    if (this.#members.length > 1 && name === 'KV/Txn') await target.unary('KV/Range', { key: Buffer.of(0) }, token);
    return target.unary(name, this.#sent(message), token);
  }

  collect(name, message, token) {
    return this.#any().collect(name, this.#sent(message), token);
  }

  /** A stream to one of those that run, once they have settled; it ends with its member. */
  async stream(name) {
    await this.#disturbance;
    return this.#any().stream(name);
  }

  /** Asks each member by itself. */
  each(name, message) {
    return Promise.all(this.#running.map((m) => this.#of(m).unary(name, message)));
  }

  /** One member is killed or stopped; of three it may stay away for a while. @returns what happened, for the report */
  disturb() {
    this.disturbances++;
    const disturbance = this.#disturb();
    this.#disturbance = disturbance;
    return disturbance;
  }

  async #disturb() {
    const alone = this.#members.length === 1;
    const away = this.#members.filter((m) => !m.alive);
    const what = [];
    if (away.length === 0) {
      const member = this.#rng.pick(this.#members);
      const signal = this.#rng.pick(['SIGKILL', 'SIGKILL', 'SIGTERM']);
      what.push(`${signal} for ${member.name}`);
      this.#targets.get(member)?.close();
      this.#targets.delete(member);
      await member.stop(signal);
      away.push(member);
    }
    if (alone || this.#rng.chance(0.7))
      for (const member of away) {
        if (this.#rng.chance(0.3)) {
          member.loseIndex();
          what.push(`${member.name} lost its index`);
        }
        member.launch(this.#cluster);
        what.push(`${member.name} is back`);
      }
    await this.settled();
    return what.join(', ');
  }

  /** All members run. */
  async whole() {
    for (const m of this.#members) if (!m.alive) m.launch(this.#cluster);
    await this.settled();
  }

  close() {
    for (const t of this.#targets.values()) t.close();
  }

  async remove() {
    this.close();
    await Promise.all(this.#members.map((m) => m.remove()));
  }
}
