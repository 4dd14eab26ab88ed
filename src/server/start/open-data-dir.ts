/**
 * Prepares the data directory: locks it, inspects it without writing, and chooses a database. Files are changed only
 * after the chosen one is known to match the WAL.
 */
import { checkInitialCluster, isDataDirInitialized } from '../bootstrap/bootstrap.ts';
import { type DataDirPaths, resolveDataDirPaths, UnusableDataError, openDataDir } from '../bootstrap/data-dir.ts';
import { BoltFormatError } from '../../store/bbolt/bolt-reader.ts';
import { chooseDatabase, type DataDirFacts } from '../bootstrap/choose-database.ts';
import { inspectDataDir } from '../bootstrap/inspect-data-dir.ts';
import { repairStoreFromWal } from '../bootstrap/rewind-store.ts';
import { throwIfWalLostEntries } from '../wal/lost-entries.ts';
import type { WalReplay } from '../wal/replay.ts';
import {
  completeDatabaseLayout,
  findDatabaseFiles,
  isPlaceholderWithoutStore,
  replaceByPlaceholder,
  setAsideCorruptDatabase,
} from '../bootstrap/database-file.ts';
import type { RemoteClusterSource } from '../membership/remote-cluster.ts';
import type { PeerUrlComparer } from '../bootstrap/url-comparer.ts';
import { reducedStoreMemory } from '../config/memory-budget.ts';
import { formatDuration } from '../../base/duration.ts';
import { logServerStart } from './start-log.ts';
import type { CleanupStack } from './cleanup-stack.ts';
import type { ServerOptions } from '../server-types.ts';

export interface PreparedDataDir {
  readonly paths: DataDirPaths;
  /** Whether it already contains a member. */
  readonly initialized: boolean;
  /** See `BootstrapOptions.usesEtcdTools`. */
  readonly usesEtcdTools: boolean;
  /** Whether a corrupt end of the store was cut off, to be replayed from the WAL. */
  readonly wasRewound: boolean;
  /** Holds all entries since the last snapshot, so it must not be kept after the start. */
  readonly inspectedWal: WalReplay | undefined;
  /** Replaces the bbolt file by the placeholder. Call this when the start is accepted, before entries are applied. */
  retireBoltFile(): void;
}

/** @throws BootstrapError, UnusableDataError */
export async function prepareDataDir(
  options: ServerOptions,
  peerUrls: PeerUrlComparer,
  undo: CleanupStack,
  remote?: RemoteClusterSource,
): Promise<PreparedDataDir> {
  const { config, disk, log } = options;
  const paths = resolveDataDirPaths(config);
  const initialized = isDataDirInitialized(disk, paths);
  logServerStart(options, initialized);
  if (!initialized) await checkInitialCluster(config, peerUrls);
  const lock = openDataDir(disk, paths, log);
  undo.push(() => lock.release());
  // Refuse a directory that has only the placeholder file `member/snap/db`, but neither a store nor a WAL.
  if (!initialized && isPlaceholderWithoutStore(disk, paths.snapDir))
    throw new UnusableDataError(
      `${paths.databaseFile} is only a placeholder, and the store ${paths.backendDir} and the WAL are missing: ` +
        `copy the member's whole data directory, or restore a snapshot; to start without data, use an empty --data-dir`,
      { reason: 'storeMissing' },
    );
  const files = findDatabaseFiles(disk, paths.snapDir);
  if (files.kind === 'foreign' && options.upgradesEtcd !== true)
    throw new UnusableDataError(foreignDatabase(paths), { reason: 'etcdDataDir' });
  if (initialized && !config.skipFencing) throwIfWalLostEntries(disk, paths.walDir);
  let facts = inspectDataDir(disk, paths, files);
  const wasRewound = files.storeDir === paths.backendDir && repairStoreFromWal({ disk, log, paths }, facts);
  if (wasRewound) facts = inspectDataDir(disk, paths, files);
  // The log of a member that was converted earlier may still show the v2 keys that it left behind then.
  const dropsV2Keys = options.dropsV2Keys === true || files.kind !== 'foreign';
  const corruptDb = await prepareStore({ ...options, remote, dropsV2Keys }, paths, facts);
  const retireBoltFile = (): void => {
    if (corruptDb !== undefined)
      log.warn('the bbolt file is corrupt; continuing with db.store, which matches the WAL', {
        path: paths.databaseFile,
        'set-aside': setAsideCorruptDatabase(disk, paths.snapDir),
        error: corruptDb.message,
      });
    replaceByPlaceholder(disk, paths.snapDir);
  };
  const inspectedWal = facts.raft instanceof Error ? undefined : facts.raft?.replay;
  const usesEtcdTools = options.upgradesEtcd === true || files.boltFile !== undefined;
  return { paths, initialized, usesEtcdTools, wasRewound, inspectedWal, retireBoltFile };
}

/** Carries out the choice of `chooseDatabase`. Returns the error of a corrupt bbolt file that is not needed. */
async function prepareStore(
  options: ServerOptions,
  paths: DataDirPaths,
  facts: DataDirFacts,
): Promise<Error | undefined> {
  const choice = chooseDatabase(facts, options.config.forceNewCluster);
  if (choice.use === 'neither') throw choice.error;
  completeDatabaseLayout(options.disk, paths.snapDir);
  if (choice.use === 'store') return choice.corruptDb;
  if (choice.storeProblem !== undefined)
    options.log.warn('db.store is unusable; rebuilding it from the bbolt file, which matches the WAL', {
      event: 'storeRebuiltFromExport',
      error: choice.storeProblem.message,
    });
  try {
    await convertBoltDatabase(options, paths);
    return undefined;
  } catch (error) {
    // Only the conversion reads the whole file, so it can find corruption that the inspection did not.
    const cause = error instanceof UnusableDataError ? error.cause : undefined;
    if (!(cause instanceof BoltFormatError) || cause.path !== paths.databaseFile) throw error;
    return prepareStore(options, paths, { ...facts, db: cause });
  }
}

/**
 * The error message for an etcd database. It must be converted by a separate command, so that a directory given by
 * mistake stays unchanged.
 */
function foreignDatabase(paths: DataDirPaths): string {
  return `${paths.databaseFile} is a bbolt file of etcd; convert it to a tsetcd data directory with: tsetcd util migrate-from-etcd --data-dir ${paths.dataDir} --to NEW`;
}

/** Converts a database written by etcd or its tools to a store. */
async function convertBoltDatabase(options: ServerOptions, paths: DataDirPaths): Promise<void> {
  const { config, disk, clock, log, remote, dropsV2Keys = false } = options;
  const start = clock.mono();
  log.info("importing etcd's bbolt file", { path: paths.databaseFile });
  const { convertEtcdDatabaseInPlace } = await import('../offline/adopt.ts');
  await convertEtcdDatabaseInPlace(
    { disk, clock, log, storageLog: log, lockTimeoutMs: 1, memory: reducedStoreMemory(config) },
    paths,
    { remote, forcesNewCluster: config.forceNewCluster, dropsV2Keys },
  );
  log.info("imported etcd's bbolt file", {
    event: 'boltFileImported',
    path: paths.databaseFile,
    took: formatDuration(clock.mono() - start),
  });
}
