// Watchers that share a stream of limited capacity, which pauses once. Time is counted in revisions.
import { expect, test } from 'vitest';
import { watchDeliveryBytes } from '../../../../src/server/mvcc/pending-events.ts';
import type { WatchDelivery } from '../../../../src/server/mvcc/watcher.ts';
import { Harness, keyRange, watchOptions } from './harness.ts';

const valueBytes = 400;
const pauseRevisions = 100;

/** @param keys  the watchers are spread over this many keys, and each revision writes all of them */
function simulate({ watchers, keys, bufferEvents }: { watchers: number; keys: number; bufferEvents: number }) {
  const eventBytes = valueBytes + 90;
  const h = new Harness({ watchBufferBytes: bufferEvents * eventBytes });
  const buffered = new Set<unknown>();
  const seen = Array.from({ length: watchers }, () => 1);
  let creditBytes = 0;
  const receive = ({ watcher, events }: WatchDelivery): boolean => {
    creditBytes -= watchDeliveryBytes(events);
    seen[watcher.id] = events.at(-1)!.modRev;
    return true;
  };
  const stream = h.store.watchers.open((delivery) => creditBytes > 0 && receive(delivery));
  stream.forceDelivery = receive;
  for (let i = 0; i < watchers; i++) stream.watch(watchOptions(keyRange(`k${i % keys}`)), 0);
  let [behindMax, bufferedEventsMax] = [0, 0];
  for (let n = 0; n < 4 * pauseRevisions; n++) {
    if (n >= pauseRevisions) creditBytes = Math.min(creditBytes, 0) + 1.2 * watchers * eventBytes;
    stream.resume();
    h.clock.drain();
    h.txn((txn) => {
      for (let i = 0; i < keys; i++) txn.put(Buffer.from(`k${i}`), Buffer.alloc(valueBytes), 0n);
    });
    h.clock.drain();
    behindMax = Math.max(behindMax, h.store.currentRev - Math.min(...seen));
    buffered.clear();
    if (n % 10 === 0) for (const { kept } of stream.victims) for (const event of kept!.events) buffered.add(event);
    bufferedEventsMax = Math.max(bufferedEventsMax, buffered.size);
  }
  return { behindMax, bufferedEventsMax };
}

test.each([
  { watchers: 20, keys: 1, bufferEvents: 400 },
  { watchers: 20, keys: 20, bufferEvents: 400 },
  { watchers: 20, keys: 1, bufferEvents: 50 },
  { watchers: 100, keys: 1, bufferEvents: 400 },
  { watchers: 1000, keys: 1, bufferEvents: 8000 },
  { watchers: 3000, keys: 1, bufferEvents: 16_000 },
])('none of $watchers watchers of $keys keys starves with a buffer of $bufferEvents events', (load) => {
  const { behindMax, bufferedEventsMax } = simulate(load);
  // In a fair round, the last watcher is e^(1 / 1.2) = 2.3 pauses behind.
  expect(behindMax).toBeLessThan(2.4 * pauseRevisions);
  expect(bufferedEventsMax).toBeLessThan(1.1 * Math.max(load.bufferEvents, behindMax));
});

/** A stream that is full, and has a busy and a quiet watcher. Returns the number of the quiet one's events. */
function writeToFullStream(count: number): number {
  const h = new Harness();
  let received = 0;
  const stream = h.store.watchers.open(() => false);
  stream.forceDelivery = ({ events }) => void (received += events.length);
  for (const key of ['busy', 'quiet']) stream.watch(watchOptions(keyRange(key)), 0);
  h.put('busy', 'v'.repeat(10_000));
  for (let i = 0; i < count; i++) {
    h.put('quiet', 'v'.repeat(8000));
    h.clock.drain();
  }
  return received;
}

test('a quiet watcher does not wait for the backlog of a busy one', () => {
  expect(writeToFullStream(10)).toBe(10);
});

test('a stalled reader is sent at most 256 KiB beyond its buffer', () => {
  expect(writeToFullStream(100)).toBeLessThan(33);
});
