/** Checks the structure of one B+tree. Slow. */
import { compareBytes } from '../../base/bytes.ts';
import { invariant } from '../../base/invariant.ts';
import type { LeafCellView } from './cell.ts';
import {
  branchCellHeaderBytes,
  indexCellFlag,
  cellAreaOffset,
  childPageOffset,
  cellCountOffset,
  deadBytesOffset,
  inlineKeyLengthOffset,
  leafCellHeaderBytes,
  liveCountOffset,
  mainRevHighOffset,
  mainRevLowOffset,
  indexPageBytes,
  indexPageHeaderBytes,
  indexPageType,
  prefixLengthOffset,
  overflowRefCountOffset,
  cellSlotBytes,
  subRevOffset,
  pageTypeOffset,
} from './page-format.ts';
import { cacheFrameOffset, cacheFrameChunk, type IndexPageStore } from './page-store.ts';
import { cellKey, liveKeyDelta, isShortened, leafSize, branchSize } from './cell-codec.ts';
import { cellAt, headAt } from './slotted-page.ts';

/** What the check needs from an `IndexBTree`. */
interface TreeCursor extends LeafCellView {
  readonly root: number;
  resume(leaf: number, index: number): void;
  key(): Buffer;
}

interface CellPosition {
  readonly key: Uint8Array;
  readonly main: number;
  readonly sub: number;
}

/**
 * Checks the whole tree: order, counts and page structure. Slow. Calls `each` at every cell, in order.
 *
 * @param owners  counts the cells that refer to the overflow pages of a long key, for trees that share them;
 * `verifyOverflowOwners` then checks the counts
 * @returns the number of visited pages
 */
export function verifyTree(
  store: IndexPageStore,
  tree: TreeCursor,
  each?: () => void,
  owners?: Map<number, number>,
): number {
  let pages = 0;
  let before: CellPosition | undefined;
  /** A lower bound for the key and revision of the next cell visited. */
  let bound: CellPosition | undefined;
  const chains = owners ?? new Map<number, number>();
  const walk = (id: number): number => {
    store.beginOp();
    const f = store.fetch(id);
    const b = store.chunks[cacheFrameChunk(f)] as Buffer;
    const v = store.views[cacheFrameChunk(f)] as DataView;
    const base = cacheFrameOffset(f);
    pages++;
    const n = v.getUint16(base + cellCountOffset, true);
    let used = 0;
    const leaf = b[base + pageTypeOffset] === indexPageType.leaf;
    const header = leaf ? leafCellHeaderBytes : branchCellHeaderBytes;
    const prefix = v.getUint32(base + prefixLengthOffset, true);
    const children: { child: number; count: number; from: CellPosition }[] = [];
    for (let i = 0; i < n; i++) {
      const c = cellAt(v, base, i);
      used += leaf ? leafSize(b, v, c) : branchSize(b, v, c);
      const inline = v.getUint16(c + inlineKeyLengthOffset, true);
      if ((b[c] as number) & indexCellFlag.longKey) {
        const chain = v.getUint32(c + header + inline + 4, true);
        chains.set(chain, (chains.get(chain) ?? 0) + 1);
      }
      if (leaf || i > 0) {
        const other = cellAt(v, base, n - 1) + header;
        invariant(
          (isShortened(b, v, c) ? inline >= prefix + 4 : inline >= prefix) &&
            b.compare(b, other, other + prefix, c + header, c + header + prefix) === 0,
          'keys of a page share its prefix',
          { id, i },
        );
        invariant(
          v.getUint32(base + indexPageHeaderBytes + cellSlotBytes * i + 2, true) ===
            headAt(b, c + header, prefix, inline),
          'slots have the heads of their keys',
          { id, i },
        );
      }
      if (!leaf) {
        const main = v.getUint16(c + mainRevHighOffset, true) * 4294967296 + v.getUint32(c + mainRevLowOffset, true);
        const from = { key: cellKey(store, b, v, c, header), main, sub: v.getUint32(c + subRevOffset, true) };
        children.push({
          child: v.getUint32(c + childPageOffset, true),
          count: v.getUint32(c + liveCountOffset, true),
          from,
        });
      }
    }
    invariant(
      used + v.getUint16(base + deadBytesOffset, true) === indexPageBytes - v.getUint16(base + cellAreaOffset, true),
      'cells and holes fill the cell area',
      {
        id,
      },
    );
    invariant(
      indexPageHeaderBytes + cellSlotBytes * n <= v.getUint16(base + cellAreaOffset, true),
      'slots and cells do not meet',
      { id },
    );
    if (!leaf) {
      invariant(n > 0, 'a branch has children', { id });
      let sum = 0;
      for (const [i, { child, count, from }] of children.entries()) {
        if (i > 0) {
          invariant(
            before === undefined || compareCellPositions(before, from) < 0,
            'cells come before where the next page begins',
            { id, i },
          );
          bound = from;
        }
        const real = walk(child);
        invariant(real === count, 'live keys below are counted', { id, child, real, count });
        sum += real;
      }
      return sum >>> 0;
    }
    let sum = 0;
    for (let i = 0; i < n; i++) {
      tree.resume(id, i);
      const now = { key: tree.key(), main: tree.main, sub: tree.sub };
      if (before !== undefined) invariant(compareCellPositions(before, now) < 0, 'cells are in order', { id, i });
      if (bound !== undefined)
        invariant(compareCellPositions(bound, now) <= 0, 'cells do not come before where their page begins', {
          id,
          i,
        });
      bound = undefined;
      before = now;
      sum += liveKeyDelta(tree.flags);
      each?.();
    }
    return sum >>> 0;
  };
  walk(tree.root);
  if (owners === undefined) verifyOverflowOwners(store, chains);
  return pages;
}

/** Checks the reference counts of the overflow pages of long keys. */
export function verifyOverflowOwners(store: IndexPageStore, owners: ReadonlyMap<number, number>): void {
  for (const [chain, cells] of owners) {
    store.beginOp();
    const f = store.fetch(chain);
    const counted =
      (store.views[cacheFrameChunk(f)] as DataView).getUint32(cacheFrameOffset(f) + overflowRefCountOffset, true) + 1;
    invariant(counted === cells, 'the cells that share a long key are counted', { chain, counted, cells });
  }
}

/** Compares in cell order: by key, then the newer revision first. */
function compareCellPositions(a: CellPosition, b: CellPosition): number {
  return compareBytes(a.key, b.key) || b.main - a.main || b.sub - a.sub;
}
