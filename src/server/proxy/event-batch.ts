/**
 * The events of one response from a member, encoded once for all watchers.
 *
 * What is history to the member need not be history to a watcher: the proxy opens a watch in the past when a slow client
 * catches up, and after a reconnect. So the proxy applies the member's rule itself. Revisions after a watcher's creation
 * come in small responses, whose header is never ahead of an undelivered event.
 */
import { type ResponseHeader, WatchResponse } from '../../api/gen/etcdserverpb.ts';
import type { Event, KeyValue } from '../../api/gen/mvccpb.ts';
import type { MessageInit } from '../../api/proto-io.ts';
import { watchDeliveryBytesMax } from '../mvcc/pending-events.ts';
import { encodeEventField } from './sliced-watch-layer.ts';

/** Encodes the `header` field of a WatchResponse, with another revision if one is given. */
export function encodeWatchHeader(header: MessageInit<ResponseHeader> | undefined, revision?: number): Uint8Array {
  return WatchResponse.encode({ header: revision === undefined ? header : { ...header, revision } });
}

/** At least one event, and only whole revisions. */
export class EncodedEventBatch {
  readonly events: readonly Event[];
  readonly encoded: readonly Uint8Array[];
  /** The revision of each event, ascending. */
  readonly revisions: readonly number[];
  readonly firstRevision: number;
  readonly lastRevision: number;
  readonly #header: ResponseHeader | undefined;
  #whole: Uint8Array | undefined;
  /** The latest results of `split` and `encodeHeader`, which the next watcher nearly always shares. */
  #parts: { readonly historyEnd: number; readonly batches: readonly EncodedEventBatch[] } | undefined;
  #encodedHeader: { readonly revision: number; readonly bytes: Uint8Array } | undefined;

  /** @param header  the header of the member's response */
  constructor(events: readonly Event[], header?: ResponseHeader) {
    this.events = events;
    this.encoded = events.map(encodeEventField);
    this.revisions = events.map(({ kv }) => (kv as KeyValue).modRevision);
    this.firstRevision = this.revisions[0] as number;
    this.lastRevision = this.revisions.at(-1) as number;
    this.#header = header;
  }

  /** All events in one buffer. */
  get whole(): Uint8Array {
    this.#whole ??= this.encoded.length === 1 ? (this.encoded[0] as Uint8Array) : Buffer.concat(this.encoded);
    return this.#whole;
  }

  /** Returns one batch for each response to a watcher. Its history, up to `createdRevision`, stays together. */
  split(createdRevision: number): readonly EncodedEventBatch[] {
    const historyEnd = Math.max(createdRevision, this.firstRevision);
    if (historyEnd >= this.lastRevision) return [this];
    if (this.#parts?.historyEnd !== historyEnd) this.#parts = { historyEnd, batches: this.#splitAfter(historyEnd) };
    return this.#parts.batches;
  }

  #splitAfter(historyEnd: number): readonly EncodedEventBatch[] {
    const { events, encoded, revisions } = this;
    const starts = [0];
    let bytes = 0;
    for (let from = 0, to = 0; from < events.length; from = to) {
      let more = 0;
      while (revisions[to] === revisions[from]) more += (encoded[to++] as Uint8Array).length;
      bytes += more;
      if (bytes <= watchDeliveryBytesMax || (revisions[from] as number) <= historyEnd) continue;
      starts.push(from);
      bytes = more;
    }
    if (starts.length === 1) return [this];
    return starts.map((from, i) => new EncodedEventBatch(events.slice(from, starts[i + 1]), this.#header));
  }

  /** Encodes the header for a watcher. Within history, it has the revision that confirmed the watcher. */
  encodeHeader(createdRevision: number): Uint8Array {
    const revision = Math.max(this.lastRevision, createdRevision);
    if (this.#encodedHeader?.revision !== revision)
      this.#encodedHeader = { revision, bytes: encodeWatchHeader(this.#header, revision) };
    return this.#encodedHeader.bytes;
  }
}
