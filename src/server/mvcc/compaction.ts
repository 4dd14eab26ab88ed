/**
 * Deletes the rows of one compaction.
 *
 *     scheduled marker ─commit─▶ wait for older readers ─▶ batch ─commit─▶ sleep ─▶ … ─▶ finished marker ─commit─▶ done
 *
 * The scheduled marker (`scheduledCompactRev`) is durable before the first row is deleted, and the finished marker
 * (`finishedCompactRev`) is set after the last one (rule G-KV-13). After a restart in between, the markers differ, and
 * the compaction runs again for the remaining rows. It reads rows in revision order, and visits their keys in key
 * order (`compaction-row-sorter.ts`). It deletes all rows up to the compacted revision, except
 * - the version of each key that is visible at the compacted revision, and
 * - a tombstone exactly at that revision, since a watch may still start there. Older versions of a key are deleted
 *   before its tombstone, so the state visible at the revision does not change meanwhile.
 *
 * The previous compaction left at most one version of each key. Only keys written since then have more, so the scan
 * begins at the revision of that compaction; the first compaction begins where a key was first overwritten or deleted.
 * Only rows that overwrite or delete a key are looked up in the index, to find their previous version. So the cost
 * depends on the writes since the last compaction, not on the size of the store, and new keys only need to be read. The
 * exception is a compaction that computes a hash: the hash covers every row up to the compacted revision, so the whole
 * store is read.
 */
import { latin1ToBytes, utf8Bytes } from '../../base/bytes.ts';
import type { Clock, Timer } from '../../base/clock.ts';
import { formatDuration } from '../../base/duration.ts';
import { failpointWithCallback } from '../../base/failpoint.ts';
import { mustExist } from '../../base/invariant.ts';
import type { Log } from '../../base/log.ts';
import { TimeSlice, timeSliceMs } from '../../base/slicing/time-slices.ts';
import type { Backend, StoreCorruptError, Revision, RevisionRow, RowScan } from '../../store/backend.ts';
import { databaseSizeLogFields } from '../../store/logged-defragment.ts';
import { encodeRevisionKey } from '../../store/bbolt/revision-key.ts';
import { SnapshotExpiredError } from '../../store/revlog/recovery/log-scan.ts';
import { isRowVisibleAtRevision, KvHasher } from './hash.ts';
import { CompactionIndexSweep, indexSweepVersionsPerStep } from './index-sweep.ts';
import { isKeyCreationRow, readRowKey } from './key-value.ts';
import type { ReadRevisionPins } from './revision-pins.ts';
import { type CompactionRow, CompactionRowSorter } from './compaction-row-sorter.ts';
import type { HashResult } from './types.ts';
import type { WatchHub } from './watch-hub.ts';
import { RowRepairPendingError, rowRepairRetryMs, type ReportCorruptRow } from './errors.ts';

/**
 * Time after which the compaction's scan is closed and reopened. An open scan pins every segment file that existed when
 * it began, so a long compaction could otherwise free no disk space until it ends.
 */
const scanMsMax = 5000;
/**
 * Length of a time slice that deletes rows, ms. It is short because such slices run back to back for seconds, and a
 * client request needs several event-loop turns, each of which waits for one slice.
 */
const deleteSliceMs = 1;
/** Polling interval while watchers still have undelivered events. */
const watcherPollMs = 10;
/** Polling interval while the store is busy. */
const busyMs = 50;
/**
 * Maximum pause between two batches while the store is busy, so that a compaction finishes even under continuous load.
 */
const busyMsMax = 1000;

/** The weight towards `batchRows` of a row that is only read, and not checked for deletion. Other rows count as 1. */
const passedRowShare = 1 / 16;

/** Keys in the `meta` bucket, as in etcd. */
export const scheduledCompactKey = utf8Bytes('scheduledCompactRev');
export const finishedCompactKey = utf8Bytes('finishedCompactRev');

