/** Cluster operations and invariant checks for the fencing scenarios. The seed determines roles, delays and sizes. */
import { Cluster as ClusterRpc, KV, Maintenance } from '../../../src/api/gen/methods.ts';
import { utf8Bytes, utf8Text } from '../../../src/base/bytes.ts';
import { silentLog } from '../../../src/base/log.ts';
import type { SeededRandom } from '../../support/seeded-random.ts';
import { BootstrapError } from '../../../src/server/bootstrap/bootstrap.ts';
import { UnusableDataError } from '../../../src/server/bootstrap/data-dir.ts';
import { restoreSnapshot } from '../../../src/server/offline/restore.ts';
import { forceSingleMemberCluster } from '../../../src/server/offline/survivor.ts';
import type { OfflineToolContext } from '../../../src/server/offline/tool-context.ts';
import { MemberRemovedError } from '../../../src/server/server.ts';
import { WalError } from '../../../src/server/wal/errors.ts';
import { BoltSnapshot } from '../../../src/store/bbolt/bolt-snapshot.ts';
import type { InProcessChannel } from '../../../src/wire/in-process.ts';
import { Cluster } from '../cluster.ts';
import { generatePlan } from '../knobs.ts';
import type { Machine } from '../machine.ts';
import { SimClock, World } from '../world.ts';

const pollMs = 100;
/** The timeout for each awaited condition, in simulated time. */
const limitMs = 90_000;
/**
 * The event limit, which is twice what the longest scenario needs. It stops a simulation in which members with
 * different histories reject each other's entries forever.
 */
const eventsMax = 100_000;

export class FencingHarness {
  readonly world: World;
  readonly cluster: Cluster;
  readonly random: SeededRandom;
  /** Machines that must not serve clients. No other machine may stop by itself, unless it is in `mayStop`. */
  readonly fenced = new Set<Machine>();
  readonly mayStop = new Set<Machine>();
  readonly #clock: SimClock;

  constructor(seed: number) {
    this.world = new World(seed);
    this.random = this.world.random('accident');
    const { knobs } = generatePlan(seed);
    const network = { ...knobs.network, loss: knobs.network.loss / 4 };
    const flags = knobs.flags.filter((flag) => flag.startsWith('--snapshot-c'));
    flags.push('--strict-reconfig-check=false', '--heartbeat-interval=200');
    this.cluster = new Cluster(this.world, { ...knobs, network, flags, lookMs: 0, fencing: true }, undefined);
    const owner = { alive: true, busyUntil: 0, number: -1, process: undefined };
    this.#clock = new SimClock(this.world, owner, { rate: 1, wallOffsetMs: 0, lookMs: 0 }, 'operator');
    this.#clock.every(pollMs, () => this.#check());
  }

