/**
 * Keeps out a member of a former cluster: this one was restored from a backup, or founded again, and
 * the data of that member was not replaced.
 *
 * It has the same id as before, and usually the longer log, so it would win the next election, and raft
 * would mix both histories. A tsetcd finds that out itself (`peer-admission.ts`), an etcd does not.
 *
 * Such a member says that it has served, while most voters here know that it never did. In one cluster
 * that cannot be, since a majority has the entry by which it published itself. If those voters have not
 * applied that entry yet, they can elect a leader among themselves, and then apply it.
 *
 * Without answers from such a majority, as in a cluster of two, nothing tells such a member from one whose
 * start this member has missed. Then both histories can mix, as in etcd. Only a restore with a new
 * `--initial-cluster-token`, which gives new ids, excludes that.
 */
import { type MemberId, MessageType } from '../../raft/types.ts';
import { type PeerAdmissionOptions, hasMemberEverServed, type PeerAdmissionRule } from './peer-admission.ts';
import type { ClusterMember } from '../membership/member-json.ts';

export interface FormerClusterGuardOptions {
  readonly memberId: MemberId;
  /** The members in this member's store. */
  readonly members: () => readonly ClusterMember[];
  readonly ask: (peer: MemberId, done: (members: readonly ClusterMember[] | undefined) => void) => void;
}

/** What a candidate or a leader sends. */
const leaderMessageTypes: ReadonlySet<MessageType> = new Set([
  MessageType.MsgPreVote,
  MessageType.MsgVote,
  MessageType.MsgApp,
  MessageType.MsgHeartbeat,
  MessageType.MsgSnap,
]);

/** The rule, and how to ask, for a `PeerAdmission` that never ends. */
export function createFormerClusterGuard({
  memberId,
  members,
  ask,
}: FormerClusterGuardOptions): Pick<PeerAdmissionOptions, 'ask'> & { rule: PeerAdmissionRule } {
  const servedIn = (list: readonly ClusterMember[] | undefined, id: MemberId): boolean =>
    hasMemberEverServed(list?.find((m) => m.id === id));
  return {
    rule: {
      // This member may have missed how a leader joined: it is not in the list then.
      requiresCheck: ({ type, from }) =>
        leaderMessageTypes.has(type) && members().some((m) => m.id === from && !hasMemberEverServed(m)),
      judge: (_own, _askedMs, _peer, suspicion) => (suspicion === undefined ? 'accept' : 'ask again'),
    },
    ask(peer, done) {
      ask(peer, (theirs) => {
        if (!servedIn(theirs, peer)) return done(theirs);
        const voters = members().filter((m) => !m.isLearner);
        const others = voters.filter((m) => m.id !== memberId && m.id !== peer);
        let [left, strangers] = [others.length, 1];
        const decide = (): void => done(theirs, strangers > voters.length / 2 ? 'served elsewhere' : undefined);
        if (left === 0) return decide();
        for (const { id } of others)
          ask(id, (list) => {
            if (list?.some((m) => m.id === peer) === true && !servedIn(list, peer)) strangers++;
            if (--left === 0) decide();
          });
      });
    },
  };
}
