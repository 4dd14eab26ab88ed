/**
 * The write-ahead log (WAL). It persists raft's entries and hard state.
 *
 * Each save is encoded at once. The WAL's own disk thread writes and syncs one batch at a time; saves that arrive
 * meanwhile form the next batch. The batch that fills a segment also closes it and opens the next one, so that no
 * record waits for a new file. After a failed write or sync the member must stop, and the WAL writes and acknowledges
 * nothing more (rules F-1, F-2).
 */
import type { Clock } from '../../base/clock.ts';
import { DiskError, type Disk, type DiskFile, type DiskOp, type DiskThread } from '../../base/disk.ts';
import { failpointWithCallback } from '../../base/failpoint.ts';
import { invariant } from '../../base/invariant.ts';
import type { Log } from '../../base/log.ts';
import type { Entry, HardState } from '../../raft/types.ts';
import {
  clearFailedSyncMarker,
  hasFailedSyncMarker,
  writeFailedSyncMarker,
  rewriteFileDurably,
} from '../../store/failed-sync.ts';
import { makeDirsDurably, parentDirPath, tryUnlink } from '../../store/files.ts';
import { WalError } from './errors.ts';
import { WalRecordType, walSegmentBytesDefault, formatWalSegmentName } from './format.ts';
import { type WalEndPosition, WalHistoryReader } from './history.ts';
import { markLostEntries, throwIfWalLostEntries } from './lost-entries.ts';
import { WalRecordWriter } from './record-writer.ts';
import { zeroTornWalTail, restoreWalLengthFields } from './repair.ts';
import {
  encodeWalSnapshot,
  checkWalStartSnapshot,
  isReplayCurrent,
  listWalSegments,
  replayWal,
  walSegmentsFromIndex,
  type WalSegmentHandle,
  type WalReplay,
  type WalReplayResult,
  type WalSnapshot,
} from './replay.ts';
import { type PreallocatedWalSegment, WalSegmentPreallocator } from './segment-preallocator.ts';
import { WalZeroFiller } from './zero-fill.ts';

/**
 * Initial size of each of the two batch buffers: about 200 small entries. They grow when necessary.
 */
const batchBytesInitial = 1 << 16;
/**
 * Maximum bytes of buffered hard states that need no sync. They normally wait for the next synced batch; above this
 * limit, they are written without a sync.
 */
const unsyncedBytesMax = 1 << 16;
/**
 * Maximum size of a batch (a few small entries) that the only member of a cluster may write on the event loop instead
 * of the disk thread, in bytes. See `brief` in `DiskThread.submit`.
 */
const briefBytesMax = 2048;
/** A sync that takes longer than this is logged as a warning. */
const slowSyncMs = 1000;

export interface WalOptions {
  readonly disk: Disk;
  readonly clock: Clock;
  /** The directory of the segments. */
  readonly dir: string;
  readonly log: Log;
  /**
   * Called once, when a write or sync has failed: the member must stop. The `done` callbacks of the failed save and of
   * all later saves are never called.
   */
  readonly onFatal: (error: DiskError) => void;
  readonly observer?: WalObserver;
  /** Whether to open a log that has lost entries, for a member that is about to force a new cluster. */
  readonly acceptsLoss?: boolean;
  /** Size at which a segment is closed; smaller only in tests and simulations. */
  readonly segmentBytes?: number;
}

/** Receives measurements for metrics. */
export interface WalObserver {
  /** Duration of one batch's syncs. */
  synced(ms: number): void;
  /** Called after each batch is written, with its size and the time since its submission, excluding time in syncs. */
  wrote(bytes: number, ms: number): void;
}

/** A log that is open for writing, and its content. */
export interface OpenedWal extends WalReplayResult {
  readonly wal: WAL;
  /** Set if a torn tail was truncated (rule F-4), for metrics. */
  readonly repair: { readonly path: string; readonly bytesRemoved: number } | undefined;
}

type Done = () => void;

