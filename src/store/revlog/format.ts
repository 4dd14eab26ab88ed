/**
 * The format of the revision log on disk. All numbers are little-endian, except in revision keys, which are etcd's. A
 * row is the record of one put or delete; it is dead once a compaction has removed it. The small buckets are all of
 * etcd's buckets other than `key`, and an image is a full copy of them.
 *
 * A segment is one file of records, `FFFFFFFFF-LLLLLLLLL-GGGG.seg` (hexadecimal: the first and last segment number that
 * it contains, and its generation). It is written once, from beginning to end. A rewrite omits dead rows, and joins one
 * or more neighbouring segments into one file of the next generation. That file is synced before it gets its name, and
 * takes effect as soon as it is renamed. If two files contain the same segments, the one with more segments is used, or
 * else the one with the higher generation; the other one is a leftover. `*.tmp` is always a leftover.
 *
 * Record, header of 12 bytes:
 *
 *   0 u32  CRC-32C of bytes [4, length)
 *   4 u32  length of the whole record
 *   8 u8   type
 *   9 u8   padding at the end of the record (rows have at least 32 bytes, so that one bit for each
 *          32 bytes of a file can mark the dead ones)
 *  10 u16  0
 *  12      body, by type:
 *
 *   1 put, 2 tombstone
 *                etcd's revision key (u64 big-endian main, `_`, u64 big-endian sub, and `t` for a
 *                tombstone: 17 or 18 bytes), then mvccpb.KeyValue bytes
 *   3 commit     8 bytes "TSCOMMIT"; f64 number; u32 segment, u32 offset of this record; u32, u32
 *                end of the previous commit (which was durable when this one was written); f64
 *                consistent index; f64 term; f64 newest main revision; f64 live rows; f64 bytes of
 *                rows and f64 high-water mark in pages, both as bbolt would have them
 *                (`bolt-size.ts`); f64 bytes for each of the nine small buckets; u32 segment in
 *                which the last complete image of the small buckets starts; u32 confState bytes
 *                (0xffffffff = none), raftpb.ConfState
 *   4 kills      u32 count, then for each row that died: u32 main low, u16 main high, u32 sub
 *   5 change     of a small bucket: u8 bucket, u8 1 put or 0 delete, u32 key bytes, key, value
 *   6 image      a part of the small buckets at this point: u8 1 for the first part of an image, 2
 *                for the last (3 both); u32 bytes of `from`, from; u32 bytes of `to` (0xffffffff =
 *                no end), to; u32 count, then u32 key bytes, u32 value bytes, key, value. Keys
 *                begin with the bucket number.
 *   7 footer     u32 count, then for about each 4 KiB of the file: f64 main, u32 sub, u32 offset of
 *                a row; u32 count, then u32 offsets of rows that died while the file was written
 *   8 header     8 bytes "TSREVLOG"; u32 format version (1); u32 first, u32 last segment; u32
 *                generation; u32, u32 end of the previous commit (0 in the first segment); f64
 *                number of that commit; u32, u32 in a rewritten file: position of the log at which
 *                the omitted rows were dead (0, 0 otherwise)
 *   9 trailer    last record of a finished file: 8 bytes "TSSEALED"; u32 offset of the footer; f64
 *                main, u32 sub of the first row; f64 main, u32 sub of the last row (0 without
 *                rows); f64 rows; f64 bytes of rows
 *
 * The content of the small buckets is the last complete image, and the changes after its start.
 * Every segment starts with an image, or continues one that did not fit in the previous segments.
 * An image is written in slices between the commits. Later slices include the changes made before
 * them, so a replay in order gives the right content. Only segments before the newest complete
 * image are ever rewritten; that drops changes, images and commits.
 *
 * How to introduce a later format: three things never change, so that each program can recognise a
 * later format (`newerFormatVersion`) and refuse it before it changes anything. These are the names of
 * segments, the first 12 bytes of a record, and that a segment begins with a record that contains
 * "TSREVLOG" and the version. Version N + 1 is for a change that would mislead a program of version
 * N: a new record type, a new meaning, a tenth small bucket (a commit has space for nine). A
 * program reads all versions up to its own, by the version in each segment's header. It writes the
 * newest one, and a rewrite converts old segments. A release that only reads N + 1 comes before the
 * first one that writes it, so that users can go back by one release.
 */
