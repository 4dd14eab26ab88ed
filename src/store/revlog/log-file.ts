/** One segment file of the revision log, and its row directory: a sparse index from revisions to file offsets. */
import { type Disk, DiskError, type DiskFile } from '../../base/disk.ts';
import { StoreCorruptError, type FileSizeAndCrc } from '../backend.ts';
import type { LogPosition, SegmentHeader, SegmentTrailer } from './format.ts';
import {
  decodeSegmentTrailer,
  encodeSegmentTrailer,
  isRowRecordType,
  recordHeaderBytes,
  isRecordIntact,
  revlogRecordType,
  revlogRecordTypeMax,
  rowMainRevision,
  rowSubRevision,
  writeRecordHeader,
  formatSegmentName,
  trailerRecordBytes,
} from './format.ts';
import type { WasmRowCopier } from './row-copier.ts';
import type { SegmentReaderPool } from './segment-readers.ts';
import type { DamagedRow, SegmentDamage } from './repair/segment-damage.ts';
import type { UnmarkedDeadRows } from './repair/unmarked-dead-rows.ts';

/**
 * The approximate number of file bytes between two entries of the row directory, so that a row can be found by reading
 * one page.
 */
const directoryStep = 4096;
/** The size of a row directory entry in the segment's footer. */
export const directoryEntryBytes = 16;
/** When a segment's row directory is evicted from memory, every n-th entry is kept (see `#outline`). */
const outlineStep = 64;
/** Number of bytes that a walk over a file reads at a time. */
const walkBlockBytes = 256 * 1024;
/** The unit in which the kernel reads from disk; a bad sector makes this many bytes unreadable. */
const diskPageBytes = 4096;

/**
 * A sparse index from revisions to the offsets of their rows in a segment, in ascending order. It takes 16 bytes per
 * entry, or 0.4 % of the file.
 */
export class RowDirectory {
  #mains = new Float64Array(64);
  #subs = new Uint32Array(64);
  #offsets = new Uint32Array(64);
  count = 0;
  #next = 0;

