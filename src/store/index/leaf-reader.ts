/**
 * Reads the cells of a key tree in order, from copies of its leaves. The position therefore survives other page store
 * operations, and several trees can be read at once. It is invalid once the tree has changed.
 */
import { LeafCellView } from './cell.ts';
import {
  indexCellFlag,
  cellCountOffset,
  inlineKeyLengthOffset,
  leafCellHeaderBytes,
  indexPageBytes,
  indexPageHeaderBytes,
  prefixLengthOffset,
  sharedKeyInlineBytes,
  cellSlotBytes,
  subRevisionSentinel,
} from './page-format.ts';
import type { IndexBTree } from './tree.ts';

/**
 * The number of versions of one key that the reader steps over before it searches the tree instead. A search costs
 * about as much as ten steps.
 */
const stepsMax = 10;
/**
 * Common prefixes are measured only up to this length, since that many key bytes are always stored inline in the cell.
 */
const commonMax = sharedKeyInlineBytes;

export class IndexLeafReader extends LeafCellView {
  /** Index of this tree among the trees being merged; the newest is 0. */
  readonly age: number;
  #tree: IndexBTree | undefined;
  #index = 0;
  #count = 0;
  /** The path to the current leaf, used to find the next leaf. */
  readonly #path = new Int32Array(32);
  #depth = 0;
  #prefix = 0;
  /**
   * Length of the prefix that the key shares with the previous key of this tree; −1 = unknown. `compareTo` sets it to
   * the length shared with the compared key.
   */
  common = -1;
  /**
   * The length of the prefix that this reader's key shares with the preceding reader's key, when the readers of all
   * trees are sorted by key.
   */
  shared = 0;
  /** Whether the preceding reader in key order is at the same key. */
  isTied = false;
  /** Whether all cells of the leaf lie in the range that is read; undefined = not known. */
  #isLeafInside: boolean | undefined;
  /** Whether there are no more cells. */
  isAtEnd = true;

  constructor(age: number) {
    super();
    this.age = age;
    this.bytes = Buffer.allocUnsafeSlow(indexPageBytes);
    this.view = new DataView(this.bytes.buffer, this.bytes.byteOffset, indexPageBytes);
  }

  /**
   * Goes to the first cell at or after (key, main, sub) in cell order. @returns false when there is
   * none
   */
  seek(tree: IndexBTree, key: Uint8Array, main: number, sub: number): boolean {
    this.#tree = tree;
    return this.#enterLeaf(tree, tree.seek(key, main, sub));
  }

  /** Goes to the next cell. */
  step(): boolean {
    if (this.#index + 1 < this.#count) {
      const { cell } = this;
      this.#index++;
      this.#pointAtCell();
      if (this.flags & indexCellFlag.newest) this.common = this.#commonPrefixLength(this, cell, this.#prefix);
      return true;
    }
    const tree = this.#currentTree;
    return this.#enterLeaf(tree, tree.seekLeafAfter(this.#path, this.#depth));
  }

  /**
   * Whether the current key sorts before `end`. The result is cached per leaf, so the caller must pass the same `end`
   * until the next `seek`.
   */
  isInside(end: Uint8Array): boolean {
    if (this.#isLeafInside === undefined) {
      const { cell } = this;
      this.cell = this.view.getUint16(indexPageHeaderBytes + cellSlotBytes * (this.#count - 1), true);
      this.#isLeafInside = this.compareKey(end) < 0;
      this.cell = cell;
    }
    return this.#isLeafInside || this.compareKey(end) < 0;
  }

  /** Goes from any version of a key to the newest version of the next key in this tree. */
  nextKey(): boolean {
    for (let i = 0; i < stepsMax; i++) {
      if (!this.step()) return false;
      if (this.flags & indexCellFlag.newest) return true;
    }
    return this.#seekAfter(0, 0);
  }

  /**
   * Goes to the newest version of the current key at or before a revision. @returns false when this
   * tree has none: the position is then at the next key, or at the end
   */
  toRevision(rev: number): boolean {
    if (this.main <= rev) return true;
    for (let i = 0; i < stepsMax; i++) {
      if (!this.step() || this.flags & indexCellFlag.newest) return false;
      if (this.main <= rev) return true;
    }
    return this.#seekAfter(rev + 1, 0) && (this.flags & indexCellFlag.newest) === 0;
  }

  /**
   * Compares the keys of two cells, which have the first `from` bytes in common: negative, 0 or
   * positive.
   */
  compareTo(other: IndexLeafReader, from: number): number {
    const isLong = ((this.flags | other.flags) & indexCellFlag.longKey) !== 0;
    this.common = this.#commonPrefixLength(other, other.cell, from);
    if (isLong && this.common === commonMax) return this.compareKey(other.key());
    const [a, b] = [this.bytes, other.bytes];
    const [k, l] = [this.cell + leafCellHeaderBytes, other.cell + leafCellHeaderBytes];
    const n = this.view.getUint16(this.cell + inlineKeyLengthOffset, true);
    const m = other.view.getUint16(other.cell + inlineKeyLengthOffset, true);
    const both = n < m ? n : m;
    let i = this.common;
    while (i < both && a[k + i] === b[l + i]) i++;
    return i < both ? (a[k + i] as number) - (b[l + i] as number) : n - m;
  }

  compareKey(key: Uint8Array): number {
    return this.#currentTree.compareKeyOf(this, key);
  }

  /** A copy of the cell's key. */
  key(): Buffer {
    return this.#currentTree.keyOf(this);
  }

  /** Copies the key into `into`, which must be long enough. */
  copyKey(into: Buffer): void {
    const from = this.cell + leafCellHeaderBytes;
    if (this.flags & indexCellFlag.longKey) this.key().copy(into);
    else this.bytes.copy(into, 0, from, from + this.keyBytes);
  }

  get #currentTree(): IndexBTree {
    return this.#tree as IndexBTree;
  }

  /** Goes to the first cell after this revision of the current key. */
  #seekAfter(main: number, sub: number): boolean {
    return sub > 0
      ? this.seek(this.#currentTree, this.key(), main, sub - 1)
      : this.seek(this.#currentTree, this.key(), main - 1, subRevisionSentinel);
  }

  /**
   * Copies the tree's current leaf and moves to the tree's position in it. The last argument is false if the tree is
   * past its last cell.
   */
  #enterLeaf(tree: IndexBTree, isThere: boolean): boolean {
    this.isAtEnd = !isThere;
    if (!isThere) return false;
    tree.copyLeaf(this.bytes);
    this.#depth = tree.savePath(this.#path);
    this.#index = tree.index;
    this.#count = this.view.getUint16(cellCountOffset, true);
    this.#prefix = this.view.getUint32(prefixLengthOffset, true);
    this.common = -1;
    this.#isLeafInside = undefined;
    this.#pointAtCell();
    return true;
  }

  /** Number of leading bytes that the key has in common with that of another cell; at least `from`. */
  #commonPrefixLength({ bytes, view }: IndexLeafReader, cell: number, from: number): number {
    const b = this.bytes;
    const k = this.cell + leafCellHeaderBytes;
    const l = cell + leafCellHeaderBytes;
    const n = this.view.getUint16(this.cell + inlineKeyLengthOffset, true);
    const m = view.getUint16(cell + inlineKeyLengthOffset, true);
    const max = Math.min(n, m, commonMax);
    let i = from;
    while (i < max && b[k + i] === bytes[l + i]) i++;
    return i < max ? i : max;
  }

  #pointAtCell(): void {
    this.cell = this.view.getUint16(indexPageHeaderBytes + cellSlotBytes * this.#index, true);
  }
}
