/**
 * A simulated machine: a persistent disk, a clock, and a process that runs the real server on simulated dependencies.
 */
import { SeededRandom } from '../support/seeded-random.ts';
import type { Disk } from '../../src/base/disk.ts';
import { DiskError } from '../../src/base/disk.ts';
import type { Log } from '../../src/base/log.ts';
import { SimpleTokenProvider } from '../../src/server/auth/simple-tokens.ts';
import type { MemberId } from '../../src/raft/types.ts';
import { BootstrapError } from '../../src/server/bootstrap/bootstrap.ts';
import { UnusableDataError } from '../../src/server/bootstrap/data-dir.ts';
import { buildServerConfig } from '../../src/server/config/build-config.ts';
import { readServerOptions } from '../../src/server/config/options.ts';
import { MemberRemovedError, startServer } from '../../src/server/server.ts';
import { StoreCorruptError } from '../../src/store/backend.ts';
import type { InProcessChannel } from '../../src/wire/in-process.ts';
import { SimCrash, SimDisk } from './sim-disk.ts';
import { adoptDatabaseBeforeStart } from './restart-faults.ts';
import { FencedPeers } from './fencing/fenced-peers.ts';
import { SimPeers } from './sim-peers.ts';
import type { Cluster } from './cluster.ts';
import { type ClockTraits, type Owner, SimClock, type World } from './world.ts';
import type { RunningServer, StorageSizes } from '../../src/server/server-types.ts';

/** One run of the server on a machine, from start to exit. */
export class Process implements Owner {
  readonly machine: Machine;
  readonly incarnation: number;
  readonly startedAt: number;
  alive = true;
  /** Set once the server communicates with its peers. */
  server: RunningServer | undefined;
  builtAt = Infinity;
  /** Set once the server serves clients. */
  channel: InProcessChannel | undefined;
  readonly clock: SimClock;
  readonly peers: SimPeers;
  /** Whether the process started by converting an etcd database file that another program had modified. */
  tookOver = false;
  /** Callbacks that break the process's connections when it dies. */
  readonly onDeath = new Set<() => void>();

  constructor(machine: Machine, incarnation: number) {
    this.machine = machine;
    this.incarnation = incarnation;
    const { world } = machine.cluster;
    this.startedAt = world.now;
    this.clock = new SimClock(
      world,
      this,
      machine.traits,
      `${machine.number}.${incarnation}`,
      (ms) => (machine.spentUntil = Math.max(machine.spentUntil, world.now) + ms),
    );
    this.peers = machine.cluster.knobs.fencing === true ? new FencedPeers(this) : new SimPeers(this);
  }

  get number(): number {
    return this.machine.number;
  }

  get process(): this {
    return this;
  }

  get busyUntil(): number {
    return this.machine.busyUntil;
  }
}

export interface MachineOptions {
  readonly cluster: Cluster;
  readonly number: number;
  readonly traits: ClockTraits;
  /** Server flags other than names and URLs. */
  readonly flags: readonly string[];
  readonly sizes: StorageSizes;
}

export class Machine {
  readonly cluster: Cluster;
  readonly number: number;
  readonly name: string;
  readonly url: string;
  readonly traits: ClockTraits;
  readonly disk: SimDisk;
  process: Process | undefined;
  /** The value of `--initial-cluster` for the next start. */
  initialCluster = '';
  /** The id of the member whose data is on the disk. Set at the first start. */
  memberId: MemberId | undefined;
  joining = false;
  /** Whether the machine is still waiting to be added to the cluster. */
  waiting = false;
  pausedUntil = 0;
  spentUntil = 0;
  /** Whether the machine has permanently left the cluster. */
  retired = false;
  incarnations = 0;
  /** Whether disk errors are being injected, in which case the process may exit because of them. */
  diskFaulty = false;
  /** Until this time, a slow disk may still report an error that was injected earlier. */
  lateErrorsUntil = 0;
  /** If set, the process is expected to exit by itself. The function is called when it exits. */
  stopsFor: ((process: Process, error: unknown) => void) | undefined;
  /** Whether the member rejects every snapshot, as if it had no disk space. */
  refusesSnapshots = false;
  /** Whether a graceful shutdown writes an etcd database file. */
  leavesFile = false;
  /** Whether a changed etcd database file is converted before the start, rather than judged by the server. */
  adoptsFile = true;
  /** Additional flags for subsequent starts. */
  extraFlags: readonly string[] = [];
  /** Whether the member imitates etcd: it skips fencing, and serves only etcd's peer requests. */
  isEtcd = false;
  /** Whether the member ignores requests for its member list, while still sending raft messages. */
  dropsRequests = false;
  readonly #flags: readonly string[];
  readonly #sizes: StorageSizes;
  readonly #log: Log;

