import { expect, it } from 'vitest';
import { RepeatLimiter } from '../../../../src/wire/server/repeat-limiter.ts';

it('RepeatLimiter passes a key every ten seconds, with the number of omitted repeats', () => {
  const limiter = new RepeatLimiter();
  expect([0, 1, 9999, 10_000, 10_001, 30_000, 40_000].map((nowMs) => limiter.admit('a', nowMs))).toEqual([
    {},
    undefined,
    undefined,
    { 'omitted-repeats': 2 },
    undefined,
    { 'omitted-repeats': 1 },
    {},
  ]);
});

it('RepeatLimiter passes the first occurrence of every key, and forgets the oldest', () => {
  const limiter = new RepeatLimiter();
  for (let i = 0; i <= 1024; i++) expect(limiter.admit(`key ${i}`, 0)).toEqual({});
  expect(limiter.admit('key 1', 0)).toBeUndefined();
  expect(limiter.admit('key 0', 0)).toEqual({});
});
