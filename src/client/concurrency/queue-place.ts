/**
 * One object's place in the wait queue of a lock or an election. All objects with the same session and name use one key,
 * and an object's own calls may overlap. So each stay in the queue holds the in-process lock from before it writes the
 * key until it has deleted it, and touches the key only during that time.
 */
import type { CallOptions } from '../../wire/channel.ts';
import { combineAbortSignals } from '../signals.ts';
import { awaitWithTimeout } from '../timers.ts';
import {
  acquireLocalLock,
  isLocalLockTaken,
  releaseLocalLock,
  setLocalLockKey,
  checkLocalHolder,
} from './local-lock.ts';
import { LockKeyMonitor } from './lock-key-monitor.ts';
import type { Session, WaitOptions } from './session.ts';
import {
  awaitKeyDeletionBriefly,
  deleteAbandonedKey,
  deleteWaiterKey,
  isRefusedLogin,
  isRetryableDeleteError,
} from './wait-queue.ts';
import { type Acquisition, cancelledError } from './pending-acquisitions.ts';

/** One stay in the queue. The calls that acquire the lock at the same time share it. */
export class Stay {
  state: 'new' | 'queued' | 'leaving' | 'gone' = 'new';
  /** The key's create revision, once it is known. */
  revision: number | undefined;
  held: LockKeyMonitor | undefined;
  /** The deletion of the key in the background. */
  cleanup: Promise<void> | undefined;
  /** The number of calls that are acquiring the lock. */
  calls = 0;
  /** The one of them that has its turn at the key. `ended` never rejects. */
  active: { readonly mode: Mode; readonly ended: Promise<unknown> } | undefined;
  /** Keeps these calls from writing the key or holding the lock. */
  readonly withdrawn = new AbortController();
}

type Mode = 'wait' | 'try';

/**
 * Unless the lock is held, joins the queue and sets `stay.revision`. Returns whether the stay may hold the lock.
 * @param signal  also fires at a release
 * @param waitSignal  does not, and is for the wait after joining. Programs release at shutdown without handling the
 * rejection of a waiting call, so that call fails only when the queue moves.
 */
export type TakeTurn = (stay: Stay, signal: AbortSignal, waitSignal: AbortSignal) => Promise<boolean>;

export class QueuePlace {
  readonly #session: Session;
  readonly #key: Uint8Array;
  #stay: Stay | undefined;
  /** The stay whose release has not succeeded yet. */
  #unreleased: Stay | undefined;
  /** The releases in progress. They never reject. */
  readonly #releases = new Set<Promise<unknown>>();

  constructor(session: Session, key: Uint8Array) {
    this.#session = session;
    this.#key = key;
  }

  /** The stay of this object while it waits for the lock or holds it. */
  get stay(): Stay | undefined {
    return this.#stay;
  }

