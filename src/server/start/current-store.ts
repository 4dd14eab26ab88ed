/**
 * Holds the store that is in use. When a snapshot from the leader replaces it, this class notifies every component that
 * refers to the old store or its content.
 */
import { type Disk, DiskError } from '../../base/disk.ts';
import { invariant } from '../../base/invariant.ts';
import type { LogFields } from '../../base/log.ts';
import type { Snapshot, SnapshotMetadata } from '../../raft/types.ts';
import type { AlarmStore } from '../alarm/alarm-store.ts';
import type { BucketAuthStore } from '../auth/bucket-auth-store.ts';
import type { DataDirPaths } from '../bootstrap/data-dir.ts';
import { closeAndExportStore, hasForeignDatabase } from '../bootstrap/database-file.ts';
import { installReceivedDatabase } from '../bootstrap/received-database.ts';
import type { Lessor } from '../lease/lessor.ts';
import type { ClusterMembership } from '../membership/cluster.ts';
import { readStoredMembers } from '../membership/conf-state.ts';
import type { WatchableStore } from '../mvcc/store.ts';
import type { RevisionTimes } from '../times/revision-times.ts';
import type { ServerMetrics } from '../observe/server-metrics.ts';
import type { MissingFilesGuard } from './data-file-guard.ts';
import { isCausedByMissingFiles } from './guarded-disk.ts';
import { openSegmentLimit } from './file-descriptors.ts';
import { StartupRepairError } from './startup-repair.ts';
import { SwappableBackend } from '../../store/swappable-backend.ts';
import { type Backend, type BucketName, StoreCorruptError } from '../../store/backend.ts';
import { defragmentWithLogging } from '../../store/logged-defragment.ts';
import { MeteredDisk } from '../../store/metered-disk.ts';
import { defaultBackendOptions, type LogBackend, openBackend } from '../../store/revlog/log-backend.ts';
import { hex16 } from '../wal/format.ts';
import { sleep } from '../../base/sleep.ts';
import type { ServerOptions } from '../server-types.ts';

/** Buckets that must be completely readable for a start: access control and membership. */
const requiredBuckets: readonly BucketName[] = ['auth', 'authRoles', 'authUsers', 'members', 'members_removed'];

/** Interval for polling whether all watchers have been notified, ms. */
const watcherPollMs = 1;

export interface CurrentStoreOptions {
  readonly server: ServerOptions;
  readonly paths: DataDirPaths;
  readonly metrics: ServerMetrics;
  readonly onFatal: (error: Error) => void;
  readonly times?: Pick<RevisionTimes, 'save'> | undefined;
  readonly files?: MissingFilesGuard | undefined;
}

/** The components that load their state from the store at startup, and again when a snapshot replaces it. */
export interface StoreConsumers {
  readonly lessor: Pick<Lessor, 'restore'>;
  readonly kv: Pick<WatchableStore, 'restore'> & { readonly watchers: Pick<WatchableStore['watchers'], 'owesEvents'> };
  readonly alarms: Pick<AlarmStore, 'restore'>;
  readonly auth: Pick<BucketAuthStore, 'restore'>;
  readonly cluster: Pick<ClusterMembership, 'restore'>;
  readonly member: { swapBackend(backend: Backend): void };
}

export class CurrentStore {
  /** A backend that always forwards to the current store. Used for replicated state other than keys. */
  readonly slot: SwappableBackend;
  /** Rows that could not be read when the store was opened. */
  readonly corruptAtOpen: LogBackend['corruptAtOpen'];
  readonly #options: CurrentStoreOptions;
  readonly #disk: Disk;
  #store: LogBackend;
  #isClosing = false;
  /** The number of corrupt records that have been replaced. A replay from the WAL counts as one. */
  repairedRows: number;
  /** See `LogBackendOptions.onExamined`. */
  onExamined: () => void = () => undefined;

  /** @throws StoreCorruptError if essential data is corrupt; StartupRepairError if other members have a copy of it */
  constructor(options: CurrentStoreOptions) {
    this.#options = options;
    this.#disk = new MeteredDisk(options.server.disk, options.server.clock, options.metrics.committed);
    const store = this.#open();
    this.corruptAtOpen = store.corruptAtOpen;
    this.repairedRows = Number(store.tornAtOpen?.wasDurable === true);
    this.#store = store;
    this.slot = new SwappableBackend(store);
  }

  get backend(): LogBackend {
    return this.#store;
  }

  /** @throws like the constructor */
  #open(): LogBackend {
    const { server, paths, onFatal, times } = this.#options;
    const { config, clock, log } = server;
    const store = openBackend({
      ...defaultBackendOptions,
      cacheBytes: config.backendCacheBytes,
      bufferBytes: config.bufferBytes,
      openSegmentsMax: openSegmentLimit(server.processMetrics?.maxFds() ?? 0),
      ...server.sizes?.store,
      disk: this.#disk,
      clock: server.runtimeMetrics?.turns.measured(clock, 'store') ?? clock,
      log,
      dir: paths.backendDir,
      batchIntervalMs: config.backendBatchIntervalMs,
      batchOps: config.backendBatchLimit,
      onError: onFatal,
      onIndexLost: onFatal,
      toleratesCorruption: true,
      notesCorruption: true,
      locksLastSegment: true,
      onCommit: () => times?.save(),
      onExamined: () => this.onExamined(),
      onRepaired: (rows) => (this.repairedRows += rows),
      hasPeers: () => readStoredMembers(this.#store).length > 1,
    });
    refuseCorruptStore(store, config.name);
    return store;
  }

