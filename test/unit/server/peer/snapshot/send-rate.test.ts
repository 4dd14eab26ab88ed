import { expect, it } from 'vitest';
import { SnapshotSendRateLimiter } from '../../../../../src/server/peer/snapshot/send-rate.ts';

it('SnapshotSendRateLimiter paces chunks and accumulates no credit while idle', () => {
  let now = 0;
  const rate = new SnapshotSendRateLimiter({ mono: () => now }, 1000);
  expect([rate.delayMs(500), rate.delayMs(500), rate.delayMs(100)]).toEqual([0, 500, 1000]);
  now = 1050;
  expect(rate.delayMs(10)).toBe(50);
  now = 60_000;
  expect([rate.delayMs(1000), rate.delayMs(1)]).toEqual([0, 1000]);
});

it('SnapshotSendRateLimiter never delays when the limit is 0', () => {
  const rate = new SnapshotSendRateLimiter({ mono: () => 0 }, 0);
  expect([rate.delayMs(1e12), rate.delayMs(1)]).toEqual([0, 0]);
});
