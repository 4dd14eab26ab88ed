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
import { compareBytes, emptyBytes } from '../../base/bytes.ts';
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
  inlinePayloadBytesMax,
  leafCellHeaderBytes,
  liveCountOffset,
  mainRevHighOffset,
  mainRevLowOffset,
  overflowNextOffset,
  overflowDataBytes,
  indexPageBytes,
  indexPageHeaderBytes,
  indexPageLayout,
  indexPageType,
  payloadLengthOffset,
  prefixLengthOffset,
  mainRevisionSentinel,
  overflowRefCountOffset,
  sharedKeyInlineBytes,
  sharedPrefixMax,
  cellSlotBytes,
  subRevOffset,
  subRevisionSentinel,
  pageTypeOffset,
  overflowUsedOffset,
} from './page-format.ts';
import { cacheFrameOffset, cacheFrameChunk, type IndexPageStore } from './page-store.ts';
import type { BucketValueVisitor } from '../backend.ts';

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

interface CellPosition {
  readonly key: Uint8Array;
  readonly main: number;
  readonly sub: number;
}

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

  /**
   * Caches the last comparison with a long key: the key's first overflow page, and the result. All versions of a key
   * share their overflow pages, so the result applies to each of them.
   */
  #comparedChain = 0;
  #comparedOrder = 0;

  readonly #scratch = Buffer.allocUnsafeSlow(2048);
  readonly #page = Buffer.allocUnsafeSlow(indexPageBytes);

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

  /** Goes to the position after the last cell of the tree. */
  seekLast(): void {
    this.#fromNewest = false;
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
      this.#readOverflow(this.view.getUint32(at + 4, true), this.view.getUint32(at, true)).copy(into);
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
      return this.#readOverflow(this.view.getUint32(at + 4, true), this.view.getUint32(at, true));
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
    return this.#compareKey(this.bytes, this.view, this.cell, leafCellHeaderBytes, key);
  }

  /** Copies the current leaf. */
  copyLeaf(into: Buffer): void {
    this.bytes.copy(into, 0, this.#base, this.#base + indexPageBytes);
  }
  /** Returns a copy of the key of a cell in a copied leaf. */
  keyOf({ bytes, view, cell }: LeafCellView): Buffer {
    return this.#cellKey(bytes, view, cell, leafCellHeaderBytes);
  }
  /** Compares the key of a cell in a copied leaf with another one. */
  compareKeyOf({ bytes, view, cell }: LeafCellView, key: Uint8Array): number {
    return this.#compareKey(bytes, view, cell, leafCellHeaderBytes, key);
  }

  /** Whether all keys of the current leaf are less than `key`. */
  leafIsBefore(key: Uint8Array): boolean {
    const last = cellAt(this.view, this.#base, this.#count - 1);
    return this.#compareKey(this.bytes, this.view, last, leafCellHeaderBytes, key) < 0;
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
    const size = this.#leafCell(key, main, sub, flags, payload, payloadLength, chain);
    this.#touchLeaf();
    if (delta !== 0) this.#addCount(delta);
    if (!this.#tryInsertCell(this.bytes, this.view, this.#base, this.index, this.#scratch, size))
      this.#splitLeaf(size, key);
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
      this.#freeOverflow(this.view.getUint32(at + 4, true));
    }
    if (flags & indexCellFlag.longPayload) this.#freeOverflow(this.view.getUint32(this.payload + 4, true));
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
    if (v.getUint16(base + deadBytesOffset, true) > 0) this.#compactPage(b, v, base);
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
    const isShared = this.#shareOverflow(shared);
    invariant(isShared, 'the overflow pages of a key can be shared', { shared });
    this.#freeOverflow(former);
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

  /**
   * Checks the whole tree: order, counts and page structure. Slow. Calls `each` at every cell, in order.
   *
   * @param owners  counts the cells that refer to the overflow pages of a long key, for trees that share them;
   * `verifyOwners` then checks the counts
   * @returns the number of visited pages
   */
  verify(each?: () => void, owners?: Map<number, number>): number {
    let pages = 0;
    let before: CellPosition | undefined;
    /** A lower bound for the key and revision of the next cell visited. */
    let bound: CellPosition | undefined;
    const chains = owners ?? new Map<number, number>();
    const walk = (id: number): number => {
      this.#store.beginOp();
      const f = this.#store.fetch(id);
      const b = this.#store.chunks[cacheFrameChunk(f)] as Buffer;
      const v = this.#store.views[cacheFrameChunk(f)] as DataView;
      const base = cacheFrameOffset(f);
      pages++;
      const n = v.getUint16(base + cellCountOffset, true);
      let used = 0;
      const leaf = b[base + pageTypeOffset] === indexPageType.leaf;
      const header = leaf ? leafCellHeaderBytes : branchCellHeaderBytes;
      const prefix = v.getUint32(base + prefixLengthOffset, true);
      const children: { child: number; count: number; from: CellPosition }[] = [];
      for (let i = 0; i < n; i++) {
        const c = cellAt(v, base, i);
        used += leaf ? leafSize(b, v, c) : branchSize(b, v, c);
        const inline = v.getUint16(c + inlineKeyLengthOffset, true);
        if ((b[c] as number) & indexCellFlag.longKey) {
          const chain = v.getUint32(c + header + inline + 4, true);
          chains.set(chain, (chains.get(chain) ?? 0) + 1);
        }
        if (leaf || i > 0) {
          const other = cellAt(v, base, n - 1) + header;
          invariant(
            (isShortened(b, v, c) ? inline >= prefix + 4 : inline >= prefix) &&
              b.compare(b, other, other + prefix, c + header, c + header + prefix) === 0,
            'keys of a page share its prefix',
            { id, i },
          );
          invariant(
            v.getUint32(base + indexPageHeaderBytes + cellSlotBytes * i + 2, true) ===
              headAt(b, c + header, prefix, inline),
            'slots have the heads of their keys',
            { id, i },
          );
        }
        if (!leaf) {
          const main = v.getUint16(c + mainRevHighOffset, true) * 4294967296 + v.getUint32(c + mainRevLowOffset, true);
          const from = { key: this.#cellKey(b, v, c, header), main, sub: v.getUint32(c + subRevOffset, true) };
          children.push({
            child: v.getUint32(c + childPageOffset, true),
            count: v.getUint32(c + liveCountOffset, true),
            from,
          });
        }
      }
      invariant(
        used + v.getUint16(base + deadBytesOffset, true) === indexPageBytes - v.getUint16(base + cellAreaOffset, true),
        'cells and holes fill the cell area',
        {
          id,
        },
      );
      invariant(
        indexPageHeaderBytes + cellSlotBytes * n <= v.getUint16(base + cellAreaOffset, true),
        'slots and cells do not meet',
        { id },
      );
      if (!leaf) {
        invariant(n > 0, 'a branch has children', { id });
        let sum = 0;
        for (const [i, { child, count, from }] of children.entries()) {
          if (i > 0) {
            invariant(
              before === undefined || compareCellPositions(before, from) < 0,
              'cells come before where the next page begins',
              { id, i },
            );
            bound = from;
          }
          const real = walk(child);
          invariant(real === count, 'live keys below are counted', { id, child, real, count });
          sum += real;
        }
        return sum >>> 0;
      }
      let sum = 0;
      for (let i = 0; i < n; i++) {
        this.resume(id, i);
        const now = { key: this.key(), main: this.main, sub: this.sub };
        if (before !== undefined) invariant(compareCellPositions(before, now) < 0, 'cells are in order', { id, i });
        if (bound !== undefined)
          invariant(compareCellPositions(bound, now) <= 0, 'cells do not come before where their page begins', {
            id,
            i,
          });
        bound = undefined;
        before = now;
        sum += liveKeyDelta(this.flags);
        each?.();
      }
      return sum >>> 0;
    };
    walk(this.#root);
    if (owners === undefined) this.verifyOwners(chains);
    return pages;
  }

  /** Checks the reference counts of the overflow pages of long keys. */
  verifyOwners(owners: ReadonlyMap<number, number>): void {
    for (const [chain, cells] of owners) {
      this.#store.beginOp();
      const f = this.#store.fetch(chain);
      const counted =
        (this.#store.views[cacheFrameChunk(f)] as DataView).getUint32(
          cacheFrameOffset(f) + overflowRefCountOffset,
          true,
        ) + 1;
      invariant(counted === cells, 'the cells that share a long key are counted', { chain, counted, cells });
    }
  }

  /**
   * Descends to the leaf for (key, main, sub), and to the first cell at or after that target.
   *
   * If both bounds of a subtree share a prefix with the target key, all keys in the subtree have that prefix.
   * Comparisons skip it, so keys with long common prefixes cost no more than others.
   */
  #descend(key: Uint8Array, main: number, sub: number): void {
    const store = this.#store;
    store.beginOp();
    const n = key.length;
    this.#comparedChain = 0;
    let id = this.#root;
    let depth = 0;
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
          const left = lo > 1 ? this.#sharedFrom(b, v, base, lo - 1, header, key, same) : sameLo;
          const right = lo < count ? this.#sharedFrom(b, v, base, lo, header, key, same) : sameHi;
          sameLo = left;
          sameHi = right;
          same = left < right ? left : right;
        }
      }
      if (leaf) {
        this.#positionMutations = this.mutations;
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
   * Compares long keys during a descent. Separate from `#compareKey`, so that the function for
   * short keys stays small and fast.
   */
  #compareLong(b: Buffer, v: DataView, c: number, header: number, key: Uint8Array): number {
    const chain = keyOverflowPage(b, v, c, header);
    if (chain !== this.#comparedChain) {
      this.#comparedOrder = this.#compareKey(b, v, c, header, key);
      this.#comparedChain = chain;
    }
    return this.#comparedOrder;
  }

  /** Number of leading bytes that a cell's key and another one share; at least `from`. */
  #sharedFrom(
    b: Buffer,
    v: DataView,
    base: number,
    index: number,
    header: number,
    key: Uint8Array,
    from: number,
  ): number {
    const c = cellAt(v, base, index);
    const inline = v.getUint16(c + inlineKeyLengthOffset, true);
    const m = inline < key.length ? inline : key.length;
    let i = from;
    for (const k = c + header; i < m && b[k + i] === key[i];) i++;
    return i;
  }

  #compareKey(b: Buffer, v: DataView, c: number, header: number, key: Uint8Array): number {
    const inline = v.getUint16(c + inlineKeyLengthOffset, true);
    const k = c + header;
    const m = Math.min(inline, key.length);
    const d = m === 0 ? 0 : b.compare(key, 0, m, k, k + m);
    if (d !== 0) return d;
    if (((b[c] as number) & indexCellFlag.longKey) === 0) return inline - key.length;
    if (key.length <= inline) return 1;
    return this.#compareOverflow(v.getUint32(k + inline + 4, true), v.getUint32(k + inline, true), key);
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
    this.#fromNewest = false;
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
      if (this.#compareKey(this.bytes, this.view, c, leafCellHeaderBytes, key) === 0)
        return keyOverflowPage(this.bytes, this.view, c, leafCellHeaderBytes);
    }
    return 0;
  }

  /**
   * Encodes a leaf cell into the scratch buffer; returns its size.
   *
   * @param chain  overflow pages that already contain the key and can be shared; 0 = none
   */
  #leafCell(
    key: Uint8Array,
    main: number,
    sub: number,
    flags: number,
    payload: Uint8Array,
    payloadLength: number,
    chain: number,
  ): number {
    const s = this.#scratch;
    const long = key.length > inlineKeyBytesMax;
    const longPayload = payloadLength > inlinePayloadBytesMax;
    const shared = chain !== 0 && this.#shareOverflow(chain);
    const inline = shared ? sharedKeyInlineBytes : long ? inlineKeyBytesMax : key.length;
    s[0] = flags | (long ? indexCellFlag.longKey : 0) | (longPayload ? indexCellFlag.longPayload : 0);
    writeRevision(s, inline, main, sub);
    s.writeUInt16LE(longPayload ? 8 : payloadLength, payloadLengthOffset);
    let at = leafCellHeaderBytes + copyInto(s, leafCellHeaderBytes, key, inline);
    if (long) {
      s.writeUInt32LE(key.length, at);
      s.writeUInt32LE(shared ? chain : this.#writeOverflow(key), at + 4);
      at += 8;
    }
    if (longPayload) {
      s.writeUInt32LE(payloadLength, at);
      s.writeUInt32LE(this.#writeOverflow(payload.subarray(0, payloadLength)), at + 4);
      return at + 8;
    }
    return at + copyInto(s, at, payload, payloadLength);
  }

  /**
   * Encodes a branch cell. Unlike a leaf cell, it keeps all 400 inline bytes of a long key even if the overflow pages
   * are shared, since there is only one branch cell per child page.
   */
  #branchCell(key: Uint8Array, main: number, sub: number, child: number, count: number, chain: number): number {
    const s = this.#scratch;
    const long = key.length > inlineKeyBytesMax;
    const inline = long ? inlineKeyBytesMax : key.length;
    s[0] = long ? indexCellFlag.longKey : 0;
    writeRevision(s, inline, main, sub);
    s.writeUInt32LE(child, childPageOffset);
    s.writeUInt32LE(count, liveCountOffset);
    const at = branchCellHeaderBytes + copyInto(s, branchCellHeaderBytes, key, inline);
    if (!long) return at;
    s.writeUInt32LE(key.length, at);
    s.writeUInt32LE(chain !== 0 && this.#shareOverflow(chain) ? chain : this.#writeOverflow(key), at + 4);
    return at + 8;
  }

  /** Inserts an encoded cell into a page if it fits. */
  #tryInsertCell(b: Buffer, v: DataView, base: number, index: number, cell: Buffer, size: number): boolean {
    const n = v.getUint16(base + cellCountOffset, true);
    let upper = v.getUint16(base + cellAreaOffset, true);
    const lower = indexPageHeaderBytes + cellSlotBytes * n;
    if (upper - lower < size + cellSlotBytes) {
      const holes = v.getUint16(base + deadBytesOffset, true);
      if (upper - lower + holes < size + cellSlotBytes) return false;
      this.#compactPage(b, v, base);
      upper = v.getUint16(base + cellAreaOffset, true);
    }
    const at = upper - size;
    moveBytes(cell, 0, b, base + at, size);
    const slot = base + indexPageHeaderBytes + cellSlotBytes * index;
    if (index < n) b.copyWithin(slot + cellSlotBytes, slot, base + lower);
    v.setUint16(slot, at, true);
    v.setUint16(base + cellCountOffset, n + 1, true);
    v.setUint16(base + cellAreaOffset, at, true);
    const leaf = b[base + pageTypeOffset] === indexPageType.leaf;
    const first = leaf ? 0 : 1;
    const prefix = v.getUint32(base + prefixLengthOffset, true);
    const k = base + at + (leaf ? leafCellHeaderBytes : branchCellHeaderBytes);
    const inline = v.getUint16(base + at + inlineKeyLengthOffset, true);
    // All existing keys have the page's common prefix; the new one may not.
    let shares = n > first && inline >= prefix && (prefix <= sharedPrefixMax || !isShortened(b, v, base + at));
    if (shares && prefix > 0) {
      const other = index === first ? first + 1 : first;
      const o = cellAt(v, base, other) + (leaf ? leafCellHeaderBytes : branchCellHeaderBytes);
      for (let i = prefix; shares && i-- > 0;) shares = b[k + i] === b[o + i];
    }
    if (shares) v.setUint32(slot + 2, headAt(b, k, prefix, inline), true);
    else setHeads(b, v, base);
    return true;
  }

  /** Compacts the cells of a page, so that its free space is contiguous. */
  #compactPage(b: Buffer, v: DataView, base: number): void {
    const copy = this.#page;
    b.copy(copy, 0, base, base + indexPageBytes);
    const n = v.getUint16(base + cellCountOffset, true);
    const leaf = b[base + pageTypeOffset] === indexPageType.leaf;
    const old = new DataView(copy.buffer, copy.byteOffset, indexPageBytes);
    let upper = indexPageBytes;
    for (let i = 0; i < n; i++) {
      const c = old.getUint16(indexPageHeaderBytes + cellSlotBytes * i, true);
      const size = leaf ? leafSize(copy, old, c) : branchSize(copy, old, c);
      upper -= size;
      moveBytes(copy, c, b, base + upper, size);
      v.setUint16(base + indexPageHeaderBytes + cellSlotBytes * i, upper, true);
    }
    v.setUint16(base + cellAreaOffset, upper, true);
    v.setUint16(base + deadBytesOffset, 0, true);
  }

  /** Splits the current leaf and inserts the cell from the scratch buffer. */
  #splitLeaf(size: number, key: Uint8Array): void {
    const store = this.#store;
    const cell = Buffer.from(this.#scratch.subarray(0, size));
    const left = this.leaf;
    const at = this.index;
    const n = this.#count;
    const right = store.allocate(indexPageType.leaf);
    let split = at === n ? n : this.#splitIndex(this.bytes, this.view, this.#base, true);
    if (at < split) {
      // If the older versions of the inserted key fill the rest of the page, split just before them. No cell is ever
      // inserted between them, so their page can stay full.
      const end = cellAt(this.view, this.#base, n - 1);
      if (this.#compareKey(this.bytes, this.view, end, leafCellHeaderBytes, key) === 0) split = at;
    }
    const rf = store.fetch(right);
    const rb = store.chunks[cacheFrameChunk(rf)] as Buffer;
    const rv = store.views[cacheFrameChunk(rf)] as DataView;
    const rbase = cacheFrameOffset(rf);
    this.#moveCells(this.bytes, this.view, this.#base, split, rb, rv, rbase, true);
    const goesLeft = at < split || (at === split && split < n);
    const placed = goesLeft
      ? this.#tryInsertCell(this.bytes, this.view, this.#base, at, cell, size)
      : this.#tryInsertCell(rb, rv, rbase, at - split, cell, size);
    invariant(placed, 'half a page takes a cell', { size });
    // The separator between the two pages: as much of the right page's first key as distinguishes
    // it from the left page's last key.
    const lb = this.bytes;
    const lv = this.view;
    const last = cellAt(lv, this.#base, lv.getUint16(this.#base + cellCountOffset, true) - 1);
    const first = cellAt(rv, rbase, 0);
    const lastKey = this.#cellKey(lb, lv, last, leafCellHeaderBytes);
    const firstKey = this.#cellKey(rb, rv, first, leafCellHeaderBytes);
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
      const none = this.#branchCell(
        key.subarray(0, 0),
        mainRevisionSentinel,
        subRevisionSentinel,
        left,
        this.#countPage(left),
        0,
      );
      this.#tryInsertCell(b, v, cacheFrameOffset(f), 0, this.#scratch, none);
      const size = this.#branchCell(key, main, sub, right, this.#countPage(right), chain);
      this.#tryInsertCell(b, v, cacheFrameOffset(f), 1, this.#scratch, size);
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
    const size = this.#branchCell(key, main, sub, right, this.#countPage(right), chain);
    if (this.#tryInsertCell(b, v, base, index + 1, this.#scratch, size)) return;

    // Split the branch page. Its middle key moves to the parent.
    const cell = Buffer.from(this.#scratch.subarray(0, size));
    const n = v.getUint16(base + cellCountOffset, true);
    const at = index + 1;
    const split = at === n ? n - 1 : this.#splitIndex(b, v, base, false);
    const sibling = store.allocate(indexPageType.branch);
    const sf = store.fetch(sibling);
    const sb = store.chunks[cacheFrameChunk(sf)] as Buffer;
    const sv = store.views[cacheFrameChunk(sf)] as DataView;
    const sbase = cacheFrameOffset(sf);
    this.#moveCells(b, v, base, split, sb, sv, sbase, false);
    const placed =
      at <= split
        ? this.#tryInsertCell(b, v, base, at, cell, size)
        : this.#tryInsertCell(sb, sv, sbase, at - split, cell, size);
    invariant(placed, 'half a branch takes a cell', { size });
    const middle = cellAt(sv, sbase, 0);
    const middleKey = this.#cellKey(sb, sv, middle, branchCellHeaderBytes);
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

  /**
   * Returns the index at which to split a page into two halves of equal byte size. Every cell is smaller than a quarter
   * of a page, so neither half is empty.
   */
  #splitIndex(b: Buffer, v: DataView, base: number, leaf: boolean): number {
    const half =
      (indexPageBytes - v.getUint16(base + cellAreaOffset, true) - v.getUint16(base + deadBytesOffset, true)) >> 1;
    let i = 0;
    for (let sum = 0; sum < half; i++) {
      const c = cellAt(v, base, i);
      sum += leaf ? leafSize(b, v, c) : branchSize(b, v, c);
    }
    return i;
  }

  /** Moves the cells from `from` on to the end of another page, and compacts the first page. */
  #moveCells(
    b: Buffer,
    v: DataView,
    base: number,
    from: number,
    tb: Buffer,
    tv: DataView,
    tbase: number,
    leaf: boolean,
  ): void {
    const n = v.getUint16(base + cellCountOffset, true);
    let moved = 0;
    let m = tv.getUint16(tbase + cellCountOffset, true);
    let upper = tv.getUint16(tbase + cellAreaOffset, true);
    for (let i = from; i < n; i++) {
      const c = cellAt(v, base, i);
      const size = leaf ? leafSize(b, v, c) : branchSize(b, v, c);
      upper -= size;
      moveBytes(b, c, tb, tbase + upper, size);
      tv.setUint16(tbase + indexPageHeaderBytes + cellSlotBytes * m++, upper, true);
      moved += size;
    }
    tv.setUint16(tbase + cellCountOffset, m, true);
    tv.setUint16(tbase + cellAreaOffset, upper, true);
    v.setUint16(base + cellCountOffset, from, true);
    v.setUint16(base + deadBytesOffset, v.getUint16(base + deadBytesOffset, true) + moved, true);
    if (moved > 0) this.#compactPage(b, v, base);
    setHeads(b, v, base);
    setHeads(tb, tv, tbase);
  }

  /** A copy of a cell's whole key. */
  #cellKey(b: Buffer, v: DataView, c: number, header: number): Buffer {
    const inline = v.getUint16(c + inlineKeyLengthOffset, true);
    if ((b[c] as number) & indexCellFlag.longKey)
      return this.#readOverflow(v.getUint32(c + header + inline + 4, true), v.getUint32(c + header + inline, true));
    return Buffer.from(b.subarray(c + header, c + header + inline));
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
      this.#compactPage(lb, lv, cacheFrameOffset(lf));
      if (!leaf) this.#takeSeparator(rb, rv, cacheFrameOffset(rf), pb, pv, separator);
      this.#moveCells(rb, rv, cacheFrameOffset(rf), 0, lb, lv, cacheFrameOffset(lf), leaf);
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
      this.#freeOverflow(
        v.getUint32(c + branchCellHeaderBytes + v.getUint16(c + inlineKeyLengthOffset, true) + 4, true),
      );
    const size = branchSize(pb, pv, separator);
    const cell = Buffer.from(pb.subarray(separator, separator + size));
    cell.writeUInt32LE(child, childPageOffset);
    cell.writeUInt32LE(count, liveCountOffset);
    removeCell(b, v, base, 0, branchSize(b, v, c));
    const placed = this.#tryInsertCell(b, v, base, 0, cell, size);
    invariant(placed, 'a sparse branch takes a longer key', { size });
  }

  /**
   * Removes a branch cell.
   * @param freeKey  whether to release the overflow pages of the cell's long key too; false if another cell has taken
   * them over
   */
  #removeBranch(page: number, index: number, freeKey: boolean): void {
    const f = this.#store.touch(page);
    const b = this.#store.chunks[cacheFrameChunk(f)] as Buffer;
    const v = this.#store.views[cacheFrameChunk(f)] as DataView;
    const base = cacheFrameOffset(f);
    const c = cellAt(v, base, index);
    if (freeKey && (b[c] as number) & indexCellFlag.longKey)
      this.#freeOverflow(
        v.getUint32(c + branchCellHeaderBytes + v.getUint16(c + inlineKeyLengthOffset, true) + 4, true),
      );
    removeCell(b, v, base, index, branchSize(b, v, c));
  }

  #writeOverflow(bytes: Uint8Array): number {
    let next = 0;
    for (let part = Math.ceil(bytes.length / overflowDataBytes) - 1; part >= 0; part--) {
      const id = this.#store.allocate(indexPageType.overflow);
      const f = this.#store.fetch(id);
      const v = this.#store.views[cacheFrameChunk(f)] as DataView;
      const base = cacheFrameOffset(f);
      const chunk = bytes.subarray(part * overflowDataBytes, (part + 1) * overflowDataBytes);
      v.setUint16(base + overflowUsedOffset, chunk.length, true);
      v.setUint32(base + overflowNextOffset, next, true);
      (this.#store.chunks[cacheFrameChunk(f)] as Buffer).set(chunk, base + indexPageHeaderBytes);
      next = id;
    }
    return next;
  }

  #readOverflow(first: number, length: number): Buffer {
    const out = Buffer.allocUnsafeSlow(length);
    let at = 0;
    for (let id = first; id !== 0;) {
      const f = this.#store.fetch(id);
      const b = this.#store.chunks[cacheFrameChunk(f)] as Buffer;
      const v = this.#store.views[cacheFrameChunk(f)] as DataView;
      const base = cacheFrameOffset(f);
      const n = v.getUint16(base + overflowUsedOffset, true);
      invariant(
        b[base + pageTypeOffset] === indexPageType.overflow && at + n <= length,
        'an overflow chain has the length of its value',
        { id },
      );
      b.copy(out, at, base + indexPageHeaderBytes, base + indexPageHeaderBytes + n);
      at += n;
      id = v.getUint32(base + overflowNextOffset, true);
    }
    invariant(at === length, 'an overflow chain has the length of its value', { at, length });
    return out;
  }

  /** Compares a long key that is stored in overflow pages with `key`, without copying it out of those pages. */
  #compareOverflow(first: number, length: number, key: Uint8Array): number {
    let at = 0;
    for (let id = first; id !== 0;) {
      const f = this.#store.fetch(id);
      const b = this.#store.chunks[cacheFrameChunk(f)] as Buffer;
      const v = this.#store.views[cacheFrameChunk(f)] as DataView;
      const base = cacheFrameOffset(f);
      const n = v.getUint16(base + overflowUsedOffset, true);
      invariant(
        b[base + pageTypeOffset] === indexPageType.overflow && at + n <= length,
        'an overflow chain has the length of its value',
        { id },
      );
      const m = Math.min(n, key.length - at);
      const d = b.compare(key, at, at + m, base + indexPageHeaderBytes, base + indexPageHeaderBytes + m);
      if (d !== 0) return d;
      if (m < n) return 1;
      at += n;
      id = v.getUint32(base + overflowNextOffset, true);
    }
    invariant(at === length, 'an overflow chain has the length of its value', { at, length });
    return length - key.length;
  }

  /**
   * Registers another cell that refers to a chain of overflow pages. Returns false if the counter
   * is full; the cell then needs its own pages.
   */
  #shareOverflow(first: number): boolean {
    const f = this.#store.touch(first);
    const v = this.#store.views[cacheFrameChunk(f)] as DataView;
    const at = cacheFrameOffset(f) + overflowRefCountOffset;
    const more = v.getUint32(at, true);
    if (more === 0xffffffff) return false;
    v.setUint32(at, more + 1, true);
    this.#store.layout = Math.max(this.#store.layout, indexPageLayout.sharedKeys);
    return true;
  }

  /** Releases one reference to a chain of overflow pages. The last one frees the pages. */
  #freeOverflow(first: number): void {
    const head = this.#store.fetch(first);
    const more = (this.#store.views[cacheFrameChunk(head)] as DataView).getUint32(
      cacheFrameOffset(head) + overflowRefCountOffset,
      true,
    );
    if (more > 0) {
      this.#store.touch(first);
      (this.#store.views[cacheFrameChunk(head)] as DataView).setUint32(
        cacheFrameOffset(head) + overflowRefCountOffset,
        more - 1,
        true,
      );
      return;
    }
    for (let id = first; id !== 0;) {
      const f = this.#store.fetch(id);
      const next = (this.#store.views[cacheFrameChunk(f)] as DataView).getUint32(
        cacheFrameOffset(f) + overflowNextOffset,
        true,
      );
      this.#store.free(id);
      id = next;
    }
  }
}

