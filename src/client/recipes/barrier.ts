/** A barrier: processes wait for as long as its key exists, as in etcd's Go recipe. */
import { ErrorWithReason } from '../../base/error-with-reason.ts';
import type { CallOptions } from '../../wire/channel.ts';
import { toBytes, type Bytes } from '../arguments.ts';
import { checkClient, type Client } from '../client.ts';
import { callOptionSchema, waitOptionSchema, checkOptions } from '../known-options.ts';
import type { Session, WaitOptions } from '../concurrency/session.ts';
import { deleteWaiterKey } from '../concurrency/wait-queue.ts';
import { confirmDeletion, createKeyIfAbsent, uniqueValue } from './keys.ts';
import { mayWriteHaveApplied } from '../failover/retry.ts';
import { withSharedTimeout } from '../timers.ts';
import { sendRepeatable } from '../failover/outage.ts';
import { compare, op } from '../txn.ts';
import { waitForState } from '../range-follower.ts';
import { checkArgumentCount, ignoredError } from '../checks/ignored-arguments.ts';
import { describeType } from '../checks/type-names.ts';

/** A hold that is bound to a session. */
interface Hold {
  readonly session: Session;
  readonly revision: number;
  /** The number of requests that may have deleted it. A retried or overlapping `release` means this hold too. */
  deletions: number;
  /** The later hold that `release` has spared. */
  successor?: number;
}

/**
 * A barrier that blocks processes until it is released.
 *
 *   const barrier = new Barrier(client, 'maintenance');
 *   await barrier.hold();
 *   await barrier.release(); // all calls of barrier.wait() resolve
 */
export class Barrier {
  readonly #client: Client;
  readonly #key: Uint8Array;
  /** This object's hold with a session, until it is released. */
  #hold: Hold | undefined;

  constructor(client: Client, name: Bytes) {
    checkArgumentCount(arguments, 2, 'new Barrier(client, name)');
    checkClient(client, 'a Barrier');
    this.#client = client;
    this.#key = toBytes(name, 'name');
  }

  /**
   * Holds the barrier until `release` is called or, if a session is given, until that session ends.
   * @throws Error if the barrier is already held
   */
  async hold(options: CallOptions & { readonly session?: Session | undefined } = {}): Promise<void> {
    options = checkOptions(options, arguments, 0, 'barrier.hold({ session })', { ...callOptionSchema, session: 'any' });
    const lease = options.session?.lease;
    if (options.session && lease === undefined)
      throw ignoredError(
        `the session, ${describeType(options.session)}`,
        'barrier.hold({ session: await Session.create(client) })',
      );
    const revision = await createKeyIfAbsent(this.#client, this.#key, uniqueValue(), {
      ...options,
      lease,
    }).catch((error: unknown) => {
      // `release` must be able to remove a hold whose revision never arrived.
      if (mayWriteHaveApplied(error)) this.#hold = undefined;
      throw error;
    });
    if (revision === undefined) throw new ErrorWithReason('barrier: held already', { reason: 'barrierHeld' });
    this.#hold = options.session && { session: options.session, revision, deletions: 0 };
  }

  /**
   * Releases the barrier, so that all waiting processes continue. Any process may release it. However, a holder with a
   * session leaves the hold of its first successor in place if that session has ended, or if it retries its own release.
   */
  async release(options: CallOptions = {}): Promise<void> {
    options = checkOptions(options, arguments, 0, 'barrier.release({ timeoutMs })', callOptionSchema);
    const [client, key, hold] = [this.#client, this.#key, this.#hold];
    if (hold === undefined) return confirmDeletion(client, key, client.delete(key, options), options);
    const remainingOptions = withSharedTimeout(options);
    const other = await this.#deleteOwnHold(hold, remainingOptions());
    // A hold that was already gone may have ended with its session, so a successor must still be recognized.
    if (other === 0) return;
    if (other !== undefined) {
      const { session } = hold;
      if (session.lost.aborted || (await client.leaseTimeToLive(session.lease, remainingOptions())).TTL < 0) {
        hold.successor ??= other;
        if (hold.successor === other) return;
      }
      await confirmDeletion(client, key, deleteWaiterKey(client, key, other, remainingOptions()), options);
    }
    if (this.#hold === hold) this.#hold = undefined;
  }

  /**
   * @returns undefined if this attempt deleted the hold, or an earlier one may have while its session lasts. Otherwise
   * the create revision of the current hold, or 0 if there is none.
   */
  async #deleteOwnHold(hold: Hold, options: CallOptions): Promise<number | undefined> {
    const [client, key] = [this.#client, this.#key];
    const txn = client
      .txn()
      .if(compare.createRevision(key, '=', hold.revision))
      .then(op.delete(key))
      .else(op.get(key));
    const write = sendRepeatable(options, (call) => (hold.deletions++, txn.commit(call)));
    await confirmDeletion(client, key, write, options);
    const response = await write.catch(() => undefined);
    if (response?.succeeded) return undefined;
    if ((response === undefined || --hold.deletions > 0) && !hold.session.lost.aborted) return undefined;
    return response?.responses[0]?.responseRange?.kvs[0]?.createRevision ?? 0;
  }

  /** Resolves once the barrier is released, or at once if it is not held. @throws the signal's reason */
  async wait(options: WaitOptions = {}): Promise<void> {
    options = checkOptions(options, arguments, 0, 'barrier.wait({ signal })', waitOptionSchema);
    const [key, { signal }] = [this.#key, options];
    let heldSince: number | undefined;
    return waitForState(this.#client, { operation: 'barrier', signal }, async () => {
      const { kvs, header } = await this.#client.get(key, { signal, keysOnly: true });
      const created = kvs[0]?.createRevision;
      // A newer hold proves that the barrier was released in between.
      const isReleased = created === undefined || created > (heldSince ??= created);
      return isReleased ? { result: undefined } : { header, rereadOn: [{ key, only: 'delete' }] };
    });
  }
}
