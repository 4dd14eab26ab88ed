/** Checks the key trees of an index and their consistency with each other. Slow. */
import { compareBytes, emptyBytes } from '../../base/bytes.ts';
import { invariant } from '../../base/invariant.ts';
import type { LeafCellView } from './cell.ts';
import { murmurHashKey } from './key-filter.ts';
import { MergedCellCursor } from './merged-cells.ts';
import { indexCellFlag, mainRevisionSentinel, subRevisionSentinel } from './page-format.ts';
import type { IndexRun } from './run.ts';

/** Called for every version, in key order, newest version first. */
export type IndexVersionVisitor = (key: Buffer, cell: LeafCellView, isNewest: boolean) => void;

export function verifyIndexLevels(runs: readonly IndexRun[], each: IndexVersionVisitor): void {
  const owners = new Map<number, number>();
  let counted = 0;
  for (const run of runs) {
    verifyRun(run, owners, runs.length === 1 ? each : undefined);
    counted += run.tree.total();
  }
  runs[0]?.tree.verifyOwners(owners);
  if (runs.length === 1) return;
  const live = verifyLinks(runs, each);
  invariant(counted >>> 0 === live, 'the counts of all trees add up to the live keys', { counted, live });
}

function verifyRun(
  { tree, filter }: IndexRun,
  owners: Map<number, number>,
  each: IndexVersionVisitor | undefined,
): void {
  let previous: Buffer | undefined;
  tree.verify(() => {
    const key = tree.key();
    const isFirst = previous === undefined || compareBytes(previous, key) !== 0;
    invariant(
      isFirst === ((tree.flags & indexCellFlag.newest) !== 0),
      'the first cell of a key is its newest version',
      { main: tree.main },
    );
    previous = key;
    each?.(key, tree, isFirst);
    invariant(filter?.has(key, murmurHashKey(key)) !== false, 'the filter of a tree knows its keys', { key });
  }, owners);
}

/**
 * Checks that the order and the flags of each key's versions are consistent across all key trees.
 * @returns the number of live keys
 */
function verifyLinks(runs: readonly IndexRun[], each: IndexVersionVisitor): number {
  let live = 0;
  let previous: { readonly key: Buffer; readonly main: number; readonly sub: number } | undefined;
  /** Whether the current key should be live in the next older tree, according to the last `olderLive` flag seen. */
  let isExpected = false;
  const cells = new MergedCellCursor();
  const trees = runs.map((run) => run.tree);
  for (let more = cells.seek(trees, emptyBytes, mainRevisionSentinel, subRevisionSentinel); more; more = cells.step()) {
    const cell = cells.current;
    const { flags, main, sub } = cell;
    const key = cell.key();
    const order = previous === undefined ? -1 : compareBytes(previous.key, key);
    invariant(order <= 0, 'keys ascend over all trees', { main });
    invariant(cells.isFirst === order < 0, 'a key begins with its newest version', { main });
    const isLive = (flags & indexCellFlag.tombstone) === 0;
    if (cells.isFirst) {
      invariant(!isExpected, 'an older tree has the key', { main: previous?.main });
      if (isLive) live++;
    } else {
      const isOlder =
        previous !== undefined && (main < previous.main || (main === previous.main && sub < previous.sub));
      invariant(isOlder, 'younger trees have the newer versions', { main });
      if (flags & indexCellFlag.newest)
        invariant(isExpected === isLive, 'trees know whether older ones have a key', { main });
    }
    if (flags & indexCellFlag.newest) isExpected = (flags & indexCellFlag.olderLive) !== 0;
    else
      invariant((flags & indexCellFlag.olderLive) === 0, 'only the first cell of a key tells about older trees', {
        main,
      });
    previous = { key, main, sub };
    each(key, cell, cells.isFirst);
  }
  invariant(!isExpected, 'an older tree has the key', { main: previous?.main });
  return live;
}
