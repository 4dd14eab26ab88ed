/**
 * The parts of an open store; opens and closes them. The parts refer to each other. So each of them
 * gets this object, and reads the others from it when it needs them.
 */
import type { Clock } from '../../base/clock.ts';
import { type Disk, DiskError, type DiskThread } from '../../base/disk.ts';
import { CorruptError, StoreClosedError } from '../backend.ts';
import { clearFailedSync, failedSyncSeen, markFailedSync, writeAnew } from '../failed-sync.ts';
import { makeDirs, tryUnlink } from '../files.ts';
import { KeyIndex } from '../index/key-index.ts';
import { IndexLostError, type IndexPageError } from '../index/page-format.ts';
import type { PageStore } from '../index/page-store.ts';
import { checkpointName, type LoadedCheckpoint } from './checkpoint.ts';
import { CheckpointSchedule } from './checkpoint-schedule.ts';
import { Commits } from './commits.ts';
import { DeadRows } from './dead-rows.ts';
import { BackendFormatError } from './format-error.ts';
import { Housekeeping } from './housekeeping.ts';
import { openIndexFiles, removeStaleIndexFiles } from './index-files.ts';
import type { LogBackendOptions } from './log-backend.ts';
import { LogState } from './log-state.ts';
import { LogStore } from './log-store.ts';
import { createLog, openLogFiles } from './open-log.ts';
import { Replay } from './replay.ts';
import { RewriteSchedule } from './rewrite-schedule.ts';
import { SegmentReaders } from './segment-readers.ts';
import { verifyStore } from './verify-store.ts';

export class StoreParts {
  readonly options: LogBackendOptions;
  readonly disk: Disk;
  readonly dir: string;
  readonly clock: Clock;
  /** True for a build: the calling thread writes everything, and nothing is read before the end. */
  readonly isBuild: boolean;
  readonly readers: SegmentReaders;
  /** Writes and syncs commits. */
  readonly thread: DiskThread;
  readonly state = new LogState();
  readonly pages: PageStore;
  /** Name of the file with the pages. */
  readonly pagesName: string;
  readonly index: KeyIndex;
  readonly log: LogStore;
  readonly dead: DeadRows;
  readonly housekeeping: Housekeeping;
  readonly checkpoints: CheckpointSchedule;
  readonly commits: Commits;
  readonly rewrites: RewriteSchedule;
  /** What the replay of the log found. */
  readonly replayed: Pick<Replay, 'damaged' | 'incomplete' | 'torn'>;

  /** Why the store cannot be written any more. */
  failure: DiskError | IndexLostError | undefined;
  isClosed = false;
  /** The store is closed to its users, but still writes its last commit and checkpoint. */
  isClosing = false;
  /** Another store is about to replace this one: no further checkpoint or rewrite begins. */
  isRetired = false;
  /** An entry is being applied in several turns. */
  isEntryOpen = false;
  #isIndexLost = false;

