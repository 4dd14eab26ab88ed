/**
 * Executes a transaction whose branches were chosen. First it checks everything that can fail, against the state before
 * the transaction. Then it runs the operations of the chosen branches in order. So a transaction that fails has no
 * effect (rules G-KV-5, G-KV-8).
 */
import type {
  DeleteRangeRequest,
  PutRequest,
  RangeRequest,
  RequestOp,
  TxnRequest,
} from '../../api/gen/etcdserverpb.ts';
import { ProtoWriter } from '../../api/proto-io.ts';
import { errors, type Status } from '../../api/status.ts';
import { emptyBytes, keyAfter } from '../../base/bytes.ts';
import { mustExist } from '../../base/invariant.ts';
import {
  runStepsToCompletion,
  unlimitedTimeSlice,
  type PausableSteps,
  type TimeSliceBudget,
} from '../../base/slicing/time-slices.ts';
import { latestKeyQuery, type RangeQuery, type RangeResult, rowPageLimits, type RowSelector } from '../mvcc/types.ts';
import type { WriteTxn } from '../mvcc/write-txn.ts';
import { chooseTxnBranches, type TxnReadView, type StoreReadCounter } from './compare.ts';
import { singleKeyRange, toStoreKeyRange } from '../../store/key-ranges.ts';
import { buildRangeResponse, buildRangeResponseSteps, toRangeQuery, writeRangeResponse } from './range.ts';
import { decodeRowFields } from './row-fields.ts';
import { keysPerStep, txnOpsPerStep } from './steps.ts';
import { TxnDeletedKeys } from './txn-deletes.ts';

/** The state against which a transaction is checked. */
export interface TxnCheckContext {
  /** Revision before the txn. */
  readonly rev: number;
  /** The compacted revision; −1 before any compaction. */
  readonly compactRev: number;
  hasLease(id: bigint): boolean;
  /** Called at the end of each MVCC transaction with its number of operations, for metrics. See `countsInTxnMetric`. */
  counted(operations: number): void;
}

/**
 * Whether this many operations count as a transaction in etcd's metric `etcd_mvcc_txn_total`: a single put, delete or
 * read does not.
 */
export const countsInTxnMetric = (operations: number): boolean => operations > 1;

export interface TxnOutcome {
  readonly error: Status | undefined;
  /** `succeeded` and `responses` of the TxnResponse, encoded. */
  readonly body: Uint8Array;
}

/** Runs a txn that only reads. */
export function executeReadTxn(view: TxnReadView, txn: TxnRequest, scope: TxnCheckContext): TxnOutcome {
  return runStepsToCompletion(executeReadTxnSteps(view, txn, scope, unlimitedTimeSlice));
}

/** Like `executeReadTxn`, over several turns. `view` must show the same revision in each of them. */
export function executeReadTxnSteps(
  view: TxnReadView,
  txn: TxnRequest,
  scope: TxnCheckContext,
  budget: TimeSliceBudget,
): PausableSteps<TxnOutcome> {
  return txnSteps(view, undefined, txn, scope, budget);
}

/** Runs a transaction within `write`. If it returns an error, it has written nothing. */
export function executeWriteTxn(
  write: WriteTxn,
  txn: TxnRequest,
  scope: TxnCheckContext,
  budget: TimeSliceBudget,
): PausableSteps<TxnOutcome> {
  return txnSteps(write, write, txn, scope, budget);
}

function* txnSteps(
  view: TxnReadView,
  write: WriteTxn | undefined,
  txn: TxnRequest,
  scope: TxnCheckContext,
  budget: TimeSliceBudget,
): PausableSteps<TxnOutcome> {
  // Count the store reads of compares and checks separately. For a transaction that writes, etcd's metrics count them
  // as an additional transaction.
  const tally = { reads: 0 };
  const branches = yield* chooseTxnBranches(view, txn, budget, [], tally);
  const checks: TxnCheckState = {
    view,
    scope,
    branches: new BranchIterator(branches),
    budget,
    tally,
    deletes: undefined,
    done: 0,
  };
  const error = yield* checkOps(checks, txn);
  const { reads } = tally;
  if (error !== undefined) {
    scope.counted(reads);
    return { error, body: emptyBytes };
  }
  // Remove the shared response buffer from `scratch` while using it, so that a transaction that runs while this one is
  // paused allocates its own.
  const w = scratch ?? new ProtoWriter(scratchBytes);
  scratch = undefined;
  w.reset();
  const run = { view, write, branches: new BranchIterator(branches), w, budget, operations: 0, calls: 0 };
  yield* runTxn(run, txn);
  if (write !== undefined) scope.counted(reads);
  scope.counted(write === undefined ? reads + run.calls : run.calls);
  const body = w.finish();
  scratch = w.buf.length > scratchBytesMax ? undefined : w;
  return { error, body };
}

