/**
 * Encodes watch responses from stored bytes.
 *
 * WatchResponse { 1 header, 2 watch_id, 3 created, 4 canceled, 5 compact_revision, 6 cancel_reason,
 * 7 fragment, 11 events } Event { 1 type (PUT 0, DELETE 1), 2 kv, 3 prev_kv }
 *
 * A change is encoded once for all its watchers. Their messages share the bytes of header and
 * event, and differ only in the two or three bytes of the watch id.
 */
import { WatchResponse } from '../../api/gen/etcdserverpb.ts';
import { varintSize, writeBigVarint, writeVarint } from '../../base/varint.ts';
import type { CooperativeTask } from '../../base/slicing/cooperative-scheduler.ts';
import type { WatchEvent } from '../mvcc/types.ts';

const noBytes = new Uint8Array(0);
const fragmentField = Uint8Array.of(0x38, 1);

/** A watch ID as sent on the wire. Clients may choose any 64-bit value, so IDs beyond 2^53 are bigints. */
export type WireWatchId = number | bigint;

export function encodeWatchIdField(id: WireWatchId): Uint8Array {
  if (id === 0) return noBytes;
  if (typeof id === 'bigint') {
    const big = Buffer.allocUnsafe(11);
    big[0] = 0x10;
    return big.subarray(0, writeBigVarint(big, 1, id));
  }
  const out = Buffer.allocUnsafe(1 + varintSize(id));
  out[0] = 0x10;
  writeVarint(out, 1, id);
  return out;
}

/** Encodes the messages for created and cancelled watches, and for progress. */
export function encodeWatchControlMessage(
  header: Uint8Array,
  id: WireWatchId,
  what: Partial<Pick<WatchResponse, 'created' | 'canceled' | 'compactRevision' | 'cancelReason'>>,
): readonly Uint8Array[] {
  return [header, encodeWatchIdField(id), WatchResponse.encode(what)];
}

function eventSize(event: WatchEvent): number {
  const { kv, prevKv } = event;
  return (
    (event.type === 'delete' ? 2 : 0) +
    1 +
    varintSize(kv.length) +
    kv.length +
    (prevKv === undefined ? 0 : 1 + varintSize(prevKv.length) + prevKv.length)
  );
}

/** Encodes one `events` field. */
function encodeEvent(event: WatchEvent): Uint8Array {
  const { kv, prevKv } = event;
  const size = eventSize(event);
  const out = Buffer.allocUnsafe(1 + varintSize(size) + size);
  out[0] = 0x5a;
  let at = writeVarint(out, 1, size);
  if (event.type === 'delete') {
    out[at++] = 0x08;
    out[at++] = 1;
  }
  out[at++] = 0x12;
  at = writeVarint(out, at, kv.length);
  out.set(kv, at);
  at += kv.length;
  if (prevKv !== undefined) {
    out[at++] = 0x1a;
    at = writeVarint(out, at, prevKv.length);
    out.set(prevKv, at);
  }
  return out;
}

/**
 * Encodes each event once for all watchers. Messages stay in memory until the clients read them, so separate copies for
 * thousands of watchers could exhaust memory.
 */
export class WatchEventEncoder {
  /** Number of slots in the cache of small encoded events, used for responses with a single event. A power of two. */
  static readonly slots = 64;
  readonly #kv: (Uint8Array | undefined)[] = new Array<Uint8Array | undefined>(WatchEventEncoder.slots);
  readonly #prev: (Uint8Array | undefined)[] = new Array<Uint8Array | undefined>(WatchEventEncoder.slots);
  readonly #bytes: Uint8Array[] = new Array<Uint8Array>(WatchEventEncoder.slots);
  #next = 0;
  /** Events larger than this get no cache slot: their encoding is kept only while the event is referenced. */
  static readonly rememberBytesMax = 16384;
  readonly #others = new WeakMap<WatchEvent, Uint8Array>();

  /** Event lists larger than this are not concatenated, since copying them would cost more than it saves. */
  static readonly joinedBytesMax = 65536;
  /** Cached encodings of event lists that are delivered to several watchers. */
  readonly #lists = new WeakMap<readonly WatchEvent[], readonly Uint8Array[]>();

  #encodeAll(events: readonly WatchEvent[]): readonly Uint8Array[] {
    const known = this.#lists.get(events);
    if (known !== undefined) return known;
    const encoded = events.map((e) => this.#encodeOther(e));
    const bytes = encoded.reduce((sum, e) => sum + e.length, 0);
    const parts = bytes > WatchEventEncoder.joinedBytesMax ? encoded : [Buffer.concat(encoded)];
    this.#lists.set(events, parts);
    return parts;
  }

