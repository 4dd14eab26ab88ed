/**
 * Computes how many members may fail. Raft elects only a member that reaches a majority itself: two
 * members that reach each other only through a third one cannot go on without it.
 */
import { majoritySize } from '../../base/majority.ts';

/**
 * Up to so many voters, each choice of those that may fail is examined. Of more, which hardly anybody
 * runs, it only counts how many reach all others: at least that many less one may fail.
 */
const votersMax = 13;

/** A voter that runs, and the members with which it has no connection. */
export interface VoterConnectivity {
  readonly id?: bigint | string | undefined;
  readonly apartFrom?: readonly (bigint | string)[] | undefined;
}

/** What is known of a member that counts, or will count, towards a majority. */
export interface QuorumParticipant extends VoterConnectivity {
  readonly learner: boolean;
  /** Undefined when unknown. */
  readonly takesPart: boolean | undefined;
}

/**
 * How many more voters may fail, whichever they are, before the cluster can no longer write; negative
 * when it cannot already. Members in an unknown state count as failed.
 */
export function faultTolerance(members: readonly QuorumParticipant[]): number {
  const voters = members.filter((m) => !m.learner);
  const majority = majoritySize(voters.length);
  const here = voters.filter((m) => m.takesPart === true);
  return here.length < majority ? here.length - majority : tolerableFailures(here, majority);
}

/**
 * How many of these voters may fail, whichever they are, before none of the others reaches a
 * majority; -1 when none does now.
 */
function tolerableFailures(voters: readonly VoterConnectivity[], majority: number): number {
  if (voters.length > votersMax) {
    const linked = voters.filter((v) => voters.every((o) => !isDisconnected(v, o))).length;
    return Math.min(linked - 1, voters.length - majority);
  }
  let failures = 0;
  while (!canLoseQuorum(voters, majority, failures)) failures++;
  return failures - 1;
}

/** Whether nobody may reach a majority any more after so many failures. */
function canLoseQuorum(voters: readonly VoterConnectivity[], majority: number, failures: number): boolean {
  const reachOf = (v: VoterConnectivity): readonly VoterConnectivity[] => voters.filter((o) => !isDisconnected(v, o));
  const able = voters.map(reachOf).filter((reach) => reach.length >= majority);
  const [first] = able;
  if (first === undefined) return true;
  // Each failure takes at most one of these, and one voter from the reach of the others.
  if (able.filter((reach) => reach.length >= majority + failures).length > failures) return false;
  return first.some((lost) =>
    canLoseQuorum(
      voters.filter((v) => v !== lost),
      majority,
      failures - 1,
    ),
  );
}

const isDisconnected = (a: VoterConnectivity, b: VoterConnectivity): boolean =>
  (b.id !== undefined && a.apartFrom?.includes(b.id) === true) ||
  (a.id !== undefined && b.apartFrom?.includes(a.id) === true);