  /**
   * @param mode  with `try`, returns false if another object with this session has the key
   * @returns whether the lock is held. Otherwise the key is deleted, unless another call of this object needs it.
   */
  async acquire(acquisition: Acquisition, mode: Mode, options: WaitOptions, takeTurn: TakeTurn): Promise<boolean> {
    const [session, key] = [this.#session, this.#key];
    // The lease of an orphaned session lives until its TTL runs out, and a call that does not wait can still use it.
    const lost = mode === 'try' && session.isOrphaned && !session.closed ? undefined : session.lost;
    const { signal, release } = combineAbortSignals(options.signal, lost);
    try {
      signal.throwIfAborted();
      if (this.#stay?.held?.isDeleted === false && this.#releases.size === 0) await this.#stay.held.check({ signal });
      while (this.#releases.size > 0) await awaitWithTimeout(Promise.all(this.#releases), { signal });
      if (this.#stay === undefined || this.#stay.held?.isDeleted === true) this.#stay = new Stay();
      const stay = this.#stay;
      const wait = combineAbortSignals(signal, stay.withdrawn.signal);
      stay.calls++;
      try {
        if (mode === 'try' && isLocalLockTaken(session, key, stay)) await checkLocalHolder(session, key, { signal });
        if (mode === 'try' && isLocalLockTaken(session, key, stay)) return false;
        await acquireLocalLock(session, key, stay, wait.signal);
        // From here on, a release ends this very stay. Calls that wait together share its hold until then.
        if (acquisition.isCancelled) throw cancelledError();
        while (stay.active !== undefined) {
          if (mode === 'try' && stay.active.mode === 'wait' && stay.held === undefined) return false;
          await awaitWithTimeout(stay.active.ended, { signal });
        }
        wait.signal.throwIfAborted();
        const taken = this.#take(stay, takeTurn, wait.signal, signal).finally(() => (stay.active = undefined));
        stay.active = { mode, ended: taken.catch(() => undefined) };
        return await taken;
      } catch (error) {
        if (mode === 'try' && (acquisition.isCancelled || stay.withdrawn.signal.aborted) && !signal.aborted)
          return false;
        if (!isRefusedLogin(error)) wait.signal.throwIfAborted();
        throw error;
      } finally {
        wait.release();
        // The key may have been written. It would block all other waiters for as long as the session lives.
        if (--stay.calls === 0 && stay.held === undefined && this.#stay === stay) await this.abandon(stay);
      }
    } catch (error) {
      // A refused login is also why the session has ended.
      if (!isRefusedLogin(error)) signal.throwIfAborted();
      throw error;
    } finally {
      release();
    }
  }

  async #take(stay: Stay, takeTurn: TakeTurn, signal: AbortSignal, waitSignal: AbortSignal): Promise<boolean> {
    stay.state = 'queued';
    if (!(await takeTurn(stay, signal, waitSignal))) return false;
    stay.withdrawn.signal.throwIfAborted();
    stay.held ??= new LockKeyMonitor(this.#session, this.#key, stay.revision ?? 0);
    setLocalLockKey(this.#session, this.#key, stay.held);
    return true;
  }

  /** Takes over a key that an earlier process has left on the session's lease. Returns false if it is in use. */
  adopt(): boolean {
    const stay = new Stay();
    if (isLocalLockTaken(this.#session, this.#key, stay)) return false;
    void acquireLocalLock(this.#session, this.#key, stay, this.#session.lost);
    stay.state = 'queued';
    this.#stay = stay;
    return true;
  }

  /** Resolves once this object's key is gone. After an error that may pass, the deletion continues in the background. */
  release(options: CallOptions): Promise<void> {
    const released = this.#release(options);
    const settled: Promise<unknown> = released.catch(() => undefined).then(() => this.#releases.delete(settled));
    this.#releases.add(settled);
    return released;
  }

  async #release(options: CallOptions): Promise<void> {
    const stay = this.#stay?.state === 'queued' ? this.#stay : this.#unreleased;
    if (stay === undefined) return;
    const held = stay.state === 'queued' ? stay.held : undefined;
    this.#unreleased = stay;
    if (held === undefined) this.#withdraw(stay);
    try {
      await (held?.giveUp(() => this.#deleteKey(stay, options)) ?? this.#deleteKey(stay, options));
    } catch (error) {
      const isRetryable = isRetryableDeleteError(error);
      if (held !== undefined && !isRetryable) throw error;
      held?.end();
      await this.abandon(stay);
      if (stay.state !== 'gone' || !isRetryable) throw error;
    }
  }

  #withdraw(stay: Stay): void {
    if (this.#stay === stay) this.#stay = undefined;
    if (stay.state !== 'gone') stay.state = 'leaving';
    if (stay.calls > 0) stay.withdrawn.abort(cancelledError());
  }

  /** Deletes the key in the background, and waits briefly for that. */
  async abandon(stay: Stay): Promise<void> {
    const release = (): void => releaseLocalLock(this.#session, this.#key, stay);
    const isUnwritten = stay.state === 'new';
    this.#withdraw(stay);
    if (isUnwritten) return release();
    const remove = (call: CallOptions): Promise<void> => this.#deleteKey(stay, call);
    stay.cleanup ??= deleteAbandonedKey(this.#session, remove, stay.revision !== undefined).then(release);
    await awaitKeyDeletionBriefly(stay.cleanup);
  }

  async #deleteKey(stay: Stay, options: CallOptions): Promise<void> {
    const [session, key] = [this.#session, this.#key];
    const mayDelete = (): boolean => stay.state !== 'gone' && !isLocalLockTaken(session, key, stay);
    if (mayDelete()) {
      // Read the revision only if it is unknown: on a slow link the read times out, whereas a deletion still arrives.
      const revision =
        stay.held?.revision ??
        stay.revision ??
        (await session.client.getOne(key, { ...options, keysOnly: true }))?.createRevision;
      if (revision !== undefined && mayDelete()) await deleteWaiterKey(session.client, key, revision, options);
    }
    stay.state = 'gone';
    this.#withdraw(stay);
    releaseLocalLock(session, key, stay);
  }
}
