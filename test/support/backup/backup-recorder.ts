/**
 * Runs the real continuous backup code (the recorder) on a fake clock. It watches the changes of a `ModelStore` and
 * writes them to a `MemoryStorage`.
 */
import { setImmediate as turn } from 'node:timers/promises';
import type { WatchRequest } from '../../../src/api/gen/etcdserverpb.ts';
import { Auth, KV, Lease, Maintenance } from '../../../src/api/gen/methods.ts';
import { Code, errors, RpcError, type Status } from '../../../src/api/status.ts';
import { RealDisk } from '../../../src/host/disk/real-disk.ts';
import type { Manifest } from '../../../src/backup/catalog.ts';
import { record, type RecorderEvent, type RecorderSession } from '../../../src/backup/continuous/recorder.ts';
import type { RecorderState } from '../../../src/backup/continuous/recorder-state.ts';
import type { ChainBaseOptions } from '../../../src/backup/take-backup.ts';
import { markerLeaseTtlSeconds } from '../../../src/backup/lineage/containment-proof.ts';
import type { Client } from '../../../src/client/client.ts';
import { rpcErrorToCommandError } from '../../../src/commands/cli/errors/rpc-failure.ts';
import { CommandError, ExitCode } from '../../../src/commands/process/exit.ts';
import { ModelBucket, modelClientFactory, RotatingSecret } from './backup-credentials.ts';
import type { MemoryStorage } from './memory-storage.ts';
import { FakeClock } from '../fake-clock.ts';
import { keyLease, type ModelStore } from '../store/model-store.ts';
import { OperationError } from '../../../src/base/operation-error.ts';
import { describeStorageError } from '../../../src/backup/backup-error.ts';

/**
 * How long the recorder may take to recover. This allows for several failed base backups, each of which is retried
 * after up to ten minutes.
 */
const recoverySecondsMax = 7200;
/** A healthy recorder writes every change and compaction to the backup storage within this time. */
const storedWithinSeconds = 12;

export interface ModelRecorderOptions {
  readonly storage: MemoryStorage;
  readonly cluster: { readonly id: string; readonly store: ModelStore };
  readonly wallMs: number;
  /** Whether the S3 access keys expire, in addition to being rotated. */
  readonly areKeysTemporary: boolean;
  /** Injects a bug: the backup job never reloads the named secret (the etcd password or the S3 access key). */
  readonly readsOnce: 'password' | 'key' | undefined;
  /** Takes the base backup of a backup chain. Returns undefined if the backup failed. */
  makeBase(chain: ChainBaseOptions): Promise<Manifest | undefined>;
  /** Called when the recorder looks for a backup chain to resume, which it does at start-up and after a failure. */
  resuming(): void;
  /** Called before the watch delivers a revision. */
  delivered(revision: number): void;
  /** Called when the recorder has written a file. */
  written(name: string): void;
  observe?(event: RecorderEvent): void;
  log(line: string): void;
}

interface Stream {
  onMessage?: ((message: object) => void) | undefined;
  onEnd?: ((status: Status) => void) | undefined;
  send(request: WatchRequest): void;
  cancel(): void;
}

export class ModelRecorder {
  readonly states: RecorderState[] = [];
  readonly password: RotatingSecret;
  readonly key: RotatingSecret;
  /** The id of the chain that is being recorded, once it has a base backup. */
  chain: string | undefined;
  /** Whether the member has no leader. Its watch then stays open, but silent. */
  isCutOff = false;
  refusesLeaseList = false;
  readonly #options: ModelRecorderOptions;
  readonly #bucket: ModelBucket;
  readonly #clock: FakeClock;
  readonly #stop = new AbortController();
  #watch: { readonly stream: Stream; next: number } | undefined;
  #isMakingBase = false;
  #result: boolean | undefined;
  #failure: unknown;
  /** The monotonic time up to which all changes are stored. */
  #storedUntilMs = -1;

