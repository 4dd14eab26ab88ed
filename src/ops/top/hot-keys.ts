/** Finds the keys and prefixes that have recently changed most often, using bounded memory. */
import { bytesToLatin1 } from '../../base/bytes.ts';
import { argumentToBytes, bytesToArgument } from '../../base/text/quote.ts';
import { findStem, foldMark, isBranch, manySiblings, splitLevels } from '../../bulk/key-groups.ts';

/** Maximum number of distinct keys or prefixes that are counted in one interval; above this, rare ones are dropped. */
const namesMax = 10_000;
/** Names are truncated to this many bytes, since a key may be a megabyte long. */
const nameBytesMax = 256;
/** Maximum number of prefix levels that are counted for each key. */
const levelsMax = 8;
/** A prefix is not listed if a single key or prefix under it accounts for at least this fraction of its changes. */
const dominantShare = 0.8;

/**
 * Counts the most frequent names (Misra and Gries). When there are too many, the median count is subtracted from all,
 * and names that reach zero are dropped. So a count may be too low by at most `lost`.
 */
export class HeavyHitterCounter {
  counts = new Map<string, number>();
  lost = 0;
  readonly #max: number;

  constructor(max = namesMax) {
    this.#max = max;
  }

  add(name: string, times = 1): void {
    this.counts.set(name, (this.counts.get(name) ?? 0) + times);
    if (this.counts.size <= this.#max) return;
    const sorted = [...this.counts.values()].sort((a, b) => a - b);
    const middle = sorted[sorted.length >> 1] ?? 0;
    this.lost += middle;
    this.counts = new Map(
      [...this.counts].flatMap(([n, count]) => (count > middle ? [[n, count - middle] as const] : [])),
    );
  }
}

export interface HotKeyCount {
  readonly name: Uint8Array;
  readonly changes: number;
}

type Interval = Readonly<Record<'keys' | 'folders' | 'stems', HeavyHitterCounter>>;

/** Counts the changes of the last few intervals. */
export class HotKeyTracker {
  readonly #kept: number;
  readonly #isGrouped: boolean;
  #intervals: Interval[] = [newInterval()];

  /**
   * @param kept  the number of recent intervals whose counts are kept
   * @param isGrouped  whether prefixes are those of `key-groups.ts`, and not only those that end in a slash
   */
  constructor(kept: number, { isGrouped = false } = {}) {
    this.#kept = kept;
    this.#isGrouped = isGrouped;
  }

  changed(key: Uint8Array): void {
    const { keys, folders, stems } = this.#intervals[0] ?? newInterval();
    const name = bytesToLatin1(key.subarray(0, nameBytesMax));
    keys.add(name);
    const place = this.#isGrouped ? locateKey(name) : undefined;
    if (place?.stem !== undefined) stems.add(place.stem);
    const path = place?.folder ?? name;
    let level = 0;
    for (let at = path.indexOf('/', 1); at >= 0 && level < levelsMax; at = path.indexOf('/', at + 1), level++)
      folders.add(name.slice(0, at + 1));
  }

  next(): void {
    this.#intervals = [newInterval(), ...this.#intervals.slice(0, this.#kept - 1)];
  }

  keys(most: number): HotKeyCount[] {
    return hottest(this.#sum('keys'), most);
  }

  /**
   * Returns up to `most` prefixes with the most changes. Omits a prefix if most of its changes belong to a single key
   * or longer prefix under it.
   */
  folders(most: number): HotKeyCount[] {
    const sums = this.#sum('folders');
    const largest = new Map<string, number>();
    for (const [name, count] of [...sums, ...this.#sum('keys')]) {
      const above = name.slice(0, name.lastIndexOf('/', name.length - 2) + 1);
      largest.set(above, Math.max(largest.get(above) ?? 0, count));
    }
    const folders = [...sums].filter(([name, count]) => (largest.get(name) ?? 0) < count * dominantShare);
    return hottest(new Map([...folders, ...this.#listStems(sums)]), most);
  }

  /** The groups of siblings that say more than their folder, and more than their busiest key. */
  #listStems(folders: ReadonlyMap<string, number>): [string, number][] {
    if (!this.#isGrouped) return [];
    const largest = new Map<string | undefined, number>();
    for (const [name, count] of this.#sum('keys')) {
      const { stem } = locateKey(name);
      largest.set(stem, Math.max(largest.get(stem) ?? 0, count));
    }
    return [...this.#sum('stems')].filter(
      ([name, count]) =>
        count >= manySiblings &&
        (largest.get(name) ?? 0) < count * dominantShare &&
        count < (folders.get(locateKey(name).folder) ?? Infinity) * dominantShare,
    );
  }

  #sum(what: keyof Interval): Map<string, number> {
    const sums = new Map<string, number>();
    for (const interval of this.#intervals)
      for (const [name, count] of interval[what].counts) sums.set(name, (sums.get(name) ?? 0) + count);
    return sums;
  }
}

function newInterval(): Interval {
  return { keys: new HeavyHitterCounter(), folders: new HeavyHitterCounter(), stems: new HeavyHitterCounter() };
}

/** The folder of a key, and the name of its group of siblings. All three are in latin1. */
function locateKey(name: string): { readonly folder: string; readonly stem: string | undefined } {
  const levels = splitLevels(bytesToArgument(Buffer.from(name, 'latin1')));
  const stem = isBranch(levels.at(-1) ?? '') ? undefined : findStem(levels.pop() ?? '');
  const toLatin1 = (text: string): string => bytesToLatin1(argumentToBytes(text));
  const folder = toLatin1(levels.join(''));
  return { folder, stem: stem === undefined ? undefined : folder + toLatin1(stem + foldMark) };
}

function hottest(counts: ReadonlyMap<string, number>, most: number): HotKeyCount[] {
  const sorted = [...counts].sort(([a, x], [b, y]) => y - x || (a < b ? -1 : 1));
  return sorted.slice(0, most).map(([name, changes]) => ({ name: Buffer.from(name, 'latin1'), changes }));
}
