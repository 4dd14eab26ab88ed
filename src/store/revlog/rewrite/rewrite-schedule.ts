/**
 * Schedules the rewriting of log segments, which frees the space of compacted (dead) rows. Background rewrites take
 * only some of the segments with dead rows; a defragmentation takes all of them. Both also take the segments that a
 * repair is due for.
 */
import { DiskError } from '../../../base/disk.ts';
import { invariant } from '../../../base/invariant.ts';
import { sleep } from '../../../base/sleep.ts';
import { yieldToEventLoop } from '../../../base/slicing/time-slices.ts';
import { StoreCorruptError } from '../../backend.ts';
import { IndexRebuildNeededError } from '../../index/page-format.ts';
import type { LogSegmentFile } from '../log-file.ts';
import { noSpaceError } from '../no-space-error.ts';
import { SnapshotExpiredError } from '../recovery/log-scan.ts';
import { removeCorruptionNote } from '../repair/corruption-notes.ts';
import { SegmentDamage } from '../repair/segment-damage.ts';
import {
  rewriteDeadShareThreshold,
  chooseNextRewrite,
  planRewriteGroups,
  rewriteSpaceBytes,
} from './rewrite-groups.ts';
import { rewriteSegments } from './rewrite.ts';
import type { StoreContext } from '../store-context.ts';

/** While readers pin more than this many bytes of replaced segments, no further segment is replaced. */
const pinnedBytesMax = 1024 * 1024 * 1024;
/**
 * A reader's log snapshot is closed after being idle for this long, in ms, so that a forgotten reader does not keep
 * replaced files on disk forever.
 */
const heldMsMaxDefault = 60 * 60 * 1000;
/** After this many rewrites of a segment have run into corruption, only a scrub or a defragmentation tries again. */
const failedRewritesMax = 5;
/** With less free disk space than this many segments, freeing space comes before the latency of writes. */
const urgentFreeSegments = 4;
/** How long a defragmentation waits for the copies of corrupt rows, and how often it checks for them, ms. */
const copiesWaitMs = 2000;
const copiesPollMs = 20;

/**
 * Why segments are rewritten. A background pass takes only segments with enough dead rows; a defragmentation takes all
 * that have any.
 */
type RewriteReason = 'background' | 'defragmentation';

export class SegmentRewriteScheduler {
  readonly #parts: StoreContext;
  #session: Promise<void> | undefined;
  /** Whether a segment is being rewritten, in the background or for a defragmentation. */
  #isWriting = false;
  /** Whether a repair was due, or the disk nearly full, when the files of the latest rewrite were chosen. */
  #isNeededNow = false;
  /** True during a defragmentation, so that no background rewrite begins. */
  isHeld = false;
  /** True once the store is about to close. Segments that are due for a repair then wait for the next start. */
  isStopping = false;

  constructor(parts: StoreContext) {
    this.#parts = parts;
  }

  get isInProgress(): boolean {
    return this.#session !== undefined || this.#isWriting;
  }

  /** Whether a defragmentation, a shutdown or a repair waits for rewrites, or the disk is nearly full. */
  get isUrgent(): boolean {
    return this.isHeld || this.isStopping || (this.isInProgress && this.#isNeededNow);
  }

  /** Resolves when the current background rewrites have ended, with or without success. */
  get ended(): Promise<void> | undefined {
    return this.#session?.catch(() => undefined);
  }

  get #isOver(): boolean {
    return this.#parts.isDisposed || this.#parts.isRetired || this.#parts.failure !== undefined;
  }

