import { expect, it } from 'vitest';
import { WatchSendMetrics } from '../../../../src/server/times/watch-send-metrics.ts';

it('WatchSendMetrics records the total and per-event duration of a delivery', () => {
  const times = new WatchSendMetrics();
  times.delivered(4, 2);
  expect([times.events.sum, times.perEvent.sum]).toEqual([0.002, 0.0005]);
  // The histogram's buckets range from 1 ms to about 8 s.
  expect([times.events.bounds[0], times.events.bounds.at(-1)]).toEqual([0.001, 8.192]);
});
