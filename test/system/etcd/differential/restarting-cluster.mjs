// A tsetcd cluster of one or three members that is compared with etcd while its members restart. Faults are injected
// between calls, so that no call's outcome is ambiguous.
import { freePorts } from '../../../support/free-ports.mjs';
import { DifferentialServer } from './servers.mjs';
import { Target } from './target.mjs';

/** Makes the reads in a request linearizable, because serializable reads may be stale on a follower. */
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
  /** Resolves when no member is being stopped or started. */
  #disturbance = Promise.resolve();
  #rng;

  /** Starts a cluster. `members` is its size, either 1 or 3. */
  static async start({ members, program, rng }) {
    const side = new RestartingCluster();
    side.#rng = rng;
    const ports = await freePorts(2 * members);
    for (let i = 0; i < members; i++) {
      // In a three-member cluster, keep the log short so that a lagging member needs a snapshot.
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

  /** Whether a quorum is running. A minority may be down on purpose. */
  get alive() {
    return this.#running.length * 2 > this.#members.length;
  }

  get urls() {
    return this.#members.map((m) => m.peerUrl);
  }

  logTail() {
    return this.#members.map((m) => m.logTail()).join('\n');
  }

  /** Waits until every running member has a leader and responds. */
  async settled() {
    await Promise.all(this.#running.map((m) => m.ready()));
  }

  /** Returns the client of a random running member. */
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
    // As in etcd, a txn that reads no key does not wait for the leader. Read first, so that a follower does not respond
    // with a stale revision.
    if (this.#members.length > 1 && name === 'KV/Txn') await target.unary('KV/Range', { key: Buffer.of(0) }, token);
    return target.unary(name, this.#sent(message), token);
  }

  collect(name, message, token) {
    return this.#any().collect(name, this.#sent(message), token);
  }

  /** Opens a stream to a running member, after any restart in progress. The stream ends when that member stops. */
  async stream(name) {
    await this.#disturbance;
    return this.#any().stream(name);
  }

  /** Sends the request to every running member. */
  each(name, message) {
    return Promise.all(this.#running.map((m) => this.#of(m).unary(name, message)));
  }

  /**
   * Kills or stops one member. In a three-member cluster it may stay down for a while. @returns a description for the
   * report
   */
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

  /** Restarts the members that are down, and waits until all are ready. */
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
