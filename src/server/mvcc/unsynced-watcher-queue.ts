/**
 * Unsynced watchers that wait for a pass over the log, ordered by their next revision.
 *
 *     revisions   … 4000–4999   9000–9999   12000–12999          a bucket for each thousand that a watcher waits for
 *     watchers        a, b          c          d, e, f           the oldest end gives a and b first, the newest d, e and f
 *
 * After a restart hundreds of thousands of watchers wait at once, so the cost of adding, removing
 * and taking one does not depend on their number.
 */
import type { Watcher } from './watcher.ts';

/**
 * Waiting watchers are grouped into buckets of this many revisions. Watchers in the same bucket may always share a
 * catch-up scan.
 */
export const watcherBucketRevisions = 1000;

interface Bucket {
  readonly id: number;
  readonly watchers: Watcher[];
}

export class UnsyncedWatcherQueue {
  /** The non-empty buckets of waiting watchers, in ascending order of ID. */
  readonly #buckets: Bucket[] = [];
  #size = 0;

  get size(): number {
    return this.#size;
  }

  /** Adds a watcher. Its `nextRev` must not change until it is removed. */
  add(w: Watcher): void {
    const id = bucketOf(w);
    const at = this.#bucketIndex(id);
    let bucket = this.#buckets[at];
    if (bucket?.id !== id) {
      bucket = { id, watchers: [] };
      this.#buckets.splice(at, 0, bucket);
    }
    w.waitingAt = bucket.watchers.length;
    bucket.watchers.push(w);
    this.#size++;
  }

  /** Removes a watcher from the queue; does nothing if it is not queued. */
  delete(w: Watcher): void {
    if (w.waitingAt < 0) return;
    const at = this.#bucketIndex(bucketOf(w));
    const { watchers } = this.#buckets[at] as Bucket;
    const last = watchers.pop() as Watcher;
    if (last !== w) {
      watchers[w.waitingAt] = last;
      last.waitingAt = w.waitingAt;
    }
    w.waitingAt = -1;
    if (watchers.length === 0) this.#buckets.splice(at, 1);
    this.#size--;
  }

  /**
   * Returns a watcher that wants the oldest or newest revisions, without removing it; undefined if
   * none waits.
   */
  peek(end: 'oldest' | 'newest'): Watcher | undefined {
    return this.#buckets.at(end === 'oldest' ? 0 : -1)?.watchers.at(-1);
  }

  /** Index of the first bucket with this id or a greater one. */
  #bucketIndex(id: number): number {
    let low = 0;
    let high = this.#buckets.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if ((this.#buckets[middle] as Bucket).id < id) low = middle + 1;
      else high = middle;
    }
    return low;
  }
}

function bucketOf(w: Watcher): number {
  return Math.floor(w.nextRev / watcherBucketRevisions);
}
