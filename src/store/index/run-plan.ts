/**
 * Decides which runs are merged: three neighbours or more, each not much larger than the younger ones
 * together. So the number of runs, and how often a cell is moved, grow with the logarithm of the size.
 * With 100 times the youngest tree, there are 8 runs on average, and a cell is moved 3 times; with
 * 500 times, 10 runs and 4 times.
 */
import type { IndexRun } from './run.ts';

/** Fewest runs to merge. With more, there are more runs to read; with two, cells are moved more often. */
const runsMin = 3;
/**
 * How much larger the next run may be. With 1, runs of nearly the same size would not be merged.
 */
const sizeRatioMax = 1.5;

export interface RunMergePlan {
  /** Number of the youngest run to merge. */
  readonly from: number;
  readonly count: number;
}

/**
 * Plans the next merge, of the youngest runs that are worth it. Merges of other runs may be under way.
 *
 * @param runs  the youngest one first; it takes new versions and is never merged
 */
export function planRunMerge(runs: readonly Pick<IndexRun, 'bytes' | 'filter' | 'inputs'>[]): RunMergePlan | undefined {
  for (let from = 1; from < runs.length; from++) {
    const { bytes, filter, inputs } = runs[from] as IndexRun;
    if (inputs > 0) {
      from += inputs;
      continue;
    }
    const count = countSimilarRuns(runs, from + 1, bytes) + 1;
    // The tree that was the only one gets its filter as soon as possible.
    if (count >= runsMin || filter === undefined) return { from, count };
  }
  return undefined;
}

/** Counts the runs from `from` on that are merged with younger ones of this size. */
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
