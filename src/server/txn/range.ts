/**
 * Executes a Range request: decides what to read, sorts and filters the rows, and builds the response from their stored
 * bytes.
 */
import { writeVarint } from '../../base/varint.ts';
import { RangeRequest_SortOrder, RangeRequest_SortTarget, type RangeRequest } from '../../api/gen/etcdserverpb.ts';
import type { ProtoWriter } from '../../api/proto-io.ts';
import { pdqsortIncrementally } from '../../base/pdqsort.ts';
import {
  runStepsToCompletion,
  unlimitedTimeSlice,
  type PausableSteps,
  type TimeSliceBudget,
} from '../../base/slicing/time-slices.ts';
import type { RangeQuery, RangeResult, RowSelector } from '../mvcc/types.ts';
import { framedRowBytes } from '../../store/range-row-collector.ts';
import { toStoreRangeEnd } from '../../store/key-ranges.ts';
import { precedes, type RowOrder, selectFirstRows, selectLastRows, type SortKey } from './first-rows.ts';
import { decodeRowCounters, decodeRowFields, stripRowValue, type RowCounters } from './row-fields.ts';

export interface RangeResponseBody {
  /** `mvccpb.KeyValue` bytes, sorted and limited as requested. */
  readonly kvs: readonly Uint8Array[];
  readonly more: boolean;
  readonly count: number;
}

/**
 * The query for the store. It reads one row more than the limit, to find out whether there are
 * more.
 */
export function toRangeQuery(r: RangeRequest): RangeQuery {
  // The store returns rows in key order. If that is the requested order, reading can stop at the limit.
  const sorted = r.sortOrder === RangeRequest_SortOrder.DESCEND || r.sortTarget !== RangeRequest_SortTarget.KEY;
  const everything = sorted || hasFilter(r);
  return {
    key: r.key,
    end: toStoreRangeEnd(r.rangeEnd),
    rev: r.revision,
    limit: everything || r.limit <= 0 ? 0 : r.limit + 1,
    countOnly: r.countOnly,
    keysOnly: r.keysOnly && r.sortTarget !== RangeRequest_SortTarget.VALUE,
    select: (hasFilter(r) || (sorted && r.limit > 0)) && !r.countOnly ? toRowSelector(r) : undefined,
  };
}

/** Only for a request that is filtered, or has a limit and is not in ascending key order. */
function toRowSelector(r: RangeRequest): RowSelector {
  return r.sortTarget === RangeRequest_SortTarget.KEY && !hasFilter(r)
    ? (pages) => selectLastRows(pages, r.limit)
    : (pages) => selectFirstRows(pages, toRowOrder(r), r.limit > 0 ? r.limit : Infinity);
}

/** Filters, sorts and limits the rows. Decodes them only if a filter or the order needs that. */
export function buildRangeResponse(r: RangeRequest, result: RangeResult): RangeResponseBody {
  // The fast path for nearly every read.
  return returnsRowsAsStored(r)
    ? applyLimit(r, result.kvs, result.count)
    : runStepsToCompletion(buildRangeResponseSteps(r, result, unlimitedTimeSlice));
}

/**
 * Like `buildRangeResponse`, but can pause and continue in a later event-loop turn. Half a million rows take a second
 * to sort, and 0.1 s to filter.
 */
export function* buildRangeResponseSteps(
  r: RangeRequest,
  result: RangeResult,
  budget: TimeSliceBudget,
): PausableSteps<RangeResponseBody> {
  let kvs: readonly Uint8Array[] = result.kvs;
  if (kvs.length !== 0 && result.isSelected !== true) kvs = yield* filterAndSortRows(r, kvs, budget);
  const answer = applyLimit(r, kvs, result.count);
  // In any other order, the store has returned no values.
  if (!r.keysOnly || r.sortTarget !== RangeRequest_SortTarget.VALUE) return answer;
  return { ...answer, kvs: yield* mapRows(answer.kvs, stripRowValue, budget) };
}

