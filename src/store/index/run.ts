/**
 * A run: one of the key trees of a large index. For each key, the versions in a run are newer than those in the runs
 * after it.
 *
 * In each tree the first cell of a key has the flag `newest`, and `olderLive` if the key would exist without this run
 * and the newer ones. So the counts of all trees add up to the number of live keys: the key `a`, live in three runs,
 * counts 1 in the oldest one and 0 in the others.
 */
import { indexCellFlag, mainRevisionSentinel, subRevisionSentinel } from './page-format.ts';
import { type BloomFilterState, murmurHashKey, type KeyBloomFilter } from './key-filter.ts';
import { type IndexBTree, liveKeyDelta } from './tree.ts';

export interface IndexRun {
  readonly tree: IndexBTree;
  /** The tree's Bloom filter. The original tree from before the index was split has none. */
  readonly filter: KeyBloomFilter | undefined;
  /** Approximate size of the run's cells. */
  bytes: number;
  /** The number of following (older) runs that are being merged into this one; 0 if none. */
  inputs: number;
}

/** A run in a checkpoint. */
export interface IndexRunState {
  readonly root: number;
  readonly filter: BloomFilterState | undefined;
  readonly bytes: number;
  readonly inputs: number;
}

/** Whether a run has versions of a key; if so, its tree is left positioned at the newest one. */
export function seekKeyInRun({ tree, filter }: IndexRun, key: Uint8Array, hash: number): boolean {
  return (
    filter?.has(key, hash) !== false &&
    tree.seek(key, mainRevisionSentinel, subRevisionSentinel) &&
    tree.compareKey(key) === 0
  );
}

/**
 * Recomputes the flags of a key after versions were removed or moved. `live`: whether the key exists in runs older than
 * these.
 */
export function updateVersionFlags(runs: readonly IndexRun[], key: Uint8Array, live: boolean): void {
  const hash = murmurHashKey(key);
  let isLive = live;
  for (const run of runs.toReversed()) {
    if (!seekKeyInRun(run, key, hash)) continue;
    const { tree } = run;
    const { flags } = tree;
    const now = (flags & ~indexCellFlag.olderLive) | indexCellFlag.newest | (isLive ? indexCellFlag.olderLive : 0);
    if (now !== flags) tree.setFlags(now, liveKeyDelta(now) - liveKeyDelta(flags));
    isLive = (now & indexCellFlag.tombstone) === 0;
  }
}
