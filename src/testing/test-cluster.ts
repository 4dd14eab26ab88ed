/**
 * Real members with in-memory disks and an in-memory network. They keep etcd's default timeouts, so that a busy machine
 * does not cause elections. Where a test would wait for such a timeout, the cluster makes raft tick faster instead.
 */
import { type AddressInfo, createServer } from 'node:net';
import type { RaftRequest } from '../api/proposal.ts';
import { RpcError } from '../api/status.ts';
import { yieldToEventLoop } from '../base/slicing/time-slices.ts';
import { Client } from '../client/client.ts';
import { validateOptions, type OptionSchema, checkOptions } from '../client/known-options.ts';
import type { ClientOptions } from '../client/options.ts';
import { conserveAddressSpace } from '../host/address-space.ts';
import { requireSupportedNode } from '../host/platform/runtime.ts';
import { RealClock } from '../host/real-clock.ts';
import type { Member } from '../server/consensus/member.ts';
import { completionFromCallback } from '../server/consensus/proposals.ts';
import { buildEmbeddedConfig } from '../server/start/embedded.ts';
import { TestClusterMember } from './cluster-member.ts';
import { TestLeaseClock } from './lease-clock.ts';
import { TestMemberChannel } from './member-channel.ts';
import { waitAtMost } from '../client/timers.ts';
import { checkArgumentCount } from '../client/checks/ignored-arguments.ts';

const membersMax = 9;
/** Longest wait for the cluster to settle, ms. It takes milliseconds, unless the machine is overloaded. */
const settleMsMax = 30_000;
/**
 * The number of event loop turns between two accelerated raft ticks: enough for a message, a WAL write and the
 * response.
 */
const turnsPerTick = 8;
/** How many consecutive calls of a client may finish before time advances, such as a login and the call after it. */
const callRoundsMax = 8;
/** Longest wait for one of these calls, ms. */
const callWaitMsMax = 3000;

/** The options of `startCluster`. */
export interface ClusterOptions {
  /** The number of members, from 1 to 9. Default 3. */
  readonly members?: number | undefined;
  /** Each member also listens for clients on a free port of 127.0.0.1: see `endpoints`. */
  readonly listen?: boolean | undefined;
  /** Flags of `tsetcd server` for every member, without dashes: `{ 'max-txn-ops': 256 }`. */
  readonly flags?: Readonly<Record<string, string | number | boolean>> | undefined;
}

const knownOptions = {
  members: 'number',
  listen: 'boolean',
  flags: true,
} as const satisfies OptionSchema<ClusterOptions>;

/**
 * Starts a cluster in this process. Resolves once all members are ready to serve requests.
 *
 *   await using cluster = await startCluster({ members: 3 });
 *
 * @throws TypeError for invalid options, or the startup error of a member
 */
export function startCluster(options: ClusterOptions = {}): Promise<TestCluster> {
  if (typeof options === 'object') options = checkOptions(options, arguments, 0, 'startCluster({ members })');
  return TestCluster.start(options);
}

/**
 * A cluster for tests. Members are named `m1`, `m2` and so on. Each action resolves when the cluster has settled after
 * it.
 */
export class TestCluster {
  /** An in-process client for the whole cluster. It cannot reach isolated members. */
  readonly client: Client;
  /** The names of the members. */
  readonly members: readonly string[];
  /** The members' client URLs, in the same order; empty without `listen`. They stay the same after a restart. */
  readonly endpoints: readonly string[];
  readonly #members: TestClusterMember[] = [];
  readonly #clients = new Set<Client>();
  readonly #channels = new Set<TestMemberChannel>();
  /** The calls and password lookups in progress that time must wait for. */
  readonly #pending = new Set<Promise<unknown>>();
  readonly #clock = new RealClock();
  readonly #leaseClock = new TestLeaseClock();
  /** Keeps the process alive while the cluster runs, since the members' own timers do not. */
  readonly #keepAlive: NodeJS.Timeout;
  /** Actions run one after another. */
  #queue: Promise<unknown> = Promise.resolve();
  /**
   * The raft commit index when the last action (such as `stop` or `isolate`) ended. The action waits only for this
   * index to be applied, not for later ones, since the test's own writes may continue meanwhile.
   */
  #committed = 0;
  #closing: Promise<void> | undefined;

