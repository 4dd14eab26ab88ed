/**
 * Checks KV requests before they are proposed. Errors and their order are those of etcd 3.7
 * (`etcdserver/api/v3rpc/key.go`).
 */
import {
  AlarmRequest_AlarmAction,
  AlarmType,
  type AlarmRequest,
  type DeleteRangeRequest,
  type PutRequest,
  type RangeRequest,
  type RequestOp,
  type TxnRequest,
} from '../../api/gen/etcdserverpb.ts';
import { errors, type Status } from '../../api/status.ts';
import { isUnboundedRangeEnd, bytesToLatin1 } from '../../base/bytes.ts';
import { KeyRangeSet } from '../../store/key-ranges.ts';

export function checkRangeRequest(r: RangeRequest): Status | undefined {
  if (r.key.length === 0) return errors.emptyKey;
  // Reject enum values that the schema does not define.
  if (r.sortOrder < 0 || r.sortOrder > 2 || r.sortTarget < 0 || r.sortTarget > 4) return errors.invalidSortOption;
  return undefined;
}

export function checkPutRequest(r: PutRequest): Status | undefined {
  if (r.key.length === 0) return errors.emptyKey;
  if (r.ignoreValue && r.value.length !== 0) return errors.valueProvided;
  if (r.ignoreLease && r.lease !== 0n) return errors.leaseProvided;
  return undefined;
}

export function checkDeleteRangeRequest(r: DeleteRangeRequest): Status | undefined {
  return r.key.length === 0 ? errors.emptyKey : undefined;
}

/**
 * Checks a transaction: limits, keys and options, keys that are written twice, and requests that
 * would crash a real etcd.
 */
export function checkTxnRequest(r: TxnRequest, maxTxnOps: number): Status | undefined {
  const bad = checkTxnOps(r, maxTxnOps);
  if (bad !== undefined) return bad;
  if (writtenKeys(r.success) === undefined || writtenKeys(r.failure) === undefined) return errors.duplicateKey;
  return crashesEtcd(r) ? errors.keyNotFound : undefined;
}

/**
 * Rejects alarm requests that would crash an etcd member when it applies them, and again at every restart, since the
 * entry stays in its log.
 */
export function checkAlarmRequest({ action, alarm }: AlarmRequest): Status | undefined {
  if (action < 0 || action > AlarmRequest_AlarmAction.DEACTIVATE) return errors.unknownAlarmAction;
  if (action === AlarmRequest_AlarmAction.ACTIVATE && (alarm < 0 || alarm > AlarmType.CORRUPT))
    return errors.unknownAlarmType;
  return undefined;
}

/**
 * Whether both branches contain only ranges. Such a transaction does not need raft. A nested
 * transaction counts as a write, as in etcd.
 */
export function isReadOnlyTxn(r: TxnRequest): boolean {
  return r.success.every(isRange) && r.failure.every(isRange);
}

/** Whether every range of the transaction may be served from this member's own state. */
export function isSerializableTxn(r: TxnRequest): boolean {
  return r.success.every(isSerializableRange) && r.failure.every(isSerializableRange);
}

/** Whether the response contains no keys, whichever branch is taken. */
export const txnReturnsNoKeys = (r: TxnRequest): boolean =>
  [...r.success, ...r.failure].every(({ requestPut, requestDeleteRange, requestTxn }) =>
    requestTxn !== undefined ? txnReturnsNoKeys(requestTxn) : (requestPut ?? requestDeleteRange)?.prevKv === false,
  );

function isRange(op: RequestOp): boolean {
  return op.requestRange !== undefined;
}

function isSerializableRange(op: RequestOp): boolean {
  return op.requestRange !== undefined && op.requestRange.serializable;
}

function checkTxnOps(r: TxnRequest, maxOps: number): Status | undefined {
  const ops = Math.max(r.compare.length, r.success.length, r.failure.length);
  if (ops > maxOps) return errors.tooManyOps;
  for (const c of r.compare) if (c.key.length === 0) return errors.emptyKey;
  for (const op of r.success) {
    const bad = checkOp(op, maxOps - ops);
    if (bad !== undefined) return bad;
  }
  for (const op of r.failure) {
    const bad = checkOp(op, maxOps - ops);
    if (bad !== undefined) return bad;
  }
  return undefined;
}