/** The number of reads and writes in the store that a put causes. */
export const countPutStoreOps = (r: PutRequest): number => (r.ignoreValue || r.ignoreLease || r.prevKv ? 2 : 1);
export const countDeleteStoreOps = (r: DeleteRangeRequest): number => (r.prevKv ? 2 : 1);

/** The result of a put. */
export interface PutOutcome {
  readonly error: Status | undefined;
  readonly rev: number;
  /** The previous row, if it was requested and exists. */
  readonly prev: Uint8Array | undefined;
}

/** Runs a put with any options. The caller has checked that the lease exists. */
export function executePut(write: WriteTxn, r: PutRequest): PutOutcome {
  let value = r.value;
  let lease = r.lease;
  let prev: Uint8Array | undefined;
  if (r.ignoreValue || r.ignoreLease || r.prevKv) {
    prev = singleRow(write, r.key);
    if (r.ignoreValue || r.ignoreLease) {
      if (prev === undefined) return { error: errors.keyNotFound, rev: 0, prev: undefined };
      const former = decodeRowFields(prev);
      if (r.ignoreValue) value = former.value;
      if (r.ignoreLease) lease = former.lease;
    }
  }
  return { error: undefined, rev: write.put(r.key, value, lease), prev: r.prevKv ? prev : undefined };
}

export interface DeleteOutcome {
  readonly deleted: number;
  readonly rev: number;
  /** The deleted rows, if they were requested. */
  readonly prev: readonly Uint8Array[];
}

export function* executeDeleteRange(
  write: WriteTxn,
  r: DeleteRangeRequest,
  budget: TimeSliceBudget,
): PausableSteps<DeleteOutcome> {
  const range = toStoreKeyRange(r.key, r.rangeEnd);
  const prev = r.prevKv ? (yield* rangeRows(write, { ...range, rev: 0, limit: 0, countOnly: false }, budget)).kvs : [];
  let sum = 0;
  let key = range.key;
  for (;;) {
    const { deleted, rev, next } = write.deleteRange({ key, end: range.end }, keysPerStep);
    sum += deleted;
    if (next === undefined) return { deleted: sum, rev, prev };
    key = next;
    if (budget.isOver()) yield;
  }
}

/** Reads a range of any size, page by page. */
function* rangeRows(view: TxnReadView, query: RangeQuery, budget: TimeSliceBudget): PausableSteps<RangeResult> {
  const { limit } = query;
  if (query.end === undefined || query.countOnly || (limit > 0 && limit <= keysPerStep)) return view.range(query);
  if (query.select !== undefined) return yield* selectRows(view, query, query.select, budget);
  const first = view.range({ ...query, limit: keysPerStep });
  const kvs = first.kvs;
  for (
    let last = kvs.at(-1);
    last !== undefined && kvs.length < first.count && kvs.length !== limit;
    last = kvs.at(-1)
  ) {
    if (budget.isOver()) yield;
    const left = limit > 0 ? Math.min(limit - kvs.length, keysPerStep) : keysPerStep;
    const page = view.range({ ...query, key: keyAfter(decodeRowFields(last).key), limit: left }).kvs;
    if (page.length === 0) break;
    for (const kv of page) kvs.push(kv);
  }
  return first;
}

/** Runs a query's `select` here instead of in the store, where it could not pause. */
function* selectRows(
  view: TxnReadView,
  query: RangeQuery,
  select: RowSelector,
  budget: TimeSliceBudget,
): PausableSteps<RangeResult> {
  let rev = 0;
  const selection = select(function* (pages) {
    const isUnwanted = pages?.isUnwanted;
    for (let key = pages?.from ?? query.key; ;) {
      const page = view.range({ ...query, key, isUnwanted, select: undefined, ...rowPageLimits });
      rev = page.rev;
      yield page.kvs;
      const last = page.kvs.at(-1);
      if (last === undefined || page.kvs.length === page.count) return;
      key = keyAfter(decodeRowFields(last).key);
    }
  });
  let step = selection.next();
  for (; step.done !== true; step = selection.next()) if (budget.isOver()) yield;
  return { ...step.value, rev, isSelected: true };
}

