/**
 * The row with the keyboard focus, and keyboard selection. Other clients may insert keys above these rows at any time,
 * so they are tracked by identity, not by index.
 */
import { useRef, useState } from 'preact/hooks';
import type { TreeSelection } from './selection.ts';
import type { KeyTreeRow } from './tree-model.ts';
import { isWholeKeyspace } from './tree-node.ts';

/** A remembered row of the key tree, with its last known index in the list. */
interface RowAnchor {
  readonly index: number;
  readonly row: KeyTreeRow | undefined;
}

const isSameRow = (a: KeyTreeRow | undefined, b: KeyTreeRow | undefined): boolean =>
  a !== undefined && a.kind === b?.kind && a.node === b.node;

/** Returns a row's current index; if the row no longer exists, its previous index, clamped to the list. */
function currentIndex(rows: readonly KeyTreeRow[], { index, row }: RowAnchor): number {
  if (isSameRow(rows[index], row)) return index;
  const now = rows.findIndex((one) => isSameRow(one, row));
  return now >= 0 ? now : Math.max(0, Math.min(rows.length - 1, index));
}

/** Returns the index of the row with the keyboard focus. If keys are inserted above it, the same row stays active. */
export function useActiveRow(rows: readonly KeyTreeRow[]): readonly [number, (index: number) => void] {
  const anchor = useRef<RowAnchor>({ index: 0, row: undefined });
  const [, draw] = useState(0);
  const index = currentIndex(rows, anchor.current);
  anchor.current = { index, row: rows[index] };
  const setActive = (to: number): void => {
    anchor.current = { index: to, row: rows[to] };
    draw((n) => n + 1);
  };
  return [index, setActive];
}

/** Toggles a row's selection; with `range`, selects all rows from the previously toggled one to this one. */
export function useRowSelection(
  rows: readonly KeyTreeRow[],
  selection: TreeSelection,
): (index: number, range: boolean) => void {
  const before = useRef<RowAnchor>({ index: 0, row: undefined });
  return (index, range) => {
    const other = range ? currentIndex(rows, before.current) : index;
    const [from, to] = [Math.min(other, index), Math.max(other, index)];
    const nodes = rows
      .slice(from, to + 1)
      .flatMap((r) => (r.kind === 'node' && !isWholeKeyspace(r.node.within) ? [r.node] : []));
    const row = rows[index];
    selection.set(nodes, range || row?.kind !== 'node' || !selection.has(row.node));
    before.current = { index, row };
  };
}
