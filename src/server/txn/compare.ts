/** Evaluates the compares of a txn. */
import {
  Compare_CompareResult,
  Compare_CompareTarget,
  type Compare,
  type TxnRequest,
} from '../../api/gen/etcdserverpb.ts';
import { compareBytes, emptyBytes, keyAfter } from '../../base/bytes.ts';
import type { PausableSteps, TimeSliceBudget } from '../../base/slicing/time-slices.ts';
import { type KeyVersionInfo, latestKeyQuery, type RangeQuery, type RangeResult } from '../mvcc/types.ts';
import { toStoreRangeEnd } from '../../store/key-ranges.ts';
import { missingKeyFields, decodeRowFields, type DecodedRowFields } from './row-fields.ts';
import { keysPerStep, txnOpsPerStep } from './steps.ts';

/** A source for reads: the store, or the open write transaction of one entry. */
export interface TxnReadView {
  range(query: RangeQuery): RangeResult;
  /**
   * Returns a key's version, create revision and mod revision from the index. Most compares then need not read the row.
   */
  countsOf?(key: Uint8Array): KeyVersionInfo | undefined;
}

/** Counts the store reads made by a transaction's compares and precondition checks, for metrics. */
export interface StoreReadCounter {
  reads: number;
}

/**
 * Decides the branch of a txn, and of each txn nested in a taken branch, in order of execution. All
 * compares use the state before the txn, so a nested compare does not see the writes of the txn.
 * `tally` counts the evaluated compares.
 */
export function* chooseTxnBranches(
  view: TxnReadView,
  txn: TxnRequest,
  budget: TimeSliceBudget,
  into: boolean[] = [],
  tally: StoreReadCounter = { reads: 0 },
): PausableSteps<boolean[]> {
  let succeeded = true;
  let done = 0;
  for (const c of txn.compare) {
    if (++done % txnOpsPerStep === 0 && budget.isOver()) yield;
    tally.reads++;
    succeeded = c.rangeEnd.length === 0 ? holdsForKey(view, c) : yield* holdsForRange(view, c, budget);
    if (!succeeded) break;
  }
  into.push(succeeded);
  for (const op of succeeded ? txn.success : txn.failure) {
    if (op.requestTxn !== undefined) yield* chooseTxnBranches(view, op.requestTxn, budget, into, tally);
  }
  return into;
}

function holdsForKey(view: TxnReadView, c: Compare): boolean {
  const counts = isCounterTarget(c.target) ? view.countsOf?.(c.key) : undefined;
  if (counts !== undefined) return matchesCompareResult(c, compareCount(c, counts));
  const row = view.range(latestKeyQuery(c.key)).kvs[0];
  return row === undefined ? holdsForMissingKey(c) : holdsForRow(c, decodeRowFields(row));
}

/**
 * A comparison with the value of a missing key is always false, since a request cannot express "no
 * value". Other fields of a missing key are 0.
 */
function holdsForMissingKey(c: Compare): boolean {
  return c.target !== Compare_CompareTarget.VALUE && holdsForRow(c, missingKeyFields);
}

/** Whether the comparison is true for every key of the range at the newest revision. */
function* holdsForRange(view: TxnReadView, c: Compare, budget: TimeSliceBudget): PausableSteps<boolean> {
  const end = toStoreRangeEnd(c.rangeEnd);
  let key = c.key;
  for (;;) {
    const { kvs } = view.range({ key, end, rev: 0, limit: keysPerStep, countOnly: false });
    const last = kvs.at(-1);
    if (last === undefined) return key !== c.key || holdsForMissingKey(c);
    for (const kv of kvs) if (!holdsForRow(c, decodeRowFields(kv))) return false;
    if (kvs.length < keysPerStep) return true;
    key = keyAfter(decodeRowFields(last).key);
    if (budget.isOver()) yield;
  }
}

function holdsForRow(c: Compare, row: DecodedRowFields): boolean {
  return matchesCompareResult(c, compareField(c, row));
}

/**
 * Whether the comparison holds, given that the field is less than (`order` < 0), equal to or greater than the operand.
 */
function matchesCompareResult(c: Compare, order: number): boolean {
  switch (c.result) {
    case Compare_CompareResult.EQUAL:
      return order === 0;
    case Compare_CompareResult.NOT_EQUAL:
      return order !== 0;
    case Compare_CompareResult.GREATER:
      return order > 0;
    case Compare_CompareResult.LESS:
      return order < 0;
    default:
      // As in etcd, an unknown result is always true, and an unknown target always compares as
      // equal.
      return true;
  }
}

function isCounterTarget(target: number): boolean {
  return (
    target === Compare_CompareTarget.VERSION ||
    target === Compare_CompareTarget.CREATE ||
    target === Compare_CompareTarget.MOD
  );
}

function compareCount(c: Compare, key: KeyVersionInfo): number {
  switch (c.target) {
    case Compare_CompareTarget.VERSION:
      return key.version - (c.version ?? 0);
    case Compare_CompareTarget.CREATE:
      return key.createRevision - (c.createRevision ?? 0);
    default:
      return key.modRevision - (c.modRevision ?? 0);
  }
}

/** If the operand's type does not match the compare target, compares with 0 or an empty value. */
function compareField(c: Compare, row: DecodedRowFields): number {
  if (isCounterTarget(c.target)) return compareCount(c, row);
  switch (c.target) {
    case Compare_CompareTarget.VALUE:
      return compareBytes(row.value, c.value ?? emptyBytes);
    case Compare_CompareTarget.LEASE: {
      const lease = c.lease ?? 0n;
      return row.lease === lease ? 0 : row.lease > lease ? 1 : -1;
    }
    default:
      return 0;
  }
}
