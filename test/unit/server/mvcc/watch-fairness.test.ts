// Watchers that share a stream of limited capacity, which pauses once. Time is counted in revisions.
import { expect, test } from 'vitest';
import { watchDeliveryBytes } from '../../../../src/server/mvcc/pending-events.ts';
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
  const stream = h.store.watchers.open(({ watcher, events }) => {
    if (creditBytes <= 0) return false;
    creditBytes -= watchDeliveryBytes(events);
    seen[watcher.id] = events.at(-1)!.modRev;
    return true;
  });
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
