/**
 * Finds the first rows of a sorted or filtered range without holding the whole range in memory.
 *
 * One scan keeps the best rows seen so far, which are the result unless some of them tie. etcd's sort is not stable, so
 * the order of ties depends on all other rows. In that case the sort keys of all rows are sorted, without the rows, and
 * the first rows are read again. A value is not read at all if the index shows that its row cannot be among the best.
 */
import { bytesToLatin1, compareBytes, copyBytes, equalBytes, latin1ToBytes } from '../../base/bytes.ts';
import { crc32c } from '../../base/crc32c.ts';
import { pdqsortIncrementally } from '../../base/pdqsort.ts';
import type { PausableSteps } from '../../base/slicing/time-slices.ts';
import { readRowKey } from '../mvcc/key-value.ts';
import type { KeyVersionInfo, RowPageSource, SelectedRows } from '../mvcc/types.ts';

/** A range of at most this many bytes is sorted as a whole. */
const smallRangeBytesMax = 64 * 1024;
/** Bytes of sort keys that the first scan records in case of a tie. Beyond that, a tie costs a second scan. */
const recordedBytesMax = 2 * 1024 * 1024;
/** The memory for a number in an array, and for a buffer without its content. */
const numberBytes = 8;
const bufferBytes = 200;

export type SortKey = number | Uint8Array;

export interface RowOrder {
  /** Returns undefined for a row that is filtered out. `position` increases with the row's key. */
  readonly sortKey: (kv: Uint8Array, position: number) => SortKey | undefined;
  readonly isDescending: boolean;
  /**
   * Whether the index's fields show that a row is filtered out, or does not precede `bound`. `sortKey` must then be
   * correct for a row that has only those fields.
   */
  readonly isExcluded?: (row: KeyVersionInfo, bound: SortKey | undefined) => boolean;
}

interface Candidate {
  readonly kv: Uint8Array;
  readonly by: SortKey;
}

export function precedes({ isDescending }: Pick<RowOrder, 'isDescending'>, a: SortKey, b: SortKey): boolean {
  const difference = typeof a === 'number' ? a - (b as number) : compareBytes(a, b as Uint8Array);
  return isDescending ? difference > 0 : difference < 0;
}

/** Returns the first `limit` rows in etcd's order, and one further row if there are more. `limit` may be Infinity. */
export function* selectFirstRows(
  readPages: RowPageSource,
  order: RowOrder,
  limit: number,
): PausableSteps<SelectedRows> {
  const best: Candidate[] = [];
  function* keepBest(): PausableSteps<void> {
    yield* pdqsortIncrementally(best, (a, b) => precedes(order, a.by, b.by));
    best.length = Math.min(best.length, limit + 1);
  }
  /** Once rows have been dropped, the sort key that a row must precede to be kept. */
  let bound: SortKey | undefined;
  let table: SortKeyTable | undefined = limit === Infinity ? undefined : new SortKeyTable();
  let count = 0;
  let bytes = 0;
  for (const page of readPages({ isUnwanted: (row) => order.isExcluded?.(row, bound) === true })) {
    if (count > 0 || page.length === 0) yield;
    const keys = page.map((kv) => {
      const by = order.sortKey(kv, count++);
      if (by !== undefined && (bound === undefined || precedes(order, by, bound))) best.push({ kv, by });
      bytes += kv.length;
      return by;
    });
    table?.addPage(page, keys);
    if (table !== undefined && table.bytes > recordedBytesMax) table = undefined;
    if (bytes > smallRangeBytesMax && best.length > 2 * limit) {
      yield* keepBest();
      bound = best.at(-1)?.by;
      // In a descending read, each further row often precedes all others. The next sort then takes linear time.
      best.reverse();
    }
  }
  yield* keepBest();
  const isTie = ({ by }: Candidate, i: number): boolean => i > 0 && !precedes(order, (best[i - 1] as Candidate).by, by);
  if (bound === undefined || !best.some(isTie)) return { kvs: best.map(({ kv }) => kv), count };
  best.length = 0;
  table ??= yield* scanSortKeys(readPages, order);
  return { kvs: yield* table.readFirstRows(readPages, order, limit + 1), count };
}

