/**
 * Builds responses with very many rows that must first be sorted or filtered. Works over
 * several event-loop turns, and sends the response as one message.
 */
import type { RangeRequest, RangeResponse } from '../../../api/gen/etcdserverpb.ts';
import type { CooperativeTask } from '../../../base/slicing/cooperative-scheduler.ts';
import type { PausableSteps, TimeSliceBudget } from '../../../base/slicing/time-slices.ts';
import type { UnaryCall } from '../../../wire/call.ts';
import type { RangeResult } from '../../mvcc/types.ts';
import { encodeRangeResponseParts, buildRangeResponseSteps } from '../../txn/range.ts';
import type { ServiceContext } from '../context.ts';

/** Maximum number of rows that are sorted and encoded without yielding to the event loop. That takes about 2 ms. */
export const syncRangeRowsMax = 1024;

/** A time budget that yields after every step, leaving it to `CooperativeScheduler` to decide when to pause. */
export const pauseEveryStep: TimeSliceBudget = { isOver: () => true };

/**
 * Runs `steps`, and yields after each one. Stops and returns undefined as soon as `isWanted` reports that no caller is
 * waiting for the result any more.
 */
export function* runStepsUntilCancelled<T>(
  steps: PausableSteps<T>,
  isWanted: () => boolean,
): PausableSteps<T | undefined> {
  for (;;) {
    const step = steps.next();
    if (step.done === true) return step.value;
    yield;
    if (!isWanted()) return undefined;
  }
}

export function* sendLargeRangeResponse(
  context: ServiceContext,
  call: UnaryCall<RangeRequest, RangeResponse>,
  result: RangeResult,
): CooperativeTask {
  const answer = yield* runStepsUntilCancelled(
    buildRangeResponseSteps(call.request, result, pauseEveryStep),
    () => !call.cancelled,
  );
  if (answer === undefined) return;
  const { kvs, more, count } = answer;
  call.rows = kvs.length;
  const parts = [context.header(result.rev)];
  for (let from = 0; ; from += syncRangeRowsMax) {
    const last = from + syncRangeRowsMax >= kvs.length;
    const rows = { kvs: kvs.slice(from, from + syncRangeRowsMax), more: last && more, count: last ? count : 0 };
    for (const part of encodeRangeResponseParts(rows)) parts.push(part);
    if (last) break;
    yield;
    if (call.cancelled) return;
  }
  call.replyEncoded(parts);
}
