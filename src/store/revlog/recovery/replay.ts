/**
 * Replays the log into the index: at startup only the part after the index checkpoint, or everything if the index has
 * to be rebuilt. With `toleratesCorruption`, only the corrupt records are lost, and they are reported.
 */
import { copyBytes } from '../../../base/bytes.ts';
import { pageCacheBypassBytesMin } from '../../../base/disk.ts';
import { type BucketName, bucketNames, StoreCorruptError } from '../../backend.ts';
import { bucketNameToNumber } from '../../bucket-numbers.ts';
import { firstKeyIndexPosition, type IndexVersionWithKey } from '../../index/key-index.ts';
import { IndexPageError } from '../../index/page-format.ts';
import { boltBucketEntryBytes } from '../bolt-size.ts';
import type { CheckpointState } from '../checkpoint/checkpoint.ts';
import { checkpointBytesFactorMax } from '../checkpoint/checkpoint-schedule.ts';
import {
  decodeBucketChange,
  decodeCommitRecord,
  decodeBucketImage,
  forEachKilledRevision,
  headerRecordBytes,
  isRowRecordType,
  readKeyValueFields,
  type KeyValueFields,
  type LogPosition,
  recordHeaderBytes,
  revlogRecordType,
  rowMainRevision,
  rowSubRevision,
  rowValue,
  rowValueStart,
} from '../format.ts';
import { IndexBulkLoader } from '../checkpoint/index-bulk-loader.ts';
import { type LogSegmentFile, RowDirectory, type CorruptRecordHandler, walkSegmentRecords } from '../log-file.ts';
import { unknownSubRevision } from '../log-state.ts';
import type { SegmentStore } from '../log-store.ts';
import { authBuckets, LogLosses } from './log-losses.ts';
import { findQuarantinePath } from './open-log.ts';
import { findLogTail, readCommitRecord } from './recovery.ts';
import { WasmRowCopier } from '../row-copier.ts';
import { RowRecordReader } from './row-reader.ts';
import {
  firstCorruptRowBytes,
  scanCorruptRangeAtOpen,
  identifyRowByNeighbors,
  looksLikeCommitRecord,
} from '../repair/salvage.ts';
import { RevisionSet } from '../revision-set.ts';
import { workerSortBatchBytes, type SegmentScanResult } from '../segment-rows.ts';
import { type ScannedSegmentRange, ParallelSegmentScan } from '../parallel-segment-scan.ts';
import type { StoreContext } from '../store-context.ts';
import { UnmarkedDeadRows } from '../repair/unmarked-dead-rows.ts';
import { correctSingleByteError } from '../repair/single-byte-error.ts';

/** Interval between progress messages during an index rebuild, ms. */
const progressLogIntervalMs = 5000;
/** Rows between two clock checks. */
const rowsPerClockCheck = 64 * 1024;
/**
 * When a corrupt row's key has to be found by scanning the index, one scan collects the keys of this many main
 * revisions. That is more than one bad sector can hold.
 */
const searchedMains = 4096;

/** State of an index rebuild: the data collected for the new index, and the reader of the log. */
interface IndexBuildState {
  readonly load: IndexBulkLoader;
  readonly killed: RevisionSet;
  readonly copier: WasmRowCopier | undefined;
  readonly row: RowRecordReader;
}

export interface TornTail {
  readonly path: string;
  readonly offset: number;
  readonly bytes: number;
  /** Whether the commit that was cut off is known to have been durable. If not, it may be just a torn write. */
  readonly wasDurable: boolean;
}

interface ReplayRange {
  readonly from: number;
  readonly to: number;
  /** False if the checksums were just verified. Default: true. */
  readonly verifyChecksums?: boolean;
  /** Whether the file's row statistics and directory are rebuilt. */
  readonly countRows?: boolean;
  /** Whether to apply only row records, and skip all others. */
  readonly rowsOnly?: boolean;
}

