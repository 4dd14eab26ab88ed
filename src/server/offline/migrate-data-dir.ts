/**
 * `migrate-from-etcd` and `migrate-to-etcd`: convert a member's data directory between the two
 * programs. The raft log and snapshot files have the same format in both and are copied; only the
 * store is built anew, at the same raft position. So the member keeps its id, cluster, revision,
 * history, leases and users, and continues as after a restart.
 *
 * The old directory is never changed.
 */
import { Metadata } from '../../api/gen/etcdserverpb.ts';
import type { Disk } from '../../base/disk.ts';
import { compareMinorVersions, etcdServerVersion, majorMinorVersion } from '../../base/version.ts';
import type { MemberId } from '../../raft/types.ts';
import type { StoreContent } from '../../store/bbolt/bolt-store.ts';
import { makeDirsDurably, parentDirPath } from '../../store/files.ts';
import { copyFileDurably, copyTreeDurably } from '../bootstrap/copy-tree.ts';
import { type DataDirPaths, stripTrailingSlashes } from '../bootstrap/data-dir.ts';
import { createDatabaseLayout } from '../bootstrap/database-file.ts';
import { inspectBoltFile, type PersistedRaftState, readRaftFiles } from '../bootstrap/inspect-data-dir.ts';
import { markerFileNames } from '../fencing/markers.ts';
import { readClusterVersion } from '../membership/conf-state.ts';
import { SnapshotFileError } from '../snap/snapshotter.ts';
import { WalError } from '../wal/errors.ts';
import { lostEntriesFileName } from '../wal/lost-entries.ts';
import { listWalSegments, walSegmentsFromIndex } from '../wal/replay.ts';
import { readStorePosition } from './conversion-check.ts';
import { type ConvertedStore, convertEtcdDatabase, findRevision } from './convert-database.ts';
import { withOfflineToolErrors, OfflineToolError } from './errors.ts';
import { openMemberDir } from './member-dir.ts';
import { createIncompleteDataDir, checkNewDataDir, type IncompleteDataDir } from './new-data-dir.ts';
import { withSalvagedDataDir } from './salvage-data-dir.ts';
import { readStorageVersion } from './snapshot-status.ts';
import { downgradeAdvice } from './storage-version.ts';
import { openReadOnlyStore } from './store.ts';
import type { OfflineToolContext } from './tool-context.ts';
import { walHasV2Requests, writeTruncatedWal } from './truncated-wal.ts';
import { writeStoreAsBoltFile } from './write-bolt.ts';

export interface DataDirMigrationOptions {
  readonly dataDir: string;
  /** The WAL directory of the member to convert; empty if its WAL is inside its data directory. */
  readonly walDir: string;
  /** The new directory; must be empty or absent. */
  readonly to: string;
  /** The new WAL directory; empty to put the WAL inside the new data directory. */
  readonly toWalDir: string;
  /**
   * The operator's confirmation that all members of the cluster are being stopped and converted (`--whole-cluster`).
   * Without it, a member of a multi-member cluster older than etcd 3.6 is refused.
   */
  readonly wholeCluster?: boolean;
  /** Whether keys of the v2 API are left behind. Otherwise a directory that has some is refused. */
  readonly dropsV2Keys?: boolean;
}

export interface DataDirMigrationResult extends ConvertedStore {
  readonly memberId: MemberId;
  readonly clusterId: bigint;
}

