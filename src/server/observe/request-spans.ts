/**
 * Spans for the work of a traced call, named as in etcd: one per request, with the parameters that
 * determine its cost.
 */
import type {
  CompactionRequest,
  DeleteRangeRequest,
  LeaseGrantRequest,
  LeaseRevokeRequest,
  PutRequest,
  RangeRequest,
  TxnRequest,
  WatchCreateRequest,
} from '../../api/gen/etcdserverpb.ts';
import { KV, Lease } from '../../api/gen/methods.ts';
import type { CallSpan, SpanAttributes } from '../../base/trace.ts';
import { isReadOnlyTxn } from '../txn/checks.ts';

interface RequestSpanSpec {
  readonly name: string;
  readonly attributes: (request: never) => SpanAttributes;
}

const rangeAttributes = (r: RangeRequest): SpanAttributes => ({
  range_begin: text(r.key),
  range_end: text(r.rangeEnd),
  rev: r.revision,
  limit: r.limit,
  count_only: r.countOnly,
});

const requestSpanSpecs: ReadonlyMap<string, RequestSpanSpec> = new Map<string, RequestSpanSpec>([
  [
    KV.range.path,
    {
      name: 'range',
      attributes: (r: RangeRequest) => ({ ...rangeAttributes(r), keys_only: r.keysOnly }),
    },
  ],
  [KV.put.path, { name: 'put', attributes: (r: PutRequest) => ({ key: text(r.key) }) }],
  [
    KV.deleteRange.path,
    {
      name: 'delete_range',
      attributes: (r: DeleteRangeRequest) => ({ range_begin: text(r.key), range_end: text(r.rangeEnd) }),
    },
  ],
  [KV.txn.path, { name: 'txn', attributes: txnAttributes }],
  [
    KV.compact.path,
    { name: 'compact', attributes: (r: CompactionRequest) => ({ is_physical: r.physical, rev: r.revision }) },
  ],
  [Lease.leaseGrant.path, { name: 'lease_grant', attributes: (r: LeaseGrantRequest) => ({ id: r.ID, ttl: r.TTL }) }],
  [Lease.leaseRevoke.path, { name: 'lease_revoke', attributes: (r: LeaseRevokeRequest) => ({ id: r.ID }) }],
]);

/** Begins the span of a decoded and checked request. */
export function beginRequestSpan(call: CallSpan, path: string, request: unknown): void {
  const work = requestSpanSpecs.get(path);
  call.work =
    work === undefined
      ? call.child(path.slice(path.lastIndexOf('/') + 1))
      : call.child(work.name, work.attributes(request as never));
}

/** Begins the span of a streamed range; it lasts as long as the stream. */
export function beginRangeStreamSpan(call: CallSpan, r: RangeRequest): void {
  call.child('range_streaming', rangeAttributes(r));
}

/** Begins the span of a watcher; it lasts as long as its stream. */
export function beginWatchSpan(call: CallSpan, r: WatchCreateRequest): void {
  call.child('watch', {
    key: text(r.key),
    range_end: text(r.rangeEnd),
    start_rev: r.startRevision,
    progress_notify: r.progressNotify,
    prev_kv: r.prevKv,
    fragment: r.fragment,
  });
}

/** The span attributes of a transaction. Of its operations, only the first is described. */
function txnAttributes(r: TxnRequest): SpanAttributes {
  const first = r.success[0];
  const kind =
    first?.requestRange !== undefined
      ? 'range'
      : first?.requestPut !== undefined
        ? 'put'
        : first?.requestDeleteRange !== undefined
          ? 'delete_range'
          : first?.requestTxn !== undefined
            ? 'txn'
            : '';
  const key = first?.requestRange?.key ?? first?.requestPut?.key ?? first?.requestDeleteRange?.key;
  return {
    compare_first_key: text(r.compare[0]?.key),
    success_first_key: text(key),
    success_first_type: kind,
    success_first_lease: first?.requestPut?.lease ?? 0,
    compare_len: r.compare.length,
    success_len: r.success.length,
    failure_len: r.failure.length,
    read_only: isReadOnlyTxn(r),
  };
}

/** Maximum number of bytes of a key that are converted to a span attribute. */
const keyBytesMax = 512;

function text(key: Uint8Array | undefined): string {
  return key === undefined ? '' : Buffer.from(key.buffer, key.byteOffset, Math.min(key.length, keyBytesMax)).toString();
}
