/**
 * Holds back the events of a watch stream for a moment, and then sends those of several revisions
 * in each message, and all messages together. For clients that ask for it (`watchBatchDelayMetadataKey`), such
 * as continuous backups.
 */
import { watchBatchDelayMetadataKey } from '../../api/metadata.ts';
import type { Clock, Timer } from '../../base/clock.ts';
import type { CallMetadata } from '../../wire/call.ts';
import type { WatchEvent } from '../mvcc/types.ts';
import type { WatchDelivery } from '../mvcc/watcher.ts';
import { watchDeliveryBytes } from '../mvcc/pending-events.ts';

/** The longest time that a client may ask for, ms. */
const batchDelayMsMax = 1000;
/**
 * Streams of one member whose events are held back, since each has messages of its own, while
 * others share the bytes of their events. Further streams get each event at once.
 */
export const batchingWatchStreamsMax = 100;
/**
 * Bytes of one message. Small ones go directly to the connection's output (`inlineCopyBytesMax`), and so
 * do not fill the stream's queue.
 */
const messageBytesMax = 4096;
/** Bytes that are sent without waiting longer: the connection reuses output buffers of this size. */
const batchBytesMax = 128 * 1024;

/** The time that a client asked for, ms; 0 if it wants each event at once. */
export function parseWatchBatchDelayMs(metadata: CallMetadata): number {
  const ms = Number(metadata.get(watchBatchDelayMetadataKey)?.[0] ?? 0);
  return ms > 0 ? Math.min(ms, batchDelayMsMax) : 0;
}

/** A message to be sent, with whole revisions. */
interface BatchedMessage extends WatchDelivery {
  rev: number;
  readonly events: WatchEvent[];
}

export interface WatchEventBatcherOptions {
  readonly clock: Clock;
  /** For how long an event may wait, ms. */
  readonly gatherMs: number;
  send(delivery: WatchDelivery): void;
}

export class WatchEventBatcher {
  readonly #options: WatchEventBatcherOptions;
  #messages: BatchedMessage[] = [];
  #bytes = 0;
  /** Bytes of the last message. */
  #lastBytes = 0;
  #timer: Timer | undefined;

  constructor(options: WatchEventBatcherOptions) {
    this.#options = options;
  }

  /**
   * Holds back a delivery. @returns false if it has to be sent at once, since it is large or has no
   * events. Everything before it has been sent then
   */
  take({ watcher, events, rev, compactRev }: WatchDelivery): boolean {
    const bytes = watchDeliveryBytes(events);
    if (events.length === 0 || bytes > messageBytesMax) {
      this.flush();
      return false;
    }
    const last = this.#messages.at(-1);
    if (last?.watcher === watcher && this.#lastBytes + bytes <= messageBytesMax) {
      for (const event of events) last.events.push(event);
      last.rev = rev;
      this.#lastBytes += bytes;
    } else {
      this.#messages.push({ watcher, events: [...events], rev, compactRev });
      this.#lastBytes = bytes;
    }
    this.#bytes += bytes;
    if (this.#bytes >= batchBytesMax) this.flush();
    else this.#timer ??= this.#options.clock.after(this.#options.gatherMs, () => this.flush());
    return true;
  }

  /** Sends what was held back. Call this before anything else is sent. */
  flush(): void {
    this.#timer?.cancel();
    this.#timer = undefined;
    if (this.#bytes === 0) return;
    const messages = this.#messages;
    this.#messages = [];
    this.#bytes = 0;
    for (const message of messages) this.#options.send(message);
  }
}