  /**
   * Replaces the store with the database that was received with a raft snapshot. Calls `swapped` in the event-loop turn
   * in which the new store takes over.
   */
  swap(metadata: SnapshotMetadata, swapped: (next: Backend) => void = () => {}): Promise<void> {
    const { server, paths } = this.#options;
    const { disk, clock, log, buildStore: build } = server;
    const { snapDir, backendDir } = paths;
    const path = `${snapDir}/${hex16(metadata.index)}.snap.db`;
    const [open, isClosing] = [() => this.#open(), () => this.#isClosing];
    return installReceivedDatabase(
      { disk, clock, log, path, snapDir, backendDir, metadata, former: this.#store, open, build, isClosing },
      (next) => {
        this.#store = next;
        this.slot.current = next;
        swapped(next);
      },
    );
  }

  /**
   * Like `swap`, but for a running member: all components reload their state from the new store, and then `done` is
   * called. With millions of leases and watchers this takes several event-loop turns, during which nothing is applied.
   */
  install(snapshot: Snapshot, readers: StoreConsumers, done: (next: Backend) => void): void {
    const { metadata } = snapshot;
    invariant(metadata !== undefined, 'a received snapshot has a position');
    const { log } = this.#options.server;
    const { lessor, kv, alarms, auth, cluster, member } = readers;
    const rest: Promise<void>[] = [];
    const restore = (name: string, work: () => void, fields?: LogFields): void => {
      log.info(`restoring ${name}`);
      work();
      log.info(`restored ${name}`, fields);
    };
    const swapped = (next: Backend): void => {
      log.info('restoring lease store');
      const leases = (resolve: () => void): void =>
        lessor.restore(() => {
          log.info('restored lease store');
          resolve();
        });
      rest.push(new Promise(leases));
      const watchers = (resolve: () => void): void => kv.restore(next, resolve);
      restore('mvcc store', () => rest.push(new Promise(watchers)), { 'consistent-index': next.consistentIndex });
      restore('alarm store', () => alarms.restore());
      restore('auth store', () => auth.restore());
      restore('cluster configuration', () => cluster.restore());
      member.swapBackend(next);
    };
    const { files } = this.#options;
    // Unless the new store has taken over, try again when the member's files have returned.
    const swap = (): Promise<void> =>
      this.swap(metadata, swapped).catch((error: unknown) => {
        if (files === undefined || rest.length > 0 || !isCausedByMissingFiles(error, files)) throw error;
        return new Promise<void>((resolve) => files.postpone(resolve)).then(swap);
      });
    this.#waitForWatchersNotified(kv)
      .then(swap)
      .then(() => Promise.all(rest))
      .then(
        () => done(this.#store),
        (error: unknown) => this.#options.onFatal(error instanceof Error ? error : new Error(String(error))),
      );
  }

  /**
   * Resolves when all synced watchers have received the latest write's events, which are read from the current store.
   */
  async #waitForWatchersNotified({ watchers }: StoreConsumers['kv']): Promise<void> {
    while (watchers.owesEvents) await sleep(this.#options.server.clock, watcherPollMs);
  }

  /** Applies `--bootstrap-defrag-threshold-megabytes`. */
  async maybeDefragment(): Promise<void> {
    const { config, clock, log } = this.#options.server;
    const backend = this.#store;
    const thresholdBytes = config.bootstrapDefragThresholdMb * 1024 * 1024;
    if (thresholdBytes === 0) return;
    const freeable = backend.sizeBytes - backend.sizeInUseBytes;
    if (freeable < thresholdBytes) {
      log.info('Skipping defragmentation', {
        'current-db-size-bytes': backend.sizeBytes,
        'current-db-size-in-use-bytes': backend.sizeInUseBytes,
        'bootstrap-defrag-threshold-bytes': thresholdBytes,
      });
      return;
    }
    await defragmentWithLogging(backend, { log, clock, path: this.#options.paths.backendDir });
  }

  /** Whether the store's directory or `db` now holds somebody else's data. False if that cannot be read. */
  isReplacedOnDisk(): boolean {
    const { server, paths } = this.#options;
    try {
      return this.#store.isDirTakenOver() || hasForeignDatabase(server.disk, paths.snapDir);
    } catch (error) {
      if (!(error instanceof DiskError)) throw error;
      return false;
    }
  }

  async close({ mayExport = true } = {}): Promise<void> {
    this.#isClosing = true;
    const { databaseFile, disk, clock, log } = this.#options.server;
    if (databaseFile === true && mayExport)
      await closeAndExportStore({ disk, clock, log, snapDir: this.#options.paths.snapDir, backend: this.#store });
    else await this.#store.close();
  }
}

/**
 * Throws if the member must not start with the corruption found in its store. A member with peers does not start with
 * any corrupt row, since the peers have a copy. A single member refuses only if auth or membership data may be lost. The
 * store is left unchanged, so the next start finds the same corruption.
 */
function refuseCorruptStore(store: LogBackend, name: string): void {
  const [corruption] = store.corruptAtOpen;
  if (corruption === undefined) return;
  const lost = store.incompleteAtOpen.filter((bucket) => requiredBuckets.includes(bucket));
  const members = readStoredMembers(store);
  const hasPeers = members.length > 1;
  if (!hasPeers && lost.length === 0) return;
  store.abandon();
  if (hasPeers) throw new StartupRepairError(store.corruptAtOpen, members, name);
  throw new StoreCorruptError({
    path: corruption.path,
    offset: corruption.offset,
    what: `${corruption.what}; the corruption may have destroyed entries of ${lost.join(', ')}, without which the member would not enforce authentication or know its peers, and the WAL no longer has them. To recover the intact records with --skip-corrupt, follow docs/runbooks/damaged-data.md`,
    reason: 'criticalEntriesLost',
  });
}
