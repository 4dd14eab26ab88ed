/** Helpers for the keys of the recipes, which are named as in etcd's Go recipes. */
import type { KeyValue } from '../../api/gen/mvccpb.ts';
import { equalBytes, utf8Bytes } from '../../base/bytes.ts';
import type { CallOptions } from '../../wire/channel.ts';
import { toBytes, type Bytes } from '../arguments.ts';
import { compare, op } from '../txn.ts';
import type { Client } from '../client.ts';
import { rethrowAsLeaseExpired, type WaitOptions } from '../concurrency/session.ts';
import { recoverLostResponse } from '../failover/outage.ts';
import { responseRevision } from '../revision.ts';
import { pauseCall } from '../timers.ts';

/** Maximum backoff after a conflict with another process, ms. */
const pauseMsMax = 50;

export const keyWithPrefix = (prefix: Bytes, text: string): Uint8Array =>
  Buffer.concat([toBytes(prefix, 'name'), utf8Bytes(text)]);

let lastTimestampNs = 0n;

/**
 * The current time in nanoseconds, roughly. One process's names increase, since a copy to another cluster writes items and
 * messages in the order of their names.
 */
export function uniqueTimestampName(): string {
  const nowNs = BigInt(Date.now()) * 1_000_000n + (process.hrtime.bigint() % 1_000_000n);
  lastTimestampNs = nowNs > lastTimestampNs ? nowNs : lastTimestampNs + 1n;
  return String(lastTimestampNs);
}

/** A value by which a writer recognises its own write. */
export const uniqueValue = (): string => `${uniqueTimestampName()}-${Math.random()}`;

/**
 * Creates a key. Its name or value must be unique, since the key is read back if the response is lost.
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
  const write = client
    .txn()
    .if(compare.version(key, '=', 0))
    .then(op.put(key, value, { lease }))
    .commit({ timeoutMs, signal, metadata })
    .then((response) => (response.succeeded ? responseRevision(response) : undefined), rethrowAsLeaseExpired);
  return recoverLostResponse(write, options, async (call) => {
    const kv = await client.getOne(key, call);
    return kv?.lease === (lease ?? 0n) && equalBytes(kv.value, toBytes(value)) && kv.createRevision;
  });
}

/** Waits for a write that deletes `key`. If its response is lost, it is enough that the key is gone. */
export async function confirmDeletion(
  client: Client,
  key: Uint8Array,
  write: Promise<unknown>,
  options: CallOptions,
): Promise<void> {
  await recoverLostResponse(write, options, async (call) => (await client.getOne(key, call)) === undefined);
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

export function backOffAfterConflict(attempt: number, options: WaitOptions = {}): Promise<void> {
  return pauseCall(Math.random() * Math.min(pauseMsMax, 2 ** attempt), options.signal);
}
