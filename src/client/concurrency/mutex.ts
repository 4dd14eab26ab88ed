/**
 * Locks with the key layout of etcd's clients, so that programs with either library can share one.
 *
 * A process that was paused may act although it has lost its lock. To protect something outside the
 * store, pass on `Mutex.revision` as a fencing token; to protect keys, write them in a transaction
 * with the condition `Mutex.isOwner()`.
 */
import { utf8Bytes } from '../../base/bytes.ts';
import type { CallOptions } from '../../wire/channel.ts';
import { toBytes, type Bytes } from '../arguments.ts';
import { compare } from '../txn.ts';
import { LeaseExpiredError } from '../errors.ts';
import { LockKeyMonitor } from './lock-key-monitor.ts';
import { callOptionSchema, validateOptions, waitOptionSchema } from '../known-options.ts';
import { joinLockQueueReliably } from './late-writes.ts';
import {
  releaseLocalLock,
  setLocalLockKey,
  verifyLocalLockTaken,
  isLocalLockTaken,
  releaseLocalLockAfterDelete,
  acquireLocalLock,
} from './local-lock.ts';
import { checkSession, type Session, type WaitOptions } from './session.ts';
import { combineAbortSignals } from '../signals.ts';
import {
  deleteWaiterKey,
  lockWaiterKey,
  findPrecedingWaiter,
  isRetryableDeleteError,
  waitForTurn,
  type LockQueueOptions,
} from './wait-queue.ts';

/**
 * Matches a waiter's key after the lock's prefix. The keys of a lock named `jobs/nightly` also lie under the prefix of
 * the lock `jobs`, but must not count as its waiters. Those of a `Semaphore` with the same name do.
 */
const waiterSuffixPattern = /^(permit-[0-9a-f]+\/)?[0-9a-f]+$/;

/**
 * A distributed lock, granted in order of arrival. Create one `Mutex` for each task; they may share a session.
 *
 *   const mutex = new Mutex(session, 'jobs/nightly');
 *   await mutex.lock();
 *   mutex.lost.addEventListener('abort', () => process.exit(1));
 *   try { … } finally { await mutex.unlock(); }
 *
 * `withLock` does all this in one call.
 */
export class Mutex {
  readonly #session: Session;
  readonly #prefix: Uint8Array;
  /** This holder's key in the store. */
  readonly key: Uint8Array;
  /** How many may hold the lock together. @internal */
  protected holders = 1;
  #held: LockKeyMonitor | undefined;
  /**
   * Whether this object has given up its key, so that a key of that name belongs to another. A new object has not: its
   * session may continue the lease of an earlier process.
   */
  #hasLeft = false;