  /** Begins background rewrites if any segment is worth it. */
  maybeBegin(): void {
    if (this.isInProgress || this.isHeld || this.#parts.isClosed || this.#parts.failure !== undefined) return;
    this.#expireSnapshots();
    if (this.#isOver || this.#parts.housekeeping.isBackingOff) return;
    let shortage: unknown;
    try {
      this.#releaseDueSegments();
    } catch (error) {
      shortage = error;
    }
    const groups = this.#groups('background', Infinity);
    // Other rewrites may free the space that the repair lacks.
    if (groups.length === 0) return shortage === undefined ? undefined : this.#failed(shortage);
    try {
      // Check for enough free disk space now: a rewrite begins with an index checkpoint, which also takes space.
      this.#next(groups, this.#parts.checkpoints.spaceBytes());
    } catch (error) {
      this.#failed(error);
      return;
    }
    this.#session = this.#rewriteAll('background')
      .catch((error: unknown) => this.#failed(error))
      .finally(() => {
        this.#session = undefined;
        if (!this.#parts.log.files.some((f) => this.#isDue(f))) return;
        // A commit calls this method again.
        this.#parts.commits.touch();
      });
  }

  #isDue(file: LogSegmentFile): boolean {
    return file.isRewriteDue && !this.isStopping && !this.#isBlocked(file);
  }

  /** Whether a rewrite of the file would fail, because of corruption. */
  #isBlocked(file: LogSegmentFile): boolean {
    return file.damage?.isRepairable === false || file.failedRewrites >= failedRewritesMax;
  }

  /**
   * Starts a new segment if one of the newest, which hold the image of the small buckets, is corrupt. That lets it be
   * rewritten. If it cannot be yet, the new image replaces one that the fault may have hit.
   * @throws DiskError if there is not enough disk space for that
   */
  #releaseDueSegments(): void {
    const { log, state, commits, checkpoints, disk, dir, options } = this.#parts;
    const due = log.files.find((f) => f.last >= state.imageSegment && f.isRewriteDue);
    if (commits.isImageInProgress || this.isStopping || due === undefined) return;
    // A commit that finds no space stops the member, so write nothing unless the whole repair fits.
    const imageBytes = state.size.buckets.reduce((a, b) => a + b, 0);
    const needed = imageBytes + checkpoints.spaceBytes() + rewriteSpaceBytes([due], options.segmentBytes);
    const free = disk.freeBytes(dir);
    if (free < needed) throw noSpaceError('a rewrite', dir, { needed, free });
    commits.leaveTail = true;
    commits.defer();
  }

  #failed(error: unknown): void {
    const { housekeeping, options, log, repairs, dir, clock } = this.#parts;
    const report = options.log;
    if (this.#isOver || error instanceof IndexRebuildNeededError) return;
    if (error instanceof DiskError) housekeeping.rest('rewritesPaused', 'rewriting log segments is paused', error);
    else if (error instanceof StoreCorruptError) {
      const file = log.files.find((f) => f.path === error.path);
      if (file === undefined || ++file.failedRewrites === failedRewritesMax)
        report.error('a log segment cannot be rewritten', { path: error.path, error: error.message });
      if (file === undefined) return;
      const isRefused = error.reason === 'rewriteMismatch';
      if (isRefused) (file.damage ??= new SegmentDamage()).markRefused();
      if (isRefused || (error.isUnexamined && file.damage?.rangeAt(error.offset) === undefined)) repairs.examine(file);
    } else if (error instanceof SnapshotExpiredError) {
      report.warn('a rewrite was aborted', { path: dir, error: error.message });
    } else
      clock.defer(() => {
        throw error;
      });
  }

  /**
   * Returns the groups of adjacent files to rewrite together. Considers only files that precede segment `before` and
   * the newest complete bucket image, and that are not in `done`.
   */
  #groups(reason: RewriteReason, before: number, done?: ReadonlySet<LogSegmentFile>): LogSegmentFile[][] {
    const { log, state, options } = this.#parts;
    const { segmentBytes } = options;
    const limit = Math.min(before, state.imageDurable);
    const isExcluded = (f: LogSegmentFile): boolean => this.#isBlocked(f) || done?.has(f) === true;
    const due = log.files.filter((f) => this.#isDue(f) && f.sealed && f.last < limit);
    const share = reason === 'background' ? rewriteDeadShareThreshold(log.files, segmentBytes, isExcluded) : 0;
    const others = planRewriteGroups(log.files, { segmentBytes, share, before: limit }, isExcluded);
    return [...due.map((file) => [file]), ...others];
  }

  /**
   * Chooses the files to rewrite next.
   * @param checkpointBytes  the space for the index checkpoint that must precede the rewrite; 0 once it is written
   * @throws DiskError if there is not enough disk space to rewrite any of them
   */
  #next(groups: readonly (readonly LogSegmentFile[])[], checkpointBytes: number): readonly LogSegmentFile[] {
    const { disk, dir, log, options } = this.#parts;
    const free = disk.freeBytes(dir);
    this.#isNeededNow = free < urgentFreeSegments * options.segmentBytes || log.files.some((f) => this.#isDue(f));
    const { files, needed } = chooseNextRewrite(groups, options.segmentBytes, free - checkpointBytes);
    if (files === undefined) throw noSpaceError('a rewrite', dir, { needed: checkpointBytes + needed, free });
    return files;
  }

