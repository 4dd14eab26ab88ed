/**
 * Merges the cells of several key trees into one sequence: keys ascending, and the newest version of each key first.
 * The trees are ordered newest first: for each key, the versions in a tree are newer than those in the trees after it.
 *
 * Worked example, three trees:
 *
 *   newest    (a, 9) (c, 8)          (a, 9) ─ (a, 5) ─ (b, 4) ─ (b, 2) ─ (c, 8) ─ (c, 1)
 *             (a, 5) (b, 4)
 *   oldest    (b, 2) (c, 1)
 */
import { indexCellFlag } from './page-format.ts';
import { IndexLeafReader } from './leaf-reader.ts';
import type { IndexBTree } from './tree.ts';

/** The number of keys that a search may still examine. Set to −1 when the search stops because none are left. */
export interface KeyScanBudget {
  left: number;
}

export class MergedCellCursor {
  /** One leaf reader per tree, reused across searches. */
  readonly #readers: IndexLeafReader[] = [];
  /** The readers that are not exhausted, sorted by key; for equal keys, newest tree first. */
  readonly #order: IndexLeafReader[] = [];
  /** The number of trees that contain the current key. Their readers come first in `#order`. */
  #ties = 0;
  /** Whether the cursor has just arrived at a key, rather than stepped to an older version of the same key. */
  isFirst = false;

  /** Goes to the first cell at or after (key, main, sub). @returns false when there is none */
  seek(trees: readonly IndexBTree[], key: Uint8Array, main: number, sub: number): boolean {
    this.#order.length = 0;
    this.#ties = 0;
    for (const [age, tree] of trees.entries()) {
      const reader = (this.#readers[age] ??= new IndexLeafReader(age));
      if (!reader.seek(tree, key, main, sub)) continue;
      this.#order.unshift(reader);
      this.#sink(reader);
    }
    return this.#beginKey();
  }

  /** The reader at the current cell. Only valid after a call that has returned true. */
  get current(): IndexLeafReader {
    return this.#order[0] as IndexLeafReader;
  }
  /** The reader of the oldest tree that still has unread versions of the current key. */
  get oldest(): IndexLeafReader {
    return this.#order[this.#ties - 1] as IndexLeafReader;
  }

  /** Goes to the next cell. */
  step(): boolean {
    const reader = this.current;
    this.isFirst = false;
    if (reader.step() && (reader.flags & indexCellFlag.newest) === 0) return true;
    this.#leaveKey(reader);
    return this.#ties > 0 || this.#beginKey();
  }

  /** Goes to the first cell of the next key. */
  nextKey(): boolean {
    while (this.#ties > 0) {
      const reader = this.current;
      reader.nextKey();
      this.#leaveKey(reader);
    }
    return this.#beginKey();
  }

  /**
   * Advances to the version visible at a revision, of the current key or of the next key that has one. Only valid at
   * the first cell of a key.
   *
   * @param looks  limits the number of keys examined. When it is used up, the result is false and the position is at
   * the next key
   * @returns false if there is no such version before `end` (empty = unbounded), which must stay the same until the
   * next `seek`
   */
  toVisible(rev: number, end: Uint8Array, looks: KeyScanBudget): boolean {
    for (let reader = this.#order[0]; reader !== undefined; reader = this.#order[0]) {
      if (end.length > 0 && !reader.isInside(end)) return false;
      if (looks.left-- === 0) return false;
      if (reader.main > rev && !this.#toRevision(rev)) this.#beginKey();
      else if ((this.current.flags & indexCellFlag.tombstone) === 0) return true;
      else this.nextKey();
    }
    return false;
  }

  /** @returns false when the current key has no version at or before the revision */
  #toRevision(rev: number): boolean {
    while (this.#ties > 0) {
      const reader = this.current;
      if (reader.toRevision(rev)) return true;
      this.#leaveKey(reader);
    }
    return false;
  }

  /** Re-sorts `#order` after its first reader has moved past the current key. */
  #leaveKey(reader: IndexLeafReader): void {
    this.#ties--;
    if (reader.isAtEnd) this.#order.shift();
    else this.#sink(reader);
  }

  /**
   * Moves the first reader to its sorted position, after the readers that are at the current key.
   *
   * Most comparisons need not read the keys. Let `a` be less than `b` and `c`. If `b` shares a longer prefix with `a`
   * than `c` does, `b` is less than `c`; if a shorter one, it is greater.
   */
  #sink(reader: IndexLeafReader): void {
    const order = this.#order;
    /** The length of the prefix that this reader's key shares with the key before it in `order`; −1 = unknown. */
    let { common } = reader;
    let isTied = false;
    let at = 0;
    for (; at + 1 < order.length; at++) {
      const next = order[at + 1] as IndexLeafReader;
      if (at < this.#ties) {
        if (common < 0) {
          reader.compareTo(next, 0);
          common = reader.common;
        }
      } else if (common > next.shared) {
        next.isTied = false;
        break;
      } else if (common < 0 || common === next.shared) {
        const d = reader.compareTo(next, Math.max(0, common));
        if (d < 0 || (d === 0 && reader.age < next.age)) {
          next.shared = reader.common;
          next.isTied = d === 0;
          break;
        }
        common = reader.common;
        isTied = d === 0;
      } else isTied = false;
      order[at] = next;
    }
    order[at] = reader;
    reader.shared = common;
    reader.isTied = isTied;
  }

  #beginKey(): boolean {
    const order = this.#order;
    this.isFirst = order.length > 0;
    this.#ties = 0;
    if (!this.isFirst) return false;
    do this.#ties++;
    while (order[this.#ties]?.isTied === true);
    return true;
  }
}
