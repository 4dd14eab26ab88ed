/**
 * A B+tree in an `IndexPageStore`. Its entries, called cells, are ordered by (key, revision) and have a small payload.
 * Every branch cell contains the number of live keys below it. `page-format.ts` describes cells and pages. The tree is
 * used by one thread, without locks. It is also a cursor: the base class's fields describe the current cell. Every
 * public call starts a new page store operation, which may evict pages, so those fields are valid only until the next
 * operation.
 *
 * Worked example, versions of key `a` written at revisions 5 and 9, key `b` at 7:
 *
 *   (a, 9, newest) (a, 5) (b, 7, newest)
 *
 * `seek(a, ∞)` stops at (a, 9): the newest. `seek(a, 6)` stops at (a, 5): what was visible at 6. A
 * cell without `newest` belongs to the same key as the cell before it, because the newest version
 * of a key is never removed while older ones exist.
 */
import { emptyBytes } from '../../base/bytes.ts';
import { invariant } from '../../base/invariant.ts';
import { LeafCellView } from './cell.ts';
import {
  branchCellHeaderBytes,
  indexCellFlag,
  cellAreaOffset,
  childPageOffset,
  cellCountOffset,
  deadBytesOffset,
  inlineKeyLengthOffset,
  inlineKeyBytesMax,
  leafCellHeaderBytes,
  liveCountOffset,
  mainRevHighOffset,
  mainRevLowOffset,
  indexPageBytes,
  indexPageHeaderBytes,
  indexPageType,
  payloadLengthOffset,
  prefixLengthOffset,
  mainRevisionSentinel,
  cellSlotBytes,
  subRevOffset,
  subRevisionSentinel,
  pageTypeOffset,
} from './page-format.ts';
import { cacheFrameOffset, cacheFrameChunk, type IndexPageStore } from './page-store.ts';
import type { BucketValueVisitor } from '../backend.ts';
import { readOverflow, shareOverflow, freeOverflow } from './overflow-pages.ts';
import {
  encodeLeafCell,
  encodeBranchCell,
  cellKey,
  compareCellKey,
  compareRevision,
  liveKeyDelta,
  keyOverflowPage,
  leafSize,
  branchSize,
} from './cell-codec.ts';
import {
  cellAt,
  usedBytes,
  tryInsertCell,
  compactPage,
  removeCell,
  removeCells,
  splitIndex,
  moveCells,
  sharedFrom,
  keyHead,
  setHeads,
  moveBytes,
} from './slotted-page.ts';
import { verifyTree, verifyOverflowOwners } from './verify-tree.ts';

/** The maximum tree depth. With at least two cells per page, 48 levels hold 2^48 cells. */
const depthMax = 48;
/**
 * A page that uses fewer than `sparsePageBytes` is merged with a neighbour, provided that the two together use at most
 * `mergedBytesMax`.
 */
const sparsePageBytes = 1024;
const mergedBytesMax = 3072;
/** Keys shorter than this many bytes are compared in a loop, which is faster than a native call. */
const shortCompare = 48;

export class IndexBTree extends LeafCellView {
  readonly #store: IndexPageStore;
  #root: number;
  /** Incremented by each insertion and removal, which make earlier positions invalid. */
  mutations = 0;

  // The position found by the last seek.
  readonly #pathPage = new Int32Array(depthMax);
  readonly #pathIndex = new Int32Array(depthMax);
  #depth = 0;
  leaf = 0;
  index = 0;
  #count = 0;
  #base = 0;
  /** The value of `mutations` at the last seek, which shows whether the tree has changed since. */
  #positionMutations = -1;
  /**
   * Whether the last seek searched for a key's newest version. If not, and it stopped at the first cell of a page, its
   * position cannot be reused to insert a newer version: that version may belong at the end of the previous page.
   */
  #fromNewest = false;
  /** Whether the path still leads from the root to `leaf`. */
  #hasPath = false;

  /**
   * Caches the last comparison with a long key: the key's first overflow page, and the result. All versions of a key
   * share their overflow pages, so the result applies to each of them.
   */
  #comparedChain = 0;
  #comparedOrder = 0;

  readonly #scratch = Buffer.allocUnsafeSlow(2048);

  constructor(store: IndexPageStore, root: number) {
    super();
    this.#store = store;
    store.beginOp();
    this.#root = root === 0 ? store.allocate(indexPageType.leaf) : root;
  }

  get root(): number {
    return this.#root;
  }

  /**
   * Seeks to the first cell at or after (key, main, sub) in cell order. Returns false if there is none; the position is
   * then after the last cell.
   */
  seek(key: Uint8Array, main: number, sub: number): boolean {
    this.#descend(key, main, sub);
    return this.index < this.#count ? true : this.#nextLeaf();
  }

