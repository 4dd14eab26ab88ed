/** Reads one range at one revision, in as many steps as the caller wants. */
import { compareBytes } from '../../base/bytes.ts';
import { mustExist } from '../../base/invariant.ts';
import type { TimeSlice } from '../../base/slicing/time-slices.ts';
import { RangeRowCollector } from '../../store/range-row-collector.ts';
import type { Backend, KeyRange, VersionCursor } from '../../store/backend.ts';
import { acquireVersionList, releaseVersionList, versionBatchMax } from '../../store/version-list.ts';
import type { RangeCountCache } from './count-cache.ts';
import { readKeyRow, skipUnwantedRow } from './key-row.ts';
import { readRowKey } from './key-value.ts';
import { CursorRowReader, type RowSizeTotals } from './row-reader.ts';
import { type IndexedRowTest, type RowSelector, rowPageLimits } from './types.ts';

export interface RangeScanOptions {
  readonly backend: Backend;
  /**
   * The cache of key counts for ranges; undefined if `rev` is still being written, since its counts can still change.
   */
  readonly counts: RangeCountCache | undefined;
  readonly key: Uint8Array;
  /** Exclusive; an empty key means no upper bound. */
  readonly end: Uint8Array;
  readonly rev: number;
  /** Maximum number of rows; 0 for no limit. */
  readonly limit: number;
  readonly countOnly: boolean;
  /** See `RangeQuery` for these four. */
  readonly keysOnly?: boolean | undefined;
  readonly bytesMax?: number | undefined;
  readonly select?: RowSelector | undefined;
  readonly isUnwanted?: IndexedRowTest | undefined;
  /** Whether rows go into `encoded`, ready to be sent, instead of `kvs`. */
  readonly gather: boolean;
  /**
   * Maximum number of bytes of rows to encode; Infinity for no limit. Rows beyond the limit are only measured: `unread`
   * records their total size and the first of their keys.
   */
  readonly gatherBytesMax: number;
  /** The number of keys in the range, if it is known without a scan. That is possible only at the newest revision. */
  readonly total: number | undefined;
}

/** Whether the range cannot contain any key. */
export function isEmptyRange(range: KeyRange): boolean {
  return range.end !== undefined && range.end.length !== 0 && compareBytes(range.key, range.end) >= 0;
}

/**
 * Collects rows up to the limit, then determines how many keys follow: from the known total, from a
 * cached count nearby, or by counting.
 */
export class RangeScan {
  kvs: Uint8Array[] = [];
  readonly encoded: RangeRowCollector | undefined;
  /** The first key and total size of the rows beyond `gatherBytesMax`, which are read later. */
  unread: { readonly from: Uint8Array; readonly measured: RowSizeTotals } | undefined;
  count = 0;
  readonly #options: RangeScanOptions;
  #cursor: VersionCursor | undefined;
  #reader: CursorRowReader | undefined;
  #counting: CountState | undefined;
  #collectedBytes = 0;
  readonly #selection: ReturnType<RowSelector> | undefined;

