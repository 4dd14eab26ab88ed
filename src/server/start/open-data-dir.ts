/**
 * Prepares the data directory: checks and locks it, and makes sure that it contains a store that
 * this program can read.
 */
import { checkInitialCluster, isDataDirInitialized } from '../bootstrap/bootstrap.ts';
import { type DataDirPaths, resolveDataDirPaths, UnusableDataError, openDataDir } from '../bootstrap/data-dir.ts';
import { isPlaceholderWithoutStore, reconcileDatabaseFile } from '../bootstrap/database-file.ts';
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
}

/** @throws BootstrapError, UnusableDataError */
export async function prepareDataDir(
  options: ServerOptions,
  peerUrls: PeerUrlComparer,
  undo: CleanupStack,
): Promise<PreparedDataDir> {
  const { config, disk, log } = options;
  const paths = resolveDataDirPaths(config);
  const initialized = isDataDirInitialized(disk, paths);
  logServerStart(options, initialized);
  if (!initialized) await checkInitialCluster(config, peerUrls);
  const lock = openDataDir(disk, paths, log);
  undo.push(() => lock.release());
  // Refuse a directory that has only the placeholder file `member/snap/db`, but neither a store nor a WAL. If there is
  // a WAL, bootstrap decides whether the store can be rebuilt.
  if (!initialized && isPlaceholderWithoutStore(disk, paths.snapDir))
    throw new UnusableDataError(
      `${paths.databaseFile} is only a placeholder, and the store ${paths.backendDir} and the WAL are missing: ` +
        `copy the member's whole data directory, or restore a snapshot; to start without data, remove ${paths.memberDir}`,
      { reason: 'storeMissing' },
    );
  const database = reconcileDatabaseFile(disk, paths.snapDir);
  if (database === 'foreign' && options.upgradesEtcd !== true)
    throw new UnusableDataError(foreignDatabase(paths), { reason: 'etcdDataDir' });
  if (database === 'foreign' || database === 'changed') await convertBoltDatabase(options, paths);
  return { paths, initialized };
}

/**
 * The error message for an etcd database. It must be converted by a separate command, so that a directory given by
 * mistake stays unchanged.
 */
function foreignDatabase(paths: DataDirPaths): string {
  return `${paths.databaseFile} is a bbolt file of etcd; convert it to a tsetcd data directory with: tsetcd util migrate-from-etcd --data-dir ${paths.dataDir} --to NEW`;
}

/** Converts a database written by etcd or its tools to a store. */
async function convertBoltDatabase({ config, disk, clock, log }: ServerOptions, paths: DataDirPaths): Promise<void> {
  const start = clock.mono();
  log.info("importing etcd's bbolt file", { path: paths.databaseFile });
  const { convertEtcdDatabaseInPlace } = await import('../offline/adopt.ts');
  await convertEtcdDatabaseInPlace(
    { disk, clock, log, storageLog: log, lockTimeoutMs: 1, memory: reducedStoreMemory(config) },
    paths,
  );
  log.info("imported etcd's bbolt file", {
    event: 'boltFileImported',
    path: paths.databaseFile,
    took: formatDuration(clock.mono() - start),
  });
}
