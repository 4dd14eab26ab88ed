/**
 * Cleans up keys whose write is applied after the writer gave up on it. A member that was hung or partitioned may apply
 * a write when it recovers. A lock or election key created that way would block all other clients for as long as its
 * session lives.
 */
import { compare, op } from '../txn.ts';
import { mayWriteHaveApplied } from '../failover/retry.ts';
import { releaseLocalLock, acquireLocalLockForCleanup } from './local-lock.ts';
import type { Session, WaitOptions } from './session.ts';
import { combineAbortSignals } from '../signals.ts';
import { deleteAbandonedKey, joinLockQueue } from './wait-queue.ts';
import { followKey } from '../range-follower.ts';
import { recoverLostResponse, retryDuringOutage, sendRepeatable } from '../failover/outage.ts';
import { shareBetweenCopies } from '../cross-copy-state.ts';

/** How long to watch for a late write, ms. TCP retransmits unacknowledged data for about this long. */
const lateMsMax = 15 * 60_000;

/** The keys of each session that are watched for late writes. */
const monitoredKeys = shareBetweenCopies('monitoredKeys', () => new WeakMap<Session, Set<string>>());

/**
 * Returns the result of a write that creates a session's own key. If the write fails with an unknown outcome, the key
 * is deleted whenever it appears.
 */
export async function withLateWriteCleanup<T>(session: Session, key: Uint8Array, write: Promise<T>): Promise<T> {
  try {
    return await write;
  } catch (error) {
    if (mayWriteHaveApplied(error)) void deleteIfWrittenLate(session, key);
    throw error;
  }
}

/** Like `joinLockQueue`, but keeps a key whose response was lost, and cleans up one that is written late. */
export function joinLockQueueReliably(
  session: Session,
  prefix: Uint8Array,
  key: Uint8Array,
  value: Uint8Array,
  options: WaitOptions,
): ReturnType<typeof joinLockQueue> {
  let sends = 0;
  const send = (call: WaitOptions): ReturnType<typeof joinLockQueue> => {
    if (++sends > 1) void deleteIfWrittenLate(session, key);
    return joinLockQueue(session, prefix, key, value, call);
  };
  const join = (): ReturnType<typeof joinLockQueue> => sendRepeatable({ signal: options.signal }, send, value.length);
  const joined = recoverLostResponse(join(), options, async (call) => {
    sends = 0;
    return (await session.client.getOne(key, call)) && join();
  });
  return withLateWriteCleanup(session, key, joined);
}

async function deleteIfWrittenLate(session: Session, key: Uint8Array): Promise<void> {
  const { client } = session;
  const keys = monitoredKeys.get(session) ?? new Set();
  monitoredKeys.set(session, keys);
  const name = Buffer.from(key).toString('latin1');
  if (keys.has(name)) return;
  keys.add(name);
  const over = new AbortController();
  const timer = setTimeout(() => over.abort(), lateMsMax);
  timer.unref?.();
  const { signal, release } = combineAbortSignals(session.lost, over.signal);
  try {
    for await (const kv of followKey(
      client,
      { key, only: 'put' },
      { operation: 'unlock', signal, retries: 'outages' },
    )) {
      // Skip the event if its key no longer exists. Most puts come from this session acquiring the lock again, and it
      // soon deletes the key itself.
      if (kv === undefined) continue;
      const stored = await retryDuringOutage('unlock', () => client.getOne(key, { signal }), signal);
      if (stored?.createRevision !== kv.createRevision) continue;
      const me = {};
      if (!(await acquireLocalLockForCleanup(session, key, kv.createRevision, me, signal))) continue;
      const asCreated = compare.createRevision(key, '=', kv.createRevision);
      await deleteAbandonedKey(session, (options) => client.txn().if(asCreated).then(op.delete(key)).commit(options));
      releaseLocalLock(session, key, me);
    }
  } catch {
    // The session or the client was closed, or the user has no permission to watch the key.
  } finally {
    release();
    clearTimeout(timer);
    keys.delete(name);
  }
}
