/**
 * Computes the membership of a cluster of etcd 3.5 or older from its raft snapshot and log, as those versions do at
 * every start. They also write the members to the database, but never read them there, so that copy may be wrong: it
 * keeps the former members after a restore, misses promotions and new peer URLs, and is ahead of the consistent index.
 */
import { applyChangeToConfig } from '../../raft/confchange/changer.ts';
import { decodeConfChangeEntry } from '../../raft/confchange/codec.ts';
import { configToConfState } from '../../raft/confchange/config.ts';
import { configFromConfState } from '../../raft/confchange/restore.ts';
import { ConfChangeType, type ConfState, emptyConfState, type Entry, type MemberId } from '../../raft/types.ts';
import { ClusterMembership } from './cluster.ts';
import { confStateWithoutUnknownIds } from './conf-state.ts';
import { type ClusterMember, decodeMemberContext, type MemberChangeContext } from './member-json.ts';

export interface MemberLists {
  readonly members: readonly ClusterMember[];
  readonly removed: readonly MemberId[];
}

export interface Membership extends MemberLists {
  readonly confState: ConfState;
}

export type MemberAttributes = Pick<ClusterMember, 'name' | 'clientUrls'>;

export interface MembershipSources {
  /** The newest raft snapshot; undefined if the log begins at index 1. */
  readonly snapshot: Membership | undefined;
  /** The log after the snapshot. */
  readonly entries: readonly Entry[];
  /** The last attributes that each member has published in `entries`. */
  readonly published: ReadonlyMap<MemberId, MemberAttributes>;
  /** The database's copy, and its consistent index. */
  readonly stored: MemberLists & { readonly index: number };
}

const noBuckets = { get: () => undefined, put: () => undefined, delete: () => undefined, entries: () => [] };

/** Returns the membership after the entry at `index`, or the reason why the snapshot's configuration is invalid. */
export function replayMembership(sources: MembershipSources, index: number): Membership | string {
  const { snapshot, entries, published, stored } = sources;
  const start = snapshot?.confState ?? emptyConfState();
  const restored = configFromConfState(start);
  if (restored.config === undefined) return `the snapshot's configuration is invalid: ${restored.refused}`;
  let { config } = restored;

  const cluster = new ClusterMembership(noBuckets, 0n);
  const findStored = (id: MemberId): ClusterMember | undefined => stored.members.find((m) => m.id === id);
  for (const id of new Set([...start.voters, ...start.votersOutgoing, ...start.learners])) {
    const member = snapshot?.members.find((m) => m.id === id) ?? findStored(id);
    if (member !== undefined) cluster.add({ ...member, isLearner: start.learners.includes(id) });
  }
  const removed = new Set(snapshot?.removed);
  // The log does not show whether the limit on learners rejected an addition. An accepted one has left a trace.
  const hasTrace = (id: MemberId): boolean =>
    stored.members.length === 0 || findStored(id) !== undefined || stored.removed.includes(id) || published.has(id);

  /** Returns false if the change is rejected. */
  const apply = (type: number, id: MemberId, bytes: Uint8Array, entry: Entry): boolean => {
    if (removed.has(id) || cluster.validate({ type, nodeId: id, context: bytes }, Infinity) !== undefined) return false;
    const context = tryDecodeContext(bytes);
    if (type === ConfChangeType.ConfChangeRemoveNode) {
      cluster.remove(id);
      removed.add(id);
    } else if (type === ConfChangeType.ConfChangeUpdateNode) {
      if (context !== undefined) cluster.updatePeerUrls(id, context.member.peerUrls);
    } else if (context?.isPromote === true) cluster.promote(id);
    else {
      const member = context?.member ?? findStored(id) ?? { peerUrls: [], name: '', clientUrls: [] };
      if (entry.Index <= stored.index && !hasTrace(id)) return false;
      cluster.add({ ...member, id, isLearner: type === ConfChangeType.ConfChangeAddLearnerNode });
    }
    return true;
  };

  const changedIds = new Set<MemberId>();
  for (const entry of entries) {
    const change = decodeConfChangeEntry(entry);
    if (change === undefined) continue;
    for (const { nodeId } of change.changes) changedIds.add(nodeId);
    if (entry.Index > index) continue;
    const changes = change.changes.filter(({ type, nodeId }) => apply(type, nodeId, change.context, entry));
    // An empty list would mean leaving a joint configuration.
    if (changes.length > 0 || change.changes.length === 0)
      config = applyChangeToConfig(config, { ...change, changes }).config ?? config;
  }

  const members = cluster.members().map((member) => ({ ...member, ...published.get(member.id) }));
  const ids = new Set(members.map((m) => m.id));
  for (const id of stored.removed) if (!ids.has(id) && !changedIds.has(id)) removed.add(id);
  return { members, removed: [...removed], confState: confStateWithoutUnknownIds(configToConfState(config), ids) };
}

function tryDecodeContext(bytes: Uint8Array): MemberChangeContext | undefined {
  try {
    return decodeMemberContext(bytes);
  } catch {
    return undefined;
  }
}
