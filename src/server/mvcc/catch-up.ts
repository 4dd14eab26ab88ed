/**
 * Lets unsynced watchers catch up from the revision log.
 *
 * A pass is one scan shared by several watchers: from the oldest revision that one of them needs to the revision that
 * was current when the pass began. It runs in time slices, interleaved with writes. At its end a watcher becomes synced
 * if nothing was written meanwhile; otherwise it waits for the next pass, which is short. Watchers whose revisions are
 * far apart do not share a pass, so that a watcher that reads the whole history does not delay one that is only a
 * second behind. The owners of the watchers, which are connections, take turns at starting passes.
 *
 * While a short pass runs, other watchers wait for its end, and then share the next one. If each stream started its own
 * pass, a busy member would read every revision once per stream, and its watchers would fall further and further behind.
 *
 * History, the revisions from before a watcher's creation, is delivered in large batches, as in etcd. Later revisions are
 * delivered as a synced watcher would get them: in small batches, whose revision is below all undelivered events.
 */
import type { Clock } from '../../base/clock.ts';
import { bytesToLatin1 } from '../../base/bytes.ts';
import { TimeSlice } from '../../base/slicing/time-slices.ts';
import type { RevisionRow, RowScan, Backend, StoreCorruptError } from '../../store/backend.ts';
import { readKeyValueFields } from '../../store/revlog/format.ts';
import { SnapshotExpiredError } from '../../store/revlog/recovery/log-scan.ts';
import { encodeDeleteEvent, readRowKey, readRowKeyAsLatin1 } from './key-value.ts';
import type { WatchEvent } from './types.ts';
import { watcherBucketRevisions, UnsyncedWatcherQueue } from './unsynced-watcher-queue.ts';
import { WatchMatcher } from './watch-matcher.ts';
import type { Watcher, WatchDelivery, WatchStream } from './watcher.ts';
import { RowRepairPendingError, rowRepairRetryMs, type ReportCorruptRow } from './errors.ts';
import { watchDeliveryBytes, watchDeliveryBytesMax, watchEventBytes } from './pending-events.ts';

/**
 * Maximum number of unsynced watchers that share one catch-up pass (a scan of the history). It limits the number of
 * deliveries in the event-loop turn that ends the pass.
 */
export const catchUpWatchersPerPassMax = 512;
/**
 * Maximum number of concurrent catch-up passes (scans of the history): three for the watchers that are least behind,
 * one for those furthest behind. As many again are reserved for owners that have no pass yet.
 */
export const catchUpPassesMax = 4;
/** Maximum number of distinct revisions in one delivery, as in etcd. */
export const watchBatchRevisionsMax = 1000;
/**
 * Maximum number of bytes of history buffered for one watcher; they are delivered at the next revision boundary. Without
 * this limit, a pass over large values could exhaust memory. etcd has no such limit, and some clients expect all missed
 * events in one response, so the limit is higher than a typical watcher's backlog.
 */
export const watchBatchBytesMax = 16 << 20;
/**
 * Maximum number of bytes buffered for all watchers of one catch-up pass. Beyond it, all buffered events are delivered
 * at the next revision boundary.
 */
export const catchUpPassBytesMax = 32 << 20;
/** A pass over at most this many revisions is short. */
const shortPassRevisionsMax = 2 * watcherBucketRevisions;
/** Maximum number of event-loop turns for which a short pass delays the start of others. Its revisions may be large. */
const shortPassTurnsMax = 16;
/** A watcher that is hardly behind waits for at most this many revisions of another owner's, which may be large. */
const foreignRevisionsMax = 16;
/** The memory that an event takes in a further batch. */
const pointerBytes = 8;

/** The parts of `WatchHub` that are used to let unsynced watchers catch up. */
export interface CatchUpHub {
  readonly rev: number;
  enter(w: Watcher): void;
  deliver(w: Watcher, events: readonly WatchEvent[], rev: number): boolean;
  keep(w: Watcher, d: WatchDelivery, bytes?: number): void;
  endCompacted(w: Watcher, compactRev?: number): void;
  previous(key: Uint8Array, modRev: number): Uint8Array | undefined;
}

