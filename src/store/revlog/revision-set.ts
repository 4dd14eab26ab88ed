/**
 * A set of revisions that takes 8 bytes per element, plus one bit per main revision in the covered range. A lookup
 * after insertions sorts the elements again.
 */

/** The set is stored in groups of this many consecutive main revisions, which differ only in their low 16 bits. */
const groupMains = 0x10000;
const two32 = 4294967296;
const countMin = 64;

interface Group {
  /** One bit per main revision, set if the group contains a revision with that main part. */
  readonly mains: Uint8Array;
  /** The elements. Each packs the low 16 bits of the main revision and the sub revision into one number. */
  values: Float64Array;
  count: number;
  isSorted: boolean;
}

export class RevisionSet {
  readonly #groups = new Map<number, Group>();
  /** The group that was used last. */
  #last: Group | undefined;
  #lastNumber = -1;

  add(main: number, sub: number): void {
    const number = Math.floor(main / groupMains);
    let group = this.#groupOf(number);
    if (group === undefined) {
      group = { mains: new Uint8Array(groupMains / 8), values: new Float64Array(countMin), count: 0, isSorted: true };
      this.#groups.set(number, group);
      this.#last = group;
    }
    if (group.count === group.values.length) {
      const values = new Float64Array(group.count * 2);
      values.set(group.values);
      group.values = values;
    }
    const low = main % groupMains;
    group.mains[low >>> 3] = (group.mains[low >>> 3] as number) | (1 << (low & 7));
    group.values[group.count++] = low * two32 + sub;
    group.isSorted = false;
  }

  has(main: number, sub: number): boolean {
    const group = this.#groupOf(Math.floor(main / groupMains));
    const low = main % groupMains;
    if (group === undefined || ((group.mains[low >>> 3] as number) & (1 << (low & 7))) === 0) return false;
    if (!group.isSorted) {
      group.values.subarray(0, group.count).sort();
      group.isSorted = true;
    }
    const { values } = group;
    const wanted = low * two32 + sub;
    let lo = 0;
    let hi = group.count;
    while (lo < hi) {
      const mid = (lo + hi) >>> 1;
      if ((values[mid] as number) < wanted) lo = mid + 1;
      else hi = mid;
    }
    return lo < group.count && values[lo] === wanted;
  }

  #groupOf(number: number): Group | undefined {
    if (number !== this.#lastNumber) {
      this.#last = this.#groups.get(number);
      this.#lastNumber = number;
    }
    return this.#last;
  }
}
