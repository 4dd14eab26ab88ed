/**
 * Notifies synced watchers of each revision as it is written.
 *
 * Notifying very many watchers of one key takes several event-loop turns. Revisions that are written meanwhile are
 * queued, and then sent together in the next round: each watcher gets one delivery with the events of all of them.
 * Before that round the notifier pauses, so that notifying takes at most a quarter of the time and other calls are
 * served. So neither writers nor watchers fall behind, however many watchers a key has.
 */
import { bytesToLatin1 } from '../../base/bytes.ts';
import type { Clock, Timer } from '../../base/clock.ts';
import { CooperativeScheduler, type CooperativeTask } from '../../base/slicing/cooperative-scheduler.ts';
import { SharedWatchEvents } from './change-events.ts';
import { EventRate } from './event-rate.ts';
import type { WatchEvent } from './types.ts';
import type { WatchMatcher } from './watch-matcher.ts';
import type { Watcher, WatchStream } from './watcher.ts';
import type { WrittenKeyChange } from './write-txn.ts';
import { RowRepairPendingError } from './errors.ts';

/** Number of watchers matched or notified between clock checks; they take about 0.1 ms. */
const watchersPerStep = 64;
/** Number of delivered events between clock checks. */
const eventsPerStep = 1000;
/**
 * Limits for the changes that are queued while watchers are notified of earlier ones. Beyond these limits, writes must
 * wait.
 */
export const pendingWatchChangesMax = 1000;
export const pendingWatchBytesMax = 1 << 20;

/**
 * After a round of deliveries that took longer than this, the notifier pauses for three times the round's duration, up
 * to `watchNotifierPauseMsMax`. It does not pause while writers are waiting for it.
 */
const longRoundMs = 5;
export const watchNotifierPauseMsMax = 100;
/** During a storm, the pause after a round for more than `watchersPerStep` watchers. Events then share messages. */
const stormPauseMs = 10;

/** Maximum number of (change, watcher) pairs that `mayHaveUndelivered` compares; they take about 0.2 ms. */
const comparedPairsMax = 2500;

interface Revision {
  readonly changes: readonly WrittenKeyChange[];
  readonly rev: number;
}

const noRevisions: readonly Revision[] = [];

/** Delivers to a watcher the new events that match it. Returns the number of events. */
type NotifyWatcher = (w: Watcher) => number;

/** What the notifier needs from `WatchHub`. */
export interface NotifierHub {
  answerProgress(): CooperativeTask;
  enter(w: Watcher): void;
  previous(key: Uint8Array, modRev: number): Uint8Array | undefined;
  send(w: Watcher, events: readonly WatchEvent[], rev: number): void;
}

export class SyncedWatcherNotifier {
  readonly #hub: NotifierHub;
  readonly #synced: WatchMatcher<Watcher>;
  readonly #clock: Clock;
  readonly #turns: CooperativeScheduler;
  readonly #found: Watcher[] = [];
  /** Changes of the revision that is being written. */
  #gathered: WrittenKeyChange[] = [];
  /**
   * Watchers that became synced while a revision was being written over several event-loop turns; undefined if no such
   * write is in progress.
   */
  #joined: Watcher[] | undefined;
  #pending: Revision[] = [];
  #pendingChanges = 0;
  #pendingBytes = 0;
  #work: CooperativeTask | undefined;
  /** The revisions that are being delivered in the current round. */
  #notifying: readonly Revision[] = noRevisions;
  #pause: Timer | undefined;
  readonly #rate = new EventRate();
  /** Whether the latest round had more than `watchersPerStep` watchers. */
  #isWide = false;
  /** The events that `#rate` has not counted yet. */
  #roundEvents = 0;

  constructor(hub: NotifierHub, synced: WatchMatcher<Watcher>, clock: Clock) {
    this.#hub = hub;
    this.#synced = synced;
    this.#clock = clock;
    this.#turns = new CooperativeScheduler(clock);
  }