export class UnsyncedWatcherCatchUp {
  readonly #clock: Clock;
  readonly #hub: CatchUpHub;
  readonly #store: WatchHistorySource;
  /** The waiting watchers by owner, in the order of the owners' turns. No queue is empty. */
  readonly #waiting = new Map<unknown, UnsyncedWatcherQueue>();
  #passes: WatcherCatchUpPass[] = [];
  #scheduled = false;
  #closed = false;
  /** True after a catch-up pass hit a corrupt row, which is being fetched from another member. */
  #awaitsRow = false;

  constructor(options: { clock: Clock; hub: CatchUpHub; store: WatchHistorySource }) {
    this.#clock = options.clock;
    this.#hub = options.hub;
    this.#store = options.store;
  }

  /** Adds an unsynced watcher whose stream is not blocked. It gets its first events in a later event-loop turn. */
  add(w: Watcher): void {
    this.#enqueue(w);
    this.#schedule();
  }

  #enqueue(w: Watcher): void {
    const queue = this.#waiting.get(w.stream.owner) ?? new UnsyncedWatcherQueue();
    if (queue.size === 0) this.#waiting.set(w.stream.owner, queue);
    queue.add(w);
  }

  remove(w: Watcher): void {
    if (w.pass !== undefined) return w.pass.leave(w);
    const queue = this.#waiting.get(w.stream.owner);
    queue?.delete(w);
    if (queue?.size === 0) this.#waiting.delete(w.stream.owner);
  }

  /**
   * Aborts all catch-up passes after a snapshot replaced the store. New passes resume each watcher at its next
   * revision.
   */
  restart(): void {
    const passes = this.#passes;
    this.#passes = [];
    for (const pass of passes) for (const w of pass.abandon()) this.#enqueue(w);
    if (this.#waiting.size > 0) this.#schedule();
  }

  /** Stops all passes permanently. */
  close(): void {
    this.#closed = true;
    this.restart();
  }

  #schedule(): void {
    if (this.#scheduled || this.#closed) return;
    this.#scheduled = true;
    if (this.#awaitsRow) this.#clock.after(rowRepairRetryMs, this.#run);
    else this.#clock.defer(this.#run);
    this.#awaitsRow = false;
  }

  readonly #run = (): void => {
    this.#scheduled = false;
    if (this.#closed) return;
    const budget = new TimeSlice(this.#clock);
    for (const pass of this.#passes) pass.exclusiveTurns--;
    do {
      this.#beginPasses();
      // Take the catch-up scans in round-robin order: run the first for one time slice, then move it to the end.
      const pass = this.#passes.shift();
      if (pass === undefined) break;
      if (!this.#work(pass, budget)) this.#passes.push(pass);
    } while (!this.#awaitsRow && !budget.isOver());
    if (this.#passes.length > 0 || this.#waiting.size > 0) this.#schedule();
  };

  /**
   * Runs one time slice of a pass. @returns true when the pass is over. A pass also ends when it hits a corrupt row
   * that is being fetched, or when its scan was closed for being idle too long; its watchers then wait for another pass
   */
  #work(pass: WatcherCatchUpPass, budget: TimeSlice): boolean {
    try {
      return pass.slice(budget);
    } catch (error) {
      this.#awaitsRow = error instanceof RowRepairPendingError;
      if (!this.#awaitsRow && !(error instanceof SnapshotExpiredError)) throw error;
      for (const w of pass.abandon()) this.#enqueue(w);
      return true;
    }
  }

  #beginPasses(): void {
    // A scan of a few revisions costs too little to be worth waiting for a shared one.
    const isExclusive = this.#passes.some((pass) => pass.exclusiveTurns > 0);
    const fromRevMin = isExclusive ? this.#store.currentRev - foreignRevisionsMax : -Infinity;
    for (const [owner, queue] of this.#waiting) {
      if (this.#passes.length >= 2 * catchUpPassesMax) return;
      if ((queue.peek('newest')?.nextRev ?? 0) < fromRevMin) continue;
      const running = this.#passes.filter((pass) => pass.owner === owner).length;
      if (running > 0 && this.#passes.length >= catchUpPassesMax) continue;
      const members = this.#takeNextGroup(queue, running === catchUpPassesMax - 1 ? 'oldest' : 'newest');
      // Move the owner to the end, where this loop reaches it again.
      if (queue.size > 0 && this.#waiting.delete(owner)) this.#waiting.set(owner, queue);
      // None of the watchers just taken from the queue needs a scan. Check the rest in the next event-loop turn.
      if (members.length === 0) return;
      const pass = new WatcherCatchUpPass({ hub: this.#hub, store: this.#store, members });
      // A series of such scans must not prolong the others' wait.
      if (isExclusive) pass.exclusiveTurns = 0;
      this.#passes.push(pass);
    }
  }

  /**
   * Dequeues the watchers for the next catch-up scan: those of one owner that need the oldest revisions, or the newest,
   * and those of other owners that are about as far behind. A watcher that cannot read now is returned to the hub
   * instead: its revision is compacted or in the future, or its stream is blocked.
   */
  #takeNextGroup(first: UnsyncedWatcherQueue, end: 'oldest' | 'newest'): Watcher[] {
    const { currentRev, compactRev } = this.#store;
    const intactRev = this.#store.firstIntactRev?.() ?? 0;
    const members: Watcher[] = [];
    const others = this.#waiting.values();
    /** The oldest revision at which a scan may start without delaying this watcher much. */
    const reachOf = (w: Watcher, min: number): number => w.nextRev - Math.max(min, currentRev - w.nextRev);
    const fits = (w: Watcher, head = members[0] ?? w): boolean =>
      w.stream.owner === head.stream.owner
        ? w.nextRev >= reachOf(head, watcherBucketRevisions)
        : w.nextRev >= reachOf(head, foreignRevisionsMax) && head.nextRev >= reachOf(w, foreignRevisionsMax);
    let queue: UnsyncedWatcherQueue | undefined = first;
    for (let checked = 0; queue !== undefined && checked < catchUpWatchersPerPassMax; checked++) {
      const w = queue.peek(end);
      const ahead = w !== undefined && (w.nextRev > currentRev || w.stream.blocked);
      if (w === undefined || (!ahead && w.nextRev >= compactRev && !fits(w))) {
        queue = others.next().value;
        continue;
      }
      this.remove(w);
      if (ahead) this.#hub.enter(w);
      else if (w.nextRev < Math.max(compactRev, intactRev)) this.#hub.endCompacted(w, Math.max(compactRev, intactRev));
      else members.push(w);
    }
    return members;
  }
}

export class WatcherCatchUpPass {
  /** The owner whose turn started this pass. */
  readonly owner: unknown;
  /** The number of event-loop turns for which no further pass starts while this one runs. */
  exclusiveTurns: number;
  readonly #hub: CatchUpHub;
  readonly #matcher = new WatchMatcher<Watcher>();
  readonly #members: Set<Watcher>;
  readonly #found: Watcher[] = [];
  readonly #scan: RowScan;
  /** The first revision that this scan does not cover. */
  readonly #end: number;
  #bytes = 0;
  #main = 0;
  #rowsInSlice = 0;
  /** The latest watcher of each stream whose batch was refused. */
  readonly #refused = new Map<WatchStream, Watcher>();

  constructor(options: { hub: CatchUpHub; store: WatchHistorySource; members: readonly Watcher[] }) {
    this.#hub = options.hub;
    this.owner = options.members[0]?.stream.owner;
    // If a uniform stream cannot take all batches, those of the watchers that are furthest behind come first.
    const rankOf = (w: Watcher): number => (w.stream.isUniform ? w.nextRev : 0);
    this.#members = new Set(options.members.toSorted((a, b) => rankOf(a) - rankOf(b)));
    this.#end = options.store.currentRev + 1;
    let from = this.#end;
    for (const w of this.#members) {
      w.pass = this;
      this.#matcher.add(w);
      from = Math.min(from, w.nextRev);
    }
    this.exclusiveTurns = this.#end - from <= shortPassRevisionsMax ? shortPassTurnsMax : 0;
    this.#scan = options.store.backend.scan(Math.max(from, 0), this.#end, {
      onCorrupt: (error) => this.#onCorrupt(error, options.store.reportCorruptRow(error, 'stream') === 'repairing'),
      pauses: true,
    });
  }

  /**
   * Ends the watchers that would miss the event of a corrupt row as compacted, which makes their clients read their keys
   * again. Watchers of other keys continue.
   * @throws RowRepairPendingError if they should wait for the row instead
   */
  #onCorrupt(error: StoreCorruptError, isPending: boolean): void {
    const { key, revision } = error.isUnexamined ? {} : error;
    const main = revision?.main ?? this.#end - 1;
    const found = key === undefined ? [...this.#members] : [];
    if (key !== undefined) this.#matcher.find(bytesToLatin1(key), found);
    const affected = found.filter((w) => w.nextRev <= main);
    if (affected.length > 0 && isPending) throw new RowRepairPendingError(error.message, { cause: error });
    for (const w of affected) {
      if (w.pass !== this) continue;
      this.#bytes -= w.batchBytes;
      this.leave(w);
      this.#hub.endCompacted(w, main + 1);
    }
  }

  /**
   * Runs the scan for one time slice. @returns true when the scan is finished and its watchers have been
   * returned to the hub
   */
  slice(budget: TimeSlice): boolean {
    const [first] = this.#members;
    this.#rowsInSlice = 0;
    const isFinished = this.#scanSlice(budget);
    first?.stream.onScanned?.(this.#rowsInSlice);
    return isFinished;
  }

  #scanSlice(budget: TimeSlice): boolean {
    while (this.#members.size > 0) {
      const row = this.#scan.next();
      if (row === undefined && this.#scan.isPaused === true) {
        if (budget.spend(undefined)) return false;
        continue;
      }
      if (row === undefined) break;
      if (row.main !== this.#main) {
        if (this.#bytes >= catchUpPassBytesMax) this.#flushAll(row.main);
        this.#main = row.main;
      }
      this.#rowsInSlice++;
      this.#match(row);
      if (budget.spend(row.value.length)) return false;
    }
    this.#scan.close();
    this.#flushAll(this.#end);
    for (const w of this.#members) {
      this.#forget(w);
      this.#hub.enter(w);
    }
    return true;
  }

  /** Removes a watcher that was cancelled. */
  leave(w: Watcher): void {
    this.#forget(w);
    this.#members.delete(w);
  }

  /** Ends this catch-up scan early. @returns its watchers, each of which can resume after its last delivered event */
  abandon(): Watcher[] {
    this.#scan.close();
    const members = [...this.#members];
    for (const w of members) this.leave(w);
    return members;
  }

  #match(row: RevisionRow): void {
    const found = this.#found;
    this.#matcher.find(readRowKeyAsLatin1(row.value), found);
    if (found.length === 0) return;
    let plain: WatchEvent | undefined;
    let withPrevious: WatchEvent | undefined;
    for (const w of found) {
      if (row.main < w.nextRev || !w.wants(row.tombstone)) continue;
      if (
        w.batch !== undefined &&
        w.batchLastRev !== row.main &&
        (w.batchRevs >= watchBatchRevisionsMax || w.batchBytes >= watchBatchBytesMax)
      ) {
        if (!this.#flush(w, row.main)) continue;
      }
      const event = w.prevKv ? (withPrevious ??= this.#event(row, true)) : (plain ??= this.#event(row, false));
      const bytes = watchEventBytes(event);
      const isFull = row.main > w.createdRev && w.batchBytes + bytes > watchDeliveryBytesMax;
      if (isFull && !this.#flushBefore(w, row.main)) continue;
      w.batchBytes += bytes;
      this.#bytes += bytes;
      if (w.batch === undefined) w.batch = [event];
      else w.batch.push(event);
      if (w.batchLastRev !== row.main) {
        w.batchLastRev = row.main;
        w.batchRevs++;
      }
    }
  }

  #event(row: RevisionRow, prevKv: boolean): WatchEvent {
    const key = readRowKey(row.value);
    const modRev = row.main;
    if (row.tombstone) {
      return {
        type: 'delete',
        kv: encodeDeleteEvent(key, modRev),
        modRev,
        prevKv: prevKv ? this.#hub.previous(key, modRev) : undefined,
      };
    }
    const hasPrevious = prevKv && readKeyValueFields(row.value).createRevision !== modRev;
    return { type: 'put', kv: row.value, modRev, prevKv: hasPrevious ? this.#hub.previous(key, modRev) : undefined };
  }

  /** Delivers each watcher's buffered events. `next` is the first revision that the scan has not covered yet. */
  #flushAll(next: number): void {
    for (const w of this.#members) this.#flush(w, next);
    this.#bytes = 0;
  }

  /** Like `flush`, but the events of `rev`, which is being scanned, stay buffered. */
  #flushBefore(w: Watcher, rev: number): boolean {
    const { batch } = w;
    if (batch === undefined || batch[0]?.modRev === rev) return true;
    const begun = batch.splice(batch.findLastIndex(({ modRev }) => modRev < rev) + 1);
    const begunBytes = watchDeliveryBytes(begun);
    w.batchBytes -= begunBytes;
    if (!this.#flush(w, rev)) return false;
    // The caller adds the next event of this revision.
    w.batch = begun;
    w.batchBytes = begunBytes;
    return true;
  }

  /** Delivers a watcher's buffered events. @returns false if the watcher no longer takes part in this scan */
  #flush(w: Watcher, next: number): boolean {
    const { batch } = w;
    const bytes = w.batchBytes;
    w.batch = undefined;
    w.batchBytes = 0;
    w.batchRevs = 0;
    w.batchLastRev = 0;
    w.nextRev = Math.max(w.nextRev, next);
    if (batch === undefined) return true;
    this.#bytes -= bytes;
    // Clients such as npm's etcd3 resume after this revision. It must not be below the one that confirmed the watcher.
    const rev = Math.max(next - 1, w.createdRev);
    const taken = this.#hub.deliver(w, batch, rev);
    // The receiver may have cancelled the watcher.
    if (w.pass !== this) return false;
    if (taken) return true;
    this.leave(w);
    // History counts in full, or many copies of it would be sent before the stream's live events.
    const mayShare = w.stream.isUniform && (batch[0] as WatchEvent).modRev > w.createdRev;
    const isShared = mayShare && endsWith(this.#refused.get(w.stream)?.kept?.events ?? [], batch);
    this.#hub.keep(
      w,
      { watcher: w, events: batch, rev, compactRev: 0 },
      isShared ? batch.length * pointerBytes : bytes,
    );
    this.#refused.set(w.stream, w);
    return false;
  }

  #forget(w: Watcher): void {
    this.#matcher.delete(w);
    w.pass = undefined;
    w.batch = undefined;
    w.batchBytes = 0;
    w.batchRevs = 0;
    w.batchLastRev = 0;
  }
}

/** Whether `events` are the same objects as the last ones of `kept`. */
function endsWith(kept: readonly WatchEvent[], events: readonly WatchEvent[]): boolean {
  const offset = kept.length - events.length;
  return offset >= 0 && events.every((event, i) => event === kept[offset + i]);
}

/** The parts of the store that `WatchHub` uses. */
export interface WatchHistorySource {
  readonly backend: Backend;
  readonly currentRev: number;
  readonly compactRev: number;
  readonly reportCorruptRow: ReportCorruptRow;
  /** See `MvccStoreOptions.firstIntactRev`. */
  readonly firstIntactRev?: (() => number) | undefined;
}
