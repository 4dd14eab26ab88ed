/**
 * Wait queues for locks and elections. Each participant writes a key under a common prefix, attached to its lease. The
 * key with the lowest create revision owns the lock; the others wait for their predecessors, as in etcd's Go client.
 */
import {
  RangeRequest_SortOrder as SortOrder,
  RangeRequest_SortTarget as SortTarget,
  type RequestOp,
  type TxnResponse,
} from '../../api/gen/etcdserverpb.ts';
import * as rpc from '../../api/gen/methods.ts';
import type { KeyValue } from '../../api/gen/mvccpb.ts';
import type { MessageInit } from '../../api/proto-io.ts';
import { Code, RpcError } from '../../api/status.ts';
import { copyBytes, equalBytes, prefixEnd, utf8Bytes, utf8Text } from '../../base/bytes.ts';
import type { CallOptions } from '../../wire/channel.ts';
import { compare, op, type Client } from '../client.ts';
import { WatchCanceledError } from '../errors.ts';
import { retryWhileUnreachable } from '../outage.ts';
import { rethrowAsLeaseExpired, type Session, type WaitOptions } from './session.ts';
import { responseRevision } from '../revision.ts';
import { clientClock, sleepOrCancel } from '../timers.ts';
import { sleep } from '../../base/sleep.ts';

export const lockWaiterKey = (prefix: Uint8Array, lease: bigint): Uint8Array =>
  Buffer.concat([prefix, utf8Bytes(lease.toString(16))]);

/** Reads the owner: the key with the lowest create revision under the prefix. */
const ownerOp = (prefix: Uint8Array): MessageInit<RequestOp> => ({
  requestRange: {
    key: prefix,
    rangeEnd: prefixEnd(prefix),
    sortOrder: SortOrder.ASCEND,
    sortTarget: SortTarget.CREATE,
    limit: 1,
  },
});

/**
 * Writes the session's own key under the prefix unless it exists, and reads the lock's owner in the same transaction.
 * Returns the key's create revision, which no other key in the queue has.
 *
 * Keys that were restored or copied in one transaction share a create revision, so each would count as the oldest. If
 * the session's key is one of them, it is moved to the end of the queue.
 */
export async function joinLockQueue(
  session: Pick<Session, 'client' | 'lease'>,
  prefix: Uint8Array,
  key: Uint8Array,
  value: Uint8Array,
  options: WaitOptions,
): Promise<{ response: TxnResponse; revision: number; owner: KeyValue | undefined }> {
  const { client, lease } = session;
  const { signal } = options;
  for (;;) {
    const response = await client
      .txn()
      .if(compare.createRevision(key, '=', 0))
      .then(op.put(key, value, { lease }), ownerOp(prefix))
      .else(op.get(key), ownerOp(prefix))
      .commit({ signal })
      .catch(rethrowAsLeaseExpired);
    const owner = response.responses[1]?.responseRange?.kvs[0];
    if (response.succeeded) return { response, revision: responseRevision(response), owner };
    const revision = response.responses[0]?.responseRange?.kvs[0]?.createRevision ?? 0;
    const created = { minCreateRevision: revision, maxCreateRevision: revision };
    const { kvs } = await client.call(
      rpc.KV.range,
      { key: prefix, rangeEnd: prefixEnd(prefix), ...created, keysOnly: true, limit: 2 },
      { signal },
    );
    if (kvs.length === 1 && kvs.every((kv) => equalBytes(kv.key, key))) return { response, revision, owner };
    await deleteWaiterKey(client, key, revision, { signal });
  }
}

/**
 * Deletes a session's key from a queue, but never a later key of the same name: a hung member may apply the deletion
 * after the session has acquired the lock again.
 * @param created  the key's create revision; if unknown, it is read first
 */
export async function deleteWaiterKey(
  client: Client,
  key: Uint8Array,
  created: number | undefined,
  options: CallOptions,
): Promise<void> {
  const revision = created ?? (await client.getOne(key, { ...options, keysOnly: true }))?.createRevision;
  if (revision === undefined) return;
  await client
    .txn()
    .if(compare.createRevision(key, '=', revision))
    .then(op.delete(key))
    .commit(options);
}

/** How long to wait for the deletion of an abandoned key, ms. After that, the deletion continues in the background. */
export const waiterKeyDeleteTimeoutMs = 1000;
/** Delay before retrying the deletion of an abandoned key, ms. */
const retryDelayMs = 500;

/** After these errors, the key may still exist, and a retry may succeed. */
const transientErrors: ReadonlySet<Code> = new Set([Code.Unavailable, Code.DeadlineExceeded, Code.ResourceExhausted]);
export const isRetryableDeleteError = (error: unknown): boolean =>
  error instanceof RpcError && transientErrors.has(error.code);