import { crc32c } from '../../base/crc32c.ts';
import { reseedCrc32c } from '../../base/crc32c-math.ts';
import type { ConfState } from '../../raft/types.ts';
import { ConfStateCodec } from '../../api/gen/raftpb.ts';

export const revlogFormatVersion = 1;
export const recordHeaderBytes = 12;
export const rowRecordBytesMin = 32;
export const revlogRecordType = {
  put: 1,
  tombstone: 2,
  commit: 3,
  kills: 4,
  change: 5,
  image: 6,
  footer: 7,
  header: 8,
  trailer: 9,
} as const;
export const revlogRecordTypeMax = 9;
export const revisionKeyBytes = 17;
export const bucketCount = 9;
export const killEntryBytes = 10;

const none = 0xffffffff;
export const commitRecordMagic = Buffer.from('TSCOMMIT', 'latin1');
const headerMagic = 'TSREVLOG';
const trailerMagic = 'TSSEALED';

/** A position in the log. */
export interface LogPosition {
  readonly segment: number;
  readonly offset: number;
}

export function compareLogPositions(a: LogPosition, b: LogPosition): number {
  return a.segment !== b.segment ? a.segment - b.segment : a.offset - b.offset;
}

/** The content of a commit record, which makes the records before it take effect and stores the store's state. */
export interface CommitRecord {
  readonly number: number;
  /** Start of the commit record. */
  readonly at: LogPosition;
  /** End of the previous commit. */
  readonly before: LogPosition;
  readonly consistentIndex: number;
  readonly consistentTerm: number;
  readonly confState: ConfState | undefined;
  readonly lastMain: number;
  readonly liveRows: number;
  readonly rowCost: number;
  readonly highWaterPages: number;
  readonly bucketBytes: readonly number[];
  readonly imageSegment: number;
}

export interface SegmentHeader {
  readonly first: number;
  readonly last: number;
  readonly generation: number;
  readonly before: LogPosition;
  readonly commitsBefore: number;
  readonly deadAsOf: LogPosition;
}

export interface SegmentTrailer {
  readonly footer: number;
  readonly firstMain: number;
  readonly firstSub: number;
  readonly lastMain: number;
  readonly lastSub: number;
  readonly rows: number;
  readonly rowBytes: number;
}

export const headerRecordBytes = recordHeaderBytes + 8 + 4 * 4 + 8 + 8 + 8;
export const trailerRecordBytes = recordHeaderBytes + 8 + 4 + 12 + 12 + 8 + 8;

/** Writes checksum, length and type of the record at `b[at]`. */
export function writeRecordHeader(b: Buffer, at: number, length: number, type: number, padding = 0): void {
  b.writeUInt32LE(length, at + 4);
  b[at + 8] = type;
  b[at + 9] = padding;
  b[at + 10] = 0;
  b[at + 11] = 0;
  b.writeUInt32LE(crc32c(0, b, at + 4, at + length), at);
}

/** Whether the record at `at` is complete in `b` before `end`, and its checksum is right. */
export function isRecordIntact(b: Buffer, at: number, end: number): boolean {
  if (at + recordHeaderBytes > end) return false;
  const length = b.readUInt32LE(at + 4);
  if (length < recordHeaderBytes || at + length > end) return false;
  const type = b[at + 8] as number;
  return type > 0 && type <= revlogRecordTypeMax && crc32c(0, b, at + 4, at + length) === b.readUInt32LE(at);
}

export function rowRecordBytes(tombstone: boolean, kvBytes: number): number {
  return Math.max(rowRecordBytesMin, recordHeaderBytes + revisionKeyBytes + (tombstone ? 1 : 0) + kvBytes);
}

export function encodeRowRecord(
  b: Buffer,
  at: number,
  length: number,
  main: number,
  sub: number,
  tombstone: boolean,
  kv: Uint8Array,
): void {
  let o = at + recordHeaderBytes;
  b.writeUInt32BE(Math.floor(main / 4294967296), o);
  b.writeUInt32BE(main % 4294967296, o + 4);
  b[o + 8] = 0x5f;
  b.writeUInt32BE(0, o + 9);
  b.writeUInt32BE(sub, o + 13);
  o += revisionKeyBytes;
  if (tombstone) b[o++] = 0x74;
  b.set(kv, o);
  const padding = at + length - o - kv.length;
  if (padding > 0) b.fill(0, at + length - padding, at + length);
  writeRecordHeader(b, at, length, tombstone ? revlogRecordType.tombstone : revlogRecordType.put, padding);
}