/** The four bytes of a key after the first `prefix` bytes, as a number that sorts the same way. */
function keyHead(key: Uint8Array, prefix: number, n: number): number {
  if (prefix + 4 <= n)
    return (
      (((key[prefix] as number) << 24) |
        ((key[prefix + 1] as number) << 16) |
        ((key[prefix + 2] as number) << 8) |
        (key[prefix + 3] as number)) >>>
      0
    );
  let head = 0;
  for (let i = 0; i < 4; i++) head = (head << 8) | (prefix + i < n ? (key[prefix + i] as number) : 0);
  return head >>> 0;
}

/** Like `keyHead`, for the inline key at `b[k]`. */
function headAt(b: Buffer, k: number, prefix: number, inline: number): number {
  let head = 0;
  for (let i = 0; i < 4; i++) head = (head << 8) | (prefix + i < inline ? (b[k + prefix + i] as number) : 0);
  return head >>> 0;
}

/**
 * Recomputes the common prefix of a page's keys, and each key's head: the four bytes after that prefix, which are
 * stored in the page's slot array to speed up searches.
 */
function setHeads(b: Buffer, v: DataView, base: number): void {
  const n = v.getUint16(base + cellCountOffset, true);
  const leaf = b[base + pageTypeOffset] === indexPageType.leaf;
  const header = leaf ? leafCellHeaderBytes : branchCellHeaderBytes;
  const first = leaf ? 0 : 1;
  let prefix = 0;
  if (n > first) {
    // The keys are sorted, so all of them share the common prefix of the first and the last.
    const x = cellAt(v, base, first);
    const y = cellAt(v, base, n - 1);
    const m = Math.min(v.getUint16(x + inlineKeyLengthOffset, true), v.getUint16(y + inlineKeyLengthOffset, true));
    while (prefix < m && b[x + header + prefix] === b[y + header + prefix]) prefix++;
    // Cap the prefix if any cell stores only a short part of its long key inline: the prefix must fit in that part.
    for (let i = first; i < n && prefix > sharedPrefixMax; i++)
      if (isShortened(b, v, cellAt(v, base, i))) prefix = sharedPrefixMax;
  }
  v.setUint32(base + prefixLengthOffset, prefix, true);
  for (let i = first; i < n; i++) {
    const slot = base + indexPageHeaderBytes + cellSlotBytes * i;
    const c = base + v.getUint16(slot, true);
    v.setUint32(slot + 2, headAt(b, c + header, prefix, v.getUint16(c + inlineKeyLengthOffset, true)), true);
  }
}

