// How much watchers of the past may gather before it is handed out.
import { expect, test } from 'vitest';
import { Harness, keyRange, watchOptions } from './harness.ts';

const mebibyte = 1 << 20;

test.each([
  ['many watchers', ['a', 'b', 'c', 'd', 'e', 'f'], [5, 5, 5, 5, 7, 7]],
  ['one watcher', ['a'], [3, 5, 7]],
])('watch catch-up delivers large values to %s before reading all history', (_, keys, expected) => {
  const h = new Harness();
  const value = 'v'.repeat(8 * mebibyte);
  for (let i = 0; i < 6; i++) h.put(keys[i % keys.length] ?? '', value);
  /** Rows read at each delivery. */
  const reads: number[] = [];
  const stream = h.store.watchers.open(() => (reads.push(h.backend.scanned), true));
  for (const key of keys) stream.watch(watchOptions(keyRange(key), { startRev: 1 }), 0);
  h.clock.drain();
  expect(reads).toEqual(expected);
});

test('a watcher does not wait for thousands of older watchers of another connection', () => {
  const h = new Harness();
  for (let i = 0; i < 3000; i++) h.put(i % 2999 === 0 ? 'watched' : 'other', 'v');
  const served: string[] = [];
  const watch = (owner: string, count: number, startRev: number): void => {
    const stream = h.store.watchers.open(() => (served.push(owner), true));
    stream.owner = owner;
    for (let i = 0; i < count; i++) stream.watch(watchOptions(keyRange('watched'), { startRev }), 0);
  };
  watch('light', 1, 1500);
  for (const startRev of [1, 2900]) watch('heavy', 5000, startRev);
  h.clock.drain();
  expect(served).toHaveLength(10_001);
  expect(served.indexOf('light')).toBeLessThan(1024);
});