export function isRowRecordType(type: number): boolean {
  return type === revlogRecordType.put || type === revlogRecordType.tombstone;
}
export function rowMainRevision(b: Buffer, at: number): number {
  return b.readUInt32BE(at + recordHeaderBytes) * 4294967296 + b.readUInt32BE(at + recordHeaderBytes + 4);
}
export function rowSubRevision(b: Buffer, at: number): number {
  return b.readUInt32BE(at + recordHeaderBytes + 13);
}
/** Whether `b` is exactly the intact record of the row with this revision. */
export function isRowRecordOf(b: Buffer, { main, sub }: { readonly main: number; readonly sub: number }): boolean {
  return (
    b.length >= rowRecordBytesMin &&
    b.readUInt32LE(4) === b.length &&
    isRecordIntact(b, 0, b.length) &&
    isRowRecordType(b[8] as number) &&
    rowMainRevision(b, 0) === main &&
    rowSubRevision(b, 0) === sub
  );
}
/** The `mvccpb.KeyValue` bytes of a row, as a view. */
export function rowValue(b: Buffer, at: number): Buffer {
  return b.subarray(rowValueStart(b, at), rowValueEnd(b, at));
}

export function rowValueStart(b: Buffer, at: number): number {
  return at + recordHeaderBytes + revisionKeyBytes + (b[at + 8] === revlogRecordType.tombstone ? 1 : 0);
}

export function rowValueEnd(b: Buffer, at: number): number {
  return at + b.readUInt32LE(at + 4) - (b[at + 9] as number);
}

/** Continues a CRC-32C over the revision key and value of a row. Its record must be known to be intact. */
export function hashRowRecord(seed: number, b: Buffer, at: number): number {
  const from = at + recordHeaderBytes;
  const to = rowValueEnd(b, at);
  const isPadded = b[at + 9] !== 0;
  if (isPadded) return crc32c(seed, b, from, to);
  // The record's checksum covers the same bytes, with the checksum of its header as the seed.
  return reseedCrc32c(seed, crc32c(0, b, at + 4, from), b.readUInt32LE(at), to - from);
}

export function encodeCommitRecord(state: CommitRecord): Buffer {
  const conf = state.confState === undefined ? undefined : ConfStateCodec.encode(state.confState);
  const length = recordHeaderBytes + 8 + 8 + 16 + 6 * 8 + bucketCount * 8 + 8 + (conf?.length ?? 0);
  const b = Buffer.alloc(length);
  let o = commitRecordMagic.copy(b, recordHeaderBytes) + recordHeaderBytes;
  o = b.writeDoubleLE(state.number, o);
  o = b.writeUInt32LE(state.at.segment, o);
  o = b.writeUInt32LE(state.at.offset, o);
  o = b.writeUInt32LE(state.before.segment, o);
  o = b.writeUInt32LE(state.before.offset, o);
  o = b.writeDoubleLE(state.consistentIndex, o);
  o = b.writeDoubleLE(state.consistentTerm, o);
  o = b.writeDoubleLE(state.lastMain, o);
  o = b.writeDoubleLE(state.liveRows, o);
  o = b.writeDoubleLE(state.rowCost, o);
  o = b.writeDoubleLE(state.highWaterPages, o);
  for (let i = 0; i < bucketCount; i++) o = b.writeDoubleLE(state.bucketBytes[i] ?? 0, o);
  o = b.writeUInt32LE(state.imageSegment, o);
  o = b.writeUInt32LE(conf === undefined ? none : conf.length, o);
  if (conf !== undefined) b.set(conf, o);
  writeRecordHeader(b, 0, length, revlogRecordType.commit);
  return b;
}

/**
 * Decodes the commit record at `b[at]`.
 * @returns undefined if it is not a commit record. A valid checksum alone does not prove that it is one, since a stored
 * value may contain bytes that look like a record
 */