  constructor(options: MachineOptions) {
    this.cluster = options.cluster;
    this.number = options.number;
    this.name = `m${options.number}`;
    this.url = `http://${this.name}.sim:2380`;
    this.traits = options.traits;
    this.#flags = options.flags;
    this.#sizes = options.sizes;
    const { world } = options.cluster;
    const machine = this;
    const owner: Owner = {
      alive: true,
      number: this.number,
      get process() {
        return machine.process;
      },
      get busyUntil() {
        return machine.pausedUntil;
      },
    };
    this.disk = new SimDisk({
      clock: new SimClock(world, owner, { ...this.traits, lookMs: 0 }, `disk ${this.number}`),
      random: world.random(`disk ${this.number}`),
    });
    this.disk.onCrash = () => {
      this.cluster.counts.diskCrashes++;
      this.die('power');
      this.cluster.died(this);
    };
    this.#log = simLog(this);
  }

  get busyUntil(): number {
    return Math.max(this.pausedUntil, this.spentUntil);
  }

  get up(): boolean {
    return this.process?.server !== undefined;
  }

  start(): void {
    if (this.process !== undefined || this.retired || this.waiting) return;
    const { cluster } = this;
    const { world } = cluster;
    const process = new Process(this, ++this.incarnations);
    this.process = process;
    world.trace?.(`${this.name} starts`);
    const random = world.random(`process ${this.number}.${this.incarnations}`);
    const { config } = buildServerConfig(
      readServerOptions({
        argv: [
          `--name=${this.name}`,
          `--data-dir=data`,
          `--initial-cluster=${this.initialCluster}`,
          `--initial-cluster-state=${this.joining ? 'existing' : 'new'}`,
          `--initial-advertise-peer-urls=${this.url}`,
          `--listen-peer-urls=http://127.0.0.1:2380`,
          ...this.#flags,
          ...this.extraFlags,
          `--unsafe-skip-fencing=${this.isEtcd}`,
        ],
        env: {},
        readFile: () => '',
        parseYaml: () => undefined,
      }),
    );
    const disk: Disk = cluster.bug?.disk?.(this.disk, this) ?? this.disk;
    const machine = this;
    // Bind the dependencies to this process, since its promise callbacks may still run briefly after a crash.
    const begin = (): Promise<RunningServer> =>
      startServer({
        config,
        disk,
        clock: process.clock,
        random,
        log: this.#log,
        hasher: {
          hash: (password, _cost, done) => done(undefined, `hash of ${password}`),
          compare: (password, hash, done) => done(undefined, hash === `hash of ${password}`),
          close() {},
        },
        tokens: new SimpleTokenProvider({
          clock: process.clock,
          random: new SeededRandom(random.u32()),
          ttlMs: 300_000,
        }),
        runtime: { name: 'simulator', os: 'linux', arch: 'amd64', cpus: 1, argv: [] },
        listen: false,
        transport: process.peers,
        fencingTransport: process.peers instanceof FencedPeers ? process.peers : undefined,
        remote: process.peers,
        sizes: this.#sizes,
        get databaseFile() {
          return machine.leavesFile;
        },
        onBuilt: (server) => {
          if (!process.alive) return;
          process.server = server;
          process.builtAt = world.now;
          process.peers.bind(server);
          cluster.onServerBuilt(process, server);
        },
        onFatal: (error) => this.ended(process, error),
      });
    world.at(world.now, process, () => {
      (this.adoptsFile ? adoptDatabaseBeforeStart(process, disk, this.#log) : Promise.resolve()).then(begin).then(
        (server) => {
          if (!process.alive) return;
          process.channel = server.channel();
          world.trace?.(`${this.name} serves`);
        },
        (error: unknown) => this.ended(process, error),
      );
    });
  }

  /** Handles a process that exits by itself. */
  ended(process: Process, error: unknown): void {
    if (!process.alive) return;
    const { cluster } = this;
    const { world } = cluster;
    if (error instanceof SimCrash) return;
    const text = error instanceof Error ? `${error.constructor.name}: ${error.message}` : String(error);
    world.trace?.(`${this.name} ends: ${text}`);
    if (this.stopsFor !== undefined) {
      const { stopsFor } = this;
      this.stopsFor = undefined;
      this.die('process');
      stopsFor(process, error);
      return;
    }
    if (this.#saysRemoved(error)) {
      if (this.memberId !== undefined && cluster.oracle.removed.has(this.memberId)) cluster.onSelfRemoved(this);
      else cluster.refused(this, error, `${text}, but nobody has removed it`);
    } else if (error instanceof DiskError && (this.diskFaulty || world.now < this.lateErrorsUntil)) {
      cluster.counts.diskStops++;
    } else if (error instanceof StoreCorruptError && this.disk.failsRead?.(error.path) === true) {
      // This exit is expected: if a segment's list of records is unreadable, the member cannot tell which records to
      // fetch from its peers. It retries the read at its next start.
      cluster.counts.diskStops++;
    } else if (error instanceof BootstrapError && this.joining && process.server === undefined) {
      cluster.counts.failedJoins++;
      this.die('process');
      cluster.onFailedJoin?.(this);
      return;
    } else {
      cluster.refused(this, error, text);
    }
    // Cut the power after an I/O error, to drop data that a failed sync has left only in the page cache.
    if (error instanceof DiskError && error.code === 'EIO' && cluster.knobs.staysUp !== true) this.powerOff();
    else this.die('process');
    cluster.died(this);
  }

  /** Whether the error says that the member was removed, as detected at run time or from the store at start-up. */
  #saysRemoved(error: unknown): boolean {
    return (
      error instanceof MemberRemovedError ||
      (error instanceof UnusableDataError && error.message.includes('permanently removed'))
    );
  }

