/**
 * A new pod has a new address. It can dial its peers at once, but they reach it only when their DNS answers expire. If
 * it were ready earlier, an update or a drain would replace the next pod, and two new pods cannot reach each other.
 */
import { hasMajority } from '../../base/majority.ts';
import type { Member } from '../../server/consensus/member.ts';

/** A link that works in only one direction for this long has another cause, which waiting does not fix. */
const waitMsMax = 120_000;

/** Returns a check that says why the member is not ready. Once it has passed with a quorum, it always passes. */
export function createPeerReadiness(
  member: Pick<Member, 'memberId' | 'cluster' | 'linkWith' | 'clock'>,
): () => string | undefined {
  let untilMs = member.clock.mono() + waitMsMax;
  return () => {
    if (member.clock.mono() >= untilMs) return undefined;
    const voters = member.cluster.members().filter(({ isLearner }) => !isLearner);
    const peer = voters.find(({ id }) => {
      if (id === member.memberId) return false;
      const { reaches, isReached } = member.linkWith(id);
      return reaches !== isReached;
    });
    if (peer !== undefined) return `connected with ${peer.name} in only one direction; DNS may be outdated`;
    // A probe may come before the first connection, when no link is one-way yet.
    const connected = voters.filter(({ id }) => id === member.memberId || member.linkWith(id).reaches);
    if (hasMajority(connected.length, voters.length)) untilMs = -Infinity;
    return undefined;
  };
}
