/**
 * Opens, holds and closes the components of a store. The components refer to each other, so each receives this object
 * and looks up the others when it needs them.
 */
import type { Clock } from '../../base/clock.ts';
import { type Disk, DiskError, type DiskThread } from '../../base/disk.ts';
import { StoreClosedError } from '../backend.ts';
import {
  clearFailedSyncMarker,
  hasFailedSyncMarker,
  writeFailedSyncMarker,
  rewriteFileDurably,
} from '../failed-sync.ts';
import { makeDirsDurably, tryUnlink } from '../files.ts';
import { KeyIndex } from '../index/key-index.ts';
import { IndexRebuildNeededError, type IndexPageError } from '../index/page-format.ts';
import type { IndexPageStore } from '../index/page-store.ts';
import type { LoadedCheckpoint } from './checkpoint/checkpoint.ts';
import { CheckpointSchedule } from './checkpoint/checkpoint-schedule.ts';
import { LogCommitter } from './log-committer.ts';
import { DeadRowTracker } from './dead-rows.ts';
import { BackendFormatError } from './format-error.ts';
import { DiskHousekeeping } from './rewrite/housekeeping.ts';
import { openIndexFiles, removeStaleIndexFiles } from './checkpoint/index-files.ts';
import { LogCommitState } from './log-state.ts';
import { SegmentStore } from './log-store.ts';
import { createFirstSegment, openLogFiles } from './recovery/open-log.ts';
import { LogReplay } from './recovery/replay.ts';
import { SegmentRewriteScheduler } from './rewrite/rewrite-schedule.ts';
import { SegmentReaderPool } from './segment-readers.ts';
import { SegmentRepair } from './repair/segment-repair.ts';
import { verifyStore } from './repair/verify-store.ts';
import type { LogBackendOptions } from './log-backend-options.ts';

export class StoreComponents {
  readonly options: LogBackendOptions;
  readonly disk: Disk;
  readonly dir: string;
  readonly clock: Clock;
  /**
   * Whether the store is being built, as for a restore. The calling thread then does all writes, and nothing is read
   * until the build is finished.
   */
  readonly isBuild: boolean;
  readonly readers: SegmentReaderPool;
  /** Writes and syncs commits. */
  readonly thread: DiskThread;
  readonly state = new LogCommitState();
  readonly pages: IndexPageStore;
  /** The name of the index page file. */
  readonly pagesName: string;
  readonly index: KeyIndex;
  readonly log: SegmentStore;
  readonly dead: DeadRowTracker;
  readonly housekeeping: DiskHousekeeping;
  readonly checkpoints: CheckpointSchedule;
  readonly commits: LogCommitter;
  readonly rewrites: SegmentRewriteScheduler;
  readonly repairs = new SegmentRepair(this);
  /** What the replay of the log found. */
  readonly replayed: Pick<LogReplay, 'corruptions' | 'incomplete' | 'losses' | 'torn'>;

  /** Why the store cannot be written any more. */
  failure: DiskError | IndexRebuildNeededError | undefined;
  isClosed = false;
  /** The store is closed to its users, but still writes its last commit and checkpoint. */
  isClosing = false;
  /** Another store is about to replace this one: no further checkpoint or rewrite begins. */
  isRetired = false;
  /** Readers that have their own files open in the directory. Each removes itself when it is released. */
  readonly fileHolders = new Set<{ release(): void }>();
  /** A raft entry is being applied over several event loop turns. */
  isEntryOpen = false;
  #isIndexLost = false;

  /**
   * Opens or creates the store.
   *
   * @param lostIndex  the reason why the index must be rebuilt; undefined to use the existing index
   * @throws IndexPageError if the existing index is corrupt: open the store again without it
   */
  constructor(options: LogBackendOptions, isBuild: boolean, lostIndex: string | undefined) {
    const { disk, dir, clock, log, cacheBytes } = options;
    this.options = options;
    this.disk = disk;
    this.dir = dir;
    this.clock = clock;
    this.isBuild = isBuild;
    const stat = disk.stat(dir);
    if (stat !== undefined && !stat.isDirectory) throw new BackendFormatError(dir, 'not a revision log directory');
    if (stat === undefined) makeDirsDurably(disk, dir, 0o700);
    this.readers = new SegmentReaderPool(disk, options.openSegmentsMax);
    const { toleratesCorruption = false, onTruncated } = options;
    const opened = openLogFiles({ disk, dir, log, readers: this.readers, toleratesCorruption, onTruncated });
    const files = opened.fresh ? [createFirstSegment(disk, dir)] : opened.files;
    const { pages, name, loaded, lost } = openIndexFiles({ disk, dir, cacheBytes }, lostIndex);
    this.pages = pages;
    this.pagesName = name;
    this.housekeeping = new DiskHousekeeping(this);
    this.log = new SegmentStore(pages, (f) => this.housekeeping.removeFile(f));
    this.log.setFiles(files);
    this.thread = disk.thread('revlog');
    try {
      if (hasFailedSyncMarker(disk, dir)) this.#recopyLastSegments();
      this.index = new KeyIndex(
        pages,
        loaded?.state.roots ?? { keys: 0, leases: 0, buckets: 0 },
        options.indexRunBytes,
      );
      this.dead = new DeadRowTracker(this.log, log);
      this.checkpoints = new CheckpointSchedule(this);
      this.commits = new LogCommitter(this);
      this.rewrites = new SegmentRewriteScheduler(this);
      const replay = new LogReplay(this, opened.durable);
      this.#readLog(replay, loaded, opened.fresh, lost);
      this.replayed = replay;
      this.verify();
    } catch (error) {
      writeFailedSyncMarker(options, error);
      this.thread.close();
      this.housekeeping.close();
      for (const f of files) f.file.close();
      pages.close();
      throw error;
    }
    if (options.locksLastSegment === true) this.log.tail.tryLock();
    pages.onCorruption = (error) => this.#onIndexCorrupt(error);
    removeStaleIndexFiles(disk, dir, name);
    for (const path of opened.unremoved) this.housekeeping.remove(path);
  }

