/**
 * Reassembles fragmented watch responses. A server that is catching up sends 1000 revisions as one response of many
 * fragments, possibly a gigabyte in total, so each revision is passed on as soon as it is complete.
 */
export class WatchFragmentAssembler<T> {
  readonly #revisionOf: (item: T) => number;
  /** The items of a revision that may continue in the next fragment. */
  #partial: T[] = [];

  constructor(revisionOf: (item: T) => number) {
    this.#revisionOf = revisionOf;
  }

  /** The number of buffered items that belong to an incomplete revision. */
  get incomplete(): number {
    return this.#partial.length;
  }

  /**
   * Adds the items of one message, and returns the items of all complete revisions in order. Buffers the items of the
   * last revision if it may continue in the next fragment.
   * @param isContinued  whether further fragments follow
   */
  take(items: T[], isContinued: boolean): T[] {
    const before = this.#partial;
    if (!isContinued && before.length === 0) return items;
    const revisionAt = (list: readonly T[], index: number): number | undefined => {
      const item = list.at(index);
      return item && this.#revisionOf(item);
    };
    const last = revisionAt(items, -1);
    let end = items.length;
    if (isContinued) while (end > 0 && revisionAt(items, end - 1) === last) end--;
    if (end === 0 && (before.length === 0 || revisionAt(before, 0) === last)) {
      for (const item of items) before.push(item);
      return [];
    }
    this.#partial = items.slice(end);
    return [...before, ...items.slice(0, end)];
  }

  /** Discards the incomplete revision, which a reopened watch receives again from its start. */
  clear(): void {
    this.#partial = [];
  }
}
