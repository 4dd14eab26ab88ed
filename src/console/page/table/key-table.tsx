/** The keys of a prefix as a table. Only the visible rows are in the page. */
import type { JSX } from 'preact';
import { useEffect, useMemo, useRef, useState } from 'preact/hooks';
import type { AccessRange, ConsoleResponse, JsonBytes, KeyRow } from '../../protocol.ts';
import { callConsoleApi } from '../api-client.ts';
import { formatByteSize, formatSecondsAsDuration, jsonPrefixRange, stripKeyPrefix, toDisplayString } from '../bytes.ts';
import type { ChangeFeedClient } from '../feed.ts';
import { formatRevisionTime } from '../revision-times.ts';
import { Notice, usePolling } from '../components.tsx';
import { t } from '../texts.ts';
import { SelectionBar } from '../tree/selection-bar.tsx';
import { containsRanges } from '../tree/tree-node.ts';
import { useVisibleRows } from '../tree/visible-rows.ts';
import { compileMatchPattern, MarkedBytes, MatchPattern, ValuePreview } from '../value/highlight.tsx';
import { tableRowsMax, useKeyRows } from './key-rows.ts';
import { FilterInput, SortHeader, type SortOrder, sortRows } from './sorting.tsx';
import { idOf, noRows, rowsNeededFor, selectedMax, useRowSelection } from './row-selection.ts';

/** Height of a row, in pixels. Must match the style sheet. */
const rowHeightPx = 34;
/** Details are fetched once scrolling has paused for `scrollPauseMs`; TTLs are refreshed every `ttlRefreshMs`. */
const scrollPauseMs = 100;
const ttlRefreshMs = 3_000;

type Details = ConsoleResponse<'details'>;

export interface KeyTableProps {
  readonly prefix: JsonBytes;
  /** The parts of the prefix that the user may read. To change them, remount with a different `key`. */
  readonly ranges: readonly AccessRange[];
  readonly feed: ChangeFeedClient;
  readonly onChoose: (key: JsonBytes) => void;
}

export function KeyTable({ prefix, ranges, feed, onChoose }: KeyTableProps): JSX.Element {
  const { columns } = t.table;
  const box = useRef<HTMLDivElement>(null);
  const [order, setOrder] = useState<SortOrder>({ column: columns.key, descending: false });
  const [filter, setFilter] = useState('');
  const [first, last] = useVisibleRows(box, tableRowsMax, rowHeightPx);
  // Only unfiltered key order can be loaded page by page. Filtering or any other order needs all rows.
  const inKeyOrder = order.column === columns.key && !order.descending && filter === '';
  const [choice, choose] = useState(noRows);
  const needed = inKeyOrder ? Math.max(last, rowsNeededFor(choice)) : Infinity;
  const { loaded, error, isStale, reload } = useKeyRows(ranges, feed, needed);
  const pattern = useMemo(() => compileMatchPattern({ text: filter, kind: 'contains', ignoreCase: true }), [filter]);
  const rows = useMemo(() => arrangeRows(loaded, { prefix, order, pattern }), [loaded, order, pattern]);
  const [total, count] = [loaded?.total ?? 0, loaded?.rows.length ?? 0];
  const length = inKeyOrder ? Math.min(total, tableRowsMax) : rows.length;
  const visible = rows.slice(first, last);
  const details = useDetails(visible);
  const hasUsers = Object.values(details?.written ?? {}).some(({ user }) => user !== '');
  const hasLeases = useMemo(() => loaded?.rows.some(({ lease }) => lease !== '') === true, [loaded]);
  const isLoading = loaded?.next !== undefined && count < Math.min(needed, tableRowsMax);
  const selection = useRowSelection({ rows, isPrefix: prefix !== '' && filter === '', isLoading }, choice, choose);
  useEffect(() => box.current?.scrollTo(0, 0), [order, filter]);
  return (
    <MatchPattern.Provider value={pattern}>
      <div class="bar tools">
        <FilterInput of={t.views.keys} value={filter} onInput={setFilter} />
        {selection.isPending && <span role="status">{t.table.loaded(count)}</span>}
        {selection.rows.length > 0 && !selection.isPending && (
          <SelectionBar
            prefix={prefix}
            ranges={selection.isWholePrefix ? ranges : selection.rows.map(({ key }) => ({ start: key, single: true }))}
            count={selection.isWholePrefix ? total : selection.rows.length}
            seen={selection.rows.map(({ key, modRevision }) => ({ key, revision: modRevision }))}
            onClear={() => selection.setAll(false)}
          />
        )}
        {selection.rows.length === 0 && loaded !== undefined && (
          <span class="quiet" role="status">
            {t.table.count(filter === '' ? undefined : rows.length, total)}{' '}
            {!inKeyOrder && count < Math.min(total, tableRowsMax)
              ? t.table.loaded(count)
              : total > tableRowsMax && t.table.truncated(tableRowsMax)}
          </span>
        )}
        {/* Shown inside the bar, so that it does not shift the rows under the pointer. */}
        {isStale && (
          <button type="button" class="link" onClick={reload}>
            {t.table.stale}
          </button>
        )}
      </div>
      {selection.rows.length === selectedMax && !selection.isWholePrefix && (
        <Notice>{t.table.selectedMax(selectedMax)}</Notice>
      )}
      {error !== undefined && <p class="quiet">{t.table.failed(error.message)}</p>}
      <div
        ref={box}
        class={`panel key-table ${hasLeases ? '' : 'no-leases'}`}
        tabIndex={0}
        role="group"
        aria-label={t.table.label}
      >
        <table aria-rowcount={length + 1}>
          <thead>
            <tr aria-rowindex={1}>
              <td>
                <input
                  type="checkbox"
                  aria-label={t.table.selectAll}
                  checked={selection.isAll}
                  onChange={(event) => selection.setAll(event.currentTarget.checked)}
                />
              </td>
              {Object.values(columns).map((label) => (
                <SortHeader key={label} label={label} order={order} onSort={setOrder} />
              ))}
              {hasUsers && <th scope="col">{t.table.by}</th>}
            </tr>
          </thead>
          <tbody
            style={{ height: `${length * rowHeightPx}px`, paddingTop: `${Math.min(first, length) * rowHeightPx}px` }}
          >
            {visible.map((row, i) => {
              const ttl = details?.ttls[row.lease] ?? loaded?.ttls[row.lease];
              const written = details?.written[row.modRevision];
              return (
                <tr
                  key={idOf(row)}
                  aria-rowindex={first + i + 2}
                  class={selection.has(row) ? 'selected' : ''}
                  onClick={() => onChoose(row.key)}
                >
                  <td onClick={(event) => event.stopPropagation()}>
                    <input
                      type="checkbox"
                      aria-label={t.table.select(toDisplayString(row.key))}
                      checked={selection.has(row)}
                      onClick={(event) => selection.toggle(row, event.shiftKey)}
                    />
                  </td>
                  <td
                    class="mono key-name"
                    tabIndex={0}
                    title={toDisplayString(row.key)}
                    onKeyDown={(event) => event.key === 'Enter' && onChoose(row.key)}
                  >
                    <span dir="ltr">
                      <MarkedBytes value={stripKeyPrefix(row.key, prefix) || row.key} />
                    </span>
                  </td>
                  <td class="mono">
                    {row.kind === 'text' ? (
                      <ValuePreview name={row.key} value={row.preview} />
                    ) : (
                      <span class="badge">{t.table.kinds[row.kind]}</span>
                    )}
                  </td>
                  <td>{formatByteSize(row.size)}</td>
                  <td>
                    {row.lease === '' ? '–' : ttl === undefined ? t.leases.unknown : formatSecondsAsDuration(ttl)}
                  </td>
                  <td title={t.key.modified(row.modRevision)}>
                    {formatRevisionTime(row.modRevision, written?.time) || t.key.modified(row.modRevision)}
                  </td>
                  {hasUsers && (
                    <td>
                      <bdi>{written?.user}</bdi>
                    </td>
                  )}
                </tr>
              );
            })}
          </tbody>
        </table>
        {length === 0 && error === undefined && (
          <p class="quiet centre">
            {loaded === undefined ? t.loading : total === 0 ? explainEmpty(prefix, ranges) : t.table.noMatches}
          </p>
        )}
      </div>
    </MatchPattern.Provider>
  );
}

