/**
 * Examines the surviving members of a cluster that has lost its quorum: how far each one's log goes, and which member
 * should be used to force a new cluster.
 *
 * The member with the newest log is chosen. As in an election, that is the log with the highest last term, then the
 * highest index. If any survivor has a committed entry, this log has it, too. All entries of this log are kept, even
 * those that the member did not know to be committed, since the other members may have acknowledged them.
 */
import { InternalRaftRequest, Metadata } from '../../api/gen/etcdserverpb.ts';
import { ConfChangeCodec } from '../../api/gen/raftpb.ts';
import { equalBytes, utf8Text } from '../../base/bytes.ts';
import { DiskError } from '../../base/disk.ts';
import { defaultRevisionBump } from '../../api/revision-bump.ts';
import { ConfChangeType, type Entry, EntryType, type MemberId } from '../../raft/types.ts';
import { type DataDirPaths, stripTrailingSlashes } from '../bootstrap/data-dir.ts';
import { isV2Request } from '../apply/v2-request.ts';
import { BoltFormatError } from '../../store/bbolt/bolt-reader.ts';
import { parseRevisionKey } from '../../store/bbolt/revision-key.ts';
import { Markers } from '../fencing/markers.ts';
import { forgetRemoval } from '../fencing/removal.ts';
import { outdatedDataCopyMessage } from '../fencing/start-checks.ts';
import { findRejoinableMembers, isForcedStartEntry, recordForcedRemovals } from '../fencing/raft-log.ts';
import { planForceNewCluster } from '../bootstrap/force-new-cluster.ts';
import { findDatabaseFiles } from '../bootstrap/database-file.ts';
import { encodeSnapshotData } from '../bootstrap/legacy-log.ts';
import { confStateOfMembers, readStoredMembers } from '../membership/conf-state.ts';
import { createRevisionBumpEntry, readRevisionBump } from '../membership/revision-bump.ts';
import type { BackendView } from '../../store/backend.ts';
import { decodeMetaIndex } from '../../store/revlog/meta.ts';
import { openWalAtNewestSnapshot, type RecoveredWal } from '../snap/recover.ts';
import { Snapshotter } from '../snap/snapshotter.ts';
import { WalError } from '../wal/errors.ts';
import { clearLostEntriesMarker, readLostEntriesReason } from '../wal/lost-entries.ts';
import { formatDiskError, withOfflineToolErrors, OfflineToolError } from './errors.ts';
import {
  findPreRescueCopy,
  findRescueCopyInUse,
  ensureRescueCopy,
  rescueCopyWalPath,
  raftTermAtIndex,
} from './rescue-copy.ts';
import { applyInitialMembers } from './initial-members.ts';
import { openMemberDir } from './member-dir.ts';
import type { PersistedRaftState } from '../bootstrap/inspect-data-dir.ts';
import { readRaftState } from './migrate-data-dir.ts';
import { openReadOnlyStore, type ReadOnlyStore } from './store.ts';
import type { OfflineToolContext } from './tool-context.ts';
import type { ClusterMember } from '../membership/member-json.ts';

export interface SurvivingMember {
  readonly dataDir: string;
  readonly memberId: MemberId;
  readonly clusterId: bigint;
  /**
   * The members listed in this member's store. Also includes the members that `cluster rescue` removed, as long as no
   * client has written since the rescue.
   */
  readonly members: readonly ClusterMember[];
  /** IDs of the members that this member's store or log records as removed, even by an earlier `cluster rescue`. */
  readonly removed: ReadonlySet<MemberId>;
  /**
   * The path of the backup copy that `cluster rescue` made of this directory. Set only if the directory was already
   * rescued and no client has written since. The other fields then describe the state before the rescue.
   */
  readonly rescuedFrom: string | undefined;
  /** Why this member's log lacks entries that it had acknowledged; undefined if it has them all. */
  readonly lost: string | undefined;
  readonly lastTerm: number;
  readonly lastIndex: number;
  /** The commit index, as far as this member knew it. */
  readonly commit: number;
  /**
   * Bounds of the revision that the member has once it has applied its whole log. They differ if the log has writes
   * that the store lacks, since such a write may change nothing. Undefined if the store's rows are unreadable.
   */
  readonly revision: { readonly min: number; readonly max: number } | undefined;
  /** Whether etcd ran this member last. etcd would not raise the revision, so `cluster rescue` does not ask for that. */
  readonly isEtcd: boolean;
  /** The amount by which an earlier rescue raises the revision, if no client has written since; otherwise 0. */
  readonly bumpedBy: number;
  /** The term of the entry at an index; undefined if the log does not contain that entry, or no longer does. */
  readonly termAt: (index: number) => number | undefined;
}

