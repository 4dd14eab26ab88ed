import { expect, it } from 'vitest';
import { SnapshotSendRateLimiter } from '../../../../../src/server/peer/snapshot/send-rate.ts';

it('spreads pieces over time, and has no debt from idle times', () => {
  let now = 0;
  const rate = new SnapshotSendRateLimiter({ mono: () => now }, 1000);
  expect([rate.delayMs(500), rate.delayMs(500), rate.delayMs(100)]).toEqual([0, 500, 1000]);
  now = 1050;
  expect(rate.delayMs(10)).toBe(50);
  now = 60_000;
  expect([rate.delayMs(1000), rate.delayMs(1)]).toEqual([0, 1000]);
});

it('without a limit nothing waits', () => {
  const rate = new SnapshotSendRateLimiter({ mono: () => 0 }, 0);
  expect([rate.delayMs(1e12), rate.delayMs(1)]).toEqual([0, 0]);
});
