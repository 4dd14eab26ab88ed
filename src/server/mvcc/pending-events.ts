/**
 * A watcher's undelivered events, as an immutable linked list. Watchers that get the same events share its nodes: each
 * event points to the one before it, and the array of events is built only once.
 *
 *     a=1 ← a=2 ← b=1      for watchers of a and b
 *              ↖ a=3       for those of a
 */
import type { WatchEvent } from './types.ts';

/**
 * Maximum size in bytes of a watch response that combines several revisions, including previous values. Many clients
 * accept messages of only up to 4 MiB. A single revision above this limit is delivered on its own, as in etcd.
 */
export const watchDeliveryBytesMax = 1 << 20;

export class PendingWatchEvents {
  readonly #before: PendingWatchEvents | undefined;
  readonly #event: WatchEvent;
  readonly length: number;
  /** The last result of `with`, reused for the next watcher that appends the same event. */
  #next: PendingWatchEvents | undefined;
  #deliveries: readonly (readonly WatchEvent[])[] | undefined;

  constructor(before: PendingWatchEvents | undefined, event: WatchEvent) {
    this.#before = before;
    this.#event = event;
    this.length = before === undefined ? 1 : before.length + 1;
  }

  with(event: WatchEvent): PendingWatchEvents {
    if (this.#next !== undefined && this.#next.#event === event) return this.#next;
    return (this.#next = new PendingWatchEvents(this, event));
  }

  /** All events, in the order in which they were written. A revision is never split across deliveries. */
  get deliveries(): readonly (readonly WatchEvent[])[] {
    if (this.#deliveries !== undefined) return this.#deliveries;
    const events = new Array<WatchEvent>(this.length);
    let at = this.length;
    for (let news: PendingWatchEvents | undefined = this; news !== undefined; news = news.#before)
      events[--at] = news.#event;
    const deliveries: WatchEvent[][] = [];
    let bytes = Infinity;
    for (const revision of groupByRevision(events)) {
      const more = watchDeliveryBytes(revision);
      if (bytes + more > watchDeliveryBytesMax) {
        deliveries.push([]);
        bytes = 0;
      }
      for (const event of revision) deliveries.at(-1)?.push(event);
      bytes += more;
    }
    return (this.#deliveries = deliveries);
  }
}

function* groupByRevision(events: readonly WatchEvent[]): Generator<readonly WatchEvent[]> {
  let from = 0;
  for (let to = 1; to <= events.length; to++) {
    if (events[to]?.modRev === events[from]?.modRev) continue;
    yield events.slice(from, to);
    from = to;
  }
}

/** Memory that a delivery occupies. Rows shared with other deliveries count each time. */
export function watchDeliveryBytes(events: readonly WatchEvent[]): number {
  let bytes = 0;
  for (const e of events) bytes += watchEventBytes(e);
  return bytes;
}

/** Memory of an event object without its rows. */
const eventOverheadBytes = 64;

export function watchEventBytes(e: WatchEvent): number {
  return eventOverheadBytes + e.kv.length + (e.prevKv === undefined ? 0 : e.prevKv.length);
}
