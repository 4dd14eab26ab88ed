// Tests the cache of hints about recently accepted passwords, and its size limit.
import { expect, it } from 'vitest';
import { SeededRandom } from '../../../support/seeded-random.ts';
import { RecentPasswordHints } from '../../../../src/server/auth/password-hints.ts';

it('RecentPasswordHints matches only a user’s latest password, with few false positives', () => {
  const known = new RecentPasswordHints(new SeededRandom(1));
  const has = (user: string, password: string): boolean => known.has({ user, password });
  expect(has('a', 'right')).toBe(false);
  known.add({ user: 'a', password: 'right' });
  expect([has('a', 'right'), has('b', 'right')]).toEqual([true, false]);
  const taken = Array.from({ length: 2560 }, (_, i) => has('a', `guess ${i}`)).filter(Boolean).length;
  expect(taken).toBeLessThan(30);
  known.add({ user: 'a', password: 'new' });
  expect([has('a', 'right'), has('a', 'new')]).toEqual([false, true]);
});

it('RecentPasswordHints evicts the user with the oldest login first', () => {
  const known = new RecentPasswordHints(new SeededRandom(1));
  for (let i = 0; i < 4096; i++) known.add({ user: `u${i}`, password: 'p' });
  known.add({ user: 'u0', password: 'p' });
  known.add({ user: 'new', password: 'p' });
  expect(['u0', 'u1', 'u2', 'new'].map((user) => known.has({ user, password: 'p' }))).toEqual([
    true,
    false,
    true,
    true,
  ]);
});