  /** Ends the process. With `power`, unsynced data may be lost. */
  die(how: 'power' | 'process'): void {
    const { process } = this;
    this.process = undefined;
    if (process !== undefined) {
      process.alive = false;
      this.cluster.world.trace?.(`${this.name} dies (${how})`);
    }
    if (how === 'process') this.disk.kill();
    if (process === undefined) return;
    this.cluster.onProcessEnded(process);
    for (const fn of [...process.onDeath]) fn();
    process.onDeath.clear();
  }

  /** Simulates a power loss. `sim-disk.ts` describes what happens to unsynced data. */
  powerOff(): void {
    this.disk.crash();
    this.die('power');
  }

  /** Stops the machine permanently. Its member never returns. */
  retire(): void {
    this.retired = true;
    this.die('process');
  }
}

/**
 * Creates a logger that writes to the simulation's trace, if enabled. Its text does not affect the determinism hash.
 */
function simLog(machine: Machine): Log {
  const { world } = machine.cluster;
  const line = (level: string, message: string, fields?: Readonly<Record<string, unknown>>): void => {
    if (world.trace === undefined) return;
    const shown =
      fields === undefined
        ? ''
        : ` ${JSON.stringify(fields, (_k, v: unknown) => (typeof v === 'bigint' ? v.toString(16) : v))}`;
    world.trace(`${machine.name} ${level} ${message}${shown}`);
  };
  const log: Log = {
    debug() {},
    info: (m, f) => line('info', m, f),
    warn: (m, f) => line('warn', m, f),
    error: (m, f) => line('error', m, f),
    fatal: (m, f) => line('fatal', m, f),
    named: () => log,
    debugEnabled: false,
    drops: () => false,
  };
  return log;
}

export type { World };