/** Encoded records that were not submitted to the disk yet. */
interface Batch {
  readonly writer: WalRecordWriter;
  /**
   * The `done` callbacks of this batch's saves, in order. The first `unsyncedFirst` of them need no sync, so they run
   * as soon as the previous batch is finished.
   */
  callbacks: Done[];
  unsyncedFirst: number;
  mustSync: boolean;
}

export class WAL {
  readonly #options: WalOptions;
  readonly #disk: Disk;
  readonly #dir: string;
  readonly #log: Log;
  readonly #segmentBytes: number;
  readonly #metadata: Uint8Array;
  readonly #thread: DiskThread;
  readonly #spares: WalSegmentPreallocator;
  /** Zero-fills a segment that was not preallocated, such as the last one at startup. */
  #zeros: WalZeroFiller;
  /** Oldest first; records are appended to the last one. The others stay open to hold their locks. */
  readonly #segments: WalSegmentHandle[];
  /** Where the next batch goes in the last segment. */
  #position: number;
  /** Where the written records end now (`#end`), and after the batch in progress (`#nextEnd`). */
  #end: WalEndPosition;
  #nextEnd: WalEndPosition;
  #filling: Batch = newBatch();
  #writing: Batch = newBatch();
  /**
   * Callbacks of saves that need no disk write to complete. They run in a later event-loop turn, before the callbacks
   * of later saves.
   */
  #deferred: Done[] = [];
  #inFlight = false;
  /** Whether this member was the only one in its cluster at the last `save`. */
  #alone = false;
  #submittedAtMs = 0;
  /** The duration of the latest sync, ms. */
  syncMs = 0;
  /** Whether the member's files are still at their paths. If not, the current segment grows beyond its size. */
  areFilesInPlace: () => boolean = () => true;
  #state: HardState;
  #lastIndex: number;
  #failed = false;
  #closed = false;
  #onIdle: (() => void) | undefined;

