/**
 * Decides which runs to merge: three or more adjacent runs, each not much larger than the newer ones combined. So the
 * number of runs, and how often a cell is moved, grow logarithmically with the index size. At 100 times the size of the
 * newest tree, there are 8 runs on average and a cell is moved 3 times; at 500 times, 10 runs and 4 moves.
 */
import type { IndexRun } from './run.ts';

/**
 * The minimum number of runs (key trees) per merge. A higher value leaves more runs to search; with two, each cell is
 * moved more often.
 */
const runsMin = 3;
/**
 * The next older run (key tree) joins a merge if it is at most this many times the combined size of the newer ones.
 * With a ratio of 1, runs of nearly equal size would not be merged.
 */
const sizeRatioMax = 1.5;

export interface RunMergePlan {
  /** Index of the newest run to merge. */
  readonly from: number;
  readonly count: number;
}

/**
 * Plans the next merge, of the newest runs that are worth merging. Merges of other runs may be in progress.
 *
 * @param runs  newest first; the first run receives new versions and is never merged
 */
export function planRunMerge(runs: readonly Pick<IndexRun, 'bytes' | 'filter' | 'inputs'>[]): RunMergePlan | undefined {
  for (let from = 1; from < runs.length; from++) {
    const { bytes, filter, inputs } = runs[from] as IndexRun;
    if (inputs > 0) {
      from += inputs;
      continue;
    }
    const count = countSimilarRuns(runs, from + 1, bytes) + 1;
    // The tree from before the index was split has no Bloom filter, so every lookup must search it. Merge it as soon as
    // possible.
    if (count >= runsMin || filter === undefined) return { from, count };
  }
  return undefined;
}

/** Counts the runs, starting at `from`, that should be merged with newer runs of this total size. */
function countSimilarRuns(runs: readonly Pick<IndexRun, 'bytes' | 'inputs'>[], from: number, bytes: number): number {
  let sum = bytes;
  let to = from;
  for (
    let next = runs[to];
    next !== undefined && next.inputs === 0 && next.bytes <= sum * sizeRatioMax;
    next = runs[++to]
  )
    sum += next.bytes;
  return to - from;
}
