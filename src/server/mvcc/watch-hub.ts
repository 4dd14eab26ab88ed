/**
 * Notifies watchers of writes.
 *
 * A synced watcher gets the events of a revision in the event-loop turn in which the revision is written. A watcher
 * that starts in the past, or whose receiver was too slow, reads the log in scans (passes) that many watchers share.
 * For each watcher, at most one delivery is buffered: the one that its receiver refused. Later events are read from the
 * log when the receiver has capacity again. So a receiver that never reads costs only a limited amount of memory, and
 * no CPU time.
 */
import type { Clock, Timer } from '../../base/clock.ts';
import { CooperativeScheduler, type CooperativeTask } from '../../base/slicing/cooperative-scheduler.ts';
import { StoreCorruptError } from '../../store/backend.ts';
import { SyncedWatcherNotifier } from './watch-notifier.ts';
import { UnsyncedWatcherCatchUp, type WatchHistorySource } from './catch-up.ts';
import { WatchDeliveryTimeBudget } from './delivery-budget.ts';
import type { MvccStats, WatchEvent } from './types.ts';
import { WatchMatcher } from './watch-matcher.ts';
import { type Watcher, type WatchDelivery, WatchStream } from './watcher.ts';
import type { WrittenKeyChange } from './write-txn.ts';
import { RowRepairPendingError } from './errors.ts';
import { watchDeliveryBytes } from './pending-events.ts';

/** Interval at which a refused delivery is retried if the receiver does not call `resume`, as in etcd. */
export const victimRetryMs = 10;

/**
 * Number of watchers that are moved between groups (such as synced and unsynced) before yielding, which takes about 0.2
 * ms.
 */
const watchersPerStep = 64;
/** Number of watchers that can be sorted without yielding, which takes about 3 ms. */
const sortedWatchersMax = 50_000;

/** Maximum number of unanswered progress requests per stream. A further request replaces the last one. */
export const pendingProgressRequestsMax = 16;

/** The progress requests of a stream that are not answered yet. */
interface ProgressRequests {
  /** The store's revision at each request, in order. */
  revs: number[];
  readonly answer: (rev: number) => void;
}

export interface WatchHubOptions {
  readonly clock: Clock;
  readonly store: WatchHistorySource;
  readonly stats: MvccStats;
  readonly bufferBytes: number;
}

export class WatchHub {
  readonly #clock: Clock;
  readonly #store: WatchHistorySource;
  readonly #stats: MvccStats;
  readonly #bufferBytes: number;
  readonly #synced = new WatchMatcher<Watcher>();
  readonly #catchUp: UnsyncedWatcherCatchUp;
  readonly #streams = new Set<WatchStream>();
  readonly #blocked = new Set<WatchStream>();
  /**
   * Streams that stay blocked although their receivers have capacity, because the time slice ran out before all
   * deliveries were made. They continue in the next event-loop turn.
   */
  readonly #postponed = new Set<WatchStream>();
  readonly #progressRequests = new Map<WatchStream, ProgressRequests>();
  readonly #notifier: SyncedWatcherNotifier;
  #retryTimer: Timer | undefined;
  #watchers = 0;
  #pendingEvents = 0;
  readonly #turns: CooperativeScheduler;
  #restores = 0;

  constructor(options: WatchHubOptions) {
    this.#clock = options.clock;
    this.#store = options.store;
    this.#stats = options.stats;
    this.#bufferBytes = options.bufferBytes;
    this.#turns = new CooperativeScheduler(options.clock);
    this.#notifier = new SyncedWatcherNotifier(this, this.#synced, options.clock);
    this.#catchUp = new UnsyncedWatcherCatchUp({ clock: options.clock, hub: this, store: options.store });
  }

  /** The store's revision. */
  get rev(): number {
    return this.#store.currentRev;
  }

  get streamCount(): number {
    return this.#streams.size;
  }

  get watcherCount(): number {
    return this.#watchers;
  }

  /** Number of watchers that are not synced. */
  get slowWatcherCount(): number {
    return this.#watchers - this.#synced.size;
  }

  /** Number of events buffered because their receivers were full. */
  get pendingEvents(): number {
    return this.#pendingEvents;
  }

  /** Whether any watcher needs to know of new writes. */
  get hasSynced(): boolean {
    return this.#synced.size > 0;
  }

  /**
   * Opens a stream. `deliver` returns false when the receiver is full. The delivery is then kept
   * (the watcher is a "victim" in etcd's words) and tried again after `stream.resume` or after 10
   * ms. The memory for each stream is limited; beyond that, events are read from the log again.
   */
  open(deliver: (d: WatchDelivery) => boolean): WatchStream {
    const stream = new WatchStream(this, deliver);
    this.#streams.add(stream);
    return stream;
  }

