/**
 * Repairs corruption in the newest part of the store from the WAL. The store is cut before the corruption, and the
 * member then applies the later entries again, as after a crash. That restores all kinds of records, users included,
 * and needs no peer.
 *
 * A start reads the WAL from the newest raft snapshot on. So the snapshots after the cut are set aside first.
 */
import { AlarmType, InternalRaftRequest } from '../../api/gen/etcdserverpb.ts';
import { ProtoDecodeError } from '../../api/proto-io.ts';
import type { Disk } from '../../base/disk.ts';
import { type Log, silentLog } from '../../base/log.ts';
import { StoreCorruptError } from '../../store/backend.ts';
import { cutLog, findIntactPrefix, type IntactPrefix, type LogCut } from '../../store/revlog/recovery/intact-prefix.ts';
import { type Entry, EntryType } from '../../raft/types.ts';
import { isV2Request } from '../apply/v2-request.ts';
import { Snapshotter } from '../snap/snapshotter.ts';
import { WalError } from '../wal/errors.ts';
import {
  listWalSegments,
  openWalSegmentsReadOnly,
  readWal,
  replayWal,
  type WalSnapshot,
  walSegmentsFromIndex,
} from '../wal/replay.ts';
import { findWalMismatch } from './choose-database.ts';
import type { DataDirPaths } from './data-dir.ts';
import type { InspectedDataDir, PersistedRaftState } from './inspect-data-dir.ts';

/** An entry that raises an alarm is smaller than this. */
const alarmEntryBytesMax = 128;

export interface StoreRepairOptions {
  readonly disk: Disk;
  readonly log: Log;
  readonly paths: DataDirPaths;
  /**
   * Replaces truncated and missing segments, which a start refuses since they may be an operator's mistake. Corrupt
   * records are then left to the caller, unless the store cannot be used with them.
   */
  readonly repairsLostFiles?: boolean;
}

interface StoreRewindOptions extends StoreRepairOptions {
  /** The WAL as read from its newest snapshot. */
  readonly raft: PersistedRaftState;
}

/**
 * @returns false if the records that a start replays are intact, or the WAL cannot replace them; nothing is changed then
 * @throws DiskError
 */
export function repairStoreFromWal(options: StoreRepairOptions, facts: InspectedDataDir): boolean {
  const { disk, paths, repairsLostFiles = false } = options;
  const { kind, raft, store, hasReceivedDatabase } = facts;
  if (kind !== 'store' || raft === undefined || raft instanceof Error) return false;
  if (store instanceof Error ? !(store instanceof StoreCorruptError) : store.index > raft.wal.lastIndex) return false;
  const isBehind = store instanceof Error || store.index < raft.snapshotIndex;
  if (isBehind && hasReceivedDatabase) return false;
  const prefix = findIntactPrefix(disk, paths.backendDir);
  const lostFile = store instanceof StoreCorruptError && repairsLostFiles ? store : undefined;
  if (prefix === undefined) return lostFile !== undefined && rewind({ ...options, raft }, lostFile, undefined);
  // A crash tears only writes after the newest raft snapshot, and the store drops those by itself.
  const isDue = { corrupt: isBehind || !repairsLostFiles, torn: isBehind, truncated: repairsLostFiles }[prefix.fault];
  return isDue && rewind({ ...options, raft }, prefix, prefix.cut);
}

/** Goes back to the last intact commit, or else to an empty store. */
function rewind(
  options: StoreRewindOptions,
  fault: Pick<IntactPrefix, 'path' | 'offset'>,
  intact: LogCut | undefined,
): boolean {
  const { disk, log, paths } = options;
  for (const cut of new Set([intact, undefined])) {
    const start = findWalStart(options, cut);
    if (start === undefined) continue;
    makeNewestSnapshot(options, start);
    cutLog(disk, paths.backendDir, cut);
    log.warn('repaired a corrupt record: the store was cut before it, and later writes are replayed from the WAL', {
      event: 'storeRewound',
      path: fault.path,
      offset: fault.offset,
      'consistent-index': cut?.commit.consistentIndex ?? 0,
    });
    return true;
  }
  return false;
}

/** The newest snapshot record from which the WAL holds all entries after a cut; undefined if there is none. */
function findWalStart({ disk, paths, raft }: StoreRewindOptions, cut: LogCut | undefined): WalSnapshot | undefined {
  const { walDir, backendDir: path } = paths;
  const { consistentIndex: index = 0, consistentTerm: term = 0 } = cut?.commit ?? {};
  try {
    const snapshots =
      raft.snapshotIndex <= index ? [raft.replay.start] : readSnapshotRecords(disk, walDir, index, term);
    // Only a restore writes a snapshot in term 1. The data that it restored is in no entry.
    if (snapshots.some((s) => s.term === 1 && s.index > index)) return undefined;
    const start = snapshots.findLast((s) => s.index <= index);
    if (start === undefined) return undefined;
    const wal = start === raft.replay.start ? raft.wal : readWal(disk, walDir, start);
    const from = { wal, snapshotIndex: start.index, snapshotTerm: start.term };
    const isUsable =
      wal.lastIndex === raft.wal.lastIndex && wal.entries.every((e) => e.Index <= index || isRepeatable(e));
    return isUsable && findWalMismatch({ path, index, term }, from, walDir) === undefined ? start : undefined;
  } catch (error) {
    if (error instanceof WalError) return undefined;
    throw error;
  }
}

/**
 * Whether applying an entry again leads to the same state. After a CORRUPT alarm, a single member has failed some
 * requests and accepted others, depending on its disk. The entries of old etcd releases had other rules.
 */
function isRepeatable({ Type, Data }: Entry): boolean {
  if (Type !== EntryType.EntryNormal || Data.length === 0) return true;
  if (isV2Request(Data)) return false;
  try {
    return Data.length > alarmEntryBytesMax || InternalRaftRequest.decode(Data).alarm?.alarm !== AlarmType.CORRUPT;
  } catch (error) {
    if (error instanceof ProtoDecodeError) return false;
    throw error;
  }
}

/** The snapshot records from shortly before an entry on. Their files may have been purged. @throws WalError */
function readSnapshotRecords(disk: Disk, walDir: string, index: number, term: number): readonly WalSnapshot[] {
  const count = walSegmentsFromIndex(disk, walDir, index).length;
  const segments = openWalSegmentsReadOnly(disk, walDir, listWalSegments(disk, walDir).slice(-count - 1));
  try {
    return replayWal(segments, { index, term }).result.snapshots;
  } finally {
    for (const { file } of segments) file.close();
  }
}

function makeNewestSnapshot({ disk, paths, raft }: StoreRewindOptions, { index, term, confState }: WalSnapshot): void {
  const dir = paths.snapDir;
  const snapshotter = new Snapshotter({ disk, dir, log: silentLog });
  if (index > 0 && raft.snapshot !== undefined && !snapshotter.names().some((name) => name.index === index))
    snapshotter.saveSync({ data: raft.snapshot.data, metadata: { index, term, confState } });
  for (const { name } of snapshotter.names().filter((newer) => newer.index > index))
    disk.rename(`${dir}/${name}`, `${dir}/${name}.broken`);
  disk.syncDir(dir);
}
