/**
 * A double barrier: a fixed number of processes start together and finish together. The keys are those of etcd's Go
 * recipe:
 *
 *   job/waiters/17…    one of the processes, attached to its session's lease
 *   job/ready          written when all have entered, deleted by the last to leave
 *
 * The value of `ready` tells the rounds apart. It is the create revision of the last process that has entered, followed
 * by ` leaving` once one of them has left. Other clients leave it empty, and all older keys then count as entered.
 */
import type { RequestOp, TxnResponse } from '../../api/gen/etcdserverpb.ts';
import type { MessageInit } from '../../api/proto-io.ts';
import type { KeyValue } from '../../api/gen/mvccpb.ts';
import { equalBytes, prefixEnd, utf8Text } from '../../base/bytes.ts';
import { ErrorWithReason } from '../../base/error-with-reason.ts';
import { compare, op } from '../txn.ts';
import type { Bytes } from '../arguments.ts';
import { waitOptionSchema, checkOptions } from '../known-options.ts';
import { checkSession, type Session, type WaitOptions } from '../concurrency/session.ts';
import { withLateWriteCleanup } from '../concurrency/late-writes.ts';
import { leaveLockQueue } from '../concurrency/wait-queue.ts';
import { EtcdError, LeaseExpiredError } from '../errors.ts';
import { combineAbortSignals } from '../signals.ts';
import { createKeyIfAbsent, keyWithPrefix, uniqueTimestampName } from './keys.ts';
import { type RangeState, waitForState } from '../range-follower.ts';
import { checkArgumentCount } from '../checks/ignored-arguments.ts';

/** Thrown by `DoubleBarrier.enter` if the barrier already has its full number of processes. */
export class BarrierFullError extends Error {
  /** Always `barrier-full`. */
  readonly code = 'barrier-full';
  override readonly name = 'BarrierFullError';
}

interface BarrierState {
  /** The keys of the processes, in order of arrival. */
  readonly waiters: readonly KeyValue[];
  /** The keys that count towards a start. The keys of a round that is leaving do not. */
  readonly starters: readonly KeyValue[];
  /** The keys created up to this revision have entered. */
  readonly enteredUpTo: number;
  readonly isLeaving: boolean;
  /** The condition that the `ready` key is as it was read. */
  readonly isCurrent: ReturnType<typeof compare.modRevision>;
  readonly header: RangeState['header'];
}

/** A process that has entered, and the create revision of the last key of its round. */
interface Entry {
  readonly key: Uint8Array;
  roundUpTo: number;
}

