/** The watchers of one client stream, and whether its receiver currently accepts deliveries. */
import type { WatchHub } from './watch-hub.ts';
import type { WatchDelivery, WatchOptions } from './types.ts';
import { Watcher } from './watcher.ts';

export class WatchStream {
  readonly hub: WatchHub;
  deliver: (d: WatchDelivery) => boolean;
  readonly watchers = new Map<number, Watcher>();
  /**
   * True after the receiver refused a delivery, until it accepts one. Meanwhile there is at least
   * one victim.
   */
  blocked = false;
  /** Watchers with a kept delivery, in the order of retries. */
  readonly victims = new Set<Watcher>();
  readonly parked = new Set<Watcher>();
  keptBytes = 0;
  /**
   * Ids of watchers that ended because of a compaction. As in etcd, they stay in use until the
   * client cancels them, and until then the stream as a whole does not count as synced.
   */
  readonly compacted = new Set<number>();
  #nextId = 0;
  #closed = false;

  constructor(hub: WatchHub, deliver: (d: WatchDelivery) => boolean) {
    this.hub = hub;
    this.deliver = deliver;
  }

  get size(): number {
    return this.watchers.size;
  }

  /**
   * The revision for a progress response: all watchers have all events up to it, and none has later
   * ones. 0 if there is no such revision, or a watcher waits for a future one.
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

  /** The same for one watcher. A synced watcher may have newer events than others have. */
  #progressOf(w: Watcher): number {
    const { toldRev } = this.hub;
    const rev = Math.max(toldRev, w.nextRev - 1);
    return toldRev === 0 || !w.synced || w.startRev > rev ? 0 : rev;
  }

  /**
   * Adds a watcher. With `id` 0, it gets the lowest free id from 0 on. At a compacted revision this
   * also succeeds; the first delivery then has `compactRev`. @returns undefined if the id is in use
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
    this.watchers.set(chosen, watcher);
    this.hub.enter(watcher);
    return watcher;
  }

  /**
   * Cancels a watcher. One that ended because of a compaction also exists until it is cancelled.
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

  /**
   * Delivers a progress notification (no events) to one watcher if it is synced. Returns whether it
   * was.
   */
  requestProgress(id: number): boolean {
    const watcher = this.watchers.get(id);
    const rev = watcher === undefined || this.blocked ? 0 : this.#progressOf(watcher);
    if (watcher === undefined || rev === 0) return false;
    // A refused progress notification is not kept, since the next one replaces it.
    return this.deliver({ watcher, events: [], rev, compactRev: 0 });
  }

  /** Call this when the receiver has room again: delivers at once what it had refused. */
  resume(): void {
    if (!this.#closed) this.hub.retry(this);
  }

  close(): void {
    if (this.#closed) return;
    this.#closed = true;
    // With very many watchers, the hub removes them over several turns.
    this.deliver = () => true;
    this.blocked = false;
    this.hub.closed(this);
  }
}
