/** Writes all changes of a plan as one revision, or none of them. */
import type { TxnRequest } from '../api/gen/etcdserverpb.ts';
import { KV } from '../api/gen/methods.ts';
import type { MessageInit } from '../api/proto-io.ts';
import { compareBytes, emptyBytes } from '../base/bytes.ts';
import { OperationError } from '../base/operation-error.ts';
import { pluralizeCount } from '../base/text/plural.ts';
import { compare } from '../client/txn.ts';
import type { PlannedChange } from './planned-change.ts';
import { BatchedKeyReader, findEtcdErrorName, isTxnTooLarge, type RpcCaller } from './txn-splitter.ts';
import { describeSize } from './value-size.ts';

type FlatTxn = { readonly compare: PlannedChange['compare']; readonly success: PlannedChange['operations'] };

const keysChangedError = (): OperationError =>
  new OperationError(
    'failed',
    'nothing was written: another client changed keys after the plan was made; run the command again',
    { reason: 'keyChanged' },
  );

/**
 * @returns the revision of the changes
 * @throws OperationError if a key has changed since the plan was made, or the plan does not fit into one transaction
 */
export async function writeAtomically(caller: RpcCaller, changes: readonly PlannedChange[]): Promise<number> {
  const txn = { compare: changes.flatMap((c) => c.compare), success: changes.flatMap((c) => c.operations) };
  try {
    const { succeeded, header } = await caller.call(KV.txn, txn).catch(async (error: unknown) => {
      if (findEtcdErrorName(error) !== 'tooManyOps') throw error;
      return caller.call(KV.txn, await nestTransaction(caller, txn));
    });
    if (!succeeded) throw keysChangedError();
    return header?.revision ?? 0;
  } catch (error) {
    if (!isTxnTooLarge(error)) throw error;
    const largest = changes.reduce((a, b) => (b.bytes > a.bytes ? b : a));
    throw new OperationError(
      'failed',
      `nothing was written: a change of ${pluralizeCount(changes.length, 'key')} does not fit into one transaction (${(error as Error).message}); raise the members' --max-txn-ops or --max-request-bytes, or leave out --atomic. The largest key is ${describeSize(largest)}`,
      { reason: 'tooLargeForAtomic' },
    );
  }
}

/**
 * The server limits the sum of the operations per nesting level, so the default of 128 allows 64 groups of 64.
 * Conditions cannot be grouped like that. They are checked here, and replaced by one condition: that no key from the
 * first to the last has been put since this check.
 */
async function nestTransaction(caller: RpcCaller, txn: FlatTxn): Promise<MessageInit<TxnRequest>> {
  const keys = txn.compare.map(({ key }) => key ?? emptyBytes);
  const sorted = keys.toSorted(compareBytes);
  const [first = emptyBytes, last = emptyBytes] = [sorted[0], sorted.at(-1)];
  const revision = (await caller.call(KV.range, { key: first, countOnly: true })).header?.revision ?? 0;
  const found = await new BatchedKeyReader(caller, revision).find(keys);
  if (txn.compare.some(({ modRevision }, i) => modRevision !== (found[i]?.modRevision ?? 0))) throw keysChangedError();
  const size = Math.ceil(Math.sqrt(txn.success.length));
  return {
    compare: [{ ...compare.modRevision(first, '<', revision + 1), rangeEnd: Buffer.concat([last, new Uint8Array(1)]) }],
    success: Array.from({ length: Math.ceil(txn.success.length / size) }, (_, i) => ({
      requestTxn: { success: txn.success.slice(i * size, (i + 1) * size) },
    })),
  };
}
