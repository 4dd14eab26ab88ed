/**
 * A cluster with fault injection, for the randomized operator tests in drill.ts. tsetcd members run in this process,
 * and etcd members as child processes. It exposes the members' actual state, so that command results can be checked.
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Auth } from '../../../../src/api/gen/methods.ts';
import { silentLog } from '../../../../src/base/log.ts';
import { Client } from '../../../../src/client/client.ts';
import { requestPromotionToVoter, joinCluster } from '../../../../src/ops/join/join.ts';
import { RealClock } from '../../../../src/host/real-clock.ts';
import { RealRandom } from '../../../../src/host/real-random.ts';
import { createTokenProvider } from '../../../../src/server/auth/create-token-provider.ts';
import { parseAuthTokenOptions } from '../../../../src/server/auth/token-options.ts';
import { buildServerConfig } from '../../../../src/server/config/build-config.ts';
import type { ServerConfig } from '../../../../src/server/config/config.ts';
import { readServerOptions } from '../../../../src/server/config/options.ts';
import { startServer } from '../../../../src/server/server.ts';
import { connectHttp2 } from '../../../../src/wire/client/http2-channel.ts';
import { loadTlsFromFiles } from '../../../../src/wire/client/tls-from-files.ts';
import { freePorts } from '../../../support/member.ts';
import { PeerNet } from '../../../support/peer-net.ts';
import { sleep } from '../../../support/wait.mjs';
import { Balancer } from './balancer.ts';
import { type Certificates, makeCertificates, tlsFlags } from './certificates.ts';
import { asMember } from './dials.ts';
import { EtcdMember, type RunningMember } from './etcd.ts';
import { RecentWarnings } from './recent-warnings.ts';
import { ThreadlessDisk, threadlessHasher } from './threadless.ts';
import { DrillTimeoutError, withTimeout } from './timeout.ts';
import { joinClientOptions } from '../../../../src/commands/server/join-client.ts';
import type { RunningServer, ServerOptions } from '../../../../src/server/server-types.ts';
import { processClock } from '../../../../src/host/process-clock.ts';

/** Enough time for an election, or for a new member to catch up. */
const settleMs = 10_000;
/** A member that is not serving after this long counts as a failure. */
const startMs = 60_000;
const stopMs = 60_000;
export const rootPassword = 'geheim';

const noFiles = (): never => {
  throw new Error('a member of the drill reads no files');
};

export type Program = 'tsetcd' | 'etcd';

/** A simulated machine. It keeps its name, ports and directory when its member is restarted or replaced. */
export interface Machine {
  readonly name: string;
  readonly dir: string;
  readonly clientUrl: string;
  /** Other members connect to `peerUrl`, which the test network forwards to `listenPeerUrl`. */
  readonly peerUrl: string;
  readonly listenPeerUrl: string;
  server: RunningMember | undefined;
  /** The server implementation that this machine runs. */
  program: Program;
  /** The error that stopped the member, unless the test stopped it on purpose. */
  fatal: Error | undefined;
  /** Resolves when a member that stopped by itself has released its ports and files. */
  ended: Promise<void> | undefined;
  cut: boolean;
  /** Stops a member that is still starting. */
  abortStart: (() => Promise<void>) | undefined;
  /** The member's ID, or 0 until it has started serving. */
  id: bigint;
  hasData: boolean;
}

export interface DrillClusterOptions {
  readonly members: number;
  /** Whether members advertise client URLs that clients cannot reach, as with cluster-internal host names. */
  readonly hidden: boolean;
  readonly users: boolean;
  /** The mutual TLS set-up. With 'peers end soon', the peer certificates expire tomorrow. */
  readonly tls: 'none' | 'good' | 'peers end soon';
  /** The server implementations, assigned to the machines in rotation. */
  readonly programs: readonly Program[];
}

function stateOf(server: RunningServer | undefined): string {
  if (server === undefined) return 'it has not read its data';
  const { member } = server;
  const others = member.cluster.members().filter((m) => m.id !== member.memberId);
  const connected = others.filter((m) => member.isConnectedWith(m.id)).length;
  const leader = member.leader === 0n ? 'no leader' : 'a leader';
  return `it knows ${leader} in term ${member.raftTerm}, and is connected with ${connected} of ${others.length} members`;
}

