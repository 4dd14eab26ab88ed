/**
 * In a joint configuration, a decision requires a majority in both halves (raft thesis §4.3). With
 * an empty outgoing half, this is a plain majority.
 */
import { majorityCommittedIndex, majorityVoteResult, type VoteResult } from './majority.ts';

export function jointCommittedIndex(incoming: readonly number[], outgoing: readonly number[]): number {
  const a = majorityCommittedIndex(incoming);
  if (outgoing.length === 0) return a;
  return Math.min(a, majorityCommittedIndex(outgoing));
}

/** The election is lost if either half is lost, and won if both are won. */
export function jointVoteResult(
  incoming: readonly (boolean | undefined)[],
  outgoing: readonly (boolean | undefined)[],
): VoteResult {
  const a = majorityVoteResult(incoming);
  if (outgoing.length === 0) return a;
  const b = majorityVoteResult(outgoing);
  if (a === b) return a;
  return a === 'lost' || b === 'lost' ? 'lost' : 'pending';
}
