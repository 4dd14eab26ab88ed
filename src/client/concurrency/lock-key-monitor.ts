/**
 * Watches whether the key of a held lock still exists. Normally it is deleted with its session's lease, but an operator
 * may also delete it, or restore a backup without it. The next waiter then owns the lock, and the previous holder must
 * be notified.
 */
import type { Client } from '../client.ts';
import type { Session, WaitOptions } from './session.ts';
import { LeaseExpiredError, WatchCanceledError } from '../errors.ts';
import type { Watcher } from '../watch.ts';
import { isUnreachableError } from '../outage.ts';
import { responseRevision } from '../revision.ts';
import { allowManyAbortListeners } from '../signals.ts';

export class LockKeyMonitor {
  readonly key: Uint8Array;
  /** The create revision. A key with the same name but a different create revision is not ours. */
  readonly revision: number;
  readonly #session: Session;
  readonly #lost = new AbortController();
  #watcher: Watcher | undefined;
  #leaving = false;

  constructor(session: Session, key: Uint8Array, revision: number) {
    this.#session = session;
    this.key = key;
    this.revision = revision;
    const { lost } = session;
    if (lost.aborted) this.#lose();
    else {
      allowManyAbortListeners(lost);
      lost.addEventListener('abort', this.#lose);
      void this.#watch(session.client);
    }
  }

  /** Fires when the key is deleted, for whatever reason. */
  get lost(): AbortSignal {
    // Reading `session.lost` checks the lease's deadline, which may have passed unnoticed while the process was paused.
    if (this.#session.lost.aborted && !this.isDeleted) this.#lose();
    return this.#lost.signal;
  }

  /** Whether the key is known to be lost or released. */
  get isDeleted(): boolean {
    return this.#lost.signal.aborted;
  }

  /**
   * Asks the store whether the key is still there, without a watch.
   * @throws EtcdError
   */
  async check(options: WaitOptions): Promise<void> {
    const own = await this.#session.client.getOne(this.key, { signal: options.signal });
    if (own?.createRevision !== this.revision) this.#end(new LeaseExpiredError("the lock's key was deleted"));
  }

  /**
   * Deletes the key without reporting its deletion as a lost lock.
   * @throws errors from `remove`; the key is then still held
   */
  async giveUp(remove: () => Promise<unknown>): Promise<void> {
    this.#leaving = true;
    try {
      await remove();
      this.end();
    } finally {
      this.#leaving = false;
    }
  }

  /**
   * Marks the key as released. The signal then reads as aborted, but calls no listener: listeners react to a lost lock,
   * for example by exiting the process, and must not do so after a successful run.
   */
  end(): void {
    const reason = new LeaseExpiredError('the lock was released');
    const { signal } = this.#lost;
    if (!signal.aborted)
      Object.defineProperties(signal, {
        aborted: { value: true },
        reason: { value: reason },
        throwIfAborted: {
          value: () => {
            throw reason;
          },
        },
      });
    this.#stop();
  }

  readonly #lose = (): void => {
    if (this.#session.closed) this.end();
    else this.#end(this.#session.lost.reason);
  };

  #end(reason: unknown): void {
    if (this.#leaving) return this.end();
    if (!this.isDeleted) this.#lost.abort(reason);
    this.#stop();
  }

  #stop(): void {
    this.#session.lost.removeEventListener('abort', this.#lose);
    this.#watcher?.cancel();
  }

  async #watch(client: Client): Promise<void> {
    let from = this.revision + 1;
    while (!this.#lost.signal.aborted) {
      this.#watcher = client.watch(this.key, { startRevision: from, noPut: true });
      try {
        for await (const { events } of this.#watcher)
          if (events.length > 0) this.#end(new LeaseExpiredError("the lock's key was deleted"));
        // The watch ended without an error, so stop monitoring. If the client was closed, the session reports the loss.
        return;
      } catch (error) {
        // Keep retrying during an outage: the lock counts as lost only when the session's TTL runs out.
        if (isUnreachableError(error)) continue;
        if (!(error instanceof WatchCanceledError) || error.compactRevision === 0) {
          this.#end(new LeaseExpiredError("the lock's key can no longer be watched", { cause: error }));
          return;
        }
      }
      try {
        const { kvs, header } = await client.get(this.key, { signal: this.#lost.signal });
        if (kvs[0]?.createRevision !== this.revision) this.#end(new LeaseExpiredError("the lock's key was deleted"));
        from = responseRevision({ header }) + 1;
      } catch {
        // Ignore a failed read: the loop retries, and the session's timeout still reports the lock as lost.
      }
    }
  }
}
