/**
 * The scanner for corrupt records: finds where a corrupt range ends, and which row it starts with. Replays, scans and
 * rewrites all use it. Their callers decide whether to reject the store, skip the range (`server/offline/store.ts`) or
 * repair it (`segment-repair.ts`).
 */
import type { Revision } from '../../backend.ts';
import {
  commitRecordMagic,
  decodeCommitRecord,
  isRowRecordType,
  recordHeaderBytes,
  isRecordIntact,
  revlogRecordType,
  revlogRecordTypeMax,
  revisionKeyBytes,
  rowMainRevision,
  rowRecordBytesMin,
  rowSubRevision,
  rowValueStart,
} from '../format.ts';
import type { LogSegmentFile, RowDirectory } from '../log-file.ts';
import { compareRevisions } from './segment-damage.ts';
import { correctSingleByteError } from './single-byte-error.ts';

/** Intact records between two faults that are at most this far apart may be the inside of one misplaced write. */
export const misplacedBytesMax = 64 * 1024;

/** Reads bytes [from, to) of a segment. */
export type SegmentRangeReader = (from: number, to: number) => Buffer;

/**
 * Decides whether the bytes at `b[0]`, which have a valid checksum, really are a log record. They could instead be part
 * of a stored value that happens to look like one.
 */
export type LogRecordPredicate = (b: Buffer, offset: number) => boolean;

export interface CorruptRange {
  /** Offset of the next intact record, or the end of the data. */
  readonly next: number;
  readonly bytes: Buffer;
  /** Whether the range is exactly one record. Otherwise it may have held any number of them. */
  readonly isSingleRecord: boolean;
}

/** The main revisions that the rows after a corrupt record can have. */
interface MainRevisions {
  readonly from: number;
  readonly to: number;
}

/**
 * Measures the corrupt range that begins with the record at `offset` of a file whose data ends at `end`. With `mains`,
 * the range includes the intact records of a misplaced block.
 */
export function scanCorruptRange(
  read: SegmentRangeReader,
  directory: () => RowDirectory,
  { offset, end, mains }: { readonly offset: number; readonly end: number; readonly mains?: MainRevisions },
  isOwn?: LogRecordPredicate,
): CorruptRange {
  let next = findNextIntactRecord(read, directory(), offset, end, isOwn);
  if (mains !== undefined) next = skipMisplacedRecords(read, directory(), { offset: next, end, mains });
  const bytes = read(offset, next);
  return { next, bytes, isSingleRecord: isSingleCorruptRecord(bytes) };
}

/**
 * Skips the intact records at `offset`, which follow corrupt bytes, if they end at a second fault nearby and cannot
 * belong there. The records between two independent faults are kept.
 */
function skipMisplacedRecords(
  read: SegmentRangeReader,
  directory: RowDirectory,
  { offset, end, mains }: { readonly offset: number; readonly end: number; readonly mains: MainRevisions },
): number {
  let isMisplaced = false;
  let last: Revision | undefined;
  let at = offset;
  for (let b; (b = readIntactRecord(read, at, end)) !== undefined; at += b.length) {
    if (at - offset > misplacedBytesMax) return offset;
    // The directory has only offsets at which a row begins.
    isMisplaced ||= directory.offsetAfter(at, end) < at + b.length;
    if (b[8] === revlogRecordType.commit) isMisplaced ||= decodeCommitRecord(b, 0)?.at.offset !== at;
    if (!isRowRecordType(b[8] as number)) continue;
    const row = { main: rowMainRevision(b, 0), sub: rowSubRevision(b, 0) };
    if (last !== undefined && compareRevisions(row, last) <= 0) return row.main < mains.from ? offset : at;
    isMisplaced ||= row.main < mains.from || row.main > mains.to || !directory.allows(row.main, row.sub, at);
    last = row;
  }
  if (at === offset || at >= end) return offset;
  // The block's last record ends in the original bytes, so neither its length nor its revision means anything.
  const next = searchIntactRecord(read, { corrupt: at, bound: directory.offsetAfter(at, end), end, head: 0 });
  if (isMisplaced) return next;
  // The records may also be later than the rows that follow them.
  const following = findFirstRow(read, next, end);
  const isEarly = last !== undefined && following !== undefined && compareRevisions(following, last) <= 0;
  return isEarly && following.main >= mains.from ? next : offset;
}