function explainEmpty(prefix: JsonBytes, ranges: readonly AccessRange[]): string {
  if (ranges.length === 0) return t.table.unreadable;
  return containsRanges(ranges, [jsonPrefixRange(prefix)]) ? t.table.empty : t.table.noneReadable;
}

/** Filters by name and value preview, and sorts. The rows arrive in key order. */
function arrangeRows(
  loaded: ConsoleResponse<'rows'> | undefined,
  { prefix, order, pattern }: { prefix: JsonBytes; order: SortOrder; pattern: RegExp | undefined },
): readonly KeyRow[] {
  const { columns } = t.table;
  const sortKeys: Record<string, (row: KeyRow) => string | number> = {
    [columns.value]: (row) => row.preview,
    [columns.size]: (row) => row.size,
    [columns.ttl]: (row) => loaded?.ttls[row.lease] ?? Infinity,
    [columns.modified]: (row) => row.modRevision,
  };
  const matches = ({ key, preview }: KeyRow): boolean =>
    pattern === undefined || pattern.test(preview) || pattern.test(toDisplayString(stripKeyPrefix(key, prefix)));
  return sortRows(loaded?.rows.filter(matches) ?? [], sortKeys[order.column], order.descending);
}

/** Fetches the time, user and current TTL of the visible rows. */
function useDetails(visible: readonly KeyRow[]): Details | undefined {
  const rows = visible.map(({ key, modRevision, lease }) => ({ key, modRevision, lease }));
  const load = async (signal: AbortSignal): Promise<Details | undefined> => {
    await new Promise((resolve) => setTimeout(resolve, scrollPauseMs));
    return rows.length === 0 ? undefined : callConsoleApi('details', { rows }, signal);
  };
  // A member that lags does not know the newest revisions yet. Older ones without details will never get any.
  const refreshMs = (details: Details | undefined): number => {
    const newest = Math.max(0, ...Object.keys(details?.written ?? {}).map(Number)) || Infinity;
    return rows.some(({ lease, modRevision }) => lease !== '' || modRevision > newest) ? ttlRefreshMs : 0;
  };
  return usePolling<Details | undefined>(load, refreshMs, JSON.stringify(rows)).value;
}
