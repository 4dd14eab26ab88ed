/**
 * Commits the log: writes the appended records followed by a commit record. A commit is triggered by a timer, by the
 * number of changes, or on request. Only one commit runs at a time. After a commit, the log may roll over to a new
 * segment.
 */
import type { Timer } from '../../base/clock.ts';
import { DiskError, type DiskOp } from '../../base/disk.ts';
import { failpoint, failpointWithCallback } from '../../base/failpoint.ts';
import { BucketImageWriter } from './bucket-image.ts';
import { submitDiskOps } from './checkpoint/checkpoint.ts';
import { type CommitRecord, encodeCommitRecord, encodeSegmentHeader } from './format.ts';
import { LogSegmentFile, logStartPosition } from './log-file.ts';
import type { LogChunk } from './log-store.ts';
import { KillRecordBuffer } from './pending-kills.ts';
import type { StoreContext } from './store-context.ts';

/**
 * A commit starts immediately once this many bytes are uncommitted. This limits both memory use and the amount of WAL
 * to replay after a crash.
 */
export const commitBatchBytesMax = 4 * 1024 * 1024;
/**
 * Records are passed to the disk thread in batches of this size, ahead of their commit record. Each batch is copied, so
 * it must be small enough to copy quickly.
 */
const earlyWriteBytes = 1024 * 1024;
/**
 * Records are written ahead of their commit record only while the disk thread has fewer jobs queued than this. A longer
 * queue means that the disk is behind, and queued records are held in memory twice.
 */
const earlyJobsMax = 4;
/**
 * The number of bytes of already written records that stay in memory, so that recent rows can be read without disk I/O.
 * Capped at an eighth of the cache size.
 */
const recentBytesMax = 4 * 1024 * 1024;
/**
 * The default number of unwritten bytes at which applying raft entries starts to wait for the disk: a second or two of
 * data at the highest write rate.
 */
const unwrittenBytesDefault = 64 * 1024 * 1024;
/** The fraction of the unwritten-bytes limit at which background work pauses, well before apply has to wait. */
const busyShare = 0.25;
/** If no new segment can be created, the last one may grow to this size. The format's offsets would allow much more. */
const segmentBytesLimit = 2 ** 31;

/** Records to be written, in order. */
export interface PendingLogWrites {
  readonly ops: DiskOp[];
  readonly chunks: readonly LogChunk[];
  /** The segment that these records complete, if any. */
  readonly sealing: LogSegmentFile | undefined;
}

export class LogCommitter {
  readonly #parts: StoreContext;
  readonly kills = new KillRecordBuffer();
  readonly #image = new BucketImageWriter();

  #inFlight = false;
  #changes = 0;
  #changed = false;
  /** Whether any data has changed since the last raft entry was completely applied. */
  #wrote = false;
  #bytesSince = 0;
  /** Size of the commit that is being written. */
  #bytesInFlight = 0;
  #bytesUnsubmitted = 0;
  #timer: Timer | undefined;
  #waiting: (() => void)[] = [];
  #onCommitFixed: ((commit: CommitRecord) => void)[] = [];
  readonly #rejecters = new Set<(error: unknown) => void>();
  /** Callers that wait until the disk has caught up. */
  readonly #behind: (() => void)[] = [];
  #deferred = false;
  /** Writes that complete the last segment. They are submitted before the next commit. */
  #sealingWrites: DiskOp[] = [];
  #sealing: LogSegmentFile | undefined;
  #syncDir = false;
  /** Appends the changes that were put off until the next commit. */
  beforeCommit: (() => void) | undefined;
  /** Forces the next commit to start a new segment, however small the current one is. */
  leaveTail = false;
  /** The error that prevented a new segment from being created. */
  leaveError: DiskError | undefined;
  /**
   * Whether the first commit in the last segment is not durable yet. No further segment is started until it is, so that
   * a crash cannot leave a gap in the log.
   */
  #tailUnsynced = false;

  constructor(parts: StoreContext) {
    this.#parts = parts;
  }

  /** Number of bytes that are not part of a commit yet. */
  get bytesSince(): number {
    return this.#bytesSince;
  }

  get isImageInProgress(): boolean {
    return this.#image.isInProgress;
  }