  /**
   * Call this when writing one revision takes several event-loop turns. Until the write ends, the hub tracks watchers
   * that become synced. They have missed some of the revision's events, so they later read it from the log.
   */
  hold(): void {
    this.#notifier.hold();
  }

  get isHeld(): boolean {
    return this.#notifier.isHeld;
  }

  /** Ends a `hold`. Call this instead of `notify` if the transaction wrote nothing after all. */
  releaseHold(): void {
    this.#notifier.releaseHold();
  }

  /** Buffers changes to watched keys from the revision that is being written, until `notify` delivers them. */
  gather(changes: readonly WrittenKeyChange[]): void {
    this.#notifier.gather(changes);
  }

  /**
   * Delivers one revision to the synced watchers. `changes` are those that were not passed to
   * `gather`.
   */
  notify(changes: readonly WrittenKeyChange[], rev: number): void {
    this.#notifier.notify(changes, rev);
  }

  /** Called by the notifier: delivers events to a watcher that was synced. */
  send(w: Watcher, events: readonly WatchEvent[], rev: number): void {
    // An earlier delivery may have made the receiver cancel this watcher.
    if (w.state !== 'synced') return;
    if (this.deliver(w, events, rev)) {
      w.nextRev = rev + 1;
      return;
    }
    this.#refused(w, events, rev);
  }

