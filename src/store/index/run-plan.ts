/**
 * Decides which runs (the key trees of a large index, see `run.ts`) to merge: three or more adjacent runs, each not
 * much larger than the newer ones combined.
 *
 * With this rule, both the number of runs and the number of times that a cell is moved grow logarithmically with the
 * index size. An index 100 times the size of its newest tree has 8 runs on average, and moves each cell 3 times. At 500
 * times, it has 10 runs and moves each cell 4 times.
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
  /** The position, in the list of key trees, of the newest tree to merge. */
  readonly from: number;
  readonly count: number;
}

/**
 * Chooses the newest group of runs (key trees) that is worth merging. Skips runs that are already being merged.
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
    // An index starts as a single tree without a Bloom filter. Every lookup must search that tree, so merge it as soon
    // as possible.
    if (count >= runsMin || filter === undefined) return { from, count };
  }
  return undefined;
}

/** Counts the key trees, starting at `from`, that are small enough to join a merge of newer trees totalling `bytes`. */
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
