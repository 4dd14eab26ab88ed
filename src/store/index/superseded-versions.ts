/**
 * Removes the versions that a newer one has superseded. A compaction does this for every write, so the usual case, a
 * single version, takes one search in each tree that has the key. `run.ts` describes the flags.
 */
import type { Revision } from '../backend.ts';
import type { KeyIndexLevels } from './levels.ts';
import { indexCellFlag, mainRevisionSentinel, subRevisionSentinel } from './page-format.ts';
import { type IndexRun, setNewestVersionFlags } from './run.ts';
import type { IndexBTree } from './tree.ts';
import { type IndexVersion, readCellVersion } from './version-cell.ts';

const newest: Revision = { main: mainRevisionSentinel, sub: subRevisionSentinel };

/**
 * Removes the versions of a key that precede the given one, back to the key's previous tombstone, which stays.
 * @returns the removed versions; empty if the given version does not exist
 */
export function removeSupersededVersions(levels: KeyIndexLevels, key: Uint8Array, revision: Revision): IndexVersion[] {
  const removed: IndexVersion[] = [];
  const { main, sub } = revision;
  const candidates = levels.candidatesFor(key);
  const tree = searchNear(levels, candidates, key, revision, 0);
  if (tree === undefined || tree.main !== main || tree.sub !== sub) return removed;
  const { flags, leaf, index, mayHaveOlderVersion } = tree;
  if (mayHaveOlderVersion && !removeOlderInTree(tree, key, revision, removed)) return removed;

  const isFirstInTree = (flags & indexCellFlag.newest) !== 0;
  const olderTreesAt = levels.runs.findIndex((run) => run.tree === tree) + 1;
  // Only the key's first cell in a tree says whether the older trees have a live version.
  let mayBeLive = !isFirstInTree || (flags & indexCellFlag.olderLive) !== 0;
  let isAtFirstCell = isFirstInTree && !mayHaveOlderVersion;
  let hasEmptiedTree = false;
  while (mayBeLive) {
    const older = searchNear(levels, candidates, key, newest, olderTreesAt);
    if (older === undefined || older.flags & indexCellFlag.tombstone) break;
    const isLiveBefore = (older.flags & indexCellFlag.olderLive) !== 0;
    mayBeLive = isLiveBefore || older.mayHaveOlderVersion;
    removed.push(readCellVersion(older));
    older.removeHere();
    hasEmptiedTree ||= older.isEmpty;
    if (isAtFirstCell && !mayBeLive) {
      tree.resume(leaf, index);
      setNewestVersionFlags(tree, false);
    } else levels.newestRemoved(older, key, isLiveBefore);
    isAtFirstCell = false;
  }
  if (hasEmptiedTree) levels.dropEmpty();
  return removed;
}

/** Like `KeyIndexLevels.search`, for keys that come in order. */
function searchNear(
  { runs }: KeyIndexLevels,
  candidates: readonly number[],
  key: Uint8Array,
  { main, sub }: Revision,
  from: number,
): IndexBTree | undefined {
  for (let i = from; i < runs.length; i++) {
    const { tree } = runs[i] as IndexRun;
    if (candidates[i] !== 0 && tree.seekNear(key, main, sub) && tree.compareKey(key) === 0) return tree;
  }
  return undefined;
}

/**
 * Removes the older versions from a tree that is positioned at `revision`.
 * @returns false if it has stopped at a tombstone
 */
function removeOlderInTree(tree: IndexBTree, key: Uint8Array, revision: Revision, removed: IndexVersion[]): boolean {
  while (tree.step() && tree.compareKey(key) === 0) {
    if (tree.flags & indexCellFlag.tombstone) return false;
    const { mayHaveOlderVersion } = tree;
    removed.push(readCellVersion(tree));
    tree.removeHere();
    if (!mayHaveOlderVersion) break;
    tree.seek(key, revision.main, revision.sub);
  }
  return true;
}