export interface CompactionOptions {
  readonly backend: Backend;
  readonly clock: Clock;
  readonly log: Log;
  readonly pins: ReadRevisionPins;
  readonly watchers: Pick<WatchHub, 'notifiedRev'>;
  readonly rev: number;
  /**
   * The previous compacted revision, whose compaction has finished when this one starts; −1 = none.
   */
  readonly prevRev: number;
  /** Whether to hash the remaining rows, which requires reading the whole store. */
  readonly hashed: boolean;
  /** Number of rows read or processed between two pauses. */
  readonly batchRows: number;
  /** Reports a corrupt row. Unless it is being repaired, the compaction skips it. */
  readonly reportCorruptRow: ReportCorruptRow;
  readonly sleepMs: number;
  /** Reports how long each slice of work held the event loop, in ms. */
  readonly paused: (ms: number) => void;
  /** Reports the number of rows that each batch deleted. */
  readonly killed: (rows: number) => void;
  /** Called when `finishedCompactRev` has been set, with the hash if one was requested. */
  readonly finished: (hash: HashResult | undefined) => void;
  /** Called when `finishedCompactRev` is durable. */
  readonly durable: () => void;
}

/** An asynchronous step, which calls `next` when it is done. */
type Step = (next: () => void) => void;

/** Why a time slice of a batch ended. */
type SliceEnd = 'out of time' | 'awaits a row' | 'batch full' | 'all rows';

const failpointStep =
  (point: string): Step =>
  (next) => {
    failpointWithCallback(point, next);
  };

export class Compaction {
  readonly rev: number;
  readonly #options: CompactionOptions;
  readonly #hasher: KvHasher | undefined;
  readonly #steps = this.#run();
  #scan: RowScan | undefined;
  #scanOpenedMs = 0;
  /** Rows that were read, and that have overwritten or deleted a key. */
  readonly #changed = new CompactionRowSorter();
  /** True while the rows in `#changed` are being processed; false while more rows are being read. */
  #isCleaning = false;
  #hasReadAll = false;
  /** Whether the scan has skipped a corrupt row, which can then only be found through the index. */
  #hasSkippedCorruptRow = false;
  /** Runs after the scan, if the scan has skipped a corrupt row. */
  #sweep: CompactionIndexSweep | undefined;
  /** The main revision of the last row that was read. */
  #main: number;
  #sub = -1;
  #timer: Timer | undefined;
  #stopped = false;
  #rows = 0;
  #deletesInBatch = 0;

  constructor(options: CompactionOptions) {
    this.rev = options.rev;
    this.#options = options;
    this.#hasher = options.hashed ? new KvHasher({ rev: options.rev, compactRev: options.prevRev }) : undefined;
    // Up to this revision, each key has at most one version.
    const singleUpTo = Math.min(options.rev, Math.max(options.prevRev, options.backend.singleUpTo, 0));
    this.#main = options.hashed ? 0 : singleUpTo;
  }

  /** Starts the compaction. `scheduledCompactRev` must already be set. */
  start(): void {
    this.#resume();
  }

  /**
   * Stops the compaction. `scheduledCompactRev` and `finishedCompactRev` then differ, so it resumes at the next
   * startup.
   */
  stop(): void {
    this.#stopped = true;
    this.#timer?.cancel();
    this.#scan?.close();
    this.#scan = undefined;
  }

