/**
 * A read-only transaction. If its ranges take long, it runs over several event-loop turns, and reads the same revision
 * in all of them.
 */
import type { TxnRequest, TxnResponse } from '../../../api/gen/etcdserverpb.ts';
import type { AuthInfo } from '../../../api/proposal.ts';
import { emptyBytes } from '../../../base/bytes.ts';
import { mustExist } from '../../../base/invariant.ts';
import type { CooperativeScheduler, CooperativeTask } from '../../../base/slicing/cooperative-scheduler.ts';
import {
  runStepsToCompletion,
  unlimitedTimeSlice,
  type PausableSteps,
  type TimeSliceBudget,
} from '../../../base/slicing/time-slices.ts';
import type { UnaryCall } from '../../../wire/call.ts';
import type { RangeQuery, RangeResult } from '../../mvcc/types.ts';
import { countsInTxnMetric, executeReadTxnSteps, type TxnOutcome } from '../../txn/execute.ts';
import { readErrorStatusOrThrow } from '../../txn/revision-status.ts';
import type { ServiceContext } from '../context.ts';
import { mayHaveLargeResponse } from '../sharing/scan-cost.ts';
import { pauseEveryStep, runStepsUntilCancelled } from './large-response.ts';
import type { ScheduledRead, ReadScheduler } from './read-scheduler.ts';
import { CompactedError } from '../../mvcc/errors.ts';

/** How many times the transaction is retried at the newest revision, if its revision was compacted meanwhile. */
const attemptsMax = 5;
/** Number of compares and single-key operations that run in one event-loop turn; each takes a few microseconds. */
const operationsPerTurn = 256;

export interface ReadOnlyTxnJobOptions {
  readonly context: ServiceContext;
  readonly turns: ReadScheduler;
  readonly work: CooperativeScheduler;
  readonly call: UnaryCall<TxnRequest, TxnResponse>;
  readonly info: AuthInfo | undefined;
}

interface TxnReadResult extends TxnOutcome {
  readonly rev: number;
}

export class ReadOnlyTxnJob implements ScheduledRead {
  call: UnaryCall<TxnRequest, TxnResponse> | undefined;
  counted = false;
  #isLarge: boolean | undefined;
  readonly boundless: boolean;
  readonly #options: ReadOnlyTxnJobOptions;

  constructor(options: ReadOnlyTxnJobOptions) {
    const { call } = options;
    const { compare, success, failure } = call.request;
    this.#options = options;
    this.call = call;
    this.boundless =
      compare.length + success.length + failure.length > operationsPerTurn ||
      compare.some((c) => c.rangeEnd.length > 0) ||
      [...success, ...failure].some((op) => (op.requestRange?.rangeEnd.length ?? 0) > 0);
  }

  hasLargeResponse(): boolean {
    const { backend, kv } = this.#options.context.member;
    return (this.#isLarge ??= mayHaveLargeResponse(backend, kv.currentRev, this.#options.call.request));
  }

  estimateCost(): number {
    return this.#options.call.keysScanned ?? 0;
  }

  run(): void {
    if (this.boundless) this.#options.work.run(this.#runInSlices());
    else this.#respond(runStepsToCompletion(this.#read(unlimitedTimeSlice)));
  }

  ended(): void {
    this.call = undefined;
  }

  *#runInSlices(): CooperativeTask {
    const { call, turns } = this.#options;
    const answered = yield* runStepsUntilCancelled(this.#read(pauseEveryStep), () => !call.cancelled);
    if (answered === undefined) turns.end(this);
    else this.#respond(answered);
  }

  *#read(budget: TimeSliceBudget): PausableSteps<TxnReadResult> {
    const { context, call } = this.#options;
    const { kv, lessor } = context.member;
    for (let attempt = 1; ; attempt++) {
      const rev = kv.currentRev;
      const range = (query: RangeQuery): RangeResult => ({
        ...kv.range(query.rev > 0 ? query : { ...query, rev }),
        rev,
      });
      const scope = {
        rev,
        compactRev: kv.compactRev,
        hasLease: (id: bigint) => lessor.has(id),
        counted: (operations: number) => {
          if (countsInTxnMetric(operations)) kv.stats.txns++;
        },
      };
      try {
        return { ...(yield* executeReadTxnSteps({ range }, call.request, scope, budget)), rev };
      } catch (error) {
        if (error instanceof CompactedError && attempt < attemptsMax) continue;
        return { error: readErrorStatusOrThrow(error), body: emptyBytes, rev };
      }
    }
  }

  #respond({ error, body, rev }: TxnReadResult): void {
    const { context, turns, info } = this.#options;
    const call = mustExist(this.call, 'a read at work has its call');
    const failed = error ?? context.recheckAuth(info);
    turns.end(this);
    if (failed === undefined) call.replyEncoded([context.header(rev), body]);
    else call.fail(failed);
  }
}