  /** Like `seek`, but first tries the current leaf. That is faster if the keys come in order. */
  seekNear(key: Uint8Array, main: number, sub: number): boolean {
    if (this.#hasPath) {
      this.#descend(key, main, sub, this.leaf, this.#depth);
      // At either end of the leaf, the target may belong to another one.
      if (this.index > 0 && this.index < this.#count) return true;
    }
    return this.seek(key, main, sub);
  }

  /** Goes to the position after the last cell of the tree. */
  seekLast(): void {
    this.#fromNewest = this.#hasPath = false;
    const store = this.#store;
    store.beginOp();
    let id = this.#root;
    for (this.#depth = 0; ; this.#depth++) {
      const f = store.fetch(id);
      const v = store.views[cacheFrameChunk(f)] as DataView;
      const base = cacheFrameOffset(f);
      if ((store.chunks[cacheFrameChunk(f)] as Buffer)[base + pageTypeOffset] === indexPageType.leaf) break;
      const last = v.getUint16(base + cellCountOffset, true) - 1;
      this.#pathPage[this.#depth] = id;
      this.#pathIndex[this.#depth] = last;
      id = v.getUint32(cellAt(v, base, last) + childPageOffset, true);
    }
    this.#enterLeaf(id);
    this.index = this.#count;
  }

  /** Goes to the next cell. Only valid if nothing has changed since the position was found. */
  step(): boolean {
    if (++this.index < this.#count) {
      this.#pointAtCell();
      return true;
    }
    this.#store.beginOp();
    for (let i = 0; i < this.#depth; i++) this.#store.fetch(this.#pathPage[i] as number);
    return this.#nextLeaf();
  }

  /** Goes to the previous cell. Only valid if nothing has changed since the position was found. */
  stepBack(): boolean {
    this.#fromNewest = false;
    if (this.index > 0) {
      this.index--;
      this.#pointAtCell();
      return true;
    }
    return this.#previousLeaf();
  }

  /**
   * Moves the cursor back to an earlier position, and reloads that page if it was evicted. The tree must not have
   * changed since the position was found.
   */
  resume(leaf: number, index: number): void {
    this.#hasPath &&= leaf === this.leaf;
    this.#positionMutations = -1;
    this.#store.beginOp();
    this.#enterLeaf(leaf);
    this.index = index;
    this.#pointAtCell();
  }

  /**
   * Saves the root-to-leaf path of the last seek in `into`, so that several cursors can share the tree.
   * @returns the depth of the path
   */
  savePath(into: Int32Array): number {
    for (let i = 0; i < this.#depth; i++) {
      into[2 * i] = this.#pathPage[i] as number;
      into[2 * i + 1] = this.#pathIndex[i] as number;
    }
    return this.#depth;
  }

  restorePath(from: Int32Array, depth: number): void {
    this.#hasPath = false;
    for (let i = 0; i < depth; i++) {
      this.#pathPage[i] = from[2 * i] as number;
      this.#pathIndex[i] = from[2 * i + 1] as number;
    }
    this.#depth = depth;
  }

  /**
   * Goes to the first cell of the next leaf, starting from a path saved by `savePath`. The tree must not have changed
   * since the path was saved.
   * @returns false if there is no next leaf
   */
  seekLeafAfter(path: Int32Array, depth: number): boolean {
    this.#positionMutations = -1;
    this.restorePath(path, depth);
    this.#store.beginOp();
    for (let i = 0; i < depth; i++) this.#store.fetch(this.#pathPage[i] as number);
    return this.#nextLeaf();
  }

  /** Copies the key of the cell into `into`, which must be long enough. */
  copyKey(into: Buffer): void {
    const c = this.cell;
    const inline = this.view.getUint16(c + inlineKeyLengthOffset, true);
    if (this.flags & indexCellFlag.longKey) {
      const at = c + leafCellHeaderBytes + inline;
      readOverflow(this.#store, this.view.getUint32(at + 4, true), this.view.getUint32(at, true)).copy(into);
    } else if (inline <= shortCompare) {
      const b = this.bytes;
      for (let i = 0; i < inline; i++) into[i] = b[c + leafCellHeaderBytes + i] as number;
    } else this.bytes.copy(into, 0, c + leafCellHeaderBytes, c + leafCellHeaderBytes + inline);
  }
  /** Returns a copy of the cell's key. */
  key(): Buffer {
    const out = Buffer.allocUnsafe(this.keyBytes);
    this.copyKey(out);
    return out;
  }
  /** Returns a copy of the payload, short or long. */
  value(): Buffer {
    const at = this.payload;
    if (this.flags & indexCellFlag.longPayload)
      return readOverflow(this.#store, this.view.getUint32(at + 4, true), this.view.getUint32(at, true));
    const out = Buffer.allocUnsafe(this.payloadBytes);
    if (out.length <= shortCompare) for (let i = 0; i < out.length; i++) out[i] = this.bytes[at + i] as number;
    else this.bytes.copy(out, 0, at, at + out.length);
    return out;
  }
  /** Passes the current cell's payload to `show`. The payload is copied only if it is stored in overflow pages. */
  visitValue(show: BucketValueVisitor): void {
    const at = this.payload;
    if ((this.flags & indexCellFlag.longPayload) === 0) {
      show(this.bytes, at, at + this.payloadBytes);
      return;
    }
    const value = this.value();
    show(value, 0, value.length);
  }
  /** Compares the cell's key with another one: negative, 0 or positive. */
  compareKey(key: Uint8Array): number {
    return compareCellKey(this.#store, this.bytes, this.view, this.cell, leafCellHeaderBytes, key);
  }

  /** Copies the current leaf. */
  copyLeaf(into: Buffer): void {
    this.bytes.copy(into, 0, this.#base, this.#base + indexPageBytes);
  }
  /** Returns a copy of the key of a cell in a copied leaf. */
  keyOf({ bytes, view, cell }: LeafCellView): Buffer {
    return cellKey(this.#store, bytes, view, cell, leafCellHeaderBytes);
  }
  /** Compares the key of a cell in a copied leaf with another one. */
  compareKeyOf({ bytes, view, cell }: LeafCellView, key: Uint8Array): number {
    return compareCellKey(this.#store, bytes, view, cell, leafCellHeaderBytes, key);
  }

  /** False if the current cell is certainly the oldest version of its key. Reads no other page. */
  get mayHaveOlderVersion(): boolean {
    if (this.index + 1 >= this.#count) return true;
    return ((this.bytes[cellAt(this.view, this.#base, this.index + 1)] as number) & indexCellFlag.newest) === 0;
  }

  /** Whether all keys of the current leaf are less than `key`. */
  leafIsBefore(key: Uint8Array): boolean {
    const last = cellAt(this.view, this.#base, this.#count - 1);
    return compareCellKey(this.#store, this.bytes, this.view, last, leafCellHeaderBytes, key) < 0;
  }

  /**
   * Sets the flags of the current cell. `delta` is the resulting change in the number of live keys.
   */
  setFlags(flags: number, delta: number): void {
    this.#touchLeaf();
    this.bytes[this.cell] = flags;
    if (delta !== 0) this.#addCount(delta);
  }

  /**
   * Shortens the current cell's payload by `bytes`. The cell's page must already be marked as dirty, and the payload
   * must not be in overflow pages.
   */
  shortenPayload(bytes: number): void {
    const v = this.view;
    const c = this.cell;
    v.setUint16(c + payloadLengthOffset, v.getUint16(c + payloadLengthOffset, true) - bytes, true);
    v.setUint16(this.#base + deadBytesOffset, v.getUint16(this.#base + deadBytesOffset, true) + bytes, true);
  }

  /**
   * Tries to reuse the position of the last `seek` for inserting a new version of `key`. A put first looks up its key,
   * so this saves a second descent.
   * @returns false if the tree is not positioned at the key's newest version
   */
  reuseSeekForInsert(key: Uint8Array, main: number, sub: number): boolean {
    if (
      this.#positionMutations !== this.mutations ||
      this.index >= this.#count ||
      (this.index === 0 && !this.#fromNewest)
    )
      return false;
    const store = this.#store;
    store.beginOp();
    for (let i = 0; i < this.#depth; i++) store.fetch(this.#pathPage[i] as number);
    this.#enterLeaf(this.leaf);
    this.#pointAtCell();
    if ((this.flags & indexCellFlag.newest) === 0 || this.compareKey(key) !== 0) return false;
    return this.main < main || (this.main === main && this.sub < sub);
  }

  /**
   * Moves to the position at which `insertHere` will insert (key, main, sub).
   * @returns true if the leaf already has a cell at that position, false if the position is at the leaf's end
   */
  seekInsert(key: Uint8Array, main: number, sub: number): boolean {
    this.#descend(key, main, sub);
    return this.index < this.#count;
  }

  /**
   * Inserts a cell at the position that `seekInsert` found for the same key and revision. A payload longer than 512
   * bytes goes to overflow pages.
   * @param delta  the resulting change in the page's number of live keys. It must include the effect of any change to a
   * neighbouring cell's flags that has not been counted yet
   */
  insertHere(
    key: Uint8Array,
    main: number,
    sub: number,
    flags: number,
    payload: Uint8Array,
    payloadLength: number,
    delta: number,
  ): void {
    this.mutations++;
    const chain = key.length > inlineKeyBytesMax ? this.#neighboursChain(key) : 0;
    const size = encodeLeafCell(this.#store, this.#scratch, key, main, sub, flags, payload, payloadLength, chain);
    this.#touchLeaf();
    if (delta !== 0) this.#addCount(delta);
    if (!tryInsertCell(this.bytes, this.view, this.#base, this.index, this.#scratch, size)) this.#splitLeaf(size, key);
  }

  /** Inserts a cell after all others; its key must be the greatest. Pages are filled completely. */
  insertLast(
    key: Uint8Array,
    main: number,
    sub: number,
    flags: number,
    payload: Uint8Array,
    payloadLength: number,
  ): void {
    this.seekLast();
    if (this.index > 0) {
      this.cell = cellAt(this.view, this.#base, this.index - 1);
      const d = this.compareKey(key);
      const behind = d < 0 || (d === 0 && compareRevision(this.view, this.cell, main, sub) < 0);
      invariant(behind, 'what is entered last comes after all others', { main, sub });
    }
    this.insertHere(key, main, sub, flags, payload, payloadLength, liveKeyDelta(flags));
  }

  insert(key: Uint8Array, main: number, sub: number, flags: number, payload: Uint8Array): void {
    this.seekInsert(key, main, sub);
    this.insertHere(key, main, sub, flags, payload, payload.length, liveKeyDelta(flags));
  }

  /** Removes the current cell. The position is invalid afterwards. */
  removeHere(): void {
    this.mutations++;
    this.#touchLeaf();
    const flags = this.flags;
    const c = this.cell;
    const size = leafSize(this.bytes, this.view, c);
    if (flags & indexCellFlag.longKey) {
      const at = c + leafCellHeaderBytes + this.view.getUint16(c + inlineKeyLengthOffset, true);
      freeOverflow(this.#store, this.view.getUint32(at + 4, true));
    }
    if (flags & indexCellFlag.longPayload) freeOverflow(this.#store, this.view.getUint32(this.payload + 4, true));
    removeCell(this.bytes, this.view, this.#base, this.index, size);
    if (liveKeyDelta(flags) !== 0) this.#addCount(-liveKeyDelta(flags));
    this.#shrink();
  }

  // Methods that move cells from one tree to another, for merging trees.

  /** A copy of the greatest key; undefined if the tree is empty. */
  lastKey(): Buffer | undefined {
    this.seekLast();
    return this.stepBack() ? this.key() : undefined;
  }

  /**
   * Appends encoded cells, whose keys must be the greatest in the tree. This tree takes ownership of their overflow
   * pages.
   *
   * @param cells  encoded cells, concatenated
   * @param sizes  sizes of the first `count` cells
   */
  appendCells(cells: Buffer, sizes: ArrayLike<number>, count: number): void {
    this.mutations++;
    this.seekLast();
    for (let i = 0, at = 0; ;) {
      const placed = this.#fillLeaf(cells, at, sizes, i, count);
      for (const end = i + placed; i < end; i++) at += sizes[i] as number;
      if (i === count) return;
      // The next cell does not fit in this leaf, so start a new leaf with it.
      const size = sizes[i++] as number;
      moveBytes(cells, at, this.#scratch, 0, size);
      at += size;
      const live = liveKeyDelta(this.#scratch[0] as number);
      if (live !== 0) this.#addCount(live);
      this.#splitLeaf(size, emptyBytes);
      this.seekLast();
    }
  }

  /**
   * Appends cells to the current leaf as long as they fit.
   *
   * @param at  offset of the first cell
   * @param from  index of the first cell
   * @param to  index after the last cell
   * @returns the number of cells copied
   */
  #fillLeaf(cells: Buffer, at: number, sizes: ArrayLike<number>, from: number, to: number): number {
    this.#touchLeaf();
    const [b, v, base] = [this.bytes, this.view, this.#base];
    if (v.getUint16(base + deadBytesOffset, true) > 0) compactPage(b, v, base);
    const upper = v.getUint16(base + cellAreaOffset, true);
    let slots = indexPageHeaderBytes + cellSlotBytes * this.#count;
    let i = from;
    let bytes = 0;
    for (; i < to; i++, slots += cellSlotBytes) {
      const size = sizes[i] as number;
      if (slots + cellSlotBytes + bytes + size > upper) break;
      bytes += size;
    }
    if (i === from) return 0;
    const lower = upper - bytes;
    cells.copy(b, base + lower, at, at + bytes);
    /** The amount by which the appended cells change the number of live keys. */
    let live = 0;
    for (let k = from, cell = lower; k < i; cell += sizes[k++] as number) {
      live += liveKeyDelta(b[base + cell] as number);
      v.setUint16(base + indexPageHeaderBytes + cellSlotBytes * this.#count++, cell, true);
    }
    v.setUint16(base + cellCountOffset, this.#count, true);
    v.setUint16(base + cellAreaOffset, lower, true);
    setHeads(b, v, base);
    if (live !== 0) this.#addCount(live);
    this.index = this.#count;
    return i - from;
  }

  /**
   * Removes the given number of cells from the start of the tree, after they were moved to another tree. Their overflow
   * pages are not freed, since the other tree owns them now.
   */
  removeFirst(cells: number): void {
    for (let left = cells; left > 0;) {
      this.mutations++;
      this.#descend(emptyBytes, mainRevisionSentinel, subRevisionSentinel);
      this.#touchLeaf();
      const v = this.view;
      const base = this.#base;
      const n = Math.min(left, this.#count);
      invariant(n > 0, 'a tree has the cells that are taken from it', { left });
      let live = 0;
      let size = 0;
      for (let i = 0; i < n; i++) {
        const c = cellAt(v, base, i);
        live += liveKeyDelta(this.bytes[c] as number);
        size += leafSize(this.bytes, v, c);
      }
      removeCells(this.bytes, v, base, 0, n, size);
      if (live !== 0) this.#addCount(-live);
      this.#shrink();
      left -= n;
    }
  }

  /**
   * Updates reference counts after a cell with a long key has switched from the overflow pages `former` to `shared`.
   * Both hold the same key; the switch lets all versions of the key share one copy.
   */
  exchangeKeyPages({ former, shared }: { readonly former: number; readonly shared: number }): void {
    this.#store.beginOp();
    const isShared = shareOverflow(this.#store, shared);
    invariant(isShared, 'the overflow pages of a key can be shared', { shared });
    freeOverflow(this.#store, former);
  }

  get isEmpty(): boolean {
    this.#store.beginOp();
    const f = this.#store.fetch(this.#root);
    // A branch has children, and only the root can be an empty leaf.
    return (
      (this.#store.views[cacheFrameChunk(f)] as DataView).getUint16(cacheFrameOffset(f) + cellCountOffset, true) === 0
    );
  }

  /** Frees the root page of an empty tree. The tree must not be used afterwards. */
  drop(): void {
    invariant(this.isEmpty, 'only an empty tree is dropped', { root: this.#root });
    this.#store.free(this.#root);
  }

  /** Number of live keys before `key`, modulo 2^32. O(log n). */
  rank(key: Uint8Array): number {
    this.#descend(key, mainRevisionSentinel, subRevisionSentinel);
    let sum = 0;
    for (let level = 0; level < this.#depth; level++) {
      const f = this.#store.fetch(this.#pathPage[level] as number);
      const v = this.#store.views[cacheFrameChunk(f)] as DataView;
      const base = cacheFrameOffset(f);
      for (let i = this.#pathIndex[level] as number; i-- > 0;)
        sum += v.getUint32(cellAt(v, base, i) + liveCountOffset, true);
    }
    const f = this.#store.fetch(this.leaf);
    const b = this.#store.chunks[cacheFrameChunk(f)] as Buffer;
    const v = this.#store.views[cacheFrameChunk(f)] as DataView;
    const base = cacheFrameOffset(f);
    for (let i = 0; i < this.index; i++) sum += liveKeyDelta(b[cellAt(v, base, i)] as number);
    return sum;
  }

  /** Number of live keys in the whole tree, modulo 2^32. */
  total(): number {
    this.#store.beginOp();
    return this.#countPage(this.#root);
  }

  /** Checks the whole tree; see `verifyTree`. */
  verify(each?: () => void, owners?: Map<number, number>): number {
    return verifyTree(this.#store, this, each, owners);
  }

  /** Checks the reference counts that `verify` has collected in `owners`. */
  verifyOwners(owners: ReadonlyMap<number, number>): void {
    verifyOverflowOwners(this.#store, owners);
  }

  /**
   * Descends to the leaf for (key, main, sub), and to the first cell at or after that target.
   *
   * If both bounds of a subtree share a prefix with the target key, all keys in the subtree have that prefix.
   * Comparisons skip it, so keys with long common prefixes cost no more than others.
   * @param from, fromDepth  the page of the current path at which to begin
   */
  #descend(key: Uint8Array, main: number, sub: number, from = this.#root, fromDepth = 0): void {
    this.#hasPath = false;
    const store = this.#store;
    store.beginOp();
    const n = key.length;
    this.#comparedChain = 0;
    let id = from;
    let depth = fromDepth;
    let same = 0;
    let sameLo = 0;
    let sameHi = 0;
    for (;;) {
      const f = store.fetch(id);
      const b = store.chunks[cacheFrameChunk(f)] as Buffer;
      const v = store.views[cacheFrameChunk(f)] as DataView;
      const base = cacheFrameOffset(f);
      const count = v.getUint16(base + cellCountOffset, true);
      const leaf = b[base + pageTypeOffset] === indexPageType.leaf;
      const header = leaf ? leafCellHeaderBytes : branchCellHeaderBytes;
      // In a leaf, find the first cell that is not lower than the target; in a branch, the first
      // cell that is greater, since the child before it contains the target. The first child has no
      // lower bound.
      let lo = leaf ? 0 : 1;
      let hi = count;
      if (lo < hi) {
        const prefix = v.getUint32(base + prefixLengthOffset, true);
        let i = same;
        if (i < prefix) {
          const k = base + v.getUint16(base + indexPageHeaderBytes + cellSlotBytes * lo, true) + header;
          const m = prefix < n ? prefix : n;
          while (i < m && b[k + i] === key[i]) i++;
          // The target differs from the page's common prefix, so it is before or after all of the
          // page's keys.
          if (i < prefix) {
            if (i < n && (b[k + i] as number) < (key[i] as number)) lo = count;
            else hi = lo;
          }
        }
        // For long keys, only the inline bytes are compared here, of both the target key and the cell.
        const head = keyHead(key, prefix, n < inlineKeyBytesMax ? n : inlineKeyBytesMax);
        while (lo < hi) {
          const mid = (lo + hi) >>> 1;
          const slot = base + indexPageHeaderBytes + cellSlotBytes * mid;
          const cellHead = v.getUint32(slot + 2, true);
          let d: number;
          if (cellHead !== head) d = cellHead < head ? -1 : 1;
          else d = this.#compareFrom(b, v, base + v.getUint16(slot, true), header, prefix, key, main, sub);
          if (d < 0 || (d === 0 && !leaf)) lo = mid + 1;
          else hi = mid;
        }
        // If the separator keys on both sides of the child share a prefix with the target, so do all keys in the
        // child's subtree.
        if (!leaf) {
          const left = lo > 1 ? sharedFrom(b, v, base, lo - 1, header, key, same) : sameLo;
          const right = lo < count ? sharedFrom(b, v, base, lo, header, key, same) : sameHi;
          sameLo = left;
          sameHi = right;
          same = left < right ? left : right;
        }
      }
      if (leaf) {
        this.#positionMutations = this.mutations;
        this.#hasPath = true;
        this.#fromNewest = main === mainRevisionSentinel;
        this.leaf = id;
        this.index = lo;
        this.#count = count;
        this.bytes = b;
        this.view = v;
        this.#base = base;
        this.#depth = depth;
        if (lo < count) this.cell = base + v.getUint16(base + indexPageHeaderBytes + cellSlotBytes * lo, true);
        return;
      }
      invariant(depth < depthMax, 'the tree is not that deep');
      this.#pathPage[depth] = id;
      this.#pathIndex[depth] = lo - 1;
      depth++;
      id = v.getUint32(
        base + v.getUint16(base + indexPageHeaderBytes + cellSlotBytes * (lo - 1), true) + childPageOffset,
        true,
      );
    }
  }

  /**
   * Compares a cell with a target key and revision, in the tree's sort order. Skips the first `from` bytes of the keys,
   * which are known to be equal.
   */
  #compareFrom(
    b: Buffer,
    v: DataView,
    c: number,
    header: number,
    from: number,
    key: Uint8Array,
    main: number,
    sub: number,
  ): number {
    const n = key.length;
    const inline = v.getUint16(c + inlineKeyLengthOffset, true);
    const k = c + header;
    const m = inline < n ? inline : n;
    let i = from;
    while (i < m && b[k + i] === key[i]) i++;
    if (i < m) return (b[k + i] as number) - (key[i] as number);
    if ((b[c] as number) & indexCellFlag.longKey) {
      const d = this.#compareLong(b, v, c, header, key);
      if (d !== 0) return d;
    } else if (inline !== n) return inline - n;
    return compareRevision(v, c, main, sub);
  }

  /**
   * Compares long keys during a descent. Separate from `compareCellKey`, so that the function for
   * short keys stays small and fast.
   */
  #compareLong(b: Buffer, v: DataView, c: number, header: number, key: Uint8Array): number {
    const chain = keyOverflowPage(b, v, c, header);
    if (chain !== this.#comparedChain) {
      this.#comparedOrder = compareCellKey(this.#store, b, v, c, header, key);
      this.#comparedChain = chain;
    }
    return this.#comparedOrder;
  }

  #enterLeaf(id: number): void {
    const f = this.#store.fetch(id);
    this.bytes = this.#store.chunks[cacheFrameChunk(f)] as Buffer;
    this.view = this.#store.views[cacheFrameChunk(f)] as DataView;
    this.#base = cacheFrameOffset(f);
    this.leaf = id;
    this.#count = this.view.getUint16(this.#base + cellCountOffset, true);
  }

  #pointAtCell(): void {
    this.cell = cellAt(this.view, this.#base, this.index);
  }

  #nextLeaf(): boolean {
    this.#fromNewest = this.#hasPath = false;
    const store = this.#store;
    let level = this.#depth - 1;
    for (; level >= 0; level--) {
      const f = store.fetch(this.#pathPage[level] as number);
      const v = store.views[cacheFrameChunk(f)] as DataView;
      if ((this.#pathIndex[level] as number) + 1 < v.getUint16(cacheFrameOffset(f) + cellCountOffset, true)) break;
    }
    if (level < 0) {
      this.index = this.#count;
      return false;
    }
    this.#pathIndex[level] = (this.#pathIndex[level] as number) + 1;
    for (; level < this.#depth; level++) {
      const child = this.#child(level);
      if (level + 1 < this.#depth) {
        this.#pathPage[level + 1] = child;
        this.#pathIndex[level + 1] = 0;
      } else this.#enterLeaf(child);
    }
    this.index = 0;
    if (this.#count === 0) return this.#nextLeaf();
    this.#pointAtCell();
    return true;
  }

  #previousLeaf(): boolean {
    this.#hasPath = false;
    let level = this.#depth - 1;
    while (level >= 0 && this.#pathIndex[level] === 0) level--;
    if (level < 0) return false;
    this.#pathIndex[level] = (this.#pathIndex[level] as number) - 1;
    for (; level < this.#depth; level++) {
      const child = this.#child(level);
      if (level + 1 < this.#depth) {
        const f = this.#store.fetch(child);
        this.#pathPage[level + 1] = child;
        this.#pathIndex[level + 1] =
          (this.#store.views[cacheFrameChunk(f)] as DataView).getUint16(cacheFrameOffset(f) + cellCountOffset, true) -
          1;
      } else this.#enterLeaf(child);
    }
    if (this.#count === 0) return this.#previousLeaf();
    this.index = this.#count - 1;
    this.#pointAtCell();
    return true;
  }

  /** Returns the number of the child page that the current seek path follows from the branch page at `level`. */
  #child(level: number): number {
    const f = this.#store.fetch(this.#pathPage[level] as number);
    const v = this.#store.views[cacheFrameChunk(f)] as DataView;
    const base = cacheFrameOffset(f);
    return v.getUint32(cellAt(v, base, this.#pathIndex[level] as number) + childPageOffset, true);
  }

  #touchLeaf(): void {
    this.#store.touch(this.leaf);
  }

  /** Adds `delta` to the live key count of every branch cell on the current path. */
  #addCount(delta: number): void {
    for (let level = this.#depth - 1; level >= 0; level--) {
      const f = this.#store.touch(this.#pathPage[level] as number);
      const v = this.#store.views[cacheFrameChunk(f)] as DataView;
      const base = cacheFrameOffset(f);
      const at = cellAt(v, base, this.#pathIndex[level] as number) + liveCountOffset;
      v.setUint32(at, v.getUint32(at, true) + delta, true);
    }
  }

  #countPage(id: number): number {
    const f = this.#store.fetch(id);
    const b = this.#store.chunks[cacheFrameChunk(f)] as Buffer;
    const v = this.#store.views[cacheFrameChunk(f)] as DataView;
    const base = cacheFrameOffset(f);
    const leaf = b[base + pageTypeOffset] === indexPageType.leaf;
    let sum = 0;
    for (let i = v.getUint16(base + cellCountOffset, true); i-- > 0;) {
      const c = cellAt(v, base, i);
      sum += leaf ? liveKeyDelta(b[c] as number) : v.getUint32(c + liveCountOffset, true);
    }
    return sum >>> 0;
  }

  /**
   * Returns the first overflow page of a long key if a cell next to the current position has the same key, so that a
   * new cell can share it. Otherwise returns 0.
   */
  #neighboursChain(key: Uint8Array): number {
    for (const i of [this.index, this.index - 1]) {
      if (i < 0 || i >= this.#count) continue;
      const c = cellAt(this.view, this.#base, i);
      if (compareCellKey(this.#store, this.bytes, this.view, c, leafCellHeaderBytes, key) === 0)
        return keyOverflowPage(this.bytes, this.view, c, leafCellHeaderBytes);
    }
    return 0;
  }

  /** Splits the current leaf and inserts the cell from the scratch buffer. */
  #splitLeaf(size: number, key: Uint8Array): void {
    this.#hasPath = false;
    const store = this.#store;
    const cell = Buffer.from(this.#scratch.subarray(0, size));
    const left = this.leaf;
    const at = this.index;
    const n = this.#count;
    const right = store.allocate(indexPageType.leaf);
    let split = at === n ? n : splitIndex(this.bytes, this.view, this.#base, true);
    if (at < split) {
      // If the older versions of the inserted key fill the rest of the page, split just before them. No cell is ever
      // inserted between them, so their page can stay full.
      const end = cellAt(this.view, this.#base, n - 1);
      if (compareCellKey(this.#store, this.bytes, this.view, end, leafCellHeaderBytes, key) === 0) split = at;
    }
    const rf = store.fetch(right);
    const rb = store.chunks[cacheFrameChunk(rf)] as Buffer;
    const rv = store.views[cacheFrameChunk(rf)] as DataView;
    const rbase = cacheFrameOffset(rf);
    moveCells(this.bytes, this.view, this.#base, split, rb, rv, rbase, true);
    const goesLeft = at < split || (at === split && split < n);
    const placed = goesLeft
      ? tryInsertCell(this.bytes, this.view, this.#base, at, cell, size)
      : tryInsertCell(rb, rv, rbase, at - split, cell, size);
    invariant(placed, 'half a page takes a cell', { size });
    // The separator between the two pages: as much of the right page's first key as distinguishes
    // it from the left page's last key.
    const lb = this.bytes;
    const lv = this.view;
    const last = cellAt(lv, this.#base, lv.getUint16(this.#base + cellCountOffset, true) - 1);
    const first = cellAt(rv, rbase, 0);
    const lastKey = cellKey(this.#store, lb, lv, last, leafCellHeaderBytes);
    const firstKey = cellKey(this.#store, rb, rv, first, leafCellHeaderBytes);
    let same = 0;
    while (same < lastKey.length && same < firstKey.length && lastKey[same] === firstKey[same]) same++;
    const chain = same + 1 >= firstKey.length ? keyOverflowPage(rb, rv, first, leafCellHeaderBytes) : 0;
    if (same === firstKey.length && same === lastKey.length) {
      const main =
        rv.getUint16(first + mainRevHighOffset, true) * 4294967296 + rv.getUint32(first + mainRevLowOffset, true);
      this.#insertBranch(this.#depth - 1, firstKey, main, rv.getUint32(first + subRevOffset, true), left, right, chain);
    } else
      this.#insertBranch(
        this.#depth - 1,
        firstKey.subarray(0, same + 1),
        mainRevisionSentinel,
        subRevisionSentinel,
        left,
        right,
        chain,
      );
  }

  /**
   * Inserts a branch cell for the new page `right` after the one for `left`, at a level of the current path. Level −1
   * creates a new root.
   * @param chain  the first overflow page of the separator `key`; 0 = none
   */
  #insertBranch(
    level: number,
    key: Uint8Array,
    main: number,
    sub: number,
    left: number,
    right: number,
    chain: number,
  ): void {
    const store = this.#store;
    if (level < 0) {
      const root = store.allocate(indexPageType.branch);
      const f = store.fetch(root);
      const b = store.chunks[cacheFrameChunk(f)] as Buffer;
      const v = store.views[cacheFrameChunk(f)] as DataView;
      const none = encodeBranchCell(
        store,
        this.#scratch,
        key.subarray(0, 0),
        mainRevisionSentinel,
        subRevisionSentinel,
        left,
        this.#countPage(left),
        0,
      );
      tryInsertCell(b, v, cacheFrameOffset(f), 0, this.#scratch, none);
      const size = encodeBranchCell(store, this.#scratch, key, main, sub, right, this.#countPage(right), chain);
      tryInsertCell(b, v, cacheFrameOffset(f), 1, this.#scratch, size);
      this.#root = root;
      return;
    }
    const page = this.#pathPage[level] as number;
    const f = store.touch(page);
    const b = store.chunks[cacheFrameChunk(f)] as Buffer;
    const v = store.views[cacheFrameChunk(f)] as DataView;
    const base = cacheFrameOffset(f);
    const index = this.#pathIndex[level] as number;
    v.setUint32(cellAt(v, base, index) + liveCountOffset, this.#countPage(left), true);
    const size = encodeBranchCell(store, this.#scratch, key, main, sub, right, this.#countPage(right), chain);
    if (tryInsertCell(b, v, base, index + 1, this.#scratch, size)) return;

    // Split the branch page. Its middle key moves to the parent.
    const cell = Buffer.from(this.#scratch.subarray(0, size));
    const n = v.getUint16(base + cellCountOffset, true);
    const at = index + 1;
    const split = at === n ? n - 1 : splitIndex(b, v, base, false);
    const sibling = store.allocate(indexPageType.branch);
    const sf = store.fetch(sibling);
    const sb = store.chunks[cacheFrameChunk(sf)] as Buffer;
    const sv = store.views[cacheFrameChunk(sf)] as DataView;
    const sbase = cacheFrameOffset(sf);
    moveCells(b, v, base, split, sb, sv, sbase, false);
    const placed =
      at <= split ? tryInsertCell(b, v, base, at, cell, size) : tryInsertCell(sb, sv, sbase, at - split, cell, size);
    invariant(placed, 'half a branch takes a cell', { size });
    const middle = cellAt(sv, sbase, 0);
    const middleKey = cellKey(this.#store, sb, sv, middle, branchCellHeaderBytes);
    const middleMain =
      sv.getUint16(middle + mainRevHighOffset, true) * 4294967296 + sv.getUint32(middle + mainRevLowOffset, true);
    const middleChain = keyOverflowPage(sb, sv, middle, branchCellHeaderBytes);
    this.#insertBranch(
      level - 1,
      middleKey,
      middleMain,
      sv.getUint32(middle + subRevOffset, true),
      page,
      sibling,
      middleChain,
    );
  }

  /** Called after a removal in the path's leaf: removes empty pages, and merges sparse ones. */
  #shrink(): void {
    let page = this.leaf;
    for (let level = this.#depth - 1; level >= 0; level--) {
      const store = this.#store;
      const f = store.fetch(page);
      const v = store.views[cacheFrameChunk(f)] as DataView;
      const base = cacheFrameOffset(f);
      const n = v.getUint16(base + cellCountOffset, true);
      const parent = this.#pathPage[level] as number;
      const index = this.#pathIndex[level] as number;
      if (n === 0) {
        this.#removeBranch(parent, index, true);
        store.free(page);
      } else {
        if (usedBytes(v, base) >= sparsePageBytes || !this.#mergeWithSibling(level)) return;
      }
      page = parent;
    }
    // A root with one child is replaced by the child; one without children becomes an empty leaf.
    for (;;) {
      const store = this.#store;
      const f = store.fetch(this.#root);
      const b = store.chunks[cacheFrameChunk(f)] as Buffer;
      const v = store.views[cacheFrameChunk(f)] as DataView;
      const base = cacheFrameOffset(f);
      if (b[base + pageTypeOffset] === indexPageType.leaf) return;
      const n = v.getUint16(base + cellCountOffset, true);
      if (n > 1) return;
      const old = this.#root;
      if (n === 0) this.#root = store.allocate(indexPageType.leaf);
      else {
        this.#root = v.getUint32(cellAt(v, base, 0) + childPageOffset, true);
        this.#removeBranch(old, 0, true);
      }
      store.free(old);
    }
  }

  /** Merges the page of the path at this level with a neighbour, if both fit into one page. */
  #mergeWithSibling(level: number): boolean {
    const store = this.#store;
    const parent = this.#pathPage[level] as number;
    const pf = store.fetch(parent);
    const pv = store.views[cacheFrameChunk(pf)] as DataView;
    const pbase = cacheFrameOffset(pf);
    const n = pv.getUint16(pbase + cellCountOffset, true);
    const index = this.#pathIndex[level] as number;
    for (const l of [index - 1, index]) {
      if (l < 0 || l + 1 >= n) continue;
      const left = pv.getUint32(cellAt(pv, pbase, l) + childPageOffset, true);
      const right = pv.getUint32(cellAt(pv, pbase, l + 1) + childPageOffset, true);
      const lf0 = store.fetch(left);
      const rf0 = store.fetch(right);
      const separator = cellAt(pv, pbase, l + 1);
      const pb = store.chunks[cacheFrameChunk(pf)] as Buffer;
      const sum =
        usedBytes(store.views[cacheFrameChunk(lf0)] as DataView, cacheFrameOffset(lf0)) +
        usedBytes(store.views[cacheFrameChunk(rf0)] as DataView, cacheFrameOffset(rf0)) +
        branchSize(pb, pv, separator);
      if (sum > mergedBytesMax) continue;
      const lf = store.touch(left);
      const rf = store.touch(right);
      const lb = store.chunks[cacheFrameChunk(lf)] as Buffer;
      const lv = store.views[cacheFrameChunk(lf)] as DataView;
      const rb = store.chunks[cacheFrameChunk(rf)] as Buffer;
      const rv = store.views[cacheFrameChunk(rf)] as DataView;
      const leaf = lb[cacheFrameOffset(lf) + pageTypeOffset] === indexPageType.leaf;
      compactPage(lb, lv, cacheFrameOffset(lf));
      if (!leaf) this.#takeSeparator(rb, rv, cacheFrameOffset(rf), pb, pv, separator);
      moveCells(rb, rv, cacheFrameOffset(rf), 0, lb, lv, cacheFrameOffset(lf), leaf);
      store.touch(parent);
      const at = cellAt(pv, pbase, l) + liveCountOffset;
      pv.setUint32(at, this.#countPage(left), true);
      this.#removeBranch(parent, l + 1, leaf);
      store.free(right);
      return true;
    }
    return false;
  }

  /**
   * Copies the parent's separator key into the first cell of a branch page. Searches ignore the key of a branch's first
   * cell, so that key is not kept up to date.
   */
  #takeSeparator(b: Buffer, v: DataView, base: number, pb: Buffer, pv: DataView, separator: number): void {
    const c = cellAt(v, base, 0);
    const child = v.getUint32(c + childPageOffset, true);
    const count = v.getUint32(c + liveCountOffset, true);
    if ((b[c] as number) & indexCellFlag.longKey)
      freeOverflow(
        this.#store,
        v.getUint32(c + branchCellHeaderBytes + v.getUint16(c + inlineKeyLengthOffset, true) + 4, true),
      );
    const size = branchSize(pb, pv, separator);
    const cell = Buffer.from(pb.subarray(separator, separator + size));
    cell.writeUInt32LE(child, childPageOffset);
    cell.writeUInt32LE(count, liveCountOffset);
    removeCell(b, v, base, 0, branchSize(b, v, c));
    const placed = tryInsertCell(b, v, base, 0, cell, size);
    invariant(placed, 'a sparse branch takes a longer key', { size });
  }

  /**
   * Removes a branch cell.
   * @param freeKey  whether to release the overflow pages of the cell's long key too; false if another cell has taken
   * them over
   */
  #removeBranch(page: number, index: number, freeKey: boolean): void {
    this.#hasPath = false;
    const f = this.#store.touch(page);
    const b = this.#store.chunks[cacheFrameChunk(f)] as Buffer;
    const v = this.#store.views[cacheFrameChunk(f)] as DataView;
    const base = cacheFrameOffset(f);
    const c = cellAt(v, base, index);
    if (freeKey && (b[c] as number) & indexCellFlag.longKey)
      freeOverflow(
        this.#store,
        v.getUint32(c + branchCellHeaderBytes + v.getUint16(c + inlineKeyLengthOffset, true) + 4, true),
      );
    removeCell(b, v, base, index, branchSize(b, v, c));
  }
}
