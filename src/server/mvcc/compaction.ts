/**
 * The deletion of rows by one compaction.
 *
 *     scheduled mark ─commit─▶ wait for readers below ─▶ batch ─commit─▶ sleep ─▶ … ─▶ batch ─▶ finished mark ─commit─▶ done
 *
 * The scheduled mark is durable before the first row is deleted, and the finished mark is set after
 * the last one (rule G-KV-13). After a restart in between, the marks differ, and the compaction
 * runs again for the remaining rows. It reads rows in revision order, and deletes them in the order of
 * keys (`rows-by-key.ts`), except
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
import { fromLatin1, utf8 } from '../../base/bytes.ts';
import type { Clock, Timer } from '../../base/clock.ts';
import { formatDuration } from '../../base/duration.ts';
import { failpointThen } from '../../base/failpoint.ts';
import { must } from '../../base/invariant.ts';
import type { Log } from '../../base/log.ts';
import type { Backend, CorruptError, Revision, Row, RowScan } from '../../store/backend.ts';
import { databaseSize } from '../../store/logged-defragment.ts';
import { revisionKey } from '../../store/bbolt/revision-key.ts';
import { SnapshotExpiredError } from '../../store/revlog/log-scan.ts';
import { KvHasher } from './hash.ts';
import { IndexSweep, sweptVersions } from './index-sweep.ts';
import { createsKey, rowKeyText } from './key-value.ts';
import type { ReaderPins } from './reader-pins.ts';
import { type ReadRow, RowsByKey } from './rows-by-key.ts';
import { SliceBudget, sliceMs } from './slices.ts';
import { AwaitedRowError, awaitedRowMs, type HashResult, type ReportDamage } from './types.ts';
import type { WatchHub } from './watch-hub.ts';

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
const cleaningMs = 1;
/** Time between two looks at watchers that wait for events. */
const untoldMs = 10;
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
export const scheduledCompactKey = utf8('scheduledCompactRev');
export const finishedCompactKey = utf8('finishedCompactRev');

export interface CompactionOptions {
  readonly backend: Backend;
  readonly clock: Clock;
  readonly log: Log;
  readonly pins: ReaderPins;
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
  readonly damaged: ReportDamage;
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

const reach =
  (point: string): Step =>
  (next) => {
    failpointThen(point, next);
  };

export class Compaction {
  readonly rev: number;
  readonly #options: CompactionOptions;
  readonly #hasher: KvHasher | undefined;
  readonly #steps = this.#run();
  #scan: RowScan | undefined;
  #scanOpenedMs = 0;
  /** Rows that were read and may have to be deleted. */
  readonly #changed = new RowsByKey();
  /** Rows of the current revision that have created their keys, and are not among those. */
  readonly #created: Row[] = [];
  /** Whether the changed rows are looked at now, or more are read. */
  #isCleaning = false;
  #hasReadAll = false;
  /** Whether the scan has passed over a damaged row, which only the index can then find. */
  #hasPassedDamage = false;
  /** Follows the scan, if that has passed over a damaged row. */
  #sweep: IndexSweep | undefined;
  /** The last row that was read. */
  #main: number;
  /** Up to this revision, each key has at most one version. */
  readonly #singleUpTo: number;
  #sub = -1;
  #timer: Timer | undefined;
  #stopped = false;
  #rows = 0;
  #killsInBatch = 0;

  constructor(options: CompactionOptions) {
    this.rev = options.rev;
    this.#options = options;
    this.#hasher = options.hashed ? new KvHasher({ rev: options.rev, compactRev: options.prevRev }) : undefined;
    this.#singleUpTo = Math.min(options.rev, Math.max(options.prevRev, options.backend.singleUpTo, 0));
    this.#main = options.hashed ? 0 : this.#singleUpTo;
  }

  /** Must be called after the scheduled mark was set. */
  start(): void {
    this.#goOn();
  }

  /** Stops the work. The marks differ then, so the next start continues it. */
  stop(): void {
    this.#stopped = true;
    this.#timer?.cancel();
    this.#scan?.close();
    this.#scan = undefined;
  }

