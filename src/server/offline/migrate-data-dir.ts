/**
 * `migrate-from-etcd` and `migrate-to-etcd`: convert a member's data directory between the two
 * programs. The raft log and snapshot files have the same format in both and are copied; only the
 * store is built anew, at the same raft position. So the member keeps its id, cluster, revision,
 * history, leases and users, and continues as after a restart.
 *
 * The old directory is never changed.
 */
import { checkJoinableClusterVersion } from '../membership/remote-cluster.ts';
import { Metadata } from '../../api/gen/etcdserverpb.ts';
import { utf8Bytes, utf8Text } from '../../base/bytes.ts';
import type { Disk } from '../../base/disk.ts';
import { applyChangeToConfig } from '../../raft/confchange/changer.ts';
import { decodeConfChangeEntry } from '../../raft/confchange/codec.ts';
import { configToConfState } from '../../raft/confchange/config.ts';
import { configFromConfState } from '../../raft/confchange/restore.ts';
import { emptyConfState, ConfChangeType, type ConfState, type MemberId } from '../../raft/types.ts';
import { copyFileDurably, copyTreeDurably } from '../bootstrap/copy-tree.ts';
import { createDatabaseLayout } from '../bootstrap/database-file.ts';
import { type DataDirPaths, stripTrailingSlashes } from '../bootstrap/data-dir.ts';
import { findWalMismatch, termAtIndex } from '../bootstrap/choose-database.ts';
import {
  inspectBoltFile,
  type PersistedRaftState,
  readDatabasePosition,
  readRaftFiles,
} from '../bootstrap/inspect-data-dir.ts';
import { markerFileNames } from '../fencing/markers.ts';
import type { ClusterMember } from '../membership/member-json.ts';
import { confStateOfMembers, readStoredMembers, confStateWithoutUnknownIds } from '../membership/conf-state.ts';
import { decodeMember, decodeMemberContext, formatMemberJson } from '../membership/member-json.ts';
import { BoltFormatError, BoltReader } from '../../store/bbolt/bolt-reader.ts';
import { BoltStore, type StoreContent } from '../../store/bbolt/bolt-store.ts';
import { importBolt } from '../../store/bbolt/import-bolt.ts';
import { buildBackend } from '../../store/revlog/build-backend.ts';
import { defaultBackendOptions } from '../../store/revlog/log-backend.ts';
import { encodeConfStateJson, encodeMetaIndex } from '../../store/revlog/meta.ts';
import { SnapshotFileError, Snapshotter } from '../snap/snapshotter.ts';
import { WalError } from '../wal/errors.ts';
import { lostEntriesFileName } from '../wal/lost-entries.ts';
import { listWalSegments, walSegmentsFromIndex } from '../wal/replay.ts';
import { makeDirsDurably, parentDirPath } from '../../store/files.ts';
import { toOfflineToolError, withOfflineToolErrors, OfflineToolError } from './errors.ts';
import { openMemberDir } from './member-dir.ts';
import { createIncompleteDataDir, checkNewDataDir, type IncompleteDataDir } from './new-data-dir.ts';
import { walHasV2Requests, writeTruncatedWal } from './truncated-wal.ts';
import { readStorageVersion } from './snapshot-status.ts';
import { openReadOnlyStore } from './store.ts';
import type { OfflineToolContext } from './tool-context.ts';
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
}

export interface DataDirMigrationResult {
  readonly memberId: MemberId;
  readonly clusterId: bigint;
  readonly revision: number;
  readonly rows: number;
  /** The store's position in the raft log, where the member resumes. */
  readonly consistentIndex: number;
}

/** How long the import runs before it yields to the event loop, ms. */
const importSliceMs = 50;

/** @throws OfflineToolError */
export function migrateFromEtcd(
  tool: OfflineToolContext,
  options: DataDirMigrationOptions,
): Promise<DataDirMigrationResult> {
  return migrateDataDir(tool, options, 'etcd', (old, raft, paths) => {
    createDatabaseLayout(tool.disk, paths.snapDir);
    return buildStoreFromEtcdDb(tool, old, raft, paths.backendDir);
  });
}

/**
 * Refuses to convert just one member of a cluster that runs an old etcd version. The raft entries with which members
 * publish their names are incompatible: a 3.7 member's entry crashes a 3.4 member on every start, and 3.7 cannot read a
 * 3.5 member's entry.
 * @throws OfflineToolError for the database of such a cluster
 */