  constructor(session: Session, name: Bytes) {
    checkSession(session, 'a Mutex');
    this.#session = session;
    this.#prefix = Buffer.concat([toBytes(name, 'name'), utf8Bytes('/')]);
    this.key = lockWaiterKey(this.#prefix, session.lease);
  }

  /** The create revision of this holder's key: a fencing token that increases with each holder. 0 when not locked. */
  get revision(): number {
    return this.#held?.revision ?? 0;
  }

  /**
   * Fires when the lock is lost: the session ended, or the key was deleted. Before `lock` and after `unlock`, the
   * signal reads as aborted, but no abort event is dispatched.
   */
  get lost(): AbortSignal {
    return this.#held?.lost ?? AbortSignal.abort(new LeaseExpiredError('not locked'));
  }

  /**
   * Waits until the lock is acquired.
   * @throws LeaseExpiredError if the session is lost meanwhile, or the signal's reason if aborted. In both cases the
   * caller leaves the wait queue.
   */
  async lock(options: WaitOptions = {}): Promise<void> {
    validateOptions(options, waitOptionSchema, 'lock');
    options.signal?.throwIfAborted();
    const { signal, release } = combineAbortSignals(options.signal, this.#session.lost);
    try {
      signal.throwIfAborted();
      await acquireLocalLock(this.#session, this.key, this, signal);
    } catch (error) {
      release();
      throw error;
    }
    try {
      const { revision, owner } = await this.#enqueue({ signal });
      this.#forget(revision);
      if (owner !== undefined && owner.createRevision !== revision) {
        const own = { key: this.key, revision, expiredMessage: 'mutex: session is expired' };
        await waitForTurn(this.#session.client, this.#prefix, own, this.#queueOptions(signal));
      }
      this.#own(revision);
    } catch (error) {
      // The key may or may not have been written. Delete it, or it would block all other waiters for as long as the
      // session lives.
      if (this.#held === undefined) await this.#leave();
      signal.throwIfAborted();
      throw error;
    } finally {
      release();
    }
  }

  /** Acquires the lock if it is free and has no waiters. Returns whether it was acquired. */
  async tryLock(options: WaitOptions = {}): Promise<boolean> {
    validateOptions(options, waitOptionSchema, 'tryLock');
    options.signal?.throwIfAborted();
    if (await verifyLocalLockTaken(this.#session, this.key, this, options)) return false;
    await acquireLocalLock(this.#session, this.key, this, options.signal ?? this.#session.lost);
    try {
      const { revision, owner } = await this.#enqueue(options);
      this.#forget(revision);
      const isFirst = owner === undefined || owner.createRevision === revision;
      const queue = this.#queueOptions(options.signal);
      if (
        isFirst ||
        (await findPrecedingWaiter(this.#session.client, this.#prefix, revision, queue)).blockers.length === 0
      ) {
        this.#own(revision);
        return true;
      }
    } catch (error) {
      if (this.#held === undefined) await this.#leave();
      options.signal?.throwIfAborted();
      throw error;
    }
    await this.#leave();
    return false;
  }

  /** Returns a transaction condition that is true only while this lock is held. */
  isOwner(): ReturnType<typeof compare.createRevision> {
    // If the lock is not held, compare with -1, which is never true. Comparing with 0 would be true for a missing key.
    return compare.createRevision(this.key, '=', this.#held?.revision ?? -1);
  }

  /**
   * Releases the lock. Does nothing if this Mutex does not hold it. If no member responds, this rejects, and the lock
   * is released as soon as a member responds again.
   */
  async unlock(options: CallOptions = {}): Promise<void> {
    validateOptions(options, callOptionSchema, 'unlock');
    const held = this.#held;
    if (isLocalLockTaken(this.#session, this.key, this) || (held === undefined && this.#hasLeft))
      return this.#forget(0);
    this.#hasLeft = true;
    // No other object may write the key while its revision is being read.
    if (held === undefined) await acquireLocalLock(this.#session, this.key, this, this.#session.lost);
    const remove = (): Promise<unknown> => deleteWaiterKey(this.#session.client, this.key, held?.revision, options);
    try {
      await (held?.giveUp(remove) ?? remove());
    } catch (error) {
      const isRetryable = isRetryableDeleteError(error);
      if (this.#held !== held || (held !== undefined && !isRetryable)) throw error;
      held?.end();
      this.#held = undefined;
      if ((await this.#leave(held?.revision)) && isRetryable) return;
      throw error;
    }
    // A concurrent `unlock` may have finished first, and `lock` may have been called again.
    if (this.#held !== held) return;
    this.#held = undefined;
    releaseLocalLock(this.#session, this.key, this);
  }

  #queueOptions(signal: AbortSignal | undefined): LockQueueOptions {
    return { signal, waiterKeyPattern: waiterSuffixPattern, holders: this.holders };
  }

  #enqueue(options: WaitOptions): ReturnType<typeof joinLockQueueReliably> {
    this.#hasLeft = false;
    return joinLockQueueReliably(this.#session, this.#prefix, this.key, new Uint8Array(0), options);
  }

  /** Deletes the key, and passes the local lock to the next owner with this session. */
  #leave(revision?: number): Promise<boolean> {
    this.#hasLeft = true;
    return releaseLocalLockAfterDelete(this.#session, this.key, this, (options) =>
      deleteWaiterKey(this.#session.client, this.key, revision, options),
    );
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.unlock();
  }

  /**
   * Forgets the held lock if its key has a create revision other than `revision`, which means that the lock was lost.
   */
  #forget(revision: number): void {
    if (this.#held?.revision !== revision) this.#held = undefined;
  }

  #own(revision: number): void {
    if (this.#held?.revision !== revision) this.#held = new LockKeyMonitor(this.#session, this.key, revision);
    setLocalLockKey(this.#session, this.key, this.#held);
  }
}