/** Compares a cell's revision with another one; the newer one comes first. */
function compareRevision(v: DataView, c: number, main: number, sub: number): number {
  const cellMain = v.getUint16(c + mainRevHighOffset, true) * 4294967296 + v.getUint32(c + mainRevLowOffset, true);
  if (cellMain !== main) return cellMain > main ? -1 : 1;
  const cellSub = v.getUint32(c + subRevOffset, true);
  return cellSub === sub ? 0 : cellSub > sub ? -1 : 1;
}

/** Compares in cell order: by key, then the newer revision first. */
function compareCellPositions(a: CellPosition, b: CellPosition): number {
  return compareBytes(a.key, b.key) || b.main - a.main || b.sub - a.sub;
}

/** Offset of a page's cell at index `i`. */
function cellAt(v: DataView, base: number, i: number): number {
  return base + v.getUint16(base + indexPageHeaderBytes + cellSlotBytes * i, true);
}

/**
 * A cell's contribution to the live key count: 1 for the newest version of a key unless it is a tombstone, minus 1 if
 * an older tree already counts the key. 0 for all other versions.
 */
export function liveKeyDelta(flags: number): number {
  if ((flags & indexCellFlag.newest) === 0) return 0;
  return (flags & indexCellFlag.tombstone ? 0 : 1) - (flags & indexCellFlag.olderLive ? 1 : 0);
}