  /**
   * Opens or creates the store.
   *
   * @param lostIndex  why the index must be built anew; undefined to use the one that is there
   * @throws IndexPageError when that one is damaged: then open the store again without it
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
    if (stat === undefined) makeDirs(disk, dir, 0o700);
    this.readers = new SegmentReaders(disk, options.openSegmentsMax);
    const opened = openLogFiles({ disk, dir, log, readers: this.readers, opensDamaged: options.opensDamaged === true });
    // Check this before anything is created, so that the next start finds the same.
    if (opened.fresh && disk.stat(`${dir}/${checkpointName}`) !== undefined)
      throw new CorruptError({ path: dir, offset: 0, what: 'there is an index, but no revision log' });
    const files = opened.fresh ? [createLog(disk, dir)] : opened.files;
    const { pages, name, loaded, lost } = openIndexFiles({ disk, dir, cacheBytes }, lostIndex);
    this.pages = pages;
    this.pagesName = name;
    this.housekeeping = new Housekeeping(this);
    this.log = new LogStore(pages, (f) => this.housekeeping.removeFile(f));
    this.log.setFiles(files);
    this.thread = disk.thread('revlog');
    try {
      if (failedSyncSeen(disk, dir)) this.#writeAnew();
      this.index = new KeyIndex(pages, loaded?.state.roots ?? { keys: 0, leases: 0, buckets: 0 }, options.indexRunBytes);
      this.dead = new DeadRows(this.log, log);
      this.checkpoints = new CheckpointSchedule(this);
      this.commits = new Commits(this);
      this.rewrites = new RewriteSchedule(this);
      const replay = new Replay(this, opened.durable);
      this.#readLog(replay, loaded, opened.fresh, lost);
      this.replayed = replay;
      this.verify();
    } catch (error) {
      markFailedSync(options, error);
      this.thread.close();
      this.housekeeping.close();
      for (const f of files) f.file.close();
      pages.close();
      throw error;
    }
    pages.onDamage = (error) => this.#indexDamaged(error);
    removeStaleIndexFiles(disk, dir, name);
    for (const path of opened.unremoved) this.housekeeping.remove(path);
  }

  #readLog(replay: Replay, loaded: LoadedCheckpoint | undefined, fresh: boolean, lost: string): void {
    if (loaded !== undefined) replay.fromCheckpoint(loaded.state, loaded.directory);
    else if (fresh) this.commits.startLog(this.log.tail);
    else {
      this.options.log.warn('rebuilding the index from the revision log', { path: this.dir, reason: lost });
      replay.everything();
      this.options.log.info('rebuilt the index', { path: this.dir, rows: this.state.liveRows });
    }
    replay.countLosses();
  }

  /**
   * After a failed sync: copies the last two segments, the only ones with writes since the last
   * successful sync.
   */
  #writeAnew(): void {
    const { disk, dir, log, readers } = this;
    const report = this.options.log;
    for (const f of log.files.slice(-2)) {
      report.warn('writing a log segment anew after a failed sync', { path: f.path });
      const bytes = f.file.size();
      f.file = writeAnew({ disk, log: report }, f.file, { path: f.path, temporary: `${f.path}.tmp`, bytes, length: bytes });
      if (f !== log.tail) {
        f.finished(readers);
        continue;
      }
      // Open it by its final name, which errors mention.
      const file = disk.open(f.path, { write: true });
      f.file.close();
      f.file = file;
    }
    clearFailedSync(disk, dir);
  }

  /** Nothing is read or written any more. */
  get isDisposed(): boolean {
    return this.isClosed && !this.isClosing;
  }

  /** The disk failed: nothing is durable any more, and the member must stop (rule F-1). */
  readonly fail = (error: DiskError): void => {
    if (this.failure instanceof DiskError || this.isDisposed) return;
    this.options.log.error('the backend cannot be written', { path: error.path, op: error.op, code: error.code });
    this.#endWrites(error);
    markFailedSync(this.options, error);
    this.options.onError?.(error);
  };

  #endWrites(error: DiskError | IndexLostError): void {
    this.failure = error;
    this.commits.refuse(error);
    this.checkpoints.refuseWanted(error);
    this.commits.tellCaughtUp();
  }

  /**
   * A page of the index is damaged while the store is in use. Building the index anew would hold
   * the event loop for seconds, so the member stops, and its next start does that. Nothing more is
   * committed, since an entry may have been applied in part.
   *
   * @returns the error for whoever needed the page
   */
  #indexDamaged(error: IndexPageError): Error {
    // The directory may already belong to the store that replaced this one.
    if (this.isDisposed) return new StoreClosedError();
    const lost = new IndexLostError(this.dir, error);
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

  /** Closes files and threads, and refuses what waits for them. */
  dispose(): void {
    const closed = new StoreClosedError();
    this.commits.tellCaughtUp();
    this.commits.cancel();
    this.housekeeping.cancel();
    this.checkpoints.cancel();
    this.commits.refuse(closed);
    this.checkpoints.refuseAll(closed);
    this.thread.close();
    this.housekeeping.close();
    this.log.close();
    this.pages.close();
  }
}
