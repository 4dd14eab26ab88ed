import { beforeEach, expect, it } from 'vitest';
import {
  streamStarvationMs,
  type ScheduledRangeStream,
  RangeStreamScheduler,
} from '../../../../../src/server/services/range/stream-scheduler.ts';
import { FakeClock } from '../../../../support/fake-clock.ts';

let clock: FakeClock;
let turns: RangeStreamScheduler;
let steps: string;
beforeEach(() => {
  clock = new FakeClock({ startMs: 1000 });
  turns = new RangeStreamScheduler(clock);
  steps = '';
});

/** A fake stream that sends one row per step, and then enters the state `after`. */
class Stream implements ScheduledRangeStream {
  state: ScheduledRangeStream['state'] = 'ready';
  after: ScheduledRangeStream['state'] = 'ready';
  connection: object = {};
  readySinceMs = clock.mono();
  rowsLeft: number;
  readonly #name: string;

  constructor(name: string, rows: number, more: Partial<Stream> = {}) {
    this.#name = name;
    this.rowsLeft = rows;
    Object.assign(this, more);
    turns.add(this);
  }

  step(): void {
    steps += this.#name;
    this.readySinceMs = clock.mono();
    this.state = --this.rowsLeft === 0 ? 'over' : this.after;
  }
}

it('RangeStreamScheduler completes streams one at a time, shortest first', () => {
  clock.msPerRead = 1;
  for (const [name, rows] of Object.entries({ a: 5, b: 5, c: 2 })) new Stream(name, rows);
  clock.drain();
  expect(steps).toBe('ccaaaaabbbbb');
  expect(clock.idle).toBe(true);
});

it('RangeStreamScheduler shares one time budget per event loop turn among 100 streams', () => {
  for (let i = 0; i < 100; i++) new Stream('x', 1000);
  clock.msPerRead = 0.25;
  clock.turn();
  // Each step reads the clock twice and so takes 0.5 ms, which allows eight steps per turn.
  expect(steps).toHaveLength(8);
});

it('RangeStreamScheduler delays a stream while its connection is sending a shorter one', () => {
  const first = new Stream('a', 2, { after: 'sending' });
  new Stream('b', 3, { connection: first.connection });
  new Stream('c', 4);
  clock.drain();
  expect(steps).toBe('acccc');
  first.state = 'ready';
  turns.wake();
  clock.drain();
  expect(steps).toBe('accccabbb');
});

it('RangeStreamScheduler serves other streams when the client stops reading one', () => {
  const unread = new Stream('a', 2, { after: 'sending' });
  new Stream('b', 3, { connection: unread.connection });
  clock.drain();
  unread.state = 'held';
  clock.settle();
  expect(steps).toBe('abbb');
});

it('RangeStreamScheduler serves a long stream on a busy connection after the starvation limit', () => {
  const short = new Stream('a', 2, { after: 'sending' });
  const long = new Stream('b', 1000, { connection: short.connection, after: 'sending' });
  const sinceMs = long.readySinceMs;
  clock.settle(() => steps === 'ab', 1000);
  expect(clock.mono() - sinceMs).toBe(streamStarvationMs);
});

it('RangeStreamScheduler alternates between starved streams and the shortest stream', () => {
  const starving = (name: string, rows: number, ms: number): Stream =>
    new Stream(name, rows, { after: 'held', readySinceMs: clock.mono() - streamStarvationMs - ms });
  starving('b', 100, 2);
  starving('a', 200, 3);
  starving('c', 50, 1);
  new Stream('x', 3);
  // Make each step use up a whole turn's time budget.
  clock.msPerRead = 4;
  clock.drain();
  expect(steps).toBe('axbxcx');
});
