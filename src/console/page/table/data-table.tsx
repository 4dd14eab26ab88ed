/** A table that sorts and filters its rows, each with a menu of actions. */
import type { ComponentChildren, JSX } from 'preact';
import { useState } from 'preact/hooks';
import { MenuButton, type MenuItem } from '../menu.tsx';
import { formatThousands, t } from '../texts.ts';
import { FilterInput, SortHeader, type SortOrder, sortRows } from './sorting.tsx';

/** Number of rows rendered until the user asks for all. */
const initialRowsMax = 100;

export interface Column<T> {
  readonly label: string;
  /** The value to sort by. The table's filter also searches it if it is a string. */
  readonly sortKey: (row: T) => string | number;
  readonly cell: (row: T) => ComponentChildren;
}

export interface DataTableProps<T> {
  readonly title: string;
  readonly rows: readonly T[];
  readonly columns: readonly Column<T>[];
  /** By default, the first column in ascending order. */
  readonly initialOrder?: SortOrder;
  /** Returns a row's name, which must be unique in the table. */
  readonly nameOf: (row: T) => string;
  /** The menu items for a row; undefined if the user may not change anything. */
  readonly actions: ((row: T) => readonly MenuItem[]) | undefined;
  readonly empty: string;
  /** Called when the text of the filter changes. */
  readonly onFilter?: (text: string) => void;
  /** Buttons beside the filter. */
  readonly children?: ComponentChildren;
}

export function DataTable<T>({
  title,
  rows,
  columns,
  initialOrder = { column: columns[0]?.label ?? '', descending: false },
  nameOf,
  actions,
  empty,
  onFilter,
  children,
}: DataTableProps<T>): JSX.Element {
  const [order, setOrder] = useState(initialOrder);
  const [filter, setFilter] = useState('');
  const [rowsMax, setRowsMax] = useState(initialRowsMax);
  const contains = (key: string | number): boolean =>
    typeof key === 'string' && key.toLowerCase().includes(filter.toLowerCase());
  const matching = rows.filter((row) => columns.some(({ sortKey }) => contains(sortKey(row))));
  const shown = sortRows(matching, columns.find(({ label }) => label === order.column)?.sortKey, order.descending);
  return (
    <section class="panel">
      <div class="bar">
        <h2>{title}</h2>
        <span class="badge">{formatThousands(shown.length)}</span>
        <span class="space" />
        <FilterInput
          of={title}
          value={filter}
          onInput={(text) => {
            setFilter(text);
            onFilter?.(text);
          }}
        />
        {children}
      </div>
      <table class="data" aria-label={title} hidden={shown.length === 0}>
        <thead>
          <tr>
            {columns.map(({ label }) => (
              <SortHeader key={label} label={label} order={order} onSort={setOrder} />
            ))}
            {actions !== undefined && <td />}
          </tr>
        </thead>
        <tbody>
          {shown.slice(0, rowsMax).map((row) => (
            <tr key={nameOf(row)}>
              {columns.map(({ label, cell }) => (
                <td key={label} data-column={label}>
                  {cell(row)}
                </td>
              ))}
              {actions !== undefined && (
                <td class="acts">
                  <MenuButton label={t.table.actions(nameOf(row))} items={actions(row)} />
                </td>
              )}
            </tr>
          ))}
        </tbody>
      </table>
      {shown.length === 0 && <p class="quiet centre">{rows.length === 0 ? empty : t.table.noMatches}</p>}
      {shown.length > rowsMax && (
        <button type="button" class="plain" onClick={() => setRowsMax(Infinity)}>
          {t.table.showAll(shown.length)}
        </button>
      )}
    </section>
  );
}
