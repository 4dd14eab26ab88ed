/**
 * Reads the records of one segment, and distinguishes the end of the data, a torn tail, and
 * corruption.
 *
 * After a crash, any of the 512-byte sectors that were not synced may be missing; they contain the
 * zeros with which the segment was filled. So a record is torn if the file ends within it, or if
 * one of its sectors contains only zeros. If a length is zero but data follow later, the sector
 * with the length is missing. Frames begin at multiples of 8, so a length never spans two sectors:
 * a wrong length other than zero is corruption.
 *
 * The fields of a record also show where it ends. If the length disagrees with a record whose
 * checksum is right, the length is corrupt. If the length is the last part of a sector and zero,
 * and a valid record follows, only the length was lost (`lostLengths`).
 *
 * The checksum covers the data but not the record type, so any unexpected field counts as
 * corruption.
 */
import { equalBytes } from '../../base/bytes.ts';
import { crc32c } from '../../base/crc32c.ts';
import type { DiskFile } from '../../base/disk.ts';
import { WalError } from './errors.ts';
import { walFrameHeaderBytes, walRecordPadding, WalRecordType, sectorBytes } from './format.ts';

/** Number of bytes read at a time. Kept small, since entries are views of this buffer and keep it alive. */
const windowBytes = 1 << 20;

let zeros: Uint8Array | undefined;

/** The parts of a file that a reader uses. */
export type WalSegmentFile = Pick<DiskFile, 'path' | 'size' | 'read' | 'onePass' | 'hasHoles'>;

export type WalReadOutcome = 'record' | 'end' | 'torn';

const corruptionTexts = {
  walHeaderMissing: 'a segment has no header',
  walFrameTruncated: 'the last frame is truncated',
  walFrameLengthInvalid: 'a frame has an impossible length field',
  walFrameTooLong: 'a frame is longer than its file',
  walFrameLengthZero: 'a frame has a length of zero, but data follows it',
  walRecordMalformed: 'a record cannot be parsed',
  walChecksumMismatch: 'walpb: crc mismatch',
  walZerosBeforeEnd: 'zeros before the end of a segment',
  walFileShrank: 'the file shrank while it was read',
} as const;

type CorruptionReason = keyof typeof corruptionTexts;

export class WalSegmentReader {
  readonly #file: WalSegmentFile;
  readonly #size: number;
  readonly #isLast: boolean;
  #window: Uint8Array = new Uint8Array(0);
  #windowFrom = 0;
  #parsed: ParsedRecord = { type: 0, crc: 0, from: 0, to: 0 };

  /**
   * The current record: its data are `buffer[from, to)`. The buffer stays valid, and must not be
   * changed.
   */
  type = 0;
  buffer: Uint8Array = new Uint8Array(0);
  from = 0;
  to = 0;
  /** The running checksum, including the current record. */
  crc: number;
  /** Offset of the next frame. */
  offset = 0;
  /** Number of records read so far. */
  count = 0;
  /** Frames whose length field was lost, with the right length. */
  readonly lostLengths: { readonly offset: number; readonly bodyBytes: number }[] = [];

  /**
   * `isLast`: only the last segment may have a torn tail. `crc` comes from the segment before, 0
   * for the first one read.
   */
  constructor(file: WalSegmentFile, options: { readonly crc: number; readonly isLast: boolean }) {
    this.#file = file;
    this.#size = file.size();
    this.#isLast = options.isLast;
    this.crc = options.crc;
  }

