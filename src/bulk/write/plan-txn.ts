/** Builds the transaction that writes all of some changes, or none of them. */
import type { Compare, RequestOp, TxnRequest } from '../../api/gen/etcdserverpb.ts';
import type { MessageInit } from '../../api/proto-io.ts';
import { countOperations, type PlannedChange, requestOpKey } from '../planned-change.ts';
import { findEtcdErrorName } from '../txn-splitter.ts';

type Operations = MessageInit<RequestOp>[];

/** The default of `--max-txn-ops`. */
export const flatOperationsMax = 128;
/** Members limit the sum of the operations per nesting level, so the default allows 64 groups of 64. */
export const nestedOperationsMax = (flatOperationsMax / 2) ** 2;

export const sumOperations = (changes: readonly PlannedChange[]): number =>
  changes.reduce((sum, change) => sum + countOperations(change), 0);

export const buildFlatTxn = (
  changes: readonly PlannedChange[],
): { compare: MessageInit<Compare>[]; success: Operations } => ({
  compare: changes.flatMap((change) => change.compare),
  success: changes.flatMap((change) => change.operations),
});

/**
 * Nests the changes in groups, each with its own guards. If those fail, the group runs an invalid operation. A member
 * validates all chosen branches before it writes anything, so the whole transaction then fails: see `isAborted`.
 * @param absentLease  the ID of a lease that does not exist
 */
export function buildNestedTxn(changes: readonly PlannedChange[], absentLease: bigint): MessageInit<TxnRequest> {
  const groups = splitIntoGroups(changes).map(buildFlatTxn);
  const abortByPut = (operations: Operations): Operations | undefined => {
    const key = operations.find(({ requestPut }) => requestPut !== undefined)?.requestPut?.key;
    return key && [{ requestPut: { key, lease: absentLease } }];
  };
  return {
    success: groups.map((group) => ({
      requestTxn: { ...group, failure: abortByPut(group.success) ?? abortByRead(group.success) },
    })),
    // This never runs. etcd 3.4 applies its quota only to a transaction that has a put at its top level.
    failure: abortByPut(groups.flatMap(({ success }) => success)) ?? [],
  };
}

/**
 * Even a put that never runs counts against quotas, and deletions must work in a full database. So they abort by reading
 * a future revision. That read must stay nested: at the top level, the other members of an older etcd would drop it.
 */
const abortByRead = (operations: Operations): Operations =>
  operations
    .slice(0, 1)
    .map((operation) => ({ requestRange: { key: requestOpKey(operation), revision: Number.MAX_SAFE_INTEGER } }));

/** Whether a transaction wrote nothing because a nested guard failed, or a lease of its own puts has ended. */
export function isAborted(error: unknown): boolean {
  const name = findEtcdErrorName(error);
  return name === 'leaseNotFound' || name === 'futureRev';
}

/** Makes the number of groups about equal to their size, which minimizes the sum of both. */
function splitIntoGroups(changes: readonly PlannedChange[]): PlannedChange[][] {
  const operationsMax = Math.ceil(Math.sqrt(sumOperations(changes)));
  const groups: PlannedChange[][] = [];
  let operations = Infinity;
  for (const change of changes) {
    if (operations + countOperations(change) > operationsMax) {
      groups.push([]);
      operations = 0;
    }
    groups.at(-1)?.push(change);
    operations += countOperations(change);
  }
  return groups;
}
