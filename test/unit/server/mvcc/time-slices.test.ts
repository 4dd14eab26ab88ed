// Tests that long operations yield to the event loop every 2 ms, and read the clock only occasionally.
import { describe, expect, it } from 'vitest';
import { runInTimeSlices, TimeSliceBudget } from '../../../../src/server/mvcc/time-slices.ts';
import { FakeClock } from '../../../support/fake-clock.ts';

describe('TimeSliceBudget', () => {
  /** Returns how many rows of this size are processed before the time slice ends. */
  const rowsOf = (bytes: number, until = 0): number => {
    const budget = new TimeSliceBudget(new FakeClock({ startMs: 1000 }), until);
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

  it('is spent only once its deadline is reached', () => {
    const clock = new FakeClock({ startMs: 1000 });
    const now = clock.mono();
    expect(rowsOf(0, Infinity)).toBeGreaterThan(1000);
    expect([new TimeSliceBudget(clock, now + 1).isSpent(), new TimeSliceBudget(clock, now).isSpent()]).toEqual([
      false,
      true,
    ]);
    // The clock is checked once every 32 rows.
    const budget = new TimeSliceBudget(clock, now);
    const looks = Array.from({ length: 96 }, () => budget.spend(0)).flatMap((over, i) => (over ? [i + 1] : []));
    expect(looks).toEqual([32, 64, 96]);
  });
});

it('runInTimeSlices runs the first 2 ms slice at once and yields before each later one', () => {
  const clock = new FakeClock({ startMs: 1000 });
  const given: number[] = [];
  runInTimeSlices(clock, { slice: (until) => (given.push(until - clock.mono()), given.length === 3) });
  expect([given, clock.deferredCount]).toEqual([[2], 1]);
  clock.turn();
  expect([given, clock.deferredCount]).toEqual([[2, 2], 1]);
  clock.turn();
  expect([given, clock.idle]).toEqual([[2, 2, 2], true]);
});