/** First overflow page of a cell's key; 0 if the key is short. */
function keyOverflowPage(b: Buffer, v: DataView, c: number, header: number): number {
  return (b[c] as number) & indexCellFlag.longKey
    ? v.getUint32(c + header + v.getUint16(c + inlineKeyLengthOffset, true) + 4, true)
    : 0;
}

/**
 * Whether the cell stores only `sharedKeyInlineBytes` of a long key inline, which it does when it shares the key's
 * overflow pages with another version.
 */
function isShortened(b: Buffer, v: DataView, c: number): boolean {
  return (
    ((b[c] as number) & indexCellFlag.longKey) !== 0 && v.getUint16(c + inlineKeyLengthOffset, true) < inlineKeyBytesMax
  );
}

function leafSize(b: Buffer, v: DataView, c: number): number {
  return (
    leafCellHeaderBytes +
    v.getUint16(c + inlineKeyLengthOffset, true) +
    ((b[c] as number) & indexCellFlag.longKey ? 8 : 0) +
    v.getUint16(c + payloadLengthOffset, true)
  );
}

function branchSize(b: Buffer, v: DataView, c: number): number {
  return (
    branchCellHeaderBytes +
    v.getUint16(c + inlineKeyLengthOffset, true) +
    ((b[c] as number) & indexCellFlag.longKey ? 8 : 0)
  );
}