  async #rewriteAll(reason: RewriteReason): Promise<void> {
    const { log, checkpoints } = this.#parts;
    if (this.#isOver || log.retiredBytes > pinnedBytesMax) return;
    const { snapshot, end } = await checkpoints.next(true);
    invariant(snapshot !== undefined, 'the checkpoint took a snapshot');
    this.#isWriting = true;
    try {
      const done = new Set<LogSegmentFile>();
      for (;;) {
        if (this.#isOver || log.retiredBytes > pinnedBytesMax) return;
        const groups = this.#groups(reason, end.segment, done);
        if (groups.length === 0) return;
        const files = this.#next(groups, 0);
        done.add(await rewriteSegments(this.#parts, { files, snapshot, deadAsOf: end }));
        for (const file of files) this.#reportRepair(file);
      }
    } finally {
      this.#isWriting = false;
      snapshot.release();
      log.killsSince = undefined;
    }
  }

  #reportRepair(file: LogSegmentFile): void {
    const { path, damage } = file;
    if (damage === undefined) return;
    removeCorruptionNote(this.#parts, file);
    const { log, onRepaired } = this.#parts.options;
    const records = damage.corruptRows;
    log.info('replaced a corrupt log segment', { event: 'segmentRepaired', path, records });
    onRepaired?.(records);
  }

  /**
   * Rewrites every finished segment that has dead rows. Skips a segment that is known to have lost live rows.
   * @throws StoreCorruptError if it finds another such segment; DiskError
   */
  async rewriteEverything(): Promise<void> {
    const { log, checkpoints } = this.#parts;
    for (const file of log.files) {
      file.failedRewrites = 0;
      // A read error may have been transient.
      if (file.damage?.isRepairable === false) this.#parts.repairs.examine(file);
      await this.#examined(file);
    }
    for (;;) {
      const groups = this.#groups('defragmentation', Infinity);
      if (groups.length === 0) return;
      try {
        if (!this.#isOver) this.#next(groups, checkpoints.spaceBytes());
        return await this.#rewriteAll('defragmentation');
      } catch (error) {
        this.#failed(error);
        const file = error instanceof StoreCorruptError ? log.files.find((f) => f.path === error.path) : undefined;
        if (file === undefined || !(await this.#isRepairedSoon(file))) throw error;
      }
    }
  }

  async #examined(file: LogSegmentFile): Promise<void> {
    const { clock, repairs } = this.#parts;
    while (repairs.isExamining(file)) await yieldToEventLoop(clock);
  }

  async #isRepairedSoon(file: LogSegmentFile): Promise<boolean> {
    const { clock, options } = this.#parts;
    await this.#examined(file);
    const waitMs = options.hasPeers?.() === true ? copiesWaitMs : 0;
    for (let ms = 0; ms < waitMs && this.#isBlocked(file); ms += copiesPollMs) await sleep(clock, copiesPollMs);
    return !this.#isBlocked(file);
  }

  /**
   * Closes log snapshots that have been idle for too long. Only idle time counts, not age, since a backup over a slow
   * connection may take hours.
   */
  #expireSnapshots(): void {
    const { log, clock, options } = this.#parts;
    const { heldMsMax = heldMsMaxDefault } = options;
    if (log.snapshots.size === 0) return;
    const now = clock.mono();
    for (const s of [...log.snapshots]) {
      if (s.wasRead) {
        s.wasRead = false;
        s.idleSince = now;
      } else if (now - s.idleSince > heldMsMax) s.expire('nothing was read from the scan for too long');
    }
  }
}