  /** Adds a row if it is far enough from the last entry. Rows must come in order. */
  add(main: number, sub: number, offset: number): void {
    if (offset < this.#next) return;
    this.push(main, sub, offset);
  }

  push(main: number, sub: number, offset: number): void {
    const n = this.count;
    if (n === this.#mains.length) {
      this.#mains = growArray(this.#mains, new Float64Array(n * 2));
      this.#subs = growArray(this.#subs, new Uint32Array(n * 2));
      this.#offsets = growArray(this.#offsets, new Uint32Array(n * 2));
    }
    this.#mains[n] = main;
    this.#subs[n] = sub;
    this.#offsets[n] = offset;
    this.count = n + 1;
    this.#next = offset + directoryStep;
  }

  main(i: number): number {
    return this.#mains[i] ?? 0;
  }
  sub(i: number): number {
    return this.#subs[i] ?? 0;
  }
  /** The file offset stored in directory entry `i`; returns `end` if `i` is past the last entry. */
  offset(i: number, end: number): number {
    return i < this.count ? (this.#offsets[i] ?? end) : end;
  }

  /** Offset of the first entry after an offset; `end` if there is none. */
  offsetAfter(offset: number, end: number): number {
    return Math.min(this.offset(this.behind(offset), end), end);
  }

  /** Index of the first entry after an offset; `count` if there is none. */
  behind(offset: number): number {
    let lo = 0;
    let hi = this.count;
    while (lo < hi) {
      const mid = (lo + hi) >>> 1;
      if ((this.#offsets[mid] as number) <= offset) lo = mid + 1;
      else hi = mid;
    }
    return lo;
  }

  /** Whether a row with this revision can begin at an offset, judged by the entries on either side. */
  allows(main: number, sub: number, offset: number): boolean {
    const next = this.behind(offset);
    if (next < this.count && (main - this.main(next) || sub - this.sub(next)) >= 0) return false;
    if (next === 0) return true;
    const order = main - this.main(next - 1) || sub - this.sub(next - 1);
    return this.#offsets[next - 1] === offset ? order === 0 : order > 0;
  }

  /** Index of the last entry at or before a revision; −1 if all are later. */
  find(main: number, sub: number): number {
    const mains = this.#mains;
    let lo = 0;
    let hi = this.count;
    if (hi === 0) return -1;
    const first = mains[0] as number;
    const last = mains[hi - 1] as number;
    // Revisions are distributed almost evenly, so interpolate the position, then search from there in growing steps.
    let guess = last > first ? Math.floor(((main - first) / (last - first)) * (hi - 1)) : 0;
    guess = guess < 0 ? 0 : guess >= hi ? hi - 1 : guess;
    if ((mains[guess] as number) < main) {
      lo = guess;
      for (let step = 1; lo + step < hi; step *= 2) {
        if ((mains[lo + step] as number) > main) {
          hi = lo + step;
          break;
        }
        if ((mains[lo + step] as number) < main) lo += step;
        else break;
      }
    } else {
      hi = guess + 1;
      for (let step = 1; hi - step > 0; step *= 2) {
        if ((mains[hi - step] as number) < main) {
          lo = hi - step;
          break;
        }
        if ((mains[hi - step] as number) > main) hi -= step;
        else break;
      }
    }
    while (hi < this.count && (mains[hi] as number) <= main) hi++;
    while (lo < hi) {
      const mid = (lo + hi) >>> 1;
      const m = mains[mid] as number;
      if (m < main || (m === main && (this.#subs[mid] as number) <= sub)) lo = mid + 1;
      else hi = mid;
    }
    return lo - 1;
  }

  encode(count: number): Buffer {
    const b = Buffer.allocUnsafe(4 + count * 16);
    b.writeUInt32LE(count, 0);
    for (let i = 0, o = 4; i < count; i++, o += directoryEntryBytes) {
      b.writeDoubleLE(this.#mains[i] as number, o);
      b.writeUInt32LE(this.#subs[i] as number, o + 8);
      b.writeUInt32LE(this.#offsets[i] as number, o + 12);
    }
    return b;
  }

  static decode(b: Buffer, at: number): RowDirectory {
    const d = new RowDirectory();
    let o = at + 4;
    for (let n = b.readUInt32LE(at); n > 0; n--, o += 16)
      d.push(b.readDoubleLE(o), b.readUInt32LE(o + 8), b.readUInt32LE(o + 12));
    return d;
  }
}

export class LogSegmentFile {
  path: string;
  /**
   * The segment's file. It is open for writing while it is the last segment or is being created by a rewrite, and
   * read-only afterwards.
   */
  file: DiskFile;
  readonly header: SegmentHeader;
  /** The size of the segment's content in bytes. It grows while this is the last segment. */
  end = 0;
  sealed = false;
  rows = 0;
  rowBytes = 0;
  firstMain = 0;
  firstSub = 0;
  lastMain = 0;
  lastSub = 0;
  /** Size of the dead rows that are still in the file. */
  deadBytes = 0;
  /**
   * The numbers of the index pages whose bitmaps mark this file's compacted (dead) rows, one page per region of the
   * file; 0 = no dead rows in that region.
   */
  bitmaps: number[] = [];
  /** Dead rows that are not in the bitmaps; undefined if there are none. */
  unplacedDead: UnmarkedDeadRows | undefined;
  /** The number of its rows that have died since the file was opened. */
  kills = 0;
  /** Undefined unless corruption was found in the file. */
  damage: SegmentDamage | undefined;
  /** Whether a repair needs this file rewritten, however few dead rows it has. */
  isRewriteDue = false;
  /** The number of rewrites that have failed because of corruption. */
  failedRewrites = 0;
  /** Whether the trailer was lost, so that the row statistics omit unreadable rows. */
  isRecounted = false;
  /** Set if the file's last rows may be lost together with its footer. Only the index checkpoint knows them then. */
  lostEnd: StoreCorruptError | undefined;
  #directory: RowDirectory | undefined;
  /**
   * A sample of the row directory (the sparse revision-to-offset index) that stays in memory after the directory is
   * evicted. It maps some revisions to their entry numbers in the full directory.
   */
  #outline: RowDirectory | undefined;
  #entries = 0;
  /** The number of log snapshots that are reading this file. It is not deleted while there are any. */
  pins = 0;
  /** The size and checksum of the finished file; known once it has been read completely. */
  sum: FileSizeAndCrc | undefined;
  /** Whether a rewrite has replaced this file. It is removed once no snapshot reads it. */
  retired = false;
  /** While `uncached` is running, the read function that bypasses the page cache. */
  #pass: DiskFile['read'] | undefined;

  constructor(path: string, file: DiskFile, header: SegmentHeader) {
    this.path = path;
    this.file = file;
    this.header = header;
  }

  static create(disk: Disk, dir: string, header: SegmentHeader): LogSegmentFile {
    const path = `${dir}/${formatSegmentName(header.first, header.last, header.generation)}`;
    const f = new LogSegmentFile(path, disk.open(path, { write: true, create: true, truncate: true }), header);
    f.#directory = new RowDirectory();
    return f;
  }

  /** Call this when the file will receive no more writes and none is pending. */
  finished(readers: SegmentReaderPool): void {
    this.sealed = true;
    const reader = readers.reader(this.path);
    try {
      // Open a real file at once, so that it stays readable if somebody deletes it.
      if (this.file.comparePath !== undefined) reader.size();
    } catch (error) {
      if (!(error instanceof DiskError)) throw error;
      // That has happened already, so the descriptor is the only way to the file.
      if (this.file.comparePath?.(this.path) !== 'same') return reader.close();
    }
    this.file.close();
    this.file = reader;
  }

  /** Locks the file until it is finished, if the file system allows that. */
  tryLock(): void {
    try {
      this.file.lock();
    } catch (error) {
      if (!(error instanceof DiskError)) throw error;
    }
  }

  /**
   * Reads from disk; a bad sector reads as zeros. So only the rows in that sector count as corrupt, and their
   * neighbours stay readable.
   */
  read(into: Uint8Array, position: number): number {
    try {
      return this.#pass?.(into, position) ?? this.file.read(into, position);
    } catch (error) {
      if (!isBadSector(error)) throw error;
    }
    return readAroundBadSectors(this.file, into, position, (error) => (this.badSector = error));
  }
  /** The last bad sector that was found. */
  badSector: DiskError | undefined;

  /** Calls `walk`, and makes its reads of this finished file bypass the kernel's page cache where that is supported. */
  uncached(walk: () => void): void {
    if (this.file.onePass === undefined) return walk();
    this.file.onePass((read) => {
      this.#pass = read;
      try {
        walk();
      } finally {
        this.#pass = undefined;
      }
    });
  }

  get first(): number {
    return this.header.first;
  }
  get last(): number {
    return this.header.last;
  }
  /**
   * Whether the file was never rewritten, so that rows are at the offsets stored in the index. In a rewritten file,
   * rows are looked up by revision.
   */
  get original(): boolean {
    return this.header.generation === 0;
  }

  /** Whether a row with this main revision can belong here. If not, a misdirected write has put it here. */
  mayHold(main: number): boolean {
    return main >= this.firstMain && main <= this.lastMain;
  }

  noteRow(main: number, sub: number, offset: number, bytes: number): void {
    if (this.rows === 0) {
      this.firstMain = main;
      this.firstSub = sub;
    }
    this.lastMain = main;
    this.lastSub = sub;
    this.rows++;
    this.rowBytes += bytes;
    this.directory().add(main, sub, offset);
  }

  setDirectory(d: RowDirectory): void {
    this.#directory = d;
  }

  /** Evicts the row directory from memory. It can be reloaded from the footer. */
  dropDirectory(): void {
    const directory = this.#directory;
    if (!this.sealed || directory === undefined) return;
    if (this.#outline === undefined) {
      this.#outline = new RowDirectory();
      this.#entries = directory.count;
      for (let i = 0; i < directory.count; i += outlineStep) this.#outline.push(directory.main(i), directory.sub(i), i);
    }
    this.#directory = undefined;
  }

  /**
   * Returns the byte range that should contain a row, without reloading the evicted row directory. Reads only a few
   * directory entries from the footer, and does not verify the footer's checksum again.
   */
  partOf(main: number, sub: number): { readonly from: number; readonly to: number } | undefined {
    const outline = this.#directory === undefined ? this.#outline : undefined;
    const near = outline?.find(main, sub) ?? -1;
    if (outline === undefined || near < 0) return undefined;
    const first = outline.offset(near, 0);
    const count = Math.min(outlineStep + 1, this.#entries - first);
    const b = Buffer.allocUnsafe(count * directoryEntryBytes);
    if (this.read(b, this.end + recordHeaderBytes + 4 + first * directoryEntryBytes) < b.length) return undefined;
    let i = count - 1;
    for (; i > 0; i--) {
      const entryMain = b.readDoubleLE(i * directoryEntryBytes);
      if (entryMain < main || (entryMain === main && b.readUInt32LE(i * directoryEntryBytes + 8) <= sub)) break;
    }
    const offsetOf = (k: number): number =>
      first + k < this.#entries ? b.readUInt32LE(k * directoryEntryBytes + 12) : this.end;
    const [from, to] = [offsetOf(i), offsetOf(i + 1)];
    return from < to && to <= this.end ? { from, to } : undefined;
  }

  directory(): RowDirectory {
    this.#directory ??= this.#loadDirectory();
    return this.#directory;
  }

  get hasDirectory(): boolean {
    return this.#directory !== undefined;
  }

  /** Returns the footer and the trailer that complete the file, to be written at `end`. */
  finish(deadOffsets: readonly number[]): Buffer {
    const directory = this.directory();
    const list = directory.encode(directory.count);
    const length = recordHeaderBytes + list.length + 4 + 4 * deadOffsets.length;
    const b = Buffer.alloc(length + trailerRecordBytes);
    list.copy(b, recordHeaderBytes);
    let o = b.writeUInt32LE(deadOffsets.length, recordHeaderBytes + list.length);
    for (const offset of deadOffsets) o = b.writeUInt32LE(offset, o);
    writeRecordHeader(b, 0, length, revlogRecordType.footer);
    encodeTrailerInto(b, length, this, this.end);
    return b;
  }

  /** Reads the trailer of a finished file. Returns false if there is none. */
  loadTrailer(): boolean {
    const size = this.file.size();
    if (size < trailerRecordBytes) return false;
    const b = Buffer.allocUnsafe(trailerRecordBytes);
    this.read(b, size - trailerRecordBytes);
    const t = decodeSegmentTrailer(b);
    if (t === undefined || t.footer >= size) return false;
    this.takeTrailer(t);
    return true;
  }

  takeTrailer(t: SegmentTrailer): void {
    this.sealed = true;
    this.end = t.footer;
    this.firstMain = t.firstMain;
    this.firstSub = t.firstSub;
    this.lastMain = t.lastMain;
    this.lastSub = t.lastSub;
    this.rows = t.rows;
    this.rowBytes = t.rowBytes;
  }

  /**
   * Returns the offsets of the rows that were compacted while this file was being rewritten, as listed in its footer;
   * undefined if the footer is unreadable.
   */
  footerDead(): number[] | undefined {
    const b = this.#readFooter();
    if (b === undefined) return undefined;
    let o = recordHeaderBytes + 4 + 16 * b.readUInt32LE(recordHeaderBytes);
    const out: number[] = [];
    for (let n = b.readUInt32LE(o); n > 0; n--) out.push(b.readUInt32LE((o += 4)));
    return out;
  }

  #readFooter(): Buffer | undefined {
    const size = this.file.size() - trailerRecordBytes - this.end;
    if (size < recordHeaderBytes + 8) return undefined;
    const b = Buffer.allocUnsafe(size);
    if (
      this.read(b, this.end) !== size ||
      !isRecordIntact(b, 0, size) ||
      b[8] !== revlogRecordType.footer ||
      b.readUInt32LE(4) !== size
    )
      return undefined;
    return b;
  }

  #loadDirectory(): RowDirectory {
    const footer = this.sealed ? this.#readFooter() : undefined;
    if (footer !== undefined) return RowDirectory.decode(footer, recordHeaderBytes);
    // If the footer is corrupt, rebuild the row directory from the rows, which costs only time.
    const d = new RowDirectory();
    const add = (b: Buffer, at: number, offset: number): void => {
      if (isRowRecordType(b[at + 8] as number) && this.mayHold(rowMainRevision(b, at)))
        d.add(rowMainRevision(b, at), rowSubRevision(b, at), offset);
    };
    // The directory ends at a corrupt record. Later rows are then searched from its last entry on.
    walkSegmentRecords(this, 0, this.end, true, add, () => this.end);
    return d;
  }
}

/** The error for a row of a corrupt range that has no copy. */
export function damagedRowError(file: LogSegmentFile, row: DamagedRow): StoreCorruptError {
  const { main, sub, key, size } = row;
  return new StoreCorruptError({
    path: file.path,
    offset: file.original ? row.position : (row.range?.from ?? 0),
    what: `row ${main}.${sub} with a wrong checksum`,
    reason: 'rowChecksumMismatch',
    revision: { main, sub },
    key,
    size,
  });
}

/** Reads page by page, and returns zeros for the pages that fail. */
export function readAroundBadSectors(
  file: DiskFile,
  into: Uint8Array,
  position: number,
  onBadSector?: (error: DiskError) => void,
): number {
  const length = Math.min(into.length, Math.max(0, file.size() - position));
  for (let at = 0; at < length;) {
    const to = Math.min(length, at + diskPageBytes - ((position + at) % diskPageBytes));
    const page = into.subarray(at, to);
    try {
      file.read(page, position + at);
    } catch (error) {
      if (!isBadSector(error)) throw error;
      onBadSector?.(error);
      page.fill(0);
    }
    at = to;
  }
  return length;
}

function isBadSector(error: unknown): error is DiskError {
  return error instanceof DiskError && error.code === 'EIO';
}

/**
 * Called when a scan of a segment reaches an offset at which no intact record begins.
 * @returns the offset at which the scan continues; undefined to end the scan
 */
export type CorruptRecordHandler = (b: Buffer, at: number, offset: number) => number | undefined;

/**
 * Calls `each` for the records in [from, to) of a file, in order. The buffers are views of blocks that are read for
 * this walk and never reused.
 *
 * @param copier  verifies checksums several times faster, in its own memory. The buffers passed to `each` and
 * `onCorruptRecord` are then valid only during the call
 * @throws StoreCorruptError if a checksum is wrong (with `check`) or a length is invalid, unless `onCorruptRecord`
 * handles it
 */
export function walkSegmentRecords(
  f: LogSegmentFile,
  from: number,
  to: number,
  check: boolean,
  each: (b: Buffer, at: number, offset: number) => void,
  onCorruptRecord?: CorruptRecordHandler,
  copier?: WasmRowCopier,
): void {
  const goOn = (b: Buffer, at: number, offset: number, what: string, reason: string): number => {
    const next = onCorruptRecord?.(b, at, offset);
    if (next === undefined) throw new StoreCorruptError({ path: f.path, offset, what, reason });
    return next;
  };
  const isSound = (b: Buffer, at: number, end: number): boolean =>
    b === input
      ? copier?.inputCrc(at + 4, at + b.readUInt32LE(at + 4)) === b.readUInt32LE(at)
      : isRecordIntact(b, at, end);
  const input = copier?.input;
  let offset = from;
  while (offset < to) {
    let b = input ?? Buffer.allocUnsafeSlow(Math.min(walkBlockBytes, to - offset));
    let n = f.read(b.length > to - offset ? b.subarray(0, to - offset) : b, offset);
    if (n < b.length) b.fill(0, n);
    if (n >= recordHeaderBytes) {
      const length = b.readUInt32LE(4);
      if (length > n && offset + length <= to) {
        b = Buffer.allocUnsafeSlow(length);
        n = f.read(b, offset);
      }
    }
    let at = 0;
    while (at + recordHeaderBytes <= n) {
      const length = b.readUInt32LE(at + 4);
      if (at + length > n && at > 0 && length >= recordHeaderBytes && offset + at + length <= to) break;
      const type = b[at + 8] as number;
      const whole = length >= recordHeaderBytes && at + length <= n && type >= 1 && type <= revlogRecordTypeMax;
      if (whole && (!check || isSound(b, at, n))) {
        each(b, at, offset + at);
        at += length;
      } else at = goOn(b, at, offset + at, 'record with a wrong checksum', 'recordChecksumMismatch') - offset;
    }
    offset = at === 0 ? goOn(b, 0, offset, 'record truncated', 'recordTruncated') : offset + at;
  }
}

function encodeTrailerInto(b: Buffer, at: number, f: LogSegmentFile, footer: number): void {
  const t: SegmentTrailer = {
    footer,
    firstMain: f.firstMain,
    firstSub: f.firstSub,
    lastMain: f.lastMain,
    lastSub: f.lastSub,
    rows: f.rows,
    rowBytes: f.rowBytes,
  };
  encodeSegmentTrailer(t).copy(b, at);
}

function growArray<T extends Float64Array | Uint32Array>(from: T, to: T): T {
  to.set(from);
  return to;
}

export const logStartPosition: LogPosition = { segment: 0, offset: 0 };