export function decodeCommitRecord(b: Buffer, at: number): CommitRecord | undefined {
  const length = b.readUInt32LE(at + 4);
  if (
    b[at + 8] !== revlogRecordType.commit ||
    length < recordHeaderBytes + 160 ||
    b.compare(commitRecordMagic, 0, 8, at + recordHeaderBytes, at + recordHeaderBytes + 8) !== 0
  )
    return undefined;
  let o = at + recordHeaderBytes + 8;
  const f64 = (): number => {
    o += 8;
    return b.readDoubleLE(o - 8);
  };
  const u32 = (): number => {
    o += 4;
    return b.readUInt32LE(o - 4);
  };
  const number = f64();
  const own = { segment: u32(), offset: u32() };
  const before = { segment: u32(), offset: u32() };
  const consistentIndex = f64();
  const consistentTerm = f64();
  const lastMain = f64();
  const liveRows = f64();
  const rowCost = f64();
  const highWaterPages = f64();
  const bucketBytes: number[] = [];
  for (let i = 0; i < bucketCount; i++) bucketBytes.push(f64());
  const imageSegment = u32();
  const confBytes = u32();
  const confState = confBytes === none ? undefined : ConfStateCodec.decode(b.subarray(o, o + confBytes));
  return {
    number,
    at: own,
    before,
    consistentIndex,
    consistentTerm,
    confState,
    lastMain,
    liveRows,
    rowCost,
    highWaterPages,
    bucketBytes,
    imageSegment,
  };
}

export function encodeSegmentHeader(h: SegmentHeader): Buffer {
  const b = Buffer.alloc(headerRecordBytes);
  let o = recordHeaderBytes + b.latin1Write(headerMagic, recordHeaderBytes);
  o = b.writeUInt32LE(revlogFormatVersion, o);
  o = b.writeUInt32LE(h.first, o);
  o = b.writeUInt32LE(h.last, o);
  o = b.writeUInt32LE(h.generation, o);
  o = b.writeUInt32LE(h.before.segment, o);
  o = b.writeUInt32LE(h.before.offset, o);
  o = b.writeDoubleLE(h.commitsBefore, o);
  o = b.writeUInt32LE(h.deadAsOf.segment, o);
  b.writeUInt32LE(h.deadAsOf.offset, o);
  writeRecordHeader(b, 0, b.length, revlogRecordType.header);
  return b;
}

/**
 * Returns the format version in a segment's header record if it is newer than this release supports. The checksum need
 * not match, since a later format may use another algorithm. However, if the checksum matches once a known version is
 * substituted, the version field is merely corrupt, and the result is undefined.
 */
export function newerFormatVersion(b: Buffer): number | undefined {
  if (b.length !== headerRecordBytes || b.latin1Slice(recordHeaderBytes, recordHeaderBytes + 8) !== headerMagic)
    return undefined;
  const version = b.readUInt32LE(recordHeaderBytes + 8);
  if (version <= revlogFormatVersion) return undefined;
  const copy = Buffer.from(b);
  for (let known = 1; known <= revlogFormatVersion; known++) {
    copy.writeUInt32LE(known, recordHeaderBytes + 8);
    if (isRecordIntact(copy, 0, copy.length)) return undefined;
  }
  return version;
}

/** Undefined if the record is not a header in this format. */
export function decodeSegmentHeader(b: Buffer): SegmentHeader | undefined {
  if (
    !isRecordIntact(b, 0, b.length) ||
    b[8] !== revlogRecordType.header ||
    b.latin1Slice(recordHeaderBytes, recordHeaderBytes + 8) !== headerMagic
  )
    return undefined;
  const o = recordHeaderBytes + 8;
  if (b.readUInt32LE(o) !== revlogFormatVersion) return undefined;
  return {
    first: b.readUInt32LE(o + 4),
    last: b.readUInt32LE(o + 8),
    generation: b.readUInt32LE(o + 12),
    before: { segment: b.readUInt32LE(o + 16), offset: b.readUInt32LE(o + 20) },
    commitsBefore: b.readDoubleLE(o + 24),
    deadAsOf: { segment: b.readUInt32LE(o + 32), offset: b.readUInt32LE(o + 36) },
  };
}