/**
 * Reads the data directory of a stopped member without changing it. After a rescue, and until something
 * is written, returns the state before the rescue, so that a repeated rescue gives the same result.
 *
 * @throws OfflineToolError
 */
export function readSurvivingMember(
  tool: OfflineToolContext,
  dataDir: string,
  walDir: string,
): Promise<SurvivingMember> {
  return withOfflineToolErrors(async () => {
    const { paths, release } = await openMemberDir(tool, dataDir, walDir, { reads: true });
    try {
      const own = readRaftState(tool, paths);
      const before = findPreRescueCopy(tool, paths, walDir !== '', own);
      const used = findRescueCopyInUse(tool, paths, walDir !== '', own);
      if (used !== undefined)
        throw new OfflineToolError(
          `nothing was done: ${paths.dataDir} was already rescued and has had no writes since that rescue, but the member has run with the copy ${used}. ` +
            `That copy has raft entries that ${paths.dataDir} lacks, so run this command on the copy instead${walDir === '' ? '' : `, with --wal-dir ${rescueCopyWalPath(used)}`}. ` +
            outdatedDataCopyMessage(paths.dataDir),
          { reason: 'rescueOutdated' },
        );
      const raft = before?.raft ?? own;
      const { wal, snapshotIndex, snapshotTerm } = raft;
      const { NodeID: memberId, ClusterID: clusterId } = Metadata.decode(wal.metadata);
      const store = await openReadOnlyStore(tool, paths.dataDir, { locked: true });
      try {
        const members = readStoredMembers(store);
        checkLog(store, own, { paths, logIsElsewhere: walDir !== '' });
        // Include the members that an earlier `cluster rescue` removed, since they may have recovered. Take them from
        // the raft log, because the store drops them at the next start.
        const forcedOut = findRejoinableMembers(own.wal.entries).filter(({ id }) => !members.some((m) => m.id === id));
        return {
          dataDir: paths.dataDir,
          memberId,
          clusterId,
          members: [...members, ...forcedOut],
          removed: readRemovedIds(store, wal.entries),
          rescuedFrom: before?.copy,
          lost: readLostEntriesReason(tool.disk, paths.walDir),
          lastTerm: raftTermAtIndex(raft, wal.lastIndex) ?? snapshotTerm,
          lastIndex: wal.lastIndex,
          commit: Math.max(wal.hardState.commit, snapshotIndex),
          revision: readRevisionBounds(store, own.wal.entries),
          isEtcd: wasLastRunByEtcd(tool, paths),
          bumpedBy: sumRescueBumps(own.wal.entries),
          termAt: (index) => raftTermAtIndex(raft, index),
        };
      } finally {
        store.close();
      }
    } finally {
      release();
    }
  });
}

function readRevisionBounds(store: ReadOnlyStore, entries: readonly Entry[]): SurvivingMember['revision'] {
  const meta = store.entries('meta');
  const applied = metaNumber(meta, 'consistent_index');
  // A compaction may have removed the row of the newest revision.
  const compacted = meta.find(([key]) => utf8Text(key) === 'scheduledCompactRev')?.[1];
  try {
    const stored = Math.max(1, store.readLastRevision(), (compacted && parseRevisionKey(compacted)?.main) ?? 0);
    // Leave out the bump of a rescue without writes since, so that the result can still be compared with backups.
    const min = stored - sumRescueBumps(entries, applied);
    return { min, max: min + entries.filter((entry) => entry.Index > applied && mayCreateRevision(entry)).length };
  } catch (error) {
    if (error instanceof BoltFormatError) return undefined;
    throw error;
  }
}

