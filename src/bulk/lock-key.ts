/** Recognizes the keys of locks and elections, which tools must not restore. */
import type { KeyValue } from '../api/gen/mvccpb.ts';
import { bytesToLatin1 } from '../base/bytes.ts';

/** Matches the keys of the `RWMutex` and `DoubleBarrier` recipes, which end in a timestamp in nanoseconds. */
const recipeKey = /\/(?:read|write|waiters)\/\d{19}$/;

/**
 * Whether a key holds a session's place in the queue of a lock, an election or a double barrier. Such a key has a
 * lease, and is named `NAME/LEASE` or matches `recipeKey`. It must not be restored after a deletion: its owner would
 * not delete it again, so it would block the queue for as long as the session lives.
 */
export function isLockKey({ key, lease }: Pick<KeyValue, 'key' | 'lease'>): boolean {
  if (lease === 0n) return false;
  const name = bytesToLatin1(key);
  return name.endsWith(`/${lease.toString(16)}`) || recipeKey.test(name);
}

/** The end of a `Semaphore`'s key: 16 random digits, and since version 0.3.1 its limit. */
const permitKey = /\/permit-[0-9a-f]{16}([0-9a-f]*)\/[0-9a-f]+$/;
const readWriteKey = /\/(read|write)\/\d{19}$/;

/** The name of the lock, semaphore or election that a leased key queues for; undefined for other keys. */
export function parseLockName({ key, lease }: Pick<KeyValue, 'key' | 'lease'>): Uint8Array | undefined {
  const name = bytesToLatin1(key);
  const suffix = `/${lease.toString(16)}`;
  const end = name.endsWith(suffix) ? (permitKey.exec(name)?.index ?? -suffix.length) : readWriteKey.exec(name)?.index;
  return end === undefined ? undefined : key.subarray(0, end);
}

/**
 * How many keys at the front of a lock's queue hold it; undefined if a semaphore's limit is unknown.
 * @param queue  oldest first
 */
export function countLockHolders(queue: readonly Uint8Array[]): number | undefined {
  const names = queue.map((key) => bytesToLatin1(key));
  const firstNonReader = names.findIndex((name) => readWriteKey.exec(name)?.[1] !== 'read');
  if (firstNonReader !== 0) return firstNonReader < 0 ? names.length : firstNonReader;
  const limits = names.map((name) => permitKey.exec(name)?.[1] ?? '1').filter((digits) => digits !== '');
  return limits[0] === undefined ? undefined : Math.min(names.length, parseInt(limits[0], 16));
}