  #check(): void {
    for (const m of this.fenced)
      if (m.process?.channel !== undefined) this.world.fail(`${m.name} serves clients with data of another history`);
    const ids = this.cluster.machines.flatMap((m) => m.process?.server?.member.memberId ?? []);
    if (new Set(ids).size < ids.length) this.world.fail('two processes run as one member');
  }

  /** Adds the three machines of `bootstrap`, but starts none. */
  addMachines({ grown = false } = {}): [Machine, Machine, Machine] {
    const all = [0, 1, 2].map(() => this.cluster.addMachine());
    all.push(...all.splice(0, this.random.u32() % 3));
    for (const m of all) m.initialCluster = describe(grown ? all.slice(0, all.indexOf(m) + 1) : all);
    return all as [Machine, Machine, Machine];
  }

  /**
   * Bootstraps three members, and writes the key `old`. With `grown`, the first of the returned machines starts alone,
   * and the other two are added to it.
   */
  async bootstrap({ grown = false } = {}): Promise<[Machine, Machine, Machine]> {
    const all = this.addMachines({ grown });
    const [a, b, c] = all;
    await this.serve(...(grown ? [a] : all));
    for (const m of grown ? [b, c] : []) {
      await this.addMember(a, m);
      m.joining = true;
      await this.serve(m);
    }
    await this.put(a, 'old');
    return [a, b, c];
  }

  /**
   * Runs the simulation for `ms`. The event limit is checked after every event, since a storm of rejected raft messages
   * can grow while almost no simulated time passes.
   */
  #runFor(ms: number, isDone?: () => boolean): Promise<void> {
    return this.world.runTo(this.world.now + ms, () => {
      if (this.world.events > eventsMax) this.world.fail('the members exchange messages without end');
      return isDone?.() === true;
    });
  }

  /** Advances simulated time by at least `ms`. */
  async advance(ms: number): Promise<void> {
    await this.#runFor(ms * (1 + this.random.float() / 4));
    if (this.world.failure !== undefined) throw new Error(this.world.failure);
  }

  async until(what: string, holds: () => boolean): Promise<void> {
    if (!holds()) await this.#runFor(limitMs, holds);
    if (!holds()) this.world.fail(`waited in vain for ${what}`);
    await this.advance(0);
  }

  async #run<T>(what: string, work: () => Promise<T>): Promise<T> {
    let isSettled = false;
    const result = work().finally(() => (isSettled = true));
    result.catch(() => undefined);
    await this.until(what, () => isSettled);
    return result;
  }

  /** Calls a member, and retries while it has no leader. */
  async #call<T>(m: Machine, call: (channel: InProcessChannel) => Promise<T>): Promise<T> {
    for (const endMs = this.world.now + limitMs; ; await this.advance(pollMs)) {
      await this.until(`${m.name} to serve`, () => m.process?.channel !== undefined);
      try {
        return await this.#run(`an answer of ${m.name}`, () => call(m.process?.channel as InProcessChannel));
      } catch (error) {
        if (this.world.now > endMs) throw error;
      }
    }
  }

  start(...machines: Machine[]): void {
    for (const m of machines) {
      m.stopsFor = (_process, error) => {
        const isRefusal = [BootstrapError, UnusableDataError, WalError, MemberRemovedError].some(
          (e) => error instanceof e,
        );
        // A member that imitates etcd may stop with any error, since etcd may panic when a peer has a different
        // history.
        if ((isRefusal || m.isEtcd) && (this.fenced.has(m) || this.mayStop.has(m))) return;
        this.world.fail(`${m.name} must run, but stopped: ${String(error)}`);
      };
      m.start();
    }
  }

  /** Starts machines, and waits until they answer their peers or have stopped. */
  async launch(...machines: Machine[]): Promise<void> {
    this.start(...machines);
    await this.until('the start', () => machines.every((m) => m.process?.peers.isStarted !== false));
  }

  async serve(...machines: Machine[]): Promise<void> {
    this.start(...machines);
    await this.until('the members to serve', () => machines.every((m) => m.process?.channel !== undefined));
    // Wait until every member has learned that its peers have started serving clients.
    await this.advance(2000);
  }

  /** Starts a machine, and marks it as one that must never serve clients. */
  async startFenced(m: Machine): Promise<void> {
    this.fenced.add(m);
    await this.launch(m);
  }

  stopped(...machines: Machine[]): Promise<void> {
    return this.until(`${machines.map((m) => m.name).join(' and ')} to stop`, () => machines.every((m) => !m.process));
  }

  kill(...machines: Machine[]): void {
    for (const m of machines) {
      m.die('process');
      m.disk.settle();
    }
  }

  isolate(m: Machine): void {
    for (const other of this.cluster.machines.filter((o) => o !== m)) {
      this.cluster.network.cut(m.number, other.number, true);
      this.cluster.network.cut(other.number, m.number, true);
    }
  }

  heal(): void {
    this.cluster.network.healAll();
  }

  /** Makes a machine behave like etcd, which neither runs fencing checks nor supplies data for its peers' checks. */
  runAsEtcd(m: Machine): void {
    m.isEtcd = true;
  }

  wipe(...machines: Machine[]): void {
    this.kill(...machines);
    for (const m of machines) {
      m.disk.replaceWith(undefined);
      this.cluster.oracle.forget(m);
    }
  }

  /** Raises the term by restarting the members, so that raft prefers their logs to those of a new cluster. */
  async raiseTerm(...machines: Machine[]): Promise<void> {
    for (let i = 0; i < 3; i++) {
      this.kill(...machines);
      await this.serve(...machines);
    }
  }

  async forceNewCluster(m: Machine): Promise<void> {
    this.kill(m);
    m.extraFlags = ['--force-new-cluster'];
    await this.launch(m);
    m.extraFlags = [];
  }

  async rescue(m: Machine): Promise<void> {
    const options = { dataDir: 'data', walDir: '', copy: 'data.before-rescue', peerUrls: [m.url] };
    await this.#run('the rescue', () => forceSingleMemberCluster(this.#tool(m), options));
  }

  backUp(m: Machine): Promise<Uint8Array> {
    const view = m.process?.server?.member.backend.view();
    if (view === undefined) throw new Error(`${m.name} is down`);
    return this.#run('the backup', async () => {
      const snapshot = new BoltSnapshot({ view, clock: this.#clock, reportCorruptRow: () => undefined });
      const chunks: Uint8Array[] = [];
      await snapshot.totalBytes();
      for (let chunk = await snapshot.next(); chunk; chunk = await snapshot.next()) chunks.push(Buffer.from(chunk));
      snapshot.close();
      return Buffer.concat(chunks);
    });
  }

  /** Restores a backup with the original cluster token and members, so that all ids stay the same. */
  async restore(backup: Uint8Array, ...machines: Machine[]): Promise<void> {
    this.wipe(...machines);
    for (const m of machines) {
      const file = m.disk.open('backup.db', { write: true, create: true });
      file.write(backup, 0);
      file.close();
      const { name, initialCluster, url } = m;
      await this.#run('the restore', () =>
        restoreSnapshot(this.#tool(m), {
          path: 'backup.db',
          dataDir: 'data',
          walDir: '',
          skipHashCheck: true,
          bumpRevision: 0,
          markCompacted: false,
          name,
          initialCluster,
          initialClusterToken: 'etcd-cluster',
          initialAdvertisePeerUrls: url,
        }),
      );
    }
  }

  #tool({ disk }: Machine): OfflineToolContext {
    return { disk, clock: this.#clock, log: silentLog, storageLog: silentLog, lockTimeoutMs: 1 };
  }

  /** Writes a key one to three times, or `times` times, and lets the followers learn that it is committed. */
  async put(m: Machine, key: string, times = 1 + (this.random.u32() % 3)): Promise<void> {
    for (let i = 0; i < times; i++)
      await this.#call(m, (channel) => channel.unary(KV.put, { key: utf8Bytes(key), value: utf8Bytes(`${i}`) }));
    await this.advance(2000);
  }

  /** Writes `key` repeatedly until the store reaches `revision`. */
  async writeUntilRevision(m: Machine, key: string, revision: number): Promise<void> {
    while ((m.process?.server?.member.kv.currentRev ?? revision) < revision) await this.put(m, key, 1);
  }

  /** Compacts and defragments. Without defragmentation, compacted key versions could still be read from the disk. */
  async compact(m: Machine): Promise<void> {
    const revision = m.process?.server?.member.kv.currentRev ?? 0;
    await this.#call(m, (channel) => channel.unary(KV.compact, { revision, physical: true }).catch(() => undefined));
    await this.#call(m, (channel) => channel.unary(Maintenance.defragment, {}));
    await this.advance(5000);
  }

  async addMember(via: Machine, m: Machine): Promise<void> {
    const isAdded = (): boolean =>
      via.process?.server?.member.cluster.members().some((x) => x.peerUrls[0] === m.url) === true;
    await this.#call(via, async (channel) => isAdded() || channel.unary(ClusterRpc.memberAdd, { peerURLs: [m.url] }));
    await this.advance(2000);
  }

  async removeMember(via: Machine, { memberId: ID = 0n }: Machine): Promise<void> {
    const isRemoved = (): boolean => via.process?.server?.member.cluster.isRemoved(ID) === true;
    await this.#call(via, async (channel) => isRemoved() || channel.unary(ClusterRpc.memberRemove, { ID }));
  }

  /** Checks that each of `machines` accepts a write and has exactly the given `keys`. */
  async expectKeys(machines: readonly Machine[], ...keys: string[]): Promise<void> {
    for (const m of machines) {
      await this.#call(m, (channel) => channel.unary(KV.deleteRange, { key: utf8Bytes('absent') }));
      const all = { key: Uint8Array.of(0), rangeEnd: Uint8Array.of(0) };
      const { kvs } = await this.#call(m, (channel) => channel.unary(KV.range, all));
      const found = kvs.map(({ key }) => utf8Text(key)).join();
      if (found !== [...keys].sort().join()) this.world.fail(`${m.name} serves [${found}], not [${keys.join()}]`);
    }
    await this.advance(0);
  }
}

const describe = (machines: readonly Machine[]): string => machines.map((m) => `${m.name}=${m.url}`).join();
