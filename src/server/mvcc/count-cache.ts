/**
 * Caches the counts of ranges at past revisions.
 *
 * A client that pages through a range at a fixed revision wants the total with each page, and each
 * page begins where the last one ended: the pages have the same end and revision, but different
 * starts. So for each revision and end, the counts of `[start, end)` for a few starts are kept. For
 * any other start, only the keys between it and its nearest neighbour are counted.
 *
 *     page 1: [a, z) at 7, 500 of 1,000,000     kept:  start = key 500 + \0, count 999,500
 *     page 2: starts exactly there              no key is counted
 *
 * What is visible at a revision does not change until the revision is compacted, so nothing else
 * invalidates an entry.
 */
import { latin1ToBytes, bytesToLatin1 } from '../../base/bytes.ts';

/**
 * Maximum number of paginated listings whose counts are cached. Beyond it, the least recently used listing is evicted
 * and has to count again.
 */
export const countCacheGroupsMax = 64;
/** Number of counts cached for each paginated listing: those of its most recent pages. */
export const countCacheStartsMax = 8;
/** Shorter ranges are not cached: counting them is cheaper than the cache. */
export const countCacheKeysMin = 1000;

interface CachedCount {
  readonly start: string;
  readonly count: number;
}

/** A cached key count for a range with the same end and revision, but possibly a different start key. */
export interface NearestCachedCount {
  readonly start: Uint8Array;
  readonly count: number;
  /** Whether the cached start key is equal to, below or above the requested one. */
  readonly side: 'same' | 'below' | 'above';
}

export class RangeCountCache {
  /** Counts below this value are not cached. */
  readonly keysMin: number;
  readonly #groups = new Map<string, CachedCount[]>();

  constructor(keysMin = countCacheKeysMin) {
    this.keysMin = keysMin;
  }

  /** Stores the number of keys in `[start, end)` that are visible at `rev`. */
  put(rev: number, start: Uint8Array, end: Uint8Array, count: number): void {
    if (count < this.keysMin) return;
    const id = groupId(rev, end);
    const marks = this.#groups.get(id) ?? [];
    this.#groups.delete(id);
    this.#groups.set(id, marks);
    const text = bytesToLatin1(start);
    const known = marks.findIndex((m) => m.start === text);
    if (known >= 0) marks.splice(known, 1);
    else if (marks.length === countCacheStartsMax) marks.shift();
    marks.push({ start: text, count });
    if (this.#groups.size > countCacheGroupsMax) {
      const oldest = this.#groups.keys().next();
      if (oldest.done !== true) this.#groups.delete(oldest.value);
    }
  }

  /** Finds the cached start nearest to `start`; one before it is preferred to one after it. */
  find(rev: number, start: Uint8Array, end: Uint8Array): NearestCachedCount | undefined {
    const marks = this.#groups.get(groupId(rev, end));
    if (marks === undefined) return undefined;
    const text = bytesToLatin1(start);
    let below: CachedCount | undefined;
    let above: CachedCount | undefined;
    for (const mark of marks) {
      if (mark.start === text) return { start, count: mark.count, side: 'same' };
      if (mark.start < text) {
        if (below === undefined || mark.start > below.start) below = mark;
      } else if (above === undefined || mark.start < above.start) above = mark;
    }
    const best = below ?? above;
    if (best === undefined) return undefined;
    return { start: latin1ToBytes(best.start), count: best.count, side: best === below ? 'below' : 'above' };
  }

  /** Removes counts at revisions below the new compacted revision. */
  compact(rev: number): void {
    for (const id of this.#groups.keys()) if (Number.parseInt(id, 10) < rev) this.#groups.delete(id);
  }

  clear(): void {
    this.#groups.clear();
  }
}

function groupId(rev: number, end: Uint8Array): string {
  return `${String(rev)}:${bytesToLatin1(end)}`;
}
