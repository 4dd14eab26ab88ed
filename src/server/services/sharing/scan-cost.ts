/** Estimates how many keys a request scans, from the current number of keys in its ranges. Single keys are free. */
import type { RangeRequest, TxnRequest } from '../../../api/gen/etcdserverpb.ts';
import type { Backend } from '../../../store/backend.ts';
import type { IndexVersion } from '../../../store/index/version-cell.ts';
import { toStoreKeyRange } from '../../../store/key-ranges.ts';
import { toRangeQuery } from '../../txn/range.ts';

type KeyCounter = Pick<Backend, 'countLatest'>;

export function countKeysInRange(store: KeyCounter, { key, rangeEnd }: Pick<RangeRequest, 'key' | 'rangeEnd'>): number {
  return rangeEnd.length === 0 ? 0 : store.countLatest(toStoreKeyRange(key, rangeEnd));
}

/** A limit shortens the scan only if the keys are neither sorted nor filtered. */
export function estimateRangeScan(store: KeyCounter, request: RangeRequest): number {
  const keys = countKeysInRange(store, request);
  return keys === 0 ? 0 : Math.min(keys, toRangeQuery(request).limit || Infinity);
}

/** Counts both branches. */
export function estimateTxnScan(store: KeyCounter, { compare, success, failure }: TxnRequest): number {
  let keys = 0;
  for (const condition of compare) keys += countKeysInRange(store, condition);
  for (const branch of [success, failure])
    for (const { requestRange, requestDeleteRange, requestTxn } of branch) {
      if (requestRange !== undefined) keys += estimateRangeScan(store, requestRange);
      if (requestDeleteRange !== undefined) keys += countKeysInRange(store, requestDeleteRange);
      if (requestTxn !== undefined) keys += estimateTxnScan(store, requestTxn);
    }
  return keys;
}

/** A response is small if its rows take at most this many bytes. Each counts as at least 1 KiB, to bound the check. */
const smallResponseBytesMax = 1024 * 1024;

/** Whether a read, or either branch of a read-only transaction, may have a large response. Reads only the index. */
export function mayHaveLargeResponse(
  store: Pick<Backend, 'cursor'>,
  currentRev: number,
  request: RangeRequest | TxnRequest,
): boolean {
  let bytes = 0;
  const exceeds = (r: RangeRequest | TxnRequest | undefined): boolean => {
    if (r === undefined) return false;
    if (!('key' in r)) return [...r.success, ...r.failure].some((op) => exceeds(op.requestRange ?? op.requestTxn));
    if (r.countOnly) return false;
    const cursor = store.cursor(
      toStoreKeyRange(r.key, r.rangeEnd),
      r.revision > 0 ? Math.min(r.revision, currentRev) : currentRev,
      { pauses: true },
    );
    for (
      let left = r.limit > 0 ? r.limit : Infinity;
      left > 0 && bytes <= smallResponseBytesMax && cursor.next();
      left--
    )
      bytes += Math.max(1024, (cursor.version as IndexVersion).size);
    return bytes > smallResponseBytesMax || cursor.isPaused === true;
  };
  return exceeds(request);
}
