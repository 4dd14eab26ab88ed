/**
 * Batches the events of a watch stream: delays them briefly, then packs several revisions into each message, and sends
 * all messages together. Only for clients that request it (`watchBatchDelayMetadataKey`), such as continuous backups.
 */
import { watchBatchDelayMetadataKey } from '../../api/metadata.ts';
import type { Clock, Timer } from '../../base/clock.ts';
import type { CallMetadata } from '../../wire/call.ts';
import type { WatchEvent } from '../mvcc/types.ts';
import type { WatchDelivery } from '../mvcc/watcher.ts';
import { watchDeliveryBytes } from '../mvcc/pending-events.ts';

/** The maximum batching delay that a client may request, ms. */
const batchDelayMsMax = 1000;
/**
 * Maximum number of batching streams per member. Each encodes its own messages, while other streams share the encoded
 * bytes of their events. Further streams get each event immediately.
 */
export const batchingWatchStreamsMax = 100;
/**
 * Maximum size of one batched message, in bytes. Messages this small are copied directly to the connection's output
 * buffer (see `inlineCopyBytesMax`), so they do not fill the stream's send queue.
 */
const messageBytesMax = 4096;
/** A batch is flushed early at this size, in bytes: the connection reuses output buffers of this size. */
const batchBytesMax = 128 * 1024;

/** The batching delay that a client requested, ms; 0 if it wants each event immediately. */
export function parseWatchBatchDelayMs(metadata: CallMetadata): number {
  const ms = Number(metadata.get(watchBatchDelayMetadataKey)?.[0] ?? 0);
  return ms > 0 ? Math.min(ms, batchDelayMsMax) : 0;
}

/** One watch response in a batch. It has all events of each revision that it includes. */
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
  /** The size of the last message in the batch, in bytes. */
  #lastBytes = 0;
  #timer: Timer | undefined;

  constructor(options: WatchEventBatcherOptions) {
    this.#options = options;
  }

  /**
   * Adds one watcher's events to the batch.
   * @returns false if they were not added, because they are too large or there are none. The batch has then been
   * flushed, and the caller must send this delivery itself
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

  /** Sends the batched events. Call this before anything else is sent. */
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
