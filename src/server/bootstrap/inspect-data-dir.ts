/** Reads the positions of a data directory's WAL, store and bbolt file. Nothing here writes. */
import { utf8Text } from '../../base/bytes.ts';
import { type Disk, DiskError } from '../../base/disk.ts';
import { silentLog } from '../../base/log.ts';
import { compareMinorVersions, etcdServerVersion, majorMinorVersion } from '../../base/version.ts';
import type { Snapshot } from '../../raft/types.ts';
import type { BucketName } from '../../store/backend.ts';
import { type BoltFormatError, BoltReader } from '../../store/bbolt/bolt-reader.ts';
import { BoltStore, type StoreContent } from '../../store/bbolt/bolt-store.ts';
import { decodeMetaIndex } from '../../store/revlog/meta.ts';
import { readLastCommit } from '../../store/revlog/recovery/last-commit.ts';
import { isSnapshotNotInWal } from '../snap/recover.ts';
import { SnapshotFileError, Snapshotter } from '../snap/snapshotter.ts';
import { replayWalReadOnly, type WalReplay, type WalReplayResult } from '../wal/replay.ts';
import { WAL } from '../wal/wal.ts';
import type { LocalRaftLog } from './bootstrap-options.ts';
import type { DatabasePosition, DataDirFacts } from './choose-database.ts';
import { type DataDirPaths, UnusableDataError } from './data-dir.ts';
import type { DatabaseFiles } from './database-file.ts';

/** The newest raft snapshot that the WAL has recorded, and the log after it. */
export interface PersistedRaftState extends LocalRaftLog {
  readonly wal: WalReplayResult;
  readonly replay: WalReplay;
  readonly snapshot: Snapshot | undefined;
}

export interface InspectedDataDir extends DataDirFacts {
  readonly raft: PersistedRaftState | Error | undefined;
}

/** @throws DiskError if a directory cannot be listed */
export function inspectDataDir(disk: Disk, paths: DataDirPaths, files: DatabaseFiles): InspectedDataDir {
  const { kind, storeDir, boltFile } = files;
  const { walDir, snapDir, backendDir } = paths;
  const db = boltFile === undefined ? undefined : resultOrError(() => inspectBoltFile(disk, boltFile));
  const store = resultOrError(() => {
    // An export is a better source than a store that has lost rows.
    const commit = storeDir === undefined ? undefined : readLastCommit(disk, storeDir, boltFile !== undefined);
    return { path: storeDir ?? backendDir, index: commit?.consistentIndex ?? 0, term: commit?.consistentTerm ?? 0 };
  });
  const raft = WAL.exists(disk, walDir) ? resultOrError(() => readRaftFiles(disk, paths, 'skip')) : undefined;
  const snapshotIndex = raft === undefined || raft instanceof Error ? 0 : raft.snapshotIndex;
  const received = new Snapshotter({ disk, dir: snapDir, log: silentLog }).databasePath(snapshotIndex);
  const hasReceivedDatabase = disk.stat(received) !== undefined;
  return { kind, walDir, raft, hasReceivedDatabase, store, hasStore: storeDir !== undefined, db };
}

function resultOrError<T>(read: () => T): T | Error {
  try {
    return read();
  } catch (error) {
    if (error instanceof Error) return error;
    throw error;
  }
}

/**
 * Reads the WAL from its newest snapshot on. Older segments are not needed, and may be missing or corrupt.
 * @throws WalError, SnapshotFileError, DiskError
 */
export function readRaftFiles(disk: Disk, paths: DataDirPaths, corruptSnapshots: 'skip' | 'throw'): PersistedRaftState {
  const snapshotter = new Snapshotter({ disk, dir: paths.snapDir, log: silentLog });
  for (const name of snapshotter.names())
    try {
      const snapshot = resultOrError(() => snapshotter.read(name));
      if (snapshot instanceof DiskError) throw snapshot;
      // A corrupt file matters only if the WAL has recorded it.
      const replay = replayWalReadOnly(disk, paths.walDir, name);
      if (snapshot instanceof Error) throw snapshot;
      return { wal: replay.result, replay, snapshot, snapshotIndex: name.index, snapshotTerm: name.term };
    } catch (error) {
      const isSkipped = error instanceof SnapshotFileError ? corruptSnapshots === 'skip' : isSnapshotNotInWal(error);
      if (!isSkipped) throw error;
    }
  const replay = replayWalReadOnly(disk, paths.walDir, { index: 0, term: 0 });
  return { wal: replay.result, replay, snapshot: undefined, snapshotIndex: 0, snapshotTerm: 0 };
}

/**
 * Reads the position of a bbolt file. Call this before reading the WAL: etcd 3.8 writes no `.snap` files, and without
 * them its log may appear to have a gap.
 * @throws UnusableDataError if a newer etcd wrote the file; BoltFormatError, DiskError
 */
export function inspectBoltFile(
  disk: Disk,
  path: string,
  onCorruption?: (error: BoltFormatError) => void,
): DatabasePosition {
  const file = disk.open(path, { write: false });
  try {
    const store = new BoltStore(new BoltReader(file, { onCorruption }));
    const newer = findNewerVersion(store, etcdServerVersion);
    if (newer === undefined) return { ...readDatabasePosition(store), memberIds: readKnownMemberIds(store) };
    const own = majorMinorVersion(etcdServerVersion);
    throw new UnusableDataError(
      `${path} was written by etcd ${majorMinorVersion(newer)}, but this program is compatible with etcd ${own}: downgrade the cluster to etcd ${own} first (etcdctl downgrade enable ${own})`,
      { reason: 'etcdTooNew' },
    );
  } finally {
    file.close();
  }
}

/** The hexadecimal ids of a database's current and removed members; none if it has no current member. */
export function readKnownMemberIds(store: Pick<StoreContent, 'entries'>): string[] {
  const members = store.entries('members');
  return members.length === 0 ? [] : [...members, ...store.entries('members_removed')].map(([id]) => utf8Text(id));
}

export function readDatabasePosition(store: StoreContent): DatabasePosition {
  const read = (key: string): number => {
    const value = findEntry(store, 'meta', key);
    return value?.length === 8 ? decodeMetaIndex(value) : 0;
  };
  return { path: store.path, index: read('consistent_index'), term: read('term') };
}

/**
 * Returns the version of a newer release that wrote the data (rule F-12). The cluster version is that of the oldest
 * member, so it counts as well as the storage version.
 */
export function findNewerVersion(store: Pick<StoreContent, 'entries'>, serverVersion: string): string | undefined {
  return [findEntry(store, 'cluster', 'clusterVersion'), findEntry(store, 'meta', 'storageVersion')]
    .flatMap((value) => (value === undefined ? [] : utf8Text(value)))
    .find((version) => compareMinorVersions(version, serverVersion) > 0);
}

const findEntry = (store: Pick<StoreContent, 'entries'>, bucket: BucketName, key: string): Uint8Array | undefined =>
  store.entries(bucket).find(([name]) => utf8Text(name) === key)?.[1];
