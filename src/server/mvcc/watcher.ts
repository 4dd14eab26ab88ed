/**
 * A watcher, and the client stream that it belongs to. The states of a watcher:
 *
 *     synced    has all events up to the current revision, and gets new ones as they are written
 *     unsynced  catches up from the log: it is in a pass, or waits for one
 *     victim    its receiver refused a delivery, which is kept and tried again first
 *     parked    unsynced, and waits until its stream accepts deliveries again
 *     closed    cancelled, or ended by a compaction
 */
import { bytesToLatin1 } from '../../base/bytes.ts';
import type { PendingWatchEvents } from './pending-events.ts';
import type { WatchEvent, WatchOptions } from './types.ts';
import type { WatchedKeyRange } from './watch-matcher.ts';

export type WatcherState = 'synced' | 'unsynced' | 'victim' | 'parked' | 'closed';

/** What a stream needs from `WatchHub`. */
export interface WatchStreamHub {
  readonly rev: number;
  readonly notifiedRev: number;
  enter(w: Watcher): void;
  remove(w: Watcher): void;
  retry(stream: WatchStream): void;
  closed(stream: WatchStream): void;
  requestStreamProgress(stream: WatchStream, answer: (rev: number) => void): void;
}

export class Watcher implements WatchedKeyRange {
  readonly id: number;
  readonly stream: WatchStream;
  readonly single: boolean;
  readonly keyText: string;
  readonly endText: string;
  readonly startRev: number;
  /** The store's revision when the watcher was created. */
  readonly createdRev: number;
  readonly filterPut: boolean;
  readonly filterDelete: boolean;
  readonly prevKv: boolean;
  state: WatcherState = 'closed';
  /**
   * The first revision whose events have not been delivered yet. While the watcher is synced, this is not kept up to
   * date; it is set when the watcher becomes unsynced.
   */
  nextRev: number;
  /** The delivery that the receiver refused. */
  kept: WatchDelivery | undefined;
  keptBytes = 0;
  /** The events that are about to be delivered to the watcher, while it is synced. */
  news: PendingWatchEvents | undefined;
  /** The watcher's index in its bucket of the unsynced queue; −1 if it is not queued. */
  waitingAt = -1;
  /** The scan (pass) in which this watcher is catching up, and the events that the scan has buffered for it. */
  pass: { leave(watcher: Watcher): void } | undefined;
  batch: WatchEvent[] | undefined;
  batchBytes = 0;
  batchRevs = 0;
  batchLastRev = 0;

  constructor(options: { id: number; stream: WatchStream; watch: WatchOptions; nextRev: number }) {
    const { watch } = options;
    this.id = options.id;
    this.stream = options.stream;
    this.single = watch.end === undefined;
    this.keyText = bytesToLatin1(watch.key);
    this.endText = watch.end === undefined ? '' : bytesToLatin1(watch.end);
    this.startRev = watch.startRev;
    this.createdRev = options.stream.hub.rev;
    this.filterPut = watch.filterPut;
    this.filterDelete = watch.filterDelete;
    this.prevKv = watch.prevKv;
    this.nextRev = options.nextRev;
  }

  get synced(): boolean {
    return this.state === 'synced';
  }

  wants(tombstone: boolean): boolean {
    return tombstone ? !this.filterDelete : !this.filterPut;
  }
}

/**
 * One delivery to a watcher: events of whole revisions, a progress notification, or the end of the
 * watcher because of a compaction.
 */
export interface WatchDelivery {
  readonly watcher: Watcher;
  readonly events: readonly WatchEvent[];
  /**
   * For `header.revision`: the watcher has now had all events up to it. Only while some of its history remains, it is
   * ahead: the store's revision at the watcher's creation. It never decreases.
   */
  readonly rev: number;
  /** If not 0, the compacted revision: the watcher is cancelled because its next revision was compacted. */
  readonly compactRev: number;
}

/** The watchers of one client stream, and whether its receiver currently accepts deliveries. */
export class WatchStream {
  readonly hub: WatchStreamHub;
  deliver: (d: WatchDelivery) => boolean;
  /** Identifies the client. Owners take turns at catching up. Set it before the first watcher is created. */
  owner: unknown;
  /** Receives the number of rows that were read from the history for this stream. */
  onScanned: ((rows: number) => void) | undefined;
  readonly watchers = new Map<number, Watcher>();
  /**
   * True after the receiver refused a delivery, until it accepts one. Meanwhile, `victims` contains at least one
   * watcher.
   */
  blocked = false;
  /** Watchers whose delivery was refused and is buffered, in the order in which they are retried. */
  readonly victims = new Set<Watcher>();
  readonly parked = new Set<Watcher>();
  keptBytes = 0;
  /**
   * Whether all watchers since the stream was last empty want the same events. Only then are those that are furthest
   * behind served first, and shared events counted once: on other streams, both would delay the quiet watchers.
   */
  isUniform = true;
  /**
   * Ids of watchers that ended because of a compaction. As in etcd, they stay in use until the
   * client cancels them, and until then the stream as a whole does not count as synced.
   */
  readonly compacted = new Set<number>();
  #nextId = 0;
  #closed = false;