export function encodeSegmentTrailer(t: SegmentTrailer): Buffer {
  const b = Buffer.alloc(trailerRecordBytes);
  let o = recordHeaderBytes + b.latin1Write(trailerMagic, recordHeaderBytes);
  o = b.writeUInt32LE(t.footer, o);
  o = b.writeDoubleLE(t.firstMain, o);
  o = b.writeUInt32LE(t.firstSub, o);
  o = b.writeDoubleLE(t.lastMain, o);
  o = b.writeUInt32LE(t.lastSub, o);
  o = b.writeDoubleLE(t.rows, o);
  b.writeDoubleLE(t.rowBytes, o);
  writeRecordHeader(b, 0, b.length, revlogRecordType.trailer);
  return b;
}

/** Decodes the last `trailerRecordBytes` of a file. */
export function decodeSegmentTrailer(b: Buffer): SegmentTrailer | undefined {
  if (b.length !== trailerRecordBytes || !isRecordIntact(b, 0, b.length) || b[8] !== revlogRecordType.trailer)
    return undefined;
  if (b.latin1Slice(recordHeaderBytes, recordHeaderBytes + 8) !== trailerMagic) return undefined;
  const o = recordHeaderBytes + 8;
  return {
    footer: b.readUInt32LE(o),
    firstMain: b.readDoubleLE(o + 4),
    firstSub: b.readUInt32LE(o + 12),
    lastMain: b.readDoubleLE(o + 16),
    lastSub: b.readUInt32LE(o + 24),
    rows: b.readDoubleLE(o + 28),
    rowBytes: b.readDoubleLE(o + 36),
  };
}

export function encodeBucketChange(bucket: number, key: Uint8Array, value: Uint8Array | undefined): Buffer {
  const length = recordHeaderBytes + 6 + key.length + (value?.length ?? 0);
  const b = Buffer.allocUnsafe(length);
  b[recordHeaderBytes] = bucket;
  b[recordHeaderBytes + 1] = value === undefined ? 0 : 1;
  b.writeUInt32LE(key.length, recordHeaderBytes + 2);
  b.set(key, recordHeaderBytes + 6);
  if (value !== undefined) b.set(value, recordHeaderBytes + 6 + key.length);
  writeRecordHeader(b, 0, length, revlogRecordType.change);
  return b;
}

export function decodeBucketChange(b: Buffer, at: number): { bucket: number; key: Buffer; value: Buffer | undefined } {
  const end = at + b.readUInt32LE(at + 4);
  const o = at + recordHeaderBytes;
  const keyEnd = o + 6 + b.readUInt32LE(o + 2);
  return {
    bucket: b[o] as number,
    key: b.subarray(o + 6, keyEnd),
    value: b[o + 1] === 1 ? b.subarray(keyEnd, end) : undefined,
  };
}

export interface BucketImageRecord {
  readonly first: boolean;
  readonly last: boolean;
  readonly from: Uint8Array;
  readonly to: Uint8Array | undefined;
  readonly entries: readonly [Uint8Array, Uint8Array][];
}

export function encodeBucketImage(image: BucketImageRecord): Buffer {
  let length = recordHeaderBytes + 1 + 4 + image.from.length + 4 + (image.to?.length ?? 0) + 4;
  for (const [k, v] of image.entries) length += 8 + k.length + v.length;
  const b = Buffer.allocUnsafe(length);
  let o = recordHeaderBytes;
  b[o++] = (image.first ? 1 : 0) | (image.last ? 2 : 0);
  o = b.writeUInt32LE(image.from.length, o);
  b.set(image.from, o);
  o = b.writeUInt32LE(image.to === undefined ? none : image.to.length, o + image.from.length);
  if (image.to !== undefined) {
    b.set(image.to, o);
    o += image.to.length;
  }
  o = b.writeUInt32LE(image.entries.length, o);
  for (const [k, v] of image.entries) {
    o = b.writeUInt32LE(k.length, o);
    o = b.writeUInt32LE(v.length, o);
    b.set(k, o);
    b.set(v, o + k.length);
    o += k.length + v.length;
  }
  writeRecordHeader(b, 0, length, revlogRecordType.image);
  return b;
}

