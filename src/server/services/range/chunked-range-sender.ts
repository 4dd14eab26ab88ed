/**
 * Reads large ranges while they are sent, so that only a small part of the response is in memory. Concurrent responses
 * take turns. A response waits for a slow client, except while a compaction is waiting for the read to finish.
 */
import type { RangeRequest, RangeResponse } from '../../../api/gen/etcdserverpb.ts';
import { Code, errors, type Status } from '../../../api/status.ts';
import { Queue } from '../../../base/queue.ts';
import { TimeSlice, timeSliceMs } from '../../../base/slicing/time-slices.ts';
import type { UnaryCall } from '../../../wire/call.ts';
import type { LazyRangeRows } from '../../mvcc/lazy-range-rows.ts';
import type { ServiceContext } from '../context.ts';

/** Total time that all chunked range responses may use in one event-loop turn, ms. */
const turnMs = 4;

type RangeCall = UnaryCall<RangeRequest, RangeResponse>;

const storeReplacedStatus: Status = {
  code: Code.Unavailable,
  message: 'the store was replaced by a snapshot from the leader while it was read; try again',
};

export class ChunkedRangeSender {
  readonly #context: ServiceContext;
  /** Responses that are ready to continue. */
  readonly #ready = new Queue<ChunkedResponse>();
  #pumping = false;

  constructor(context: ServiceContext) {
    this.#context = context;
  }

  /**
   * Sends one response: the encoded parts in `known`, the rows of `unread` (read while they are sent), and the final
   * fields in `tail`. Closes `unread`.
   */
  answer(call: RangeCall, known: readonly Uint8Array[], unread: LazyRangeRows, tail: readonly Uint8Array[]): void {
    let bytes = unread.bytes;
    for (const part of known) bytes += part.length;
    for (const part of tail) bytes += part.length;
    if (!call.replyBegin(bytes)) {
      unread.close();
      return;
    }
    new ChunkedResponse(call, unread, tail, (answer) => this.#resume(answer)).begin(known);
  }

  #resume(answer: ChunkedResponse): void {
    this.#ready.push(answer);
    this.#pumpSoon();
  }

  #pumpSoon(): void {
    if (this.#pumping) return;
    this.#pumping = true;
    this.#context.member.clock.defer(this.#pump);
  }

  readonly #pump = (): void => {
    this.#pumping = false;
    const { clock } = this.#context.member;
    const endsMs = clock.mono() + turnMs;
    while (this.#ready.length > 0) {
      const now = clock.mono();
      if (now >= endsMs) break;
      this.#ready.shift()?.slice(new TimeSlice(clock, Math.min(timeSliceMs, endsMs - now), now));
    }
    if (this.#ready.length > 0) this.#pumpSoon();
  };
}

class ChunkedResponse {
  readonly #call: RangeCall;
  readonly #unread: LazyRangeRows;
  readonly #tail: readonly Uint8Array[];
  readonly #resume: (answer: ChunkedResponse) => void;
  /** Whether the response is waiting for its client to read. */
  #isWaiting = false;

  constructor(
    call: RangeCall,
    unread: LazyRangeRows,
    tail: readonly Uint8Array[],
    goOn: (answer: ChunkedResponse) => void,
  ) {
    this.#call = call;
    this.#unread = unread;
    this.#tail = tail;
    this.#resume = goOn;
  }

  begin(known: readonly Uint8Array[]): void {
    const call = this.#call;
    if (call.connectionLoad !== undefined) call.connectionLoad.largeReads++;
    call.onCancel = () => this.#end();
    call.onDrain = () => this.#wake();
    this.#unread.onAwaited = () => this.#wake();
    this.#send(known);
  }

  /** Reads and sends rows until the time slice is over. */
  slice(budget: TimeSlice): void {
    if (this.#call.cancelled) return;
    const parts = this.#unread.read(budget);
    if (parts === undefined) {
      this.#end();
      this.#call.fail(this.#unread.isReplaced ? storeReplacedStatus : errors.damagedRow);
    } else if (this.#unread.finished) {
      this.#end();
      this.#call.replyPart([...parts, ...this.#tail]);
    } else this.#send(parts);
  }

  #send(parts: readonly Uint8Array[]): void {
    if (this.#call.replyPart(parts) || this.#unread.isAwaited) this.#resume(this);
    else this.#isWaiting = true;
  }

  #wake(): void {
    if (!this.#isWaiting) return;
    this.#isWaiting = false;
    this.#resume(this);
  }

  #end(): void {
    const call = this.#call;
    this.#isWaiting = false;
    call.onCancel = undefined;
    call.onDrain = undefined;
    if (call.connectionLoad !== undefined) call.connectionLoad.largeReads--;
    this.#unread.close();
  }
}
