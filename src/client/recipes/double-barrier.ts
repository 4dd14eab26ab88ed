/**
 * A double barrier: a fixed number of processes start together and finish together. The keys are those of etcd's Go
 * recipe:
 *
 *   job/waiters/17…    one of the processes, attached to its session's lease
 *   job/ready          written when all have entered, deleted by the last to leave
 */
import type { KeyValue } from '../../api/gen/mvccpb.ts';
import { equalBytes, prefixEnd } from '../../base/bytes.ts';
import { ErrorWithReason } from '../../base/error-with-reason.ts';
import { op } from '../txn.ts';
import type { Bytes } from '../arguments.ts';
import { validateOptions, waitOptionSchema } from '../known-options.ts';
import { checkSession, type Session, type WaitOptions } from '../concurrency/session.ts';
import { withLateWriteCleanup } from '../concurrency/late-writes.ts';
import { leaveLockQueue } from '../concurrency/wait-queue.ts';
import { LeaseExpiredError } from '../errors.ts';
import { combineAbortSignals } from '../signals.ts';
import { createKeyIfAbsent, keyWithPrefix, uniqueTimestampName } from './keys.ts';
import { type RangeState, waitForState } from '../range-follower.ts';

/** Thrown by `DoubleBarrier.enter` if the barrier already has its full number of processes. */
export class BarrierFullError extends Error {
  /** Always `barrier-full`. */
  readonly code = 'barrier-full';
  override readonly name = 'BarrierFullError';
}

/**
 * A barrier that lets a fixed number of processes start together and finish together.
 *
 *   const barrier = new DoubleBarrier(session, 'job', 3);
 *   await barrier.enter(); // waits until three have entered
 *   await barrier.leave(); // waits until all three are done
 */
export class DoubleBarrier {
  readonly #session: Session;
  readonly #waiters: Uint8Array;
  readonly #ready: Uint8Array;
  readonly #count: number;
  #key: Uint8Array | undefined;

  /** @param count  the number of processes that must enter before any continues */
  constructor(session: Session, name: Bytes, count: number) {
    checkSession(session, 'a DoubleBarrier');
    if (!Number.isInteger(count) || count < 1)
      throw new TypeError(`a barrier needs a whole number of processes, not ${String(count)}`);
    this.#session = session;
    this.#waiters = keyWithPrefix(name, '/waiters/');
    this.#ready = keyWithPrefix(name, '/ready');
    this.#count = count;
  }

  /**
   * Resolves once all processes have entered.
   * @throws BarrierFullError, LeaseExpiredError or the signal's reason. In each case, the process no longer counts as
   * entered.
   */
  async enter(options: WaitOptions = {}): Promise<void> {
    validateOptions(options, waitOptionSchema, 'enter');
    if (this.#key !== undefined) throw new ErrorWithReason('barrier: entered already', { reason: 'alreadyEntered' });
    const { signal, release } = combineAbortSignals(options.signal, this.#session.lost);
    let key = keyWithPrefix(this.#waiters, uniqueTimestampName());
    try {
      if ((await this.#readWaiters(signal)).waiters.length >= this.#count)
        throw new BarrierFullError('barrier: too many participants');
      const { client, lease } = this.#session;
      let revision: number | undefined;
      while (
        (revision = await withLateWriteCleanup(
          this.#session,
          key,
          createKeyIfAbsent(client, key, '', { lease, signal }),
        )) === undefined
      )
        key = keyWithPrefix(this.#waiters, uniqueTimestampName());
      await this.#untilReady(key, revision, signal);
      this.#key = key;
    } catch (error) {
      await leaveLockQueue(this.#session, key);
      signal.throwIfAborted();
      throw error;
    } finally {
      release();
    }
  }

  #untilReady(key: Uint8Array, revision: number, signal: AbortSignal): Promise<void> {
    return waitForState(this.#session.client, { operation: 'barrier', signal, retries: 'outages' }, async () => {
      const { waiters, ready, header } = await this.#readWaiters(signal);
      // Ignore a `ready` key that is older than our own key: it was left by an earlier use of the barrier.
      if (ready !== undefined && ready.modRevision > revision) return { result: undefined };
      const position = waiters.findIndex((kv) => equalBytes(kv.key, key));
      if (position < 0) throw new LeaseExpiredError('barrier: session is expired');
      if (position >= this.#count) throw new BarrierFullError('barrier: too many participants');
      if (waiters.length >= this.#count) {
        // Every process writes the `ready` key, since the last process to arrive may crash before writing it.
        await this.#session.client.put(this.#ready, '', { signal });
        return { result: undefined };
      }
      const rereadOn = [
        { key: this.#waiters, rangeEnd: prefixEnd(this.#waiters), only: 'put' },
        { key: this.#ready, only: 'put' },
        { key, only: 'delete' },
      ] as const;
      return { header, rereadOn };
    });
  }

  /**
   * Resolves once all processes have left the barrier or died.
   * @throws LeaseExpiredError if the session is lost
   * @throws the signal's reason if it is aborted
   */
  async leave(options: WaitOptions = {}): Promise<void> {
    validateOptions(options, waitOptionSchema, 'leave');
    const key = this.#key;
    if (key === undefined) throw new ErrorWithReason('barrier: not entered', { reason: 'notEntered' });
    const { signal, release } = combineAbortSignals(options.signal, this.#session.lost);
    await this.#untilLeft(key, signal).finally(release);
    this.#key = undefined;
  }

  #untilLeft(key: Uint8Array, signal: AbortSignal): Promise<void> {
    const { client } = this.#session;
    return waitForState(this.#session.client, { operation: 'barrier', signal, retries: 'outages' }, async () => {
      const { waiters, header } = await this.#readWaiters(signal);
      const first = waiters[0];
      const last = waiters.at(-1);
      if (first === undefined || last === undefined) return { result: undefined };
      const isFirst = equalBytes(first.key, key);
      if (isFirst && waiters.length === 1) {
        await client.txn().then(op.delete(this.#ready), op.delete(key)).commit({ signal });
        return { result: undefined };
      }
      // The first process keeps its key until all others have left, and the others wait for that key to be deleted.
      if (!isFirst) await client.delete(key, { signal });
      return { header, rereadOn: [{ key: isFirst ? last.key : first.key, only: 'delete' }] };
    });
  }

  /** Reads the keys of the processes that have entered, in order of arrival, and the `ready` key. */
  async #readWaiters(
    signal: AbortSignal,
  ): Promise<{ waiters: readonly KeyValue[]; ready: KeyValue | undefined; header: RangeState['header'] }> {
    const { responses, header } = await this.#session.client
      .txn()
      .then(op.get(this.#waiters, { prefix: true, sort: { by: 'CREATE', order: 'ASCEND' } }), op.get(this.#ready))
      .commit({ signal });
    const [waiters = [], ready = []] = responses.map((r) => r.responseRange?.kvs ?? []);
    return { waiters, ready: ready[0], header };
  }
}
