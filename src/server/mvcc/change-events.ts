/** The watch events for one key change. They are created for the first watcher and shared by all. */
import { encodeDeleteEvent } from './key-value.ts';
import { PendingWatchEvents } from './pending-events.ts';
import type { WatchEvent } from './types.ts';
import type { WrittenKeyChange } from './write-txn.ts';

/** Looks up the version of a key that precedes a change, for watchers with `prevKv`. Implemented by `WatchHub`. */
export interface PreviousRowSource {
  previous(key: Uint8Array, modRev: number): Uint8Array | undefined;
}

export class SharedWatchEvents {
  readonly #hub: PreviousRowSource;
  readonly #change: WrittenKeyChange;
  readonly #rev: number;
  #plain: readonly WatchEvent[] | undefined;
  #withPrevious: readonly WatchEvent[] | undefined;
  #first: PendingWatchEvents | undefined;
  #firstWithPrevious: PendingWatchEvents | undefined;

  constructor(hub: PreviousRowSource, change: WrittenKeyChange, rev: number) {
    this.#hub = hub;
    this.#change = change;
    this.#rev = rev;
  }

  /** Appends this change's event to a watcher's pending events. */
  after(news: PendingWatchEvents | undefined, prevKv: boolean): PendingWatchEvents {
    const event = this.list(prevKv)[0] as WatchEvent;
    if (news !== undefined) return news.with(event);
    return prevKv
      ? (this.#firstWithPrevious ??= new PendingWatchEvents(undefined, event))
      : (this.#first ??= new PendingWatchEvents(undefined, event));
  }

  list(prevKv: boolean): readonly WatchEvent[] {
    if (!prevKv) return (this.#plain ??= [this.#make(undefined)]);
    if (this.#withPrevious !== undefined) return this.#withPrevious;
    const { key, createRevision } = this.#change;
    const previous = createRevision === this.#rev ? undefined : this.#hub.previous(key, this.#rev);
    if (previous === undefined) return (this.#withPrevious = this.list(false));
    return (this.#withPrevious = [this.#make(previous)]);
  }

  #make(prevKv: Uint8Array | undefined): WatchEvent {
    const { tombstone, key, kv } = this.#change;
    const modRev = this.#rev;
    return tombstone
      ? { type: 'delete', kv: encodeDeleteEvent(key, modRev), modRev, prevKv }
      : { type: 'put', kv, modRev, prevKv };
  }
}
