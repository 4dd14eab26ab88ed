/**
 * Arranges the cells within a leaf or branch page (see `page-format.ts`). A page is given as a buffer `b`, a view `v`
 * of the same bytes, and its offset `base`. The caller marks a page as dirty before changing it.
 */
import {
  branchCellHeaderBytes,
  cellAreaOffset,
  cellCountOffset,
  deadBytesOffset,
  inlineKeyLengthOffset,
  leafCellHeaderBytes,
  indexPageBytes,
  indexPageHeaderBytes,
  indexPageType,
  prefixLengthOffset,
  sharedPrefixMax,
  cellSlotBytes,
  pageTypeOffset,
} from './page-format.ts';
import { isShortened, leafSize, branchSize } from './cell-codec.ts';

/** Holds a copy of a page during `compactPage`. */
const scratchPage = Buffer.allocUnsafeSlow(indexPageBytes);

/** Offset of a page's cell at index `i`. */
export function cellAt(v: DataView, base: number, i: number): number {
  return base + v.getUint16(base + indexPageHeaderBytes + cellSlotBytes * i, true);
}

export function usedBytes(v: DataView, base: number): number {
  return (
    indexPageHeaderBytes +
    cellSlotBytes * v.getUint16(base + cellCountOffset, true) +
    indexPageBytes -
    v.getUint16(base + cellAreaOffset, true) -
    v.getUint16(base + deadBytesOffset, true)
  );
}

/** Inserts an encoded cell into a page if it fits. */
export function tryInsertCell(
  b: Buffer,
  v: DataView,
  base: number,
  index: number,
  cell: Buffer,
  size: number,
): boolean {
  const n = v.getUint16(base + cellCountOffset, true);
  let upper = v.getUint16(base + cellAreaOffset, true);
  const lower = indexPageHeaderBytes + cellSlotBytes * n;
  if (upper - lower < size + cellSlotBytes) {
    const holes = v.getUint16(base + deadBytesOffset, true);
    if (upper - lower + holes < size + cellSlotBytes) return false;
    compactPage(b, v, base);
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
export function compactPage(b: Buffer, v: DataView, base: number): void {
  const copy = scratchPage;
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

export function removeCell(b: Buffer, v: DataView, base: number, index: number, size: number): void {
  removeCells(b, v, base, index, 1, size);
}

/** Removes adjacent cells, which take `size` bytes together. */
export function removeCells(b: Buffer, v: DataView, base: number, index: number, cells: number, size: number): void {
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

/**
 * Returns the index at which to split a page into two halves of equal byte size. Every cell is smaller than a quarter
 * of a page, so neither half is empty.
 */
export function splitIndex(b: Buffer, v: DataView, base: number, leaf: boolean): number {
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
export function moveCells(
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
  if (moved > 0) compactPage(b, v, base);
  setHeads(b, v, base);
  setHeads(tb, tv, tbase);
}

/** Number of leading bytes that a cell's key and another one share; at least `from`. */
export function sharedFrom(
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

/** The four bytes of a key after the first `prefix` bytes, as a number that sorts the same way. */
export function keyHead(key: Uint8Array, prefix: number, n: number): number {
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
export function headAt(b: Buffer, k: number, prefix: number, inline: number): number {
  let head = 0;
  for (let i = 0; i < 4; i++) head = (head << 8) | (prefix + i < inline ? (b[k + prefix + i] as number) : 0);
  return head >>> 0;
}

/**
 * Recomputes the common prefix of a page's keys, and each key's head: the four bytes after that prefix, which are
 * stored in the page's slot array to speed up searches.
 */
export function setHeads(b: Buffer, v: DataView, base: number): void {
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

/** Copies between different buffers. For most cells a loop is faster than a native call. */
export function moveBytes(from: Buffer, at: number, to: Buffer, target: number, size: number): void {
  if (size <= 96) for (let i = 0; i < size; i++) to[target + i] = from[at + i] as number;
  else from.copy(to, target, at, at + size);
}