  /** Registers the first segment of a new log. */
  startLog(file: LogSegmentFile): void {
    const { state, log } = this.#parts;
    state.imageSegment = 1;
    state.imageDurable = 1;
    log.appendRecord(encodeSegmentHeader(file.header));
    this.#syncDir = true;
    // The file's directory entry is synced together with its first commit.
    this.#tailUnsynced = true;
  }

  // Changes.

  addRow(bytes: number): void {
    this.#changes++;
    this.#bytesSince += bytes;
    this.#bytesUnsubmitted += bytes;
    this.touch();
  }

  addChange(record: Buffer): void {
    this.#append(record);
    this.#changes++;
    this.touch();
  }

  addKill(main: number, sub: number): void {
    if (this.kills.isFull) this.#flushKills();
    this.kills.add(main, sub);
    this.#changes++;
    this.touch();
  }

  #flushKills(): void {
    const record = this.kills.take();
    if (record !== undefined) this.#append(record);
  }

  #append(record: Buffer): void {
    this.#parts.log.appendRecord(record);
    this.#bytesSince += record.length;
  }

  /** Records that there is something to commit, and starts the commit timer. */
  touch(): void {
    this.#changed = true;
    this.#wrote = true;
    if (!this.#inFlight) this.#armUnlessClosed();
  }

  #armUnlessClosed(): void {
    const { isClosed, isBuild } = this.#parts;
    if (this.#timer === undefined && !isBuild && !isClosed) this.#armTimer();
  }

  #armTimer(): void {
    const { clock, options } = this.#parts;
    this.#timer = clock.after(options.batchIntervalMs, () => {
      this.#timer = undefined;
      this.#start();
    });
  }

  /** Marks the store as changed, so that the next commit is not skipped even if no record was appended. */
  noteState(): void {
    this.#changed = true;
  }

  /** Call this when an entry has been applied completely. */
  entryEnded(): void {
    // An entry that changed no data needs no commit, as in etcd.
    const wrote = this.#wrote;
    if (wrote) failpoint('beforeWritebackBuf');
    this.touch();
    this.#wrote = false;
    if (wrote) failpoint('afterWritebackBuf');
    if (this.#changes >= this.#parts.options.batchOps || this.#bytesSince >= commitBatchBytesMax) this.#start();
    this.maybeWriteEarly();
  }

  /**
   * Writes a large backlog of records ahead of their commit record. They take effect only once that record is durable.
   */
  maybeWriteEarly(): void {
    const { thread, isBuild, failure, isDisposed, fail } = this.#parts;
    if (
      this.#bytesUnsubmitted < earlyWriteBytes ||
      isBuild ||
      failure !== undefined ||
      isDisposed ||
      thread.pending >= earlyJobsMax
    )
      return;
    const ops: DiskOp[] = [];
    const chunks = this.#takeWrites(ops);
    submitDiskOps(thread, ops, (error) => {
      for (const c of chunks) c.underWay--;
      if (error !== undefined) fail(error);
    });
  }

  // Commits.

  /** Calls `done` when everything appended so far is durable. */
  next(done: () => void): void {
    this.#waiting.push(done);
    this.defer();
  }

  /** Resolves when everything appended so far is durable. @throws DiskError, StoreClosedError */
  committed(): Promise<void> {
    return new Promise((resolve, reject) => {
      const { failure } = this.#parts;
      if (failure !== undefined) reject(failure);
      this.#rejecters.add(reject);
      this.next(() => {
        this.#rejecters.delete(reject);
        resolve();
      });
    });
  }

  /** Rejects the pending promises returned by `committed`. */
  refuse(error: unknown): void {
    for (const reject of this.#rejecters) reject(error);
    this.#rejecters.clear();
  }

  /** Bytes that are not durable yet, plus index pages above the cache limit that are waiting to be written. */
  get unwrittenBytes(): number {
    const { checkpoints, pages } = this.#parts;
    return this.#bytesSince + this.#bytesInFlight + (checkpoints.isInProgress ? pages.excessBytes : 0);
  }

  get #unwrittenBytesMax(): number {
    return this.#parts.options.bufferBytes ?? unwrittenBytesDefault;
  }

  get isBehind(): boolean {
    const { isEntryOpen, failure, isClosed } = this.#parts;
    return this.unwrittenBytes > this.#unwrittenBytesMax && !isEntryOpen && failure === undefined && !isClosed;
  }

  get isBusy(): boolean {
    return this.unwrittenBytes > this.#unwrittenBytesMax * busyShare;
  }

  onCaughtUp(callback: () => void): void {
    this.#behind.push(callback);
    this.notifyCaughtUp();
  }

  notifyCaughtUp(): void {
    if (this.#behind.length === 0 || this.isBehind) return;
    for (const callback of this.#behind.splice(0)) this.#parts.clock.defer(callback);
  }

  /**
   * Forces the next commit even if nothing has changed. Calls `fixed` when that commit's content is determined, before
   * it is durable.
   */
  onNext(fixed: (commit: CommitRecord) => void): void {
    this.#onCommitFixed.push(fixed);
    this.noteState();
  }

  /**
   * Schedules a commit for the end of this event loop turn. A commit never includes a partly applied raft entry (rule
   * D-4 in `docs/internals/rules.md`).
   */
  defer(): void {
    if (this.#deferred) return;
    this.#deferred = true;
    this.#parts.clock.defer(() => {
      this.#deferred = false;
      this.#start();
    });
  }

  get #isDue(): boolean {
    return this.#changed || this.#image.isInProgress || this.leaveTail || this.#parts.checkpoints.isDue;
  }

  #start(): void {
    const parts = this.#parts;
    const { dir, options, thread, log, state, checkpoints, housekeeping, fail } = parts;
    if (this.#inFlight || parts.failure !== undefined || parts.isEntryOpen || parts.isDisposed) return;
    if (!this.#isDue) {
      for (const done of this.#waiting.splice(0)) done();
      return;
    }
    this.cancel();
    // Do not roll over to a new segment if the last one contains only an image (the full copy of the small buckets).
    // The next segment would begin with an image of the same size, and roll over again, forever.
    const onlyImage = !this.#changed;
    failpoint('commitBeforePreCommitHook');
    const commit = this.encode();
    failpoint('commitAfterPreCommitHook');
    for (const fixed of this.#onCommitFixed.splice(0)) fixed(commit);
    const { tail } = log;
    const { ops, chunks, sealing } = this.take();
    ops.push({ kind: 'sync', file: tail.file });
    if (this.#syncDir) ops.push({ kind: 'syncDir', path: dir });
    const settles = this.#syncDir;
    this.#syncDir = false;
    const waiting = this.#waiting.splice(0);
    const { imageSegment: image, commitEnd } = state;
    this.#inFlight = true;
    options.onCommit?.();
    const durable = (): void => {
      if (settles) this.#tailUnsynced = false;
      state.durableEnd = commitEnd;
      this.#durable(commit, image, sealing, waiting);
    };
    failpointWithCallback('beforeCommit', () => {
      if (parts.isDisposed) return;
      submitDiskOps(thread, ops, (error, syncMs) => {
        for (const c of chunks) c.underWay--;
        housekeeping.noteCommit(syncMs);
        if (error !== undefined) fail(error);
        else failpointWithCallback('afterCommit', durable);
      });
    });
    try {
      checkpoints.maybeBegin(commit);
      const full =
        tail.end >= options.segmentBytes && !onlyImage && (!housekeeping.isBackingOff || tail.end >= segmentBytesLimit);
      if ((this.leaveTail || full) && !this.#tailUnsynced) this.roll();
    } catch (error) {
      if (!(error instanceof DiskError)) throw error;
      fail(error);
    }
  }

  #durable(
    commit: CommitRecord,
    image: number,
    sealing: LogSegmentFile | undefined,
    waiting: readonly (() => void)[],
  ): void {
    const { readers, state, log, options, checkpoints, rewrites } = this.#parts;
    if (sealing !== undefined) log.finished(sealing, readers);
    this.#inFlight = false;
    this.#bytesInFlight = 0;
    this.notifyCaughtUp();
    state.durableCommit = commit.number;
    state.durableIndex = commit.consistentIndex;
    state.imageDurable = image;
    failpoint('beforeStartDBTxn');
    failpoint('afterStartDBTxn');
    for (const done of waiting) done();
    if (this.#parts.isDisposed) return;
    log.pruneChunks(Math.min(recentBytesMax, options.cacheBytes / 8));
    checkpoints.resume();
    if (this.#waiting.length > 0 || this.#changes >= options.batchOps || this.#bytesSince >= commitBatchBytesMax)
      this.defer();
    else if (this.#isDue && this.#timer === undefined) this.#armTimer();
    rewrites.maybeBegin();
  }

  /** Appends a commit record to the log, which covers all records appended before it. */
  encode(): CommitRecord {
    const { log, state, checkpoints } = this.#parts;
    this.beforeCommit?.();
    this.#flushKills();
    this.#appendImage();
    state.size.commit();
    const commit: CommitRecord = {
      number: state.commitNumber + 1,
      at: log.end,
      before: state.commitEnd,
      consistentIndex: state.consistentIndex,
      consistentTerm: state.consistentTerm,
      confState: state.confState,
      lastMain: state.lastMain,
      liveRows: state.liveRows,
      rowCost: state.size.rows,
      highWaterPages: state.size.highWater,
      bucketBytes: state.size.buckets,
      imageSegment: state.imageSegment,
    };
    const record = encodeCommitRecord(commit);
    log.appendRecord(record);
    checkpoints.bytesSince += this.#bytesSince + record.length;
    state.commitNumber = commit.number;
    state.commitEnd = log.end;
    this.#changes = 0;
    this.#bytesInFlight = this.#bytesSince;
    this.#bytesSince = 0;
    this.#changed = false;
    return commit;
  }

  take(): PendingLogWrites {
    const ops = this.#sealingWrites;
    this.#sealingWrites = [];
    const sealing = this.#sealing;
    this.#sealing = undefined;
    return { ops, chunks: this.#takeWrites(ops), sealing };
  }

  /**
   * Adds write operations to `ops` for all log bytes that have not been submitted yet.
   * @returns the chunks being written; the caller must decrement their `underWay` when the writes complete
   */
  #takeWrites(ops: DiskOp[]): LogChunk[] {
    this.#bytesUnsubmitted = 0;
    const chunks: LogChunk[] = [];
    for (const c of this.#parts.log.chunks) {
      if (c.submitted === c.used) continue;
      ops.push({
        kind: 'write',
        file: c.file.file,
        bytes: c.bytes.subarray(c.submitted, c.used),
        position: c.base + c.submitted,
      });
      c.submitted = c.used;
      c.underWay++;
      chunks.push(c);
    }
    return chunks;
  }

  /** Called while a store is being built, once all appended records have been written. */
  flushed(): void {
    this.#bytesSince = 0;
  }

  // Segments.

  /** Seals the last segment and starts the next one, at the end of a commit. */
  roll(): void {
    const { disk, dir, log, state, housekeeping, isBuild } = this.#parts;
    this.leaveTail = false;
    const old = log.tail;
    const next = old.last + 1;
    const header = {
      first: next,
      last: next,
      generation: 0,
      before: state.commitEnd,
      commitsBefore: state.commitNumber,
      deadAsOf: logStartPosition,
    };
    let tail: LogSegmentFile;
    try {
      tail = LogSegmentFile.create(disk, dir, header);
    } catch (error) {
      if (!(error instanceof DiskError) || isBuild || old.end >= segmentBytesLimit) throw error;
      this.leaveError = error;
      housekeeping.rest(
        'segmentNotCreated',
        'continuing in the last log segment: the next one cannot be created',
        error,
      );
      return;
    }
    if (this.#parts.options.locksLastSegment === true) tail.tryLock();
    this.leaveError = undefined;
    this.#tailUnsynced = true;
    const footer = old.finish([]);
    this.#sealingWrites.push(
      { kind: 'write', file: old.file, bytes: footer, position: old.end },
      { kind: 'sync', file: old.file },
    );
    this.#sealing = old;
    log.addTail(tail);
    log.appendRecord(encodeSegmentHeader(header));
    this.#syncDir = true;
    // An image (the full copy of the small buckets) that is larger than a segment continues in the next one. If it
    // restarted in each segment, it would never complete.
    if (!this.#image.isInProgress) this.beginImage();
  }

  beginImage(): void {
    this.#image.begin(this.#parts.log.tail.last);
    this.#armUnlessClosed();
  }

  /** Appends the next slice of the image (the full copy of the small buckets), if one is being written. */
  #appendImage(): void {
    const { index, state } = this.#parts;
    const slice = this.#image.next(index);
    if (slice === undefined) return;
    this.#append(slice.record);
    if (slice.whole !== undefined) state.imageSegment = slice.whole;
  }

  /** Appends all remaining slices of the image (the full copy of the small buckets). */
  finishImage(): void {
    while (this.#image.isInProgress) this.#appendImage();
  }

  cancel(): void {
    this.#timer?.cancel();
    this.#timer = undefined;
  }
}
