/**
 * Reads rows in revision order from a snapshot of the log. The snapshot preserves the files and the dead-row bitmaps as
 * they were when it was taken.
 */
import { invariant } from '../../../base/invariant.ts';
import type { RevisionRow, RowScan, RowSize, RowScanOptions } from '../../backend.ts';
import { StoreCorruptError } from '../../backend.ts';
import { bitsPerBitmapPage } from '../../index/page-format.ts';
import {
  hashRowRecord,
  isRowRecordType,
  recordHeaderBytes,
  isRecordIntact,
  rowMainRevision,
  rowRecordBytesMin,
  rowSubRevision,
  rowValue,
  rowValueEnd,
  rowValueStart,
  revlogRecordType,
} from '../format.ts';
import { damagedRowError, type LogSegmentFile, type RowDirectory } from '../log-file.ts';
import { identifyCorruptRow, scanCorruptRange } from '../repair/salvage.ts';
import type { DamagedRow } from '../repair/segment-damage.ts';
import { findIntactRecordsEnd } from './record-verifier.ts';

/** Bytes that a scan reads at a time. Kept small, since a single row can keep the whole block in memory. */
const blockBytes = 128 * 1024;
/**
 * Size of the first block. Some scans need only a few rows, for example for a watcher that is a
 * little behind.
 */
const firstBlockBytes = 16 * 1024;

/** Number of records that one call may skip before it pauses: about 1 ms. */
const skippedRecordsMax = 2048;
/** Bytes of skipped records between two pauses. Their checksums take about 1 ms. */
const skippedBytesMax = 1024 * 1024;

/** What a scan needs from `SegmentStore`. */
export interface ScannedSegments {
  readonly files: readonly LogSegmentFile[];
  copyOf(file: LogSegmentFile, row: DamagedRow): Buffer | undefined;
  readByteRange(file: LogSegmentFile, from: number, to: number, into?: Buffer): Buffer;
  directoryOf(file: LogSegmentFile): ReturnType<LogSegmentFile['directory']>;
  isDead(file: LogSegmentFile, offset: number): boolean;
  copyBits(file: LogSegmentFile, stretch: number): Uint8Array | undefined;
  releaseSnapshot(s: LogSnapshot): void;
}

/** The snapshot has expired: it was idle for too long, or the store was closed. */
export class SnapshotExpiredError extends Error {
  readonly code = 'snapshot-expired';
}

export class LogSnapshot {
  readonly #store: ScannedSegments;
  readonly files: readonly { readonly file: LogSegmentFile; readonly end: number; readonly kills: number }[];
  /** Whether a scan has read from the snapshot since `idleSince` was last set. */
  wasRead = false;
  /** The time since which no scan has read from the snapshot, in ms on the monotonic clock. */
  idleSince: number;
  readonly #bits = new Map<LogSegmentFile, (Uint8Array | undefined | null)[]>();
  /**
   * For each file, the number of its compacted rows that were tracked outside its bitmap (see `UnmarkedDeadRows`) when
   * the snapshot was taken; undefined if no file had any.
   */
  #unplacedCounts: Map<LogSegmentFile, number> | undefined;
  /** Why the snapshot was invalidated; undefined while it is valid. */
  #expired: string | undefined;
  #users = 1;

