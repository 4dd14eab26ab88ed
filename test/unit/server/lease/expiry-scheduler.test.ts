// When leases end on a new leader: those that coincide are spread, 750 a second, as etcd does.
import { describe, expect, it } from 'vitest';
import { LeaseExpiryScheduler } from '../../../../src/server/lease/expiry-scheduler.ts';

/** Seconds after which leases of these TTLs end, each TTL so many times, in the order in which they are told. */
function ends(
  ttls: readonly (readonly [ttl: number, count: number])[],
  { extendMs = 0, step = 10_000 } = {},
): number[] {
  const leases = ttls.flatMap(([ttl, count]) => Array.from({ length: count }, () => ({ owedTtl: ttl })));
  const reported: number[] = [];
  const work = new LeaseExpiryScheduler(new Map(leases.entries()), extendMs, (_, ms) => reported.push(ms / 1000));
  let calls = 1;
  while (!work.advance(step)) calls++;
  // Each lease is looked at twice, to sort it and to give it its end.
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
    // The run that began at 10 s goes on for 1.2 s: the first one at 11 s is the 901st in it. It is pushed back by little, and the run ends with it.
    expect(reported[900]).toBeCloseTo(10 + 901 / 750, 6);
    expect(reported[901]).toBe(11);
    // Then new ones begin.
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