  readonly #resume = (): void => {
    if (this.#stopped) return;
    const step = this.#steps.next();
    if (step.done !== true) step.value(this.#resume);
  };

  *#run(): Generator<Step, void, undefined> {
    const { backend, clock, log, pins, watchers, sleepMs, finished, durable, killed } = this.#options;
    const nextTurn: Step = (next) => void clock.defer(next);
    const commit: Step = (next) => void backend.commit(next);
    const sleep =
      (ms: number): Step =>
      (next) => {
        this.#timer = clock.after(ms, next);
      };
    const startedMs = clock.mono();
    let kills = 0;
    // The commit must contain only fully applied entries, so wait for the end of this event-loop turn.
    yield nextTurn;
    yield failpointStep('compactBeforeCommitScheduledCompact');
    yield commit;
    yield failpointStep('compactAfterCommitScheduledCompact');
    yield (next) => pins.whenNoneBelow(this.rev, next);
    // Wait until the synced watchers have received all events up to the compacted revision. Those events may need
    // previous values, which the compaction would delete.
    while (watchers.notifiedRev < this.rev) yield sleep(watcherPollMs);

    this.#openScan();
    for (;;) {
      this.#rows = 0;
      this.#deletesInBatch = 0;
      yield failpointStep('compactAfterAcquiredBatchTxLock');
      let end = this.#slice();
      for (; end === 'out of time'; end = this.#slice()) yield nextTurn;
      kills += this.#deletesInBatch;
      killed(this.#deletesInBatch);
      if (end === 'all rows') break;
      if (end === 'awaits a row') yield sleep(rowRepairRetryMs);
      else {
        if (this.#deletesInBatch > 0) {
          yield failpointStep('compactBeforeCommitBatch');
          yield commit;
          yield failpointStep('compactAfterCommitBatch');
        }
        yield sleep(sleepMs);
        // Pause while the store is busy: a compaction dirties index pages all over the store, faster than a disk can
        // write them.
        for (let ms = 0; backend.isBusy && ms < busyMsMax; ms += busyMs) yield sleep(busyMs);
      }
      if (end === 'awaits a row' || clock.mono() - this.#scanOpenedMs >= scanMsMax) this.#openScan();
    }
    this.#scan?.close();
    this.#scan = undefined;

    yield failpointStep('compactBeforeSetFinishedCompact');
    backend.put('meta', finishedCompactKey, encodeRevisionKey(this.rev, 0));
    yield failpointStep('compactAfterSetFinishedCompact');
    // A hash without the skipped rows would differ from the other members', and raise an alarm.
    const hash = this.#hasSkippedCorruptRow ? undefined : this.#hasher?.result();
    log.info('finished scheduled compaction', {
      'compact-revision': this.rev,
      took: formatDuration(clock.mono() - startedMs),
      'number-of-keys-compacted': kills,
      ...(hash === undefined ? {} : { hash: hash.hash }),
      ...databaseSizeLogFields(backend),
    });
    finished(hash);
    yield commit;
    durable();
  }

  /**
   * Opens a scan that begins with the revision of the last visited row, since that revision may
   * have more rows.
   */
  #openScan(): RowScan {
    this.#scan?.close();
    this.#scanOpenedMs = this.#options.clock.mono();
    const { backend, reportCorruptRow } = this.#options;
    const onCorrupt = (error: StoreCorruptError): void => {
      if (reportCorruptRow(error, 'compaction') === 'repairing')
        throw new RowRepairPendingError(error.message, { cause: error });
      // No member has sent this row, so skip it. A later pass over the index (`CompactionIndexSweep`) deletes it,
      // unless it is still visible to readers.
      this.#hasSkippedCorruptRow = true;
    };
    return (this.#scan = backend.scan(this.#main, this.rev + 1, { onCorrupt, pauses: true, lent: true }));
  }

  /** Visits rows for one slice of time. */
  #slice(): SliceEnd {
    const { clock, paused } = this.#options;
    const start = clock.mono();
    try {
      return this.#visit(new TimeSlice(clock, this.#isCleaning ? deleteSliceMs : timeSliceMs, start));
    } catch (error) {
      if (error instanceof RowRepairPendingError) return 'awaits a row';
      throw error;
    } finally {
      paused(clock.mono() - start);
    }
  }

  #visit(budget: TimeSlice): SliceEnd {
    while (this.#rows < this.#options.batchRows) {
      const end = this.#isCleaning ? this.#clean(budget) : this.#read(budget);
      if (end !== undefined) return end;
    }
    return 'batch full';
  }

  /** Reads the next row. If the compaction computes a hash, it also decides at once whether to keep the row. */
  #read(budget: TimeSlice): SliceEnd | undefined {
    const { scan, row } = this.#next();
    if (row === undefined && scan.isPaused !== true) {
      this.#isCleaning = this.#hasReadAll = true;
      return undefined;
    }
    const isNew = row !== undefined && (row.main !== this.#main || row.sub > this.#sub);
    if (isNew) {
      this.#main = row.main;
      this.#sub = row.sub;
      this.#take(row, scan);
    }
    return budget.spend(row?.value.length) ? 'out of time' : undefined;
  }

  #take(row: RevisionRow, scan: RowScan): void {
    if (this.#hasher !== undefined) {
      this.#hasher.add(row, this.#keeps(row), scan);
      this.#rows++;
    } else if (isKeyCreationRow(row.value)) {
      this.#rows += passedRowShare;
    } else {
      this.#changed.add(row);
      this.#isCleaning = this.#changed.isFull;
      this.#rows++;
    }
  }