function applyLimit(r: RangeRequest, kvs: readonly Uint8Array[], count: number): RangeResponseBody {
  const more = r.limit > 0 && kvs.length > r.limit;
  return { kvs: more ? kvs.slice(0, r.limit) : kvs, more, count };
}

/** Number of rows between two checks for a pause: about 0.5 ms. */
const rowsPerStep = 1024;

/** Maps the rows with `change`, and drops undefined results. Pauses when the time budget runs out. */
function* mapRows<T>(
  kvs: readonly Uint8Array[],
  change: (kv: Uint8Array) => T | undefined,
  budget: TimeSliceBudget,
): PausableSteps<T[]> {
  const changed: T[] = [];
  let checked = 0;
  for (const kv of kvs) {
    const one = change(kv);
    if (one !== undefined) changed.push(one);
    if (++checked % rowsPerStep === 0 && budget.isOver()) yield;
  }
  return changed;
}

function hasFilter(r: RangeRequest): boolean {
  return r.minModRevision !== 0 || r.maxModRevision !== 0 || r.minCreateRevision !== 0 || r.maxCreateRevision !== 0;
}

function passesModFilter(r: RangeRequest, { modRevision }: RowCounters): boolean {
  return (
    (r.maxModRevision === 0 || modRevision <= r.maxModRevision) &&
    (r.minModRevision === 0 || modRevision >= r.minModRevision)
  );
}

function passesFilter(r: RangeRequest, row: RowCounters): boolean {
  return (
    passesModFilter(r, row) &&
    (r.maxCreateRevision === 0 || row.createRevision <= r.maxCreateRevision) &&
    (r.minCreateRevision === 0 || row.createRevision >= r.minCreateRevision)
  );
}

/** The field by which the rows are sorted; undefined if that is the key or the value. */
function findSortCounter(r: RangeRequest, row: RowCounters): number | undefined {
  switch (r.sortTarget) {
    case RangeRequest_SortTarget.VERSION:
      return row.version;
    case RangeRequest_SortTarget.CREATE:
      return row.createRevision;
    case RangeRequest_SortTarget.MOD:
      return row.modRevision;
    default:
      return undefined;
  }
}

/** If no sort order is given, it is ascending. */
function toRowOrder(r: RangeRequest): RowOrder {
  const direction = { isDescending: r.sortOrder === RangeRequest_SortOrder.DESCEND };
  const sortKey = (kv: Uint8Array, position: number): SortKey | undefined => {
    const row = decodeRowCounters(kv);
    if (!passesFilter(r, row)) return undefined;
    if (r.sortTarget === RangeRequest_SortTarget.KEY) return position;
    return findSortCounter(r, row) ?? decodeRowFields(kv).value;
  };
  const needsOnlyModRevision =
    r.sortTarget === RangeRequest_SortTarget.MOD && r.minCreateRevision === 0 && r.maxCreateRevision === 0;
  const isExcluded = (row: RowCounters, bound: SortKey | undefined): boolean => {
    if (!passesModFilter(r, row)) return true;
    // The index has only the mod revision of this row.
    if (row.version === 0 && !needsOnlyModRevision) return false;
    if (!passesFilter(r, row)) return true;
    const by = findSortCounter(r, row);
    return by !== undefined && bound !== undefined && !precedes(direction, by, bound);
  };
  return { ...direction, sortKey, isExcluded };
}

