/**
 * The rows on disk and in memory: segment files, chunks with the newest records, the dead-row bitmaps, and the
 * snapshots that still read files.
 */
import { invariant } from '../../base/invariant.ts';
import { crc32c } from '../../base/crc32c.ts';
import { StoreCorruptError, StoreClosedError } from '../backend.ts';
import { bitsPerBitmapPage, indexPageHeaderBytes, indexPageType } from '../index/page-format.ts';
import { cacheFrameOffset, cacheFrameChunk } from '../index/page-store.ts';
import type { IndexPageStore } from '../index/page-store.ts';
import type { RangeRowCollector } from '../range-row-collector.ts';
import type { VersionList } from '../version-list.ts';
import type { LogPosition } from './format.ts';
import {
  isRowRecordType,
  recordHeaderBytes,
  isRecordIntact,
  rowMainRevision,
  rowSubRevision,
  rowValue,
  rowValueEnd,
  rowValueStart,
} from './format.ts';
import { damagedRowError, type LogSegmentFile } from './log-file.ts';
import { LogSnapshot } from './recovery/log-scan.ts';
import { rowCopierInputBytes, WasmRowCopier } from './row-copier.ts';
import { digestRow, digestVersion } from './repair/row-inventory.ts';
import type { DamagedRow } from './repair/segment-damage.ts';
import { identifyCorruptRow, findCorruptionAtRevision, findIntactRow } from './repair/salvage.ts';
import type { SegmentReaderPool } from './segment-readers.ts';

/** Records are collected in chunks of this size; each chunk is one write. */
const chunkBytes = 256 * 1024;
/**
 * Maximum number of row directories of finished segments kept in memory. Each takes up to 0.4 % of a segment's size.
 */
export const cachedRowDirectoriesMax = 48;
/**
 * The size of the reusable read buffer. It holds the part of a file between two entries of its sparse row index, unless
 * a row there is larger.
 */
const scratchBytes = 16 * 1024;
/**
 * Number of bytes that are read ahead when rows are read in the order of the log, for example by a
 * range of keys that were written in order.
 */
const readAheadBytes = rowCopierInputBytes;
/**
 * Largest gap between two rows that still counts as reading in order. It may contain dead rows and
 * other records.
 */
const readAheadGapBytes = 4 * 1024;
/** Each bit of a dead-row bitmap covers 2^5 bytes of the file. */
const bitShift = 5;

/**
 * A buffer with some of the log's newest records. It stays in memory until written, and for a while afterwards as a
 * cache. Bytes below `used` never change.
 */
export interface LogChunk {
  readonly file: LogSegmentFile;
  /** Offset of the chunk's first byte in the segment. */
  readonly base: number;
  readonly bytes: Buffer;
  used: number;
  /** Number of bytes that were passed to the disk. */
  submitted: number;
  /** Number of pending writes of this chunk. */
  underWay: number;
}

/** A row that was found by its revision. Valid until the next search. */
export interface RowLookupResult {
  readonly bytes: Buffer;
  readonly at: number;
  readonly offset: number;
  readonly size: number;
}

export class SegmentStore {
  /** Current files, by segment number, ascending. */
  files: LogSegmentFile[] = [];
  /** The file that `fileOf` returned last, cached for the next lookup. */
  #lastOf: LogSegmentFile | undefined;
  /** A cached list of all finished files that contain rows; reset to undefined when files are added or removed. */
  #rowFiles: LogSegmentFile[] | undefined;
  readonly chunks: LogChunk[] = [];
  /** The segment and offset of the oldest log bytes that are still in memory. */
  #memorySegment = Infinity;
  #memoryOffset = 0;
  #chunksBytes = 0;
  readonly snapshots = new Set<LogSnapshot>();
  readonly #retired = new Set<LogSegmentFile>();
  /** Closes and removes a file that no reader uses any more. */
  readonly #onFileDropped: (file: LogSegmentFile) => void;
  readonly #pages: IndexPageStore;
  #loaded: LogSegmentFile[] = [];