/** A bbolt file alone does not show that: tsetcd exports one at a graceful shutdown. */
const wasLastRunByEtcd = ({ disk }: OfflineToolContext, { snapDir }: DataDirPaths): boolean =>
  ['foreign', 'changed'].includes(findDatabaseFiles(disk, snapDir).kind);

/** The sum of the revision bumps up to index `last` that no client's write follows. */
function sumRescueBumps(log: readonly Entry[], last = Infinity): number {
  const since = log.slice(log.findLastIndex((entry) => !isForcedStartEntry(entry)) + 1);
  return since.reduce((sum, entry) => sum + (entry.Index <= last ? readRevisionBump(entry) : 0), 0);
}

function mayCreateRevision({ Type, Data }: Entry): boolean {
  if (Type !== EntryType.EntryNormal || isV2Request(Data)) return false;
  const { put, deleteRange, txn, leaseRevoke } = InternalRaftRequest.decode(Data);
  return (put ?? deleteRange ?? txn ?? leaseRevoke) !== undefined;
}

/** @throws OfflineToolError if the member could not start with this log and this store */
function checkLog(
  store: Pick<BackendView, 'entries'>,
  raft: PersistedRaftState,
  { paths, logIsElsewhere }: { readonly paths: DataDirPaths; readonly logIsElsewhere: boolean },
): void {
  const index = metaNumber(store.entries('meta'), 'consistent_index');
  const { lastIndex } = raft.wal;
  const withoutLog = `start a new cluster from the store alone: tsetcd util snapshot restore ${paths.databaseFile} --skip-hash-check --data-dir NEW --bump-revision=${defaultRevisionBump} --mark-compacted`;
  if (logIsElsewhere && (index > lastIndex || !isLogOf(store, raft)))
    throw new OfflineToolError(
      `nothing was done: the log in ${paths.walDir} does not belong to ${paths.dataDir}. Give the --wal-dir that this member has run with. ` +
        `If that log is lost, and no other member is left, ${withoutLog}`,
      { reason: 'walOfAnotherMember' },
    );
  if (index > lastIndex)
    throw new OfflineToolError(
      `nothing was done: the log in ${paths.walDir} ends at index ${lastIndex}, which is behind the store (${index}), so this member cannot start. ` +
        `Rescue another member whose log reaches that far, or ${withoutLog}`,
      { reason: 'walBehindStore' },
    );
}

/**
 * Whether a log could belong to the store's member. A store does not record its member ID, so the log of another member
 * of the same cluster also passes.
 */
function isLogOf(store: Pick<BackendView, 'entries'>, raft: PersistedRaftState): boolean {
  const { NodeID: memberId } = Metadata.decode(raft.wal.metadata);
  const meta = store.entries('meta');
  const [index, term] = [metaNumber(meta, 'consistent_index'), metaNumber(meta, 'term')];
  // A term of 0 means unknown: etcd 3.4 and older did not store the term.
  if (term !== 0 && term !== (raftTermAtIndex(raft, index) ?? term)) return false;
  const members = readStoredMembers(store);
  const isAdded = ({ Type, Index, Data }: Entry): boolean =>
    Index > index && Type === EntryType.EntryConfChange && ConfChangeCodec.decode(Data).nodeId === memberId;
  const isKnown =
    members.some((m) => m.id === memberId) || readRemovedIds(store, []).has(memberId) || raft.wal.entries.some(isAdded);
  return isKnown || members.length === 0;
}

/** Reads a number from the `meta` bucket; 0 if it is missing. */
function metaNumber(meta: readonly (readonly [Uint8Array, Uint8Array])[], name: 'consistent_index' | 'term'): number {
  const value = meta.find(([key]) => utf8Text(key) === name)?.[1];
  return value === undefined ? 0 : decodeMetaIndex(value);
}