  constructor(options: RangeScanOptions) {
    this.#options = options;
    this.encoded = options.gather ? new RangeRowCollector() : undefined;
    this.#selection = options.select?.((pages) =>
      readRowPages({ ...options, key: pages?.from ?? options.key, isUnwanted: pages?.isUnwanted }),
    );
  }

  get isSelected(): boolean {
    return this.#selection !== undefined;
  }

  /** Rows collected or measured so far. */
  get #rows(): number {
    return this.encoded === undefined ? this.kvs.length : this.encoded.count + (this.unread?.measured.rows ?? 0);
  }

  /**
   * Continues the scan. @returns true when `kvs` and `count` are final. Without a budget, it runs
   * to the end.
   */
  advance(budget: TimeSlice | undefined): boolean {
    if (this.#selection !== undefined) return this.#select(this.#selection, budget);
    if (this.#counting !== undefined) return this.#walk(this.#counting, budget);
    const { key, end, rev, countOnly, keysOnly, counts, total } = this.#options;
    if (countOnly) {
      if (total !== undefined) {
        this.count = total;
        return true;
      }
      return this.#countFrom(key, budget);
    }
    const { encoded } = this;
    const found = encoded === undefined || keysOnly === true ? this.#collect(budget) : this.#gather(encoded, budget);
    if (found === 'paused') return false;
    if (found === 'all') {
      this.count = this.#rows;
      return true;
    }
    if (this.#options.bytesMax !== undefined) {
      this.count = total ?? Infinity;
      return true;
    }
    const known = total ?? this.#knownTotal();
    if (known !== undefined) {
      this.count = known;
      if (counts !== undefined && known - this.#rows >= counts.keysMin)
        counts.put(rev, this.#after(), end, known - this.#rows);
      return true;
    }
    return this.#countFrom(this.#after(), budget);
  }

  #select(selection: ReturnType<RowSelector>, budget: TimeSlice | undefined): boolean {
    let step = selection.next();
    for (; step.done !== true; step = selection.next()) if (budget?.isOver() === true) return false;
    this.kvs = step.value.kvs;
    this.count = step.value.count;
    return true;
  }

  #openCursor(): VersionCursor {
    const { backend, key, end, rev } = this.#options;
    return (this.#cursor ??= backend.cursor({ key, end }, rev, { pauses: true }));
  }

  #collect(budget: TimeSlice | undefined): CollectStopReason {
    const { limit, bytesMax = Infinity } = this.#options;
    const cursor = this.#openCursor();
    while (limit === 0 || (this.#rows < limit && this.#collectedBytes < bytesMax)) {
      if (!cursor.next()) {
        if (cursor.isPaused !== true) return 'all';
        if (budget?.isOver() === true) return 'paused';
        continue;
      }
      const row = readRow(this.#options, cursor);
      if (this.encoded === undefined) this.kvs.push(row);
      else this.encoded.add(row, 0, row.length);
      this.#collectedBytes += row.length;
      if (budget?.spend(row.length) === true) return 'paused';
    }
    return 'limit';
  }

  #gather(gathered: RangeRowCollector, budget: TimeSlice | undefined): CollectStopReason {
    const { backend, limit, gatherBytesMax } = this.#options;
    const reader = (this.#reader ??= new CursorRowReader(backend, this.#openCursor()));
    for (;;) {
      if (reader.isBatchDrained) {
        if (limit > 0 && this.#rows >= limit) return this.#gatherEnds(reader, 'limit');
        if (this.unread === undefined && gathered.bytes > gatherBytesMax) this.#beginMeasuring();
      }
      const left = limit === 0 ? versionBatchMax : limit - this.#rows;
      const more = this.unread === undefined ? reader.read(gathered, left) : reader.measure(this.unread.measured, left);
      if (!more) return this.#gatherEnds(reader, 'all');
      if (budget?.isOver() === true) return 'paused';
    }
  }

  #beginMeasuring(): void {
    this.unread = { from: this.#after(), measured: { rows: 0, bytes: 0, lastBytes: 0 } };
  }

  #gatherEnds(reader: CursorRowReader, found: CollectStopReason): CollectStopReason {
    reader.close();
    return found;
  }

  /** The count of the whole range, if an earlier page ended where this one starts. */
  #knownTotal(): number | undefined {
    const near = this.#options.counts?.find(this.#options.rev, this.#options.key, this.#options.end);
    return near?.side === 'same' ? near.count : undefined;
  }

  /** The first possible key after the last collected one. */
  #after(): Uint8Array {
    if (this.#rows === 0) return this.#options.key;
    const key =
      this.encoded === undefined ? readRowKey(mustExist(this.kvs.at(-1), 'a row was read')) : this.#openCursor().key;
    const after = Buffer.alloc(key.length + 1);
    after.set(key);
    return after;
  }

  #countFrom(start: Uint8Array, budget: TimeSlice | undefined): boolean {
    const { backend, end, rev, counts } = this.#options;
    const near = counts?.find(rev, start, end);
    let range: KeyRange = { key: start, end };
    let sign: 1 | -1 = 1;
    if (near !== undefined) {
      if (near.side === 'same') {
        this.count = this.#rows + near.count;
        return true;
      }
      if (near.side === 'below') {
        range = { key: near.start, end: start };
        sign = -1;
      } else range = { key: start, end: near.start };
    }
    this.#counting = {
      start,
      cursor: backend.cursor(range, rev, { pauses: true }),
      base: near?.count ?? 0,
      sign,
      walked: 0,
    };
    return this.#walk(this.#counting, budget);
  }

  #walk(c: CountState, budget: TimeSlice | undefined): boolean {
    const list = acquireVersionList();
    let paused = false;
    do {
      c.cursor.fill(list, versionBatchMax);
      c.walked += list.count;
    } while ((list.count === versionBatchMax || c.cursor.isPaused === true) && !(paused = budget?.isOver() === true));
    releaseVersionList(list);
    if (paused) return false;
    const rest = c.base + c.sign * c.walked;
    this.#options.counts?.put(this.#options.rev, c.start, this.#options.end, rest);
    this.count = this.#rows + rest;
    return true;
  }
}

function readRow({ backend, keysOnly, isUnwanted }: RangeScanOptions, cursor: VersionCursor): Uint8Array {
  const skipped = isUnwanted === undefined ? undefined : skipUnwantedRow(cursor, isUnwanted);
  if (skipped !== undefined) return skipped;
  return keysOnly === true ? readKeyRow(backend, cursor.key, cursor.version) : backend.read(cursor.version);
}

function* readRowPages(options: RangeScanOptions): Generator<Uint8Array[]> {
  const { backend, key, end, rev } = options;
  const cursor = backend.cursor({ key, end }, rev, { pauses: true });
  let hasRow = true;
  while (hasRow || cursor.isPaused === true) {
    const page: Uint8Array[] = [];
    let bytes = 0;
    while (page.length < rowPageLimits.limit && bytes < rowPageLimits.bytesMax && (hasRow = cursor.next())) {
      const row = readRow(options, cursor);
      page.push(row);
      bytes += row.length;
    }
    yield page;
  }
}

/** Why the collecting stopped. */
type CollectStopReason = 'all' | 'limit' | 'paused';

/**
 * The state of counting the keys of `[start, end)`. The result is added to or subtracted from a nearby cached count.
 */
interface CountState {
  readonly start: Uint8Array;
  readonly cursor: VersionCursor;
  readonly base: number;
  readonly sign: 1 | -1;
  walked: number;
}
