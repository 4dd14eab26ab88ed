/** Recovers the readable parts of a damaged record, and finds the next intact one. */
import { CorruptError, type Revision } from '../backend.ts';
import {
  commitMagic,
  decodeCommit,
  isRow,
  recordHeader,
  recordIsSound,
  recordType,
  recordTypeMax,
  revisionKeyBytes,
  rowMain,
  rowMin,
  rowSub,
  rowValueStart,
} from './format.ts';
import { type LogFile, RowDirectory } from './log-file.ts';
import { withoutWrongByte } from './wrong-byte.ts';

/** Reads bytes [from, to) of a segment. */
export type ReadStretch = (from: number, to: number) => Buffer;

/**
 * Whether the record at `b[0]`, whose checksum is right, belongs to the log. A value may contain
 * bytes that look like a record.
 */
export type IsOwn = (b: Buffer, offset: number) => boolean;

/**
 * Finds the next intact record after the damaged one at `damaged`; returns `end` if there is none.
 * If the damaged record's length is right, it follows directly. Otherwise every byte is tried, up
 * to the next row in the directory.
 */
export function nextSound(read: ReadStretch, directory: RowDirectory, damaged: number, end: number, isOwn: IsOwn = () => true): number {
  const bound = directory.offsetBehind(damaged, end);
  const head = damaged + recordHeader <= end ? read(damaged, damaged + recordHeader).readUInt32LE(4) : 0;
  const next = damaged + head;
  if (head >= recordHeader && next <= bound && (next === end || looksLikeRow(read, next, end) || soundAt(read, next, end)))
    return damaged + provenLength(read(damaged, next));
  const b = read(damaged, bound);
  for (let at = 1; at + recordHeader <= b.length; at++) {
    if (!mayBegin(b, at, end - damaged)) continue;
    // If the checksum proves the length, any record may follow.
    if (differInOneByte(at, head) && isOneRecord(b.subarray(0, at))) return damaged + at;
    // A value full of small numbers passes `mayBegin` at many positions, and each checksum is long.
    const isLikely = isRow(b[at + 8] as number) ? b[at + recordHeader + 8] === 0x5f : wasCommit(b, at);
    if (isLikely && soundAt(read, damaged + at, end, isOwn)) return damaged + at;
  }
  return bound;
}

function differInOneByte(a: number, b: number): boolean {
  return [0, 8, 16, 24].some((shift) => ((a ^ b) & ~(0xff << shift)) === 0);
}

/**
 * Length of the damaged record that seems to fill `place`. A wrong byte in its length can lead to
 * the start of a later record, often so if rows have equal sizes. The checksum then fits a shorter one.
 */
export function provenLength(place: Buffer): number {
  for (let unit = 1; unit <= place.length; unit *= 256) {
    const lowest = place.length - (Math.floor(place.length / unit) % 256) * unit;
    for (let length = lowest; length < place.length; length += unit)
      if (length + recordHeader <= place.length && mayBegin(place, length, place.length) && isOneRecord(place.subarray(0, length)))
        return length;
  }
  return place.length;
}

/**
 * Finds the record at which a replay continues after a damaged one. That is the next record or, if
 * the length is damaged, too, the next row with a plausible revision or the next commit that
 * contains its own position.
 */
export function nextInReplay(f: LogFile, damaged: number, end: number, mains: { readonly from: number; readonly to: number }): number {
  const read = (from: number, to: number): Buffer => {
    const b = Buffer.alloc(to - from);
    f.read(b, from);
    return b;
  };
  return nextSound(read, directoryOf(f), damaged, end, (b, offset) => {
    if (b[8] === recordType.commit) return decodeCommit(b, 0)?.at.offset === offset;
    return isRow(b[8] as number) && b.length >= rowMin && rowMain(b, 0) >= mains.from && rowMain(b, 0) <= mains.to;
  });
}

/**
 * Identifies the row of a damaged record. Its revision must be between those of its neighbours;
 * otherwise it is ignored.
 */
export function rowBetween(
  f: LogFile,
  b: Buffer,
  at: number,
  place: { readonly before: Revision; readonly next: number; readonly end: number; readonly mainMax: number },
): { readonly revision: Revision; readonly key: Uint8Array } | undefined {
  const { before, next, end, mainMax } = place;
  const { revision, key } = damagedRow(b, at, { from: before.main, to: mainMax });
  if (revision === undefined || key === undefined || compareRevisions(before, revision) >= 0) return undefined;
  const head = Buffer.alloc(recordHeader + revisionKeyBytes);
  if (next + head.length > end || f.read(head, next) < head.length || !isRow(head[8] as number)) return { revision, key };
  return compareRevisions(revision, { main: rowMain(head, 0), sub: rowSub(head, 0) }) < 0 ? { revision, key } : undefined;
}

function compareRevisions(a: Revision, b: Revision): number {
  return a.main - b.main || a.sub - b.sub;
}

/**
 * The directory from memory or the footer. Rebuilding it from the file would stop at the damage.
 */
function directoryOf(f: LogFile): RowDirectory {
  try {
    return f.directory();
  } catch (error) {
    if (!(error instanceof CorruptError)) throw error;
    return new RowDirectory();
  }
}

/** Whether the record at `offset` looks like a row, intact or damaged. */
function looksLikeRow(read: ReadStretch, offset: number, end: number): boolean {
  if (offset + recordHeader + revisionKeyBytes > end) return false;
  const b = read(offset, offset + recordHeader + revisionKeyBytes);
  return isRow(b[8] as number) && b[recordHeader + 8] === 0x5f && mayBegin(b, 0, end - offset);
}

