/**
 * Schedules the rewriting of log segments, which frees the space of compacted (dead) rows. Background rewrites take
 * only some of the segments with dead rows; a defragmentation takes all of them.
 */
import { DiskError } from '../../../base/disk.ts';
import { invariant } from '../../../base/invariant.ts';
import { StoreCorruptError } from '../../backend.ts';
import { IndexRebuildNeededError } from '../../index/page-format.ts';
import type { LogSegmentFile } from '../log-file.ts';
import { SnapshotExpiredError } from '../recovery/log-scan.ts';
import { rewriteDeadShareThreshold, chooseNextRewrite, planRewriteGroups } from './rewrite-groups.ts';
import { rewriteSegments } from './rewrite.ts';
import type { StoreContext } from '../store-context.ts';

/** While readers pin more than this many bytes of replaced segments, no further segment is replaced. */
const pinnedBytesMax = 1024 * 1024 * 1024;
/**
 * A reader's log snapshot is closed after being idle for this long, in ms, so that a forgotten reader does not keep
 * replaced files on disk forever.
 */
const heldMsMaxDefault = 60 * 60 * 1000;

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
  /** True during a defragmentation, so that no background rewrite begins. */
  isHeld = false;

  constructor(parts: StoreContext) {
    this.#parts = parts;
  }

  get isInProgress(): boolean {
    return this.#session !== undefined || this.#isWriting;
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
    const groups = this.#groups('background', Infinity);
    if (groups.length === 0) return;
    try {
      // Check for enough free disk space now: a rewrite begins with an index checkpoint, which also takes space.
      this.#next(groups);
    } catch (error) {
      this.#failed(error);
      return;
    }
    this.#session = this.#rewriteAll('background')
      .catch((error: unknown) => this.#failed(error))
      .finally(() => {
        this.#session = undefined;
      });
  }

  #failed(error: unknown): void {
    const { housekeeping, options, dead, dir, clock } = this.#parts;
    const report = options.log;
    if (this.#isOver || error instanceof IndexRebuildNeededError) return;
    if (error instanceof DiskError) housekeeping.rest('rewritesPaused', 'rewriting log segments is paused', error);
    else if (error instanceof StoreCorruptError) {
      report.error('a log segment cannot be rewritten', {
        path: error.path,
        offset: error.offset,
        error: error.message,
      });
      dead.markCorrupt(error);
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
    const { log, state, dead, options } = this.#parts;
    const { segmentBytes } = options;
    const isExcluded = (f: LogSegmentFile): boolean => dead.isCorrupt(f) || done?.has(f) === true;
    const share = reason === 'background' ? rewriteDeadShareThreshold(log.files, segmentBytes, isExcluded) : 0;
    return planRewriteGroups(
      log.files,
      { segmentBytes, share, before: Math.min(before, state.imageDurable) },
      isExcluded,
    );
  }

  /**
   * Chooses the files to rewrite next.
   * @throws DiskError if there is not enough disk space to rewrite any of them
   */
  #next(groups: readonly (readonly LogSegmentFile[])[]): readonly LogSegmentFile[] {
    const { disk, dir, options } = this.#parts;
    const { files, needed } = chooseNextRewrite(groups, options.segmentBytes, disk.freeBytes(dir));
    if (files === undefined)
      throw new DiskError({ code: 'ENOSPC', op: `find ${needed} bytes for a rewrite in`, path: dir });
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
        const files = this.#next(groups);
        done.add(await rewriteSegments(this.#parts, { files, snapshot, deadAsOf: end }));
      }
    } finally {
      this.#isWriting = false;
      snapshot.release();
      log.killsSince = undefined;
    }
  }

  /** Rewrites every finished segment that has dead rows. Skips a segment that was known to be corrupt and still is. */
  async rewriteEverything(): Promise<void> {
    const corrupt = this.#parts.dead.clearCorruptMarks();
    while (this.#groups('defragmentation', Infinity).length > 0) {
      try {
        return await this.#rewriteAll('defragmentation');
      } catch (error) {
        this.#failed(error);
        if (!(error instanceof StoreCorruptError && corrupt.delete(error.path))) throw error;
      }
    }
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