  /** Use `create` or `open`. */
  private constructor(
    options: WalOptions,
    from: {
      readonly metadata: Uint8Array;
      readonly segments: WalSegmentHandle[];
      readonly position: number;
      readonly crc: number;
      readonly state: HardState;
      readonly lastIndex: number;
    },
  ) {
    this.#options = options;
    this.#disk = options.disk;
    this.#dir = options.dir;
    this.#log = options.log;
    this.#segmentBytes = options.segmentBytes ?? walSegmentBytesDefault;
    this.#metadata = from.metadata;
    this.#segments = from.segments;
    this.#position = from.position;
    this.#end = this.#nextEnd = this.#currentEnd();
    this.#state = from.state;
    this.#lastIndex = from.lastIndex;
    this.#filling.writer.crc = from.crc;
    const { file } = from.segments.at(-1) as WalSegmentHandle;
    this.#zeros = this.#zeroFiller(file, from.position, file.hasHoles?.() === true);
    this.#thread = options.disk.thread('wal', true);
    this.#spares = new WalSegmentPreallocator({
      disk: options.disk,
      dir: options.dir,
      log: options.log,
      segmentBytes: this.#segmentBytes,
      freeBytes: () => this.freeBytes,
      reservedBytes: this.#segmentBytes / 4,
    });
  }

  #zeroFiller(file: DiskFile, position: number, isSparse: boolean): WalZeroFiller {
    const freeBytes = (): number => this.freeBytes;
    return new WalZeroFiller({ file, position, isSparse, segmentBytes: this.#segmentBytes, freeBytes });
  }

  /**
   * Creates a new log in `DIR.tmp`, then renames it. The log is durable when this returns (rule D-11). Synchronous,
   * since it is only called at startup.
   *
   * @param metadata  `etcdserverpb.Metadata`; the same in every segment.
   * @throws WalError `exists`; DiskError
   */
  static create(options: WalOptions, metadata: Uint8Array): WAL {
    const { disk, dir } = options;
    if (disk.stat(dir) !== undefined && listWalSegments(disk, dir).length !== 0)
      throw new WalError('exists', 'a WAL already exists', { path: dir });
    const building = `${dir}.tmp`;
    disk.removeTree(building);
    makeDirsDurably(disk, parentDirPath(dir), 0o700);
    disk.mkdir(building, 0o700);
    const name = formatWalSegmentName(0, 0);
    let file = disk.open(`${building}/${name}`, { write: true, create: true, exclusive: true, mode: 0o600 });
    try {
      if (!file.lock()) throw new WalError('locked', 'another process holds the segment', { path: file.path });
      const writer = new WalRecordWriter(4096);
      writer.crcRecord();
      writer.record(WalRecordType.metadata, metadata);
      writer.record(WalRecordType.snapshot, encodeWalSnapshot({ index: 0, term: 0 }));
      // Make the first segment sparse, so that startup need not write 64 MB of zeros. Later segments are preallocated.
      file.truncate(options.segmentBytes ?? walSegmentBytesDefault);
      file.write(writer.bytes.subarray(0, writer.length), 0);
      file.sync();
      disk.syncDir(building);
      // Windows does not rename a directory that contains an open file.
      file.close();
      // The rename replaces `dir` if that is an empty directory, and fails if `dir` contains files.
      disk.rename(building, dir);
      try {
        disk.syncDir(parentDirPath(dir));
      } catch (error) {
        if (error instanceof DiskError) renameBrokenWal(options);
        throw error;
      }
      file = disk.open(`${dir}/${name}`, { write: true });
      if (!file.lock()) throw new WalError('locked', 'another process holds the segment', { path: file.path });
      return new WAL(options, {
        metadata: metadata.slice(),
        segments: [{ name, sequence: 0, index: 0, path: `${dir}/${name}`, file }],
        position: writer.length,
        crc: writer.crc,
        state: { term: 0, vote: 0n, commit: 0 },
        lastIndex: 0,
      });
    } catch (error) {
      file.close();
      throw error;
    }
  }

  /** Whether `dir` holds a log. */
  static exists(disk: Disk, dir: string): boolean {
    return disk.stat(dir)?.isDirectory === true && listWalSegments(disk, dir).length !== 0;
  }

  /**
   * Reads a log and opens it for appending. Locks its segments, truncates a torn tail (F-4), and rejects a log that is
   * corrupt (F-5), has gaps, or ends before its own commit index (F-6). Synchronous, since it is only called at
   * startup.
   *
   * @param start  the snapshot that the state machine restarts from; index 0 for none.
   * @param inspected  an earlier replay, which saves reading the log again if it is unchanged.
   * @throws WalError, DiskError
   */
  static open(options: WalOptions, start: WalSnapshot, inspected?: WalReplay): OpenedWal {
    const { disk, dir, log } = options;
    if (options.acceptsLoss !== true) throwIfWalLostEntries(disk, dir);
    const segments: WalSegmentHandle[] = [];
    try {
      for (const name of walSegmentsFromIndex(disk, dir, start.index)) {
        const path = `${dir}/${name.name}`;
        const file = disk.open(path, { write: true });
        segments.push({ ...name, path, file });
        if (!file.lock()) throw new WalError('locked', 'another process holds the segment', { path });
      }
      // After a failed sync, records that were read earlier may have vanished from the page cache.
      const hadFailedSync = hasFailedSyncMarker(disk, dir);
      const isUnchanged = inspected !== undefined && !hadFailedSync && isReplayCurrent(inspected, segments, start);
      const { result, tail } = isUnchanged ? inspected : replayWal(segments, start);
      const last = segments[segments.length - 1] as WalSegmentHandle;
      checkWalStartSnapshot(result, start, dir);
      if (result.hardState.commit > result.lastIndex)
        throw new WalError(
          'ends-early',
          `the log ends at index ${result.lastIndex}, below its commit index ${result.hardState.commit}`,
          {
            path: last.path,
            offset: tail.offset,
            record: tail.count,
          },
        );
      const segmentBytes = options.segmentBytes ?? walSegmentBytesDefault;
      restoreWalLengthFields(last.file, tail.lostLengths, log);
      let repair: OpenedWal['repair'];
      if (result.torn !== undefined) {
        repair = {
          path: last.path,
          bytesRemoved: zeroTornWalTail({ disk, log }, last, { offset: tail.offset, segmentBytes }),
        };
        log.warn('repaired WAL: cut off a torn tail', {
          path: last.path,
          offset: tail.offset,
          'bytes-removed': repair.bytesRemoved,
        });
      } else if (last.file.size() < segmentBytes) {
        // The segment is shorter than its full size, because another program truncated it when closing the WAL. Extend
        // it again as a sparse file.
        last.file.truncate(segmentBytes);
      }
      for (const name of disk.list(dir)) if (/^\d+\.tmp$/.test(name)) tryUnlink(disk, `${dir}/${name}`);
      // If the previous process was killed before a sync, records and the name of a new segment may exist only in the
      // page cache. From here on they count as durable, so sync them. After a failed sync that would not be enough: see
      // `failed-sync.ts`. Only the last segment can be affected, since each one is synced completely before the next
      // one gets its name.
      if (hadFailedSync) {
        log.warn('a sync of the WAL failed in an earlier run; rewriting its last segment', {
          path: last.path,
          bytes: tail.offset,
        });
        const length = Math.max(segmentBytes, tail.offset);
        const file = rewriteFileDurably({ disk, log }, last.file, {
          path: last.path,
          temporary: `${dir}/0.tmp`,
          bytes: tail.offset,
          length,
        });
        segments[segments.length - 1] = { ...last, file };
        clearFailedSyncMarker(disk, dir);
      } else last.file.sync();
      disk.syncDir(dir);
      disk.syncDir(parentDirPath(dir));
      const wal = new WAL(options, {
        metadata: result.metadata,
        segments,
        position: tail.offset,
        crc: tail.crc,
        state: result.hardState,
        lastIndex: result.lastIndex,
      });
      return { ...result, wal, repair };
    } catch (error) {
      writeFailedSyncMarker(options, error);
      for (const s of segments) s.file.close();
      throw error;
    }
  }

  /** Index of the last saved entry. */
  get lastIndex(): number {
    return this.#lastIndex;
  }

  /** The newest segment that has its name. A segment that is being started gets it from the disk thread. */
  get currentSegment(): WalSegmentHandle {
    const segments = this.#segments;
    return segments.findLast(({ sequence }) => sequence <= this.#end.sequence) ?? (segments[0] as WalSegmentHandle);
  }

  /**
   * Appends entries, then the hard state, as one batch. Nothing that acknowledges these entries may be sent before
   * `done` (rule D-1).
   *
   * @param entries  contiguous, the first at most last index + 1; an overlap replaces the tail. Their data must never
   * change.
   * @param state  undefined or all zero if it did not change.
   * @param mustSync  whether `done` waits for a sync. Entries, a new term and a new vote are always synced. A commit
   * index alone may be lost, so it is written with the next batch.
   * @param done  called once, in the order of the saves, never before `save` returns. Not called after a disk failure
   * or after `close`.
   * @param alone  true for the only member of a cluster, which has nothing else to do during the write.
   */
  save(entries: readonly Entry[], state: HardState | undefined, mustSync: boolean, done: Done, alone = false): void {
    if (this.#failed || this.#closed) return;
    this.#alone = alone;
    const batch = this.#filling;
    let sync = mustSync;
    if (entries.length !== 0) {
      this.#encodeEntries(batch.writer, entries);
      sync = true;
    }
    if (state !== undefined && (state.term !== 0 || state.vote !== 0n || state.commit !== 0)) {
      if (state.term !== this.#state.term || state.vote !== this.#state.vote) sync = true;
      this.#state = { term: state.term, vote: state.vote, commit: state.commit };
      batch.writer.state(state);
    }
    this.#enqueue(sync, done);
  }

  /**
   * Appends and syncs the record of a snapshot whose file is durable (rules D-7, D-8). `confState`
   * is required unless the index is 0.
   */
  saveSnapshot(snapshot: WalSnapshot, done: Done): void {
    invariant(snapshot.index === 0 || snapshot.confState !== undefined, 'a snapshot record has a configuration', {
      index: snapshot.index,
    });
    if (this.#failed || this.#closed) return;
    this.#filling.writer.record(WalRecordType.snapshot, encodeWalSnapshot(snapshot));
    this.#lastIndex = Math.max(this.#lastIndex, snapshot.index);
    this.#enqueue(true, done);
  }

  /** Reads the committed entries from `from` on, as far as they are on the disk. */
  history(from: number): WalHistoryReader {
    const { disk, clock, dir } = this.#options;
    return new WalHistoryReader({ disk, clock, dir, from, thread: this.#spares.thread(), end: () => this.#end });
  }

  /** Free space for segments; 0 if the operating system does not report it. */
  get freeBytes(): number {
    try {
      return this.#disk.freeBytes(this.#dir);
    } catch (error) {
      if (!(error instanceof DiskError)) throw error;
      return 0;
    }
  }

  #currentEnd(): WalEndPosition {
    return {
      sequence: (this.#segments[this.#segments.length - 1] as WalSegmentHandle).sequence,
      bytes: this.#position,
    };
  }

  /**
   * Releases the segments that a restart from `index` does not need: all before the last one that begins at or below
   * it. `purge` removes them from the disk.
   */
  releaseTo(index: number): void {
    const segments = this.#segments;
    while (segments.length > 1 && (segments[1] as WalSegmentHandle).index <= index) {
      // Closing is safe even during a disk job, since a running job has its own file descriptor.
      (segments.shift() as WalSegmentHandle).file.close();
    }
  }

  /**
   * Removes the oldest released segments until `keep` are left. Returns the names of those that are
   * being removed.
   * @param keep  0 for no limit (`--max-wals`).
   * @param names  those in the directory
   */
  purge(keep: number, names?: readonly string[]): string[] {
    if (keep === 0 || this.#failed || this.#closed) return [];
    const all = listWalSegments(names === undefined ? this.#disk : { list: () => [...names] }, this.#dir);
    const held = (this.#segments[0] as WalSegmentHandle).sequence;
    const removed: string[] = [];
    for (const segment of all.slice(0, Math.max(0, all.length - keep))) {
      const path = `${this.#dir}/${segment.name}`;
      if (segment.sequence >= held || !isUnlocked(this.#disk, path)) break;
      removed.push(segment.name);
      this.#spares.thread().submit([{ kind: 'unlink', path }], (error) => {
        if (error === undefined) this.#log.info('purged', { path });
        // ENOENT: an earlier request has just removed the file.
        else if (error.code !== 'ENOENT') this.#log.warn('failed to purge WAL file', { path, error: error.message });
      });
    }
    return removed;
  }

  /**
   * Marks the log as unusable for every later startup: this member acknowledged entries up to `index` to other members,
   * but the log lacks them. Returns the error with which the member must stop.
   */
  lost(index: number): WalError {
    const what = `entries up to index ${index}, which this member had acknowledged, are lost: its log ends at index ${this.#lastIndex}`;
    return markLostEntries(this.#options, what);
  }

  /**
   * Marks the log as unusable for every later startup, because the store lacks data that the other members started
   * with. Replaying the log cannot supply that data.
   */
  markStoreDataMissing(why: string): void {
    markLostEntries(this.#options, why, 'lacks-store');
  }

  /**
   * Marks the log as unusable for every later startup, because it is new or outdated although the peers know that this
   * member has served clients. Returns the error with which the member must stop.
   */
  markAllEntriesLost(): WalError {
    return markLostEntries(
      this.#options,
      'the other members have recorded that this member has served clients, but its log is new or an old copy: entries that it had acknowledged are lost',
      'lost',
      'servedMemberLostLog',
    );
  }

  /**
   * Writes and syncs the last records, runs the callbacks, and releases the locks. Also resolves
   * after a failure.
   */
  close(): Promise<void> {
    if (this.#closed) return Promise.resolve();
    return new Promise((resolve) => {
      const finish = (): void => {
        this.#runDeferred();
        this.#closed = true;
        this.#thread.close();
        for (const s of this.#segments) s.file.close();
        this.#spares.close(resolve);
      };
      if (this.#failed) {
        finish();
        return;
      }
      this.#onIdle = finish;
      // Force a sync of the buffered records: the latest commit index may still be waiting for a synced batch.
      if (this.#filling.writer.length !== 0) this.#filling.mustSync = true;
      this.#pump();
    });
  }

  #encodeEntries(writer: WalRecordWriter, entries: readonly Entry[]): void {
    let index = (entries[0] as Entry).Index;
    invariant(index >= 1 && index <= this.#lastIndex + 1, 'entries follow the log', {
      first: index,
      last: this.#lastIndex,
    });
    for (const entry of entries) {
      invariant(entry.Index === index, 'entries are contiguous', { index: entry.Index, wanted: index });
      writer.entry(entry);
      index++;
    }
    this.#lastIndex = index - 1;
  }

  #enqueue(sync: boolean, done: Done): void {
    const batch = this.#filling;
    if (sync) batch.mustSync = true;
    else if (!this.#inFlight && !batch.mustSync) {
      // No batch is being written, so there is nothing to wait for.
      this.#deferred.push(done);
      if (this.#deferred.length === 1) this.#options.clock.defer(this.#runDeferred);
      if (batch.writer.length >= unsyncedBytesMax) this.#submit();
      return;
    } else if (!batch.mustSync) batch.unsyncedFirst++;
    batch.callbacks.push(done);
    this.#pump();
  }

  #pump(): void {
    if (this.#inFlight || this.#failed || this.#closed) return;
    if (this.#filling.mustSync) this.#submit();
    else if (this.#onIdle !== undefined) {
      const idle = this.#onIdle;
      this.#onIdle = undefined;
      idle();
    }
  }

  /** Submits the current batch to the disk thread. */
  #submit(): void {
    const batch = this.#filling;
    this.#filling = this.#writing;
    this.#writing = batch;
    this.#inFlight = true;
    const { writer, mustSync } = batch;
    const segment = this.#segments[this.#segments.length - 1] as WalSegmentHandle;
    const bytes = this.#zeros.pad(segment.file, writer.bytes.subarray(0, writer.length), this.#position);
    const ops: DiskOp[] = [{ kind: 'write', file: segment.file, bytes, position: this.#position }];
    this.#position += writer.length;
    this.#filling.writer.crc = writer.crc;
    const isCut = this.#position >= this.#segmentBytes && this.areFilesInPlace() && this.#addCut(ops, segment);
    if (this.#failed) return;
    if (mustSync && !isCut) ops.push({ kind: 'sync', file: segment.file });
    this.#nextEnd = this.#currentEnd();
    const brief = this.#alone && writer.length <= briefBytesMax && ops.length <= 2;
    const run = (): void => {
      this.#submittedAtMs = this.#options.clock.mono();
      this.#thread.submit(ops, this.#written, brief);
    };
    if (ops.length > 1) failpointWithCallback('walBeforeSync', run);
    else run();
  }

  /**
   * Adds the operations that close the full segment and open the next one (rule D-10). They truncate the old segment to
   * its content and sync it; write and sync the header of the new one under a temporary name; rename it; and sync the
   * directory. Returns false if there is no next segment.
   */
  #addCut(ops: DiskOp[], full: WalSegmentHandle): boolean {
    const name = formatWalSegmentName(full.sequence + 1, this.#lastIndex + 1);
    const path = `${this.#dir}/${name}`;
    let spare: PreallocatedWalSegment;
    try {
      spare = this.#spares.take();
    } catch (error) {
      if (!(error instanceof DiskError)) throw error;
      if (this.areFilesInPlace()) this.#fail(error);
      return false;
    }
    const header = new WalRecordWriter(4096);
    header.crc = this.#filling.writer.crc;
    header.crcRecord();
    header.record(WalRecordType.metadata, this.#metadata);
    if (this.#state.term !== 0 || this.#state.vote !== 0n || this.#state.commit !== 0) header.state(this.#state);
    ops.push(
      { kind: 'truncate', file: full.file, bytes: this.#position },
      { kind: 'sync', file: full.file },
      { kind: 'truncate', file: spare.file, bytes: this.#segmentBytes },
      { kind: 'write', file: spare.file, bytes: header.bytes.subarray(0, header.length), position: 0 },
      { kind: 'sync', file: spare.file },
      { kind: 'rename', from: spare.path, to: path },
      { kind: 'syncDir', path: this.#dir },
    );
    this.#segments.push({ name, sequence: full.sequence + 1, index: this.#lastIndex + 1, path, file: spare.file });
    this.#position = header.length;
    if (spare.isSkipped === true) this.#zeros = this.#zeroFiller(spare.file, header.length, true);
    this.#filling.writer.crc = header.crc;
    return true;
  }

  readonly #written = (error: DiskError | undefined, syncMs: number): void => {
    // A directory that was taken away at the end of a cut cannot be synced, which is no failure of the disk. A failed
    // rename is fatal: later records would go to a file that no start reads.
    const isDirGone = error?.code === 'ENOENT' && error.op === 'syncDir';
    if (error !== undefined && (!isDirGone || this.areFilesInPlace())) {
      this.#fail(error);
      return;
    }
    this.#end = this.#nextEnd;
    const batch = this.#writing;
    if (batch.mustSync) this.syncMs = syncMs;
    const { observer } = this.#options;
    if (observer !== undefined) {
      observer.wrote(batch.writer.length, Math.max(0, this.#options.clock.mono() - this.#submittedAtMs - syncMs));
      if (batch.mustSync) observer.synced(syncMs);
    }
    if (syncMs > slowSyncMs)
      this.#log.warn('slow fdatasync', { took: `${syncMs / 1000}s`, 'expected-duration': `${slowSyncMs / 1000}s` });
    if (batch.mustSync) failpointWithCallback('walAfterSync', () => this.#finish(batch));
    else this.#finish(batch);
  };

  readonly #runDeferred = (): void => {
    const deferred = this.#deferred;
    this.#deferred = [];
    if (!this.#failed && !this.#closed) for (const done of deferred) done();
  };

  #finish(batch: Batch): void {
    this.#runDeferred();
    const callbacks = batch.callbacks;
    batch.callbacks = [];
    batch.unsyncedFirst = 0;
    batch.mustSync = false;
    batch.writer.reset();
    this.#inFlight = false;
    // Submit the saves that arrived meanwhile before running the callbacks, since those take time.
    const next = this.#filling;
    const ready = next.unsyncedFirst === 0 ? [] : next.callbacks.splice(0, next.unsyncedFirst);
    next.unsyncedFirst = 0;
    if (next.mustSync) this.#submit();
    for (const done of callbacks) done();
    for (const done of ready) done();
    this.#spares.advance(this.#position);
    this.#pump();
  }

  #fail(cause: DiskError): void {
    if (this.#failed) return;
    this.#failed = true;
    // The error may name the temporary path under which the segment was created, so look up the segment's final path.
    const segment = this.#segments.find((s) => s.file.path === cause.path);
    const error =
      segment === undefined ? cause : new DiskError({ code: cause.code, op: cause.op, path: segment.path, cause });
    this.#log.error('failed to write WAL', { error: error.message });
    writeFailedSyncMarker(this.#options, cause);
    this.#options.onFatal(error);
    const idle = this.#onIdle;
    this.#onIdle = undefined;
    idle?.();
  }
}

function newBatch(): Batch {
  return { writer: new WalRecordWriter(batchBytesInitial), callbacks: [], unsyncedFirst: 0, mustSync: false };
}

/** Renames a log whose creation failed, so that it can be examined. */
function renameBrokenWal(options: WalOptions): void {
  const stamp = new Date(options.clock.wall()).toISOString();
  const [day, time] = [stamp.slice(0, 10).replaceAll('-', ''), stamp.slice(11, 19).replaceAll(':', '')];
  const broken = `${options.dir}.broken.${day}.${time}.${stamp.slice(20, 23)}000`;
  try {
    options.disk.rename(options.dir, broken);
  } catch (error) {
    // Only log this error; the caller reports the first one.
    options.log.error('failed to rename the broken WAL directory', { path: options.dir, error: String(error) });
  }
}

/** Whether no process has locked the segment. */
function isUnlocked(disk: Disk, path: string): boolean {
  const file = disk.open(path, { write: true });
  try {
    return file.lock();
  } finally {
    file.close();
  }
}
