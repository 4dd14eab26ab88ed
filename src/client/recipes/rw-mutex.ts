/**
 * A lock for many readers or one writer, in order of arrival. Its keys are those of etcd's Go
 * recipe, attached to the session's lease:
 *
 *   table/read/17…     a reader: waits for writers that came before it
 *   table/write/17…    a writer: waits for everybody that came before it
 */
import { ErrorWithReason } from '../../base/error-with-reason.ts';
import type { CallOptions } from '../../wire/channel.ts';
import type { Bytes } from '../arguments.ts';
import { compare } from '../txn.ts';
import { checkSession, type Session, type WaitOptions } from '../concurrency/session.ts';
import {
  awaitKeyDeletionBriefly,
  deleteAbandonedKey,
  isRetryableDeleteError,
  isRefusedLogin,
  leaveLockQueue,
  waitForTurn,
} from '../concurrency/wait-queue.ts';
import { callOptionSchema, validateOptions, waitOptionSchema, checkOptions } from '../known-options.ts';
import { LeaseExpiredError } from '../errors.ts';
import { LockKeyMonitor } from '../concurrency/lock-key-monitor.ts';
import { withLateWriteCleanup } from '../concurrency/late-writes.ts';
import { sendRepeatable } from '../failover/outage.ts';
import { combineAbortSignals } from '../signals.ts';
import { createKeyIfAbsent, keyWithPrefix, uniqueTimestampName } from './keys.ts';
import { type Acquisition, cancelledError, PendingAcquisitions } from '../concurrency/pending-acquisitions.ts';
import { checkArgumentCount } from '../checks/ignored-arguments.ts';

/**
 * A distributed read-write lock: many readers or one writer. Each object is one holder, so create one for each
 * concurrent reader.
 */
export class RWMutex {
  readonly #session: Session;
  readonly #prefix: Uint8Array;
  /** Oldest first. There are several only after calls of `readLock` that overlapped. */
  #holds: LockKeyMonitor[] = [];
  /** The holds whose keys are being deleted, or could not be deleted yet. */
  readonly #leaving = new Set<LockKeyMonitor>();
  readonly #pending = new PendingAcquisitions();

  constructor(session: Session, name: Bytes) {
    checkArgumentCount(arguments, 2, 'new RWMutex(session, name)');
    checkSession(session, 'an RWMutex');
    this.#session = session;
    this.#prefix = keyWithPrefix(name, '/');
  }

  /** A fencing token that increases with each holder. 0 when not locked. */
  get revision(): number {
    return this.#held?.revision ?? 0;
  }

  /** Fires when the lock is lost, as `Mutex.lost` does. */
  get lost(): AbortSignal {
    return this.#held?.lost ?? AbortSignal.abort(new LeaseExpiredError('not locked'));
  }

  /**
   * Waits until the exclusive (write) lock is acquired.
   * @throws LeaseExpiredError if the session is lost meanwhile, or the signal's reason if aborted. In both cases the
   * caller leaves the wait queue.
   */
  lock(options: WaitOptions = {}): Promise<void> {
    options = checkOptions(options, arguments, 0, 'rwMutex.lock({ signal })');
    return this.#pending.run(async (acquisition) => {
      validateOptions(options, waitOptionSchema, 'lock');
      await this.#acquire(acquisition, 'write/', '', options);
    });
  }

  /** Waits until a shared (read) lock is acquired. @throws the same errors as `lock` */
  readLock(options: WaitOptions = {}): Promise<void> {
    options = checkOptions(options, arguments, 0, 'rwMutex.readLock({ signal })');
    return this.#pending.run(async (acquisition) => {
      validateOptions(options, waitOptionSchema, 'readLock');
      await this.#acquire(acquisition, 'read/', 'write/', options);
    });
  }

  /**
   * Releases the lock, or leaves its wait queue, as `Mutex.unlock` does. If calls of this object overlapped, each `unlock`
   * ends one hold, and only one that finds no hold cancels the waiting calls.
   */
  async unlock(options: CallOptions = {}): Promise<void> {
    options = checkOptions(options, arguments, 0, 'rwMutex.unlock({ timeoutMs })', callOptionSchema);
    const next = this.#holds.find((held) => !this.#leaving.has(held));
    if (next !== undefined) this.#leaving.add(next);
    const cancelled = next === undefined ? this.#pending.cancel() : [];
    await Promise.all([
      ...[...this.#leaving].map((held) => this.#release(held, options)),
      ...cancelled.map(({ leave }) => leave && awaitKeyDeletionBriefly(leave())),
    ]);
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.unlock();
  }

  async #release(held: LockKeyMonitor, options: CallOptions): Promise<void> {
    const remove = async (rest: CallOptions): Promise<void> => {
      await sendRepeatable(rest, (call) => this.#session.client.delete(held.key, call));
      this.#leaving.delete(held);
    };
    try {
      await held.giveUp(() => remove(options));
    } catch (error) {
      // A repeated call leaves the retries to the first one.
      if (!this.#holds.includes(held)) throw error;
      if (!isRetryableDeleteError(error)) {
        this.#leaving.delete(held);
        throw error;
      }
      held.end();
      this.#holds = this.#holds.filter((other) => other !== held);
      await awaitKeyDeletionBriefly(deleteAbandonedKey(this.#session, remove));
      if (this.#leaving.has(held)) throw error;
    }
    this.#holds = this.#holds.filter((other) => other !== held);
  }

  get #held(): LockKeyMonitor | undefined {
    return this.#holds.at(-1);
  }

  /** Returns a transaction condition that is true only while this lock is held. */
  isOwner(): ReturnType<typeof compare.createRevision> {
    return compare.createRevision(this.#held?.key ?? this.#prefix, '=', this.#held?.revision ?? -1);
  }

  async #acquire(acquisition: Acquisition, kind: string, before: string, options: WaitOptions): Promise<void> {
    if (this.#holds.some((held) => !held.isDeleted || this.#leaving.has(held)))
      throw new ErrorWithReason('already locked: use another RWMutex', { reason: 'alreadyLocked' });
    const { client, lost, lease } = this.#session;
    const { signal, release } = combineAbortSignals(options.signal, lost);
    signal.throwIfAborted();
    this.#holds = [];
    let key = keyWithPrefix(this.#prefix, kind + uniqueTimestampName());
    const join = async (): Promise<number> => {
      for (;;) {
        const write = createKeyIfAbsent(client, key, '', { lease, signal });
        const revision = await withLateWriteCleanup(this.#session, key, write);
        if (revision !== undefined) return revision;
        key = keyWithPrefix(this.#prefix, kind + uniqueTimestampName());
      }
    };
    const joined = join();
    let leaving: Promise<unknown> | undefined;
    acquisition.leave = async () => {
      const revision = await joined.catch(() => undefined);
      await (leaving ??= leaveLockQueue(this.#session, key, revision !== undefined));
    };
    try {
      const revision = await joined;
      const own = { key, revision, expiredMessage: 'session is expired' };
      await waitForTurn(this.#session, keyWithPrefix(this.#prefix, before), own, { signal });
      if (acquisition.isCancelled) throw cancelledError();
      this.#holds = [
        ...this.#holds.filter((held) => !held.isDeleted),
        new LockKeyMonitor(this.#session, key, revision),
      ];
    } catch (error) {
      await acquisition.leave();
      if (!isRefusedLogin(error)) signal.throwIfAborted();
      throw acquisition.isCancelled ? cancelledError() : error;
    } finally {
      release();
    }
  }
}