/** @throws OfflineToolError */
export function migrateFromEtcd(
  tool: OfflineToolContext,
  options: DataDirMigrationOptions,
): Promise<DataDirMigrationResult> {
  // Beside the directory's own WAL, another cluster's database was copied there on purpose.
  const forcesNewCluster = options.walDir === '';
  const { dropsV2Keys = false } = options;
  return migrateDataDir(tool, options, 'etcd', (old, raft, createTarget) =>
    convertEtcdDatabase(tool, { paths: old, raft, forcesNewCluster, dropsV2Keys }, ({ peersOfOldCluster }) => {
      // A 3.7 member's entries crash a 3.4 member at every start, and 3.7 cannot read those of a 3.5 member.
      if (peersOfOldCluster.length > 0 && options.wholeCluster !== true)
        throw new OfflineToolError(
          'this member belongs to a multi-member cluster older than 3.6, and after migration it could not run with the other members: upgrade the cluster first, or stop and migrate all members ' +
            'and confirm that with --whole-cluster',
          { reason: 'clusterTooOld' },
        );
      const paths = createTarget();
      createDatabaseLayout(tool.disk, paths.snapDir);
      return paths.backendDir;
    }),
  );
}

/** @throws OfflineToolError */
export function migrateToEtcd(
  tool: OfflineToolContext,
  options: DataDirMigrationOptions,
): Promise<DataDirMigrationResult> {
  return withSalvagedDataDir(tool, options, (salvaging) => convertToEtcd(salvaging, options));
}

function convertToEtcd(tool: OfflineToolContext, options: DataDirMigrationOptions): Promise<DataDirMigrationResult> {
  return migrateDataDir(tool, options, 'tsetcd', async (old, raft, createTarget) => {
    const store = await openReadOnlyStore(tool, old.databaseFile, { locked: true });
    try {
      const position = readStorePosition(store, raft, old.walDir);
      const paths = createTarget();
      await writeStoreAsBoltFile(tool, store, paths.databaseFile);
      const isDowngraded = isReadyForOlderEtcd(store);
      if (walHasV2Requests(raft.wal, position.index) || (isDowngraded && position.index > raft.snapshotIndex))
        await writeTruncatedWal(tool, paths, { wal: raft.wal, store, position });
      if (!isDowngraded)
        tool.log.info(`the new directory is for etcd ${majorMinorVersion(etcdServerVersion)}. ${downgradeAdvice}`, {
          event: 'notDowngraded',
        });
      let rows = 0;
      let revision = 1;
      const scan = store.rows();
      for (let row = scan.next(); row !== undefined; row = scan.next()) {
        rows++;
        revision = row.main;
      }
      scan.close();
      return { rows, revision: findRevision(store, revision), consistentIndex: position.index };
    } finally {
      store.close();
    }
  });
}

/** Whether the previous minor version of etcd accepts both the cluster version and the storage version. */
function isReadyForOlderEtcd(store: StoreContent): boolean {
  const versions = [readClusterVersion(store) ?? '', readStorageVersion(store.entries('meta'))].filter((v) => v !== '');
  return versions.length > 0 && versions.every((version) => compareMinorVersions(version, etcdServerVersion) < 0);
}

/** @param createTarget  creates the new directory; call it when the old one has passed all checks */
type StoreMigration = (
  old: DataDirPaths,
  raft: PersistedRaftState,
  createTarget: () => DataDirPaths,
) => Promise<ConvertedStore>;

