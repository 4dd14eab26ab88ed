/**
 * A map from integers to values, for entries that are added and removed thousands of times per second.
 *
 * Under such churn, a `Map` often replaces its internal table, and in V8 each old table references the next one. Once
 * one of them reaches the old generation, all later tables and their former contents stay in memory until a full GC.
 * Minor GCs then copy megabytes of finished calls, and take 10 ms instead of 0.1. This class updates its arrays in
 * place.
 *
 * Uses open addressing with linear probing. A removal shifts the following entries back, so there are no tombstones.
 */
const bitsMin = 5;
/** Tables with fewer than 2^9 slots never shrink, since their number of entries fluctuates in every event loop turn. */
const shrinksFromBits = 9;

export class IntMap<T> {
  #bits = bitsMin;
  #keys = new Float64Array(1 << bitsMin);
  #values: (T | undefined)[] = new Array<T | undefined>(1 << bitsMin).fill(undefined);
  #size = 0;

  get size(): number {
    return this.#size;
  }

  /** @param key  an integer of up to 53 bits, not negative */
  get(key: number): T | undefined {
    return this.#values[this.#find(key)];
  }

  has(key: number): boolean {
    return this.get(key) !== undefined;
  }

  /** @param value  anything but undefined */
  set(key: number, value: T): void {
    let i = this.#find(key);
    if (this.#values[i] === undefined) {
      if (this.#size * 2 >= this.#values.length) {
        this.#resize(this.#bits + 1);
        i = this.#find(key);
      }
      this.#size++;
      this.#keys[i] = key;
    }
    this.#values[i] = value;
  }

  /** Returns false when the key did not exist. */
  delete(key: number): boolean {
    let hole = this.#find(key);
    const values = this.#values;
    if (values[hole] === undefined) return false;
    const keys = this.#keys;
    const mask = values.length - 1;
    for (let i = (hole + 1) & mask; values[i] !== undefined; i = (i + 1) & mask) {
      const home = this.#homeSlot(keys[i] as number);
      // Move the entry back into the gap, unless its home slot (the one that its key hashes to) lies after the gap.
      if (((i - home) & mask) < ((i - hole) & mask)) continue;
      keys[hole] = keys[i] as number;
      values[hole] = values[i];
      hole = i;
    }
    values[hole] = undefined;
    this.#size--;
    if (this.#bits >= shrinksFromBits && this.#size * 16 < values.length) this.#resize(this.#bits - 2);
    return true;
  }

  /**
   * Calls `show` for every value, in no particular order. The table must not be changed meanwhile.
   */
  forEach(show: (value: T) => void): void {
    for (const value of this.#values) if (value !== undefined) show(value);
  }

  /** A list of the values, sorted by key. */
  values(): T[] {
    const keys: number[] = [];
    for (let i = 0; i < this.#values.length; i++) if (this.#values[i] !== undefined) keys.push(this.#keys[i] as number);
    return keys.sort((a, b) => a - b).map((key) => this.get(key) as T);
  }

  clear(): void {
    this.#values.fill(undefined);
    this.#size = 0;
    this.#resize(bitsMin);
  }

  #homeSlot(key: number): number {
    return Math.imul((key | 0) ^ (key / 4294967296), 0x9e3779b1) >>> (32 - this.#bits);
  }

  /** Returns the slot that holds the key, or the empty slot where the key would be inserted. */
  #find(key: number): number {
    const values = this.#values;
    const mask = values.length - 1;
    let i = this.#homeSlot(key);
    while (values[i] !== undefined && this.#keys[i] !== key) i = (i + 1) & mask;
    return i;
  }

  #resize(bits: number): void {
    const keys = this.#keys;
    const values = this.#values;
    this.#bits = Math.max(bits, bitsMin);
    this.#keys = new Float64Array(1 << this.#bits);
    this.#values = new Array<T | undefined>(1 << this.#bits).fill(undefined);
    if (this.#size === 0) return;
    for (let i = 0; i < values.length; i++) {
      const value = values[i];
      if (value === undefined) continue;
      const at = this.#find(keys[i] as number);
      this.#keys[at] = keys[i] as number;
      this.#values[at] = value;
      // Clear the old array: if it is in V8's old generation, it would keep its values alive until a full GC.
      values[i] = undefined;
    }
  }
}