/** The first row among the intact records from `offset` on, if one is near. */
function findFirstRow(read: SegmentRangeReader, offset: number, end: number): Revision | undefined {
  for (let at = offset, b; at - offset <= misplacedBytesMax && (b = readIntactRecord(read, at, end)); at += b.length)
    if (isRowRecordType(b[8] as number)) return { main: rowMainRevision(b, 0), sub: rowSubRevision(b, 0) };
  return undefined;
}

/**
 * Finds the next intact record after the corrupt one at `corrupt`; returns `end` if there is none. If the corrupt
 * record's length is right, the next record follows directly. Otherwise every offset is tried, up to the next row in
 * the row directory.
 */
function findNextIntactRecord(
  read: SegmentRangeReader,
  directory: RowDirectory,
  corrupt: number,
  end: number,
  isOwn: LogRecordPredicate = () => true,
): number {
  const bound = directory.offsetAfter(corrupt, end);
  const head = corrupt + recordHeaderBytes <= end ? read(corrupt, corrupt + recordHeaderBytes).readUInt32LE(4) : 0;
  const next = corrupt + head;
  if (
    head >= recordHeaderBytes &&
    next <= bound &&
    (next === end || looksLikeRow(read, next, end) || isIntactAt(read, next, end))
  )
    return corrupt + inferCorruptRecordLength(read(corrupt, next));
  return searchIntactRecord(read, { corrupt, bound, end, head }, isOwn);
}

/** Tries every offset in (corrupt, bound). `head` is the corrupt record's length field. */
function searchIntactRecord(
  read: SegmentRangeReader,
  { corrupt, bound, end, head }: Readonly<Record<'corrupt' | 'bound' | 'end' | 'head', number>>,
  isOwn?: LogRecordPredicate,
): number {
  const b = read(corrupt, bound);
  for (let at = 1; at + recordHeaderBytes <= b.length; at++) {
    if (!mayStartRecord(b, at, end - corrupt)) continue;
    // If `at` differs from the corrupt record's length field in one byte, and the checksum confirms `at` as the true
    // length, then the next record starts here, whatever its type.
    if (differInOneByte(at, head) && isSingleCorruptRecord(b.subarray(0, at))) return corrupt + at;
    // Apply a stricter test before computing the expensive checksum: a value full of small numbers passes
    // `mayStartRecord` at many offsets.
    const isLikely = isRowRecordType(b[at + 8] as number)
      ? b[at + recordHeaderBytes + 8] === 0x5f
      : looksLikeCommitRecord(b, at);
    if (isLikely && isIntactAt(read, corrupt + at, end, isOwn)) return corrupt + at;
  }
  return bound;
}

function differInOneByte(a: number, b: number): boolean {
  return [0, 8, 16, 24].some((shift) => ((a ^ b) & ~(0xff << shift)) === 0);
}

/**
 * Finds the true length of a corrupt record whose length field says that it fills `positionBytes`. One wrong byte in
 * that field can make it point to the start of a later record, especially if rows have equal sizes. In that case, the
 * checksum matches a shorter length, which is returned.
 */
function inferCorruptRecordLength(positionBytes: Buffer): number {
  for (let unit = 1; unit <= positionBytes.length; unit *= 256) {
    const lowest = positionBytes.length - (Math.floor(positionBytes.length / unit) % 256) * unit;
    for (let length = lowest; length < positionBytes.length; length += unit)
      if (
        length + recordHeaderBytes <= positionBytes.length &&
        mayStartRecord(positionBytes, length, positionBytes.length) &&
        isSingleCorruptRecord(positionBytes.subarray(0, length))
      )
        return length;
  }
  return positionBytes.length;
}

/**
 * Like `scanCorruptRange`, for use while the store is being opened. If the record's length field is corrupt too, the
 * range ends at the next row with a plausible revision, or at the next commit record whose stored position is right.
 */
