/**
 * `--force-new-cluster`: discards uncommitted entries, and appends configuration changes that remove all other members,
 * as if they had been committed. Removed members can never return (rule G-R-7).
 */
import { ConfChangeCodec } from '../../api/gen/raftpb.ts';
import { ConfChangeType, type Entry, EntryType, type HardState, type MemberId } from '../../raft/types.ts';
import type { ServerConfig } from '../config/config.ts';
import { ClusterMembership } from '../membership/cluster.ts';
import { decodeMemberContext, encodeMemberContext, type ClusterMember } from '../membership/member-json.ts';
import { readRevisionRaise } from '../membership/revision-bump.ts';
import type { Backend } from '../../store/backend.ts';

export interface ForceNewClusterOptions {
  readonly config: Pick<ServerConfig, 'initialAdvertisePeerUrls' | 'maxLearners'>;
  readonly memberId: MemberId;
  readonly backend: Pick<Backend, 'consistentIndex' | 'get' | 'entries'>;
  /** The committed raft entries after the snapshot. */
  readonly entries: readonly Entry[];
  readonly snapshotIndex: number;
  readonly snapshotTerm: number;
  readonly hardState: HardState;
}

/**
 * Returns the entries to append, and the hard state in which they are committed. Does not write
 * anything.
 */
export function planForceNewCluster(of: ForceNewClusterOptions): {
  readonly added: Entry[];
  readonly hardState: HardState;
} {
  const { config, memberId, entries, snapshotIndex, snapshotTerm, hardState } = of;
  const members = membersAfter(of);
  const last = entries.at(-1);
  const term = Math.max(hardState.term, last?.Term ?? snapshotTerm);
  let index = last?.Index ?? snapshotIndex;
  const added: Entry[] = [];
  const add = (type: ConfChangeType, nodeId: MemberId, context: Uint8Array): void => {
    index++;
    added.push({
      Type: EntryType.EntryConfChange,
      Term: term,
      Index: index,
      Data: ConfChangeCodec.encode({ id: 0n, type, nodeId, context }),
    });
  };
  const own = members.find((m) => m.id === memberId);
  if (own === undefined || own.isLearner) {
    const isPromote = own !== undefined;
    const member: ClusterMember = {
      id: memberId,
      peerUrls: isPromote ? [] : [...config.initialAdvertisePeerUrls].sort(),
      isLearner: false,
      name: '',
      clientUrls: [],
    };
    add(ConfChangeType.ConfChangeAddNode, memberId, encodeMemberContext({ member, isPromote }));
  }
  // Store each removed member's URLs in the context field of its removal entry, which raft does not use. Later starts
  // need the URLs to check whether those members are running.
  for (const member of members)
    if (member.id !== memberId)
      add(ConfChangeType.ConfChangeRemoveNode, member.id, encodeMemberContext({ member, isPromote: false }));
  return { added, hardState: { term, vote: hardState.term === term ? hardState.vote : 0n, commit: index } };
}

/** Whether the member is the only voter after these entries. */
export function isOnlyVoter(of: Pick<ForceNewClusterOptions, 'config' | 'memberId' | 'backend' | 'entries'>): boolean {
  const voters = membersAfter(of).filter((m) => !m.isLearner);
  return voters.length === 1 && voters[0]?.id === of.memberId;
}

/**
 * Computes the member list that results from applying all entries. Invalid configuration changes are skipped, by the
 * same rules as at apply time.
 */
function membersAfter({
  config,
  backend,
  entries,
}: Pick<ForceNewClusterOptions, 'config' | 'backend' | 'entries'>): ClusterMember[] {
  const cluster = new ClusterMembership(
    {
      get: (bucket, key) => backend.get(bucket, key),
      entries: (bucket) => backend.entries(bucket),
      put: () => undefined,
      delete: () => undefined,
    },
    0n,
  );
  for (const entry of entries) {
    if (entry.Type !== EntryType.EntryConfChange || entry.Index <= backend.consistentIndex) continue;
    if (readRevisionRaise(entry) !== undefined) continue;
    const change = ConfChangeCodec.decode(entry.Data);
    if (change.nodeId === 0n || cluster.validate(change, config.maxLearners) !== undefined) continue;
    if (change.type === ConfChangeType.ConfChangeRemoveNode) {
      cluster.remove(change.nodeId);
      continue;
    }
    const { member, isPromote } = decodeMemberContext(change.context);
    if (change.type === ConfChangeType.ConfChangeUpdateNode) cluster.updatePeerUrls(member.id, member.peerUrls);
    else if (isPromote) cluster.promote(member.id);
    else cluster.add(member);
  }
  return cluster.members();
}
