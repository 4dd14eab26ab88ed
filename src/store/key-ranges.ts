/** The ranges of keys in requests, and a set of such ranges. */
import { emptyBytes, isUnboundedRangeEnd } from '../base/bytes.ts';
import type { KeyRange } from './backend.ts';

/**
 * Converts a request's `range_end` for the store: undefined for a single key, empty for no upper
 * bound.
 */
export function toStoreRangeEnd(rangeEnd: Uint8Array): Uint8Array | undefined {
  return rangeEnd.length === 0 ? undefined : isUnboundedRangeEnd(rangeEnd) ? emptyBytes : rangeEnd;
}

export const singleKeyRange = (key: Uint8Array): KeyRange => ({ key, end: undefined });
/** All keys from `key` on. */
export const openEndedKeyRange = (key: Uint8Array): KeyRange => ({ key, end: emptyBytes });

export function toStoreKeyRange(key: Uint8Array, rangeEnd: Uint8Array): KeyRange {
  return { key, end: toStoreRangeEnd(rangeEnd) };
}

/** Converts a watch request's `key` and `range_end` to a key range. An empty `key` means the lowest possible key. */
export function toWatchKeyRange(key: Uint8Array, rangeEnd: Uint8Array): KeyRange {
  return toStoreKeyRange(key.length === 0 ? lowestKey : key, rangeEnd);
}
const lowestKey = new Uint8Array(1);

/**
 * A set of half-open ranges `[start, end)`, with keys as latin1 strings, which compare like their
 * bytes. Ranges are merged when they are added, so they are sorted, disjoint and not empty.
 */
export class KeyRangeSet {
  readonly #starts: string[] = [];
  readonly #ends: string[] = [];

  /** Adds a range. Ignores an empty or inverted one, since it contains no key. */
  add(start: string, end: string): void {
    if (start >= end) return;
    const starts = this.#starts;
    const ends = this.#ends;
    // The ranges from `first` to `last` overlap or adjoin the new one.
    const first = lowerBound(ends, start);
    let last = first;
    while (last < starts.length && (starts[last] as string) <= end) last++;
    if (first < last) {
      if ((starts[first] as string) < start) start = starts[first] as string;
      if ((ends[last - 1] as string) > end) end = ends[last - 1] as string;
    }
    starts.splice(first, last - first, start);
    ends.splice(first, last - first, end);
  }

  /** Removes the keys of a range. */
  delete(start: string, end: string): void {
    if (start >= end) return;
    // Afterwards, one range contains all of these keys.
    this.add(start, end);
    const at = lowerBound(this.#ends, end);
    const [[first = start], [last = end]] = [this.#starts.splice(at, 1), this.#ends.splice(at, 1)];
    this.add(first, start);
    this.add(end, last);
  }

  addAll(other: KeyRangeSet): void {
    for (let i = 0; i < other.#starts.length; i++) this.add(other.#starts[i] as string, other.#ends[i] as string);
  }

  has(key: string): boolean {
    return this.endAt(key) !== undefined;
  }

  /** Whether one of the merged ranges contains all of `[start, end)`. An empty range is treated as its start key. */
  covers(start: string, end: string): boolean {
    const held = this.endAt(start);
    return held !== undefined && end <= held;
  }

  /** The end of the range that contains the key; undefined if there is none. */
  endAt(key: string): string | undefined {
    // Only the first range that ends after the key can contain it.
    let lo = 0;
    let hi = this.#ends.length;
    while (lo < hi) {
      const mid = (lo + hi) >>> 1;
      if ((this.#ends[mid] as string) > key) hi = mid;
      else lo = mid + 1;
    }
    return lo < this.#starts.length && (this.#starts[lo] as string) <= key ? this.#ends[lo] : undefined;
  }
}

/** Index of the first string that is not lower than `at`. */
function lowerBound(sorted: readonly string[], at: string): number {
  let lo = 0;
  let hi = sorted.length;
  while (lo < hi) {
    const mid = (lo + hi) >>> 1;
    if ((sorted[mid] as string) < at) lo = mid + 1;
    else hi = mid;
  }
  return lo;
}
