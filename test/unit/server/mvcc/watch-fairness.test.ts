// Tests fairness among watchers that share a rate-limited stream, which pauses once. Time is counted in revisions.
import { expect, test } from 'vitest';
import { watchDeliveryBytes } from '../../../../src/server/mvcc/pending-events.ts';
import type { WatchDelivery } from '../../../../src/server/mvcc/watcher.ts';
import { Harness, keyRange, watchOptions } from './harness.ts';

const valueBytes = 400;
const pauseRevisions = 100;

function simulate({ watchers, bufferEvents }: { watchers: number; bufferEvents: number }) {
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
  for (let i = 0; i < watchers; i++) stream.watch(watchOptions(keyRange('k')), 0);
  let [behindMax, bufferedEventsMax] = [0, 0];
  for (let n = 0; n < 4 * pauseRevisions; n++) {
    if (n >= pauseRevisions) creditBytes = Math.min(creditBytes, 0) + 1.2 * watchers * eventBytes;
    stream.resume();
    h.clock.drain();
    h.put('k', 'v'.repeat(valueBytes));
    h.clock.drain();
    behindMax = Math.max(behindMax, h.store.currentRev - Math.min(...seen));
    buffered.clear();
    if (n % 10 === 0) for (const { kept } of stream.victims) for (const event of kept!.events) buffered.add(event);
    bufferedEventsMax = Math.max(bufferedEventsMax, buffered.size);
  }
  return { behindMax, bufferedEventsMax };
}

test.each([
  { watchers: 20, bufferEvents: 400 },
  { watchers: 20, bufferEvents: 50 },
  { watchers: 100, bufferEvents: 400 },
  { watchers: 1000, bufferEvents: 8000 },
  { watchers: 3000, bufferEvents: 16_000 },
])('none of $watchers watchers of one key starves with a buffer of $bufferEvents events', (load) => {
  const { behindMax, bufferedEventsMax } = simulate(load);
  // After the pause, the stream drains 1.2 times as fast as events are written. With fair scheduling, the slowest
  // watcher then lags by at most e^(1 / 1.2) = 2.3 times the length of the pause.
  expect(behindMax).toBeLessThan(2.4 * pauseRevisions);
  expect(bufferedEventsMax).toBeLessThan(1.1 * Math.max(load.bufferEvents, behindMax));
});

test.each([
  { other: 'the same key', options: watchOptions(keyRange('busy')), buffered: 11 },
  { other: 'another key', options: watchOptions(keyRange('quiet')), buffered: 1 },
  { other: 'only deletions', options: watchOptions(keyRange('busy'), { filterPut: true }), buffered: 1 },
])('beside a watcher of $other, a full stream buffers $buffered copies of a batch', ({ options, buffered }) => {
  const h = new Harness({ watchBufferBytes: 200_000 });
  let credit = 0;
  const stream = h.store.watchers.open(() => credit-- > 0);
  stream.watch(options, 0);
  for (let i = 0; i < 10; i++) stream.watch(watchOptions(keyRange('busy')), 0);
  for (let i = 0; i < 100; i++) {
    h.put('busy', 'v'.repeat(1000));
    h.clock.drain();
  }
  credit = stream.victims.size;
  stream.resume();
  h.clock.drain();
  expect(stream.victims.size).toBe(buffered);
});