  #clean(budget: TimeSlice): SliceEnd | undefined {
    const row = this.#changed.first;
    if (row === undefined) {
      if (this.#hasReadAll) return this.#hasSkippedCorruptRow ? this.#sweepIndex(budget) : 'all rows';
      this.#isCleaning = false;
      return undefined;
    }
    this.#deleteSuperseded(row);
    this.#changed.shift();
    this.#rows++;
    // Check the clock after every key, since each one may need an index page from the disk.
    return budget.isOver() ? 'out of time' : undefined;
  }

  #sweepIndex(budget: TimeSlice): SliceEnd | undefined {
    this.#sweep ??= new CompactionIndexSweep(this.#options.backend, this.rev, (key, revision) =>
      this.#deleteRow(key, revision),
    );
    if (!this.#sweep.step()) return 'all rows';
    this.#rows += indexSweepVersionsPerStep * passedRowShare;
    return budget.isOver() ? 'out of time' : undefined;
  }

  /**
   * Deletes the version that a row has superseded, and then the row if it is an obsolete tombstone. A put is left to
   * the row that supersedes it. Both deletions happen in one event-loop turn, so that they are committed together.
   */
  #deleteSuperseded(row: CompactionRow): void {
    const key = latin1ToBytes(row.key);
    this.#deletesInBatch += this.#options.backend.killOlder(key, row);
    if (row.tombstone && row.main !== this.rev) this.#deleteRow(key, row);
  }

  /**
   * For a compaction that visits every row: deletes this one unless it must stay.
   * @returns whether the row is kept
   */
  #keeps(row: RevisionRow): boolean {
    const { backend } = this.#options;
    const key = readRowKey(row.value);
    // All older rows have been visited, except for corrupt ones.
    if (this.#hasSkippedCorruptRow) this.#deletesInBatch += backend.killOlder(key, row);
    const keeps = row.tombstone ? row.main === this.rev : isRowVisibleAtRevision(backend, row, this.rev);
    if (!keeps) this.#deleteRow(key, row);
    return keeps;
  }

  #deleteRow(key: Uint8Array, revision: Revision): void {
    this.#options.backend.kill(key, revision);
    this.#deletesInBatch++;
  }

  /**
   * Returns the next row, and the scan that it comes from. If the scan was closed because it had
   * been idle for too long, a new one continues.
   */
  #next(): { readonly scan: RowScan; readonly row: RevisionRow | undefined } {
    const scan = mustExist(this.#scan, 'a compaction that works has a scan');
    try {
      return { scan, row: scan.next() };
    } catch (error) {
      if (!(error instanceof SnapshotExpiredError)) throw error;
      const anew = this.#openScan();
      return { scan: anew, row: anew.next() };
    }
  }
}
