/** The selected rows of the key table, which loads its rows only as they are needed. */
import { useLayoutEffect, useMemo, useRef } from 'preact/hooks';
import type { KeyRow } from '../../protocol.ts';
import { jsonBytesMapKey } from '../bytes.ts';

/** Maximum number of individually selected keys in one deletion or export. A whole prefix is not limited. */
export const selectedMax = 10_000;

export const idOf = (row: KeyRow): string => jsonBytesMapKey(row.key);

/**
 * - `rows`: the rows with these ids.
 * - `prefix`: all keys of the prefix, loaded or not.
 * - `allExcept`: all rows but those with these ids. It turns into `rows` once they are loaded.
 */
export interface RowChoice {
  readonly kind: 'rows' | 'prefix' | 'allExcept';
  readonly ids: ReadonlySet<string>;
}

export const noRows: RowChoice = { kind: 'rows', ids: new Set() };

/** How many rows the table must load for a choice. */
export const rowsNeededFor = ({ kind, ids }: RowChoice): number => ids.size + (kind === 'allExcept' ? selectedMax : 0);

interface TableRows {
  readonly rows: readonly KeyRow[];
  /** The rows are the keys of a prefix, unfiltered, so that "select all" selects the prefix. */
  readonly isPrefix: boolean;
  /** Rows that are needed have not arrived yet. */
  readonly isLoading: boolean;
}

export interface RowSelection {
  /** The selected rows, except those hidden by the filter. */
  readonly rows: readonly KeyRow[];
  readonly isAll: boolean;
  /** The selection includes the keys that are not loaded. */
  readonly isWholePrefix: boolean;
  /** Some selected rows are still being loaded, so no action may start. */
  readonly isPending: boolean;
  has(row: KeyRow): boolean;
  /** With `extend`, selects all rows from the last toggled one. */
  toggle(row: KeyRow, extend: boolean): void;
  setAll(on: boolean): void;
}

export function useRowSelection(
  { rows, isPrefix, isLoading }: TableRows,
  choice: RowChoice,
  choose: (next: RowChoice) => void,
): RowSelection {
  const anchor = useRef('');
  const isInverted = choice.kind !== 'rows';
  const isWholePrefix = choice.kind === 'prefix' && isPrefix;
  const selected = useMemo(
    () =>
      choice === noRows ? [] : rows.filter((row) => choice.ids.has(idOf(row)) !== isInverted).slice(0, selectedMax),
    [rows, choice],
  );
  const ids = useMemo(() => new Set(selected.map(idOf)), [selected]);
  // Keys that are created later, or that another filter shows, must not become selected.
  useLayoutEffect(() => {
    if (choice.kind === 'allExcept' && !isLoading) choose({ kind: 'rows', ids });
    if (choice.kind === 'prefix' && rows.length === 0) choose(noRows);
  }, [rows, choice, isLoading]);
  const has = (row: KeyRow): boolean => isWholePrefix || ids.has(idOf(row));
  return {
    rows: selected,
    isAll: selected.length > 0 && selected.length === Math.min(rows.length, selectedMax),
    isWholePrefix,
    isPending: isInverted && !isWholePrefix && isLoading,
    has,
    toggle(row, extend) {
      const [from, to] = [extend ? rows.findIndex((one) => idOf(one) === anchor.current) : -1, rows.indexOf(row)];
      const isSelecting = from >= 0 || !has(row);
      const next = new Set(isInverted ? choice.ids : ids);
      for (const one of from >= 0 ? rows.slice(Math.min(from, to), Math.max(from, to) + 1) : [row]) {
        if (isSelecting === isInverted) next.delete(idOf(one));
        else next.add(idOf(one));
      }
      anchor.current = idOf(row);
      choose({ kind: isInverted ? 'allExcept' : 'rows', ids: next });
    },
    setAll: (on) => choose(on ? { ...noRows, kind: isPrefix ? 'prefix' : 'allExcept' } : noRows),
  };
}
