/** Estimates how many keys a request scans, from the current number of keys in its ranges. Single keys are free. */
import type { RangeRequest, TxnRequest } from '../../../api/gen/etcdserverpb.ts';
import type { Backend } from '../../../store/backend.ts';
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