  #encodeOther(event: WatchEvent): Uint8Array {
    const known = this.#others.get(event);
    if (known !== undefined) return known;
    const bytes = encodeEvent(event);
    this.#others.set(event, bytes);
    return bytes;
  }

  encode(event: WatchEvent): Uint8Array {
    if (event.kv.length + (event.prevKv?.length ?? 0) > WatchEventEncoder.rememberBytesMax)
      return this.#encodeOther(event);
    // Search the newest first: the next watcher nearly always needs the same event.
    for (let i = 1; i <= WatchEventEncoder.slots; i++) {
      const slot = (this.#next - i) & (WatchEventEncoder.slots - 1);
      const kv = this.#kv[slot];
      if (kv === undefined) break;
      if (kv === event.kv && this.#prev[slot] === event.prevKv) return this.#bytes[slot] as Uint8Array;
    }
    const bytes = encodeEvent(event);
    const slot = this.#next & (WatchEventEncoder.slots - 1);
    this.#kv[slot] = event.kv;
    this.#prev[slot] = event.prevKv;
    this.#bytes[slot] = bytes;
    this.#next++;
    return bytes;
  }

  /**
   * Encodes a batch of events for one watcher as one or more WatchResponse messages.
   *
   * @param fragmentBytes  0: a single message of any size. Otherwise, a message that reaches this size is split between
   * events, and all parts but the last are marked as fragments. A larger single event gets a message of its own.
   */
  messages(
    header: Uint8Array,
    id: WireWatchId,
    events: readonly WatchEvent[],
    fragmentBytes: number,
  ): (readonly Uint8Array[])[] {
    const idBytes = encodeWatchIdField(id);
    if (events.length === 1) return [[header, idBytes, this.encode(events[0] as WatchEvent)]];
    if (fragmentBytes === 0) return [[header, idBytes, ...this.#encodeAll(events)]];
    const encoded = events.map((e) => this.#encodeOther(e));
    const out: (readonly Uint8Array[])[] = [];
    for (const [from, to] of fragmentBoundaries(encoded, header.length + idBytes.length, fragmentBytes)) {
      const parts = messageHead(header, idBytes, to < encoded.length);
      for (let i = from; i < to; i++) parts.push(encoded[i] as Uint8Array);
      out.push(parts);
    }
    return out;
  }
}

/** A batch of at least this many events is encoded over several event-loop turns. This many take about 0.5 ms. */
export const largeDeliveryEventsMin = 1024;
/** Maximum number of events, and of bytes, that are encoded between yields. */
const eventsPerStep = 256;
const bytesPerStep = 256 * 1024;

/**
 * Like `WatchEventEncoder.messages`, for very many events: works in steps, and joins many events into
 * each buffer.
 */
export function* encodeLargeDelivery(
  header: Uint8Array,
  id: WireWatchId,
  events: readonly WatchEvent[],
  fragmentBytes: number,
  done: (messages: readonly (readonly Uint8Array[])[]) => void,
): CooperativeTask {
  const idBytes = encodeWatchIdField(id);
  const encoded: Uint8Array[] = [];
  let bytes = 0;
  for (const event of events) {
    const one = encodeEvent(event);
    encoded.push(one);
    bytes += one.length;
    if (encoded.length % eventsPerStep !== 0 && bytes < bytesPerStep) continue;
    bytes = 0;
    yield;
  }
  const messages: (readonly Uint8Array[])[] = [];
  for (const [from, to] of fragmentBoundaries(encoded, header.length + idBytes.length, fragmentBytes)) {
    const parts = messageHead(header, idBytes, to < encoded.length);
    for (let i = from; i < to; i += eventsPerStep) {
      const some = encoded.slice(i, Math.min(i + eventsPerStep, to));
      // Copying large events into one buffer would take longer than sending them separately.
      if (some.some((e) => e.length > bytesPerStep / eventsPerStep)) parts.push(...some);
      else parts.push(Buffer.concat(some));
      yield;
    }
    messages.push(parts);
  }
  done(messages);
}

function messageHead(header: Uint8Array, idBytes: Uint8Array, isFragment: boolean): Uint8Array[] {
  return isFragment ? [header, idBytes, fragmentField] : [header, idBytes];
}

/**
 * Splits the events into fragments, and yields each fragment's index range `[from, to)`. `fixed` is the size of a
 * message without its events.
 */
function* fragmentBoundaries(
  encoded: readonly Uint8Array[],
  fixed: number,
  fragmentBytes: number,
): Generator<[number, number]> {
  let total = fixed;
  if (fragmentBytes > 0) for (const e of encoded) total += e.length;
  if (total < fragmentBytes || fragmentBytes === 0) return yield [0, encoded.length];
  for (let from = 0; from < encoded.length;) {
    let size = fixed + fragmentField.length;
    let to = from;
    while (to < encoded.length) {
      size += (encoded[to] as Uint8Array).length;
      if (to > from && size >= fragmentBytes) break;
      to++;
    }
    yield [from, to];
    from = to;
  }
}