/** Appends the fields `deleted` (2) and `prev_kvs` (3) of a DeleteRangeResponse. */
export function* writeDeleteRangeResponse(
  outcome: DeleteOutcome,
  w: ProtoWriter,
  budget: TimeSliceBudget,
): PausableSteps<void> {
  if (outcome.deleted !== 0) {
    w.varint32(16);
    w.int64(outcome.deleted);
  }
  yield* writeRows(26, outcome.prev, w, budget);
}

/** Appends rows, each with the given tag. */
function* writeRows(
  tag: number,
  kvs: readonly Uint8Array[],
  w: ProtoWriter,
  budget: TimeSliceBudget,
): PausableSteps<void> {
  let n = 0;
  for (const kv of kvs) {
    w.varint32(tag);
    w.bytes(kv);
    if (++n % keysPerStep === 0 && budget.isOver()) yield;
  }
}

function singleRow(view: TxnReadView, key: Uint8Array): Uint8Array | undefined {
  return view.range(latestKeyQuery(key)).kvs[0];
}

/** Returns the chosen branches one after another, in order of execution. */
class BranchIterator {
  readonly #taken: readonly boolean[];
  #next = 0;

  constructor(taken: readonly boolean[]) {
    this.#taken = taken;
  }

  next(): boolean {
    return mustExist(this.#taken[this.#next++], 'every executed txn has its branch decided');
  }
}

/** The state that the checks of one transaction share. */
interface TxnCheckState {
  readonly view: TxnReadView;
  readonly scope: TxnCheckContext;
  readonly branches: BranchIterator;
  readonly budget: TimeSliceBudget;
  readonly tally: StoreReadCounter;
  /** The keys that the transaction has deleted so far; undefined before the first delete. */
  deletes: TxnDeletedKeys | undefined;
  /** Number of checked operations. */
  done: number;
}

function* checkOps(checks: TxnCheckState, txn: TxnRequest): PausableSteps<Status | undefined> {
  const { branches, budget } = checks;
  for (const op of branches.next() ? txn.success : txn.failure) {
    const error = op.requestTxn === undefined ? checkOp(checks, op) : yield* checkOps(checks, op.requestTxn);
    if (error !== undefined) return error;
    if (++checks.done % txnOpsPerStep === 0 && budget.isOver()) yield;
  }
  return undefined;
}

function checkOp(checks: TxnCheckState, op: RequestOp): Status | undefined {
  if (op.requestRange !== undefined) return checkRevision(op.requestRange, checks.scope);
  if (op.requestPut !== undefined) return checkPutState(checks, op.requestPut);
  if (op.requestDeleteRange !== undefined) (checks.deletes ??= new TxnDeletedKeys()).delete(op.requestDeleteRange);
  return undefined;
}

/**
 * Checks the revision of a range within a transaction. Unlike in a plain Range, a negative revision is not simply the
 * newest one: it fails as compacted if it is below the compacted revision, which is initially −1.
 */
function checkRevision(r: RangeRequest, scope: TxnCheckContext): Status | undefined {
  if (r.revision === 0) return undefined;
  if (r.revision > scope.rev) return errors.futureRev;
  return r.revision < scope.compactRev ? errors.compacted : undefined;
}

function checkPutState({ view, scope, tally, deletes }: TxnCheckState, r: PutRequest): Status | undefined {
  if (r.lease !== 0n && !scope.hasLease(r.lease)) return errors.leaseNotFound;
  if (!r.ignoreValue && !r.ignoreLease) {
    deletes?.put(r.key);
    return undefined;
  }
  // A put with `ignore_value` or `ignore_lease` fails if this transaction has deleted its key. This member never
  // proposes such a transaction (see `checkTxnRequest`), but another member may.
  if (deletes?.has(r.key) === true) return errors.keyNotFound;
  tally.reads++;
  return singleRow(view, r.key) === undefined ? errors.keyNotFound : undefined;
}

const scratchBytes = 4096;
/** The shared response buffer is not kept for the next transaction if it has grown beyond this size. */
const scratchBytesMax = 1 << 20;
/** The buffer that transactions share; undefined while one of them uses it. */
let scratch: ProtoWriter | undefined;

/** The state that the operations of one transaction share. */
interface TxnRunState {
  readonly view: TxnReadView;
  /** Undefined for a transaction that only reads. */
  readonly write: WriteTxn | undefined;
  readonly branches: BranchIterator;
  readonly w: ProtoWriter;
  readonly budget: TimeSliceBudget;
  /** Number of operations that were run. */
  operations: number;
  /** Number of store reads and writes that the executed operations have made. */
  calls: number;
}

/** Appends the fields `succeeded` (2) and `responses` (3) of a TxnResponse. */
function* runTxn(run: TxnRunState, txn: TxnRequest): PausableSteps<void> {
  const { branches, w, budget } = run;
  const succeeded = branches.next();
  if (succeeded) {
    w.varint32(16);
    w.varint32(1);
  }
  for (const op of succeeded ? txn.success : txn.failure) {
    w.varint32(26);
    const mark = w.beginMessage();
    if (op.requestPut !== undefined) runPut(run, op.requestPut);
    else if (op.requestRange !== undefined) {
      if (op.requestRange.rangeEnd.length === 0) runGet(run, op.requestRange);
      else yield* runRange(run, op.requestRange);
    } else if (op.requestDeleteRange !== undefined) {
      if (op.requestDeleteRange.rangeEnd.length === 0) runDeleteKey(run, op.requestDeleteRange);
      else yield* runDeleteRange(run, op.requestDeleteRange);
    } else if (op.requestTxn !== undefined) {
      w.varint32(34);
      const inner = w.beginMessage();
      // A nested transaction has an empty header.
      w.varint32(10);
      w.varint32(0);
      yield* runTxn(run, op.requestTxn);
      w.endMessage(inner);
    }
    w.endMessage(mark);
    if (++run.operations % txnOpsPerStep === 0 && budget.isOver()) yield;
  }
}

// Each of the following functions appends one field of a ResponseOp: response_range 1, response_put 2,
// response_delete_range 3.

function runGet(run: TxnRunState, r: RangeRequest): void {
  const { view, w } = run;
  run.calls++;
  const result = view.range(toRangeQuery(r));
  w.varint32(10);
  const mark = w.beginMessage();
  writeHeader(result.rev, w);
  writeRangeResponse(buildRangeResponse(r, result), w);
  w.endMessage(mark);
}

function* runRange(run: TxnRunState, r: RangeRequest): PausableSteps<void> {
  const { view, w, budget } = run;
  run.calls++;
  const result = yield* rangeRows(view, toRangeQuery(r), budget);
  const answer = yield* buildRangeResponseSteps(r, result, budget);
  w.varint32(10);
  const mark = w.beginMessage();
  writeHeader(result.rev, w);
  yield* writeRows(18, answer.kvs, w, budget);
  writeRangeResponse({ ...answer, kvs: [] }, w);
  w.endMessage(mark);
}

function runPut(run: TxnRunState, r: PutRequest): void {
  const { write, w } = run;
  run.calls += countPutStoreOps(r);
  const outcome = executePut(mustExist(write, 'a txn that writes has a write transaction'), r);
  mustExist(outcome.error === undefined ? outcome : undefined, 'a checked put does not fail');
  w.varint32(18);
  const mark = w.beginMessage();
  writeHeader(outcome.rev, w);
  if (outcome.prev !== undefined) {
    w.varint32(18);
    w.bytes(outcome.prev);
  }
  w.endMessage(mark);
}

function runDeleteKey(run: TxnRunState, r: DeleteRangeRequest): void {
  const { w } = run;
  const write = mustExist(run.write, 'a txn that writes has a write transaction');
  run.calls += countDeleteStoreOps(r);
  const prev = r.prevKv ? singleRow(write, r.key) : undefined;
  const { deleted, rev } = write.deleteRange(singleKeyRange(r.key));
  w.varint32(26);
  const mark = w.beginMessage();
  writeHeader(rev, w);
  if (deleted !== 0) {
    w.varint32(16);
    w.varint32(deleted);
  }
  if (prev !== undefined) {
    w.varint32(26);
    w.bytes(prev);
  }
  w.endMessage(mark);
}

function* runDeleteRange(run: TxnRunState, r: DeleteRangeRequest): PausableSteps<void> {
  const { write, w, budget } = run;
  run.calls += countDeleteStoreOps(r);
  const outcome = yield* executeDeleteRange(mustExist(write, 'a txn that writes has a write transaction'), r, budget);
  w.varint32(26);
  const mark = w.beginMessage();
  writeHeader(outcome.rev, w);
  yield* writeDeleteRangeResponse(outcome, w, budget);
  w.endMessage(mark);
}

/** The headers of operations in a transaction contain only the revision. */
function writeHeader(rev: number, w: ProtoWriter): void {
  w.varint32(10);
  const mark = w.beginMessage();
  w.varint32(24);
  w.int64(rev);
  w.endMessage(mark);
}