  constructor(pages: IndexPageStore, onDeleted: (file: LogSegmentFile) => void) {
    this.#pages = pages;
    this.#onFileDropped = onDeleted;
  }

  setFiles(files: LogSegmentFile[]): void {
    this.files = files;
    this.#rowFiles = undefined;
    this.#lastOf = undefined;
  }

  /**
   * During a segment rewrite: the revisions compacted since the checkpoint that it started from, as alternating main
   * and sub values. Undefined at other times.
   */
  killsSince: number[] | undefined;
  /** The part of a file that was last searched for a row. The next search often continues there. */
  #searched: { file: LogSegmentFile; from: number; bytes: Buffer } | undefined;
  /** Buffer for reads of the usual size. */
  readonly #scratch = Buffer.allocUnsafeSlow(scratchBytes);
  /** Bytes of a finished file that were read ahead. */
  #ahead = Buffer.allocUnsafeSlow(readAheadBytes);
  #aheadFile: LogSegmentFile | undefined;
  #aheadFrom = 0;
  #aheadTo = 0;
  /** The WebAssembly row copier: null until first needed, undefined if it is not available on this system. */
  #copier: WasmRowCopier | undefined | null = null;
  /** The file and the end of the row that was read last. */
  #lastFile: LogSegmentFile | undefined;
  #lastEnd = 0;

  #closed = false;

  get isClosed(): boolean {
    return this.#closed;
  }

