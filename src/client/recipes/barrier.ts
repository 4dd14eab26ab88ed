/** A barrier: processes wait for as long as its key exists, as in etcd's Go recipe. */
import { ErrorWithReason } from '../../base/error-with-reason.ts';
import type { CallOptions } from '../../wire/channel.ts';
import { toBytes, type Bytes } from '../arguments.ts';
import { checkClient, type Client } from '../client.ts';
import { callOptionSchema, validateOptions, waitOptionSchema } from '../known-options.ts';
import type { Session, WaitOptions } from '../concurrency/session.ts';
import { deleteWaiterKey } from '../concurrency/wait-queue.ts';
import { confirmDeletion, createKeyIfAbsent, uniqueValue } from './keys.ts';
import { mayWriteHaveApplied } from '../retry.ts';
import { waitForState } from '../range-follower.ts';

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
  /** The create revision of this object's latest hold, if that was bound to a session. */
  #revision: number | undefined;

  constructor(client: Client, name: Bytes) {
    checkClient(client, 'a Barrier');
    this.#client = client;
    this.#key = toBytes(name, 'name');
  }

  /**
   * Holds the barrier until `release` is called or, if a session is given, until that session ends.
   * @throws Error if the barrier is already held
   */
  async hold(options: CallOptions & { readonly session?: Session | undefined } = {}): Promise<void> {
    validateOptions(options, { ...callOptionSchema, session: true }, 'hold');
    const revision = await createKeyIfAbsent(this.#client, this.#key, uniqueValue(), {
      ...options,
      lease: options.session?.lease,
    }).catch((error: unknown) => {
      // `release` must be able to remove a hold whose revision never arrived.
      if (mayWriteHaveApplied(error)) this.#revision = undefined;
      throw error;
    });
    if (revision === undefined) throw new ErrorWithReason('barrier: held already', { reason: 'barrierHeld' });
    this.#revision = options.session === undefined ? undefined : revision;
  }

  /**
   * Releases the barrier, so that all waiting processes continue. Any process may release it. However, after a `hold`
   * with a session, this object releases only that hold, since another process may have taken over.
   */
  async release(options: CallOptions = {}): Promise<void> {
    validateOptions(options, callOptionSchema, 'release');
    const [client, key, own] = [this.#client, this.#key, this.#revision];
    const write = own === undefined ? client.delete(key, options) : deleteWaiterKey(client, key, own, options);
    await confirmDeletion(client, key, write, options);
  }

  /** Resolves once the barrier is not held. @throws the signal's reason */
  async wait(options: WaitOptions = {}): Promise<void> {
    validateOptions(options, waitOptionSchema, 'wait');
    const [key, { signal }] = [this.#key, options];
    return waitForState(this.#client, { operation: 'barrier', signal }, async () => {
      const { kvs, header } = await this.#client.get(key, { signal, keysOnly: true });
      return kvs.length === 0 ? { result: undefined } : { header, rereadOn: [{ key, only: 'delete' }] };
    });
  }
}