  private constructor(names: readonly string[], endpoints: readonly string[], flags: ClusterOptions['flags']) {
    this.members = names;
    this.endpoints = endpoints;
    // Peer URLs only identify the members: nothing connects to them.
    const peerUrl = (name: string): string => `http://${name}.invalid:2380`;
    for (const [i, name] of names.entries()) {
      const cluster = {
        'initial-cluster': names.map((n) => `${n}=${peerUrl(n)}`).join(),
        'initial-advertise-peer-urls': peerUrl(name),
      };
      const config = buildEmbeddedConfig({
        name,
        url: endpoints[i] ?? 'http://127.0.0.1:0',
        flags: { ...flags, ...cluster },
      });
      const shared = { clock: this.#clock, leaseClock: this.#leaseClock, members: this.#members };
      this.#members.push(
        new TestClusterMember({ config: { ...config, listenPeerUrls: [] }, listen: endpoints.length > 0, ...shared }),
      );
    }
    this.client = this.connect();
    this.#keepAlive = setInterval(() => {}, 1 << 30);
  }

  /** Called by `startCluster`. @internal */
  static async start(options: ClusterOptions): Promise<TestCluster> {
    requireSupportedNode();
    if (typeof options !== 'object') throw new TypeError('startCluster takes options: startCluster({ members: 3 })');
    validateOptions(options, knownOptions, 'startCluster');
    const { members = 3, listen = false, flags } = options;
    if (!Number.isInteger(members) || members < 1 || members > membersMax)
      throw new TypeError(`members must be a whole number from 1 to ${membersMax}, not ${members}`);
    conserveAddressSpace();
    const names = Array.from({ length: members }, (_, i) => `m${i + 1}`);
    const cluster = new TestCluster(names, listen ? await findFreeUrls(members) : [], flags);
    try {
      await cluster.#act(async () => {
        for (const member of cluster.#members) await member.start();
      });
      return cluster;
    } catch (error) {
      await cluster.close();
      throw error;
    }
  }

  /**
   * The name of the leader.
   * @throws Error if there is no leader because a majority is stopped or isolated
   */
  get leader(): string {
    const leader = this.#leader;
    if (leader === undefined) throw new Error('the cluster has no leader: start or heal a majority of its members');
    return leader.name;
  }

  /**
   * Creates another client, which is closed with the cluster. With `member`, the client connects only to that member
   * and is isolated together with it, which lets a test partition one of its own components. The other options are
   * those of `connect`.
   */
  connect(
    options: { readonly member?: string | undefined } & Omit<
      ClientOptions,
      'endpoints' | 'connect' | 'tls' | 'leaseClock'
    > = {},
  ): Client {
    if (typeof options !== 'object') throw new TypeError("connect takes options: cluster.connect({ member: 'm1' })");
    options = checkOptions(options, arguments, 0, 'cluster.connect({ member })');
    this.#checkOpen();
    const { member: only, ...rest } = options;
    const connect: ClientOptions['connect'] = ({ text }) => {
      const member = this.#members.find((m) => m.name === text);
      const reach = (): TestClusterMember['server'] =>
        member?.state === 'serving' && (only === text || !member.isIsolated) ? member.server : undefined;
      const channel: TestMemberChannel = new TestMemberChannel(text, this.#clock, reach, () =>
        this.#channels.delete(channel),
      );
      channel.onCall = (path, response) => {
        // The calls of the Lock and Election services may wait for a lease to expire.
        if (member?.isConnected === true && path.startsWith('/etcdserverpb.')) void this.#track(response);
      };
      this.#channels.add(channel);
      return channel;
    };
    const endpoints = only === undefined ? this.members : [this.#find(only).name];
    const given = rest.password;
    const password =
      typeof given === 'function' ? (refused?: string) => this.#track(Promise.resolve(given(refused))) : given;
    const client = new Client({ ...rest, password, endpoints, connect, leaseClock: this.#leaseClock });
    for (const other of this.#clients) if (other.connection.closed) this.#clients.delete(other);
    this.#clients.add(client);
    return client;
  }

  /** Stops a member as if it had crashed, without transferring leadership. The member keeps its data. */
  stop(member: string): Promise<void> {
    checkArgumentCount(arguments, 1, 'cluster.stop(member)');
    return this.#act(() => {
      const stopped = this.#find(member).stop();
      this.#dropUnreachable();
      return stopped;
    });
  }

  /** Starts a stopped member again. */
  start(member: string): Promise<void> {
    checkArgumentCount(arguments, 1, 'cluster.start(member)');
    return this.#act(() => (this.#find(member).state === 'stopped' ? this.#find(member).start() : undefined));
  }

  /**
   * Partitions a member from its peers and from `client`. It stays reachable on its port, and for clients that
   * `connect` created for it.
   */
  isolate(member: string): Promise<void> {
    checkArgumentCount(arguments, 1, 'cluster.isolate(member)');
    return this.#act(() => {
      this.#find(member).isIsolated = true;
      this.#dropUnreachable();
    });
  }

  /** Reconnects an isolated member, or all of them if no name is given. */
  heal(member?: string): Promise<void> {
    checkArgumentCount(arguments, 1, 'cluster.heal(member)');
    return this.#act(() => {
      for (const m of member === undefined ? this.#members : [this.#find(member)]) m.isIsolated = false;
    });
  }

  /** Forces an election that this member wins. Without a name, any member other than the current leader wins. */
  elect(member?: string): Promise<void> {
    checkArgumentCount(arguments, 1, 'cluster.elect(member)');
    return this.#act(async () => {
      const leader = this.#find(this.leader);
      const next = member === undefined ? this.#members.find((m) => m.isConnected && m !== leader) : this.#find(member);
      const id = next?.isConnected === true ? next.server?.member.memberId : undefined;
      if (id === undefined)
        throw new Error(`${member ?? 'every other member'} is stopped or isolated, and cannot be elected`);
      if (next === leader) return;
      leader.server?.raft.transferLeader(id);
      await this.#waitFor(`${next?.name} to be elected`, () => this.#leader === next);
    });
  }

  /** Compacts the history up to the current revision. */
  compact(): Promise<void> {
    return this.#act(async () => {
      const { member } = this.#find(this.leader).server ?? {};
      if (member === undefined || member.kv.compactRev >= member.kv.currentRev) return;
      await proposeAsRoot(member, { compaction: { revision: member.kv.currentRev } });
    });
  }

  /**
   * Drops the connections of all clients. Calls in progress fail or are retried; watches and lease keepalives
   * reconnect.
   */
  dropConnections(): Promise<void> {
    return this.#act(() => {
      for (const channel of this.#channels) channel.drop();
      for (const { server } of this.#members) server?.dropConnections();
    });
  }

  /**
   * Advances the clock for leases and `runPeriodically`. Leases that expire are revoked, and their keys deleted.
   * `client` and the clients from `connect` keep renewing their leases meanwhile, unless they are partitioned.
   * Clients connected over TCP do not see the time jump, so their leases expire.
   */
  advanceTime(ms: number): Promise<void> {
    checkArgumentCount(arguments, 1, 'cluster.advanceTime(ms)');
    return this.#act(async () => {
      if (!Number.isFinite(ms) || ms < 0)
        throw new TypeError(`the time must be a non-negative number of milliseconds, not ${String(ms)}`);
      for (let left = ms; ; left -= this.#leaseClock.skip(left)) {
        await this.#settleLeases();
        if (left <= 0) break;
      }
    });
  }

  /** Stops all members and closes all clients. No timers or sockets remain. */
  close(): Promise<void> {
    return (this.#closing ??= this.#queue.then(async () => {
      for (const client of this.#clients) client.close();
      await Promise.all(this.#members.map(async (m) => m.stop()));
      clearInterval(this.#keepAlive);
    }));
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  get #leader(): TestClusterMember | undefined {
    const connected = this.#members.filter(
      (m) => m.isConnected || (this.#members.length === 1 && m.server !== undefined),
    );
    if (2 * connected.length <= this.#members.length) return undefined;
    const leaders = connected.filter((m) => m.server?.member.isLeader === true);
    return leaders.length === 1 ? leaders[0] : undefined;
  }

  /**
   * Whether the cluster has settled. The members of the connected majority must agree on a leader, and have applied all
   * committed entries. Every other running member must have noticed that it has no leader.
   */
  get #isSettled(): boolean {
    const leader = this.#leader?.server?.member;
    const hasQuorum =
      2 * this.#members.filter((m) => m.isConnected).length > this.#members.length || this.#members.length === 1;
    return this.#members.every(({ server, state, isIsolated }) => {
      if (server === undefined) return true;
      const { member } = server;
      if (!hasQuorum || (isIsolated && this.#members.length > 1)) return member.leader === 0n;
      return state === 'serving' && member.leader === leader?.memberId && member.appliedIndex >= this.#committed;
    });
  }

  async #act(action: () => unknown): Promise<void> {
    this.#checkOpen();
    const done = this.#queue.then(async () => {
      await action();
      await this.#settle();
    });
    this.#queue = done.catch(() => undefined);
    return done;
  }

  async #settle(): Promise<void> {
    this.#committed = Math.max(this.#committed, ...this.#members.map((m) => m.server?.member.committedIndex ?? 0));
    await this.#waitFor('the members to agree on a leader', () => this.#isSettled);
    for (const channel of this.#channels) channel.connect().catch(() => undefined);
  }

  #track<T>(work: Promise<T>): Promise<T> {
    const forget = (): unknown => this.#pending.delete(work);
    this.#pending.add(work);
    work.then(forget, forget);
    return work;
  }

  /** Lets calls and renewals that are under way arrive, and revokes the leases that have expired. */
  async #settleLeases(): Promise<void> {
    await this.#turns();
    const leader = this.#leader?.server?.member;
    if (leader === undefined) return;
    for (let round = 0; round < callRoundsMax && this.#pending.size > 0; round++) {
      const calls = Promise.allSettled(this.#pending);
      this.#pending.clear();
      await waitAtMost(callWaitMsMax, calls);
      await this.#turns();
    }
    await new Promise((resolve) => leader.linearizableRead(resolve));
    await this.#turns();
    await Promise.allSettled(leader.lessor.due(Infinity).map((ID) => proposeAsRoot(leader, { leaseRevoke: { ID } })));
  }

  async #waitFor(what: string, holds: () => boolean): Promise<void> {
    const deadline = this.#clock.mono() + settleMsMax;
    while (!holds()) {
      const failed = this.#members.find((m) => m.failure !== undefined && m.state !== 'stopped');
      if (failed !== undefined)
        throw new Error(`${failed.name} has failed: ${failed.failure?.message}`, { cause: failed.failure });
      if (this.#clock.mono() > deadline) throw new Error(`waited ${settleMsMax} ms for ${what}`);
      for (const member of this.#members) member.tick();
      await this.#turns();
    }
  }

  async #turns(): Promise<void> {
    for (let i = 0; i < turnsPerTick; i++) await yieldToEventLoop(this.#clock);
  }

  #dropUnreachable(): void {
    for (const channel of this.#channels) channel.dropIfUnreachable();
  }

  #find(name: string): TestClusterMember {
    const member = this.#members.find((m) => m.name === name);
    if (member === undefined)
      throw new TypeError(`the cluster has no member ${String(name)}; its members are ${this.members.join(', ')}`);
    return member;
  }

  #checkOpen(): void {
    if (this.#closing !== undefined) throw new Error('the cluster is closed');
  }
}

function proposeAsRoot(member: Member, request: RaftRequest): Promise<void> {
  return new Promise((resolve, reject) => {
    const complete = completionFromCallback((error) => (error === undefined ? resolve() : reject(new RpcError(error))));
    member.propose(request, member.auth.rootInfo(), complete);
  });
}

/** Finds free ports in advance, since a member must know its port before it listens in order to advertise it. */
async function findFreeUrls(count: number): Promise<string[]> {
  const servers = Array.from({ length: count }, () => createServer());
  await Promise.all(
    servers.map((s) => new Promise<void>((resolve, reject) => s.once('error', reject).listen(0, '127.0.0.1', resolve))),
  );
  const urls = servers.map((s) => `http://127.0.0.1:${(s.address() as AddressInfo).port}`);
  await Promise.all(servers.map((s) => new Promise((resolve) => s.close(resolve))));
  return urls;
}