  /** @throws WalError `corrupt` */
  next(): WalReadOutcome {
    const at = this.offset;
    const left = this.#size - at;
    if (left < walFrameHeaderBytes) {
      if (left === 0 || this.#isZero(at, this.#size)) return 'end';
      return this.#tornOrCorrupt('walFrameTruncated');
    }
    const w = this.#load(at, walFrameHeaderBytes);
    const p = at - this.#windowFrom;
    const low =
      ((w[p] as number) | ((w[p + 1] as number) << 8) | ((w[p + 2] as number) << 16) | ((w[p + 3] as number) << 24)) >>>
      0;
    const high = (w[p + 4] as number) | ((w[p + 5] as number) << 8) | ((w[p + 6] as number) << 16);
    const top = w[p + 7] as number;
    if (low === 0 && high === 0 && top === 0) return this.#zeroLength(at);
    const bodyBytes = low + high * 4294967296;
    const padding = walRecordPadding(bodyBytes);
    if (top !== (padding === 0 ? 0 : 0x80 | padding)) throw this.#corrupt('walFrameLengthInvalid');
    if (bodyBytes + padding > left - walFrameHeaderBytes) return this.#tooLong(at, bodyBytes);

    const body = this.#load(at + walFrameHeaderBytes, bodyBytes);
    const from = at + walFrameHeaderBytes - this.#windowFrom;
    if (!parseRecord(body, from, from + bodyBytes, this.#parsed) || this.#parsed.to !== from + bodyBytes)
      return this.#classifyBadRecord(at, bodyBytes, 'walRecordMalformed');
    if (!this.#checksumMatches(body)) return this.#classifyBadRecord(at, bodyBytes, 'walChecksumMismatch');
    this.#take(body, at + walFrameHeaderBytes + bodyBytes + padding);
    return 'record';
  }

  corrupt(reason: CorruptionReason): WalError {
    const location = { path: this.#file.path, offset: this.offset, record: this.count };
    return new WalError('corrupt', corruptionTexts[reason], location, { reason });
  }

  #corrupt(reason: CorruptionReason): WalError {
    return this.corrupt(reason);
  }

  #tornOrCorrupt(reason: CorruptionReason): WalReadOutcome {
    if (this.#isLast) return 'torn';
    throw this.#corrupt(reason);
  }

  #take(body: Uint8Array, next: number): void {
    const { type, from, to } = this.#parsed;
    this.type = type;
    this.buffer = body;
    this.from = from;
    this.to = to;
    this.crc = this.#parsed.crc;
    this.offset = next;
    this.count++;
  }

  #checksumMatches(body: Uint8Array): boolean {
    const { type, crc, from, to } = this.#parsed;
    // A crc record has no data and must repeat the running checksum. In the first segment that is read, the running
    // checksum is still 0, and any value is accepted as the starting point.
    if (type === WalRecordType.crc) return from === to && (this.crc === 0 || this.crc === crc);
    return crc32c(this.crc, body, from, to) === crc;
  }

  /** Decides whether a record with a wrong length or checksum is a torn write or corruption. */
  #classifyBadRecord(at: number, bodyBytes: number, reason: CorruptionReason): WalReadOutcome {
    if (
      this.#isLast &&
      !this.#validBodyBytes(at) &&
      this.#hasZeroSector(at + walFrameHeaderBytes, at + walFrameHeaderBytes + bodyBytes)
    )
      return 'torn';
    throw this.#corrupt(reason);
  }

  /** Handles a length that extends past the end of the file: the file was truncated, or the length is corrupt. */
  #tooLong(at: number, bodyBytes: number): WalReadOutcome {
    const reason = 'walFrameTooLong';
    const from = at + walFrameHeaderBytes;
    const available = this.#size - from;
    if (bodyBytes <= available) {
      // The record's body fits in the file; only its padding is missing.
      return this.#tornOrCorrupt(reason);
    }
    const head = this.#load(from, Math.min(available, 32));
    const p = from - this.#windowFrom;
    const shape: ParsedRecord = { type: 0, crc: 0, from: 0, to: 0 };
    const complete = parseRecord(head, p, p + Math.min(available, 32), shape);
    if (complete && shape.to - p !== bodyBytes) throw this.#corrupt(reason);
    return this.#tornOrCorrupt(reason);
  }

