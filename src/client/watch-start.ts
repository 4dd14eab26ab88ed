/** What a call's response says about the first revision of a watch that is not confirmed yet. */
import type { RangeRequest, TxnRequest } from '../api/gen/etcdserverpb.ts';
import { KV } from '../api/gen/methods.ts';
import type { MessageInit } from '../api/proto-io.ts';
import { compareBytes, emptyBytes, isUnboundedRangeEnd } from '../base/bytes.ts';
import type { ClientDeleteResponse, ClientTxnResponse } from './responses.ts';

type KeyRange = Pick<MessageInit<RangeRequest>, 'key' | 'rangeEnd'>;

/**
 * Returns the first revision that the caller has not seen yet, judging by this response: for a read, the revision after
 * the one read; for a write, the revision written. Undefined if the response implies no revision.
 */
export function firstUnseenRevision(path: string, answer: unknown): number | undefined {
  const { header, deleted, responses = [] } = answer as Partial<ClientDeleteResponse & ClientTxnResponse>;
  if (header === undefined) return undefined;
  const wrote = (op: Partial<ClientTxnResponse['responses'][number]>): boolean =>
    op.responsePut !== undefined ||
    (op.responseDeleteRange?.deleted ?? 0) > 0 ||
    op.responseTxn?.responses.some(wrote) === true;
  switch (path) {
    case KV.put.path:
      return header.revision;
    case KV.deleteRange.path:
      return deleted === 0 ? header.revision + 1 : header.revision;
    case KV.txn.path:
      return responses.some(wrote) ? header.revision : header.revision + 1;
    case KV.range.path:
      return header.revision + 1;
    default:
      return undefined;
  }
}

/** Whether a range or a transaction reads or compares a key of `range`. */
export function readsRange(path: string, request: unknown, range: KeyRange): boolean {
  if (path !== KV.txn.path) return overlap((request ?? {}) as KeyRange, range);
  const { compare = [], success = [], failure = [] } = (request ?? {}) as MessageInit<TxnRequest>;
  const reads = [...success, ...failure].flatMap(({ requestRange }) => requestRange ?? []);
  return [...compare, ...reads].some((read) => overlap(read, range));
}

const overlap = (a: KeyRange, b: KeyRange): boolean => startsBeforeEnd(a, b) && startsBeforeEnd(b, a);

function startsBeforeEnd({ key = emptyBytes }: KeyRange, { key: otherKey = emptyBytes, rangeEnd }: KeyRange): boolean {
  if (!rangeEnd?.length) return compareBytes(key, otherKey) <= 0;
  return isUnboundedRangeEnd(rangeEnd) || compareBytes(key, rangeEnd) < 0;
}
