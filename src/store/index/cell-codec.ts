/**
 * Encodes, measures and compares single cells (see `page-format.ts`). A cell is given as a buffer `b`, a view `v` of
 * the same bytes, and its offset `c`; `header` is the size of a leaf or branch cell's header.
 */
import {
  branchCellHeaderBytes,
  indexCellFlag,
  childPageOffset,
  inlineKeyLengthOffset,
  inlineKeyBytesMax,
  inlinePayloadBytesMax,
  leafCellHeaderBytes,
  liveCountOffset,
  mainRevHighOffset,
  mainRevLowOffset,
  payloadLengthOffset,
  sharedKeyInlineBytes,
  subRevOffset,
} from './page-format.ts';
import type { IndexPageStore } from './page-store.ts';
import { writeOverflow, readOverflow, compareOverflow, shareOverflow } from './overflow-pages.ts';

/**
 * Encodes a leaf cell into the scratch buffer `s`; returns its size.
 *
 * @param chain  overflow pages that already contain the key and can be shared; 0 = none
 */
export function encodeLeafCell(
  store: IndexPageStore,
  s: Buffer,
  key: Uint8Array,
  main: number,
  sub: number,
  flags: number,
  payload: Uint8Array,
  payloadLength: number,
  chain: number,
): number {
  const long = key.length > inlineKeyBytesMax;
  const longPayload = payloadLength > inlinePayloadBytesMax;
  const shared = chain !== 0 && shareOverflow(store, chain);
  const inline = shared ? sharedKeyInlineBytes : long ? inlineKeyBytesMax : key.length;
  s[0] = flags | (long ? indexCellFlag.longKey : 0) | (longPayload ? indexCellFlag.longPayload : 0);
  writeRevision(s, inline, main, sub);
  s.writeUInt16LE(longPayload ? 8 : payloadLength, payloadLengthOffset);
  let at = leafCellHeaderBytes + copyInto(s, leafCellHeaderBytes, key, inline);
  if (long) {
    s.writeUInt32LE(key.length, at);
    s.writeUInt32LE(shared ? chain : writeOverflow(store, key), at + 4);
    at += 8;
  }
  if (longPayload) {
    s.writeUInt32LE(payloadLength, at);
    s.writeUInt32LE(writeOverflow(store, payload.subarray(0, payloadLength)), at + 4);
    return at + 8;
  }
  return at + copyInto(s, at, payload, payloadLength);
}

/**
 * Encodes a branch cell. Unlike a leaf cell, it keeps all 400 inline bytes of a long key even if the overflow pages
 * are shared, since there is only one branch cell per child page.
 */
export function encodeBranchCell(
  store: IndexPageStore,
  s: Buffer,
  key: Uint8Array,
  main: number,
  sub: number,
  child: number,
  count: number,
  chain: number,
): number {
  const long = key.length > inlineKeyBytesMax;
  const inline = long ? inlineKeyBytesMax : key.length;
  s[0] = long ? indexCellFlag.longKey : 0;
  writeRevision(s, inline, main, sub);
  s.writeUInt32LE(child, childPageOffset);
  s.writeUInt32LE(count, liveCountOffset);
  const at = branchCellHeaderBytes + copyInto(s, branchCellHeaderBytes, key, inline);
  if (!long) return at;
  s.writeUInt32LE(key.length, at);
  s.writeUInt32LE(chain !== 0 && shareOverflow(store, chain) ? chain : writeOverflow(store, key), at + 4);
  return at + 8;
}

/** A copy of a cell's whole key. */
export function cellKey(store: IndexPageStore, b: Buffer, v: DataView, c: number, header: number): Buffer {
  const inline = v.getUint16(c + inlineKeyLengthOffset, true);
  if ((b[c] as number) & indexCellFlag.longKey)
    return readOverflow(store, v.getUint32(c + header + inline + 4, true), v.getUint32(c + header + inline, true));
  return Buffer.from(b.subarray(c + header, c + header + inline));
}

/** Up to this many bytes, a loop compares faster than a native call. */
const loopCompareBytesMax = 48;

/** Compares a cell's whole key with another one: negative, 0 or positive. */
export function compareCellKey(
  store: IndexPageStore,
  b: Buffer,
  v: DataView,
  c: number,
  header: number,
  key: Uint8Array,
): number {
  const inline = v.getUint16(c + inlineKeyLengthOffset, true);
  const k = c + header;
  const m = Math.min(inline, key.length);
  let d = m > loopCompareBytesMax ? b.compare(key, 0, m, k, k + m) : 0;
  if (m <= loopCompareBytesMax) for (let i = 0; i < m && d === 0; i++) d = (b[k + i] as number) - (key[i] as number);
  if (d !== 0) return d;
  if (((b[c] as number) & indexCellFlag.longKey) === 0) return inline - key.length;
  if (key.length <= inline) return 1;
  return compareOverflow(store, v.getUint32(k + inline + 4, true), v.getUint32(k + inline, true), key);
}

/** Compares a cell's revision with another one; the newer one comes first. */
export function compareRevision(v: DataView, c: number, main: number, sub: number): number {
  const cellMain = v.getUint16(c + mainRevHighOffset, true) * 4294967296 + v.getUint32(c + mainRevLowOffset, true);
  if (cellMain !== main) return cellMain > main ? -1 : 1;
  const cellSub = v.getUint32(c + subRevOffset, true);
  return cellSub === sub ? 0 : cellSub > sub ? -1 : 1;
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
export function keyOverflowPage(b: Buffer, v: DataView, c: number, header: number): number {
  return (b[c] as number) & indexCellFlag.longKey
    ? v.getUint32(c + header + v.getUint16(c + inlineKeyLengthOffset, true) + 4, true)
    : 0;
}

/**
 * Whether the cell stores only `sharedKeyInlineBytes` of a long key inline, which it does when it shares the key's
 * overflow pages with another version.
 */
export function isShortened(b: Buffer, v: DataView, c: number): boolean {
  return (
    ((b[c] as number) & indexCellFlag.longKey) !== 0 && v.getUint16(c + inlineKeyLengthOffset, true) < inlineKeyBytesMax
  );
}

export function leafSize(b: Buffer, v: DataView, c: number): number {
  return (
    leafCellHeaderBytes +
    v.getUint16(c + inlineKeyLengthOffset, true) +
    ((b[c] as number) & indexCellFlag.longKey ? 8 : 0) +
    v.getUint16(c + payloadLengthOffset, true)
  );
}

export function branchSize(b: Buffer, v: DataView, c: number): number {
  return (
    branchCellHeaderBytes +
    v.getUint16(c + inlineKeyLengthOffset, true) +
    ((b[c] as number) & indexCellFlag.longKey ? 8 : 0)
  );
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