function usedBytes(v: DataView, base: number): number {
  return (
    indexPageHeaderBytes +
    cellSlotBytes * v.getUint16(base + cellCountOffset, true) +
    indexPageBytes -
    v.getUint16(base + cellAreaOffset, true) -
    v.getUint16(base + deadBytesOffset, true)
  );
}

/** Copies between different buffers. For most cells a loop is faster than a native call. */
function moveBytes(from: Buffer, at: number, to: Buffer, target: number, size: number): void {
  if (size <= 96) for (let i = 0; i < size; i++) to[target + i] = from[at + i] as number;
  else from.copy(to, target, at, at + size);
}

function removeCell(b: Buffer, v: DataView, base: number, index: number, size: number): void {
  removeCells(b, v, base, index, 1, size);
}

/** Removes adjacent cells, which take `size` bytes together. */
function removeCells(b: Buffer, v: DataView, base: number, index: number, cells: number, size: number): void {
  const n = v.getUint16(base + cellCountOffset, true);
  const slot = base + indexPageHeaderBytes + cellSlotBytes * index;
  b.copyWithin(slot, slot + cellSlotBytes * cells, base + indexPageHeaderBytes + cellSlotBytes * n);
  v.setUint16(base + cellCountOffset, n - cells, true);
  v.setUint16(base + deadBytesOffset, v.getUint16(base + deadBytesOffset, true) + size, true);
  if (n === cells) {
    v.setUint16(base + cellAreaOffset, indexPageBytes, true);
    v.setUint16(base + deadBytesOffset, 0, true);
  }
}

function writeRevision(s: Buffer, inline: number, main: number, sub: number): void {
  s.writeUInt16LE(inline, inlineKeyLengthOffset);
  s.writeUInt16LE(Math.floor(main / 4294967296), mainRevHighOffset);
  s.writeUInt32LE(main % 4294967296, mainRevLowOffset);
  s.writeUInt32LE(sub, subRevOffset);
}

function copyInto(s: Buffer, at: number, from: Uint8Array, length: number): number {
  if (length <= 64) for (let i = 0; i < length; i++) s[at + i] = from[i] as number;
  else s.set(from.length === length ? from : from.subarray(0, length), at);
  return length;
}
