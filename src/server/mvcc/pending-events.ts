/**
 * The events that a watcher is about to get. Watchers that want the same events share them: each
 * event extends the news before it, and the list is made once.
 *
 *     a=1 ← a=2 ← b=1      for watchers of a and b
 *              ↖ a=3       for those of a
 */
import type { WatchEvent } from './types.ts';

/**
 * Bytes of events, with former values, in a delivery of several revisions. Many clients accept
 * messages of up to 4 MiB, so a larger revision goes alone, as it does in etcd.
 */
export const watchDeliveryBytesMax = 1 << 20;

export class PendingWatchEvents {
  readonly #before: PendingWatchEvents | undefined;
  readonly #event: WatchEvent;
  readonly length: number;
  /** What followed for the last watcher that had these news. */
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

  /** All events, in the order in which they were written. No revision is divided. */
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