function checkOp(op: RequestOp, maxOps: number): Status | undefined {
  if (op.requestRange !== undefined) return checkRangeRequest(op.requestRange);
  if (op.requestPut !== undefined) return checkPutRequest(op.requestPut);
  if (op.requestDeleteRange !== undefined) return checkDeleteRangeRequest(op.requestDeleteRange);
  if (op.requestTxn !== undefined) return checkTxnOps(op.requestTxn, maxOps);
  return errors.keyNotFound;
}

interface WriteSet {
  readonly puts: Set<string>;
  readonly deletes: KeyRangeSet;
}

/**
 * The keys that one branch may put, and the ranges that it may delete; undefined when a key could
 * be written twice.
 *
 * These are exactly etcd's rules. A delete at this level conflicts with all puts at this level and
 * in nested transactions, before and after it. A delete in a nested transaction conflicts only with
 * later operations and with this level's puts. The two branches of a nested transaction cannot
 * conflict. An open-ended range `[key, \0)` counts as empty here.
 */
function writtenKeys(ops: readonly RequestOp[]): WriteSet | undefined {
  const deletes = new KeyRangeSet();
  const puts = new Set<string>();
  for (const { requestDeleteRange: d } of ops) {
    if (d === undefined) continue;
    const key = bytesToLatin1(d.key);
    deletes.add(key, d.rangeEnd.length === 0 ? key + '\0' : bytesToLatin1(d.rangeEnd));
  }
  for (const { requestTxn: t } of ops) {
    if (t === undefined) continue;
    const then = writtenKeys(t.success);
    if (then === undefined) return undefined;
    const otherwise = writtenKeys(t.failure);
    if (otherwise === undefined) return undefined;
    for (const key of then.puts) {
      if (puts.has(key) || deletes.has(key)) return undefined;
      puts.add(key);
    }
    for (const key of otherwise.puts) {
      if ((puts.has(key) && !then.puts.has(key)) || deletes.has(key)) return undefined;
      puts.add(key);
    }
    deletes.addAll(then.deletes);
    deletes.addAll(otherwise.deletes);
  }
  for (const { requestPut: p } of ops) {
    if (p === undefined) continue;
    const key = bytesToLatin1(p.key);
    if (puts.has(key) || deletes.has(key)) return undefined;
    puts.add(key);
  }
  return { puts, deletes };
}

/**
 * Whether a transaction may put a key with `ignore_value` or `ignore_lease` after an open-ended
 * delete has removed it. A real etcd accepts such a transaction (see `writtenKeys`) and panics when
 * it applies it, also at every start, since the entry is in its log.
 */
function crashesEtcd(r: TxnRequest): boolean {
  return openDeleteFloor(r.success, undefined) === null || openDeleteFloor(r.failure, undefined) === null;
}

/**
 * Returns the lowest start key of all open-ended deletes that may have run by the end of `ops`. `floor` is the lowest
 * such key before `ops` (undefined if none). Returns null if a put that needs the key's previous value may follow such
 * a delete.
 */
function openDeleteFloor(ops: readonly RequestOp[], floor: string | undefined): string | undefined | null {
  for (const op of ops) {
    const put = op.requestPut;
    const del = op.requestDeleteRange;
    const txn = op.requestTxn;
    if (put !== undefined) {
      if (floor !== undefined && (put.ignoreValue || put.ignoreLease) && bytesToLatin1(put.key) >= floor) return null;
    } else if (del !== undefined) {
      if (isUnboundedRangeEnd(del.rangeEnd)) floor = minKey(floor, bytesToLatin1(del.key));
    } else if (txn !== undefined) {
      const then = openDeleteFloor(txn.success, floor);
      const otherwise = openDeleteFloor(txn.failure, floor);
      if (then === null || otherwise === null) return null;
      floor = then === undefined ? otherwise : otherwise === undefined ? then : minKey(then, otherwise);
    }
  }
  return floor;
}

function minKey(a: string | undefined, b: string): string {
  return a === undefined || b < a ? b : a;
}