  readonly #goOn = (): void => {
    if (this.#stopped) return;
    const step = this.#steps.next();
    if (step.done !== true) step.value(this.#goOn);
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
    yield reach('compactBeforeCommitScheduledCompact');
    yield commit;
    yield reach('compactAfterCommitScheduledCompact');
    yield (next) => pins.whenNoneBelow(this.rev, next);
    // Synced watchers that still wait for their events need the former values.
    while (watchers.toldRev < this.rev) yield sleep(untoldMs);

    this.#openScan();
    for (;;) {
      this.#rows = 0;
      this.#killsInBatch = 0;
      yield reach('compactAfterAcquiredBatchTxLock');
      let end = this.#slice();
      for (; end === 'out of time'; end = this.#slice()) yield nextTurn;
      kills += this.#killsInBatch;
      killed(this.#killsInBatch);
      if (end === 'all rows') break;
      if (end === 'awaits a row') yield sleep(awaitedRowMs);
      else {
        if (this.#killsInBatch > 0) {
          yield reach('compactBeforeCommitBatch');
          yield commit;
          yield reach('compactAfterCommitBatch');
        }
        yield sleep(sleepMs);
        // A compaction changes pages of the index all over the store, faster than a disk writes them.
        for (let ms = 0; backend.isBusy && ms < busyMsMax; ms += busyMs) yield sleep(busyMs);
      }
      if (end === 'awaits a row' || clock.mono() - this.#scanOpenedMs >= scanMsMax) this.#openScan();
    }
    this.#scan?.close();
    this.#scan = undefined;

    yield reach('compactBeforeSetFinishedCompact');
    backend.put('meta', finishedCompactKey, revisionKey(this.rev, 0));
    yield reach('compactAfterSetFinishedCompact');
    const hash = this.#hasher?.result();
    log.info('finished scheduled compaction', {
      'compact-revision': this.rev,
      took: formatDuration(clock.mono() - startedMs),
      'number-of-keys-compacted': kills,
      ...(hash === undefined ? {} : { hash: hash.hash }),
      ...databaseSize(backend),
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
    const onCorrupt = (error: CorruptError): void => {
      if (damaged(error) === true) throw new AwaitedRowError(error.message, { cause: error });
      // A row that no member has stays only while a reader sees it.
      this.#hasPassedDamage = true;
    };
    return (this.#scan = backend.scan(this.#main, this.rev + 1, { onCorrupt, pauses: true }));
  }

  /** Visits rows for one slice of time. */
  #slice(): SliceEnd {
    const { clock, paused } = this.#options;
    const start = clock.mono();
    try {
      return this.#visit(new SliceBudget(clock, start + (this.#isCleaning ? cleaningMs : sliceMs)));
    } catch (error) {
      if (error instanceof AwaitedRowError) return 'awaits a row';
      throw error;
    } finally {
      paused(clock.mono() - start);
    }
  }

  #visit(budget: SliceBudget): SliceEnd {
    while (this.#rows < this.#options.batchRows) {
      const end = this.#isCleaning ? this.#clean(budget) : this.#read(budget);
      if (end !== undefined) return end;
    }
    return 'batch full';
  }

  /** Reads a row. A hash needs to know at once whether it stays. */
  #read(budget: SliceBudget): SliceEnd | undefined {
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

  #take(row: Row): void {
    if (this.#hasher !== undefined) {
      this.#hasher.add(row, this.#keeps({ ...row, key: rowKeyText(row.value) }));
      this.#rows++;
    } else if (createsKey(row.value)) {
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

  #clean(budget: SliceBudget): SliceEnd | undefined {
    const row = this.#changed.first;
    if (row === undefined) {
      if (this.#hasReadAll) return this.#hasPassedDamage ? this.#sweepIndex(budget) : 'all rows';
      this.#isCleaning = false;
      return undefined;
    }
    this.#keeps(row);
    this.#changed.shift();
    this.#rows++;
    // Each key may need another page from the disk.
    return budget.isSpent() ? 'out of time' : undefined;
  }

  #sweepIndex(budget: SliceBudget): SliceEnd | undefined {
    this.#sweep ??= new IndexSweep(this.#options.backend, this.rev, (key, revision) => this.#kill(key, revision));
    if (!this.#sweep.step()) return 'all rows';
    this.#rows += sweptVersions * passedRowShare;
    return budget.isSpent() ? 'out of time' : undefined;
  }

  /**
   * Deletes a row unless it has to stay, and what is left of its key's earlier revisions: the version
   * before the scan, or the one that created the key. All are deleted in the same turn, so that a commit
   * contains all deletions. @returns whether the row stays
   */
  #keeps(row: ReadRow): boolean {
    const { backend } = this.#options;
    const key = fromLatin1(row.key);
    // A compaction with a hash has already met every older row that is intact.
    const mayHaveOlder = this.#hasher === undefined ? row.main > this.#singleUpTo : this.#hasPassedDamage;
    if (mayHaveOlder)
      // There are several only behind a damaged row, which the scan has passed over.
      for (let older = backend.visible(key, row.main - 1); older !== undefined; older = backend.visible(key, older.main - 1))
        this.#kill(key, older);
    const newest = row.tombstone ? undefined : backend.visible(key, this.rev);
    const keeps = row.tombstone ? row.main === this.rev : newest?.main === row.main && newest.sub === row.sub;
    if (!keeps) this.#kill(key, row);
    return keeps;
  }

  #kill(key: Uint8Array, revision: Revision): void {
    this.#options.backend.kill(key, revision);
    this.#killsInBatch++;
  }

  /**
   * Returns the next row, and the scan that it comes from. If the scan was closed because it had
   * been idle for too long, a new one continues.
   */
  #next(): { readonly scan: RowScan; readonly row: Row | undefined } {
    const scan = must(this.#scan, 'a compaction that works has a scan');
    try {
      return { scan, row: scan.next() };
    } catch (error) {
      if (!(error instanceof SnapshotExpiredError)) throw error;
      const anew = this.#openScan();
      return { scan: anew, row: anew.next() };
    }
  }
}
