/**
 * Dead rows of a rewritten segment that have no mark. A mark needs the row's offset, which in such a
 * segment is found by reading it, and that part could not be read when the row died. It may be readable
 * again later, so these rows are known by their revisions until a rewrite drops them.
 *
 * There are at most as many as the segment has rows in unreadable places; on a healthy disk, none.
 */
export class UnmarkedDeadRows {
  /** By revision: the number of rows that were added before it. */
  readonly #order = new Map<string, number>();
  /** Main and sub revisions, alternating, in the order in which they were added. */
  readonly revisions: number[] = [];

  /** @param revisions  as in the field of that name */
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