  /** Handles a length of zero: the end of the data, a lost sector, or a lost length. */
  #zeroLength(at: number): WalReadOutcome {
    const sectorEnd = Math.min(this.#size, (Math.floor(at / sectorBytes) + 1) * sectorBytes);
    if (!this.#isZero(at, sectorEnd)) throw this.#corrupt('walFrameLengthZero');
    if (this.#isZero(sectorEnd, this.#size)) return 'end';
    const bodyBytes = sectorEnd - at === walFrameHeaderBytes ? this.#validBodyBytes(at) : 0;
    if (bodyBytes !== 0) {
      this.lostLengths.push({ offset: at, bodyBytes });
      const from = at + walFrameHeaderBytes;
      const body = this.#load(from, bodyBytes);
      parseRecord(body, from - this.#windowFrom, from - this.#windowFrom + bodyBytes, this.#parsed);
      this.#take(body, from + bodyBytes + walRecordPadding(bodyBytes));
      return 'record';
    }
    return this.#tornOrCorrupt('walZerosBeforeEnd');
  }

  /**
   * Size of the record in the frame at `at`, if it is valid apart from its length field; otherwise
   * 0.
   */
  #validBodyBytes(at: number): number {
    const from = at + walFrameHeaderBytes;
    const headEnd = Math.min(this.#size, from + 32);
    if (headEnd <= from) return 0;
    let w = this.#load(from, headEnd - from);
    let p = from - this.#windowFrom;
    const saved = this.#parsed;
    this.#parsed = { type: 0, crc: 0, from: 0, to: 0 };
    try {
      if (!parseRecord(w, p, p + headEnd - from, this.#parsed)) return 0;
      const bytes = this.#parsed.to - p;
      if (from + bytes > this.#size) return 0;
      w = this.#load(from, bytes);
      p = from - this.#windowFrom;
      return parseRecord(w, p, p + bytes, this.#parsed) && this.#checksumMatches(w) ? bytes : 0;
    } finally {
      this.#parsed = saved;
    }
  }

  /** Whether a sector that begins in `[from, to)` contains only zeros. */
  #hasZeroSector(from: number, to: number): boolean {
    for (let s = Math.ceil(from / sectorBytes) * sectorBytes; s < to; s += sectorBytes)
      if (this.#isZero(s, Math.min(s + sectorBytes, this.#size))) return true;
    return false;
  }

  #isZero(from: number, to: number): boolean {
    const file = this.#file;
    // Bypass the page cache for the unused part of a sparse segment. An ordinary read would cache 64 MB of zeros.
    if (to - from > windowBytes && file.onePass !== undefined && file.hasHoles?.() === true)
      return file.onePass((read) => readsZeros(read, from, to));
    return readsZeros((into, position) => file.read(into, position), from, to);
  }

  /**
   * Returns a buffer that contains the file's bytes `[at, at + n)`. The caller has checked `n` against the size of the
   * file.
   */
  #load(at: number, n: number): Uint8Array {
    if (at >= this.#windowFrom && at + n <= this.#windowFrom + this.#window.length) return this.#window;
    const window = new Uint8Array(Math.min(Math.max(windowBytes, n), this.#size - at));
    const got = this.#file.read(window, at);
    if (got !== window.length) throw this.#corrupt('walFileShrank');
    this.#window = window;
    this.#windowFrom = at;
    return window;
  }
}

interface ParsedRecord {
  type: number;
  crc: number;
  /** The record's data are at offsets [from, to) of the buffer. `to` may be beyond the bytes that were read. */
  from: number;
  to: number;
}

/**
 * Parses a `walpb.Record` into `out`. Returns false unless its fields are type, crc and optionally data, in that order,
 * as every etcd version writes them. The data may extend beyond `end`.
 */
function parseRecord(b: Uint8Array, start: number, end: number, out: ParsedRecord): boolean {
  let p = start;
  if (p + 4 > end || b[p] !== 0x08) return false;
  const type = b[p + 1] as number;
  if (type < WalRecordType.metadata || type > WalRecordType.snapshot || b[p + 2] !== 0x10) return false;
  p += 3;
  let v = 0;
  let scale = 1;
  let byte: number;
  do {
    if (p >= end || scale > 268435456) return false;
    byte = b[p++] as number;
    v += (byte & 127) * scale;
    scale *= 128;
  } while (byte > 127);
  if (v > 0xffffffff) return false;
  out.type = type;
  out.crc = v;
  out.from = p;
  out.to = p;
  if (type === WalRecordType.crc) return true;
  if (p === end || b[p] !== 0x1a) return false;
  p++;
  v = 0;
  scale = 1;
  do {
    if (p >= end || scale > 268435456) return false;
    byte = b[p++] as number;
    v += (byte & 127) * scale;
    scale *= 128;
  } while (byte > 127);
  out.from = p;
  out.to = p + v;
  return v !== 0;
}

function readsZeros(read: DiskFile['read'], from: number, to: number): boolean {
  const block = new Uint8Array(Math.min(windowBytes, Math.max(to - from, 0)));
  for (let at = from; at < to; at += block.length) {
    const n = read(block.length <= to - at ? block : block.subarray(0, to - at), at);
    if (n === 0) break;
    zeros ??= new Uint8Array(windowBytes);
    if (!equalBytes(block.subarray(0, n), zeros.subarray(0, n))) return false;
  }
  return true;
}
