import { majoritySize } from '../../base/majority.ts';

/**
 * Computes majorities over a list with one value per voter, in any order. A voter that has not responded has 0 (index)
 * or undefined (vote).
 *
 * An empty list counts as having reached every index and won every vote, so that the empty outgoing half of a non-joint
 * configuration never affects the result.
 */
export type VoteResult = 'pending' | 'won' | 'lost';

/**
 * Maximum number of voters that can be sorted without an allocation. Larger groups also work, but a little more slowly.
 */
const scratchVotersMax = 16;
const scratch = new Float64Array(scratchVotersMax);

/**
 * The highest index that a majority has reached.
 *
 * @param acked  one index per voter; not changed
 * @returns Infinity without voters
 */
export function majorityCommittedIndex(acked: readonly number[]): number {
  const n = acked.length;
  if (n === 0) return Infinity;
  if (n === 1) return acked[0] ?? 0;
  const sorted = n <= scratchVotersMax ? scratch : new Float64Array(n);
  for (let i = 0; i < n; i++) {
    const value = acked[i] ?? 0;
    let at = i;
    for (; at > 0 && (sorted[at - 1] ?? 0) > value; at--) sorted[at] = sorted[at - 1] ?? 0;
    sorted[at] = value;
  }
  return sorted[n - majoritySize(n)] ?? 0;
}

/**
 * The outcome of an election, given the votes so far: true is granted, false is rejected, undefined is no response yet.
 */
export function majorityVoteResult(votes: readonly (boolean | undefined)[]): VoteResult {
  const n = votes.length;
  if (n === 0) return 'won';
  let yes = 0;
  let no = 0;
  for (const vote of votes) {
    if (vote === true) yes++;
    else if (vote === false) no++;
  }
  const needed = majoritySize(n);
  if (yes >= needed) return 'won';
  return n - no >= needed ? 'pending' : 'lost';
}