/**
 * Whether a damaged place contains a single record: its length fits, or is the only thing that is
 * wrong.
 */
export function isOneRecord(place: Buffer): boolean {
  if (place.length < recordHeader) return false;
  if (place.readUInt32LE(4) === place.length) return true;
  const b = Buffer.from(place);
  b.writeUInt32LE(b.length, 4);
  return recordIsSound(b, 0, b.length);
}

/**
 * Length of the row with which a damaged place begins. A bad sector usually begins within one row,
 * and takes further records with it.
 */
export function firstRowBytes(place: Buffer): number {
  const length = place.length < recordHeader ? 0 : place.readUInt32LE(4);
  return length >= rowMin && length < place.length && !isOneRecord(place) ? length : place.length;
}

/**
 * Whether the record at `offset`, where a search for a row met damage, is that row. It may also be
 * another one in the same bad sector.
 */
export function isPlaceOf(read: ReadStretch, offset: number, end: number, row: Revision & { readonly size: number }): boolean {
  const next = offset + row.size;
  if (next > end) return false;
  const record = read(offset, next);
  const { revision } = damagedRow(record, 0, { from: row.main, to: row.main });
  if (revision?.sub === row.sub) return true;
  // Otherwise it must be the only record between the row's neighbours.
  if (record.readUInt32LE(4) !== row.size || recordIsSound(record, 0, row.size)) return false;
  const isLater: IsOwn = (b) => !isRow(b[8] as number) || compareRevisions({ main: rowMain(b, 0), sub: rowSub(b, 0) }, row) > 0;
  return next === end || soundAt(read, next, end, isLater);
}

/** Whether a damaged record looks like a commit. One byte may be wrong. */
export function wasCommit(b: Buffer, at: number): boolean {
  const magic = b.subarray(at + recordHeader, at + recordHeader + commitMagic.length);
  return magic.length === commitMagic.length && commitMagic.filter((byte, i) => byte !== magic[i]).length <= 1;
}

/** A fast check that excludes nearly every position. */
function mayBegin(b: Buffer, at: number, bytes: number): boolean {
  const type = b[at + 8] as number;
  if (type === 0 || type > recordTypeMax || b[at + 10] !== 0 || b[at + 11] !== 0) return false;
  const length = b.readUInt32LE(at + 4);
  return length >= recordHeader && at + length <= bytes;
}

function soundAt(read: ReadStretch, offset: number, end: number, isOwn?: IsOwn): boolean {
  if (offset + recordHeader > end) return false;
  const length = read(offset, offset + recordHeader).readUInt32LE(4);
  if (length < recordHeader || offset + length > end) return false;
  const b = read(offset, offset + length);
  return recordIsSound(b, 0, length) && isOwn?.(b, offset) !== false;
}

/**
 * Offset of the complete row with this revision in a buffer, whatever precedes it; −1 if it does
 * not exist.
 */
export function soundRow(b: Buffer, main: number, sub: number): number {
  const revision = Buffer.alloc(revisionKeyBytes, '_');
  revision.writeBigUInt64BE(BigInt(main), 0);
  revision.writeBigUInt64BE(BigInt(sub), 9);
  for (let found = b.indexOf(revision); found >= 0; found = b.indexOf(revision, found + 1)) {
    const at = found - recordHeader;
    if (at >= 0 && isRow(b[at + 8] as number) && recordIsSound(b, at, b.length)) return at;
  }
  return -1;
}

/**
 * Offset of the first damaged record after the last intact row before a revision; −1 if there is
 * none. The lengths of the records before `end` must lead there.
 */
export function damageInPlaceOf(b: Buffer, end: number, revision: Revision): number {
  let damaged = -1;
  for (let at = 0; at < end; at += b.readUInt32LE(at + 4)) {
    if (!recordIsSound(b, at, end)) damaged = damaged < 0 ? at : damaged;
    else if (!isRow(b[at + 8] as number)) continue;
    else if (compareRevisions({ main: rowMain(b, at), sub: rowSub(b, at) }, revision) < 0) damaged = -1;
    else break;
  }
  return damaged;
}

/**
 * Identifies the row of a damaged record from its own bytes. More than one of them may be wrong, so
 * a revision outside `mains` is ignored.
 */
export function damagedRow(
  block: Buffer,
  start: number,
  mains: { readonly from: number; readonly to: number },
): { readonly revision: Revision | undefined; readonly key: Uint8Array | undefined } {
  const unknown = { revision: undefined, key: undefined };
  if (start + recordHeader + revisionKeyBytes > block.length) return unknown;
  const record = block.subarray(start, start + block.readUInt32LE(start + 4));
  const corrected = withoutWrongByte(record);
  // The length may be what is wrong, and then the key can end behind it.
  const b = corrected === record ? block.subarray(start) : corrected;
  if (b.length < recordHeader + revisionKeyBytes || !isRow(b[8] as number) || b[recordHeader + 8] !== 0x5f) return unknown;
  const main = rowMain(b, 0);
  if (main < mains.from || main > mains.to) return unknown;
  return { revision: { main, sub: rowSub(b, 0) }, key: keyOf(b, rowValueStart(b, 0)) };
}

/** The first field of `mvccpb.KeyValue` bytes. */
function keyOf(b: Buffer, start: number): Uint8Array | undefined {
  if (b[start] !== 0x0a) return undefined;
  let length = 0;
  let at = start + 1;
  for (let shift = 0; shift < 28; shift += 7) {
    const byte = b[at++] ?? 0;
    length += (byte & 127) * 2 ** shift;
    if (byte < 128) break;
  }
  return length === 0 || at + length > b.length ? undefined : Uint8Array.from(b.subarray(at, at + length));
}
