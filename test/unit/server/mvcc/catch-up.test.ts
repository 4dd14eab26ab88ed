// Tests how unsynced watchers catch up: how much is buffered before delivery, and when they share a scan.
import { expect, test } from 'vitest';
import type { WatchDelivery } from '../../../../src/server/mvcc/watcher.ts';
import { Harness, keyRange, watchOptions } from './harness.ts';

const mebibyte = 1 << 20;

test.each([
  ['many watchers', ['a', 'b', 'c', 'd', 'e', 'f'], [5, 5, 5, 5, 7, 7]],
  ['one watcher', ['a'], [3, 5, 7]],
])('watch catch-up delivers large values to %s before reading all history', (_, keys, expected) => {
  const h = new Harness();
  const value = 'v'.repeat(8 * mebibyte);
  for (let i = 0; i < 6; i++) h.put(keys[i % keys.length] ?? '', value);
  /** The total number of rows scanned at the time of each delivery. */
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

/** Opens a stream on a separate connection, with watchers of the key `k`. */
function watchFrom(h: Harness, startRev: number, deliver: (d: WatchDelivery) => boolean, watchers = 1) {
  const stream = h.store.watchers.open(deliver);
  stream.owner = stream;
  for (let i = 0; i < watchers; i++) stream.watch(watchOptions(keyRange('k'), { startRev: startRev + i }), 0);
  return stream;
}

test('connections that fall behind one after another share their scans', () => {
  const h = new Harness();
  for (let i = 0; i < 500; i++) h.put('k', 'v');
  h.clock.msPerRead = 1;
  let events = 0;
  for (let i = 0; i < 8; i++) {
    watchFrom(h, 1, (d) => ((events += d.events.length), true));
    h.clock.turn();
  }
  h.clock.drain();
  expect(events).toBe(8 * 500);
  expect(h.backend.scanned).toBeLessThanOrEqual(3 * 500);
});

test.each([
  { revisions: 1500, turnsMax: 4 },
  { revisions: 3000, turnsMax: 4 },
])('a scan of $revisions revisions delays another watcher by at most $turnsMax turns', ({ revisions, turnsMax }) => {
  const h = new Harness();
  for (let i = 0; i < revisions; i++) h.put('k', 'v');
  h.clock.msPerRead = 1;
  const served: string[] = [];
  watchFrom(h, 1, (d) => (d.events.at(-1)!.modRev > revisions && served.push('old'), true));
  h.clock.turn();
  watchFrom(h, revisions, () => (served.push('recent'), true));
  for (let i = 0; i < turnsMax; i++) h.clock.turn();
  expect(served).toEqual(['recent']);
});

test('a watcher that is one revision behind does not share the scan of another connection', () => {
  const h = new Harness();
  for (let i = 0; i < 500; i++) h.put('k', 'v');
  h.clock.msPerRead = 1;
  const served: string[] = [];
  watchFrom(h, 1, () => (served.push('old'), true));
  watchFrom(h, 500, () => (served.push('recent'), true));
  h.clock.drain();
  expect(served).toEqual(['recent', 'old']);
});

test('a full stream counts shared history for each of its watchers', () => {
  const h = new Harness({ watchBufferBytes: 200_000 });
  for (let i = 0; i < 100; i++) h.put('k', 'v'.repeat(1000));
  const stream = watchFrom(h, 1, () => false, 10);
  h.clock.drain();
  expect(stream.victims.size).toBe(1);
});

test('full streams that share a scan each count their shared events once', () => {
  const h = new Harness({ watchBufferBytes: 200_000 });
  let credit = 0;
  const streams = [1, 2].map(() => watchFrom(h, 2, () => credit-- > 0, 10));
  for (let i = 0; i < 100; i++) {
    h.put('k', 'v'.repeat(1000));
    h.clock.drain();
  }
  // Let the streams accept only the deliveries that are already buffered, so that they are blocked again when their
  // watchers have read the missed events.
  credit = streams.reduce((sum, { victims }) => sum + victims.size, 0);
  for (const stream of streams) stream.resume();
  h.clock.drain();
  expect(streams.map(({ victims }) => victims.size)).toEqual([10, 10]);
});
