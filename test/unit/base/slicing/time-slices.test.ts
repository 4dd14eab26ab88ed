// Tests that long operations yield to the event loop every 2 ms, and read the clock only occasionally.
import { describe, expect, it } from 'vitest';
import {
  runInTimeSlices,
  runSteps,
  TimeSlice,
  unlimitedTimeSlice,
  type PausableSteps,
} from '../../../../src/base/slicing/time-slices.ts';
import { FakeClock } from '../../../support/fake-clock.ts';

describe('TimeSlice', () => {
  /** Returns how many rows of this size are processed before the time slice ends. */
  const rowsOf = (bytes: number, lengthMs = 0): number => {
    const budget = new TimeSlice(new FakeClock({ startMs: 1000 }), lengthMs);
    for (let rows = 1; ; rows++) if (rows > 1000 || budget.spend(bytes)) return rows;
  };

  it.each([
    [0, 32],
    [2047, 32],
    [2048, 16],
    [100_000, 1],
  ])('with rows of %i bytes, checks the clock every %i rows', (bytes, rows) => {
    expect(rowsOf(bytes)).toBe(rows);
  });

  it('is over only once its deadline is reached', () => {
    const clock = new FakeClock({ startMs: 1000 });
    expect(rowsOf(0, Infinity)).toBeGreaterThan(1000);
    expect([new TimeSlice(clock, 1).isOver(), new TimeSlice(clock, 0).isOver()]).toEqual([false, true]);
    // The clock is checked once every 32 rows.
    const budget = new TimeSlice(clock, 0);
    const looks = Array.from({ length: 96 }, () => budget.spend(0)).flatMap((over, i) => (over ? [i + 1] : []));
    expect(looks).toEqual([32, 64, 96]);
  });
});

it('runInTimeSlices runs the first 2 ms slice at once and yields before each later one', () => {
  const clock = new FakeClock({ startMs: 1000 });
  clock.msPerRead = 0.5;
  const checks: number[] = [];
  const slice = (budget: TimeSlice): boolean => {
    let count = 1;
    while (!budget.isOver()) count++;
    return checks.push(count) === 3;
  };
  runInTimeSlices(clock, { slice });
  expect([checks, clock.deferredCount]).toEqual([[4], 1]);
  clock.turn();
  expect([checks, clock.deferredCount]).toEqual([[4, 4], 1]);
  clock.turn();
  expect([checks, clock.idle]).toEqual([[4, 4, 4], true]);
});

it('runSteps runs one step even if the budget is over, and otherwise returns the result', () => {
  let count = 0;
  const steps = (function* (): PausableSteps<string> {
    while (++count < 5) yield;
    return 'result';
  })();
  expect({ ...runSteps(steps, { isOver: () => true }), count }).toEqual({ done: false, count: 1 });
  expect({ ...runSteps(steps, unlimitedTimeSlice), count }).toEqual({ done: true, value: 'result', count: 5 });
});
