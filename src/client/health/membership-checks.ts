/** The safety rules for adding, promoting and removing members. The commands and the console only present them. */
import type { Member } from '../../api/gen/etcdserverpb.ts';
import type { Clock } from '../../base/clock.ts';
import { hasMajority } from '../../base/majority.ts';
import { sleep } from '../../base/sleep.ts';
import { formatUnpaddedHexId } from '../../base/text/hex-id.ts';
import { faultTolerance, type QuorumParticipant } from './fault-tolerance.ts';
import { canCountOnForQuorum, type MemberHealth } from './presence.ts';

/**
 * How long a healthy member may lack a leader or a connection to the others, ms, as during an election or on a busy
 * machine.
 */
export const electionGraceMs = 3000;

export interface FaultToleranceChange {
  /** Text with the number of members that may fail, now and afterwards. */
  readonly text: string;
  readonly isWorse: boolean;
  /** Whether the cluster can no longer write afterwards. */
  readonly stops: boolean;
}

export type MembershipChange =
  | { readonly what: 'add'; readonly learner: boolean }
  | { readonly what: 'promote' | 'remove'; readonly id: bigint };

export interface MembershipRefusal {
  readonly reason: 'quorumAtRisk' | 'learnerNotRunning' | 'learnerNotParticipating' | 'endpointIsProxy';
  readonly text: string;
}

export interface MembershipAssessment extends FaultToleranceChange {
  /** Whether a person must be asked first: the change stops all writes, and then cannot be undone. */
  readonly needsConfirmation: boolean;
}

/** Describes what a change does to the fault tolerance. */
export function assessMembershipChange(
  present: readonly MemberHealth[],
  change: MembershipChange,
): MembershipAssessment {
  if (change.what === 'add' && !change.learner) {
    // A new voter counts towards the quorum size immediately, but votes only once it is running.
    const found = computeFaultToleranceChange(
      present,
      [...present, { learner: false, takesPart: false }],
      'until the new member runs',
    );
    const text = found.stops ? `${found.text}. If it cannot start, it cannot be removed either` : found.text;
    return { ...found, text, needsConfirmation: found.stops };
  }
  const changed = present.flatMap((m) =>
    change.what === 'add' || m.id !== change.id ? m : change.what === 'promote' ? { ...m, learner: false } : [],
  );
  return { ...computeFaultToleranceChange(present, changed), needsConfirmation: false };
}

/**
 * Refuses a removal that would lose quorum, after which no member could be added either. The cluster's own check misses
 * voters that are hung, have just lost power, or cannot reach each other. A member in an unknown state counts as
 * running here, unless it is hung.
 */
export function checkRemoval(present: readonly MemberHealth[], id: bigint): MembershipRefusal | undefined {
  const now = present.map((m) => ({ ...m, takesPart: canCountOnForQuorum(m) }));
  const after = now.filter((m) => m.id !== id);
  // The cluster itself refuses to remove its last voter.
  if (faultTolerance(now) < 0 || faultTolerance(after) >= 0 || after.every((m) => m.learner)) return undefined;
  return { reason: 'quorumAtRisk', text: computeFaultToleranceChange(now, after).text };
}

/** Gathers the facts for `checkPromotion`. Probes a second time if the learner may only have missed an election. */
export async function probeLearner(
  learner: Member | undefined,
  probe: () => Promise<readonly MemberHealth[]>,
  clock: Pick<Clock, 'after'>,
): Promise<MemberHealth | undefined> {
  // The cluster itself refuses a learner that never started, since it has no log entries yet.
  if (learner?.isLearner !== true || learner.name === '') return undefined;
  const found = (await probe()).find((m) => m.id === learner.ID);
  if (found?.presence !== 'cut-off') return found;
  await sleep(clock, electionGraceMs);
  return (await probe()).find((m) => m.id === learner.ID);
}

/**
 * Refuses to promote a learner that is stopped, hung or partitioned. It would count towards the quorum size
 * immediately, so a single-member cluster could neither write nor remove it again.
 */
export function checkPromotion(learner: MemberHealth | undefined): MembershipRefusal | undefined {
  if (learner === undefined || canCountOnForQuorum(learner)) return undefined;
  const name = learner.name === '' ? formatUnpaddedHexId(learner.id) : learner.name;
  const risk = `(${learner.why}), and promoting it would put the quorum at risk`;
  return learner.presence === 'gone'
    ? { reason: 'learnerNotRunning', text: `${name} is not running ${risk}: start it first` }
    : {
        reason: 'learnerNotParticipating',
        text: `${name} is not participating ${risk}. Its log shows the reason; also check that the members can reach each other at their peer URLs`,
      };
}

export const refusePromotionThroughProxy = (endpoints: readonly string[], id: bigint): MembershipRefusal => ({
  reason: 'endpointIsProxy',
  text: `a gRPC proxy answers at ${endpoints.join(', ')} and hides whether learner ${formatUnpaddedHexId(id)} is running. Promoting a stopped learner would put the quorum at risk. Use the members' own endpoints`,
});

const votersOf = (members: readonly QuorumParticipant[]): readonly QuorumParticipant[] =>
  members.filter((m) => !m.learner);

/**
 * Compares the fault tolerance before and after a membership change.
 * @param members  the current members. The cluster has just responded, so a quorum is running even if fewer are
 * reachable from here
 * @param changed  the members after the change
 * @param then  the words for "after the change" in the resulting text
 */
export function computeFaultToleranceChange(
  members: readonly QuorumParticipant[],
  changed: readonly QuorumParticipant[],
  then = 'afterwards',
): FaultToleranceChange {
  const seen = faultTolerance(members);
  const unknown = (list: readonly QuorumParticipant[]): number =>
    votersOf(list).filter((m) => m.takesPart === undefined).length;
  const unseen = Math.min(Math.max(0, -seen), unknown(members));
  // `unseen` voters are in an unknown state, but must be running for the cluster to have a quorum. If the change
  // removes a voter in an unknown state, assume that it was one of them.
  const left = Math.max(0, unseen - Math.max(0, unknown(members) - unknown(changed)));
  const [now, after] = [Math.max(0, seen), faultTolerance(changed) + left];
  const [voters, votersThen] = [votersOf(members).length, votersOf(changed).length];
  const may = `${now} of ${voters} voters may fail now`;
  // Growing from one voter to two is a special case: a single voter depends on no other member, but two voters both
  // have to be up.
  const losesFreedom = voters === 1 && votersThen === 2;
  const isApart = hasMajority(votersOf(changed).filter((m) => m.takesPart === true).length, votersThen);
  const thenText =
    after < 0
      ? `nothing can be written ${then}: ${isApart ? `the ${votersThen} voters do not reach each other` : `no quorum among ${votersThen} voters`}`
      : `${after} of ${votersThen} ${then}${losesFreedom ? ', and both are then needed for writes' : ''}`;
  return { text: `${may}, ${thenText}`, isWorse: after < now || losesFreedom, stops: after < 0 };
}