export class DrillCluster {
  readonly dir = mkdtempSync(join(tmpdir(), 'tsetcd-drill-'));
  readonly machines: Machine[] = [];
  readonly options: DrillClusterOptions;
  readonly #net = new PeerNet();
  /** All ports that the cluster uses. */
  readonly #ports: number[];
  readonly #balancers: Balancer[] = [];
  #nowhereUrl = '';
  #certificates: Certificates | undefined;

  private constructor(options: DrillClusterOptions, ports: number[]) {
    this.options = options;
    this.#ports = ports;
  }

  /** @param ports  an array to which every port of the cluster is appended */
  static async open(options: DrillClusterOptions, ports: number[] = []): Promise<DrillCluster> {
    const cluster = new DrillCluster(options, ports);
    try {
      await cluster.#begin();
    } catch (error) {
      await cluster.close();
      throw error;
    }
    return cluster;
  }

  async #begin(): Promise<void> {
    const { options } = this;
    const [port = 0] = await freePorts(1);
    this.#ports.push(port);
    if (options.tls !== 'none')
      this.#certificates = await makeCertificates(join(this.dir, 'pki'), options.tls === 'peers end soon');
    // Nothing listens on this reserved port, so it provides an unreachable URL.
    this.#nowhereUrl = this.#url(port);
    for (let i = 0; i < options.members; i++) await this.addMachine();
    const initial = this.machines.map((s) => `${s.name}=${s.peerUrl}`).join(',');
    await Promise.all(this.machines.map((s) => this.start(s, [`--initial-cluster=${initial}`])));
    if (options.users) {
      const client = this.client();
      await client.call(Auth.userAdd, { name: 'root', password: rootPassword });
      await client.call(Auth.roleAdd, { name: 'root' });
      await client.call(Auth.userGrantRole, { user: 'root', role: 'root' });
      await client.call(Auth.authEnable, {});
      await client.close();
    }
  }

  get certificates(): Certificates | undefined {
    return this.#certificates;
  }

  #url(port: number): string {
    return `${this.options.tls === 'none' ? 'http' : 'https'}://127.0.0.1:${port}`;
  }

  /** Adds a machine without starting a member on it. */
  async addMachine(): Promise<Machine> {
    const name = `m${this.machines.length + 1}`;
    const { programs } = this.options;
    const [client = 0, peer = 0, door = 0] = await freePorts(3);
    await this.#net.add(name, peer, door);
    await this.#net.closePort(name);
    this.#ports.push(client, peer, door);
    const machine: Machine = {
      name,
      dir: join(this.dir, name),
      clientUrl: this.#url(client),
      peerUrl: this.#url(door),
      listenPeerUrl: this.#url(peer),
      server: undefined,
      program: programs[this.machines.length % programs.length] ?? 'tsetcd',
      fatal: undefined,
      ended: undefined,
      cut: false,
      abortStart: undefined,
      id: 0n,
      hasData: true,
    };
    this.machines.push(machine);
    return machine;
  }

  /** Starts a round-robin load balancer for these members, and returns its address. */
  async balancer(machines: readonly Machine[]): Promise<string> {
    const [port = 0] = await freePorts(1);
    const balancer = new Balancer(machines.map((s) => Number(new URL(s.clientUrl).port)));
    await balancer.listen(port);
    this.#balancers.push(balancer);
    this.#ports.push(port);
    return this.#url(port);
  }

  #flags(machine: Machine, more: readonly string[]): string[] {
    return [
      ...[
        `--name=${machine.name}`,
        `--data-dir=${machine.dir}`,
        `--listen-client-urls=${machine.clientUrl}`,
        `--listen-peer-urls=${machine.listenPeerUrl}`,
      ],
      ...[
        `--advertise-client-urls=${this.options.hidden ? this.#nowhereUrl : machine.clientUrl}`,
        `--initial-advertise-peer-urls=${machine.peerUrl}`,
      ],
      ...(this.#certificates === undefined ? [] : tlsFlags(this.#certificates)),
      ...['--bcrypt-cost=4', '--heartbeat-interval=100', '--election-timeout=1000', ...more],
    ];
  }

  #config(machine: Machine, more: readonly string[]): ServerConfig {
    const argv = this.#flags(machine, more);
    return buildServerConfig(readServerOptions({ argv, env: {}, readFile: noFiles, parseYaml: noFiles })).config;
  }

  async start(machine: Machine, more: readonly string[] = []): Promise<void> {
    await (machine.program === 'etcd'
      ? this.#runEtcd(machine, this.#flags(machine, more))
      : this.#run(machine, this.#config(machine, more)));
  }

  async #runEtcd(machine: Machine, flags: readonly string[]): Promise<void> {
    await machine.ended;
    machine.fatal = undefined;
    await this.#net.reopen(machine.name);
    const files = this.#certificates;
    const server = await EtcdMember.start({
      flags,
      logFile: `${machine.dir}.log`,
      url: machine.clientUrl,
      client: this.client([machine]),
      tls: files === undefined ? undefined : { caFile: files.caFile, ...files.client },
      onSpawn: (stop) => void (machine.abortStart = stop),
      onEnd: (error) => {
        machine.fatal = error;
        machine.server = undefined;
        machine.ended = this.#net.closePort(machine.name);
      },
    }).catch(async (error: unknown) => {
      machine.abortStart = undefined;
      await this.#net.closePort(machine.name);
      throw error;
    });
    machine.abortStart = undefined;
    machine.id = server.id;
    this.#net.registerId(machine.name, machine.id);
    if (machine.fatal === undefined) machine.server = server;
    machine.hasData = true;
  }

  async #run(machine: Machine, config: ServerConfig): Promise<RunningServer> {
    const [clock, random] = [new RealClock(), new RealRandom()];
    await machine.ended;
    machine.fatal = undefined;
    await this.#net.reopen(machine.name);
    let built: RunningServer | undefined;
    const log = new RecentWarnings();
    const parts: ServerOptions = {
      config,
      clock,
      random,
      disk: new ThreadlessDisk(),
      log,
      hasher: threadlessHasher,
      tokens: createTokenProvider(parseAuthTokenOptions('simple'), {
        clock,
        random,
        simpleTtlMs: 3_600_000,
        readFile: noFiles,
      }),
      runtime: { name: 'drill', os: 'linux', arch: 'amd64', cpus: 1, argv: [] },
      listen: true,
      onBuilt: (made) => {
        built = made;
        machine.abortStart = () => made.stop();
        machine.id = made.member.memberId;
        this.#net.registerId(machine.name, machine.id);
      },
      onFatal: (error) => {
        machine.fatal = error;
        machine.server = undefined;
        machine.ended = built?.stop().then(() => this.#net.closePort(machine.name));
      },
    };
    const state = (): string => `${machine.name} to start: ${stateOf(built)}; its last warnings: ${log.toString()}`;
    const start = asMember({ net: this.#net, name: machine.name }, () => startServer(parts));
    const server = await withTimeout(startMs, state, start).catch(async (error: unknown) => {
      const { abortStart } = machine;
      machine.abortStart = undefined;
      if (error instanceof DrillTimeoutError) await abortStart?.();
      await this.#net.closePort(machine.name);
      throw error;
    });
    machine.abortStart = undefined;
    if (machine.fatal === undefined) machine.server = server;
    machine.hasData = true;
    return server;
  }

  /** Starts a member on `machine` that joins through `at`, as `tsetcd server --join` does. */
  async join(machine: Machine, at: Machine): Promise<RunningServer> {
    const user = this.options.users ? ['--join-user=root'] : [];
    const config = this.#config(machine, [`--join=${at.clientUrl}`, ...user]);
    if (config.join === undefined) throw new Error('--join is not understood');
    const joining = { ...config, join: config.join };
    const options = {
      config: joining,
      log: silentLog,
      clock: processClock,
      clientOptions: () => joinClientOptions(joining, { TSETCD_JOIN_PASSWORD: rootPassword }),
    };
    machine.program = 'tsetcd';
    const server = await this.#run(machine, await joinCluster(options));
    requestPromotionToVoter(server, silentLog);
    return server;
  }

  async stop(machine: Machine): Promise<void> {
    const { server, abortStart } = machine;
    machine.server = undefined;
    const stopped = async (): Promise<void> => {
      await (server === undefined ? abortStart?.() : server.stop());
      await machine.ended;
    };
    await withTimeout(stopMs, () => `${machine.name} to stop`, stopped());
    await this.#net.closePort(machine.name);
  }

  /** Partitions a machine from its peers. Clients can still reach it. */
  cut(machine: Machine): void {
    machine.cut = true;
    for (const other of this.machines) {
      if (other === machine) continue;
      this.#net.cut(machine.name, other.name);
      this.#net.cut(other.name, machine.name);
    }
  }

  heal(): void {
    for (const machine of this.machines) machine.cut = false;
    this.#net.heal();
  }

  loseData(machine: Machine): void {
    machine.hasData = false;
    rmSync(machine.dir, { recursive: true, force: true });
  }

  client(machines: readonly Machine[] = this.up): Client {
    const login = this.options.users ? { username: 'root', password: rootPassword } : {};
    const files = this.#certificates;
    const tls =
      files === undefined
        ? undefined
        : loadTlsFromFiles({ caFile: files.caFile, certFile: files.client.certFile, keyFile: files.client.keyFile });
    return new Client({
      endpoints: machines.map((s) => s.clientUrl),
      requestTimeoutMs: 20_000,
      connect: connectHttp2,
      tls,
      ...login,
    });
  }

  get up(): Machine[] {
    return this.machines.filter((s) => s.server !== undefined);
  }

  /** The machine of the current leader, ignoring partitioned members. */
  get leader(): Machine | undefined {
    return this.up.find((s) => !s.cut && s.server?.member.isLeader === true);
  }

  /** Whether the leader's member list includes this machine. */
  isMember(machine: Machine): boolean {
    return this.leader?.server?.member.cluster.members().some((m) => m.id === machine.id) === true;
  }

  /**
   * `running` lists the voters that are up and not partitioned. `fit` lists those of them that follow the leader, which
   * may be few during a leadership transfer.
   */
  get health(): {
    readonly voters: number;
    readonly running: readonly Machine[];
    readonly fit: readonly Machine[];
    readonly spare: number;
  } {
    const { leader } = this;
    const members = (leader ?? this.up[0])?.server?.member.cluster.members() ?? [];
    const voters = members.filter((m) => !m.isLearner);
    const running = this.up.filter((s) => !s.cut && voters.some((v) => v.id === s.id));
    const fit = running.filter((s) => leader === undefined || s.server?.member.leader === leader.id);
    return { voters: voters.length, running, fit, spare: fit.length - (Math.floor(voters.length / 2) + 1) };
  }

  /** Polls the state of the members that run in other processes (real etcd). */
  async refresh(): Promise<void> {
    await Promise.all(this.up.map(({ server }) => server?.refresh?.()));
  }

  /**
   * Waits up to `settleMs` until all reachable voters follow one leader, or until the fault tolerance reaches `spare`.
   */
  async settled(spare?: number): Promise<void> {
    await this.refresh();
    const end = performance.now() + settleMs;
    while (performance.now() < end) {
      const { health, leader } = this;
      const members = leader?.server?.member.cluster.members() ?? [];
      // `able` lists the members that should follow the leader. It includes a removed member until that member has shut
      // down.
      const able = this.up.filter((s) => !s.cut && !members.some((m) => m.id === s.id && m.isLearner));
      const isDone =
        spare === undefined ? leader !== undefined && health.fit.length >= able.length : health.spare >= spare;
      if (isDone || (spare === undefined && able.length <= health.voters / 2)) return;
      await sleep(50);
    }
  }

  /**
   * Waits up to `settleMs` until the members have noticed which peers are down. Until then, commands cannot detect the
   * failure either.
   */
  async waitForFailureDetection(): Promise<void> {
    const away = this.machines.filter((s) => s.id !== 0n && (s.cut || s.server === undefined));
    const others = this.up.filter((s) => !s.cut);
    const isKnown = (): boolean =>
      this.up.every((s) => !s.cut || s.server?.member.leader === 0n) &&
      others.every(({ server }) => {
        const text = server?.metrics.registry.text() ?? '';
        return away.every(
          (s) => !new RegExp(`^etcd_network_active_peers{.*Remote="${s.id.toString(16)}"} 1`, 'm').test(text),
        );
      });
    for (const end = performance.now() + settleMs; !isKnown() && performance.now() < end;) await sleep(200);
  }

  async close(): Promise<void> {
    this.heal();
    for (const balancer of this.#balancers) balancer.close();
    await Promise.all(this.machines.map((s) => this.stop(s)));
    await this.#net.close();
    rmSync(this.dir, { recursive: true, force: true });
  }
}