  constructor(hub: WatchStreamHub, deliver: (d: WatchDelivery) => boolean) {
    this.hub = hub;
    this.deliver = deliver;
  }

  get size(): number {
    return this.watchers.size;
  }

  /**
   * The revision to report in a progress response: every watcher of the stream has received all events up to it, and
   * none has received later ones. 0 if there is no such revision, or if a watcher starts at a future revision.
   */
  get progressRev(): number {
    if (this.watchers.size === 0 || this.blocked || this.compacted.size > 0) return 0;
    let lowest = Infinity;
    let newest = 0;
    for (const w of this.watchers.values()) {
      lowest = Math.min(lowest, this.#progressOf(w));
      newest = Math.max(newest, w.nextRev - 1);
    }
    return lowest < newest ? 0 : lowest;
  }

  /**
   * The revision up to which this watcher has received all events; 0 if it cannot report progress now. While events are
   * being delivered, this may differ between synced watchers.
   */
  #progressOf(w: Watcher): number {
    const { notifiedRev } = this.hub;
    const rev = Math.max(notifiedRev, w.nextRev - 1);
    return notifiedRev === 0 || !w.synced || w.startRev > rev ? 0 : rev;
  }

  /** The revision up to which this watcher has received all events, even if it is behind; 0 if that is unknown. */
  deliveredRev(w: Watcher): number {
    if (w.synced) return this.#progressOf(w);
    return (w.kept === undefined ? w.nextRev : (w.kept.events[0]?.modRev ?? 1)) - 1;
  }

  /**
   * Adds a watcher to the stream. If `id` is 0, the next unused id is assigned, counting from 0. This succeeds even if
   * the start revision is compacted; the watcher's first delivery then reports `compactRev`.
   * @returns undefined if the id is in use or the stream is closed
   */
  watch(options: WatchOptions, id: number): Watcher | undefined {
    if (this.#closed) return undefined;
    let chosen = id;
    if (chosen === 0) {
      while (this.#isIdInUse(this.#nextId)) this.#nextId++;
      chosen = this.#nextId++;
    } else if (this.#isIdInUse(chosen)) return undefined;
    const { rev } = this.hub;
    const future = options.startRev === 0 || options.startRev > rev;
    const nextRev = future ? Math.max(rev + 1, options.startRev) : options.startRev;
    const watcher = new Watcher({ id: chosen, stream: this, watch: options, nextRev });
    const [other] = this.watchers.values();
    this.isUniform = other === undefined || (this.isUniform && wantsSameEvents(watcher, other));
    this.watchers.set(chosen, watcher);
    this.hub.enter(watcher);
    return watcher;
  }

  /**
   * Cancels a watcher. This also frees the id of a watcher that a compaction has already ended.
   * @returns false if no watcher has this id
   */
  cancel(id: number): boolean {
    const watcher = this.watchers.get(id);
    if (watcher === undefined) return this.compacted.delete(id);
    this.hub.remove(watcher);
    return true;
  }

  #isIdInUse(id: number): boolean {
    return this.watchers.has(id) || this.compacted.has(id);
  }

  /** Delivers a progress notification (no events) to one watcher if it is synced. Returns whether it was delivered. */
  requestProgress(id: number): boolean {
    const watcher = this.watchers.get(id);
    const rev = watcher === undefined || this.blocked ? 0 : this.#progressOf(watcher);
    if (watcher === undefined || rev === 0) return false;
    // A refused progress notification is not kept, since the next one replaces it.
    return this.deliver({ watcher, events: [], rev, compactRev: 0 });
  }

  /** Call this when the receiver has capacity again: immediately retries the deliveries that it had refused. */
  resume(): void {
    if (!this.#closed) this.hub.retry(this);
  }

  close(): void {
    if (this.#closed) return;
    this.#closed = true;
    // Discard further events: with very many watchers, the hub takes several event-loop turns to remove them all.
    this.deliver = () => true;
    this.blocked = false;
    this.hub.closed(this);
  }
}

const wantsSameEvents = (a: Watcher, b: Watcher): boolean =>
  a.single === b.single &&
  a.keyText === b.keyText &&
  a.endText === b.endText &&
  a.filterPut === b.filterPut &&
  a.filterDelete === b.filterDelete;
