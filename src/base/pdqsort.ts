/**
 * Pattern-defeating quicksort (Orson Peters), with the constants and steps of Go's `sort.Sort`. The sort is not stable:
 * the order of equal elements depends on the exact steps, so these must match Go's to return the same order as etcd.
 *
 * Runs of up to 12 elements use insertion sort. For longer ones, a pivot is chosen. If the run looked sorted, a few
 * insertions are tried. If the pivot equals the element before the run, all equal elements are separated; otherwise the
 * run is partitioned, and both parts are sorted. After a bad partition, three elements are swapped; after too many,
 * heapsort finishes the run, so the worst case is n·log n.
 *
 * A million elements take a second, so the algorithm is a generator that can be spread over several turns of the event
 * loop.
 */
import { runStepsToCompletion, type PausableSteps } from './slicing/time-slices.ts';

/** Runs up to this length are sorted by insertion. */
const insertionMax = 12;
/** From this length on the pivot is the median of medians. */
const nintherMin = 50;
/** If choosing a pivot takes this many swaps, the run is assumed to be in descending order. */
const swapsDescending = 12;
/** Maximum number of insertions to repair a nearly sorted run. */
const repairsMax = 5;
/** Runs shorter than this are not repaired by insertions, even if they are nearly sorted. */
const repairMin = 50;
/** Comparisons between two yields; this many take about 0.1 ms. */
const comparisonsPerStep = 4096;

type Steps<T = void> = PausableSteps<T>;

/** Sorts the list synchronously. */
export function pdqsort<T>(list: T[], less: (a: T, b: T) => boolean): void {
  runStepsToCompletion(pdqsortIncrementally(list, less));
}

/** Sorts the list, and yields where a pause is possible. The list must not be changed meanwhile. */
export function pdqsortIncrementally<T>(list: T[], less: (a: T, b: T) => boolean): Steps {
  return new Sorter(list, less).sort(0, list.length, bitLength(list.length));
}

const bitLength = (n: number): number => 32 - Math.clz32(n);

interface Pivot {
  readonly at: number;
  readonly hint: 'ascending' | 'descending' | 'unknown';
}

class Sorter<T> {
  readonly #list: T[];
  readonly #less: (a: T, b: T) => boolean;
  /** Number of swaps in the current choice of a pivot. */
  #swaps = 0;
  /** Comparisons since the last pause. */
  #compared = 0;

  constructor(list: T[], less: (a: T, b: T) => boolean) {
    this.#list = list;
    this.#less = less;
  }

