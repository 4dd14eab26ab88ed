/**
 * Locks with the key layout of etcd's clients, so that programs with either library can share one.
 *
 * A process that was paused may act although it has lost its lock. To protect something outside the
 * store, pass on `Mutex.revision` as a fencing token; to protect keys, write them in a transaction
 * with the condition `Mutex.isOwner()`.
 */
import { copyBytes, utf8Bytes } from '../../base/bytes.ts';
import { quote } from '../../base/text/quote.ts';
import type { CallOptions } from '../../wire/channel.ts';
import { toBytes, type Bytes } from '../arguments.ts';
import { compare } from '../txn.ts';
import { LeaseExpiredError } from '../errors.ts';
import type { LockKeyMonitor } from './lock-key-monitor.ts';
import { callOptionSchema, validateOptions, waitOptionSchema, checkOptions } from '../known-options.ts';
import { joinLockQueueReliably } from './late-writes.ts';
import { QueuePlace } from './queue-place.ts';
import { checkSession, type Session, type WaitOptions } from './session.ts';
import { lockWaiterKey, findPrecedingWaiter, waiterSuffixPattern, waitForTurn } from './wait-queue.ts';
import { type Acquisition, PendingAcquisitions } from './pending-acquisitions.ts';
import { checkArgumentCount } from '../checks/ignored-arguments.ts';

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
  /** The same bytes, which the caller cannot change. @internal */
  protected ownKey: Uint8Array;
  /** How many may hold the lock together. @internal */
  protected holders = 1;
  /** Undefined until the first use, since a subclass may choose another key. */
  #place: QueuePlace | undefined;
  readonly #pending = new PendingAcquisitions();

  constructor(session: Session, name: Bytes) {
    checkArgumentCount(arguments, 2, 'new Mutex(session, name)');
    checkSession(session, 'a Mutex');
    this.#session = session;
    this.#prefix = Buffer.concat([toBytes(name, 'name'), utf8Bytes('/')]);
    this.ownKey = lockWaiterKey(this.#prefix, session.lease);
    this.key = copyBytes(this.ownKey);
  }

  /** The create revision of this holder's key: a fencing token that increases with each holder. 0 when not locked. */
  get revision(): number {
    return this.#held?.revision ?? 0;
  }

  /**
   * Fires when the lock is lost: the session ended, or the key was deleted. Before `lock`, and after `unlock` or
   * `session.close`, the signal reads as aborted, but no abort event is dispatched.
   */
  get lost(): AbortSignal {
    return this.#held?.lost ?? AbortSignal.abort(new LeaseExpiredError('not locked'));
  }

  /**
   * Waits until the lock is acquired.
   * @throws LeaseExpiredError if the session is lost meanwhile, or the signal's reason if aborted. In both cases the
   * caller leaves the wait queue. After an `unlock` meanwhile, it throws LeaseExpiredError when its turn would have come,
   * at the latest.
   */
  lock(options: WaitOptions = {}): Promise<void> {
    options = checkOptions(options, arguments, 0, 'mutex.lock({ signal })');
    return this.#pending.run(async (acquisition) => {
      validateOptions(options, waitOptionSchema, 'lock');
      await this.#acquire(acquisition, 'wait', options);
    });
  }

  /** Acquires the lock if it is free and has no waiters. Returns whether it was acquired. */
  tryLock(options: WaitOptions = {}): Promise<boolean> {
    options = checkOptions(options, arguments, 0, 'mutex.tryLock({ signal })');
    return this.#pending.run(async (acquisition) => {
      validateOptions(options, waitOptionSchema, 'tryLock');
      return this.#acquire(acquisition, 'try', options);
    });
  }

  /** Returns a transaction condition that is true only while this lock is held. */
  isOwner(): ReturnType<typeof compare.createRevision> {
    // If the lock is not held, compare with -1, which is never true. Comparing with 0 would be true for a missing key.
    return compare.createRevision(copyBytes(this.ownKey), '=', this.#held?.revision ?? -1);
  }

  /**
   * Releases the lock, or leaves its wait queue. Does nothing if this Mutex does neither. If no member responds, or the
   * user has lost access, this rejects, and the lock is released as soon as that is over. A repeated call resolves only
   * after that.
   */
  async unlock(options: CallOptions = {}): Promise<void> {
    options = checkOptions(options, arguments, 0, 'mutex.unlock({ timeoutMs })', callOptionSchema);
    if (this.#place === undefined) {
      this.#place = new QueuePlace(this.#session, this.ownKey);
      if (!this.#place.adopt())
        process.emitWarning(`unlock left the lock ${quote(this.#prefix)} alone: call it on the Mutex that locked it`, {
          code: 'TSETCD_NOT_HOLDER',
        });
    }
    this.#pending.cancel();
    await this.#place.release(options);
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.unlock();
  }

  get #held(): LockKeyMonitor | undefined {
    return this.#place?.stay?.held;
  }

  #acquire(acquisition: Acquisition, mode: 'wait' | 'try', options: WaitOptions): Promise<boolean> {
    const [session, prefix, key] = [this.#session, this.#prefix, this.ownKey];
    this.#place ??= new QueuePlace(session, key);
    return this.#place.acquire(acquisition, mode, options, async (stay, signal, waitSignal) => {
      if (stay.held !== undefined) return true;
      const { revision, owner } = await joinLockQueueReliably(session, prefix, key, new Uint8Array(0), { signal });
      stay.revision = revision;
      if (owner === undefined || owner.createRevision === revision) return true;
      const queue = { signal: waitSignal, waiterKeyPattern: waiterSuffixPattern, holders: this.holders };
      if (mode === 'try')
        return (await findPrecedingWaiter(session.client, prefix, revision, queue)).blockers.length === 0;
      await waitForTurn(session, prefix, { key, revision, expiredMessage: 'mutex: session is expired' }, queue);
      return true;
    });
  }
}