export class LogReplay {
  readonly #parts: StoreContext;
  /** The position up to which the log was durable when the index was last written. */
  readonly #knownDurable: LogPosition;
  /** Rows that were found corrupt when the log was read; only with `toleratesCorruption`. */
  readonly corruptions: StoreCorruptError[] = [];
  /** Buckets that have lost entries to corruption in the log, or may be outdated. */
  readonly incomplete: BucketName[] = [];
  readonly losses = new LogLosses();
  /** The truncated end of the log, if it contained an invalid record. */
  torn: TornTail | undefined;
  /** An upper bound for the main revisions in the last segment. */
  #mainMax = 0;
  /** The last row that was replayed. */
  readonly #last = { main: 0, sub: 0 };
  #versions = 0;
  /** The last segment with a corrupt record that could not be identified; 0 = none. */
  #lostUpTo = 0;
  /** Set during an index rebuild: collects the entries that are loaded into the index at the end. */
  #building: IndexBuildState | undefined;
  /** Caches the index scans of `#keyInIndex`: a map from revision to key, by the first main revision of the scan. */
  readonly #searched = new Map<number, ReadonlyMap<string, Uint8Array>>();

  #loggedAtMs: number;

  constructor(parts: StoreContext, knownDurable: LogPosition) {
    this.#parts = parts;
    this.#knownDurable = knownDurable;
    this.#loggedAtMs = parts.clock.mono();
  }

  /**
   * Replays the part of the log that follows the last index checkpoint.
   * @throws IndexPageError if the index is unusable
   * @throws StoreCorruptError if the log is corrupt
   */
  fromCheckpoint(checkpoint: CheckpointState, directory: RowDirectory): void {
    const { log, state, pages, dir, options } = this.#parts;
    const { end } = checkpoint;
    const shown = log.fileOf(end.segment);
    const commit = shown !== undefined && shown.original ? readCommitRecord(shown, checkpoint.at) : undefined;
    if (
      commit === undefined &&
      options.toleratesCorruption === true &&
      shown?.original === true &&
      shown.file.size() >= end.offset
    )
      throw new IndexPageError({
        path: shown.path,
        offset: checkpoint.at.offset,
        what: 'the commit to which the index checkpoint refers is corrupt',
      });
    if (shown === undefined || commit === undefined || commit.number !== checkpoint.commit) {
      const path = shown?.path ?? dir;
      throw new StoreCorruptError({
        path,
        offset: checkpoint.at.offset,
        what: `the log does not have commit ${checkpoint.commit}, to which the index checkpoint refers`,
      });
    }
    // Free the index pages of files that were replaced since the checkpoint.
    for (const f of checkpoint.files) {
      const now = log.fileOf(f.first);
      if (now !== undefined && now.first === f.first && now.last === f.last && now.header.generation === f.generation) {
        now.bitmaps = [...f.bitmaps];
        now.deadBytes = f.deadBytes;
        if (f.unplacedDead !== undefined) now.unplacedDead = new UnmarkedDeadRows(f.unplacedDead);
      } else for (const page of f.bitmaps) if (page !== 0) pages.free(page);
    }
    for (const f of log.files) {
      if (
        f.original ||
        checkpoint.files.some((c) => c.first === f.first && c.last === f.last && c.generation === f.header.generation)
      )
        continue;
      if (!this.#markFooterDead(f))
        throw new IndexPageError({ path: f.path, offset: f.end, what: 'footer with a wrong checksum' });
    }
    if (!shown.sealed || shown === log.tail) {
      Object.assign(shown, checkpoint.tail);
      shown.setDirectory(directory);
    }
    widenRecountedFiles(log.files, commit.lastMain);
    state.take(commit, end);
    state.firstReplacing = checkpoint.firstReplacing ?? 1;
    this.#versions = commit.liveRows;
    this.#last.main = commit.lastMain;
    this.#last.sub = unknownSubRevision;
    this.#from(end);
  }

  /** Replays the log after a position, and cuts off its torn tail. */
  #from(start: LogPosition): void {
    const { log } = this.#parts;
    const { tail } = log;
    for (const file of log.files) {
      if (file === tail || file.last < start.segment) continue;
      const from = file.first === start.segment ? start.offset : headerRecordBytes;
      this.#read(file, { from, to: file.end });
    }
    this.#readTail(tail, tail.first === start.segment ? start.offset : headerRecordBytes);
  }

