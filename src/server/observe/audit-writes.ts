/**
 * Determines from the encoded response what a transaction or deletion changed. Skips its key-value pairs, so that a
 * large response costs no more than a small one.
 */
import type { RequestOp, TxnRequest } from '../../api/gen/etcdserverpb.ts';
import { ProtoReader } from '../../api/proto-io.ts';
import type { AuditedKeyRange } from './audit-subject.ts';

/** A written key, or a range with the number of deleted keys. */
export interface AuditedWrite extends AuditedKeyRange {
  readonly deleted?: number;
}

interface TxnOutcome {
  /** Whether the conditions held, so that `success` ran rather than `failure`. */
  readonly succeeded: boolean;
  readonly writes: readonly AuditedWrite[];
}

/** The response to one operation of the branch that ran. */
type OperationSummary = { readonly deleted: number } | { readonly txn: TxnSummary };

interface TxnSummary {
  succeeded: boolean;
  readonly operations: (OperationSummary | undefined)[];
}

/** Tags of the fields: number and wire type. */
const txnSucceeded = (2 << 3) | 0;
const txnResponses = (3 << 3) | 2;
const operationDeleteRange = (3 << 3) | 2;
const operationTxn = (4 << 3) | 2;
const rangeDeleted = (2 << 3) | 0;

/** @param answer  an encoded TxnResponse, split into buffers at field boundaries */
export function parseTxnOutcome(request: TxnRequest, answer: readonly Uint8Array[]): TxnOutcome {
  const read: TxnSummary = { succeeded: false, operations: [] };
  for (const part of answer) readTxn(new ProtoReader(part), part.length, read);
  return { succeeded: read.succeeded, writes: [...listTxnWrites(request, read)] };
}

/**
 * The number of deleted keys.
 * @param answer  an encoded DeleteRangeResponse, split into buffers at field boundaries
 */
export function parseDeletedCount(answer: readonly Uint8Array[]): number {
  return answer.reduce((sum, part) => sum + readDeleted(new ProtoReader(part), part.length), 0);
}

function* listTxnWrites(txn: TxnRequest, { succeeded, operations }: TxnSummary): Generator<AuditedWrite> {
  const branch = succeeded ? txn.success : txn.failure;
  for (const [i, operation] of branch.entries()) yield* listOperationWrites(operation, operations[i]);
}

function* listOperationWrites(
  { requestPut, requestDeleteRange, requestTxn }: RequestOp,
  answer: OperationSummary | undefined,
): Generator<AuditedWrite> {
  if (requestPut !== undefined)
    yield { key: requestPut.key, lease: requestPut.lease, ignoreLease: requestPut.ignoreLease };
  if (answer === undefined) return;
  if (requestTxn !== undefined && 'txn' in answer) yield* listTxnWrites(requestTxn, answer.txn);
  if (requestDeleteRange !== undefined && 'deleted' in answer && answer.deleted > 0)
    yield { key: requestDeleteRange.key, rangeEnd: requestDeleteRange.rangeEnd, deleted: answer.deleted };
}

function readTxn(reader: ProtoReader, end: number, into: TxnSummary): void {
  while (reader.pos < end) {
    const tag = reader.varint32();
    if (tag === txnSucceeded) into.succeeded = reader.bool();
    else if (tag === txnResponses) into.operations.push(readOperation(reader, reader.messageEnd()));
    else reader.skip(tag);
  }
}

function readOperation(reader: ProtoReader, end: number): OperationSummary | undefined {
  let answer: OperationSummary | undefined;
  while (reader.pos < end) {
    const tag = reader.varint32();
    if (tag === operationDeleteRange) answer = { deleted: readDeleted(reader, reader.messageEnd()) };
    else if (tag === operationTxn) {
      answer = { txn: { succeeded: false, operations: [] } };
      readTxn(reader, reader.messageEnd(), answer.txn);
    } else reader.skip(tag);
  }
  return answer;
}

function readDeleted(reader: ProtoReader, end: number): number {
  let deleted = 0;
  while (reader.pos < end) {
    const tag = reader.varint32();
    if (tag === rangeDeleted) deleted = reader.int64();
    else reader.skip(tag);
  }
  return deleted;
}
