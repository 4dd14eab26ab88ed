/** Runs a function while holding a lock. */
import { copyBytes } from '../../base/bytes.ts';
import { checkClient, type Client } from '../client.ts';
import type { Bytes } from '../arguments.ts';
import { LeaseExpiredError } from '../errors.ts';
import { validateOptions, type OptionSchema, waitOptionSchema, checkOptions } from '../known-options.ts';
import { Mutex } from './mutex.ts';
import { isClusterOutageError, pauseBeforeRetry } from '../failover/outage.ts';
import { Session, type WaitOptions } from './session.ts';
import { Semaphore } from './semaphore.ts';
import { allowManyAbortListeners, combineAbortSignals } from '../signals.ts';
import { waitAtMost } from '../timers.ts';

/** The options of `withLock`. */
export interface LockOptions extends WaitOptions {
  /** How long the lock stays held after its holder crashes, in seconds. Default 10. */
  readonly ttlSeconds?: number | undefined;
  /** Admits this many holders at once, as a `Semaphore` does. Default 1. */
  readonly limit?: number | undefined;
}

const lockOptions = {
  ...waitOptionSchema,
  ttlSeconds: true,
  limit: 'number',
  ifAvailable: 'boolean',
} as const satisfies OptionSchema<LockOptions & { ifAvailable: boolean }>;
/** Timeout for checking that the lock is still held after the work, ms. Without a response, the lease's TTL decides. */
const finalCheckMs = 1000;
/** How long an aborted call waits for its session to be closed, ms. */
const abortedCloseMs = 1000;
const defaultTtlSeconds = 10;

/**
 * Acquires a lock, runs `work`, and releases the lock, even if `work` fails. Meanwhile no other caller holds the lock,
 * in this process or in another. If the session expires while waiting, as in a long outage, it rejoins the queue with a
 * new session.
 *
 * The signal that `work` receives fires when the lock is lost, and also when `work` has returned or thrown, before the
 * lock is released. It thus stops tasks that `work` has left running. `lock.lost` fires only for a loss. The option
 * `signal` ends only the wait for the lock: to stop the work too, combine both signals with `AbortSignal.any`.
 *
 *   const total = await withLock(client, 'jobs/nightly', async (lock, signal) => {
 *     await report({ signal }); // stop when the lock is lost
 *     await client.txn().if(lock.isOwner()).then(op.put('reports/last', 'today')).commit(); // or write only as owner
 *   });
 *
 * @returns the result of `work`
 * @throws any error from `work`, or LeaseExpiredError if the lock was lost before `work` finished: another process may
 * have started the same work
 */
export function withLock<T>(
  client: Client,
  name: Bytes,
  work: (lock: Mutex, signal: AbortSignal) => T | Promise<T>,
  options?: LockOptions & { readonly ifAvailable?: false | undefined },
): Promise<T>;
/** With `ifAvailable`, skips `work` and returns undefined if the lock is taken. An outage is then an error. */
export function withLock<T>(
  client: Client,
  name: Bytes,
  work: (lock: Mutex, signal: AbortSignal) => T | Promise<T>,
  options: LockOptions & { readonly ifAvailable?: boolean | undefined },
): Promise<T | undefined>;
// `bind`, `Parameters` and `ReturnType` see only the last signature.
export function withLock<T>(
  client: Client,
  name: Bytes,
  work: (lock: Mutex, signal: AbortSignal) => T | Promise<T>,
  options?: LockOptions,
): Promise<T>;
export async function withLock<T>(
  client: Client,
  name: Bytes,
  work: (lock: Mutex, signal: AbortSignal) => T | Promise<T>,
  options: LockOptions & { readonly ifAvailable?: boolean | undefined } = {},
): Promise<T | undefined> {
  options = checkOptions(options, arguments, 3, 'withLock(client, name, work, { ttlSeconds })');
  checkClient(client, 'withLock');
  validateOptions(options, lockOptions, 'withLock');
  if (typeof work !== 'function')
    throw new TypeError('withLock needs a function: withLock(client, name, async (lock, signal) => { … })');
  const { signal, ttlSeconds = defaultTtlSeconds, limit = 1, ifAvailable = false } = options;
  // Revoking the lease deletes the lock's key. If no member responds, the lease expires instead.
  const close = (session: Session): Promise<void> =>
    session.close({ timeoutMs: ttlSeconds * 1000 }).catch(() => undefined);
  // Create the first session outside the retry loop, so that an unreachable cluster (such as a wrong endpoint) is
  // reported as an error. Sessions created inside the loop wait until the cluster is back.
  let session: Session | undefined = await Session.create(client, { ttlSeconds, signal });
  for (;;) {
    let lock: Mutex;
    try {
      session ??= await Session.create(client, { ttlSeconds, signal });
      lock = limit === 1 ? new Mutex(session, name) : new Semaphore(session, name, limit);
      await (ifAvailable ? lock.tryLock({ signal }) : lock.lock({ signal }));
    } catch (error) {
      if (session !== undefined) await (signal?.aborted ? waitAtMost(abortedCloseMs, close(session)) : close(session));
      session = undefined;
      signal?.throwIfAborted();
      const mayPass = error instanceof LeaseExpiredError || isClusterOutageError(error);
      if (ifAvailable || client.connection.closed || !mayPass) throw error;
      await pauseBeforeRetry('withLock', error, signal);
      continue;
    }
    try {
      return lock.revision === 0 ? undefined : await runWhileLocked(client, lock, work);
    } finally {
      await close(session);
    }
  }
}

/** @throws LeaseExpiredError if the lock was lost before `work` finished or released it */
async function runWhileLocked<T>(
  client: Client,
  lock: Mutex,
  work: (lock: Mutex, signal: AbortSignal) => T | Promise<T>,
): Promise<T> {
  // `unlock` marks `lock.lost` as aborted without an event, so this signal fires only for a real loss.
  const { signal: lost } = combineAbortSignals(lock.lost);
  const key = copyBytes(lock.key);
  const ended = new AbortController();
  const { signal } = combineAbortSignals(lost, ended.signal);
  allowManyAbortListeners(signal);
  let result: T;
  try {
    result = await work(lock, signal);
  } finally {
    // Tasks that the work has left running must stop before another process holds the lock.
    ended.abort();
  }
  lost.throwIfAborted();
  if (lock.revision === 0) return result;
  // Synchronous work keeps timers and watch events from reporting a loss, so check the lease's deadline and the key.
  lock.lost.throwIfAborted();
  const stored = await client.get(key, { timeoutMs: finalCheckMs }).catch(() => undefined);
  if (stored !== undefined && lock.revision !== 0 && stored.kvs[0]?.createRevision !== lock.revision)
    throw new LeaseExpiredError("the lock's key was deleted");
  return result;
}
