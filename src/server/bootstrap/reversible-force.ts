/**
 * Reads from the log whether a member that went on alone (`cluster rescue`, `--force-new-cluster`) has
 * anything yet that the others lack.
 */
import { InternalRaftRequest } from '../../api/gen/etcdserverpb.ts';
import { ConfChangeCodec } from '../../api/gen/raftpb.ts';
import { ConfChangeType, type Entry, EntryType } from '../../raft/types.ts';
import { isV2Request } from '../apply/v2-request.ts';
import { decodeMemberContext, type ClusterMember } from '../membership/member-json.ts';

/**
 * Returns the members that this one has removed to go on alone, if nothing was written in its cluster
 * since: it can still return to them without losing anything. Read from the log, since the store forgets
 * them early, and may lie in another directory than the log.
 */
export function findRejoinableMembers(entries: readonly Entry[]): readonly ClusterMember[] {
  const since = entries.slice(entries.findLastIndex((entry) => !isForcedStartEntry(entry)) + 1);
  return since.flatMap(({ Type, Data }) => {
    if (Type !== EntryType.EntryConfChange) return [];
    const { type, nodeId, context } = ConfChangeCodec.decode(Data);
    if (type !== ConfChangeType.ConfChangeRemoveNode) return [];
    // An etcd and older releases do not say where the member was.
    return context.length > 0
      ? decodeMemberContext(context).member
      : { id: nodeId, name: '', peerUrls: [], clientUrls: [], isLearner: false };
  });
}

/**
 * Requests that cost nothing when the others never get them: reads, and what a leader does by itself, such
 * as ending a lease whose time is over. A client may also ask for some of the latter, but the others come
 * to the same.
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

/** Whether a member that goes on alone may have this entry although nobody has written anything there. */
export function isForcedStartEntry({ Type, Data }: Entry): boolean {
  if (Type === EntryType.EntryConfChange) return ConfChangeCodec.decode(Data).id === 0n;
  if (Type !== EntryType.EntryNormal) return false;
  // A new leader begins with an empty entry; etcd 3.5 announced itself by the former API.
  if (Data.length === 0 || isV2Request(Data)) return true;
  return Object.entries(InternalRaftRequest.decode(Data)).every(
    ([name, value]) => value === undefined || discardableRequests.has(name),
  );
}