function readRemovedIds(store: Pick<BackendView, 'entries'>, entries: readonly Entry[]): ReadonlySet<MemberId> {
  const ids = store.entries('members_removed').map(([key]) => BigInt(`0x${utf8Text(key)}`));
  for (const { Type, Data } of entries) {
    if (Type !== EntryType.EntryConfChange) continue;
    const { type, nodeId } = ConfChangeCodec.decode(Data);
    if (type === ConfChangeType.ConfChangeRemoveNode) ids.push(nodeId);
  }
  return new Set(ids);
}

/**
 * Sort comparator that puts the member with the newest raft log first. A member that was stopped before it ever served
 * clients goes last, whatever its log, because its store may lack data that its peers have. Comparing logs would not
 * reveal that, since data restored from a backup is only in the store.
 */
export function compareByNewestLog(a: SurvivingMember, b: SurvivingMember): number {
  return (
    Number(wasRefusedAtFirstStart(a)) - Number(wasRefusedAtFirstStart(b)) ||
    b.lastTerm - a.lastTerm ||
    b.lastIndex - a.lastIndex
  );
}

/** Whether a member was prevented from starting before it had ever served clients. */
function wasRefusedAtFirstStart({ lost, members, memberId }: SurvivingMember): boolean {
  return lost !== undefined && !members.some((m) => m.id === memberId && m.clientUrls.length > 0);
}

/**
 * Counts the entries at the end of the log of `other` that the log of `newest` does not have. If two logs have the same
 * term at an index, they are equal up to that index.
 */
export function countDivergentEntries(newest: SurvivingMember, other: SurvivingMember): number {
  let index = Math.min(newest.lastIndex, other.lastIndex);
  while (
    index > 0 &&
    other.termAt(index) !== undefined &&
    newest.termAt(index) !== undefined &&
    newest.termAt(index) !== other.termAt(index)
  )
    index--;
  return other.lastIndex - index;
}

export interface ForceSingleMemberOptions {
  readonly dataDir: string;
  readonly walDir: string;
  /**
   * Where to copy the directory before it is changed. If there is an older copy, a number is added
   * to the name.
   */
  readonly copy: string;
  /** This member's peer URLs, used if its store does not list the member itself. */
  readonly peerUrls: readonly string[];
  /** The member raises its revision by this amount at its next start, and compacts its history. The bump of an earlier rescue counts, if no client has written since. Ignored for etcd's directory. */
  readonly bumpRevision?: number;
}

/**
 * Forces a new cluster with this as its only member. When started with its usual flags, it runs as a single-member
 * cluster with all entries of its log.
 *
 * @returns the path of the copy that was made beforehand
 * @throws OfflineToolError
 */
