/**
 * Decodes watch responses so that each changed key is delivered as the encoded row that the server stores. Decoding and
 * re-encoding every row would cost a third of a backup's CPU time.
 */
import { type WatchRequest, WatchResponse } from '../../api/gen/etcdserverpb.ts';
import { type MethodDef, Watch } from '../../api/gen/methods.ts';
import { Event_EventType } from '../../api/gen/mvccpb.ts';
import { ProtoDecodeError, ProtoReader } from '../../api/proto-io.ts';
import type { ChangedRow } from './segment-records.ts';

export interface WatchedRow extends ChangedRow {
  /** The revision of the change. */
  readonly main: number;
  /** 0 if the key has no lease. */
  readonly lease: bigint;
}

/** A watch response. Only the revision is read from its header, and `events` stays empty. */
export interface RowWatchResponse extends WatchResponse {
  readonly rows: WatchedRow[];
}

const noEvents: WatchResponse['events'] = [];

const response: MethodDef<WatchRequest, RowWatchResponse>['response'] = {
  ...WatchResponse,
  create: () => message([]),
  decode: (body) => {
    const row = decodeSinglePutResponse(body);
    if (row === undefined) return decodeRowsResponse(new ProtoReader(body), body.length);
    return message([row]);
  },
  read: decodeRowsResponse,
};

/**
 * Creates a watch response with these rows. All fields are spelled out, since in V8 an object literal is much faster
 * than copying another object's fields.
 */
function message(rows: WatchedRow[]): RowWatchResponse {
  return {
    header: undefined,
    watchId: 0,
    created: false,
    canceled: false,
    compactRevision: 0,
    cancelReason: '',
    fragment: false,
    events: noEvents,
    rows,
  };
}

export const storedRowsWatchMethod: MethodDef<WatchRequest, RowWatchResponse> = { ...Watch.watch, response };

/** Fast path for etcd's most common response: a single put. Returns undefined for all others. */
function decodeSinglePutResponse(b: Uint8Array): WatchedRow | undefined {
  // Skip the header, which is not needed. The watch id is 0 and thus absent.
  let at = b[0] === 10 && (b[1] as number) < 128 ? 2 + (b[1] as number) : 0;
  if (b[at++] !== 90) return undefined;
  let length = 0;
  let scale = 1;
  for (; (b[at] as number) > 127; scale *= 128) length += ((b[at++] as number) - 128) * scale;
  length += (b[at++] as number) * scale;
  return at + length === b.length ? decodePlainPutEvent(b, at, b.length) : undefined;
}

/**
 * Fast path for the most common event: a put without a lease, with its fields in numeric order. Returns undefined for
 * all others. This is one large function because half of a backup's changes arrive before V8 would have optimised many
 * small ones.
 */
function decodePlainPutEvent(b: Uint8Array, begin: number, end: number): WatchedRow | undefined {
  let at = begin;
  // An event without a type field is a put.
  if (b[at++] !== 18) return undefined;
  let length = 0;
  let scale = 1;
  for (; (b[at] as number) > 127; scale *= 128) length += ((b[at++] as number) - 128) * scale;
  length += (b[at++] as number) * scale;
  const from = at;
  if (at + length !== end || b[at++] !== 10 || (b[at] as number) > 127) return undefined;
  at += 1 + (b[at] as number);
  if (b[at++] !== 16) return undefined;
  while ((b[at] as number) > 127) at++;
  if (b[++at] !== 24) return undefined;
  let main = 0;
  at++;
  for (scale = 1; (b[at] as number) > 127; scale *= 128) main += ((b[at++] as number) - 128) * scale;
  main += (b[at++] as number) * scale;
  if (b[at++] !== 32) return undefined;
  while ((b[at] as number) > 127) at++;
  at++;
  if (b[at++] !== 42) return undefined;
  length = 0;
  for (scale = 1; (b[at] as number) > 127; scale *= 128) length += ((b[at++] as number) - 128) * scale;
  length += (b[at++] as number) * scale;
  // Without a lease, the value is the last field.
  return at + length === end ? { tombstone: false, value: b.subarray(from, end), main, lease: 0n } : undefined;
}

/** Decodes a watch response. Each tag is field number × 8 + wire type (`proto/rpc.proto`, `proto/kv.proto`). */
function decodeRowsResponse(r: ProtoReader, end: number): RowWatchResponse {
  const m = response.create();
  while (r.pos < end) {
    const tag = r.varint32();
    if (tag === 90) m.rows.push(decodeEventRow(r, r.messageEnd()));
    else if (tag === 10) r.pos = r.messageEnd();
    else if (tag === 16) m.watchId = r.int64();
    else if (tag === 24) m.created = r.bool();
    else if (tag === 32) m.canceled = r.bool();
    else if (tag === 40) m.compactRevision = r.int64();
    else if (tag === 50) m.cancelReason = r.string();
    else if (tag === 56) m.fragment = r.bool();
    else r.skip(tag);
  }
  return checkAtEnd(m, r, end);
}

function decodeEventRow(r: ProtoReader, end: number): WatchedRow {
  const written = decodePlainPutEvent(r.buf, r.pos, end);
  if (written !== undefined) {
    r.pos = end;
    return written;
  }
  let [type, from, to, keyFrom, keyTo, main, lease] = [0, 0, 0, 0, 0, 0, 0n];
  while (r.pos < end) {
    const tag = r.varint32();
    if (tag === 8) type = r.int32();
    else if (tag === 18) {
      to = r.messageEnd();
      from = r.pos;
      while (r.pos < to) {
        const at = r.pos;
        const field = r.varint32();
        if (field === 10) [keyFrom, keyTo] = [at, (r.pos = r.messageEnd())];
        else if (field === 24) main = r.int64();
        else if (field === 48) lease = r.bigInt64();
        else r.skip(field);
      }
      if (r.pos !== to) throw new ProtoDecodeError('field runs past the end of its message');
    } else r.skip(tag);
  }
  const tombstone = type === Event_EventType.DELETE;
  // The store keeps only the key of a deletion.
  return checkAtEnd(
    { tombstone, value: tombstone ? r.buf.subarray(keyFrom, keyTo) : r.buf.subarray(from, to), main, lease },
    r,
    end,
  );
}

function checkAtEnd<T>(message: T, r: ProtoReader, end: number): T {
  if (r.pos !== end) throw new ProtoDecodeError('field runs past the end of its message');
  return message;
}
