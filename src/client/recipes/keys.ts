/**
 * Helpers for the keys of the recipes, which are named as in etcd's Go recipes, and for waiting on
 * them.
 */
import type { KeyValue } from '../../api/gen/mvccpb.ts';
import { utf8Bytes } from '../../base/bytes.ts';
import type { CallOptions } from '../../wire/channel.ts';
import { toBytes, compare, op, type Bytes, type Client, type KeyRangeOptions } from '../client.ts';
import { rethrowAsLeaseExpired, type WaitOptions } from '../concurrency/session.ts';
import { WatchCanceledError } from '../errors.ts';
import { retryWhileUnreachable, isClusterOutageError } from '../outage.ts';
import { responseRevision } from '../revision.ts';
import { sleepOrCancel } from '../timers.ts';

/** Maximum backoff after a conflict with another process, ms. */
const pauseMsMax = 50;

export const keyWithPrefix = (prefix: Bytes, text: string): Uint8Array =>
  Buffer.concat([toBytes(prefix, 'name'), utf8Bytes(text)]);

/** The current time in nanoseconds. The names only need to be unique, not accurate. */
export function uniqueTimestampName(): string {
  return String(BigInt(Date.now()) * 1_000_000n + (process.hrtime.bigint() % 1_000_000n));
}

/**
 * Creates a key.
 * @returns its revision, or undefined when the key exists.
 * @throws LeaseExpiredError when the lease is gone
 */
export async function createKeyIfAbsent(
  client: Client,
  key: Uint8Array,
  value: Bytes,
  options: CallOptions & { readonly lease?: bigint | undefined } = {},
): Promise<number | undefined> {
  const { lease, timeoutMs, signal, metadata } = options;
  const { succeeded, header } = await client
    .txn()
    .if(compare.version(key, '=', 0))
    .then(op.put(key, value, { lease }))
    .commit({ timeoutMs, signal, metadata })
    .catch(rethrowAsLeaseExpired);
  return succeeded ? responseRevision({ header }) : undefined;
}

/** Deletes a key if it is unchanged since it was read. Returns false if another process changed or deleted it first. */
export async function deleteIfUnchanged(client: Client, kv: KeyValue, options: CallOptions = {}): Promise<boolean> {
  const { succeeded } = await client
    .txn()
    .if(compare.modRevision(kv.key, '=', kv.modRevision))
    .then(op.delete(kv.key))
    .commit(options);
  return succeeded;
}

/**
 * Calls `run`. If it fails after the signal was aborted, throws the abort reason (such as a lost session) instead of
 * the error of whichever step was interrupted.
 */
export async function withAbortReason<T>(signal: AbortSignal | undefined, run: () => Promise<T>): Promise<T> {
  try {
    return await run();
  } catch (error) {
    signal?.throwIfAborted();
    throw error;
  }
}

/**
 * Retries a write until it is acknowledged. If a member fails during the write, its outcome is unknown. `write` is then
 * called again with `again` set to true, so it must be idempotent.
 * @throws any other error from `write`
 * @throws the signal's reason if it is aborted
 */
export function retryWriteUntilAcked<T>(write: (again: boolean) => Promise<T>, signal: AbortSignal): Promise<T> {
  return withAbortReason(signal, async () => {
    for (let attempt = 0, again = false; ; attempt++) {
      try {
        return await write(again);
      } catch (error) {
        if (!isClusterOutageError(error) || (error.unsent && !again)) throw error;
        again = true;
      }
      await backOffAfterConflict(attempt, { signal });
    }
  });
}

export function backOffAfterConflict(attempt: number, options: WaitOptions = {}): Promise<void> {
  return sleepOrCancel(Math.random() * Math.min(pauseMsMax, 2 ** attempt), options.signal);
}

export interface KeyEventFilter extends KeyRangeOptions {
  readonly key: Uint8Array;
  readonly type: 'put' | 'delete';
}

/**
 * Waits until one of the given `changes` happens after `revision`. Also resolves if `revision` was compacted during a
 * disconnect, since changes may have been missed. In both cases the caller should read the keys again. Keeps waiting
 * during an outage.
 * @throws the signal's reason
 */
export function waitForKeyEvent(
  client: Client,
  changes: readonly KeyEventFilter[],
  revision: number,
  options: WaitOptions = {},
): Promise<void> {
  return retryWhileUnreachable(() => firstChange(client, changes, revision, options), options.signal);
}

async function firstChange(
  client: Client,
  changes: readonly KeyEventFilter[],
  revision: number,
  options: WaitOptions,
): Promise<void> {
  options.signal?.throwIfAborted();
  const watchers = changes.map(({ key, type, ...span }) =>
    client.watch(key, {
      ...span,
      startRevision: revision + 1,
      noPut: type === 'delete',
      noDelete: type === 'put',
      signal: options.signal,
    }),
  );
  try {
    await Promise.race(
      watchers.map(async (watcher) => {
        for await (const { events } of watcher) if (events.length > 0) return;
      }),
    );
  } catch (error) {
    if (!(error instanceof WatchCanceledError) || error.compactRevision === 0) throw error;
  } finally {
    for (const watcher of watchers) watcher.cancel();
  }
  options.signal?.throwIfAborted();
}
