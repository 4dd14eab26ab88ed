/**
 * Infers a member's past from its raft log: whether it is new, was restored from a backup, or has forced a new cluster.
 */
import { InternalRaftRequest } from '../../api/gen/etcdserverpb.ts';
import { ConfChangeCodec } from '../../api/gen/raftpb.ts';
import type { RaftConfig } from '../../raft/machine.ts';
import { ConfChangeType, type Entry, EntryType, type MemberId } from '../../raft/types.ts';
import { isV2Request } from '../apply/v2-request.ts';
import type { ClusterMember } from '../membership/member-json.ts';
import { decodeMemberContext } from '../membership/member-json.ts';
import type { Markers } from './markers.ts';

type RaftLog = RaftConfig['initial'];

/**
 * Whether the member was restored from a backup. Only a restore creates a snapshot at term 1, since a cluster's first
 * leader has a later term.
 */
export const wasRestored = ({ snapshotTerm }: Pick<RaftLog, 'snapshotTerm'>): boolean => snapshotTerm === 1;

/**
 * Whether a member has bootstrapped or restored a cluster, and had no leader since. With `--pre-vote=false`, such a
 * member raises its own term while it is alone, and has voted only for itself.
 */
export function hasNeverSeenLeader({ hardState, entries, snapshotTerm }: RaftLog, memberId: MemberId): boolean {
  const lastTerm = entries.at(-1)?.Term ?? snapshotTerm;
  return hardState.term === 1 || (lastTerm === 1 && hardState.vote === memberId);
}

/** The member whose client URLs this entry publishes, if any. */
export const findPublishedMember = ({ Type, Data }: Entry): MemberId | undefined =>
  Type === EntryType.EntryNormal && !isV2Request(Data)
    ? InternalRaftRequest.decode(Data).clusterMemberAttrSet?.memberID
    : undefined;

/** Whether the log contains the entry with which this member publishes its client URLs. */
export const hasPublished = ({ entries }: Pick<RaftLog, 'entries'>, memberId: MemberId): boolean =>
  entries.some((entry) => findPublishedMember(entry) === memberId);

/** Records in a marker file which members were removed by forcing a new cluster, and when. @throws DiskError */
export function recordForcedRemovals(markers: Markers, added: readonly Entry[], nowMs: number): void {
  const removed = findRemovals(added).map(({ nodeId }) => [nodeId, Math.floor(nowMs / 1000)] as const);
  // There may be no removals: if `--force-new-cluster` is left in the configuration, this runs at every start of a
  // member that is already alone.
  if (removed.length > 0) markers.write('forced-out', new Map([...markers.read('forced-out'), ...removed]));
}

/** The members whose removal by forcing a new cluster is in the raft log, but not yet applied to the store. */
export function findUnappliedForcedRemovals(
  markers: Pick<Markers, 'read'>,
  { entries, hardState, applied }: Pick<RaftLog, 'entries' | 'hardState' | 'applied'>,
): readonly MemberId[] {
  const forcedOut = markers.read('forced-out');
  const ahead = forcedOut.size === 0 ? [] : entries.filter(({ Index }) => Index > applied && Index <= hardState.commit);
  return findRemovals(ahead).flatMap(({ nodeId }) => (forcedOut.has(nodeId) ? nodeId : []));
}

function findRemovals(entries: readonly Entry[]): ReturnType<typeof ConfChangeCodec.decode>[] {
  const changes = entries
    .filter((e) => e.Type === EntryType.EntryConfChange)
    .map((e) => ConfChangeCodec.decode(e.Data));
  return changes.filter(({ type }) => type === ConfChangeType.ConfChangeRemoveNode);
}

/**
 * Returns the members that this member removed by forcing a new cluster, provided that nothing has been written since.
 * This member can then rejoin them without losing data. They are read from the raft log, because the store drops
 * removed members early, and may be in a different directory than the log.
 */
export function findRejoinableMembers(entries: readonly Entry[]): readonly ClusterMember[] {
  const since = entries.slice(entries.findLastIndex((entry) => !isForcedStartEntry(entry)) + 1);
  return findRemovals(since).map(({ nodeId, context }) =>
    // etcd and older tsetcd releases do not record the removed member's URLs.
    context.length > 0
      ? decodeMemberContext(context).member
      : { id: nodeId, name: '', peerUrls: [], clientUrls: [], isLearner: false },
  );
}

/**
 * Requests that can be discarded without losing data: reads, and requests that a leader proposes by itself, such as
 * revoking an expired lease. Clients can send some of the same requests, but discarding those is safe too, since the
 * other members reach the same state on their own.
 */
const discardableRequests: ReadonlySet<string> = new Set<keyof InternalRaftRequest>([
  'ID',
  'header',
  'range',
  'authenticate',
  'authStatus',
  'authUserGet',
  'authUserList',
  'authRoleGet',
  'authRoleList',
  'clusterVersionSet',
  'clusterMemberAttrSet',
  'downgradeVersionTest',
  'leaseRevoke',
  'leaseCheckpoint',
  'compaction',
  'alarm',
]);

/**
 * Whether this entry can appear in the log of a forced new cluster even though no client has written to that cluster.
 */
export function isForcedStartEntry({ Type, Data }: Entry): boolean {
  if (Type === EntryType.EntryConfChange) return ConfChangeCodec.decode(Data).id === 0n;
  if (Type !== EntryType.EntryNormal) return false;
  // A new leader begins with an empty entry; etcd 3.5 published its attributes through the v2 API.
  if (Data.length === 0 || isV2Request(Data)) return true;
  return Object.entries(InternalRaftRequest.decode(Data)).every(
    ([name, value]) => value === undefined || discardableRequests.has(name),
  );
}