  constructor(options: ModelRecorderOptions) {
    this.#options = options;
    const clock = (this.#clock = new FakeClock({ wallOffsetMs: options.wallMs }));
    this.password = new RotatingSecret(clock, options.readsOnce === 'password');
    this.key = new RotatingSecret(clock, options.readsOnce === 'key');
    this.#bucket = new ModelBucket(this.key, clock, options.areKeysTemporary);
    const connect = modelClientFactory(this.password, {
      call: (method, request) => this.#call(method, request),
      openWatch: (isTokenValid) => this.#openWatch(isTokenValid),
    });
    const client = connect();
    const tell = (error: unknown): void =>
      options.log(
        error instanceof OperationError || error instanceof RpcError ? error.message : describeStorageError(error),
      );
    record(
      {
        clock,
        key: undefined,
        stop: this.#stop.signal,
        everyMs: 24 * 3_600_000,
        makeBase: (chain) => this.#makeBase(chain),
        report: tell,
        log: options.log,
        observe: (event) => {
          options.observe?.(event);
          if (event.type === 'state') this.states.push(event.state);
          if (event.type === 'base') this.chain = event.entry.line;
          if (event.type === 'stored') this.#storedUntilMs = event.untilMs - clock.wallOffsetMs;
        },
      },
      (work) => {
        options.resuming();
        return work(this.#session(client, connect()));
      },
    ).then(
      (result) => (this.#result = result),
      (error: unknown) => (this.#failure = error),
    );
  }

  get wallMs(): number {
    return this.#clock.wall();
  }

  /** Advances the clock by `seconds`, and further until no base backup is in progress. */
  async advance(seconds: number): Promise<void> {
    const clock = this.#clock;
    const untilMs = clock.now + seconds * 1000;
    for (;;) {
      await this.#turn();
      // Verifying a base backup takes turns of the event loop, but no simulated time.
      for (let turns = 0; this.#isMakingBase && turns < 4; turns++) await this.#turn();
      if (this.#failure !== undefined) throw this.#failure;
      if (!clock.fire(this.#isMakingBase ? Infinity : untilMs - clock.now)) break;
      while (clock.fire(0));
    }
    clock.now = Math.max(clock.now, untilMs);
  }

  async #turn(): Promise<void> {
    for (await turn(); this.#bucket.pending > 0; await turn()) await this.#bucket.queue;
  }

  /** Sends the recorder's watch all changes that were written since the last call. */
  deliver(): void {
    const watch = this.#watch;
    if (watch === undefined || this.isCutOff) return;
    const rows = this.#options.cluster.store.rowsAfter(watch.next - 1);
    for (const { main } of rows) this.#options.delivered(main);
    watch.next = this.#options.cluster.store.revision + 1;
    watch.stream.onMessage?.({ rows });
  }

  disconnect(): void {
    this.#watch?.stream.onEnd?.({ code: Code.Unavailable, message: 'the connection was lost' });
  }

  /**
   * Advances the clock by `ms`, then rotates the etcd password and the S3 access key. The backup job can load the new
   * ones only after `passwordSeconds` and `keySeconds`.
   */
  rotateCredentials(ms: number, passwordSeconds: number, keySeconds: number): void {
    this.#clock.now += ms;
    this.password.rotate(passwordSeconds);
    this.key.rotate(keySeconds);
    if (passwordSeconds % 2 === 1) this.disconnect();
  }

  /** Simulates a kill: without its timers and watch events, the recorder never runs again. */
  kill(): void {
    this.#options.log('killed');
    this.#clock.clear();
  }

  /** @returns whether the recorder has resumed watching the cluster, and has had time to store all changes */
  async recover(secondsMax = recoverySecondsMax): Promise<boolean> {
    await this.advance(
      Math.max(0, this.password.publishedMs - this.#clock.now, this.key.publishedMs - this.#clock.now) / 1000,
    );
    for (let seconds = 0, healthy = 0; healthy < storedWithinSeconds; seconds++) {
      if (seconds > secondsMax) return false;
      await this.advance(1);
      healthy = this.states.at(-1) === 'following' && this.#watch !== undefined ? healthy + 1 : 0;
    }
    return true;
  }

  /** Stops the recorder gracefully. Returns whether it had stored all changes. */
  async stop(): Promise<boolean> {
    this.#stop.abort();
    for (let seconds = 0; this.#result === undefined && seconds < 70; seconds++) await this.advance(1);
    return this.#result === true && this.#storedUntilMs >= 0;
  }

  async #makeBase(chain: ChainBaseOptions): Promise<Manifest> {
    this.#isMakingBase = true;
    const made = await this.#options.makeBase(chain).catch((error: unknown) => void (this.#failure = error));
    this.#isMakingBase = false;
    if (made === undefined) throw new CommandError(ExitCode.Error, 'no backup was made');
    return made;
  }

  /** As in `backup run`, each recorder session gets a new storage client and a new connection for its watch. */
  #session(client: Client, watching: Client): RecorderSession {
    return {
      client,
      leaseClient: client,
      watch: { connection: watching.connection, dialMs: 0 },
      storage: this.#storage(),
      disk: new RealDisk(),
      timeoutMs: 5000,
      explain: (error) => (error instanceof RpcError ? rpcErrorToCommandError(error) : error),
    };
  }

  /** Returns a view of the storage without the failures that are injected into base backups. */
  #storage(): MemoryStorage {
    const { storage, written } = this.#options;
    const view = Object.create(storage, { silent: { value: false } }) as MemoryStorage;
    const authorize = this.#bucket.connect();
    view.list = () => authorize().then(() => storage.list.call(view));
    view.write = async (name, bytes) => {
      await authorize();
      storage.store(name, this.#accepted(bytes));
      written(name);
    };
    return view;
  }

  #accepted(bytes: Uint8Array): { readonly bytes: Uint8Array; readonly changedMs: number } {
    if (this.#options.storage.full) throw Object.assign(new Error('no space'), { code: 'ENOSPC' });
    return { bytes, changedMs: this.#clock.wall() };
  }

  #call(method: unknown, { revision = 0, ID }: { readonly revision?: number; readonly ID?: bigint }): object {
    // The client would retry "no leader" after pauses in real time, which the fake clock does not wait for.
    if (this.isCutOff) throw new RpcError(errors.contextDeadlineExceeded);
    if (this.refusesLeaseList && method === Lease.leaseLeases) throw new RpcError(errors.permissionDenied);
    const { id, store } = this.#options.cluster;
    const header = { revision: store.revision, clusterId: BigInt(`0x${id}`) };
    if (method === Maintenance.status) return { header, raftAppliedIndex: store.index };
    if (method === Auth.authStatus) return { enabled: true, authRevision: this.password.version + store.accessChanges };
    if (method === Lease.leaseLeases) return { leases: [keyLease, ...store.leases].map((one) => ({ ID: one })) };
    if (method === Lease.leaseTimeToLive)
      return { grantedTTL: ID === keyLease ? 3600 : store.leases.includes(ID ?? 0n) ? markerLeaseTtlSeconds : 0 };
    if (method !== KV.range) throw new TypeError('the model lacks a method');
    if (revision > 0 && revision < store.compacted) throw new RpcError(errors.compacted);
    return { header };
  }

  #openWatch(isTokenValid: boolean): Stream {
    const stream: Stream = {
      cancel: () => (this.#watch = undefined),
      send: ({ createRequest }) => {
        const cancelReason = errors.invalidAuthToken.message;
        if (!isTokenValid)
          return stream.onMessage?.({ created: true, canceled: true, cancelReason, compactRevision: 0, rows: [] });
        const next = createRequest?.startRevision ?? 0;
        const { compacted } = this.#options.cluster.store;
        stream.onMessage?.({ created: true, rows: [] });
        if (next < compacted) return stream.onMessage?.({ canceled: true, compactRevision: compacted, rows: [] });
        this.#watch = { stream, next };
        this.deliver();
      },
    };
    return stream;
  }
}
