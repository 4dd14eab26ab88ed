/** Replaces values by their decoded form, for formats that print bytes. */
import type { DeleteRangeResponse, PutResponse, RangeResponse, ResponseOp } from '../../api/gen/etcdserverpb.ts';
import type { Event, KeyValue } from '../../api/gen/mvccpb.ts';
import type { DecodedValue } from '../../decode/values.ts';
import type { OutputFormat } from './response-kinds.ts';

type Show = (value: Uint8Array) => DecodedValue | undefined;

/** The decoded value on one line; text is kept unchanged. */
export function formatDecodedLine(decoded: DecodedValue): string {
  return decoded.form === 'text' || decoded.form === 'yaml' ? decoded.text() : decoded.json();
}

export function withDecodedValues(
  format: OutputFormat,
  show: Show,
  toText: (decoded: DecodedValue) => string,
): OutputFormat {
  const pair = (kv: KeyValue): KeyValue => {
    const decoded = show(kv.value);
    return decoded === undefined ? kv : { ...kv, value: Buffer.from(toText(decoded), 'utf8') };
  };
  const event = (e: Event): Event => ({ ...e, kv: e.kv && pair(e.kv), prevKv: e.prevKv && pair(e.prevKv) });
  const { del, get, put, range, txn, watch } = format;
  const putAnswer = (r: PutResponse): PutResponse => ({ ...r, prevKv: r.prevKv && pair(r.prevKv) });
  const getAnswer = (r: RangeResponse): RangeResponse => ({ ...r, kvs: r.kvs.map(pair) });
  const delAnswer = (r: DeleteRangeResponse): DeleteRangeResponse => ({ ...r, prevKvs: r.prevKvs.map(pair) });
  const answer = (op: ResponseOp): ResponseOp => ({
    ...op,
    responsePut: op.responsePut && putAnswer(op.responsePut),
    responseRange: op.responseRange && getAnswer(op.responseRange),
    responseDeleteRange: op.responseDeleteRange && delAnswer(op.responseDeleteRange),
  });
  return {
    ...format,
    ...(put && { put: (r) => put(putAnswer(r)) }),
    ...(del && { del: (r) => del(delAnswer(r)) }),
    ...(txn && { txn: (r) => txn({ ...r, responses: r.responses.map(answer) }) }),
    ...(get && { get: (r) => get(getAnswer(r)) }),
    ...(watch && { watch: (r) => watch({ ...r, events: r.events.map(event) }) }),
    ...(range && {
      range: (head) => {
        const sink = range(head);
        return { pairs: (kvs) => sink.pairs(kvs.map(pair)), end: () => sink.end() };
      },
    }),
  };
}