function refuseOldCluster(tool: OfflineToolContext, database: string): void {
  const file = tool.disk.open(database, { write: false });
  try {
    const store = new BoltStore(new BoltReader(file, { onCorruption: tool.salvage?.leftOut }));
    const version = readClusterVersion(store);
    if (version === undefined || checkJoinableClusterVersion(version) === undefined || readMembers(store).length < 2)
      return;
  } finally {
    file.close();
  }
  throw new OfflineToolError(
    'this member belongs to a multi-member cluster older than 3.6, and after migration it could not run with the other members: upgrade the cluster first, or stop and migrate all members ' +
      'and confirm that with --whole-cluster',
    { reason: 'clusterTooOld' },
  );
}

function readClusterVersion(store: StoreContent): string | undefined {
  const version = store.entries('cluster').find(([key]) => utf8Text(key) === 'clusterVersion')?.[1];
  return version === undefined ? undefined : utf8Text(version);
}

/** Builds a store in `dir` from etcd's database in `old`. @throws OfflineToolError, BoltFormatError */
export async function buildStoreFromEtcdDb(
  tool: OfflineToolContext,
  old: DataDirPaths,
  raft: PersistedRaftState,
  dir: string,
): Promise<{ readonly rows: number; readonly revision: number; readonly consistentIndex: number }> {
  const file = tool.disk.open(findEtcdDatabase(tool, old, raft), { write: false });
  try {
    const store = new BoltStore(new BoltReader(file, { onCorruption: tool.salvage?.leftOut }));
    const position = readStorePosition(store, raft, old.walDir);
    const confState = confStateAt(raft, store, position.index);
    const builder = buildBackend({
      ...defaultBackendOptions,
      ...tool.memory,
      disk: tool.disk,
      clock: tool.clock,
      log: tool.storageLog,
      dir,
    });
    const { rows, last } = await importBolt(store, builder, {
      clock: tool.clock,
      sliceMs: importSliceMs,
      entry: (bucket, _key, value) => (bucket === 'members' ? withRole(value, confState) : value),
      progress: (bytes) => tool.progress?.({ what: 'copy', bytes, totalBytes: store.reader.sizeBytes }),
    });
    builder.addEntry('meta', utf8Bytes('term'), encodeMetaIndex(position.term));
    // After a restore, etcd keeps the old members in `confState` until the next configuration change. tsetcd relies on
    // `confState`, so write the current members.
    builder.addEntry('meta', utf8Bytes('confState'), encodeConfStateJson(confState));
    await builder.finish();
    return { rows, revision: last?.main ?? 1, consistentIndex: position.index };
  } finally {
    file.close();
  }
}

/** @throws OfflineToolError */
export function migrateToEtcd(
  tool: OfflineToolContext,
  options: DataDirMigrationOptions,
): Promise<DataDirMigrationResult> {
  return migrateDataDir(tool, options, 'tsetcd', async (old, raft, paths) => {
    const store = await openReadOnlyStore(tool, old.databaseFile, { locked: true });
    try {
      const position = readStorePosition(store, raft, old.walDir);
      await writeStoreAsBoltFile(tool, store, paths.databaseFile);
      if (walHasV2Requests(raft.wal, position.index))
        await writeTruncatedWal(tool, paths, { wal: raft.wal, store, position });
      let rows = 0;
      let revision = 1;
      const scan = store.rows();
      for (let row = scan.next(); row !== undefined; row = scan.next()) {
        rows++;
        revision = row.main;
      }
      scan.close();
      return { rows, revision, consistentIndex: position.index };
    } finally {
      store.close();
    }
  });
}