export function scanCorruptRangeAtOpen(
  f: LogSegmentFile,
  corrupt: number,
  end: number,
  mains: MainRevisions,
): CorruptRange {
  const read = (from: number, to: number): Buffer => {
    const b = Buffer.alloc(to - from);
    f.read(b, from);
    return b;
  };
  const isOwn: LogRecordPredicate = (b, offset) => {
    if (b[8] === revlogRecordType.commit) return decodeCommitRecord(b, 0)?.at.offset === offset;
    return (
      isRowRecordType(b[8] as number) &&
      b.length >= rowRecordBytesMin &&
      rowMainRevision(b, 0) >= mains.from &&
      rowMainRevision(b, 0) <= mains.to
    );
  };
  return scanCorruptRange(read, () => f.directory(), { offset: corrupt, end, mains }, isOwn);
}

/**
 * Reads the revision and key from a corrupt row record. Returns undefined unless the revision lies between those of the
 * neighbouring rows.
 */
export function identifyRowByNeighbors(
  f: LogSegmentFile,
  b: Buffer,
  at: number,
  positionBytes: { readonly before: Revision; readonly next: number; readonly end: number; readonly mainMax: number },
): { readonly revision: Revision; readonly key: Uint8Array } | undefined {
  const { before, next, end, mainMax } = positionBytes;
  const { revision, key } = identifyCorruptRow(b, at, { from: before.main, to: mainMax });
  if (revision === undefined || key === undefined || compareRevisions(before, revision) >= 0) return undefined;
  const head = Buffer.alloc(recordHeaderBytes + revisionKeyBytes);
  if (next + head.length > end || f.read(head, next) < head.length || !isRowRecordType(head[8] as number))
    return { revision, key };
  return compareRevisions(revision, { main: rowMainRevision(head, 0), sub: rowSubRevision(head, 0) }) < 0
    ? { revision, key }
    : undefined;
}

/** Whether the record at `offset` looks like a row, intact or corrupt. */
function looksLikeRow(read: SegmentRangeReader, offset: number, end: number): boolean {
  if (offset + recordHeaderBytes + revisionKeyBytes > end) return false;
  const b = read(offset, offset + recordHeaderBytes + revisionKeyBytes);
  return isRowRecordType(b[8] as number) && b[recordHeaderBytes + 8] === 0x5f && mayStartRecord(b, 0, end - offset);
}

/** Whether a corrupt range is a single record: its length field matches, or is the only thing that is wrong. */
function isSingleCorruptRecord(positionBytes: Buffer): boolean {
  if (positionBytes.length < recordHeaderBytes) return false;
  if (positionBytes.readUInt32LE(4) === positionBytes.length) return true;
  const b = Buffer.from(positionBytes);
  b.writeUInt32LE(b.length, 4);
  return isRecordIntact(b, 0, b.length);
}

/**
 * Length of the first row of a corrupt range. A bad sector usually starts within one row, and destroys further records
 * too.
 */
export function firstCorruptRowBytes(positionBytes: Buffer): number {
  const length = positionBytes.length < recordHeaderBytes ? 0 : positionBytes.readUInt32LE(4);
  return length >= rowRecordBytesMin && length < positionBytes.length && !isSingleCorruptRecord(positionBytes)
    ? length
    : positionBytes.length;
}

/**
 * Whether the corrupt record at `offset`, which a search for `row` ran into, is that row. It could also be another row
 * in the same bad sector.
 */
export function corruptRecordMatchesRow(
  read: SegmentRangeReader,
  offset: number,
  end: number,
  row: Revision & { readonly size: number },
): boolean {
  const next = offset + row.size;
  if (next > end) return false;
  const record = read(offset, next);
  const { revision } = identifyCorruptRow(record, 0, { from: row.main, to: row.main });
  if (revision?.sub === row.sub) return true;
  // The record's revision does not identify it. It is still the wanted row if it has that row's size, and is the only
  // record between that row's neighbours.
  if (record.readUInt32LE(4) !== row.size || isRecordIntact(record, 0, row.size)) return false;
  const isLater: LogRecordPredicate = (b) =>
    !isRowRecordType(b[8] as number) ||
    compareRevisions({ main: rowMainRevision(b, 0), sub: rowSubRevision(b, 0) }, row) > 0;
  return next === end || isIntactAt(read, next, end, isLater);
}

/** Whether a corrupt record looks like a commit. One byte may be wrong. */
export function looksLikeCommitRecord(b: Buffer, at: number): boolean {
  const magic = b.subarray(at + recordHeaderBytes, at + recordHeaderBytes + commitRecordMagic.length);
  return (
    magic.length === commitRecordMagic.length && commitRecordMagic.filter((byte, i) => byte !== magic[i]).length <= 1
  );
}