function migrateDataDir(
  tool: OfflineToolContext,
  options: DataDirMigrationOptions,
  kind: 'etcd' | 'tsetcd',
  moveStore: StoreMigration,
): Promise<DataDirMigrationResult> {
  return withOfflineToolErrors(async () => {
    const { disk } = tool;
    const to = stripTrailingSlashes(options.to);
    const toWalDir = options.toWalDir === '' ? '' : stripTrailingSlashes(options.toWalDir);
    const old = await openMemberDir(tool, options.dataDir, options.walDir, { reads: true });
    let incomplete: IncompleteDataDir | undefined;
    try {
      // Also recognize a tsetcd directory by its store directory. A graceful shutdown can leave a bbolt file next to
      // the store, which makes the data directory look like etcd's.
      const hasStore = kind === 'tsetcd' && disk.stat(old.paths.backendDir) !== undefined;
      if (old.kind !== kind && !hasStore)
        throw new OfflineToolError(
          kind === 'etcd'
            ? `${old.paths.dataDir} is already a tsetcd data directory`
            : `${old.paths.dataDir} is already an etcd data directory`,
          { reason: 'alreadyMigrated' },
        );
      checkNewDataDir(disk, to, toWalDir);
      if (kind === 'etcd') inspectBoltFile(disk, old.database, tool.salvage?.leftOut);
      const raft = readRaftState(tool, old.paths);
      const { NodeID: memberId, ClusterID: clusterId } = Metadata.decode(raft.wal.metadata);
      const createTarget = (): IncompleteDataDir => (incomplete ??= createIncompleteDataDir(disk, to, toWalDir));
      const moved = await moveStore(old.paths, raft, () => createTarget().paths);
      const { paths } = createTarget();
      copyTreeDurably(disk, `${old.paths.dataDir}/fixtures`, `${paths.dataDir}/fixtures`);
      if (disk.stat(paths.walDir) === undefined) copyRaft(disk, old.paths, paths, raft.snapshotIndex);
      copyStateFiles(disk, old.paths, paths);
      createTarget().complete();
      if (options.walDir !== '' && toWalDir === '')
        tool.log.warn(
          `the new WAL is in ${paths.walDir}: start the member without --wal-dir, or repeat the conversion with --to-wal-dir`,
          { event: 'walMovedIntoDataDir' },
        );
      return { memberId, clusterId, ...moved };
    } finally {
      incomplete?.release();
      old.release();
    }
  });
}

/** @throws OfflineToolError */
export function readRaftState(
  tool: Pick<OfflineToolContext, 'disk' | 'storageLog'>,
  paths: DataDirPaths,
): PersistedRaftState {
  const { disk } = tool;
  if (disk.stat(paths.walDir) === undefined || listWalSegments(disk, paths.walDir).length === 0)
    throw new OfflineToolError(`stat ${paths.walDir}: no such file or directory`, {
      hint: 'if the WAL is in a separate directory, pass --wal-dir',
    });
  try {
    return readRaftFiles(disk, paths, 'throw');
  } catch (error) {
    if (error instanceof WalError || error instanceof SnapshotFileError)
      throw new OfflineToolError(error.message, { cause: error });
    throw error;
  }
}

/**
 * Copies the snapshots, and the raft log from the newest snapshot on. Older segments are omitted: etcd reads every
 * segment it finds, and these may be corrupt or have gaps.
 */
function copyRaft(disk: Disk, from: DataDirPaths, to: DataDirPaths, snapshotIndex: number): void {
  for (const name of disk.list(from.snapDir))
    if (/^[0-9a-f]{16}-[0-9a-f]{16}\.snap$/.test(name))
      copyFileDurably(disk, `${from.snapDir}/${name}`, `${to.snapDir}/${name}`);
  copyWal(disk, from.walDir, to.walDir, snapshotIndex);
}

/**
 * Copies the marker files that determine whether the member may start, and which peers it trusts after `cluster
 * rescue`. etcd ignores these files, but they are needed if the directory is converted back to tsetcd.
 */
function copyStateFiles(disk: Disk, from: DataDirPaths, to: DataDirPaths): void {
  for (const name of markerFileNames) copyTreeDurably(disk, `${from.memberDir}/${name}`, `${to.memberDir}/${name}`);
  for (const name of [lostEntriesFileName, 'removed'])
    copyTreeDurably(disk, `${from.walDir}/${name}`, `${to.walDir}/${name}`);
  disk.syncDir(to.walDir);
}

/** Copies and syncs the log in a temporary directory, and then renames that directory. */
function copyWal(disk: Disk, from: string, to: string, snapshotIndex: number): void {
  const building = `${to}.tmp`;
  disk.removeTree(building);
  makeDirsDurably(disk, building, 0o700);
  for (const { name } of walSegmentsFromIndex(disk, from, snapshotIndex))
    copyFileDurably(disk, `${from}/${name}`, `${building}/${name}`);
  disk.syncDir(building);
  disk.rename(building, to);
  disk.syncDir(parentDirPath(to));
}