  /** Closes all files. Scans that are still running fail. */
  close(): void {
    this.#closed = true;
    for (const s of [...this.snapshots]) s.expire(new StoreClosedError().message);
    for (const f of this.files) f.file.close();
    for (const f of this.#retired) f.file.close();
  }

  get tail(): LogSegmentFile {
    const f = this.files[this.files.length - 1];
    invariant(f !== undefined, 'the log has a last segment');
    return f;
  }
  get end(): LogPosition {
    return { segment: this.tail.last, offset: this.tail.end };
  }
  get retiredBytes(): number {
    let sum = 0;
    for (const f of this.#retired) sum += f.end;
    return sum;
  }
  /**
   * Finds the file that contains a segment. It searches the file list instead of indexing a table by segment number,
   * since segment numbers keep growing over the life of a store, while the number of files does not.
   */
  fileOf(segment: number): LogSegmentFile | undefined {
    const known = this.#lastOf;
    if (known !== undefined && known.first <= segment && segment <= known.last) return known;
    const files = this.files;
    let lo = 0;
    let hi = files.length;
    while (lo < hi) {
      const mid = (lo + hi) >>> 1;
      if ((files[mid] as LogSegmentFile).last < segment) lo = mid + 1;
      else hi = mid;
    }
    const file = files[lo];
    if (file === undefined || file.first > segment) return undefined;
    this.#lastOf = file;
    return file;
  }

  addTail(file: LogSegmentFile): void {
    this.files.push(file);
    this.#rowFiles = undefined;
  }

  /**
   * Reserves `size` bytes for a record at the end of the log.
   * @returns the offset in `chunk.bytes` at which the caller must write the record
   */
  reserve(size: number): number {
    const tail = this.tail;
    let c = this.chunks[this.chunks.length - 1];
    if (c === undefined || c.file !== tail || c.used + size > c.bytes.length) {
      c = {
        file: tail,
        base: tail.end,
        bytes: Buffer.allocUnsafeSlow(Math.max(chunkBytes, size)),
        used: 0,
        submitted: 0,
        underWay: 0,
      };
      if (this.chunks.length === 0) {
        this.#memorySegment = tail.last;
        this.#memoryOffset = tail.end;
      }
      this.chunks.push(c);
      this.#chunksBytes += c.bytes.length;
    }
    const at = c.used;
    c.used += size;
    tail.end += size;
    this.chunk = c;
    return at;
  }
  chunk: LogChunk | undefined;

  /** Appends a whole encoded record. */
  appendRecord(record: Buffer): void {
    const at = this.reserve(record.length);
    record.copy((this.chunk as LogChunk).bytes, at);
  }

  /**
   * Frees the oldest in-memory log chunks until at most `keepBytes` remain. Keeps chunks that are not written yet.
   * @returns the number of bytes freed
   */
  pruneChunks(keepBytes: number): number {
    const before = this.#chunksBytes;
    let drop = 0;
    while (drop + 1 < this.chunks.length && this.#chunksBytes > keepBytes) {
      const c = this.chunks[drop] as LogChunk;
      // Bytes that are still being written cannot be read from the file yet.
      if (c.submitted < c.used || c.underWay > 0) break;
      this.#chunksBytes -= c.bytes.length;
      drop++;
    }
    if (drop === 0) return 0;
    this.chunks.splice(0, drop);
    const first = this.chunks[0] as LogChunk;
    this.#memorySegment = first.file.last;
    this.#memoryOffset = first.base;
    return before - this.#chunksBytes;
  }

  /** Finds the record at this position, if it is still in memory. */
  fromMemory(segment: number, offset: number): { chunk: LogChunk; at: number } | undefined {
    if (!this.#isInMemory(segment, offset)) return undefined;
    let lo = 0;
    let hi = this.chunks.length;
    while (lo < hi) {
      const mid = (lo + hi) >>> 1;
      const c = this.chunks[mid] as LogChunk;
      const { last } = c.file;
      if (last < segment || (last === segment && c.base <= offset)) lo = mid + 1;
      else hi = mid;
    }
    const chunk = this.chunks[lo - 1];
    if (chunk?.file.last !== segment) return undefined;
    const at = offset - chunk.base;
    return at < chunk.used ? { chunk, at } : undefined;
  }

  #isInMemory(segment: number, offset: number): boolean {
    return segment > this.#memorySegment || (segment === this.#memorySegment && offset >= this.#memoryOffset);
  }

  /** Reads the `mvccpb.KeyValue` bytes of a row. @throws StoreCorruptError */
  readRow(segment: number, offset: number, size: number, main: number, sub: number): Uint8Array {
    const b = this.#record(segment, offset, size, main, sub);
    const value = rowValue(b, this.#recordAt);
    return this.#recordLent ? Buffer.from(value) : value;
  }

  /**
   * Appends the listed rows to a response, starting at list index `from`. Stops once `bytesMax` is exceeded.
   * @returns the index of the first row that was not read
   * @throws StoreCorruptError
   */
  gatherRows(list: VersionList, from: number, into: RangeRowCollector, bytesMax: number): number {
    const copier = this.#useCopier();
    const mark = into.bytes + bytesMax;
    let i = from;
    try {
      for (; i < list.count && into.bytes + (copier?.pending ?? 0) <= mark; i++) {
        const segment = list.segment[i] as number;
        const offset = list.position[i] as number;
        const size = list.size[i] as number;
        const main = list.main[i] as number;
        const sub = list.sub[i] as number;
        if (copier !== undefined && this.#copyRow(copier, segment, offset, size, main, sub, into)) continue;
        copier?.flush(into);
        const b = this.#record(segment, offset, size, main, sub);
        into.add(b, rowValueStart(b, this.#recordAt), rowValueEnd(b, this.#recordAt));
      }
    } finally {
      copier?.flush(into);
    }
    return i;
  }

  #copyRow(
    copier: WasmRowCopier,
    segment: number,
    offset: number,
    size: number,
    main: number,
    sub: number,
    into: RangeRowCollector,
  ): boolean {
    if (this.#closed || this.#isInMemory(segment, offset)) return false;
    const file = this.fileOf(segment);
    if (file?.original !== true) return false;
    const wanted = this.#isSequential(file, offset) ? readAheadBytes : size;
    if (!this.#isAhead(file, offset, size) && !this.#readAhead(file, segment, offset, size, wanted)) return false;
    this.#lastFile = file;
    this.#lastEnd = offset + size;
    return copier.copy(offset - this.#aheadFrom, size, main, sub, into);
  }

  /**
   * Creates the WebAssembly row copier on first use, and makes its input buffer the read-ahead buffer. A store that
   * serves no range requests never needs it.
   */
  #useCopier(): WasmRowCopier | undefined {
    if (this.#copier === null) {
      this.#copier = WasmRowCopier.make();
      if (this.#copier !== undefined) {
        this.#ahead = this.#copier.input;
        this.#aheadFile = undefined;
      }
    }
    return this.#copier;
  }

  /**
   * Reads a row's log record.
   * @returns a buffer that contains the record. Sets `#recordAt` to the record's offset in it, and `#recordLent` to
   * whether the buffer will be reused
   */
  #record(segment: number, offset: number, size: number, main: number, sub: number): Buffer {
    this.#recordLent = false;
    if (this.#closed) throw new StoreClosedError();
    const m = this.fromMemory(segment, offset);
    if (m !== undefined) {
      this.#recordAt = m.at;
      return m.chunk.bytes;
    }
    const file = this.fileOf(segment);
    invariant(file !== undefined, 'the segment of a row is there', { segment });
    const row = file.damage?.find({ main, sub });
    if (row === undefined) return this.#readRecord(file, offset, size, main, sub);
    const copy = this.copyOf(file, row);
    if (copy === undefined) throw damagedRowError(file, row);
    this.#recordAt = 0;
    this.#recordLent = false;
    return copy;
  }

  /** The intact record of a row in a corrupt range. It may still be in memory, or be readable again. */
  copyOf(file: LogSegmentFile, row: DamagedRow): Buffer | undefined {
    this.copyFromMemory(file, row);
    const record = row.copy === undefined ? this.readListedRow(file, row) : undefined;
    if (record !== undefined) file.damage?.setCopy(row, record, 'own');
    return row.copy;
  }

  /** Gives a row of a corrupt range its copy, if the record is still in memory. */
  copyFromMemory(file: LogSegmentFile, row: DamagedRow): void {
    const m = file.original && row.copy === undefined ? this.fromMemory(file.first, row.position) : undefined;
    if (m !== undefined) file.damage?.setCopy(row, Buffer.from(m.chunk.bytes.subarray(m.at, m.at + row.size)), 'own');
  }

  /**
   * Reads a row of a corrupt range from the disk. A misplaced block may have left another store's row with the same
   * revision there, so its size and key must match too.
   */
  readListedRow(file: LogSegmentFile, row: Omit<DamagedRow, 'copy' | 'killedAt' | 'range'>): Buffer | undefined {
    const { main, sub, size, position, key } = row;
    const directory = file.original ? undefined : this.#loadDirectory(file);
    const i = directory?.find(main, sub) ?? 0;
    if (i < 0) return undefined;
    const from = directory?.offset(i, file.end) ?? position;
    const b = Buffer.allocUnsafe(Math.max(0, (directory?.offset(i + 1, file.end) ?? position + size) - from));
    b.fill(0, file.read(b, from));
    const isListed = (at: number): boolean =>
      b.readUInt32LE(at + 4) === size && (key === undefined || digestRow(b, at) === digestVersion(size, key));
    const at = findIntactRow(b, main, sub, isListed);
    return at < 0 ? undefined : Buffer.from(b.subarray(at, at + size));
  }

  /** Like `#record`, from the file. */
  #readRecord(file: LogSegmentFile, offset: number, size: number, main: number, sub: number): Buffer {
    if (file.original) {
      const forward = this.#isSequential(file, offset);
      this.#lastFile = file;
      this.#lastEnd = offset + size;
      if (
        this.#isAhead(file, offset, size) ||
        (forward && this.#readAhead(file, file.first, offset, size, readAheadBytes))
      ) {
        this.#recordAt = offset - this.#aheadFrom;
        this.#recordLent = true;
        if (matchesRevision(this.#ahead, this.#recordAt, size, main, sub)) return this.#ahead;
      } else {
        const b = Buffer.allocUnsafe(size);
        this.#recordAt = 0;
        if (file.read(b, offset) === size && matchesRevision(b, 0, size, main, sub)) return b;
      }
      // Discard the cached bytes, so that the next attempt reads from disk again and may succeed.
      this.#aheadFile = undefined;
      throw new StoreCorruptError({
        path: file.path,
        offset,
        size,
        what: `row ${main}.${sub} with a wrong checksum`,
        revision: { main, sub },
        reason: 'rowChecksumMismatch',
      });
    }
    const found = this.findIn(file, main, sub);
    if (found?.size !== size) {
      // A misplaced block may have ended the search, with a later row or another store's, before the row itself.
      const behind = this.readListedRow(file, { main, sub, size, position: offset, key: undefined });
      this.#recordAt = 0;
      if (behind !== undefined) return behind;
      const what = `row ${main}.${sub} is missing`;
      this.#searched = undefined;
      throw new StoreCorruptError({
        path: file.path,
        offset: this.#firstCorruptOffset(file, main, sub),
        what,
        revision: { main, sub },
      });
    }
    this.#recordAt = found.at;
    this.#recordLent = true;
    return found.bytes;
  }
  #recordAt = 0;
  /**
   * Whether the row that `#record` last returned must be copied before it is kept, because its buffer will be reused or
   * is much larger than the row.
   */
  #recordLent = false;

  #isAhead(file: LogSegmentFile, offset: number, size: number): boolean {
    return file === this.#aheadFile && offset >= this.#aheadFrom && offset + size <= this.#aheadTo;
  }

  /** Whether this row follows the one that was read last. */
  #isSequential(file: LogSegmentFile, offset: number): boolean {
    return file === this.#lastFile && offset >= this.#lastEnd && offset - this.#lastEnd <= readAheadGapBytes;
  }

  /**
   * Fills the read-ahead buffer with up to `wanted` bytes of the file, starting at the row at `offset`.
   * @returns false if the row does not fit in the buffer, or has not been written to the file yet
   */
  #readAhead(file: LogSegmentFile, segment: number, offset: number, size: number, wanted: number): boolean {
    if (size >= readAheadBytes) return false;
    let to = Math.min(offset + wanted, file.end);
    // The newest records may not be in the file yet.
    if (this.#memorySegment < segment) return false;
    if (this.#memorySegment === segment) to = Math.min(to, this.#memoryOffset);
    if (to < offset + size) return false;
    this.#aheadFile = undefined;
    const n = file.read(this.#ahead.subarray(0, to - offset), offset);
    this.#aheadFile = file;
    this.#aheadFrom = offset;
    this.#aheadTo = offset + n;
    return n >= size;
  }

  /** The file that contains a revision, if it exists. */
  fileOfRevision(main: number, sub: number): LogSegmentFile | undefined {
    const tail = this.tail;
    if (tail.rows > 0 && (tail.firstMain < main || (tail.firstMain === main && tail.firstSub <= sub))) return tail;
    this.#rowFiles ??= this.files.filter((f) => f !== tail && f.rows > 0);
    const files = this.#rowFiles;
    let lo = 0;
    let hi = files.length;
    while (lo < hi) {
      const mid = (lo + hi) >>> 1;
      const f = files[mid] as LogSegmentFile;
      if (f.lastMain > main || (f.lastMain === main && f.lastSub >= sub)) hi = mid;
      else lo = mid + 1;
    }
    const f = files[lo];
    return f !== undefined && (f.firstMain < main || (f.firstMain === main && f.firstSub <= sub)) ? f : undefined;
  }

  findRevision(main: number, sub: number): { file: LogSegmentFile; row: RowLookupResult } | undefined {
    const file = this.fileOfRevision(main, sub);
    if (file === undefined) return undefined;
    const row = this.findIn(file, main, sub);
    return row === undefined ? undefined : { file, row };
  }

  /** @throws StoreCorruptError if the part of the file that should contain the row is corrupt */
  findIn(file: LogSegmentFile, main: number, sub: number): RowLookupResult | undefined {
    if (file.rows === 0 || main < file.firstMain || main > file.lastMain) return undefined;
    const part = file.partOf(main, sub);
    if (part !== undefined) {
      try {
        const row = this.#findBetween(file, part.from, part.to, main, sub);
        if (row !== undefined || this.#isAbsent) return row;
      } catch (error) {
        // Fall back to the full row directory, which is protected by a checksum.
        if (!(error instanceof StoreCorruptError)) throw error;
      }
    }
    const directory = this.#loadDirectory(file);
    const i = directory.find(main, sub);
    return i < 0
      ? undefined
      : this.#findBetween(file, directory.offset(i, file.end), directory.offset(i + 1, file.end), main, sub);
  }

  /**
   * Whether the last search proved that the wanted row does not exist, by finding an earlier row directly followed by a
   * later one.
   */
  #isAbsent = false;

  #findBetween(file: LogSegmentFile, from: number, to: number, main: number, sub: number): RowLookupResult | undefined {
    this.#isAbsent = false;
    let isPassed = false;
    let b: Buffer;
    if (this.#searched?.file === file && this.#searched.from === from && this.#searched.bytes.length === to - from)
      b = this.#searched.bytes;
    else {
      this.#searched = undefined;
      if (file.sealed && to - from <= scratchBytes) {
        b = this.#scratch.subarray(0, to - from);
        b.fill(0, file.read(b, from));
      } else b = this.readByteRange(file, from, to);
      this.#searched = { file, from, bytes: b };
    }
    let at = 0;
    let isBehind = false;
    while (at + recordHeaderBytes <= b.length) {
      const size = b.readUInt32LE(at + 4);
      if (size < recordHeaderBytes || at + size > b.length) break;
      if (isRowRecordType(b[at + 8] as number)) {
        const m = rowMainRevision(b, at);
        if (m === main && rowSubRevision(b, at) === sub) {
          if (!isRecordIntact(b, at, b.length)) break;
          return { bytes: b, at, offset: from + at, size };
        }
        if (m > main) {
          isBehind = isRecordIntact(b, at, b.length);
          break;
        }
        isPassed = true;
      }
      at += size;
    }
    if (isBehind || at === b.length) {
      // The search above skipped records without verifying their checksums. A corrupt record may be the wanted row, or
      // its wrong length may have hidden that row.
      at = findCorruptionAtRevision(b, at, { main, sub });
      this.#isAbsent = at < 0 && isBehind && isPassed;
      if (at < 0) return undefined;
    }
    // A corrupt length field ended the search early, but the row may still follow it. Scan the remaining bytes for it.
    const sound = findIntactRow(b, main, sub);
    if (sound >= 0) return { bytes: b, at: sound, offset: from + sound, size: b.readUInt32LE(sound + 4) };
    const { key } = identifyCorruptRow(b, at, { from: main, to: main });
    // Discard the cached bytes, so that the next attempt reads from disk again and may succeed.
    this.#searched = undefined;
    throw new StoreCorruptError({
      path: file.path,
      offset: from + at,
      what: 'record with a wrong checksum',
      reason: 'recordChecksumMismatch',
      revision: { main, sub },
      key,
    });
  }

  /**
   * Offset of the first corrupt record in the part of the file where a revision should be. That record may be the
   * wanted row, even if its corrupt bytes name another revision. 0 if all records are intact.
   */
  #firstCorruptOffset(file: LogSegmentFile, main: number, sub: number): number {
    const directory = this.#loadDirectory(file);
    const i = directory.find(main, sub);
    if (i < 0) return 0;
    const from = directory.offset(i, file.end);
    const b = this.readByteRange(file, from, directory.offset(i + 1, file.end));
    let at = 0;
    while (isRecordIntact(b, at, b.length)) at += b.readUInt32LE(at + 4);
    return at === b.length ? 0 : from + at;
  }

  /**
   * Reads bytes [from, to) of a segment, from memory if they are still there and otherwise from the file. A read from
   * the file uses the buffer `into` if it is large enough. Bytes that a truncated file has lost read as zeros.
   */
  readByteRange(file: LogSegmentFile, from: number, to: number, into?: Buffer): Buffer {
    if (!file.sealed || this.#memorySegment < Infinity) {
      const m = file.original ? this.fromMemory(file.first, from) : undefined;
      if (m !== undefined && m.at + to - from <= m.chunk.used) return m.chunk.bytes.subarray(m.at, m.at + to - from);
      if (m !== undefined || (file.original && this.fromMemory(file.first, to - 1) !== undefined))
        return this.#assemble(file, from, to);
    }
    const b =
      into !== undefined && into.length >= to - from ? into.subarray(0, to - from) : Buffer.allocUnsafeSlow(to - from);
    return b.fill(0, file.read(b, from));
  }

  #assemble(file: LogSegmentFile, from: number, to: number): Buffer {
    const out = Buffer.allocUnsafeSlow(to - from);
    let o = from;
    while (o < to) {
      const m = this.fromMemory(file.first, o);
      if (m !== undefined) {
        const n = Math.min(m.chunk.used - m.at, to - o);
        m.chunk.bytes.copy(out, o - from, m.at, m.at + n);
        o += n;
      } else {
        let stop = to;
        for (const c of this.chunks)
          if (c.file === file && c.base > o) {
            stop = Math.min(stop, c.base);
            break;
          }
        out.fill(0, o - from + file.read(out.subarray(o - from, stop - from), o), stop - from);
        o = stop;
      }
    }
    return out;
  }

  #loadDirectory(file: LogSegmentFile): ReturnType<LogSegmentFile['directory']> {
    if (!file.hasDirectory) this.#countDirectory(file);
    return file.directory();
  }

  #countDirectory(file: LogSegmentFile): void {
    this.#loaded.push(file);
    if (this.#loaded.length > cachedRowDirectoriesMax) this.#loaded.shift()?.dropDirectory();
  }

  /**
   * Call this when a segment file is completely written (see `LogSegmentFile.finished`). Its row directory can then be
   * evicted from memory, since the file's footer has a copy.
   */
  finished(file: LogSegmentFile, readers: SegmentReaderPool): void {
    file.finished(readers);
    this.#countDirectory(file);
  }

  directoryOf(file: LogSegmentFile): ReturnType<LogSegmentFile['directory']> {
    return this.#loadDirectory(file);
  }

  // Dead rows.

  /** Marks a row as dead. @returns false if it already was */
  markDead(file: LogSegmentFile, offset: number, size: number): boolean {
    const bit = offset >>> bitShift;
    const stretch = Math.floor(bit / bitsPerBitmapPage);
    while (file.bitmaps.length <= stretch) file.bitmaps.push(0);
    this.#pages.beginOp();
    let page = file.bitmaps[stretch] as number;
    if (this.snapshots.size > 0) this.#keepBits(file, stretch);
    if (page === 0) {
      page = this.#pages.allocate(indexPageType.bitmap);
      file.bitmaps[stretch] = page;
    }
    const f = this.#pages.touch(page);
    const b = this.#pages.chunks[cacheFrameChunk(f)] as Buffer;
    const i = bit - stretch * bitsPerBitmapPage;
    const o = cacheFrameOffset(f) + indexPageHeaderBytes + (i >>> 3);
    const mask = 1 << (i & 7);
    if (((b[o] as number) & mask) !== 0) return false;
    b[o] = (b[o] as number) | mask;
    file.deadBytes += size;
    return true;
  }

  isDead(file: LogSegmentFile, offset: number): boolean {
    const bit = offset >>> bitShift;
    const stretch = Math.floor(bit / bitsPerBitmapPage);
    const page = file.bitmaps[stretch] ?? 0;
    if (page === 0) return false;
    this.#pages.beginOp();
    const f = this.#pages.fetch(page);
    const i = bit - stretch * bitsPerBitmapPage;
    return (
      (((this.#pages.chunks[cacheFrameChunk(f)] as Buffer)[
        cacheFrameOffset(f) + indexPageHeaderBytes + (i >>> 3)
      ] as number) &
        (1 << (i & 7))) !==
      0
    );
  }

  /** A copy of the dead-row bitmap for one region of a file; undefined if no row there is dead. */
  copyBits(file: LogSegmentFile, stretch: number): Uint8Array | undefined {
    const page = file.bitmaps[stretch] ?? 0;
    if (page === 0) return undefined;
    this.#pages.beginOp();
    const f = this.#pages.fetch(page);
    const base = cacheFrameOffset(f) + indexPageHeaderBytes;
    return new Uint8Array(
      (this.#pages.chunks[cacheFrameChunk(f)] as Buffer).subarray(base, base + bitsPerBitmapPage / 8),
    );
  }

  freeBits(file: LogSegmentFile): void {
    for (let s = 0; s < file.bitmaps.length; s++) {
      this.#keepBits(file, s);
      const page = file.bitmaps[s] as number;
      if (page !== 0) this.#pages.free(page);
    }
    file.bitmaps = [];
  }

  #keepBits(file: LogSegmentFile, stretch: number): void {
    for (const s of this.snapshots) s.keepBits(file, stretch);
  }

  // Readers.

  snapshot(bornAt: number): LogSnapshot {
    const s = new LogSnapshot(this, bornAt);
    for (const { file } of s.files) file.pins++;
    this.snapshots.add(s);
    return s;
  }

  releaseSnapshot(s: LogSnapshot): void {
    if (!this.snapshots.delete(s)) return;
    for (const { file } of s.files) this.#unpin(file);
  }

  /** Keeps all current files on disk until `unpin`. */
  pin(): readonly LogSegmentFile[] {
    for (const file of this.files) file.pins++;
    return [...this.files];
  }

  unpin(files: readonly LogSegmentFile[]): void {
    for (const file of files) this.#unpin(file);
  }

  #unpin(file: LogSegmentFile): void {
    file.pins--;
    if (file.pins === 0 && file.retired) this.#drop(file);
  }

  /** Replaces files by a rewritten one. */
  replace(old: readonly LogSegmentFile[], by: LogSegmentFile): void {
    for (const f of old) this.freeBits(f);
    const at = this.files.indexOf(old[0] as LogSegmentFile);
    this.files.splice(at, old.length, by);
    this.#rowFiles = undefined;
    this.#lastOf = undefined;
    for (const f of old) {
      f.retired = true;
      this.#retired.add(f);
      if (f.pins === 0) this.#drop(f);
    }
  }

  #drop(file: LogSegmentFile): void {
    if (this.#searched?.file === file) this.#searched = undefined;
    this.#retired.delete(file);
    this.#onFileDropped(file);
  }
}

function matchesRevision(b: Buffer, at: number, size: number, main: number, sub: number): boolean {
  return (
    b.readUInt32LE(at + 4) === size &&
    crc32c(0, b, at + 4, at + size) === b.readUInt32LE(at) &&
    isRowRecordType(b[at + 8] as number) &&
    rowMainRevision(b, at) === main &&
    rowSubRevision(b, at) === sub
  );
}
