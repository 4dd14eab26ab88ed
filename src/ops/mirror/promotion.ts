/**
 * Promotes a standby, and resets the topic positions that mirrors have copied to it. They are revisions of the source, so
 * their subscribers could skip messages.
 */
import { Compare_CompareTarget as Target, type RequestOp, type ResponseOp } from '../../api/gen/etcdserverpb.ts';
import { KV } from '../../api/gen/methods.ts';
import type { KeyValue } from '../../api/gen/mvccpb.ts';
import type { MessageInit } from '../../api/proto-io.ts';
import { emptyBytes, utf8Bytes } from '../../base/bytes.ts';
import { demotedKey, promotedKey } from '../../bulk/mirror-keys.ts';
import { isTxnTooLarge } from '../../bulk/txn-splitter.ts';
import type { Client } from '../../client/client.ts';
import { mayWriteHaveApplied } from '../../client/failover/retry.ts';
import type { CallOptions } from '../../wire/channel.ts';
import { readMirrorKeys, recordKey } from './record.ts';
import { SideError } from './side.ts';
import { findPositions, resetPosition } from './topic-positions.ts';

export interface Promotion {
  resetCount: number;
  /** Why positions may remain. */
  failure?: Error;
}

/** @throws EtcdError if the cluster could not be promoted */
export async function promote(client: Client, call: CallOptions): Promise<Promotion> {
  const result: Promotion = { resetCount: 0 };
  const fail = (error: Error): [] => {
    result.failure ??= error instanceof SideError ? (error.cause as Error) : error;
    return [];
  };
  const readRecords = (): Promise<readonly KeyValue[]> =>
    readMirrorKeys({ client, prefix: emptyBytes }, call).then(({ records }) => records, fail);

  async function commit(positions: readonly KeyValue[]): Promise<void> {
    const success = [{ requestPut: { key: promotedKey } }, ...planResets(positions)];
    try {
      result.resetCount += countPuts((await client.call(KV.txn, { success }, call)).responses) - 1;
    } catch (error) {
      if (positions.length === 1 || !isTxnTooLarge(error)) throw error;
      await commit(positions.slice(0, positions.length >> 1));
      await commit(positions.slice(positions.length >> 1));
    }
  }

  /** Returns whether it has promoted the cluster. */
  async function resetCopies(records: readonly KeyValue[]): Promise<boolean> {
    const found: KeyValue[][] = [];
    for (const record of records) {
      const copy = { client, prefix: record.key.subarray(recordKey(emptyBytes).length) };
      found.push(await findPositions(copy, (modRevision) => modRevision <= record.modRevision, call).catch(fail));
    }
    const positions = found.flat();
    if (positions.length === 0) return false;
    return commit(positions).then(
      () => true,
      (error: Error) => (fail(error), false),
    );
  }

  const mark = (): Promise<unknown> => client.call(KV.put, { key: promotedKey }, call);
  const searched = await readRecords();
  // A leader that dies takes the write with it. It can be repeated, and by the timeout there is a new leader.
  if (!(await resetCopies(searched)))
    await mark().catch((error: Error) => (mayWriteHaveApplied(error) ? mark() : Promise.reject(error)));
  // A running mirror may have copied positions during the search. By now it can no longer write.
  const isSearched = ({ modRevision }: KeyValue): boolean => searched.some((kv) => kv.modRevision === modRevision);
  await resetCopies((await readRecords()).filter((record) => !isSearched(record)));
  return result;
}

/**
 * Lets mirrors write to a promoted cluster again. Without the record of that, the next mirror would discard the writes
 * that were made since the promotion.
 */
export async function demote(client: Client, call: CallOptions): Promise<void> {
  const demotion = {
    compare: [{ key: promotedKey, target: Target.VERSION, version: 0 }],
    failure: [{ requestDeleteRange: { key: promotedKey } }, { requestPut: { key: demotedKey } }],
  };
  await client.call(KV.txn, demotion, call);
}

/**
 * Leaves a position alone if it was written since it was read, since its subscriber may be running. etcd limits the
 * operations along each path of a nested transaction, so groups admit thousands in all.
 */
function planResets(positions: readonly KeyValue[]): MessageInit<RequestOp>[] {
  const resets = positions.map(({ key, modRevision }) => ({
    requestTxn: {
      compare: [{ key, target: Target.MOD, modRevision }],
      success: [{ requestPut: { key, value: utf8Bytes(resetPosition) } }],
    },
  }));
  const size = Math.ceil(Math.sqrt(resets.length));
  return Array.from({ length: Math.ceil(resets.length / size) }, (_, i) => ({
    requestTxn: { success: resets.slice(i * size, (i + 1) * size) },
  }));
}

const countPuts = (responses: readonly ResponseOp[] = []): number =>
  responses.reduce((sum, op) => sum + (op.responsePut ? 1 : countPuts(op.responseTxn?.responses)), 0);
