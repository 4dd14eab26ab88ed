/**
 * A large index is split into several key trees, called runs as in an LSM tree. Runs are ordered newest first: for each
 * key, the versions in a run are newer than those in the runs after it.
 *
 * In each run, the first cell of a key has the flag `newest`. It also has `olderLive` if the key exists according to
 * the older runs alone. With these flags, the key counts of all runs add up to the number of live keys: a key that is
 * live in three runs counts 1 in the oldest one and 0 in the others.
 */
import { indexCellFlag, mainRevisionSentinel, subRevisionSentinel } from './page-format.ts';
import { type BloomFilterState, murmurHashKey, type KeyBloomFilter } from './key-filter.ts';
import type { IndexBTree } from './tree.ts';
import { liveKeyDelta } from './cell-codec.ts';

export interface IndexRun {
  readonly tree: IndexBTree;
  /** The tree's Bloom filter. The first tree of an index, created before there were several, has none. */
  readonly filter: KeyBloomFilter | undefined;
  /** The approximate total size of the entries in this key tree, in bytes. */
  bytes: number;
  /** The number of following (older) runs that are being merged into this one; 0 if none. */
  inputs: number;
}

/** What an index checkpoint stores about one run (key tree). */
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
 * Recomputes a key's `newest` and `olderLive` flags in these runs (key trees), after versions were removed or moved.
 * @param live  whether the key exists in the runs that are older than these
 */
export function updateVersionFlags(runs: readonly IndexRun[], key: Uint8Array, live: boolean): void {
  const hash = murmurHashKey(key);
  let isLive = live;
  for (const run of runs.toReversed()) {
    if (!seekKeyInRun(run, key, hash)) continue;
    setNewestVersionFlags(run.tree, isLive);
    isLive = (run.tree.flags & indexCellFlag.tombstone) === 0;
  }
}

/**
 * Marks the current cell as the first of its key in the tree.
 * @param live  whether the key exists in the older runs
 */
export function setNewestVersionFlags(tree: IndexBTree, live: boolean): void {
  const { flags } = tree;
  const now = (flags & ~indexCellFlag.olderLive) | indexCellFlag.newest | (live ? indexCellFlag.olderLive : 0);
  if (now !== flags) tree.setFlags(now, liveKeyDelta(now) - liveKeyDelta(flags));
}
