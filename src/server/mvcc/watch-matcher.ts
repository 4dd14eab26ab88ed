/**
 * Finds the watchers of a key. Watchers of single keys are kept in a map, and watchers of ranges in an interval tree.
 */
import { IntervalTree, type KeyInterval } from './interval-tree.ts';
import { ShardedKeyMap } from './sharded-key-map.ts';

export interface WatchedKeyRange extends KeyInterval {
  /** Whether the item watches only the key `keyText`; `endText` is then ignored. */
  readonly single: boolean;
}

export class WatchMatcher<T extends WatchedKeyRange> {
  /** Watchers of single keys, by key. Most keys have only one watcher, which is stored directly instead of in a set. */
  readonly #keys = new ShardedKeyMap<T | Set<T>>();
  readonly #ranges = new IntervalTree<T>();
  #size = 0;

  get size(): number {
    return this.#size;
  }

  /** Adds an item, which must not be present. */
  add(item: T): void {
    this.#size++;
    if (!item.single) {
      this.#ranges.add(item);
      return;
    }
    const existing = this.#keys.get(item.keyText);
    if (existing === undefined) this.#keys.set(item.keyText, item);
    else if (existing instanceof Set) existing.add(item);
    else this.#keys.set(item.keyText, new Set([existing, item]));
  }

  /** Removes an item, which must be present. */
  delete(item: T): void {
    this.#size--;
    if (!item.single) {
      this.#ranges.delete(item);
      return;
    }
    const existing = this.#keys.get(item.keyText);
    if (existing instanceof Set) {
      existing.delete(item);
      if (existing.size === 0) this.#keys.delete(item.keyText);
    } else this.#keys.delete(item.keyText);
  }

  /** Whether `key` has a watcher. */
  has(key: string): boolean {
    return this.#keys.get(key) !== undefined || this.#ranges.has(key);
  }

  /** Replaces the content of `out` by the watchers of `key`. */
  find(key: string, out: T[]): void {
    out.length = 0;
    const watchers = this.#keys.get(key);
    if (watchers !== undefined) {
      if (watchers instanceof Set) for (const item of watchers) out.push(item);
      else out.push(watchers);
    }
    if (!this.#ranges.empty) this.#ranges.find(key, out);
  }
}
