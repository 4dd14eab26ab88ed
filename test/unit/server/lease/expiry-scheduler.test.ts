// Tests that a new leader spreads out simultaneous lease expiries at 750 per second, as etcd does.
import { describe, expect, it } from 'vitest';
import { LeaseExpiryScheduler } from '../../../../src/server/lease/expiry-scheduler.ts';

/** Schedules `count` leases of each TTL, and returns their expiry times in seconds, in the order they were assigned. */
function ends(
  ttls: readonly (readonly [ttl: number, count: number])[],
  { extendMs = 0, step = 10_000 } = {},
): number[] {
  const leases = ttls.flatMap(([ttl, count]) => Array.from({ length: count }, () => ({ owedTtl: ttl })));
  const reported: number[] = [];
  const work = new LeaseExpiryScheduler(new Map(leases.entries()), extendMs, (_, ms) => reported.push(ms / 1000));
  let calls = 1;
  while (!work.advance(step)) calls++;
  // Each lease is visited twice: once to sort it, and once to assign its expiry time.
  expect(calls).toBe(Math.ceil((2 * leases.length + 2) / step));
  return reported;
}

describe('LeaseExpiryScheduler with simultaneous expiries', () => {
  it('leaves expiry times unchanged for fewer than 1,000 leases', () => {
    expect(new Set(ends([[60, 999]]))).toEqual(new Set([60]));
  });

  it('delays leases beyond the first 750 at a rate of 750 per second', () => {
    const reported = ends([[60, 1500]]);
    expect(new Set(reported.slice(0, 750))).toEqual(new Set([60]));
    expect(reported[750]).toBeCloseTo(60 + 751 / 750, 6);
    expect([reported[1124], reported[1499]]).toEqual([61.5, 62]);
  });

  it('also delays a later lease that expires within the spread-out period', () => {
    const reported = ends([
      [13, 1],
      [11, 2],
      [10, 900],
      [20, 800],
      [12, 1],
    ]);
    expect(reported).toHaveLength(1704);
    // At 750 per second, the 900 leases due at 10 s take until 11.2 s. The first lease due at 11 s is queued behind
    // them, and the second keeps its expiry time.
    expect(reported[900]).toBeCloseTo(10 + 901 / 750, 6);
    expect(reported[901]).toBe(11);
    // Later leases keep their expiry times, except those beyond the first 750 that are due at 20 s.
    expect(reported.slice(902, 904)).toEqual([12, 13]);
    expect([reported[904], reported[904 + 749]]).toEqual([20, 20]);
    expect(reported[904 + 750]).toBeCloseTo(20 + 751 / 750, 6);
  });
});

it('LeaseExpiryScheduler extends every lease, earliest first, at any step size', () => {
  for (const step of [1, 7, 100])
    expect(
      ends(
        [
          [30, 2],
          [5, 1],
          [7, 1],
        ],
        { extendMs: 1500, step },
      ),
    ).toEqual([6.5, 8.5, 31.5, 31.5]);
  expect(ends([])).toEqual([]);
});
