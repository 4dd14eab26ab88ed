/**
 * Computes how many members can fail. Raft elects only a member that is directly connected to a majority, so two
 * members that are connected only through a third one cannot continue without it.
 */
import { majoritySize } from '../../base/majority.ts';

/**
 * Up to this many voters, every combination of failures is examined. Larger clusters are rare and get a lower bound:
 * the number of voters that are connected to all others, minus one.
 */
const votersMax = 13;

/** A running voter, and the members to which it has no connection. */
export interface VoterConnectivity {
  readonly id?: bigint | string | undefined;
  readonly apartFrom?: readonly (bigint | string)[] | undefined;
}

/** The known state of a voter, or of a learner that may be promoted, for quorum calculations. */
export interface QuorumParticipant extends VoterConnectivity {
  readonly learner: boolean;
  /** Whether the member currently participates in the cluster; undefined if unknown. */
  readonly takesPart: boolean | undefined;
}

/**
 * How many more voters can fail, in the worst case, without the cluster losing its quorum; negative if it is already
 * lost. Members in an unknown state count as failed.
 */
export function faultTolerance(members: readonly QuorumParticipant[]): number {
  const voters = members.filter((m) => !m.learner);
  const majority = majoritySize(voters.length);
  const here = voters.filter((m) => m.takesPart === true);
  return here.length < majority ? here.length - majority : tolerableFailures(here, majority);
}

/**
 * How many of these voters can fail, in the worst case, while some voter is still connected to a majority; -1 if none
 * is now.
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

/** Whether this many failures can leave no voter connected to a majority. */
function canLoseQuorum(voters: readonly VoterConnectivity[], majority: number, failures: number): boolean {
  const reachOf = (v: VoterConnectivity): readonly VoterConnectivity[] => voters.filter((o) => !isDisconnected(v, o));
  const able = voters.map(reachOf).filter((reach) => reach.length >= majority);
  const [first] = able;
  if (first === undefined) return true;
  // Shortcut: a voter that reaches `majority + failures` voters still reaches a majority after that many failures. If
  // there are more than `failures` such voters, at least one of them survives and can be elected.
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
