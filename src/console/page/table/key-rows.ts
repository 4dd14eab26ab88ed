/** Loads the rows of the table that lists the keys under a prefix: in key order, and only as many as are needed. */
import { useEffect, useLayoutEffect, useState } from 'preact/hooks';
import type { AccessRange, ConsoleResponse, JsonBytes, JsonKeyRange } from '../../protocol.ts';
import { callConsoleApi } from '../api-client.ts';
import { compareJsonBytes } from '../bytes.ts';
import type { ChangeFeedClient } from '../feed.ts';
import { intersectJsonRanges, isKeyInAccessRanges, isKeyInJsonRange } from '../tree/tree-node.ts';

/** Maximum number of rows in a table. Browsers cannot scroll much taller elements. */
export const tableRowsMax = 100_000;
const firstPageRows = 500;
const pageRows = 10_000;
/** Minimum interval for reloading a single-page table while its keys change, ms. */
const refreshMs = 1_000;
const retryMs = 5_000;

export interface KeyRows {
  readonly loaded: ConsoleResponse<'rows'> | undefined;
  readonly error: Error | undefined;
  /** Whether keys have changed but the table was not reloaded, because it is too large to reload on each change. */
  readonly isStale: boolean;
  readonly reload: () => void;
}

/** Returns the parts of `ranges` that lie within another range. */
export function clipRanges(ranges: readonly AccessRange[], within: JsonKeyRange): readonly AccessRange[] {
  return ranges.flatMap((range) => {
    if (range.single === true) return isKeyInJsonRange(range.start, within) ? [range] : [];
    const { start, end } = intersectJsonRanges(range, within);
    return end === undefined || compareJsonBytes(start, end) < 0 ? [{ start, end }] : [];
  });
}

/** @param needed  how many rows to load, counted from the first key */
export function useKeyRows(ranges: readonly AccessRange[], feed: ChangeFeedClient, needed: number): KeyRows {
  const [state, setState] = useState<{ readonly loaded: ConsoleResponse<'rows'>; readonly round: number }>();
  const [error, setError] = useState<Error>();
  const [round, setRound] = useState(0);
  const [isChanged, setChanged] = useState(false);
  /** The revision after which the feed has reported changes, if it opened after the table and that is not handled yet. */
  const [feedStart, setFeedStart] = useState<number>();
  const before = state?.round === round ? state.loaded : undefined;
  const from: JsonBytes | undefined =
    before === undefined ? '' : before.rows.length < Math.min(needed, tableRowsMax) ? before.next : undefined;
  const reload = (): void => {
    setChanged(false);
    setRound((n) => n + 1);
  };
  useEffect(() => {
    if (from === undefined) return undefined;
    const stop = new AbortController();
    const earlier = before?.rows ?? [];
    const limit = before === undefined ? firstPageRows : Math.min(pageRows, tableRowsMax - earlier.length);
    setError(undefined);
    callConsoleApi('rows', { ranges: clipRanges(ranges, { start: from }), limit }, stop.signal).then(
      ({ rows, total, next, ttls, revision }) =>
        setState({
          round,
          loaded: {
            rows: earlier.concat(rows),
            total: earlier.length + total,
            next,
            revision: before?.revision ?? revision,
            ttls: { ...before?.ttls, ...ttls },
          },
        }),
      (problem: Error) => !stop.signal.aborted && setError(problem),
    );
    return () => stop.abort();
  }, [round, JSON.stringify(from)]);
  const isSmall = state !== undefined && state.loaded.next === undefined && state.loaded.total <= firstPageRows;
  useLayoutEffect(() => {
    let heard = feed.revision;
    return feed.listen(({ changes, skipped, from: start = 0, revision }) => {
      if (heard === undefined) setFeedStart(start);
      // Also mark the table as changed after a gap in the feed, since missed changes are not resent.
      if (skipped > 0 || start > (heard ?? start) || changes.some(({ key }) => isKeyInAccessRanges(key, ranges)))
        setChanged(true);
      heard = revision;
    });
  }, [feed]);
  // Changes between the read and the feed's start are never reported. On a busy cluster there usually are some, so even a
  // large table reloads, instead of opening with a notice.
  useEffect(() => {
    if (feedStart === undefined || before === undefined) return;
    setFeedStart(undefined);
    if (before.revision < feedStart) reload();
  }, [feedStart, before]);
  useEffect(() => {
    if (error === undefined && !(isChanged && isSmall && before !== undefined)) return undefined;
    const timer = setTimeout(reload, error === undefined ? refreshMs : retryMs);
    return () => clearTimeout(timer);
  }, [isChanged, isSmall, before, error]);
  return { loaded: state?.loaded, error, isStale: isChanged && state !== undefined && !isSmall, reload };
}