/** Rows that compare equal end up in the same order as with etcd's sort. */
function* filterAndSortRows(
  r: RangeRequest,
  kvs: readonly Uint8Array[],
  budget: TimeSliceBudget,
): PausableSteps<readonly Uint8Array[]> {
  const order = toRowOrder(r);
  if (r.sortTarget === RangeRequest_SortTarget.KEY) {
    const passed = hasFilter(r)
      ? yield* mapRows(kvs, (kv) => (passesFilter(r, decodeRowCounters(kv)) ? kv : undefined), budget)
      : kvs;
    return order.isDescending ? passed.toReversed() : passed;
  }
  let position = 0;
  const withSortKey = (kv: Uint8Array): { kv: Uint8Array; by: SortKey } | undefined => {
    const by = order.sortKey(kv, position++);
    return by === undefined ? undefined : { kv, by };
  };
  const rows = yield* mapRows(kvs, withSortKey, budget);
  const sorting = pdqsortIncrementally(rows, (a, b) => precedes(order, a.by, b.by));
  while (sorting.next().done !== true) if (budget.isOver()) yield;
  return rows.map((row) => row.kv);
}

/** Whether the response contains the rows exactly as the store returns them, in key order. */
export function returnsRowsAsStored(r: RangeRequest): boolean {
  return (
    r.sortTarget === RangeRequest_SortTarget.KEY && r.sortOrder !== RangeRequest_SortOrder.DESCEND && !hasFilter(r)
  );
}

/** Encodes the fields that follow the rows of a response. */
export function encodeRangeResponseTail(more: boolean, count: number): Uint8Array[] {
  const tail = Buffer.allocUnsafe(13);
  const n = writeTail(tail, 0, { kvs: [], more, count });
  return n === 0 ? [] : [tail.subarray(0, n)];
}

/** Appends the fields `kvs` (2), `more` (3) and `count` (4) of a RangeResponse. */
export function writeRangeResponse(answer: RangeResponseBody, w: ProtoWriter): void {
  for (const kv of answer.kvs) {
    w.varint32(18);
    w.bytes(kv);
  }
  if (answer.more) {
    w.varint32(24);
    w.varint32(1);
  }
  if (answer.count !== 0) {
    w.varint32(32);
    w.int64(answer.count);
  }
}

/**
 * A row of at least this size is sent without a copy. Smaller rows are copied together, which costs
 * less than a separate part for each.
 */
const zeroCopyBytesMin = 4096;
/** Approximate size of the parts into which small rows are copied. */
const coalesceBytes = 65536;

/** Like `writeRangeResponse`, but returns the response in parts. */
export function encodeRangeResponseParts(answer: RangeResponseBody): Uint8Array[] {
  const parts: Uint8Array[] = [];
  const kvs = answer.kvs;
  let i = 0;
  while (i < kvs.length) {
    // Count the rows of the next part, and their bytes.
    let bytes = 0;
    let end = i;
    while (end < kvs.length && bytes < coalesceBytes) {
      const n = (kvs[end] as Uint8Array).length;
      bytes += framedRowBytes(n);
      end++;
      if (n >= zeroCopyBytesMin) {
        bytes -= n;
        break;
      }
    }
    const last = end === kvs.length;
    const part = Buffer.allocUnsafe(bytes + (last ? 13 : 0));
    let pos = 0;
    let own: Uint8Array | undefined;
    for (; i < end; i++) {
      const kv = kvs[i] as Uint8Array;
      part[pos++] = 18;
      pos = writeVarint(part, pos, kv.length);
      if (kv.length >= zeroCopyBytesMin) own = kv;
      else {
        part.set(kv, pos);
        pos += kv.length;
      }
    }
    if (own !== undefined) {
      parts.push(part.subarray(0, pos), own);
    } else if (last) {
      parts.push(part.subarray(0, writeTail(part, pos, answer)));
      return parts;
    } else parts.push(part);
  }
  parts.push(...encodeRangeResponseTail(answer.more, answer.count));
  return parts;
}

/** Writes the `more` and `count` fields of a RangeResponse: at most 13 bytes. */
function writeTail(into: Buffer, pos: number, answer: RangeResponseBody): number {
  if (answer.more) {
    into[pos++] = 24;
    into[pos++] = 1;
  }
  if (answer.count !== 0) {
    into[pos++] = 32;
    pos = writeVarint(into, pos, answer.count);
  }
  return pos;
}
