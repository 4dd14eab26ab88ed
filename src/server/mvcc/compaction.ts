/**
 * The deletion of rows by one compaction.
 *
 *     scheduled mark ─commit─▶ wait for readers below ─▶ batch ─commit─▶ sleep ─▶ … ─▶ batch ─▶ finished mark ─commit─▶ done
 *
 * The scheduled mark is durable before the first row is deleted, and the finished mark is set after
 * the last one (rule G-KV-13). After a restart in between, the marks differ, and the compaction
 * runs again for the remaining rows. It reads rows in revision order, and deletes them in the order of
 * keys (`compaction-row-sorter.ts`), except
 * - what a reader at the compacted revision sees of each key, and
 * - a tombstone exactly at that revision, since a watch may still start there. Older versions of a
 *   key are deleted before its tombstone, so what is visible at the revision does not change
 *   meanwhile.
 *
 * The previous compaction left each key at most one version. Only keys written since then have
 * more, so the scan begins at the revision of that compaction; the first one begins where a key was
 * first replaced or deleted. Only rows that replace or delete a key are looked up in the index, which
 * finds the version before them. So the cost depends on the writes since the last compaction, not on
 * the size of the store, and new keys cost only their reading. A compaction that makes a hash is an exception: the hash covers every
 * row up to the compacted revision, so the whole store is read.
 */
import { latin1ToBytes, utf8Bytes } from '../../base/bytes.ts';
import type { Clock, Timer } from '../../base/clock.ts';
import { formatDuration } from '../../base/duration.ts';
import { failpointWithCallback } from '../../base/failpoint.ts';
import { mustExist } from '../../base/invariant.ts';
import type { Log } from '../../base/log.ts';
import type { Backend, StoreCorruptError, Revision, RevisionRow, RowScan } from '../../store/backend.ts';
import { databaseSizeLogFields } from '../../store/logged-defragment.ts';
import { encodeRevisionKey } from '../../store/bbolt/revision-key.ts';
import { SnapshotExpiredError } from '../../store/revlog/recovery/log-scan.ts';
import { KvHasher } from './hash.ts';
import { CompactionIndexSweep, indexSweepVersionsPerStep } from './index-sweep.ts';
import { isKeyCreationRow, readRowKeyAsLatin1 } from './key-value.ts';
import type { ReadRevisionPins } from './revision-pins.ts';
import { type CompactionRow, CompactionRowSorter } from './compaction-row-sorter.ts';
import { TimeSliceBudget, timeSliceMs } from './time-slices.ts';
import type { HashResult } from './types.ts';
import type { WatchHub } from './watch-hub.ts';
import { RowRepairPendingError, rowRepairRetryMs, type ReportCorruptRow } from './errors.ts';

/**
 * Time after which the scan is closed and opened again. An open scan keeps every segment file that
 * existed when it began, so the space that a long compaction frees could not be returned before its
 * end.
 */
const scanMsMax = 5000;
/**
 * Length of a slice that deletes rows, ms. Such slices follow one another for seconds, and a request of a
 * client takes several turns of the event loop between them.
 */
const deleteSliceMs = 1;
/** Time between two looks at watchers that wait for events. */
const watcherPollMs = 10;
/** Time between two looks at a busy store. */
const busyMs = 50;
/**
 * Longest pause between two batches while the store is busy, so that a compaction also ends under
 * load without a break.
 */
const busyMsMax = 1000;

/** What a row that is only read counts in a batch. */
const passedRowShare = 1 / 16;

/** Keys in the `meta` bucket, as in etcd. */
export const scheduledCompactKey = utf8Bytes('scheduledCompactRev');
export const finishedCompactKey = utf8Bytes('finishedCompactRev');