  #refused(w: Watcher, events: readonly WatchEvent[], rev: number): void {
    this.#synced.delete(w);
    w.nextRev = rev + 1;
    this.keep(w, { watcher: w, events, rev, compactRev: 0 });
  }

  /**
   * Passes events to the watcher's receiver.
   * @returns false if the receiver is full. The caller must then pass the delivery to `keep`, which buffers it for a
   * retry
   */
  deliver(w: Watcher, events: readonly WatchEvent[], rev: number): boolean {
    const { stream } = w;
    if (stream.blocked || !stream.deliver({ watcher: w, events, rev, compactRev: 0 })) return false;
    this.#stats.events += events.length;
    return true;
  }

  /**
   * The row of a key just before `modRev`; undefined if there was none, or if it is compacted or irreparably corrupt. A
   * compaction keeps the rows needed for undelivered events of synced watchers.
   * @throws RowRepairPendingError while the row is being fetched from another member
   */
  previous(key: Uint8Array, modRev: number): Uint8Array | undefined {
    const rev = modRev - 1;
    if (rev < this.#store.compactRev && modRev < this.#notifier.firstUndeliveredRev) return undefined;
    const { backend } = this.#store;
    const version = backend.visible(key, rev);
    if (version === undefined) return undefined;
    try {
      return backend.read(version);
    } catch (error) {
      if (!(error instanceof StoreCorruptError)) throw error;
      if (this.#store.reportCorruptRow(error, 'stream') === 'repairing')
        throw new RowRepairPendingError(error.message, { cause: error });
      return undefined;
    }
  }

  /**
   * Answers a progress request with at least the current revision, as etcd does. If the notifier still has undelivered
   * events for the stream, the response is sent after them. No response is sent unless all watchers of the stream have
   * reached that revision; the client then has to ask again.
   */
  requestStreamProgress(stream: WatchStream, answer: (rev: number) => void): void {
    const requests = this.#progressRequests.get(stream) ?? { revs: [], answer };
    if (requests.revs.length === pendingProgressRequestsMax) requests.revs.pop();
    requests.revs.push(this.rev);
    this.#progressRequests.set(stream, requests);
    this.#sendDueProgress(stream, requests);
  }

  /**
   * Called by the notifier after each round of deliveries. Answers the progress requests that were waiting for that
   * round.
   */
  *answerProgress(): CooperativeTask {
    if (this.#progressRequests.size === 0) return;
    // Iterate over a copy, so that new progress requests cannot delay the next round of deliveries.
    for (const stream of [...this.#progressRequests.keys()]) {
      const requests = this.#progressRequests.get(stream);
      if (requests !== undefined) this.#sendDueProgress(stream, requests);
      yield;
    }
  }

  #sendDueProgress(stream: WatchStream, requests: ProgressRequests): void {
    const isAnnouncing = this.owesEvents && this.#restores === 0;
    const isOwed = isAnnouncing && this.#notifier.mayHaveUndelivered(stream);
    // If none of the undelivered events is for this stream, mark its synced watchers as up to date.
    if (isAnnouncing && !isOwed)
      for (const w of stream.watchers.values()) if (w.synced) w.nextRev = Math.max(w.nextRev, this.rev + 1);
    const { progressRev } = stream;
    const waited = requests.revs.length;
    requests.revs = requests.revs.filter((rev) => rev > progressRev);
    // Keep unanswered progress requests only while the stream has undelivered events. Until they are delivered, a new
    // watcher may be ahead of the stream's other watchers, so there is no common revision to report.
    if (!isOwed || requests.revs.length === 0) this.#progressRequests.delete(stream);
    for (let due = waited - requests.revs.length; due > 0; due--) requests.answer(progressRev);
  }

  /** Adds a watcher to the synced or the unsynced group, depending on its next revision. */
  enter(w: Watcher): void {
    if (w.state === 'closed') this.#watchers++;
    if (w.nextRev > this.rev) {
      w.state = 'synced';
      this.#synced.add(w);
      this.#notifier.joined(w);
    } else if (w.stream.blocked) {
      w.state = 'parked';
      w.stream.parked.add(w);
    } else {
      w.state = 'unsynced';
      this.#catchUp.add(w);
    }
  }

  /** Cancels a watcher whose next revision is compacted, and notifies its receiver of the reason. */
  endCompacted(w: Watcher, compactRev = this.#store.compactRev): void {
    const d: WatchDelivery = { watcher: w, events: [], rev: this.rev, compactRev };
    if (!w.stream.blocked && w.stream.deliver(d)) this.#removeCompacted(w);
    else this.keep(w, d);
  }

  #removeCompacted(w: Watcher): void {
    w.stream.compacted.add(w.id);
    this.remove(w);
  }

  /**
   * Buffers events that the receiver refused, for a retry. The caller has already removed the watcher from the synced
   * or unsynced group, and advanced its next revision past these events. If the stream's buffer is full, the events are
   * dropped, and the watcher reads them from the log again.
   *
   * @param bytes  the memory that buffering the events takes
   */
  keep(w: Watcher, d: WatchDelivery, bytes = watchDeliveryBytes(d.events)): void {
    if (w.state === 'closed') return;
    const { stream } = w;
    if (!stream.blocked) {
      stream.blocked = true;
      this.#blocked.add(stream);
      this.#retryTimer ??= this.#clock.after(victimRetryMs, this.#retryAll);
    }
    const first = d.events[0];
    // Always buffer one delivery, however large: retrying it shows when the receiver has capacity again.
    if (first !== undefined && stream.victims.size > 0 && stream.keptBytes + bytes > this.#bufferBytes) {
      w.nextRev = first.modRev;
      w.state = 'parked';
      stream.parked.add(w);
      return;
    }
    w.state = 'victim';
    w.kept = d;
    w.keptBytes = bytes;
    stream.keptBytes += bytes;
    stream.victims.add(w);
    this.#pendingEvents += d.events.length;
  }

  readonly #retryAll = (): void => {
    this.#retryTimer = undefined;
    const budget = new WatchDeliveryTimeBudget(this.#clock);
    for (const stream of [...this.#blocked]) {
      if (budget.isSpent) break;
      this.retry(stream, budget);
    }
    if (this.#blocked.size > 0) this.#retryTimer = this.#clock.after(victimRetryMs, this.#retryAll);
  };

  #postpone(stream: WatchStream): void {
    if (this.#postponed.size === 0) this.#clock.defer(this.#continue);
    this.#postponed.add(stream);
  }

  readonly #continue = (): void => {
    const streams = [...this.#postponed];
    this.#postponed.clear();
    const budget = new WatchDeliveryTimeBudget(this.#clock);
    for (const stream of streams) {
      if (budget.isSpent) this.#postpone(stream);
      else this.retry(stream, budget);
    }
  };

  /** Delivers a stream's buffered events until its receiver is full again, or the time budget is spent. */
  retry(stream: WatchStream, budget = new WatchDeliveryTimeBudget(this.#clock)): void {
    if (!stream.blocked) return;
    for (const w of stream.victims) {
      const { kept } = w;
      if (kept === undefined) continue;
      if (budget.isSpent) return this.#postpone(stream);
      if (!stream.deliver(kept)) return;
      budget.spend(kept.events.length);
      this.#stats.events += kept.events.length;
      // The receiver may have cancelled this watcher during the delivery.
      if (w.kept !== kept) continue;
      this.#dropBuffered(w);
      if (kept.compactRev !== 0) this.#removeCompacted(w);
      else this.#regroup(w);
    }
    this.#unblock(stream);
  }

  /**
   * Handles a watcher whose refused delivery has now succeeded. It becomes synced if it has all events. Otherwise it
   * waits (state `parked`) until its stream is unblocked, and then catches up.
   */
  #regroup(w: Watcher): void {
    if (w.nextRev > this.rev) {
      w.state = 'synced';
      this.#synced.add(w);
      this.#notifier.joined(w);
    } else {
      w.state = 'parked';
      w.stream.parked.add(w);
    }
  }

  #unblock(stream: WatchStream): void {
    stream.blocked = false;
    this.#blocked.delete(stream);
    this.#postponed.delete(stream);
    if (stream.parked.size > 0) this.#turns.run(this.#enterParked(stream));
  }

  /**
   * Lets the watchers that waited for a blocked stream (parked watchers) catch up. If the stream blocks again
   * meanwhile, the remaining ones stay parked.
   */
  *#enterParked(stream: WatchStream): CooperativeTask {
    let entered = 0;
    // Passes take the watchers that entered last, so those that are furthest behind enter last.
    const { parked } = stream;
    const isSorted = stream.isUniform && parked.size <= sortedWatchersMax;
    for (const w of isSorted ? [...parked].sort((a, b) => b.nextRev - a.nextRev) : parked) {
      if (stream.blocked) return;
      if (parked.delete(w)) this.enter(w);
      if (++entered % watchersPerStep === 0) yield;
    }
  }

  #dropBuffered(w: Watcher): void {
    if (w.kept === undefined) return;
    this.#pendingEvents -= w.kept.events.length;
    w.stream.keptBytes -= w.keptBytes;
    w.stream.victims.delete(w);
    w.kept = undefined;
    w.keptBytes = 0;
  }

  /** Removes a watcher permanently. */
  remove(w: Watcher): void {
    const { state, stream } = w;
    if (state === 'closed') return;
    if (state === 'synced') this.#synced.delete(w);
    else if (state === 'unsynced') this.#catchUp.remove(w);
    else if (state === 'parked') stream.parked.delete(w);
    else this.#dropBuffered(w);
    w.state = 'closed';
    stream.watchers.delete(w.id);
    this.#watchers--;
    // The last watcher with a refused delivery (victim) was removed, so no retry would ever unblock the stream. Unblock
    // it now.
    if (stream.blocked && stream.victims.size === 0 && state === 'victim') this.#unblock(stream);
  }

  /** Stops tracking a stream that has been closed. Called by `WatchStream.close`. */
  closed(stream: WatchStream): void {
    this.#streams.delete(stream);
    this.#progressRequests.delete(stream);
    this.#blocked.delete(stream);
    this.#postponed.delete(stream);
    this.#turns.run(this.#removeAll(stream));
  }

  *#removeAll(stream: WatchStream): CooperativeTask {
    let removed = 0;
    for (const w of stream.watchers.values()) {
      this.remove(w);
      if (++removed % watchersPerStep === 0) yield;
    }
  }

  /**
   * Call this after a snapshot replaced the store; `oldRev` is the revision before that. Synced watchers have all
   * events up to `oldRev`; the others keep their next revision.
   */
  restore(oldRev: number, done: () => void): void {
    this.#catchUp.restart();
    this.#restores++;
    this.#turns.run(this.#regroupAll(oldRev, done));
  }

  /**
   * Moves each synced watcher to the unsynced group if the new store has revisions that it has not seen. With many
   * watchers this takes several event-loop turns, during which nothing may be written.
   */
  *#regroupAll(oldRev: number, done: () => void): CooperativeTask {
    let checked = 0;
    for (const stream of this.#streams) {
      for (const w of stream.watchers.values()) {
        if (++checked % watchersPerStep === 0) yield;
        if (w.state !== 'synced') continue;
        this.#synced.delete(w);
        w.nextRev = Math.max(w.nextRev, oldRev + 1);
        this.enter(w);
      }
    }
    this.#restores--;
    done();
  }

  /**
   * Whether some synced watchers have not received all events yet: after a write with very many watchers, or while a
   * snapshot replaces the store.
   */
  get owesEvents(): boolean {
    return this.#notifier.firstUndeliveredRev !== Infinity || this.#restores > 0;
  }

  /** The revision up to which all synced watchers have received their events; 0 while a snapshot replaces the store. */
  get notifiedRev(): number {
    return this.#restores > 0 ? 0 : Math.min(this.rev, this.#notifier.firstUndeliveredRev - 1);
  }

  /**
   * Whether applying raft entries must pause, because watchers are too far behind or a snapshot is replacing the store.
   */
  get mustWait(): boolean {
    return this.#notifier.isFull || this.#restores > 0;
  }

  close(): void {
    this.#retryTimer?.cancel();
    this.#retryTimer = undefined;
    this.#catchUp.close();
    for (const stream of [...this.#streams]) stream.close();
    this.#turns.close();
    this.#notifier.close();
  }
}
