// Tests the scheduling of chunked range responses. Each gets 2 ms at a time, all share 4 ms per event loop turn, and a
// response to a slow client waits for that client.
import { beforeEach, expect, it } from 'vitest';
import type { TimeSliceBudget } from '../../../../../src/base/slicing/time-slices.ts';
import type { LazyRangeRows } from '../../../../../src/server/mvcc/lazy-range-rows.ts';
import type { ServiceContext } from '../../../../../src/server/services/context.ts';
import { ChunkedRangeSender } from '../../../../../src/server/services/range/chunked-range-sender.ts';
import { FakeClock } from '../../../../support/fake-clock.ts';

let clock: FakeClock;
let parts: ChunkedRangeSender;
/** A log of the reads from the fake responses, each as `<response name> <time budget in ms>`. */
let reads: string[];
beforeEach(() => {
  clock = new FakeClock();
  parts = new ChunkedRangeSender({ member: { clock } } as unknown as ServiceContext);
  reads = [];
});

/** A fake range response that needs a given number of reads, each taking `readMs`. */
class Answer {
  readonly name: string;
  readonly #readMs: number;
  left: number;
  /** Whether the client accepts more data without backpressure. */
  flows = true;
  sent = 0;
  cancelled = false;
  onCancel: (() => void) | undefined;
  onDrain: (() => void) | undefined;
  closed = 0;
  onAwaited: (() => void) | undefined;
  readonly isAwaited = false;
  readonly bytes = 10;

  constructor(name: string, left: number, readMs = 2) {
    this.name = name;
    this.left = left;
    this.#readMs = readMs;
  }
  begin(): this {
    parts.answer(this as never, [new Uint8Array(1)], this as unknown as LazyRangeRows, [new Uint8Array(2)]);
    return this;
  }
  replyBegin(bytes: number): boolean {
    expect(bytes).toBe(13);
    return true;
  }
  replyPart(): boolean {
    this.sent++;
    return this.flows;
  }
  read(budget: TimeSliceBudget): readonly Uint8Array[] {
    const startMs = clock.now;
    while (!budget.isOver()) clock.now += 0.25;
    reads.push(`${this.name} ${clock.now - startMs}`);
    clock.now = startMs + this.#readMs;
    this.left--;
    return [new Uint8Array(1)];
  }
  get finished(): boolean {
    return this.left === 0;
  }
  close(): void {
    this.closed++;
  }
}
const turn = (): string[] => {
  clock.step();
  return reads.splice(0);
};

it('ChunkedRangeSender interleaves two responses', () => {
  const answers = [new Answer('a', 3).begin(), new Answer('b', 2).begin()];
  expect([turn(), turn(), turn(), turn()]).toEqual([['a 2', 'b 2'], ['a 2', 'b 2'], ['a 2'], []]);
  expect(answers.map((a) => [a.sent, a.closed])).toEqual([
    [4, 1],
    [3, 1],
  ]);
  expect(clock.step()).toBe(false);
});

it('ChunkedRangeSender shares a time budget per event loop turn and defers what does not fit', () => {
  for (const [name, readMs] of [
    ['a', 3],
    ['b', 9],
    ['c', 1],
  ] as const)
    new Answer(name, 1, readMs).begin();
  expect([turn(), turn()]).toEqual([['a 2', 'b 1'], ['c 2']]);
});

it('ChunkedRangeSender reads one chunk per drain event for a slow client', () => {
  const slow = new Answer('slow', 3);
  slow.flows = false;
  slow.begin();
  expect([slow.sent, turn()]).toEqual([1, []]);
  for (let i = 0; i < 2; i++) {
    slow.onDrain?.();
    slow.onDrain?.();
    expect([turn(), turn()]).toEqual([['slow 2'], []]);
  }
  // When a compaction is waiting for this response to finish, the sender continues without waiting for the client.
  slow.onAwaited?.();
  expect([turn(), slow.finished, slow.closed]).toEqual([['slow 2'], true, 1]);
});
