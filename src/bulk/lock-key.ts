/** Recognizes the keys of locks and elections, which tools must not restore. */
import type { KeyValue } from '../api/gen/mvccpb.ts';
import { bytesToLatin1 } from '../base/bytes.ts';

/** The keys of `RWMutex` and `DoubleBarrier`, named after the time in nanoseconds. */
const recipeKey = /\/(?:read|write|waiters)\/\d{19}$/;

/**
 * Whether a key is a session's position in the queue of a lock, an election or a double barrier: `NAME/LEASE`, or a key
 * of those recipes, attached to a lease. Once such a key is deleted its owner no longer manages it, so restoring it
 * would block the queue for as long as the session lives.
 */
export function isLockKey({ key, lease }: Pick<KeyValue, 'key' | 'lease'>): boolean {
  if (lease === 0n) return false;
  const name = bytesToLatin1(key);
  return name.endsWith(`/${lease.toString(16)}`) || recipeKey.test(name);
}