  #before(i: number, j: number): boolean {
    this.#compared++;
    return this.#less(this.#list[i] as T, this.#list[j] as T);
  }

  /** Whether enough comparisons were made to yield. If so, restarts the count. */
  #shouldPause(): boolean {
    if (this.#compared < comparisonsPerStep) return false;
    this.#compared = 0;
    return true;
  }

  #swap(i: number, j: number): void {
    const list = this.#list;
    const kept = list[i] as T;
    list[i] = list[j] as T;
    list[j] = kept;
  }

  /** Sorts `[from, to)`. `limit`: number of bad partitions before heapsort is used. */
  *sort(from: number, to: number, limit: number): Steps {
    let balanced = true;
    let partitioned = true;
    for (;;) {
      const length = to - from;
      if (length <= insertionMax) return this.#insertion(from, to);
      if (limit === 0) return yield* this.#heap(from, to);
      if (!balanced) {
        this.#breakPatterns(from, to);
        limit--;
      }
      let { at, hint } = this.#pivot(from, to);
      if (hint === 'descending') {
        this.#reverse(from, to);
        at = to - 1 - (at - from);
        hint = 'ascending';
      }
      if (balanced && partitioned && hint === 'ascending' && (yield* this.#repair(from, to))) return;
      if (from > 0 && !this.#before(from - 1, at)) {
        from = yield* this.#partitionEqual(from, to, at);
        continue;
      }
      const { middle, already } = yield* this.#partition(from, to, at);
      partitioned = already;
      const left = middle - from;
      const right = to - middle;
      const least = length >> 3;
      if (left < right) {
        balanced = left >= least;
        yield* this.sort(from, middle, limit);
        from = middle + 1;
      } else {
        balanced = right >= least;
        yield* this.sort(middle + 1, to, limit);
        to = middle;
      }
    }
  }

  #insertion(from: number, to: number): void {
    for (let i = from + 1; i < to; i++) for (let j = i; j > from && this.#before(j, j - 1); j--) this.#swap(j, j - 1);
  }

  *#heap(from: number, to: number): Steps {
    const length = to - from;
    for (let i = (length - 1) >> 1; i >= 0; i--) {
      this.#siftDown(i, length, from);
      if (this.#shouldPause()) yield;
    }
    for (let i = length - 1; i >= 0; i--) {
      this.#swap(from, from + i);
      this.#siftDown(0, i, from);
      if (this.#shouldPause()) yield;
    }
  }

  #siftDown(root: number, end: number, from: number): void {
    for (;;) {
      let child = 2 * root + 1;
      if (child >= end) return;
      if (child + 1 < end && this.#before(from + child, from + child + 1)) child++;
      if (!this.#before(from + root, from + child)) return;
      this.#swap(from + root, from + child);
      root = child;
    }
  }

  /** Moves elements less than the pivot to `[from, middle)`, and the others after them. */
  *#partition(from: number, to: number, pivot: number): Steps<{ readonly middle: number; readonly already: boolean }> {
    this.#swap(from, pivot);
    let i = from + 1;
    let j = to - 1;
    for (let already = true; ; already = false) {
      for (; i <= j && this.#before(i, from); i++) if (this.#shouldPause()) yield;
      for (; i <= j && !this.#before(j, from); j--) if (this.#shouldPause()) yield;
      if (i > j) {
        this.#swap(j, from);
        return { middle: j, already };
      }
      this.#swap(i++, j--);
      if (this.#shouldPause()) yield;
    }
  }

  /**
   * Moves elements equal to the pivot to the front; returns the position of the first greater one.
   */
  *#partitionEqual(from: number, to: number, pivot: number): Steps<number> {
    this.#swap(from, pivot);
    let i = from + 1;
    let j = to - 1;
    for (;;) {
      for (; i <= j && !this.#before(from, i); i++) if (this.#shouldPause()) yield;
      for (; i <= j && this.#before(from, j); j--) if (this.#shouldPause()) yield;
      if (i > j) return i;
      this.#swap(i++, j--);
      if (this.#shouldPause()) yield;
    }
  }

  /** Tries to sort a nearly sorted run; returns whether it succeeded. */
  *#repair(from: number, to: number): Steps<boolean> {
    let i = from + 1;
    for (let n = 0; n < repairsMax; n++) {
      for (; i < to && !this.#before(i, i - 1); i++) if (this.#shouldPause()) yield;
      if (i === to) return true;
      if (to - from < repairMin) return false;
      this.#swap(i, i - 1);
      if (i - from >= 2) for (let j = i - 1; j >= 1 && this.#before(j, j - 1); j--) this.#swap(j, j - 1);
      if (to - i >= 2) for (let j = i + 1; j < to && this.#before(j, j - 1); j++) this.#swap(j, j - 1);
    }
    return false;
  }

  /**
   * Breaks up patterns that cause bad partitions by swapping three elements near the middle. The swap positions depend
   * only on the length.
   */
  #breakPatterns(from: number, to: number): void {
    const length = to - from;
    if (length < 8) return;
    let random = BigInt(length);
    const mask = 2 ** bitLength(length) - 1;
    const middle = from + (length >> 2) * 2;
    for (let i = 0; i < 3; i++) {
      random ^= BigInt.asUintN(64, random << 13n);
      random ^= random >> 7n;
      random ^= BigInt.asUintN(64, random << 17n);
      let other = Number(random & BigInt(mask));
      if (other >= length) other -= length;
      this.#swap(middle - 1 + i, from + other);
    }
  }

  #pivot(from: number, to: number): Pivot {
    const length = to - from;
    const quarter = length >> 2;
    this.#swaps = 0;
    let i = from + quarter;
    let j = from + quarter * 2;
    let k = from + quarter * 3;
    if (length >= 8) {
      if (length >= nintherMin) {
        i = this.#median(i - 1, i, i + 1);
        j = this.#median(j - 1, j, j + 1);
        k = this.#median(k - 1, k, k + 1);
      }
      j = this.#median(i, j, k);
    }
    return {
      at: j,
      hint: this.#swaps === 0 ? 'ascending' : this.#swaps === swapsDescending ? 'descending' : 'unknown',
    };
  }

  /** The position of the median of three elements. */
  #median(a: number, b: number, c: number): number {
    if (this.#before(b, a)) {
      this.#swaps++;
      [a, b] = [b, a];
    }
    if (this.#before(c, b)) {
      this.#swaps++;
      [b, c] = [c, b];
    }
    if (this.#before(b, a)) {
      this.#swaps++;
      [a, b] = [b, a];
    }
    return b;
  }

  #reverse(from: number, to: number): void {
    for (let i = from, j = to - 1; i < j; i++, j--) this.#swap(i, j);
  }
}