  #readLog(replay: LogReplay, loaded: LoadedCheckpoint | undefined, fresh: boolean, lost: string): void {
    if (loaded !== undefined) replay.fromCheckpoint(loaded.state, loaded.directory);
    else if (fresh) this.commits.startLog(this.log.tail);
    else {
      this.options.log.warn('rebuilding the index from the revision log', {
        event: 'rebuildingIndex',
        path: this.dir,
        reason: lost,
      });
      replay.everything();
      this.options.log.info('rebuilt the index', { path: this.dir, rows: this.state.liveRows });
    }
    replay.countLosses();
  }

  /**
   * Copies the last two segments to new files after a failed sync, since some of their data may exist only in memory.
   * No other segment has been written since the last successful sync.
   */
  #recopyLastSegments(): void {
    const { disk, dir, log, readers } = this;
    const report = this.options.log;
    for (const f of log.files.slice(-2)) {
      report.warn('rewriting a log segment after a failed sync', { path: f.path });
      const bytes = f.file.size();
      f.file = rewriteFileDurably({ disk, log: report }, f.file, {
        path: f.path,
        temporary: `${f.path}.tmp`,
        bytes,
        length: bytes,
      });
      if (f !== log.tail) {
        f.finished(readers);
        continue;
      }
      // Reopen the file under its final name, which appears in error messages.
      const file = disk.open(f.path, { write: true });
      f.file.close();
      f.file = file;
    }
    clearFailedSyncMarker(disk, dir);
  }

  /** Whether the store is completely closed, and does no more reads or writes. */
  get isDisposed(): boolean {
    return this.isClosed && !this.isClosing;
  }

  /**
   * Handles a disk failure. No further write can become durable, so the member must stop (rule F-1 in
   * `docs/internals/rules.md`).
   */
  readonly fail = (error: DiskError): void => {
    if (this.failure instanceof DiskError || this.isDisposed) return;
    this.options.log.error('the backend cannot be written', { path: error.path, op: error.op, code: error.code });
    this.#endWrites(error);
    writeFailedSyncMarker(this.options, error);
    this.options.onError?.(error);
  };

  #endWrites(error: DiskError | IndexRebuildNeededError): void {
    this.failure = error;
    this.commits.refuse(error);
    this.checkpoints.rejectPendingRequests(error);
    this.commits.notifyCaughtUp();
  }

  /**
   * Handles a corrupt index page while the store is in use. Rebuilding the index would block the event loop for
   * seconds, so the member stops and rebuilds it at the next start. Nothing more is committed, since an entry may have
   * been partly applied.
   *
   * @returns the error to throw to the caller that needed the page
   */
  #onIndexCorrupt(error: IndexPageError): Error {
    // The directory may already belong to the store that replaced this one.
    if (this.isDisposed) return new StoreClosedError();
    const lost = new IndexRebuildNeededError(this.dir, error);
    if (this.#isIndexLost) return lost;
    this.#isIndexLost = true;
    if (this.failure === undefined) this.#endWrites(lost);
    tryUnlink(this.disk, this.pages.file.path);
    this.options.log.error('the index cannot be used; the next start builds it again from the revision log', {
      path: this.dir,
      reason: error.message,
      rows: this.state.liveRows,
    });
    this.options.onIndexLost?.(lost);
    return lost;
  }

  /** Costly checks of the whole store, if the options ask for them. */
  verify(): void {
    if (this.options.verify === true) verifyStore(this.index, this.pages, this.log, this.state);
  }

  /** Closes files and threads, and rejects pending waiters. */
  dispose(): void {
    const closed = new StoreClosedError();
    this.commits.notifyCaughtUp();
    this.commits.cancel();
    this.housekeeping.cancel();
    this.checkpoints.cancel();
    this.commits.refuse(closed);
    this.checkpoints.rejectAllWaiters(closed);
    this.thread.close();
    this.housekeeping.close();
    this.log.close();
    this.pages.close();
  }
}