  constructor(store: ScannedSegments, bornAt: number) {
    this.#store = store;
    this.idleSince = bornAt;
    this.files = store.files.map((file) => ({ file, end: file.end, kills: file.kills }));
    for (const file of store.files)
      if (file.unplacedDead !== undefined) (this.#unplacedCounts ??= new Map()).set(file, file.unplacedDead.count);
  }

  /** Adds a reference to this snapshot, so that one more scan can use it. */
  share(): this {
    invariant(this.#users > 0, 'the snapshot is held');
    this.#users++;
    return this;
  }

  release(): void {
    invariant(this.#users > 0, 'the snapshot is held');
    if (--this.#users === 0) {
      this.#bits.clear();
      this.#store.releaseSnapshot(this);
    }
  }

  get expired(): boolean {
    return this.#expired !== undefined;
  }

  /** @throws SnapshotExpiredError if the snapshot has been invalidated */
  check(): void {
    if (this.#expired !== undefined) throw new SnapshotExpiredError(this.#expired);
  }

  /**
   * Invalidates the snapshot and releases its files. Scans that are still running fail with this
   * reason.
   */
  expire(why: string): void {
    this.#expired = why;
    this.#bits.clear();
    this.#store.releaseSnapshot(this);
  }

  /** Copies the dead-row bitmap of one region of a file. Call this before the bitmap changes. */
  keepBits(file: LogSegmentFile, stretch: number): void {
    if (file.pins === 0) return;
    let kept = this.#bits.get(file);
    if (kept === undefined) this.#bits.set(file, (kept = []));
    if (kept[stretch] === undefined) kept[stretch] = this.#store.copyBits(file, stretch) ?? null;
  }

  /** Whether the row that begins at `b[at]`, and at `offset` in its file, is dead. */
  isDeadRow(file: LogSegmentFile, offset: number, b: Buffer, at: number): boolean {
    if (this.isDead(file, offset)) return true;
    const count = this.#unplacedCounts?.get(file);
    return count !== undefined && file.unplacedDead?.has(rowMainRevision(b, at), rowSubRevision(b, at), count) === true;
  }

  /**
   * Finds the examined corrupt range at an offset.
   * @returns its end, and its rows that are live in this snapshot; undefined if those are not known
   */
  damageAt(file: LogSegmentFile, offset: number): { readonly to: number; readonly rows: DamagedRow[] } | undefined {
    const { end = 0, kills = 0 } = this.files.find((entry) => entry.file === file) ?? {};
    const range = file.damage?.rangeAt(offset, kills);
    const isLive = (row: DamagedRow): boolean => row.killedAt > kills && !(file.original && row.position >= end);
    return range && { to: range.to, rows: range.rows.filter(isLive) };
  }

  /** Whether the row at this offset is marked dead in the bitmap. */
  isDead(file: LogSegmentFile, offset: number): boolean {
    const kept = this.#bits.get(file);
    if (kept !== undefined) {
      const bit = offset >>> 5;
      const stretch = Math.floor(bit / bitsPerBitmapPage);
      const bits = kept[stretch];
      if (bits === null) return false;
      if (bits !== undefined) {
        const i = bit - stretch * bitsPerBitmapPage;
        return ((bits[i >>> 3] as number) & (1 << (i & 7))) !== 0;
      }
    }
    return this.#store.isDead(file, offset);
  }
}

export class LogScan implements RowScan {
  readonly #store: ScannedSegments;
  readonly #snapshot: LogSnapshot;
  readonly #from: number;
  readonly #to: number;
  #fileIndex = -1;
  #offset = 0;
  #end = 0;
  #block: Buffer | undefined;
  #blockStart = 0;
  #at = 0;
  /** The offset in the block up to which the records have been found intact. */
  #intactEnd = 0;
  /** The offset in the block of the row that `next` has returned last. */
  #lastRowAt = 0;
  #blockBytes = firstBlockBytes;
  #closed = false;
  /** The revision of the last row that the scan has passed. */
  #lastMain = 0;
  #lastSub = 0;
  /** The remaining rows of the corrupt range that the scan is in, last first. */
  #damaged: DamagedRow[] = [];

  /**
   * A buffer that is reused for every block read. Set only with the `lent` option, where a returned row need only stay
   * valid until the next call.
   */
  #reusedBuffer: Buffer | undefined;

  readonly #onCorrupt: RowScanOptions['onCorrupt'];
  readonly #pauses: boolean;
  isPaused = false;
  /**
   * The number of bytes of records skipped since the scan last paused to yield. It is counted across calls, since
   * callers see only the rows returned to them and cannot account for skipped ones.
   */
  #skippedBytes = 0;

  /** Takes ownership of one reference to the snapshot, and releases it at the end. */
  constructor(store: ScannedSegments, snapshot: LogSnapshot, from: number, to: number, options: RowScanOptions = {}) {
    this.#store = store;
    this.#reusedBuffer = options.lent === true ? Buffer.allocUnsafeSlow(blockBytes) : undefined;
    this.#onCorrupt = options.onCorrupt;
    this.#pauses = options.pauses === true;
    this.#snapshot = snapshot;
    this.#from = from;
    this.#to = to;
    const files = snapshot.files;
    let i = files.length;
    while (i > 0) {
      const f = (files[i - 1] as { file: LogSegmentFile }).file;
      if (f.rows > 0 && f.lastMain < from) break;
      i--;
    }
    this.#openFile(i);
  }

  next(): RevisionRow | undefined {
    const at = this.#advance(true);
    if (at < 0) return undefined;
    const b = this.#block as Buffer;
    this.#lastRowAt = at;
    return {
      main: rowMainRevision(b, at),
      sub: rowSubRevision(b, at),
      tombstone: b[at + 8] === revlogRecordType.tombstone,
      value: rowValue(b, at),
    };
  }

  hashLastRow(seed: number): number {
    return hashRowRecord(seed, this.#block as Buffer, this.#lastRowAt);
  }

  measure(into: RowSize): boolean {
    // With `onCorrupt`, verify checksums, so that this skips the same corrupt rows as `next` does.
    const at = this.#advance(this.#onCorrupt !== undefined);
    if (at < 0) return false;
    const b = this.#block as Buffer;
    into.tombstone = b[at + 8] === revlogRecordType.tombstone;
    into.bytes = rowValueEnd(b, at) - rowValueStart(b, at);
    if (into.bytes < 0) this.#throwCorrupt(at);
    return true;
  }

  /** Advances to the next row, and returns its offset in the block; −1 at the end, or if the scan pauses to yield. */
  #advance(check: boolean): number {
    this.isPaused = false;
    for (let passed = 0; ; passed++) {
      if (this.#pauses && (passed >= skippedRecordsMax || this.#skippedBytes >= skippedBytesMax)) {
        this.#skippedBytes = 0;
        this.isPaused = true;
        return -1;
      }
      this.#snapshot.wasRead = true;
      this.#snapshot.check();
      if (this.#closed || this.#fileIndex >= this.#snapshot.files.length) return -1;
      if (this.#damaged.length > 0) {
        if (this.#takeDamaged()) return 0;
        continue;
      }
      const size = this.#loadRecord();
      if (size === 0) continue;
      const b = this.#block as Buffer;
      const at = this.#at;
      const { file } = this.#snapshot.files[this.#fileIndex] as { file: LogSegmentFile };
      const main = isRowRecordType(b[at + 8] as number) ? rowMainRevision(b, at) : undefined;
      const isSkipped =
        main === undefined || main < this.#from || this.#snapshot.isDeadRow(file, this.#blockStart + at, b, at);
      const isWanted = !isSkipped && main < this.#to;
      // Verify the checksum of every record that is skipped, since a corrupt length or type could hide other rows.
      const isChecked = check || !isWanted || file.damage !== undefined;
      if (check && at >= this.#intactEnd) this.#intactEnd = findIntactRecordsEnd(b, at);
      if (
        file.damage?.rangeAt(this.#blockStart + at) !== undefined ||
        (isChecked && at >= this.#intactEnd && !isRecordIntact(b, at, b.length)) ||
        (main !== undefined && !this.#pass(file, main, isChecked))
      ) {
        this.#corrupt(at);
        continue;
      }
      this.#at = at + size;
      if (isWanted) return at;
      this.#skippedBytes += size;
      if (isSkipped) continue;
      this.#fileIndex = this.#snapshot.files.length;
      return -1;
    }
  }

  /** Notes the row at `#at`. Returns false if it cannot belong there, because a misdirected write has left it. */
  #pass(file: LogSegmentFile, main: number, isChecked: boolean): boolean {
    const sub = rowSubRevision(this.#block as Buffer, this.#at);
    if (!file.mayHold(main) || (isChecked && this.#hasPassed(main, sub))) return false;
    this.#lastMain = main;
    this.#lastSub = sub;
    return true;
  }

  #hasPassed(main: number, sub: number): boolean {
    return main < this.#lastMain || (main === this.#lastMain && sub <= this.#lastSub);
  }

  /** Makes the copy of the next row of a corrupt range the current block. Returns false if there is no copy. */
  #takeDamaged(): boolean {
    const { file } = this.#snapshot.files[this.#fileIndex] as { file: LogSegmentFile };
    const row = this.#damaged.at(-1) as DamagedRow;
    const copy = this.#store.copyOf(file, row);
    if (copy === undefined && this.#onCorrupt === undefined) throw damagedRowError(file, row);
    this.#damaged.pop();
    this.#lastMain = row.main;
    this.#lastSub = row.sub;
    this.#block = copy;
    this.#at = row.size;
    if (copy !== undefined) return true;
    // Each attempt to read the row has cost about as much as skipping a block.
    this.#skippedBytes += firstBlockBytes;
    this.#onCorrupt?.(damagedRowError(file, row));
    return false;
  }

  /**
   * Returns the size of the record at `#at` if it lies wholly within the block. Otherwise moves on to the next block
   * or file, or past a corrupt record, and returns 0.
   */
  #loadRecord(): number {
    if (this.#block === undefined || this.#at >= this.#block.length) {
      if (!this.#readBlock()) {
        this.#openFile(this.#fileIndex + 1);
        return 0;
      }
    }
    const b = this.#block as Buffer;
    const at = this.#at;
    const left = b.length - at;
    const size = left >= recordHeaderBytes ? b.readUInt32LE(at + 4) : 0;
    if (left < recordHeaderBytes || (size > left && this.#blockStart + at + size <= this.#end)) {
      // This record continues after the end of the block, so read the next block from here.
      if (this.#blockStart + b.length >= this.#end) {
        this.#corrupt(at);
        return 0;
      }
      this.#offset = this.#blockStart + at;
      this.#readBlock(Math.max(size, recordHeaderBytes));
      return 0;
    }
    const type = b[at + 8] as number;
    if (size < recordHeaderBytes || size > left || (isRowRecordType(type) && size < rowRecordBytesMin)) {
      this.#corrupt(at);
      return 0;
    }
    return size;
  }

  close(): void {
    if (this.#closed) return;
    this.#closed = true;
    this.#block = undefined;
    if (!this.#snapshot.expired) this.#snapshot.release();
  }

  #openFile(index: number): void {
    this.#fileIndex = index;
    this.#block = undefined;
    const entry = this.#snapshot.files[index];
    if (entry === undefined) return;
    this.#end = entry.end;
    this.#offset = 0;
    if (entry.file.rows > 0 && entry.file.firstMain < this.#from) {
      const directory = this.#store.directoryOf(entry.file);
      const i = directory.find(this.#from, 0);
      if (i > 0) this.#offset = Math.min(directory.offset(i, entry.end), entry.end);
    }
  }

  #readBlock(atLeast = 0): boolean {
    if (this.#offset >= this.#end) return false;
    const { file } = this.#snapshot.files[this.#fileIndex] as { file: LogSegmentFile };
    const bytes = Math.min(Math.max(this.#blockBytes, atLeast), this.#end - this.#offset);
    this.#blockBytes = blockBytes;
    if (this.#reusedBuffer !== undefined && this.#reusedBuffer.length < bytes)
      this.#reusedBuffer = Buffer.allocUnsafeSlow(bytes);
    this.#block = this.#store.readByteRange(file, this.#offset, this.#offset + bytes, this.#reusedBuffer);
    this.#blockStart = this.#offset;
    this.#offset += bytes;
    this.#at = this.#intactEnd = 0;
    return true;
  }

  /**
   * Handles a corrupt record, and moves on to the next intact one. If the store has examined the range, its rows come
   * first. Otherwise, if the scan may have missed a wanted row, the error is passed to `onCorrupt`, or thrown if there
   * is no such callback.
   */
  #corrupt(at: number): void {
    const { file } = this.#snapshot.files[this.#fileIndex] as { file: LogSegmentFile };
    const corrupt = this.#blockStart + at;
    const known = this.#snapshot.damageAt(file, corrupt);
    if (known !== undefined) {
      const isWanted = ({ main, sub }: DamagedRow): boolean =>
        main >= this.#from && main < this.#to && !this.#hasPassed(main, sub);
      this.#damaged = known.rows.filter(isWanted).reverse();
      this.#offset = known.to;
      this.#block = undefined;
      return;
    }
    const row = this.#corruptError(at);
    const main = row.revision?.main ?? this.#from;
    const read = (from: number, to: number): Buffer => this.#store.readByteRange(file, from, to);
    const directory = (): RowDirectory => this.#store.directoryOf(file);
    const mains = { from: this.#lastMain, to: file.lastMain };
    const { next, isSingleRecord } = scanCorruptRange(read, directory, { offset: corrupt, end: this.#end, mains });
    const isUnwanted = main < this.#from || this.#snapshot.isDead(file, corrupt);
    // A corrupt range can be skipped silently only if it hides no wanted row. Even if its first row is unwanted, it may
    // contain further rows.
    const missed = main < this.#to && !(isUnwanted && isSingleRecord);
    const what = 'record with a wrong checksum';
    const size = next - corrupt;
    const { path, revision, key } = row;
    const error = new StoreCorruptError(
      isUnwanted || revision === undefined
        ? { path, offset: corrupt, what, reason: 'recordChecksumMismatch', size, lostBytes: size, isUnexamined: true }
        : {
            path,
            offset: corrupt,
            what: row.what,
            reason: 'rowChecksumMismatch',
            revision,
            key,
            lostBytes: isSingleRecord ? undefined : size,
            isUnexamined: true,
          },
    );
    const fails = missed && this.#onCorrupt === undefined;
    // After a failure, the next call reads the record from the disk again.
    this.#offset = fails ? corrupt : next;
    this.#block = undefined;
    if (fails) throw error;
    if (missed) this.#onCorrupt?.(error);
  }

  #throwCorrupt(at: number): never {
    throw this.#corruptError(at);
  }

  #corruptError(at: number): StoreCorruptError {
    const { file } = this.#snapshot.files[this.#fileIndex] as { file: LogSegmentFile };
    // Find the range of revisions that this segment can hold. `lastMain` is too low if the segment's trailer was lost
    // together with its last rows, so also use the next segment's first revision as an upper bound.
    const next = this.#snapshot.files[this.#fileIndex + 1]?.file;
    const nextMain = file.original && next?.original === true && next.rows > 0 ? next.firstMain : 0;
    const mains = { from: file.firstMain, to: Math.max(file.lastMain, nextMain) };
    const row = identifyCorruptRow(this.#block as Buffer, at, mains);
    const what =
      row.revision === undefined
        ? 'record with a wrong checksum'
        : `row ${row.revision.main}.${row.revision.sub} with a wrong checksum`;
    return new StoreCorruptError({ path: file.path, offset: this.#blockStart + at, what, ...row, isUnexamined: true });
  }
}