  /** The first revision that has not been delivered to all synced watchers yet; Infinity if there is none. */
  get firstUndeliveredRev(): number {
    return (this.#notifying[0] ?? this.#pending[0])?.rev ?? Infinity;
  }

  /** Whether a watcher of the stream has an undelivered event. Also true if the check would take too long. */
  mayHaveUndelivered({ watchers }: WatchStream): boolean {
    let compared = 0;
    for (const { changes, rev } of [...this.#notifying, ...this.#pending])
      for (const change of changes) {
        compared += Math.max(watchers.size, 1);
        if (compared > comparedPairsMax) return true;
        const key = bytesToLatin1(change.key);
        for (const w of watchers.values()) if (rev >= w.nextRev && covers(w, key)) return true;
      }
    return false;
  }

  /** Whether so many changes are queued that writes must wait. */
  get isFull(): boolean {
    return this.#pendingChanges >= pendingWatchChangesMax || this.#pendingBytes >= pendingWatchBytesMax;
  }

  get isHeld(): boolean {
    return this.#joined !== undefined;
  }

  hold(): void {
    this.#joined ??= [];
  }

  releaseHold(): void {
    this.#joined = undefined;
    this.#gathered = [];
  }

  /**
   * Remembers a watcher that became synced while a revision is being written, since it has missed some of that
   * revision's events.
   */
  joined(w: Watcher): void {
    this.#joined?.push(w);
  }

  gather(changes: readonly WrittenKeyChange[]): void {
    for (const change of changes) if (this.#synced.has(bytesToLatin1(change.key))) this.#gathered.push(change);
  }

  notify(changes: readonly WrittenKeyChange[], rev: number): void {
    const gathered = this.#gathered;
    this.#gathered = [];
    if (this.#joined !== undefined) this.#markUnsynced(this.#joined, rev);
    const only = changes[0];
    if (
      this.#work === undefined &&
      this.#pause === undefined &&
      changes.length === 1 &&
      gathered.length === 0 &&
      only !== undefined
    ) {
      this.#notifySingleChange(only, rev);
      return;
    }
    this.gather(changes);
    const all = this.#gathered;
    this.#gathered = [];
    this.#add(gathered.length === 0 ? all : [...gathered, ...all], rev);
  }

  /**
   * Marks the watchers that became synced in the middle of writing `rev` as unsynced, so that they read that revision
   * from the log.
   */
  #markUnsynced(joined: readonly Watcher[], rev: number): void {
    this.#joined = undefined;
    for (const w of joined) {
      if (w.state !== 'synced' || w.nextRev > rev) continue;
      this.#synced.delete(w);
      this.#hub.enter(w);
    }
  }

  /**
   * Whether the watcher needs a previous value whose corrupt row is being fetched from another member. If so, the
   * watcher becomes unsynced, and waits for the row while catching up from `fromRev`, its first undelivered revision.
   */
  #awaitsPrevious(w: Watcher, events: SharedWatchEvents, fromRev: number): boolean {
    if (!w.prevKv) return false;
    try {
      events.list(true);
      return false;
    } catch (error) {
      if (!(error instanceof RowRepairPendingError)) throw error;
    }
    if (w.state !== 'synced') return true;
    w.news = undefined;
    w.nextRev = Math.max(w.nextRev, fromRev);
    this.#synced.delete(w);
    this.#hub.enter(w);
    return true;
  }

  /** Notifies watchers of a single change. Watchers with the same options share one list of events. */
  #notifySingleChange(change: WrittenKeyChange, rev: number): void {
    const found = this.#found;
    this.#synced.find(bytesToLatin1(change.key), found);
    if (found.length === 0) return;
    const events = new SharedWatchEvents(this.#hub, change, rev);
    const notify: NotifyWatcher = (w) => {
      if (rev < w.nextRev || !w.wants(change.tombstone)) return 0;
      if (this.#awaitsPrevious(w, events, rev)) return 0;
      this.#hub.send(w, events.list(w.prevKv), rev);
      return 1;
    };
    if (found.length > watchersPerStep) {
      this.#notifying = [{ changes: [change], rev }];
      this.#begin(this.#notifyWatchers(found.slice(), notify));
    } else for (const w of found) notify(w);
  }

  #add(changes: readonly WrittenKeyChange[], rev: number): void {
    if (changes.length === 0) return;
    const wasFull = this.isFull;
    this.#pending.push({ changes, rev });
    this.#pendingChanges += changes.length;
    for (const { key, kv } of changes) this.#pendingBytes += key.length + kv.length;
    // If the queue was already full, the caller has ignored the backpressure, as during shutdown: deliver everything
    // synchronously. The revision is queued first because the store already has it, so progress responses must see it
    // as undelivered.
    if (wasFull) this.#finish();
    else if (this.#work === undefined && (this.#pause === undefined || this.isFull)) this.#resume();
  }

  #begin(first: CooperativeTask): void {
    this.#work = this.#rounds(first);
    this.#turns.run(this.#work);
  }

  readonly #resume = (): void => {
    this.#pause?.cancel();
    this.#pause = undefined;
    if (this.#pending.length > 0) this.#begin(this.#round());
  };

  #finish(): void {
    while (this.firstUndeliveredRev !== Infinity) {
      if (this.#work === undefined) this.#resume();
      while (this.#work?.next().done === false);
    }
  }

  /** Runs rounds until every revision is delivered, including those written meanwhile. */
  *#rounds(first: CooperativeTask): CooperativeTask {
    let pauseMs: number;
    let round = first;
    do {
      const beganMs = this.#clock.mono();
      yield* round;
      this.#notifying = noRevisions;
      yield* this.#hub.answerProgress();
      const endedMs = this.#clock.mono();
      this.#rate.add(this.#roundEvents, endedMs);
      this.#roundEvents = 0;
      const tookMs = endedMs - beganMs;
      pauseMs = tookMs > longRoundMs ? 3 * tookMs : this.#isWide && this.#rate.isStorm ? stormPauseMs : 0;
      round = this.#round();
    } while (this.#pending.length > 0 && (pauseMs === 0 || this.isFull));
    this.#work = undefined;
    if (pauseMs > 0) this.#pause = this.#clock.after(Math.min(pauseMs, watchNotifierPauseMsMax), this.#resume);
  }

  /** Delivers all queued revisions to each watcher. */
  *#round(): CooperativeTask {
    const revisions = this.#pending;
    this.#notifying = revisions;
    this.#pending = [];
    this.#pendingChanges = 0;
    this.#pendingBytes = 0;
    const touched: Watcher[] = [];
    const found: Watcher[] = [];
    let checked = 0;
    for (const { changes, rev } of revisions)
      for (const change of changes) {
        this.#synced.find(bytesToLatin1(change.key), found);
        const events = new SharedWatchEvents(this.#hub, change, rev);
        for (const w of found) {
          if (++checked % watchersPerStep === 0) yield;
          if (rev < w.nextRev || !w.wants(change.tombstone)) continue;
          if (this.#awaitsPrevious(w, events, revisions[0]?.rev ?? rev)) continue;
          if (w.news === undefined) touched.push(w);
          w.news = events.after(w.news, w.prevKv);
        }
      }
    const lastRev = revisions.at(-1)?.rev ?? 0;
    yield* this.#notifyWatchers(touched, (w) => {
      const { news } = w;
      w.news = undefined;
      if (news === undefined) return 0;
      const { deliveries } = news;
      // If the receiver refuses one delivery, the watcher reads the remaining events from the log.
      for (const events of deliveries)
        this.#hub.send(w, events, events === deliveries.at(-1) ? lastRev : (events.at(-1) as WatchEvent).modRev);
      return news.length;
    });
  }

  *#notifyWatchers(watchers: readonly Watcher[], notify: NotifyWatcher): CooperativeTask {
    this.#isWide = watchers.length > watchersPerStep;
    let notified = 0;
    let events = 0;
    for (const some of watchers.length > watchersPerStep ? yield* groupByStream(watchers) : [watchers])
      for (const w of some) {
        const sent = notify(w);
        events += sent;
        this.#roundEvents += sent;
        if (++notified < watchersPerStep && events < eventsPerStep) continue;
        notified = 0;
        events = 0;
        yield;
      }
  }

  close(): void {
    this.#pause?.cancel();
    this.#pause = undefined;
    this.#pending = [];
    this.#turns.close();
    this.#work = undefined;
    this.#notifying = noRevisions;
  }
}

function covers(w: Watcher, key: string): boolean {
  return w.single ? key === w.keyText : key >= w.keyText && (w.endText === '' || key < w.endText);
}

/**
 * Groups watchers by stream. The messages of one stream are then consecutive and share HTTP/2 DATA frames, which cost a
 * client less to read than many small frames.
 */
function* groupByStream(watchers: readonly Watcher[]): Generator<undefined, Iterable<readonly Watcher[]>, undefined> {
  const streams = new Map<WatchStream, Watcher[]>();
  let checked = 0;
  for (const w of watchers) {
    const others = streams.get(w.stream);
    if (others === undefined) streams.set(w.stream, [w]);
    else others.push(w);
    if (++checked % eventsPerStep === 0) yield;
  }
  return streams.values();
}