/** Like `selectFirstRows`, for descending keys without a filter. The result is the end of the range, so nothing is sorted. */
export function* selectLastRows(readPages: RowPageSource, limit: number): PausableSteps<SelectedRows> {
  const ring: Uint8Array[] = [];
  const size = limit + 1;
  let count = 0;
  for (const page of readPages()) {
    if (count > 0 || page.length === 0) yield;
    for (const kv of page) ring[count++ % size] = kv;
  }
  const older = ring.splice(count % size);
  return { kvs: older.concat(ring).reverse(), count };
}

function* scanSortKeys(readPages: RowPageSource, order: RowOrder): PausableSteps<SortKeyTable> {
  const table = new SortKeyTable();
  let position = 0;
  // No row precedes this bound, so rows are read only for their sort keys.
  const bound = order.isDescending ? Infinity : -Infinity;
  for (const page of readPages({ isUnwanted: (row) => order.isExcluded?.(row, bound) === true })) {
    table.addPage(
      page,
      page.map((kv) => order.sortKey(kv, position++)),
    );
    yield;
  }
  return table;
}

/** The sort keys of a range's rows, by their position in key order. */
class SortKeyTable {
  bytes = 0;
  readonly #keys: SortKey[] = [];
  /** The positions of the rows that pass the filter. */
  readonly #positions: number[] = [];
  /** Each page's first key in latin1, and its positions `[start, end)`. */
  readonly #pages: { readonly key: string; readonly start: number; readonly end: number }[] = [];
  /** Values by their checksum, so that equal ones are stored once. */
  readonly #values = new Map<number, Uint8Array>();

  addPage([first]: readonly Uint8Array[], keys: readonly (SortKey | undefined)[]): void {
    if (first === undefined) return;
    const start = this.#keys.length;
    const key = bytesToLatin1(readRowKey(first));
    this.#pages.push({ key, start, end: start + keys.length });
    for (const by of keys) {
      if (by !== undefined) this.#positions.push(this.#keys.length);
      this.#keys.push(typeof by === 'object' ? this.#intern(by) : (by ?? 0));
    }
    this.bytes += key.length + 2 * numberBytes * keys.length;
  }

  #intern(value: Uint8Array): Uint8Array {
    const checksum = crc32c(0, value);
    const known = this.#values.get(checksum);
    if (known !== undefined && equalBytes(known, value)) return known;
    const copy = copyBytes(value);
    this.#values.set(checksum, copy);
    this.bytes += bufferBytes + copy.length;
    return copy;
  }

  /** Sorts the table, and reads the pages that contain its first `count` rows. */
  *readFirstRows(readPages: RowPageSource, order: RowOrder, count: number): PausableSteps<Uint8Array[]> {
    const keys = this.#keys;
    yield* pdqsortIncrementally(
      this.#positions,
      (a, b) => keys[a] !== keys[b] && precedes(order, keys[a] as SortKey, keys[b] as SortKey),
    );
    const first = this.#positions.slice(0, count);
    const wanted = new Uint8Array(keys.length);
    for (const position of first) wanted[position] = 1;
    const rows = new Map<number, Uint8Array>();
    for (const { key, start, end } of this.#pages) {
      if (!wanted.subarray(start, end).includes(1)) continue;
      let position = start;
      for (const page of readPages({ from: latin1ToBytes(key) })) {
        for (const kv of page) {
          if (wanted[position] === 1) rows.set(position, kv);
          position++;
        }
        yield;
        if (position >= end) break;
      }
    }
    // A write transaction reads no rows from a corrupt page, and reports the error when it ends.
    return first.map((position) => rows.get(position)).filter((kv) => kv !== undefined);
  }
}
