/**
 * Formats requests for the log like etcd: with the lengths of keys and values rather than their
 * content, since keys may be secret, too. `--log-request-keys` adds the keys.
 */
import type { InternalRaftRequest, RequestOp, TxnRequest } from '../../api/gen/etcdserverpb.ts';
import { isUnboundedRangeEnd, utf8Text } from '../../base/bytes.ts';

/** Maximum number of a transaction's operations that are shown, per branch. */
const operationsMax = 16;

export function formatRequestForLog(r: InternalRaftRequest): string {
  const header = `ID:${r.header?.ID ?? r.ID}${(r.header?.username ?? '') === '' ? '' : ` username:${JSON.stringify(r.header?.username)}`}`;
  if (r.put !== undefined) return `header:<${header}> put:<${formatPutForLog(r.put)}>`;
  if (r.txn !== undefined) return `header:<${header}> txn:<${formatTxnForLog(r.txn)}>`;
  return `header:{${header}}  ${formatOtherRequest(r)}`;
}

function formatOtherRequest(r: InternalRaftRequest): string {
  if (r.deleteRange !== undefined) return `delete_range:{${formatRangeForLog(r.deleteRange)}}`;
  if (r.range !== undefined) return `range:{${formatRangeForLog(r.range)}}`;
  if (r.compaction !== undefined)
    return `compaction:{revision:${r.compaction.revision}${r.compaction.physical ? ' physical:true' : ''}}`;
  if (r.leaseGrant !== undefined) return `lease_grant:{TTL:${r.leaseGrant.TTL} ID:${r.leaseGrant.ID}}`;
  if (r.leaseRevoke !== undefined) return `lease_revoke:{ID:${r.leaseRevoke.ID}}`;
  const kind =
    Object.entries(r).find(([name, value]) => name !== 'ID' && name !== 'header' && value !== undefined)?.[0] ??
    'empty';
  return `${kind.replace(/[A-Z]/g, (c) => `_${c.toLowerCase()}`)}:{}`;
}

function formatOperations(ops: readonly RequestOp[]): string {
  const shown = ops.slice(0, operationsMax).map((op) => {
    if (op.requestPut !== undefined) return `request_put:<${formatPutForLog(op.requestPut)}>`;
    if (op.requestRange !== undefined) return `request_range:{${formatRangeForLog(op.requestRange)}}`;
    if (op.requestDeleteRange !== undefined)
      return `request_delete_range:{${formatRangeForLog(op.requestDeleteRange)}}`;
    return 'request_txn:{}';
  });
  if (ops.length > operationsMax) shown.push(`and ${ops.length - operationsMax} more`);
  return shown.join(' ');
}

export function formatTxnForLog(txn: Pick<TxnRequest, 'compare' | 'success' | 'failure'>): string {
  return `compare:${txn.compare.length} success:<${formatOperations(txn.success)}> failure:<${formatOperations(txn.failure)}>`;
}

export function formatPutForLog(put: {
  readonly key: Uint8Array;
  readonly value: Uint8Array;
  readonly lease: bigint;
}): string {
  return `key_size:${put.key.length} value_size:${put.value.length} ${put.lease === 0n ? '' : `lease:${put.lease} `}`;
}

export function formatRangeForLog(range: RangeLike): string {
  const words = [`key_size:${range.key.length}`];
  if (range.rangeEnd.length > 0) words.push(`range_end_size:${range.rangeEnd.length}`);
  if ((range.limit ?? 0) !== 0) words.push(`limit:${range.limit}`);
  if ((range.revision ?? 0) !== 0) words.push(`revision:${range.revision}`);
  if (range.serializable === true) words.push('serializable:true');
  if (range.keysOnly === true) words.push('keys_only:true');
  if (range.countOnly === true) words.push('count_only:true');
  return words.join(' ');
}

/** Maximum number of keys that are shown per request, and of bytes per key. */
const keysMax = 16;
const keyBytesMax = 256;

/**
 * The keys of a request, for `--log-request-keys`: `a`, or a range as `[a, b)`. Empty for requests
 * without keys.
 */
export function formatRequestKeys(request: object): string[] {
  const { key, rangeEnd, success, failure } = request as Partial<RangeLike & TxnRequest>;
  if (key !== undefined) {
    if (rangeEnd === undefined || rangeEnd.length === 0) return [formatKey(key)];
    return [`[${formatKey(key)}, ${isUnboundedRangeEnd(rangeEnd) ? '∞' : formatKey(rangeEnd)})`];
  }
  const named = [...(success ?? []), ...(failure ?? [])].slice(0, keysMax);
  const keys = named.flatMap((op) =>
    formatRequestKeys(op.requestPut ?? op.requestRange ?? op.requestDeleteRange ?? op.requestTxn ?? {}),
  );
  return [...new Set(keys)].slice(0, keysMax);
}

const formatKey = (key: Uint8Array): string =>
  `${utf8Text(key.subarray(0, keyBytesMax))}${key.length > keyBytesMax ? '…' : ''}`;

interface RangeLike {
  readonly key: Uint8Array;
  readonly rangeEnd: Uint8Array;
  readonly limit?: number;
  readonly revision?: number;
  readonly serializable?: boolean;
  readonly keysOnly?: boolean;
  readonly countOnly?: boolean;
}
