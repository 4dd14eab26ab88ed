/** Runs a function while holding a lock. */
import { checkClient, type Bytes, type Client } from '../client.ts';
import { LeaseExpiredError } from '../errors.ts';
import { validateOptions, type OptionSchema, waitOptionSchema } from '../known-options.ts';
import { Mutex } from './mutex.ts';
import { isClusterOutageError, sleepBeforeOutageRetry } from '../outage.ts';
import { Session, type WaitOptions } from './session.ts';

/** The options of `withLock`. */
export interface LockOptions extends WaitOptions {
  /** How long the lock stays held after its holder crashes, in seconds. Default 10. */
  readonly ttlSeconds?: number | undefined;
}

const lockOptions = { ...waitOptionSchema, ttlSeconds: true } as const satisfies OptionSchema<LockOptions>;
const defaultTtlSeconds = 10;

/**
 * Acquires a lock, runs `work`, and releases the lock, even if `work` fails. Meanwhile no other caller holds the lock,
 * in this process or in another. If the session expires while waiting, as in a long outage, it rejoins the queue with a
 * new session.
 *
 *   const total = await withLock(client, 'jobs/nightly', async (lock) => {
 *     await report({ signal: lock.lost }); // stop when the lock is lost
 *     await client.txn().if(lock.isOwner()).then(op.put('reports/last', 'today')).commit(); // or write only as owner
 *   });
 *
 * @returns the result of `work`
 * @throws any error from `work`, or LeaseExpiredError if the lock was lost before `work` finished: another process may
 * have started the same work
 */
export async function withLock<T>(
  client: Client,
  name: Bytes,
  work: (lock: Mutex) => T | Promise<T>,
  options: LockOptions = {},
): Promise<T> {
  checkClient(client, 'withLock');
  validateOptions(options, lockOptions, 'withLock');
  if (typeof work !== 'function')
    throw new TypeError('withLock needs a function: withLock(client, name, async (lock) => { … })');
  const { signal, ttlSeconds = defaultTtlSeconds } = options;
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
      lock = new Mutex(session, name);
      await lock.lock({ signal });
    } catch (error) {
      if (session !== undefined) await close(session);
      session = undefined;
      signal?.throwIfAborted();
      if (client.connection.closed || !(error instanceof LeaseExpiredError || isClusterOutageError(error))) throw error;
      await sleepBeforeOutageRetry(signal);
      continue;
    }
    try {
      // Read before `work` runs, since `work` may call `unlock`.
      const { lost } = lock;
      const result = await work(lock);
      lost.throwIfAborted();
      return result;
    } finally {
      await close(session);
    }
  }
}