export interface CompactionOptions {
  readonly backend: Backend;
  readonly clock: Clock;
  readonly log: Log;
  readonly pins: ReadRevisionPins;
  readonly watchers: Pick<WatchHub, 'toldRev'>;
  readonly rev: number;
  /**
   * The previous compacted revision, whose compaction has finished when this one starts; −1 = none.
   */
  readonly prevRev: number;
  /** Whether to hash the remaining rows, which requires reading the whole store. */
  readonly hashed: boolean;
  /** Number of rows read, or looked at again, between two pauses. */
  readonly batchRows: number;
  /** Reports a damaged row. If this returns, the compaction passes over the row. */
  readonly damaged: ReportCorruptRow;
  readonly sleepMs: number;
  /** Reports how long each slice of work held the event loop, in ms. */
  readonly paused: (ms: number) => void;
  /** Reports the number of rows that each batch deleted. */
  readonly killed: (rows: number) => void;
  /** Called when the finished mark is set, with the hash if it was wanted. */
  readonly finished: (hash: HashResult | undefined) => void;
  /** Called when the finished mark is durable. */
  readonly durable: () => void;
}

/** A part of the work that takes time, after which `next` continues. */
type Step = (next: () => void) => void;

/** What a slice of a batch ended with. */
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
  /** Rows that were read and may have to be deleted. */
  readonly #changed = new CompactionRowSorter();
  /** Rows of the current revision that have created their keys, and are not among those. */
  readonly #created: RevisionRow[] = [];
  /** Whether the changed rows are looked at now, or more are read. */
  #isCleaning = false;
  #hasReadAll = false;
  /** Whether the scan has passed over a damaged row, which only the index can then find. */
  #hasSkippedCorruptRow = false;
  /** Follows the scan, if that has passed over a damaged row. */
  #sweep: CompactionIndexSweep | undefined;
  /** The last row that was read. */
  #main: number;
  /** Up to this revision, each key has at most one version. */
  readonly #singleUpTo: number;
  #sub = -1;
  #timer: Timer | undefined;
  #stopped = false;
  #rows = 0;
  #deletesInBatch = 0;

  constructor(options: CompactionOptions) {
    this.rev = options.rev;
    this.#options = options;
    this.#hasher = options.hashed ? new KvHasher({ rev: options.rev, compactRev: options.prevRev }) : undefined;
    this.#singleUpTo = Math.min(options.rev, Math.max(options.prevRev, options.backend.singleUpTo, 0));
    this.#main = options.hashed ? 0 : this.#singleUpTo;
  }

  /** Must be called after the scheduled mark was set. */
  start(): void {
    this.#resume();
  }

  /** Stops the work. The marks differ then, so the next start continues it. */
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
    // The commit must contain only whole entries, so wait for the end of this turn.
    yield nextTurn;
    yield failpointStep('compactBeforeCommitScheduledCompact');
    yield commit;
    yield failpointStep('compactAfterCommitScheduledCompact');
    yield (next) => pins.whenNoneBelow(this.rev, next);
    // Synced watchers that still wait for their events need the former values.
    while (watchers.toldRev < this.rev) yield sleep(watcherPollMs);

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
        // A compaction changes pages of the index all over the store, faster than a disk writes them.
        for (let ms = 0; backend.isBusy && ms < busyMsMax; ms += busyMs) yield sleep(busyMs);
      }
      if (end === 'awaits a row' || clock.mono() - this.#scanOpenedMs >= scanMsMax) this.#openScan();
    }
    this.#scan?.close();
    this.#scan = undefined;

    yield failpointStep('compactBeforeSetFinishedCompact');
    backend.put('meta', finishedCompactKey, encodeRevisionKey(this.rev, 0));
    yield failpointStep('compactAfterSetFinishedCompact');
    const hash = this.#hasher?.result();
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
    const { backend, damaged } = this.#options;
    const onCorrupt = (error: StoreCorruptError): void => {
      if (damaged(error) === true) throw new RowRepairPendingError(error.message, { cause: error });
      // A row that no member has stays only while a reader sees it.
      this.#hasSkippedCorruptRow = true;
    };
    return (this.#scan = backend.scan(this.#main, this.rev + 1, { onCorrupt, pauses: true }));
  }

  /** Visits rows for one slice of time. */
  #slice(): SliceEnd {
    const { clock, paused } = this.#options;
    const start = clock.mono();
    try {
      return this.#visit(new TimeSliceBudget(clock, start + (this.#isCleaning ? deleteSliceMs : timeSliceMs)));
    } catch (error) {
      if (error instanceof RowRepairPendingError) return 'awaits a row';
      throw error;
    } finally {
      paused(clock.mono() - start);
    }
  }

  #visit(budget: TimeSliceBudget): SliceEnd {
    while (this.#rows < this.#options.batchRows) {
      const end = this.#isCleaning ? this.#clean(budget) : this.#read(budget);
      if (end !== undefined) return end;
    }
    return 'batch full';
  }

  /** Reads a row. A hash needs to know at once whether it stays. */
  #read(budget: TimeSliceBudget): SliceEnd | undefined {
    const { scan, row } = this.#next();
    if (row === undefined && scan.isPaused !== true) {
      this.#isCleaning = this.#hasReadAll = true;
      return undefined;
    }
    const isNew = row !== undefined && (row.main !== this.#main || row.sub > this.#sub);
    if (isNew) {
      if (row.main !== this.#main) this.#created.length = 0;
      this.#main = row.main;
      this.#sub = row.sub;
      this.#take(row);
    }
    return budget.spend(row?.value.length) ? 'out of time' : undefined;
  }

  #take(row: RevisionRow): void {
    if (this.#hasher !== undefined) {
      this.#hasher.add(row, this.#keeps({ ...row, key: readRowKeyAsLatin1(row.value) }));
      this.#rows++;
    } else if (isKeyCreationRow(row.value)) {
      this.#created.push(row);
      this.#rows += passedRowShare;
    } else {
      // A transaction may delete a key that it has created, and the index is asked for earlier revisions only.
      for (const created of this.#created.splice(0)) this.#changed.add(created);
      this.#changed.add(row);
      this.#isCleaning = this.#changed.isFull;
      this.#rows++;
    }
  }

  #clean(budget: TimeSliceBudget): SliceEnd | undefined {
    const row = this.#changed.first;
    if (row === undefined) {
      if (this.#hasReadAll) return this.#hasSkippedCorruptRow ? this.#sweepIndex(budget) : 'all rows';
      this.#isCleaning = false;
      return undefined;
    }
    this.#keeps(row);
    this.#changed.shift();
    this.#rows++;
    // Each key may need another page from the disk.
    return budget.isSpent() ? 'out of time' : undefined;
  }

  #sweepIndex(budget: TimeSliceBudget): SliceEnd | undefined {
    this.#sweep ??= new CompactionIndexSweep(this.#options.backend, this.rev, (key, revision) =>
      this.#deleteRow(key, revision),
    );
    if (!this.#sweep.step()) return 'all rows';
    this.#rows += indexSweepVersionsPerStep * passedRowShare;
    return budget.isSpent() ? 'out of time' : undefined;
  }

  /**
   * Deletes a row unless it has to stay, and what is left of its key's earlier revisions: the version
   * before the scan, or the one that created the key. All are deleted in the same turn, so that a commit
   * contains all deletions. @returns whether the row stays
   */
  #keeps(row: CompactionRow): boolean {
    const { backend } = this.#options;
    const key = latin1ToBytes(row.key);
    // A compaction with a hash has already met every older row that is intact.
    const mayHaveOlder = this.#hasher === undefined ? row.main > this.#singleUpTo : this.#hasSkippedCorruptRow;
    if (mayHaveOlder)
      // There are several only behind a damaged row, which the scan has passed over.
      for (
        let older = backend.visible(key, row.main - 1);
        older !== undefined;
        older = backend.visible(key, older.main - 1)
      )
        this.#deleteRow(key, older);
    const newest = row.tombstone ? undefined : backend.visible(key, this.rev);
    const keeps = row.tombstone ? row.main === this.rev : newest?.main === row.main && newest.sub === row.sub;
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