export function decodeBucketImage(b: Buffer, at: number): BucketImageRecord {
  let o = at + recordHeaderBytes;
  const flags = b[o++] as number;
  const bytes = (n: number): Buffer => {
    o += n;
    return b.subarray(o - n, o);
  };
  const u32 = (): number => {
    o += 4;
    return b.readUInt32LE(o - 4);
  };
  const from = bytes(u32());
  const toBytes = u32();
  const to = toBytes === none ? undefined : bytes(toBytes);
  const entries: [Uint8Array, Uint8Array][] = [];
  for (let n = u32(); n > 0; n--) {
    const keyBytes = u32();
    const valueBytes = u32();
    entries.push([bytes(keyBytes), bytes(valueBytes)]);
  }
  return { first: (flags & 1) !== 0, last: (flags & 2) !== 0, from, to, entries };
}

export function encodeKillRecord(kills: Buffer, bytes: number): Buffer {
  const length = recordHeaderBytes + 4 + bytes;
  const b = Buffer.allocUnsafe(length);
  b.writeUInt32LE(bytes / killEntryBytes, recordHeaderBytes);
  kills.copy(b, recordHeaderBytes + 4, 0, bytes);
  writeRecordHeader(b, 0, length, revlogRecordType.kills);
  return b;
}

export function writeKillEntry(b: Buffer, at: number, main: number, sub: number): void {
  b.writeUInt32LE(main % 4294967296, at);
  b.writeUInt16LE(Math.floor(main / 4294967296), at + 4);
  b.writeUInt32LE(sub, at + 6);
}

export function forEachKilledRevision(b: Buffer, at: number, each: (main: number, sub: number) => void): void {
  let o = at + recordHeaderBytes + 4;
  for (let n = b.readUInt32LE(at + recordHeaderBytes); n > 0; n--, o += killEntryBytes)
    each(b.readUInt16LE(o + 4) * 4294967296 + b.readUInt32LE(o), b.readUInt32LE(o + 6));
}

export function formatSegmentName(first: number, last: number, generation: number): string {
  return `${hex(first, 9)}-${hex(last, 9)}-${hex(generation, 4)}.seg`;
}

export function parseSegmentName(name: string): { first: number; last: number; generation: number } | undefined {
  const m = /^([0-9a-f]{9})-([0-9a-f]{9})-([0-9a-f]{4,8})\.seg$/.exec(name);
  return m === null
    ? undefined
    : { first: parseInt(m[1] ?? '', 16), last: parseInt(m[2] ?? '', 16), generation: parseInt(m[3] ?? '', 16) };
}

function hex(n: number, width: number): string {
  return n.toString(16).padStart(width, '0');
}

export interface KeyValueFields {
  readonly key: Uint8Array;
  readonly lease: bigint;
  readonly createRevision: number;
  readonly version: number;
}

/** Reads the fields of `mvccpb.KeyValue` that the index needs: 1, 2, 4 and 6. */
export class KeyValueReader {
  /** The start and end offsets of the key in the buffer that was read. */
  keyAt = 0;
  keyEnd = 0;
  lease = 0n;
  createRevision = 0;
  version = 0;

  /** Reads the message in [from, to). */
  read(b: Uint8Array, from: number, to: number): void {
    this.keyAt = this.keyEnd = from;
    this.lease = 0n;
    this.createRevision = this.version = 0;
    let o = from;
    while (o < to) {
      const tag = b[o++] as number;
      const start = o;
      let n = 0;
      let scale = 1;
      for (let byte = 128; byte >= 128; scale *= 128) {
        byte = o < to ? (b[o] as number) : 0;
        o++;
        n += (byte & 127) * scale;
      }
      if (tag === 0x0a) {
        this.keyAt = Math.min(o, to);
        this.keyEnd = Math.min(o + n, to);
      } else if (tag === 0x10) this.createRevision = n;
      else if (tag === 0x20) this.version = n;
      else if (tag === 0x30) this.lease = exactInt64(b.subarray(start, Math.min(o, to)));
      if ((tag & 7) === 2) o += n;
    }
  }
}

/** Reads the fields that the index needs from an encoded `mvccpb.KeyValue`. The returned key is a view of the input. */
export function readKeyValueFields(kv: Uint8Array): KeyValueFields {
  const fields = new KeyValueReader();
  fields.read(kv, 0, kv.length);
  const { lease, createRevision, version } = fields;
  return { key: kv.subarray(fields.keyAt, fields.keyEnd), lease, createRevision, version };
}

function exactInt64(bytes: Uint8Array): bigint {
  return BigInt.asIntN(
    64,
    bytes.reduceRight((n, byte) => (n << 7n) | BigInt(byte & 127), 0n),
  );
}
