/** Finds out why a transaction was refused, and whether an earlier attempt without a response was written. */
import { Lease } from '../../api/gen/methods.ts';
import type { KeyValue } from '../../api/gen/mvccpb.ts';
import { emptyBytes } from '../../base/bytes.ts';
import { isOpAlreadyApplied, type PlannedChange, requestOpKey } from '../planned-change.ts';
import { BatchedKeyReader, findEtcdErrorName, type RpcCaller } from '../txn-splitter.ts';

/** A change can still be written, or its result is there already, or it conflicts with what has happened since. */
export type ChangeState = 'open' | 'applied' | 'conflicting';

interface Guard {
  readonly key: Uint8Array;
  readonly modRevision: number;
}

/** A guard, and the state of its key without the value. */
interface CheckedGuard extends Guard {
  readonly found: KeyValue | undefined;
}

const holds = ({ modRevision, found }: CheckedGuard): boolean => modRevision === (found?.modRevision ?? 0);

const listGuards = ({ compare }: PlannedChange): Guard[] =>
  compare.map(({ key = emptyBytes, modRevision = 0 }) => ({ key, modRevision }));

async function checkGuards(reader: BatchedKeyReader, guards: readonly Guard[]): Promise<CheckedGuard[]> {
  const found = await reader.find(
    guards.map(({ key }) => key),
    { keysOnly: true },
  );
  return guards.map((guard, i) => ({ ...guard, found: found[i] }));
}

/** Returns the state of each change. Reads values only of the keys that have changed. */
export async function classifyChanges(caller: RpcCaller, changes: readonly PlannedChange[]): Promise<ChangeState[]> {
  const reader = new BatchedKeyReader(caller);
  const guards = (await checkGuards(reader, changes.flatMap(listGuards))).values();
  const broken = new Set(changes.filter(({ compare }) => !guards.take(compare.length).toArray().every(holds)));
  const found = (await reader.find([...broken].flatMap(({ operations }) => operations.map(requestOpKey)))).values();
  const ended = broken.size === 0 ? await findEndedLeases(caller, changes) : new Set<bigint>();
  return changes.map((change) => {
    if (!broken.has(change)) return listLeases(change).some((lease) => ended.has(lease)) ? 'conflicting' : 'open';
    const results = change.operations.map((operation) => isOpAlreadyApplied(operation, found.next().value));
    return results.includes(false) ? 'conflicting' : 'applied';
  });
}

export const listLeases = ({ operations }: PlannedChange): bigint[] =>
  operations.map(({ requestPut }) => requestPut?.lease ?? 0n).filter((lease) => lease !== 0n);

async function findEndedLeases(caller: RpcCaller, changes: readonly PlannedChange[]): Promise<Set<bigint>> {
  const ended = new Set<bigint>();
  for (const ID of new Set(changes.flatMap(listLeases)))
    if ((await caller.call(Lease.leaseTimeToLive, { ID })).TTL < 0) ended.add(ID);
  return ended;
}

/**
 * Finds the revision at which a transaction was written whose response was lost, even if its keys have changed since.
 * Call it after a second attempt was refused, so that the first cannot arrive later.
 * @returns 'unknown' if the history that would tell has been compacted
 */
export async function findLostWrite(
  caller: RpcCaller,
  changes: readonly PlannedChange[],
): Promise<number | 'notWritten' | 'unknown'> {
  const reader = new BatchedKeyReader(caller);
  const guards = await checkGuards(reader, changes.flatMap(listGuards));
  // A key that was created may be missing again, but no key returns to an earlier revision.
  const existing = guards.filter(({ modRevision }) => modRevision !== 0);
  if (existing.some(holds) || guards.every(holds)) return 'notWritten';
  const current = await findCommonWrite(reader, changes);
  if (current !== undefined) return current;
  try {
    const revision =
      existing[0] === undefined
        ? guards.reduce((first, { found }) => Math.min(first, found?.createRevision ?? Infinity), Infinity)
        : await findFirstChange(caller, existing[0], reader.revision);
    if (!(await checkGuards(new BatchedKeyReader(caller, revision - 1), guards)).every(holds)) return 'notWritten';
    return (await isWrittenAt(new BatchedKeyReader(caller, revision), changes, revision)) ? revision : 'notWritten';
  } catch (error) {
    if (findEtcdErrorName(error) !== 'compacted') throw error;
    return 'unknown';
  }
}

/** Returns the revision that all put keys have now, if nothing of the changes is missing. This needs no history. */
async function findCommonWrite(
  reader: BatchedKeyReader,
  changes: readonly PlannedChange[],
): Promise<number | undefined> {
  const put = changes.flatMap(({ operations }) => operations).find(({ requestPut }) => requestPut !== undefined);
  const [kv] = put === undefined ? [] : await reader.find([requestOpKey(put)], { keysOnly: true });
  return kv !== undefined && (await isWrittenAt(reader, changes, kv.modRevision)) ? kv.modRevision : undefined;
}

/** Whether the reader sees the results of all changes, and each put key was last written at `revision`. */
async function isWrittenAt(
  reader: BatchedKeyReader,
  changes: readonly PlannedChange[],
  revision: number,
): Promise<boolean> {
  const operations = changes.flatMap((change) => change.operations);
  const found = await reader.find(operations.map(requestOpKey));
  return operations.every(
    (operation, i) => isOpAlreadyApplied(operation, found[i]) && (found[i]?.modRevision ?? revision) === revision,
  );
}

/** Searches for the first readable revision at which a guard fails. It must fail at `newest`. */
async function findFirstChange(caller: RpcCaller, guard: Guard, newest: number): Promise<number> {
  let [low, high] = [guard.modRevision, newest];
  while (low + 1 < high) {
    const middle = Math.floor((low + high) / 2);
    const checked = await checkGuards(new BatchedKeyReader(caller, middle), [guard]).catch((error: unknown) => {
      if (findEtcdErrorName(error) !== 'compacted') throw error;
      return [];
    });
    if (checked.every(holds)) low = middle;
    else high = middle;
  }
  return high;
}
