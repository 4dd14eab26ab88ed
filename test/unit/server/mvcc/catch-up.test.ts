// How much watchers of the past may gather before it is handed out.
import { expect, test } from 'vitest';
import { Harness, keyRange, watchOptions } from './harness.ts';

const mebibyte = 1 << 20;

test.each([
  ['many watchers', ['a', 'b', 'c', 'd', 'e', 'f'], [5, 5, 5, 5, 7, 7]],
  ['one watcher', ['a'], [3, 5, 7]],
])('%s get large values before all are read', (_, keys, expected) => {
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