/**
 * Deletes an abandoned key, which would otherwise block all later waiters for as long as the session lives. Retries
 * until a member responds or the session ends.
 */
export async function deleteAbandonedKey(
  { client, lost }: Session,
  remove: (options: CallOptions) => Promise<unknown>,
): Promise<void> {
  while (!client.connection.closed) {
    try {
      await remove({ timeoutMs: waiterKeyDeleteTimeoutMs });
      return;
    } catch (error) {
      if (!isRetryableDeleteError(error) || lost.aborted) return;
    }
    await sleep(clientClock, retryDelayMs, lost);
  }
}

/** Waits for `done`, but not longer than `waiterKeyDeleteTimeoutMs`. Returns whether it is done. */
export async function awaitKeyDeletionBriefly(done: Promise<void>): Promise<boolean> {
  const over = new AbortController();
  const late = sleepOrCancel(waiterKeyDeleteTimeoutMs, over.signal).then(
    () => false,
    () => false,
  );
  const isDone = await Promise.race([done.then(() => true), late]);
  over.abort();
  return isDone;
}

/**
 * Deletes the key of a waiter that has given up. Returns false if no member has responded yet; the deletion then
 * continues in the background.
 */
export function leaveLockQueue(session: Session, key: Uint8Array): Promise<boolean> {
  return awaitKeyDeletionBriefly(deleteAbandonedKey(session, (options) => session.client.delete(key, options)));
}

export interface LockQueueOptions extends WaitOptions {
  /** Matches the part of a waiter's key after the prefix. Set it if unrelated keys may share the prefix. */
  readonly waiterKeyPattern?: RegExp | undefined;
}

/** Keys read at a time when looking for a predecessor. */
const pageKeys = 1000;

/**
 * The newest key of the queue that is older than `revision`, with the revision at which it was
 * read.
 */
export async function findPrecedingWaiter(
  client: Client,
  prefix: Uint8Array,
  revision: number,
  { signal, waiterKeyPattern }: LockQueueOptions,
): Promise<{ readonly waiterKey: KeyValue | undefined; readonly asOf: number }> {
  for (let newest = revision - 1, limit = 1; ;) {
    const older = await client.call(
      rpc.KV.range,
      {
        key: prefix,
        rangeEnd: prefixEnd(prefix),
        sortOrder: SortOrder.DESCEND,
        sortTarget: SortTarget.CREATE,
        limit,
        keysOnly: true,
        maxCreateRevision: newest,
      },
      { signal },
    );
    const waiterKey = older.kvs.find(
      (kv) => waiterKeyPattern?.test(utf8Text(kv.key.subarray(prefix.length))) !== false,
    );
    const last = older.kvs.at(-1);
    if (waiterKey !== undefined || last === undefined || older.kvs.length < limit)
      return { waiterKey, asOf: responseRevision(older) };
    // More keys may share the create revision of the page's last key, so the next page starts at that revision again.
    // If that revision filled the whole page, double the limit.
    limit = Math.max(pageKeys, last.createRevision === newest ? 2 * limit : 0);
    newest = last.createRevision;
  }
}

/**
 * Waits until the queue has no key older than `revision`.
 * @throws the signal's reason
 */
export async function waitForEarlierWaiters(
  client: Client,
  prefix: Uint8Array,
  revision: number,
  options: LockQueueOptions,
): Promise<void> {
  for (;;) {
    const { waiterKey, asOf } = await retryWhileUnreachable(
      () => findPrecedingWaiter(client, prefix, revision, options),
      options.signal,
    );
    if (waiterKey === undefined) return;
    try {
      await retryWhileUnreachable(() => waitForKeyDeletion(client, waiterKey.key, asOf, options), options.signal);
    } catch (error) {
      // If the watch's revision was compacted during a disconnect, read again to see whether the key still exists.
      if (!(error instanceof WatchCanceledError) || error.compactRevision === 0) throw error;
    }
  }
}

/**
 * Waits until a key is deleted.
 * @param revision  a revision at which the key existed.
 * @throws the signal's reason; WatchCanceledError after a compaction
 */
export async function waitForKeyDeletion(
  client: Client,
  key: Uint8Array,
  revision: number,
  options: WaitOptions,
): Promise<void> {
  const watcher = client.watch(copyBytes(key), { startRevision: revision, noPut: true, signal: options.signal });
  // Leaving the loop ends the watch.
  for await (const batch of watcher) if (batch.events.length > 0) return;
  options.signal?.throwIfAborted();
}