/** Whether a record could start at this offset. A cheap check that rules out nearly every offset. */
function mayStartRecord(b: Buffer, at: number, bytes: number): boolean {
  const type = b[at + 8] as number;
  if (type === 0 || type > revlogRecordTypeMax || b[at + 10] !== 0 || b[at + 11] !== 0) return false;
  const length = b.readUInt32LE(at + 4);
  return length >= recordHeaderBytes && at + length <= bytes;
}

function isIntactAt(read: SegmentRangeReader, offset: number, end: number, isOwn?: LogRecordPredicate): boolean {
  const b = readIntactRecord(read, offset, end);
  return b !== undefined && isOwn?.(b, offset) !== false;
}

function readIntactRecord(read: SegmentRangeReader, offset: number, end: number): Buffer | undefined {
  if (offset + recordHeaderBytes > end) return undefined;
  const length = read(offset, offset + recordHeaderBytes).readUInt32LE(4);
  if (length < recordHeaderBytes || offset + length > end) return undefined;
  const b = read(offset, offset + length);
  return isRecordIntact(b, 0, length) ? b : undefined;
}

/**
 * Offset of the complete row with this revision in a buffer, whatever precedes it; −1 if it does
 * not exist.
 */
export function findIntactRow(b: Buffer, main: number, sub: number, accepts?: (at: number) => boolean): number {
  const revision = Buffer.alloc(revisionKeyBytes, '_');
  revision.writeBigUInt64BE(BigInt(main), 0);
  revision.writeBigUInt64BE(BigInt(sub), 9);
  for (let found = b.indexOf(revision); found >= 0; found = b.indexOf(revision, found + 1)) {
    const at = found - recordHeaderBytes;
    if (at < 0 || !isRowRecordType(b[at + 8] as number) || !isRecordIntact(b, at, b.length)) continue;
    if (accepts?.(at) !== false) return at;
  }
  return -1;
}

/**
 * Finds the corrupt record that may be the row with this revision: the first corrupt record after the last intact
 * earlier row. Returns its offset, or −1 if there is none. The chain of record lengths must end exactly at `end`.
 */
export function findCorruptionAtRevision(b: Buffer, end: number, revision: Revision): number {
  let corrupt = -1;
  for (let at = 0; at < end; at += b.readUInt32LE(at + 4)) {
    if (!isRecordIntact(b, at, end)) corrupt = corrupt < 0 ? at : corrupt;
    else if (!isRowRecordType(b[at + 8] as number)) continue;
    else if (compareRevisions({ main: rowMainRevision(b, at), sub: rowSubRevision(b, at) }, revision) < 0) corrupt = -1;
    else break;
  }
  return corrupt;
}

/**
 * Reads the revision and key from a corrupt row record, correcting a single wrong byte if possible. More bytes may be
 * wrong, so a revision outside the range `mains` is treated as unknown.
 */
export function identifyCorruptRow(
  block: Buffer,
  start: number,
  mains: { readonly from: number; readonly to: number },
): { readonly revision: Revision | undefined; readonly key: Uint8Array | undefined } {
  const unknown = { revision: undefined, key: undefined };
  if (start + recordHeaderBytes + revisionKeyBytes > block.length) return unknown;
  const record = block.subarray(start, start + block.readUInt32LE(start + 4));
  const corrected = correctSingleByteError(record);
  // The length field itself may be wrong, in which case the key can extend beyond it.
  const b = corrected === record ? block.subarray(start) : corrected;
  if (
    b.length < recordHeaderBytes + revisionKeyBytes ||
    !isRowRecordType(b[8] as number) ||
    b[recordHeaderBytes + 8] !== 0x5f
  )
    return unknown;
  const main = rowMainRevision(b, 0);
  if (main < mains.from || main > mains.to) return unknown;
  return { revision: { main, sub: rowSubRevision(b, 0) }, key: parseRowKey(b, rowValueStart(b, 0)) };
}

/** Returns a copy of the key, which is the first field of an encoded `mvccpb.KeyValue`; undefined if malformed. */
function parseRowKey(b: Buffer, start: number): Uint8Array | undefined {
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