/**
 * A barrier that lets a fixed number of processes start together and finish together. It can be used again after
 * `leave`.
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
  /** The operations that read the barrier's state. A write that fails runs them too, which saves a round trip. */
  readonly #reads: readonly MessageInit<RequestOp>[];
  #entry: Entry | undefined;
  /** The signal of the call of `enter` that is in progress. */
  #entering: AbortSignal | undefined;

  /** @param count  the number of processes that must enter before any continues */
  constructor(session: Session, name: Bytes, count: number) {
    checkArgumentCount(arguments, 3, 'new DoubleBarrier(session, name, count)');
    checkSession(session, 'a DoubleBarrier');
    if (!Number.isInteger(count) || count < 1)
      throw new TypeError(`a barrier needs a whole number of processes, not ${String(count)}`);
    this.#session = session;
    this.#waiters = keyWithPrefix(name, '/waiters/');
    this.#ready = keyWithPrefix(name, '/ready');
    this.#count = count;
    this.#reads = [
      op.get(this.#waiters, { prefix: true, sort: { by: 'CREATE', order: 'ASCEND' } }),
      op.get(this.#ready),
    ];
  }

  /**
   * Resolves once all processes have entered.
   * @throws BarrierFullError, LeaseExpiredError or the signal's reason. In each case, the process no longer counts as
   * entered.
   */
  async enter(options: WaitOptions = {}): Promise<void> {
    options = checkOptions(options, arguments, 0, 'barrier.enter({ signal })', waitOptionSchema);
    if (this.#entry !== undefined || this.#entering?.aborted === false)
      throw new ErrorWithReason('barrier: entered already', { reason: 'alreadyEntered' });
    const { signal, release } = combineAbortSignals(options.signal, this.#session.lost);
    this.#entering = signal;
    let key = keyWithPrefix(this.#waiters, uniqueTimestampName());
    let revision: number | undefined;
    try {
      if ((await this.#read(signal)).starters.length >= this.#count)
        throw new BarrierFullError('barrier: too many participants');
      const { client, lease } = this.#session;
      while (
        (revision = await withLateWriteCleanup(
          this.#session,
          key,
          createKeyIfAbsent(client, key, '', { lease, signal }),
        )) === undefined
      )
        key = keyWithPrefix(this.#waiters, uniqueTimestampName());
      this.#entry = { key, roundUpTo: await this.#untilReady(key, revision, signal) };
    } catch (error) {
      await leaveLockQueue(this.#session, key, revision !== undefined);
      signal.throwIfAborted();
      throw error;
    } finally {
      if (this.#entering === signal) this.#entering = undefined;
      release();
    }
  }

  /** Returns the create revision of the last key of the round. */
  #untilReady(key: Uint8Array, revision: number, signal: AbortSignal): Promise<number> {
    const { client } = this.#session;
    return waitForState<number>(client, { operation: 'barrier', signal, retries: 'outages' }, async () => {
      for (let state = await this.#read(signal); ;) {
        const { waiters, starters, enteredUpTo, isLeaving, isCurrent, header } = state;
        const position = starters.findIndex((kv) => equalBytes(kv.key, key));
        if (position >= this.#count) throw new BarrierFullError('barrier: too many participants');
        if (revision <= enteredUpTo) return { result: enteredUpTo };
        if (position < 0) throw new LeaseExpiredError('barrier: session is expired');
        const last = isLeaving ? undefined : waiters[this.#count - 1];
        // Only the oldest waiter follows arrivals, or each one would make all waiters read all others.
        const rereadOn = [
          { key: this.#waiters, rangeEnd: prefixEnd(this.#waiters), ...(position > 0 && { only: 'delete' as const }) },
          { key: this.#ready, only: 'put' },
        ] as const;
        // It counts them, and reads again only when they may be enough.
        let missing = position > 0 || isLeaving ? 0 : this.#count - waiters.length;
        const isRelevant = (changed: Uint8Array): boolean =>
          --missing <= 0 || equalBytes(changed, key) || equalBytes(changed, this.#ready);
        if (last === undefined) return { header, rereadOn, isRelevant };
        // Each process that sees enough waiters writes the `ready` key, since the last process to arrive may crash before writing it.
        const response = await client
          .txn()
          .if(isCurrent, compare.createRevision(key, '=', revision))
          .then(op.put(this.#ready, String(last.createRevision)))
          .else(...this.#reads)
          .commit({ signal });
        if (response.succeeded) return { result: last.createRevision };
        state = this.#parse(response);
      }
    });
  }

  /**
   * Resolves once all processes have left the barrier or died.
   * @throws LeaseExpiredError if the session is lost
   * @throws the signal's reason if it is aborted
   */
  async leave(options: WaitOptions = {}): Promise<void> {
    options = checkOptions(options, arguments, 0, 'barrier.leave({ signal })', waitOptionSchema);
    const entry = this.#entry;
    if (entry === undefined) throw new ErrorWithReason('barrier: not entered', { reason: 'notEntered' });
    const { signal, release } = combineAbortSignals(options.signal, this.#session.lost);
    await this.#untilLeft(entry, signal).finally(release);
    if (this.#entry === entry) this.#entry = undefined;
  }

  #untilLeft(entry: Entry, signal: AbortSignal): Promise<void> {
    const [{ client }, { key }] = [this.#session, entry];
    return waitForState(client, { operation: 'barrier', signal, retries: 'outages' }, async () => {
      for (let state = await this.#read(signal); ;) {
        const { waiters, enteredUpTo, isLeaving, isCurrent, header } = state;
        const [first] = waiters;
        if (first === undefined || first.createRevision > entry.roundUpTo) return { result: undefined };
        // A process that has replaced a dead one belongs to the round.
        entry.roundUpTo = Math.max(entry.roundUpTo, enteredUpTo);
        const last = waiters.findLast((kv) => kv.createRevision <= entry.roundUpTo) ?? first;
        // The first process keeps its key until all others have left, and the others wait for that key to be deleted.
        const isFirst = equalBytes(first.key, key);
        const wait = { header, rereadOn: [{ key: isFirst ? last.key : first.key, only: 'delete' }] } as const;
        if (isFirst ? last !== first : !waiters.some((kv) => equalBytes(kv.key, key))) return wait;
        const mark = isLeaving ? [] : [op.put(this.#ready, `${entry.roundUpTo} leaving`)];
        const send = (others: readonly MessageInit<RequestOp>[]): Promise<TxnResponse> =>
          client
            .txn()
            .if(isCurrent)
            .then(op.delete(key), ...others)
            .else(...this.#reads)
            .commit({ signal });
        const response = await send(isFirst ? [op.delete(this.#ready)] : mark).catch((error: unknown) => {
          // A full database still accepts deletions, and lets nobody enter.
          if (error instanceof EtcdError && error.reason === 'noSpace') return send([]);
          throw error;
        });
        if (response.succeeded) return isFirst ? { result: undefined } : wait;
        state = this.#parse(response);
      }
    });
  }

  async #read(signal: AbortSignal): Promise<BarrierState> {
    return this.#parse(
      await this.#session.client
        .txn()
        .then(...this.#reads)
        .commit({ signal }),
    );
  }

  /** @param response  that of `#reads` */
  #parse({ responses, header }: TxnResponse): BarrierState {
    const [waiters = [], [ready] = []] = responses.map((r) => r.responseRange?.kvs ?? []);
    const [upTo, phase] = ready === undefined ? [] : utf8Text(ready.value).split(' ');
    const enteredUpTo = Math.min(Number(upTo) || Infinity, ready?.modRevision ?? 0);
    const newcomers = waiters.filter((kv) => kv.createRevision > enteredUpTo);
    const isLeaving = phase === 'leaving' && newcomers.length < waiters.length;
    const isCurrent = compare.modRevision(this.#ready, '=', ready?.modRevision ?? 0);
    return { waiters, starters: isLeaving ? newcomers : waiters, enteredUpTo, isLeaving, isCurrent, header };
  }
}
