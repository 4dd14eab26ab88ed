/** Remembers recently reset streams, since frames for them may still be in flight. */

/** Number of ids that are remembered; newer ones replace them. */
const recentIdsMax = 1024;

export class RecentStreamIds {
  /**
   * The remembered stream ids. Each id maps to a fixed slot, and consecutive ids map to different ones. 0 marks an
   * empty slot.
   */
  #ids: Int32Array | undefined;

  add(id: number): void {
    this.#ids ??= new Int32Array(recentIdsMax);
    this.#ids[slotIndex(id)] = id;
  }

  has(id: number): boolean {
    return this.#ids !== undefined && this.#ids[slotIndex(id)] === id;
  }

  /** Returns false when the id was not there. */
  delete(id: number): boolean {
    if (!this.has(id)) return false;
    (this.#ids as Int32Array)[slotIndex(id)] = 0;
    return true;
  }
}

/** The stream ids of one peer are either all odd or all even, so halve the id to use every slot. */
function slotIndex(id: number): number {
  return (id >>> 1) % recentIdsMax;
}
