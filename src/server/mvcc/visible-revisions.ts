/**
 * The revisions of the rows up to `upTo` that are visible at `rev`. One pass over the index finds them several times
 * faster than a search for each row, whose keys come in no order.
 */
import { emptyBytes } from '../../base/bytes.ts';
import type { TimeSlice } from '../../base/slicing/time-slices.ts';
import type { Backend, Revision, VersionCursor } from '../../store/backend.ts';
import { versionBatchMax, VersionList } from '../../store/version-list.ts';

/** Maximum size of the hash table: 24 MiB, for 1.5 million keys. */
const slotsMax = 2 ** 21;
const slotsMin = 1024;
const loadMax = 0.75;
const allKeys = { key: emptyBytes, end: emptyBytes };

export class VisibleRevisions {
  readonly #upTo: number;
  readonly #list = new VersionList();
  /** Undefined once the pass has ended. */
  #cursor: VersionCursor | undefined;
  /** A hash table with linear probing. Main revision 0 marks a free slot. */
  readonly #mains: Float64Array;
  readonly #subs: Uint32Array;
  #freeSlots: number;

  constructor(backend: Pick<Backend, 'cursor' | 'countLatest'>, rev: number, upTo: number) {
    const wanted = Math.max(slotsMin, backend.countLatest(allKeys) / loadMax + 1);
    const slots = Math.min(slotsMax, 2 ** Math.ceil(Math.log2(wanted)));
    this.#upTo = upTo;
    this.#cursor = backend.cursor(allKeys, rev, { pauses: true });
    this.#mains = new Float64Array(slots);
    this.#subs = new Uint32Array(slots);
    this.#freeSlots = slots * loadMax;
  }

  /** Continues the pass, which ends early if the table is full. @returns true when it has ended */
  collect(budget: TimeSlice): boolean {
    const list = this.#list;
    while (this.#cursor !== undefined) {
      this.#cursor.fill(list, versionBatchMax);
      for (let i = 0; i < list.count; i++) this.#add(list.main[i] as number, list.sub[i] as number);
      const hasEnded = list.count < versionBatchMax && this.#cursor.isPaused !== true;
      if (hasEnded || this.#freeSlots < 0) this.#cursor = undefined;
      else if (budget.isOver()) return false;
    }
    return true;
  }

  /** Whether a row is visible; undefined if that is not known. */
  has({ main, sub }: Revision): boolean | undefined {
    if (main > this.#upTo) return undefined;
    if (this.#mains[this.#slotOf(main, sub)] !== 0) return true;
    return this.#freeSlots < 0 ? undefined : false;
  }

  #add(main: number, sub: number): void {
    if (main > this.#upTo || --this.#freeSlots < 0) return;
    const slot = this.#slotOf(main, sub);
    this.#mains[slot] = main;
    this.#subs[slot] = sub;
  }

  /** The slot that holds the revision, or else the free one in which it belongs. */
  #slotOf(main: number, sub: number): number {
    const mains = this.#mains;
    const mask = mains.length - 1;
    const hash = Math.imul(Math.imul(main, 0x9e3779b1) + sub, 0x85ebca6b);
    let slot = (hash ^ (hash >>> 15)) & mask;
    while (mains[slot] !== 0 && (mains[slot] !== main || this.#subs[slot] !== sub)) slot = (slot + 1) & mask;
    return slot;
  }
}
