/** Recognizes the keys of locks and elections, which tools must not copy, move or restore. */
import type { KeyValue } from '../api/gen/mvccpb.ts';
import { bytesToLatin1, hasPrefix, utf8Bytes } from '../base/bytes.ts';
import { quote } from '../base/text/quote.ts';
import { parseHolderLimit, permitKey } from '../client/concurrency/permit-key.ts';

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

/** Smaller lease IDs were chosen by a person, so a key such as `workers/1` may end in one by chance. */
const distinctiveLeaseMin = 0x1000n;
/** How the value of a gRPC service registration begins. */
const registrationStart = utf8Bytes('{"Op":0,"Addr":');

/** Bulk changes skip a `lock`. They treat a `maybeLock` as an ordinary key, with a warning. */
export type LockNote = 'lock' | 'maybeLock';
export type LeasedPair = Pick<KeyValue, 'key' | 'lease' | 'value'>;

/**
 * Tells a lock's key, whose value is empty, from other keys that are named after their lease. A candidate in an
 * election looks exactly like many service registrations.
 */
export function classifyLockKey({ key, lease, value }: LeasedPair): LockNote | undefined {
  // Files have unsigned lease IDs.
  if (lease === 0n || !isLockKey({ key, lease: BigInt.asIntN(64, lease) })) return undefined;
  if (hasPrefix(value, registrationStart)) return undefined;
  return value.length === 0 && BigInt.asUintN(64, lease) >= distinctiveLeaseMin ? 'lock' : 'maybeLock';
}

/** Whether a pair must be left out of a file or a mirror, since it is a lock's. Reports the reason, or a doubt. */
export function skipsLockKey(kv: LeasedPair, report: (note: LockNote, key: Uint8Array) => void): boolean {
  const note = classifyLockKey(kv);
  if (note !== undefined) report(note, kv.key);
  return note === 'lock';
}

/** Whether a key ends like a lock's, in a lease ID that a member chose. Deletions and keys-only reads lack the lease. */
export function hasLockLikeName(key: Uint8Array): boolean {
  const name = bytesToLatin1(key);
  return /\/[1-9a-f][0-9a-f]{11,15}$/.test(name) || recipeKey.test(name);
}

const readWriteKey = /\/(read|write)\/\d{19}$/;

/** The name of the lock, semaphore or election that a leased key queues for; undefined for other keys. */
export function parseLockName({ key, lease }: Pick<KeyValue, 'key' | 'lease'>): Uint8Array | undefined {
  const name = bytesToLatin1(key);
  const suffix = `/${lease.toString(16)}`;
  const end = name.endsWith(suffix) ? (permitKey.exec(name)?.index ?? -suffix.length) : readWriteKey.exec(name)?.index;
  return end === undefined ? undefined : key.subarray(0, end);
}

/**
 * The name of the lock that a key without a lease seems to be left over from, as after an import. Timestamps, MAC addresses
 * and numbers too large for a lease ID do not count.
 */
export function parseLeftoverName(key: Uint8Array): Uint8Array | undefined {
  const digits = /\/(?!\d+$)([1-7][0-9a-f]{15}|[1-9a-f][0-9a-f]{12,14})$/.exec(bytesToLatin1(key))?.[1];
  if (digits === undefined && !readWriteKey.test(bytesToLatin1(key))) return undefined;
  return parseLockName({ key, lease: BigInt(`0x${digits ?? 0}`) });
}

/** Whether a key queues for a lock that several clients can hold at once. */
export const isSharedLockKey = (key: Uint8Array): boolean =>
  [permitKey, readWriteKey].some((pattern) => pattern.test(bytesToLatin1(key)));

/**
 * How many keys at the front of a lock's queue hold it.
 * @param queue  oldest first
 */
export function countLockHolders(queue: readonly Uint8Array[]): number {
  const names = queue.map((key) => bytesToLatin1(key));
  const firstNonReader = names.findIndex((name) => readWriteKey.exec(name)?.[1] !== 'read');
  if (firstNonReader !== 0) return firstNonReader < 0 ? names.length : firstNonReader;
  let smallest = Infinity;
  // Each client obeys the smallest limit among itself and those ahead of it.
  for (const [ahead, name] of names.entries()) {
    smallest = Math.min(smallest, parseHolderLimit(name));
    if (ahead >= smallest) return ahead;
  }
  return names.length;
}

export const revokedHolderWarning =
  'revoking a lease admits the next waiter, but does not stop the holder: stop that process first';

/** Returns a warning if revoking a lease with these keys would release a lock. */
export function checkLeaseRevocation(lease: bigint, keys: readonly Uint8Array[]): string | undefined {
  const key = keys.find((key) => isLockKey({ key, lease }));
  return key && `${quote(key)} may hold a lock or lead an election; ${revokedHolderWarning}`;
}
