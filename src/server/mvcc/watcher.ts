/**
 * One watcher and its state.
 *
 *     synced    has all events up to the current revision, and gets new ones as they are written
 *     unsynced  catches up from the log: it is in a pass, or waits for one
 *     victim    its receiver refused a delivery, which is kept and tried again first
 *     parked    unsynced, and waits until its stream accepts deliveries again
 *     closed    cancelled, or ended by a compaction
 */
import { bytesToLatin1 } from '../../base/bytes.ts';
import type { WatcherCatchUpPass } from './catch-up.ts';
import type { PendingWatchEvents } from './pending-events.ts';
import type { WatchDelivery, WatchEvent, WatchOptions } from './types.ts';
import type { WatchedKeyRange } from './watch-matcher.ts';
import type { WatchStream } from './watch-stream.ts';

export type WatcherState = 'synced' | 'unsynced' | 'victim' | 'parked' | 'closed';

export class Watcher implements WatchedKeyRange {
  readonly id: number;
  readonly stream: WatchStream;
  readonly single: boolean;
  readonly keyText: string;
  readonly endText: string;
  readonly startRev: number;
  readonly filterPut: boolean;
  readonly filterDelete: boolean;
  readonly prevKv: boolean;
  state: WatcherState = 'closed';
  /**
   * The first revision whose events were not delivered yet. It is not updated while the watcher is
   * synced, but when it leaves that group.
   */
  nextRev: number;
  /** The delivery that the receiver refused. */
  kept: WatchDelivery | undefined;
  keptBytes = 0;
  /** What it is about to be told, while it is synced. */
  news: PendingWatchEvents | undefined;
  /** Index in its bucket of waiting watchers; −1 if it does not wait for a pass. */
  waitingAt = -1;
  /** The pass in which it catches up, and the events gathered there for it. */
  pass: WatcherCatchUpPass | undefined;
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
