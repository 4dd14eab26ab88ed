/** Decides when the index is checkpointed, and handles failures. Only one checkpoint runs at a time. */
import type { Timer } from '../../../base/clock.ts';
import { DiskError } from '../../../base/disk.ts';
import { indexPageBytes } from '../../index/page-format.ts';
import { type CheckpointState, CheckpointWriter, estimateCheckpointFileBytes } from './checkpoint.ts';
import type { CommitRecord, LogPosition } from '../format.ts';
import { noSpaceError } from '../no-space-error.ts';
import type { StoreContext } from '../store-context.ts';
import type { CheckpointResult } from '../store-context.ts';

/** For a large index, the log may grow by up to this multiple of `checkpointBytes` between checkpoints. */
export const checkpointBytesFactorMax = 4;
/**
 * The minimum number of log bytes between checkpoints, per index page. Each checkpoint writes the whole page table (8
 * bytes per page), so this limits those writes to an eighth of the bytes written to the log.
 */
const logBytesPerTableEntry = 64;
/**
 * The index is also checkpointed after the log has been nearly idle for `idleMs`, so that a restart after a crash has
 * nothing to replay. The log counts as idle if it grows by at most `idleBytes` in that time. No idle checkpoint is
 * taken for less than `idleBytes` of log, since startup replays that much in 0.1 s.
 */
const idleMs = 60_000;
const idleBytes = 1024 * 1024;
/** A checkpoint must leave as much space free for commits as it takes itself, up to this many bytes. */
const reserveBytesMax = 1024 * 1024;
/** A checkpoint of up to this many bytes is no larger than an ordinary commit, and a rewrite's margin covers it. */
const negligibleBytesMax = 256 * 1024;

interface CheckpointRequest {
  readonly snapshot: boolean;
  readonly done: (result: CheckpointResult) => void;
  readonly failed: (error: unknown) => void;
}

export class CheckpointSchedule {
  readonly #parts: StoreContext;
  #run: CheckpointWriter | undefined;
  #pendingRequests: CheckpointRequest[] = [];
  /** Rejects the callers that wait for the current checkpoint. */
  #abortRun: (error: unknown) => void = () => undefined;
  /** Bytes written to the log since the last checkpoint. */
  bytesSince = 0;
  #finalizing = false;
  /** The timer that checkpoints the index once the log is idle. Runs while a restart would have much log to replay. */
  #idleTimer: Timer | undefined;

  constructor(parts: StoreContext) {
    this.#parts = parts;
  }

  get isInProgress(): boolean {
    return this.#run !== undefined;
  }

  /** Whether a caller waits for a checkpoint that can begin now. */
  get isDue(): boolean {
    return this.#pendingRequests.length > 0 && this.#run === undefined && !this.#finalizing;
  }

  /**
   * The free disk space that a checkpoint would need now, for its pages and its page table; 0 if that is negligible.
   * @throws DiskError
   */
  spaceBytes(): number {
    const { pages, log } = this.#parts;
    const counts = { pages: pages.pageCount, segments: log.files.length, directoryEntries: log.tail.directory().count };
    const bytes = pages.checkpointGrowthBytes() + estimateCheckpointFileBytes(counts);
    return bytes > negligibleBytesMax ? bytes : 0;
  }

