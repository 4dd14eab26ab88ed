/**
 * Tracks compacted (dead) rows that could not be marked in their segment's dead-row bitmap. Marking needs the row's
 * offset. In a rewritten segment, the offset is found by reading the file, which fails if that part of the file is
 * unreadable. The part may become readable again, so these rows are remembered by revision until a rewrite drops them.
 *
 * The set is no larger than the number of rows in unreadable parts of the segment. On a healthy disk, it is empty.
 */
export class UnmarkedDeadRows {
  /** Maps a revision to its insertion index. */
  readonly #order = new Map<string, number>();
  /** Main and sub revisions, alternating, in the order in which they were added. */
  readonly revisions: number[] = [];

  /** @param revisions  the initial revisions, as alternating main and sub values */
  constructor(revisions: readonly number[] = []) {
    for (let i = 0; i < revisions.length; i += 2) this.add(revisions[i] as number, revisions[i + 1] as number);
  }

  get count(): number {
    return this.#order.size;
  }

  /** @returns false if the row was already known */
  add(main: number, sub: number): boolean {
    const revision = `${main}.${sub}`;
    if (this.#order.has(revision)) return false;
    this.#order.set(revision, this.#order.size);
    this.revisions.push(main, sub);
    return true;
  }

  /** Whether the row is among the first `count` that were added. */
  has(main: number, sub: number, count: number): boolean {
    return (this.#order.get(`${main}.${sub}`) ?? Infinity) < count;
  }
}
