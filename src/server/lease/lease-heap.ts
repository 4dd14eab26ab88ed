/**
 * A binary heap of leases, ordered by the time at which each has to be checked. Each item stores
 * its index, so it can be moved or removed in O(log n).
 */
import { invariant } from '../../base/invariant.ts';

export interface LeaseHeapItem {
  /** When the lease must next be checked, monotonic ms. Change it only through `LeaseHeap.set`. */
  wakeAt: number;
  /** Index in the heap; −1 when it is not in the heap. */
  heapIndex: number;
}

export class LeaseHeap<T extends LeaseHeapItem> {
  readonly #items: T[] = [];

  /** The item that is due first. */
  peek(): T | undefined {
    return this.#items[0];
  }

  /** Adds an item, or moves one that is in the heap. */
  set(item: T, wakeAt: number): void {
    item.wakeAt = wakeAt;
    if (item.heapIndex < 0) {
      item.heapIndex = this.#items.length;
      this.#items.push(item);
      this.#siftUp(item);
    } else {
      invariant(this.#items[item.heapIndex] === item, 'an item is moved within the heap that holds it');
      this.#siftUp(item);
      this.#siftDown(item);
    }
  }

  remove(item: T): void {
    const at = item.heapIndex;
    if (at < 0) return;
    invariant(this.#items[at] === item, 'an item is removed from the heap that holds it');
    item.heapIndex = -1;
    const last = this.#items.pop() as T;
    if (last === item) return;
    this.#items[at] = last;
    last.heapIndex = at;
    this.#siftUp(last);
    this.#siftDown(last);
  }

  #siftUp(item: T): void {
    const items = this.#items;
    let at = item.heapIndex;
    while (at > 0) {
      const parentAt = (at - 1) >>> 1;
      const parent = items[parentAt] as T;
      if (parent.wakeAt <= item.wakeAt) break;
      items[at] = parent;
      parent.heapIndex = at;
      at = parentAt;
    }
    items[at] = item;
    item.heapIndex = at;
  }

  #siftDown(item: T): void {
    const items = this.#items;
    const n = items.length;
    let at = item.heapIndex;
    for (;;) {
      let childAt = 2 * at + 1;
      if (childAt >= n) break;
      if (childAt + 1 < n && (items[childAt + 1] as T).wakeAt < (items[childAt] as T).wakeAt) childAt++;
      const child = items[childAt] as T;
      if (item.wakeAt <= child.wakeAt) break;
      items[at] = child;
      child.heapIndex = at;
      at = childAt;
    }
    items[at] = item;
    item.heapIndex = at;
  }
}