  /**
   * Returns an error if a checkpoint would fill the disk. It must not begin then: the pages that it wrote would keep
   * their space after it failed, and the next commit would stop the member.
   */
  #findSpaceShortage(): DiskError | undefined {
    const { disk, dir } = this.#parts;
    try {
      const bytes = this.spaceBytes();
      if (bytes === 0) return undefined;
      const needed = bytes + Math.min(bytes, reserveBytesMax);
      const free = disk.freeBytes(dir, true);
      return needed <= free ? undefined : noSpaceError('an index checkpoint', dir, { needed, free });
    } catch (error) {
      if (!(error instanceof DiskError)) throw error;
      // The free space is unknown, so try the checkpoint.
      return undefined;
    }
  }

  /** Suspends or resumes checkpoints. None may begin while a rewritten segment is replacing the old files. */
  setSuspended(on: boolean): void {
    this.#finalizing = on;
    if (!on && this.#pendingRequests.length > 0) this.#parts.commits.defer();
  }

  /**
   * Resolves when a checkpoint that begins after this call is durable. With `snapshot`, the result includes a log
   * snapshot that records which rows were already compacted when the checkpoint began.
   */
  next(snapshot: boolean): Promise<CheckpointResult> {
    return new Promise((done, failed) => {
      const { failure } = this.#parts;
      if (failure !== undefined) failed(failure);
      this.#pendingRequests.push({ snapshot, done, failed });
      this.#parts.commits.defer();
    });
  }

  /**
   * The number of log bytes after which the index is checkpointed, and so the most that a restart after a crash has to
   * replay.
   *
   * The limit grows with the cost of a checkpoint. In an index with one key tree, random writes dirty most pages, so
   * the cost grows with the whole index. With several key trees they dirty few pages, and only the page table grows.
   */
  get #bytesMax(): number {
    const { options, pages, index } = this.#parts;
    const { checkpointBytes } = options;
    const worthBytes = pages.livePages * (index.hasRuns ? logBytesPerTableEntry : indexPageBytes / 2);
    return Math.min(Math.max(checkpointBytes, worthBytes), checkpointBytesFactorMax * checkpointBytes);
  }

  /** Begins a checkpoint if one is due or has been requested. Called on each log commit. */
  maybeBegin(commit: CommitRecord): void {
    if (this.#idleTimer === undefined && this.bytesSince >= idleBytes) this.#scheduleIdleCheckpoint();
    if (this.#run !== undefined || this.#finalizing) return;
    const { state, log, clock, pages, housekeeping, isRetired, commits, rewrites } = this.#parts;
    const due = this.bytesSince >= this.#bytesMax || pages.dirtyPages > pages.dirtyPagesMax;
    if (this.#pendingRequests.length === 0 && (!due || housekeeping.isBackingOff || isRetired)) return;
    const shortage = this.#findSpaceShortage();
    if (shortage !== undefined) {
      this.rejectPendingRequests(shortage);
      this.#pause(shortage);
      return;
    }
    this.#parts.verify();
    const requests = this.#pendingRequests.splice(0);
    const snapshot = requests.some((r) => r.snapshot) ? log.snapshot(clock.mono()) : undefined;
    if (snapshot !== undefined) log.killsSince = [];
    this.#abortRun = (error) => {
      this.#abortRun = () => undefined;
      if (snapshot !== undefined && !snapshot.expired) snapshot.release();
      for (const r of requests) r.failed(error);
    };
    this.bytesSince = 0;
    const end = state.commitEnd;
    const run = new CheckpointWriter({
      ...this.#checkpointOptions(commit, end),
      thread: housekeeping.thread,
      commitDurable: () => state.durableCommit >= commit.number,
      done: (error) => {
        if (this.#run === run) this.#run = undefined;
        commits.notifyCaughtUp();
        if (error !== undefined) {
          this.#failed(error);
          return;
        }
        this.#abortRun = () => undefined;
        for (const r of requests) r.done({ snapshot: r.snapshot ? snapshot : undefined, end });
        if (this.#parts.isDisposed) return;
        if (this.#pendingRequests.length > 0) this.#parts.commits.defer();
        rewrites.maybeBegin();
      },
    });
    this.#run = run;
  }

  #scheduleIdleCheckpoint(): void {
    const { clock, housekeeping } = this.#parts;
    const before = this.bytesSince;
    this.#idleTimer = clock.after(idleMs, () => {
      this.#idleTimer = undefined;
      // Skip the idle checkpoint if another checkpoint has reset the byte count in the meantime.
      if (this.bytesSince < idleBytes || this.#parts.isRetired || housekeeping.isBackingOff) return;
      if (this.bytesSince < before || this.bytesSince - before > idleBytes) this.#scheduleIdleCheckpoint();
      else this.next(false).catch(() => undefined);
    });
  }

  #failed(error: DiskError): void {
    // A failed checkpoint loses no data, since the log contains everything. But the next checkpoint is larger, and a
    // restart before then replays more.
    this.bytesSince += this.#bytesMax;
    this.#pause(error);
    this.#abortRun(error);
    // Callers that requested a checkpoint while this one was running, such as a graceful shutdown, need another one.
    if (this.#pendingRequests.length > 0 && !this.#parts.isDisposed) this.#parts.commits.defer();
  }

  #pause(error: DiskError): void {
    this.#parts.housekeeping.rest('checkpointsPaused', 'writing index checkpoints is paused', error);
  }

  /** Writes a checkpoint on the calling thread: at the end of a build, and during a long replay. */
  writeNow(commit: CommitRecord, end: LogPosition): void {
    new CheckpointWriter({
      ...this.#checkpointOptions(commit, end),
      thread: this.#parts.thread,
      commitDurable: () => true,
      done: () => undefined,
    }).runNow();
  }

  /** Like `writeNow`, for a checkpoint whose only purpose is to free memory. A disk error is logged, not thrown. */
  writeEarly(commit: CommitRecord, end: LogPosition): void {
    const shortage = this.#findSpaceShortage();
    if (shortage !== undefined) return this.#pause(shortage);
    try {
      this.writeNow(commit, end);
    } catch (error) {
      if (!(error instanceof DiskError)) throw error;
      this.#pause(error);
    }
  }

  #checkpointOptions(
    commit: CommitRecord,
    end: LogPosition,
  ): Pick<
    ConstructorParameters<typeof CheckpointWriter>[0],
    'disk' | 'dir' | 'clock' | 'store' | 'state' | 'directory' | 'pieceBytes'
  > {
    const { disk, dir, clock, pages, log } = this.#parts;
    const directory = log.tail.directory();
    return {
      disk,
      dir,
      clock,
      store: pages,
      pieceBytes: () => this.#parts.housekeeping.pieceBytes,
      state: this.#buildState(commit, end),
      directory: directory.encode(directory.count),
    };
  }

  #buildState(commit: CommitRecord, end: LogPosition): Omit<CheckpointState, 'slotCount'> {
    const { log, index, pagesName, state } = this.#parts;
    const { rows, rowBytes, firstMain, firstSub, lastMain, lastSub } = log.tail;
    return {
      commit: commit.number,
      at: commit.at,
      end,
      pagesName,
      roots: index.roots,
      files: log.files.map((f) => ({
        first: f.first,
        last: f.last,
        generation: f.header.generation,
        deadBytes: f.deadBytes,
        bitmaps: [...f.bitmaps],
        ...(f.unplacedDead === undefined ? {} : { unplacedDead: [...f.unplacedDead.revisions] }),
      })),
      tail: { rows, rowBytes, firstMain, firstSub, lastMain, lastSub },
      firstReplacing: state.firstReplacing,
    };
  }

  /** Called when a commit has become durable. A running checkpoint may be waiting for that commit. */
  resume(): void {
    this.#run?.resume();
  }

  cancel(): void {
    this.#idleTimer?.cancel();
    this.#run?.cancel();
  }

  /** Rejects all callers that wait for a checkpoint. */
  rejectAllWaiters(error: unknown): void {
    this.#abortRun(error);
    this.rejectPendingRequests(error);
  }

  rejectPendingRequests(error: unknown): void {
    for (const { failed } of this.#pendingRequests.splice(0)) failed(error);
  }
}
