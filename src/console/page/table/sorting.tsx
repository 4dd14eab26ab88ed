/** The sort order of a table, and the column headers that change it. */
import type { JSX } from 'preact';
import { Input } from '../controls.tsx';
import { t } from '../texts.ts';

export interface SortOrder {
  /** The label of the column. */
  readonly column: string;
  readonly descending: boolean;
}

/** Stable natural sort: numbers within strings compare by value, so `m2` comes before `m10`. */
export function sortRows<T>(
  rows: readonly T[],
  sortKey: ((row: T) => string | number) | undefined,
  descending: boolean,
): readonly T[] {
  if (sortKey === undefined) return descending ? [...rows].reverse() : rows;
  const collator = new Intl.Collator('en', { numeric: true });
  const compare = (a: string | number, b: string | number): number =>
    typeof a === 'string' ? collator.compare(a, String(b)) : a === b ? 0 : a - Number(b);
  return [...rows].sort((a, b) => (descending ? -1 : 1) * compare(sortKey(a), sortKey(b)));
}

export function SortHeader(props: {
  label: string;
  order: SortOrder;
  onSort: (order: SortOrder) => void;
}): JSX.Element {
  const { label, order, onSort } = props;
  const isSorted = order.column === label;
  return (
    <th scope="col" aria-sort={isSorted ? (order.descending ? 'descending' : 'ascending') : undefined}>
      <button
        type="button"
        class="sort"
        onClick={() => onSort({ column: label, descending: isSorted && !order.descending })}
      >
        {label}
      </button>
    </th>
  );
}

export function FilterInput(props: { of: string; value: string; onInput: (text: string) => void }): JSX.Element {
  const { of, ...input } = props;
  const label = t.table.filter(of.toLowerCase());
  return <Input type="search" class="filter" aria-label={label} placeholder={label} {...input} />;
}