  #readTail(tail: LogSegmentFile, from: number): void {
    const { disk, dir, options, state, checkpoints, commits } = this.#parts;
    const passOver: CorruptRecordHandler = (_b, _at, offset) =>
      scanCorruptRangeAtOpen(tail, offset, tail.file.size(), { from: 0, to: Infinity }).next;
    const found = findLogTail(
      tail,
      from,
      this.#knownDurable,
      options.toleratesCorruption === true ? passOver : undefined,
    );
    this.#mainMax = found.commit?.lastMain ?? 0;
    tail.sealed = false;
    tail.end = found.end;
    if (found.isTorn || found.lostCommit)
      this.torn = { path: tail.path, offset: found.end, bytes: found.cutBytes, wasDurable: found.lostCommit };
    if (found.lostCommit) this.#saveTruncatedTail(tail, found.end, found.cutBytes);
    if (tail.file.size() > found.end) {
      tail.file.truncate(found.end);
      options.log.info('cut the revision log after its last complete commit', {
        path: tail.path,
        offset: found.end,
        bytes: found.cutBytes,
      });
    }
    // If the previous process was killed before a sync, the last bytes, and the name of a new segment, may exist only
    // in the page cache. Sync them, since a long replay writes an index checkpoint that relies on them.
    tail.file.sync();
    disk.syncDir(dir);
    if (from === headerRecordBytes) resetRows(tail);
    this.#read(tail, { from, to: found.end, countRows: true, verifyChecksums: found.isCorrupt });
    // The very first commit never became durable.
    if (found.commit === undefined && found.end === headerRecordBytes && tail.first === 1)
      state.imageSegment = state.imageDurable = 1;
    if (state.commitNumber < tail.header.commitsBefore)
      throw new StoreCorruptError({
        path: tail.path,
        offset: 0,
        what: `commits before number ${tail.header.commitsBefore} are missing`,
      });
    state.commitEnd =
      found.end === headerRecordBytes && tail.first > 1
        ? tail.header.before
        : { segment: tail.last, offset: found.end };
    state.durableEnd = state.commitEnd;
    state.durableCommit = state.commitNumber;
    state.durableIndex = state.consistentIndex;
    state.imageDurable = state.imageSegment;
    checkpoints.bytesSince = found.end - from;
    if (state.imageSegment < tail.last) commits.beginImage();
  }

  /**
   * Saves a copy of the records of a corrupt commit. Usually the WAL contains them, too; if the WAL begins later, an
   * operator may need the copy.
   */
  #saveTruncatedTail(tail: LogSegmentFile, from: number, bytes: number): void {
    const { disk, options } = this.#parts;
    const path = findQuarantinePath(disk, tail.path);
    const b = Buffer.alloc(bytes);
    tail.read(b, from);
    const file = disk.open(path, { write: true, create: true, truncate: true });
    try {
      file.write(b, 0);
      file.sync();
    } finally {
      file.close();
    }
    options.log.warn(
      'the last commit of the revision log is corrupt; its records were set aside and will be replayed from the WAL',
      { path },
    );
  }

  /** Fills an empty index from the whole log. */
  everything(): void {
    const { log, index, checkpoints, options, disk, dir } = this.#parts;
    const finished = log.files.slice(0, -1);
    for (const { lostEnd } of finished) if (lostEnd !== undefined) throw lostEnd;
    const uncached =
      finished.reduce((sum, file) => sum + file.end, 0) >= (options.uncachedBytesMin ?? pageCacheBypassBytesMin);
    const shared = ParallelSegmentScan.begin(finished, uncached, options.startSegmentHelper);
    const load = new IndexBulkLoader(index, {
      disk,
      dir,
      batchBytes: shared === undefined ? options.bufferBytes : workerSortBatchBytes,
    });
    const killed = new RevisionSet();
    this.#building = { load, killed, copier: WasmRowCopier.make(), row: new RowRecordReader() };
    try {
      this.#readFinished(finished, uncached, shared);
      resetRows(log.tail);
      this.#readTail(log.tail, headerRecordBytes);
      const rows = log.files.reduce((sum, file) => sum + file.rows, 0);
      let seen = 0;
      this.#versions = load.finish({
        isDead: (main, sub) => {
          if (++seen % rowsPerClockCheck === 0) this.#logProgress({ rows: seen, of: rows });
          return killed.has(main, sub);
        },
        leftOut: (segment, offset, size) => log.markDead(log.fileOf(segment) as LogSegmentFile, offset, size),
      });
    } finally {
      shared?.close();
      load.close();
      this.#building = undefined;
    }
    checkpoints.bytesSince = checkpointBytesFactorMax * options.checkpointBytes;
    if (options.toleratesCorruption === true && this.#lostUpTo === 0) this.#recount();
  }

  /**
   * Corrects the stored row count if it differs from the number of rows found, which earlier corruption can cause.
   * Snapshots fail for as long as the count is wrong. The mismatch is reported like a corrupt row, since this member's
   * keys may differ from those of the other members.
   */
  #recount(): void {
    const { state, options, dir } = this.#parts;
    if (state.liveRows === this.#versions) return;
    const fields = { path: dir, rows: this.#versions, counted: state.liveRows };
    options.log.error(
      'the number of records in the revision log differs from the stored count; keys may be missing, or deleted keys may have reappeared',
      fields,
    );
    const what = `${this.#versions} rows were found, but the store counted ${state.liveRows}`;
    // Rows already known to be corrupt may explain the mismatch, and can be repaired.
    if (this.corruptions.length === 0) this.corruptions.push(new StoreCorruptError({ path: dir, offset: 0, what }));
    state.liveRows = this.#versions;
  }

  #readFinished(files: readonly LogSegmentFile[], uncached: boolean, shared: ParallelSegmentScan | undefined): void {
    for (const [i, file] of files.entries()) {
      const rows = shared?.takeScanResult(i);
      const from = rows === undefined ? headerRecordBytes : this.#takeRows(file, rows);
      const walk = (): void => this.#read(file, { from, to: file.end });
      if (uncached && from < file.end) file.uncached(walk);
      else walk();
      if (!file.original) this.#markFooterDead(file);
      this.#logProgress({ files: i + 1, of: files.length + 1 });
    }
    if (shared === undefined) return;
    const { sorted, lost } = shared.finish();
    this.#building?.load.addSorted(sorted);
    if (lost.length > 0) this.#readRowsAgain(lost);
  }

  /** Rereads the rows assigned to a worker thread that has exited. All other records were already applied. */
  #readRowsAgain(parts: readonly ScannedSegmentRange[]): void {
    const { options, dir } = this.#parts;
    options.log.warn('a worker thread exited while reading the revision log; reading its part again', {
      path: dir,
      files: parts.length,
    });
    const last = { ...this.#last };
    for (const { file, to } of parts) {
      // Reset the last replayed revision to one below all rows of this file, since the file is read again from its
      // start.
      Object.assign(this.#last, { main: 0, sub: 0 });
      this.#read(file, { from: headerRecordBytes, to, rowsOnly: true });
    }
    Object.assign(this.#last, last);
  }

  /**
   * Applies the non-row records that a worker thread found in a file. The worker delivers the rows separately.
   * @returns the file offset at which this thread must continue reading
   */
  #takeRows(
    file: LogSegmentFile,
    { readTo, rows, lastMain, lastSub, firstReplacing, others, offsets }: SegmentScanResult,
  ): number {
    const { state } = this.#parts;
    const b = Buffer.from(others.buffer, others.byteOffset, others.length);
    let at = 0;
    for (const offset of offsets) {
      this.#apply(file, b, at, offset, false);
      at += b.readUInt32LE(at + 4);
    }
    if (rows > 0) Object.assign(this.#last, { main: lastMain, sub: lastSub });
    if (state.firstReplacing === 0) state.firstReplacing = firstReplacing;
    return readTo;
  }

  /** Periodically logs the progress of an index rebuild. */
  #logProgress(progress: Readonly<Record<string, number>>): void {
    const { clock, options, dir } = this.#parts;
    const now = clock.mono();
    if (now - this.#loggedAtMs < progressLogIntervalMs) return;
    this.#loggedAtMs = now;
    options.log.info('rebuilding the index from the revision log', { path: dir, ...progress });
  }

  #read(file: LogSegmentFile, range: ReplayRange): void {
    const { from, to, verifyChecksums = true, countRows = false, rowsOnly = false } = range;
    const onCorruptRecord: CorruptRecordHandler = (b, at, offset) =>
      this.#applyCorrupt(file, b, at, offset, to, countRows);
    const take = (b: Buffer, at: number, offset: number): void => {
      const isRow = isRowRecordType(b[at + 8] as number);
      if (isRow && !this.#isInPlace(file, rowMainRevision(b, at), countRows)) this.#skipForeignRecord(file, offset);
      else if (isRow || !rowsOnly) this.#apply(file, b, at, offset, countRows);
    };
    walkSegmentRecords(file, from, to, verifyChecksums, take, onCorruptRecord, this.#building?.copier);
  }

  /** Whether a row belongs where it is, and was not left by a misdirected write. */
  #isInPlace(file: LogSegmentFile, main: number, isTail: boolean): boolean {
    return main >= this.#last.main && (isTail ? main <= this.#mainMax : file.mayHold(main));
  }

  #skipForeignRecord(file: LogSegmentFile, offset: number): void {
    const error = new StoreCorruptError({ path: file.path, offset, what: 'record out of place' });
    if (this.#parts.options.toleratesCorruption !== true) throw error;
    if (this.#lostUpTo !== file.last) this.corruptions.push(error);
    this.losses.lost(Buffer.alloc(0));
    this.#lostUpTo = file.last;
  }

  /**
   * Adds a corrupt row to the index if it can be identified.
   * @returns the offset of the next intact record; undefined if corruption is not tolerated
   */
  #applyCorrupt(
    file: LogSegmentFile,
    b: Buffer,
    at: number,
    offset: number,
    end: number,
    countRows: boolean,
  ): number | undefined {
    if (this.#parts.options.toleratesCorruption !== true) return undefined;
    const { path } = file;
    const before = this.#last;
    const mainMax = countRows ? this.#mainMax : file.lastMain;
    const range = scanCorruptRangeAtOpen(file, offset, end, { from: before.main, to: mainMax });
    const { next, bytes: position } = range;
    // A corrupt commit record can be skipped, since a later commit record supersedes it.
    if (looksLikeCommitRecord(b, at) && b.readUInt32LE(at + 4) === next - offset) return next;
    // Isolate the first record of the corrupt range, so that the bytes after it are not mistaken for part of its key.
    const record = correctSingleByteError(position.subarray(0, firstCorruptRowBytes(position)));
    const row = identifyRowByNeighbors(file, record, 0, { before, next, end, mainMax });
    if (row === undefined) {
      this.#reportLostBytes(file, offset, position);
      return next;
    }
    const { revision, key } = row;
    const { main, sub } = revision;
    this.corruptions.push(
      new StoreCorruptError({ path, offset, what: `row ${main}.${sub} with a wrong checksum`, revision, key }),
    );
    const { lease } = readKeyValueFields(record.subarray(rowValueStart(record, 0)));
    const isTombstone = record[8] === revlogRecordType.tombstone;
    this.#applyRow(
      file,
      offset,
      record.length,
      main,
      sub,
      isTombstone,
      { key, lease, version: 0, createRevision: 0 },
      countRows,
    );
    const known = record.length < position.length ? record.length : 0;
    if (!range.isSingleRecord) this.#reportLostBytes(file, offset + known, position.subarray(known));
    return next;
  }

  /** Records a corrupt range in which no record could be identified, so that any kind of record may have been lost. */
  #reportLostBytes(file: LogSegmentFile, offset: number, bytes: Buffer): void {
    this.losses.lost(bytes);
    this.corruptions.push(
      new StoreCorruptError({ path: file.path, offset, what: `${bytes.length} bytes that cannot be recognized` }),
    );
    this.#lostUpTo = file.last;
  }

  #apply(file: LogSegmentFile, b: Buffer, at: number, offset: number, countRows: boolean): void {
    const { index } = this.#parts;
    const type = b[at + 8] as number;
    if (isRowRecordType(type) && this.#building !== undefined)
      this.#loadRow(this.#building.row.readRow(b, at, file.first, offset), file, countRows);
    else if (isRowRecordType(type)) {
      const fields = readKeyValueFields(rowValue(b, at));
      this.#applyRow(
        file,
        offset,
        b.readUInt32LE(at + 4),
        rowMainRevision(b, at),
        rowSubRevision(b, at),
        type === revlogRecordType.tombstone,
        fields,
        countRows,
      );
    } else if (type === revlogRecordType.kills) this.#applyKills(b, at);
    else if (type === revlogRecordType.change) {
      const { bucket, key, value } = decodeBucketChange(b, at);
      index.set(bucket, key, value);
    } else if (type === revlogRecordType.image) {
      const image = decodeBucketImage(b, at);
      this.losses.image(image);
      index.replaceBuckets(image.from, image.to, image.entries);
    } else if (type === revlogRecordType.commit && file.original) this.#applyCommit(file, b, at, offset);
  }

  /** Like `#applyRow`, during an index rebuild. */
  #loadRow(row: RowRecordReader, file: LogSegmentFile, countRows: boolean): void {
    this.#noteRow(file, row, countRows);
    this.#building?.load.addRow(row);
  }

  #applyCommit(file: LogSegmentFile, b: Buffer, at: number, offset: number): void {
    const { state, checkpoints, pages, housekeeping } = this.#parts;
    const c = decodeCommitRecord(b, at);
    if (c === undefined)
      throw new StoreCorruptError({ path: file.path, offset, what: 'commit record that cannot be decoded' });
    if (c.at.segment !== file.last || c.at.offset !== offset) return this.#skipForeignRecord(file, offset);
    const end = { segment: file.last, offset: offset + b.readUInt32LE(at + 4) };
    this.losses.commit(state, c);
    state.take(c, end);
    // Checkpoint the index periodically, so that a long replay does not fill memory with dirty pages. A rebuild does
    // not need this, since its page cache writes dirty pages out by itself. Never checkpoint after finding corruption:
    // the member may refuse to start, and the next start would resume from the checkpoint and miss the corruption.
    const isLarge = !pages.spill && pages.dirtyPages > pages.dirtyPagesMax;
    if (!isLarge || this.corruptions.length > 0 || housekeeping.isBackingOff || this.#building !== undefined) return;
    checkpoints.writeEarly(c, end);
  }

  #applyRow(
    file: LogSegmentFile,
    offset: number,
    size: number,
    main: number,
    sub: number,
    tombstone: boolean,
    row: KeyValueFields,
    countRows: boolean,
  ): void {
    const { key, lease, version, createRevision } = row;
    this.#noteRow(file, { main, sub, tombstone, version, offset, size }, countRows);
    const segment = file.first;
    if (this.#building === undefined)
      this.#parts.index.append(key, main, sub, tombstone, segment, offset, size, lease, version, createRevision);
    else this.#building.load.add({ key, main, sub, tombstone, segment, offset, size, lease, version, createRevision });
  }

  #noteRow(
    file: LogSegmentFile,
    {
      main,
      sub,
      tombstone,
      version,
      offset,
      size,
    }: Pick<RowRecordReader, 'main' | 'sub' | 'tombstone' | 'version' | 'offset' | 'size'>,
    countRows: boolean,
  ): void {
    if (countRows) file.noteRow(main, sub, offset, size);
    this.losses.row(main, sub);
    this.#last.main = main;
    this.#last.sub = sub;
    this.#versions++;
    this.#parts.state.noteVersion(main, tombstone, version);
  }

  #applyKills(b: Buffer, at: number): void {
    const killed = this.#building?.killed;
    forEachKilledRevision(b, at, (main, sub) => {
      if (killed === undefined) this.#applyKill(main, sub);
      else killed.add(main, sub);
    });
  }

  /**
   * Replays the compaction of one revision, by removing that version from the index. It may be the newest version of
   * its key seen so far, if a segment rewrite has already dropped the later version (often a tombstone).
   */
  #applyKill(main: number, sub: number): void {
    const { log, dead } = this.#parts;
    let found: ReturnType<SegmentStore['findRevision']>;
    try {
      found = log.findRevision(main, sub);
    } catch (error) {
      const { key } = dead.skipCorruptRow(error);
      if (key !== undefined && this.#removeVersion(key, main, sub)) return;
      const indexed = this.#keyInIndex(main, sub);
      if (indexed !== undefined) this.#removeVersion(indexed, main, sub);
      return;
    }
    if (found === undefined) return;
    const { key } = readKeyValueFields(rowValue(found.row.bytes, found.row.at));
    this.#removeVersion(copyBytes(key), main, sub);
    log.markDead(found.file, found.row.offset, found.row.size);
  }

  /**
   * Removes a key version from the index, and marks its row as dead.
   * @returns false if the index has no such version
   */
  #removeVersion(key: Uint8Array, main: number, sub: number): boolean {
    const version = this.#parts.index.forget(key, { main, sub });
    if (version === undefined) return false;
    this.#versions--;
    this.#parts.dead.mark(version);
    return true;
  }

  /**
   * Finds the key of a row whose own bytes are too corrupt to show it. Scans the whole index, once per group of nearby
   * revisions.
   */
  #keyInIndex(main: number, sub: number): Uint8Array | undefined {
    const from = main - (main % searchedMains);
    let keys = this.#searched.get(from);
    if (keys === undefined) {
      const found: IndexVersionWithKey[] = [];
      this.#parts.index.versionsOf({ from, to: from + searchedMains - 1 }, firstKeyIndexPosition, Infinity, found);
      keys = new Map(found.map(({ key, version }) => [`${version.main}.${version.sub}`, key]));
      this.#searched.set(from, keys);
    }
    return keys.get(`${main}.${sub}`);
  }

  /**
   * Marks as dead the rows that were compacted while this file was being rewritten; its footer lists them.
   * @returns false if the footer is corrupt; a replay of the whole log then finds the records of their compaction
   */
  #markFooterDead(file: LogSegmentFile): boolean {
    const { log, options } = this.#parts;
    const offsets = file.footerDead();
    if (offsets === undefined) {
      if (options.toleratesCorruption === true) return false;
      throw new StoreCorruptError({ path: file.path, offset: file.end, what: 'footer with a wrong checksum' });
    }
    const b = Buffer.alloc(recordHeaderBytes);
    for (const offset of offsets) {
      file.read(b, offset);
      log.markDead(file, offset, b.readUInt32LE(4));
    }
    return true;
  }

  /** Compares the index with the last commit to detect rows or small-bucket entries lost to corruption. */
  countLosses(): void {
    const { state, index } = this.#parts;
    if (this.#lostUpTo === 0) return;
    state.liveRows = this.#versions;
    // Corruption before the last complete image (full copy) of the small buckets does not affect them.
    if (this.#lostUpTo < state.imageSegment) return;
    for (const name of bucketNames) {
      let bytes = 0;
      for (const [key, value] of index.entries(name)) bytes += boltBucketEntryBytes(key, value);
      if (bytes !== state.size.buckets[bucketNameToNumber(name)]) this.incomplete.push(name);
    }
    // Equal sizes prove nothing, since a new password is as long as the old one. But without users and roles, there is
    // nothing to be outdated.
    const isUsed = (name: BucketName): boolean => this.incomplete.includes(name) || index.entries(name).length > 0;
    if (this.losses.mayLackAuthChange && (isUsed('authUsers') || isUsed('authRoles')))
      this.incomplete.push(...authBuckets.filter((name) => !this.incomplete.includes(name)));
  }
}

/**
 * Extends the revisions of files that were recounted to all that lie between their neighbours, since the index may have
 * rows there that are unreadable. Scans then reach the corrupt bytes.
 */
function widenRecountedFiles(files: readonly LogSegmentFile[], lastMain: number): void {
  for (const [i, file] of files.entries()) {
    if (!file.isRecounted) continue;
    const from = (files.slice(0, i).findLast((f) => f.rows > 0)?.lastMain ?? 0) + 1;
    const to = (files.slice(i + 1).find((f) => f.rows > 0)?.firstMain ?? lastMain + 1) - 1;
    // A build may split a revision between two files. Any other row outside is another segment's.
    if (file.rows === 0 || file.firstMain !== from - 1) Object.assign(file, { firstMain: from, firstSub: 0 });
    if (file.lastMain !== to + 1) Object.assign(file, { lastMain: to, lastSub: unknownSubRevision });
    file.rows = file.firstMain > file.lastMain ? 0 : Math.max(file.rows, 1);
  }
}

function resetRows(f: LogSegmentFile): void {
  f.rows = 0;
  f.rowBytes = 0;
  f.setDirectory(new RowDirectory());
}
