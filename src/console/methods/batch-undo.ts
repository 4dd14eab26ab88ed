/**
 * Takes back a planned change of many keys that was carried out in part: each key gets what it had
 * when the change was planned, unless somebody has changed it since.
 */
import { KV } from '../../api/gen/methods.ts';
import type { KeyValue } from '../../api/gen/mvccpb.ts';
import { isOpAlreadyApplied, requestOpKey } from '../../bulk/guarded-writer.ts';
import { isLockKey } from '../../bulk/lock-key.ts';
import { TxnChangeBatcher } from '../../bulk/change-batcher.ts';
import {
  type KeyConflict,
  alwaysFalseCompare,
  type PlannedChange,
  modRevisionGuard,
} from '../../bulk/planned-change.ts';
import { type RpcCaller, TxnSplitter } from '../../bulk/txn-splitter.ts';

/** @param revision  the revision at which the changes were planned */
export async function* planBatchUndo(
  caller: RpcCaller,
  changes: AsyncIterable<PlannedChange | KeyConflict>,
  revision: number,
): AsyncGenerator<PlannedChange, void> {
  const batches = new TxnChangeBatcher();
  for await (const change of changes) {
    const full = change.sign === '!' ? undefined : batches.add(change);
    if (full !== undefined) yield* reverseChanges(caller, full, revision);
  }
  yield* reverseChanges(caller, batches.rest, revision);
}

/** Whether a key was written once since the plan, or is gone. Somebody else may have written the same value later. */
function isNextVersion(was: KeyValue | undefined, is: KeyValue | undefined): boolean {
  if (is === undefined) return true;
  return is.version === (was?.version ?? 0) + 1 && is.createRevision === (was?.createRevision ?? is.modRevision);
}

async function* reverseChanges(
  caller: RpcCaller,
  changes: readonly PlannedChange[],
  revision: number,
): AsyncGenerator<PlannedChange, void> {
  const keys = changes.flatMap(({ operations }) => operations.map(requestOpKey));
  const before = await readKeyValuesAt(caller, keys, revision);
  const now = await readKeyValuesAt(caller, keys, 0);
  let at = 0;
  for (const { key: name, operations } of changes) {
    const first = at;
    at += operations.length;
    const touched = operations.map((operation, i) => ({
      operation,
      key: requestOpKey(operation),
      was: before[first + i],
      is: now[first + i],
    }));
    if (touched.every(({ was, is }) => was?.modRevision === is?.modRevision)) continue;
    const isOurs = touched.every(
      ({ operation, was, is }) => isOpAlreadyApplied(operation, is) && isNextVersion(was, is),
    );
    const isLock = touched.some(({ was, is }) => was !== undefined && is === undefined && isLockKey(was));
    yield {
      sign: '~',
      key: name,
      // Keys that somebody else has changed, and those of locks, are not written, and are counted as lost.
      compare:
        isOurs && !isLock
          ? touched.map(({ key, is }) => modRevisionGuard(key, is?.modRevision ?? 0))
          : [alwaysFalseCompare(name)],
      operations: touched.map(({ key, was }) =>
        was === undefined
          ? { requestDeleteRange: { key } }
          : { requestPut: { key, value: was.value, lease: was.lease } },
      ),
      bytes: touched.reduce((sum, { key, was }) => sum + key.length + (was?.value.length ?? 0), 0),
    };
  }
}

async function readKeyValuesAt(
  caller: RpcCaller,
  keys: readonly Uint8Array[],
  revision: number,
): Promise<(KeyValue | undefined)[]> {
  const found: (KeyValue | undefined)[] = [];
  await new TxnSplitter().each(keys, async (some) => {
    const { responses } = await caller.call(KV.txn, {
      success: some.map((key) => ({ requestRange: { key, revision } })),
    });
    for (const i of some.keys()) found.push(responses[i]?.responseRange?.kvs[0]);
  });
  return found;
}
