/** A list for frequent insertion and removal, where a `Set` is inefficient (see int-map.ts). */
import { IntMap } from './int-map.ts';

export class HandleList<T> {
  readonly #table = new IntMap<T>();
  #next = 0;

  get size(): number {
    return this.#table.size;
  }

  /** @returns a handle for `delete` */
  add(item: T): number {
    const number = this.#next++;
    this.#table.set(number, item);
    return number;
  }

  /** Returns false when the element was already removed. */
  delete(number: number): boolean {
    return this.#table.delete(number);
  }

  /** A copy, in insertion order. */
  items(): T[] {
    return this.#table.values();
  }

  clear(): void {
    this.#table.clear();
  }
}
