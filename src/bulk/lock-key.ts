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