type StoreMigration = (
  old: DataDirPaths,
  raft: PersistedRaftState,
  paths: DataDirPaths,
) => Promise<Omit<DataDirMigrationResult, 'memberId' | 'clusterId'>>;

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
    let made: IncompleteDataDir | undefined;
    try {
      // Also recognize a tsetcd directory by its store directory. A graceful shutdown can leave a bbolt file next to
      // the store, which makes the data directory look like etcd's.
      const left = kind === 'tsetcd' && disk.stat(old.paths.backendDir) !== undefined;
      if (old.kind !== kind && !left)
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
      if (kind === 'etcd' && options.wholeCluster !== true)
        refuseOldCluster(tool, findEtcdDatabase(tool, old.paths, raft));
      made = createIncompleteDataDir(disk, to, toWalDir);
      const { paths } = made;
      const moved = await moveStore(old.paths, raft, paths);
      copyTreeDurably(disk, `${old.paths.dataDir}/fixtures`, `${paths.dataDir}/fixtures`);
      if (disk.stat(paths.walDir) === undefined) copyRaft(disk, old.paths, paths, raft.snapshotIndex);
      copyStateFiles(disk, old.paths, paths);
      made.complete();
      return { memberId, clusterId, ...moved };
    } finally {
      made?.release();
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

/** Reads the store's consistent index and term, and checks them against the raft log. @throws OfflineToolError */
function readStorePosition(
  store: StoreContent,
  raft: PersistedRaftState,
  walDir: string,
): { readonly index: number; readonly term: number } {
  const position = readDatabasePosition(store);
  const mismatch = findWalMismatch(position, raft, walDir);
  if (mismatch !== undefined) throw toOfflineToolError(mismatch);
  return { index: position.index, term: termAtIndex(raft, position.index) };
}

/**
 * Returns raft's ConfState as of the entry at `index`, derived from the store's member list. An etcd 3.5 store
 * (recognized by its missing storage version) may still list a promoted member as a learner. For such a store, the
 * roles are taken from the raft log instead.
 *
 * @throws OfflineToolError
 */
function confStateAt(raft: PersistedRaftState, store: StoreContent, index: number): ConfState {
  const members = readMembers(store);
  if (members.length > 0 && readStorageVersion(store.entries('meta')) !== '') return confStateOfMembers(members);
  const logged = loggedConfState(raft, index);
  return members.length === 0 ? logged : confStateWithoutUnknownIds(logged, new Set(members.map((m) => m.id)));
}

/** @throws BoltFormatError  for malformed entries, since the format has no checksums */
function readMembers(store: StoreContent): ClusterMember[] {
  try {
    return readStoredMembers(store);
  } catch (error) {
    if (!(error instanceof SyntaxError)) throw error;
    throw new BoltFormatError({ path: store.path, what: `bucket members: ${error.message}` });
  }
}

/** Returns a member's entry, corrected for a promotion that etcd 3.5 did not record. */
function withRole(entry: Uint8Array, confState: ConfState): Uint8Array {
  const member = decodeMember(entry);
  return member.isLearner && confState.voters.includes(member.id)
    ? utf8Bytes(formatMemberJson({ ...member, isLearner: false }))
    : entry;
}

/**
 * The ConfState according to the log alone. It may contain IDs that never became members, since the log does not show
 * whether a change was rejected when it was applied.
 */
function loggedConfState(raft: PersistedRaftState, index: number): ConfState {
  const start = configFromConfState(raft.snapshot?.metadata?.confState ?? emptyConfState());
  if (start.config === undefined)
    throw new OfflineToolError(`the snapshot's configuration is invalid: ${start.refused}`);
  let { config } = start;
  for (const entry of raft.wal.entries) {
    if (entry.Index > index) break;
    const change = decodeConfChangeEntry(entry);
    if (change === undefined) continue;
    // Skip changes that add an existing member again, since they are rejected. Promoting a learner is the exception.
    const changes = change.changes.filter(
      ({ type, nodeId }) =>
        !(type === ConfChangeType.ConfChangeAddLearnerNode && config.voters.has(nodeId)) &&
        !(type === ConfChangeType.ConfChangeAddNode && config.learners.has(nodeId) && !isPromotion(change.context)),
    );
    if (changes.length < change.changes.length && changes.length === 0) continue;
    config = applyChangeToConfig(config, { ...change, changes }).config ?? config;
  }
  return configToConfState(config);
}

function isPromotion(context: Uint8Array): boolean {
  try {
    return decodeMemberContext(context).isPromote;
  } catch {
    return false;
  }
}

/**
 * The path of etcd's database. If the member crashed after receiving a snapshot but before installing it, this is the
 * snapshot's database file.
 */
function findEtcdDatabase(tool: OfflineToolContext, old: DataDirPaths, raft: PersistedRaftState): string {
  const received = new Snapshotter({ disk: tool.disk, dir: old.snapDir, log: tool.storageLog }).databasePath(
    raft.snapshotIndex,
  );
  if (tool.disk.stat(received) === undefined) return old.databaseFile;
  return inspectBoltFile(tool.disk, old.databaseFile).index >= raft.snapshotIndex ? old.databaseFile : received;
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
