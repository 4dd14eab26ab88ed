/**
 * Lists all leases, sorted by expiry, in steps, since there may be millions. Leases are granted,
 * renewed and revoked meanwhile; the list contains those that existed when it was begun.
 *
 * It uses a merge sort that begins with short runs. Leases that are already in order, such as those
 * granted one after the other with the same TTL, are only copied.
 */
import type { CooperativeTask } from '../../base/slicing/cooperative-scheduler.ts';

export interface ListedLease {
  /** The lease's sequence number, which increases with each grant, and so follows the order of the lease map. */
  readonly number: number;
  readonly endsAt: number;
  /** A counter that orders leases with equal `endsAt` by their last grant or renewal. */
  readonly turn: number;
}

/** Number of leases processed between yields: about 0.1 ms. */
const leasesPerStep = 2048;
/** Length of the runs that are sorted by insertion. */
const runLength = 16;

export class SortedLeaseLister<T extends ListedLease> {
  readonly #leases: Iterator<T>;
  readonly #lastNumber: number;
  readonly #current: (lease: T) => T;
  readonly #found: T[] = [];
  readonly #ends: Float64Array;
  readonly #turns: Float64Array;
  /** The sequence number of the last lease that was read. */
  #reached = -1;

  /**
   * @param lastNumber  the sequence number of the newest lease
   * @param current  brings a lease's expiry time up to date
   */
  constructor(leases: ReadonlyMap<unknown, T>, lastNumber: number, current: (lease: T) => T) {
    this.#leases = leases.values();
    this.#lastNumber = lastNumber;
    this.#current = current;
    this.#ends = new Float64Array(leases.size);
    this.#turns = new Float64Array(leases.size);
  }

  /** Call this before a lease is removed from the map, so that a listing in progress still includes it. */
  revoked(lease: T): void {
    if (lease.number > this.#reached && lease.number <= this.#lastNumber) this.#take(lease);
  }

  *steps(done: (sorted: readonly T[]) => void): CooperativeTask {
    for (let n = 1; ; n++) {
      const { value: lease, done: atEnd } = this.#leases.next() as IteratorResult<T, undefined>;
      if (atEnd === true || lease.number > this.#lastNumber) break;
      this.#reached = lease.number;
      this.#take(lease);
      if (n % leasesPerStep === 0) yield;
    }
    this.#reached = Infinity;
    const found = this.#found;
    const ends = this.#ends;
    const turns = this.#turns;
    const order = yield* mergeSort(found.length, (a, b) => {
      const difference = (ends[a] as number) - (ends[b] as number);
      return difference > 0 || (!(difference < 0) && (turns[a] as number) > (turns[b] as number));
    });
    const sorted: T[] = [];
    for (let i = 0; i < order.length; i++) {
      sorted.push(found[order[i] as number] as T);
      if (i % leasesPerStep === leasesPerStep - 1) yield;
    }
    done(sorted);
  }

  #take(lease: T): void {
    const { endsAt, turn } = this.#current(lease);
    this.#ends[this.#found.length] = endsAt;
    this.#turns[this.#found.length] = turn;
    this.#found.push(lease);
  }
}

/** Stable sort of the indexes 0 … count − 1. */
function* mergeSort(
  count: number,
  isBehind: (a: number, b: number) => boolean,
): Generator<undefined, Uint32Array, undefined> {
  let from = new Uint32Array(count);
  let to = new Uint32Array(count);
  for (let i = 0; i < count; i++) {
    let at = i;
    for (; at % runLength !== 0 && isBehind(from[at - 1] as number, i); at--) from[at] = from[at - 1] as number;
    from[at] = i;
    if (i % leasesPerStep === leasesPerStep - 1) yield;
  }
  for (let length = runLength; length < count; length *= 2) {
    for (let start = 0; start < count; start += 2 * length) {
      const middle = Math.min(start + length, count);
      const end = Math.min(middle + length, count);
      if (middle === end || !isBehind(from[middle - 1] as number, from[middle] as number)) {
        to.set(from.subarray(start, end), start);
        if ((start / length) % leasesPerStep === 0 || end - start > leasesPerStep) yield;
        continue;
      }
      for (let left = start, right = middle, at = start; at < end; at++) {
        const takesRight = left === middle || (right < end && isBehind(from[left] as number, from[right] as number));
        to[at] = from[takesRight ? right++ : left++] as number;
        if (at % leasesPerStep === leasesPerStep - 1) yield;
      }
    }
    [from, to] = [to, from];
  }
  return from;
}