export function forceSingleMemberCluster(tool: OfflineToolContext, options: ForceSingleMemberOptions): Promise<string> {
  return withOfflineToolErrors(async () => {
    const { disk, clock, storageLog: log } = tool;
    const dataDir = stripTrailingSlashes(options.dataDir);
    const { paths, kind, release } = await openMemberDir(tool, dataDir, options.walDir);
    let held = true;
    const letGo = (): void => {
      if (held) release();
      held = false;
    };
    try {
      const copy = ensureRescueCopy(tool, paths, options.walDir !== '', options.copy);
      // Release the lock first: for an etcd directory it is held on the WAL files, which are locked again when the WAL
      // is opened.
      if (kind === 'etcd') letGo();
      const markers = new Markers(disk, paths.memberDir, log);
      const { promise: failure, reject: onFatal } = Promise.withResolvers<never>();
      const snapshotter = new Snapshotter({ disk, dir: paths.snapDir, log });
      const recovered = openWalAtNewestSnapshot(
        { disk, clock, dir: paths.walDir, log, acceptsLoss: true, onFatal },
        snapshotter,
      );
      const { wal, entries, hardState, metadata, snapshot } = recovered;
      try {
        const { index: snapshotIndex = 0, term: snapshotTerm = 0 } = snapshot?.metadata ?? {};
        const wanted = wasLastRunByEtcd(tool, paths) ? 0 : (options.bumpRevision ?? 0);
        const bump = wanted - sumRescueBumps(entries);
        let backend = await readMembership(tool, dataDir, snapshotIndex);
        // A raft snapshot needs a store that has applied an entry.
        if (bump > 0 && backend.consistentIndex === 0) {
          await applyInitialMembers(tool, paths, entries);
          backend = await readMembership(tool, dataDir, snapshotIndex);
        }
        const { added, hardState: forced } = planForceNewCluster({
          config: { initialAdvertisePeerUrls: options.peerUrls, maxLearners: Infinity },
          memberId: Metadata.decode(metadata).NodeID,
          backend,
          entries,
          snapshotIndex,
          snapshotTerm,
          hardState,
        });
        if (bump > 0) {
          if (snapshot === undefined)
            await Promise.race([snapshotStore(dataDir, recovered, snapshotter, backend), failure]);
          added.push(createRevisionBumpEntry(bump, { Term: forced.term, Index: forced.commit + 1 }));
        }
        const last = { ...forced, commit: added.at(-1)?.Index ?? forced.commit };
        recordForcedRemovals(markers, added, clock.wall());
        await Promise.race([new Promise<void>((resolve) => wal.save(added, last, true, resolve)), failure]);
      } finally {
        await wal.close();
      }
      try {
        // Record that this member was made a single-member cluster on purpose. Otherwise it would exit when a member of
        // the former cluster comes back.
        markers.write('sole-by-choice', new Set());
        clearLostEntriesMarker(disk, paths.walDir);
        markers.remove('others-ran');
        markers.remove('force-flag');
        forgetRemoval(disk, paths, log);
      } catch (error) {
        if (!(error instanceof DiskError)) throw error;
        throw new OfflineToolError(
          `${dataDir} was forced into a new cluster, but the marker file that records this could not be written (${formatDiskError(error)}): correct this, and run the command again before you start the member`,
          { cause: error, reason: 'rescueMarkerNotWritten' },
        );
      }
      return copy;
    } catch (error) {
      throw error instanceof WalError ? new OfflineToolError(error.message, { cause: error }) : error;
    } finally {
      letGo();
    }
  });
}

/**
 * Takes a raft snapshot at the store's index. With any snapshot, a new member gets the current store instead of the log,
 * whose bump etcd and older releases would skip. The rescue's own entries must stay in the log for the checks at start.
 */
async function snapshotStore(
  dataDir: string,
  { wal, entries, hardState }: RecoveredWal,
  snapshotter: Snapshotter,
  store: Parameters<typeof planForceNewCluster>[0]['backend'],
): Promise<void> {
  const index = store.consistentIndex;
  const term = entries[index - 1]?.Term;
  if (term === undefined)
    throw new OfflineToolError(
      `the store in ${dataDir} is still empty: start the member briefly, then stop it and try again`,
      { reason: 'storeEmpty' },
    );
  const metadata = { index, term, confState: confStateOfMembers(readStoredMembers(store)) };
  snapshotter.saveSync({ metadata, data: encodeSnapshotData(store) });
  const state = { ...hardState, commit: Math.max(hardState.commit, index) };
  await new Promise<void>((resolve) => wal.save([], state, true, resolve));
  await new Promise<void>((resolve) => wal.saveSnapshot(metadata, resolve));
}

/** Reads the members from the store. */
async function readMembership(
  tool: OfflineToolContext,
  dataDir: string,
  snapshotIndex: number,
): Promise<Parameters<typeof planForceNewCluster>[0]['backend']> {
  const store = await openReadOnlyStore(tool, dataDir, { locked: true });
  try {
    const buckets = new Map(
      (['members', 'members_removed', 'cluster', 'meta'] as const).map((name) => [name as string, store.entries(name)]),
    );
    const entries = (bucket: string): [Uint8Array, Uint8Array][] => buckets.get(bucket) ?? [];
    const consistentIndex = metaNumber(entries('meta'), 'consistent_index');
    if (consistentIndex < snapshotIndex)
      throw new OfflineToolError(
        `${dataDir} contains a received snapshot that is not installed yet: start the member briefly, then stop it and try again`,
        { reason: 'snapshotNotInstalled' },
      );
    return { consistentIndex, entries, get: (bucket, key) => entries(bucket).find(([k]) => equalBytes(k, key))?.[1] };
  } finally {
    store.close();
  }
}
