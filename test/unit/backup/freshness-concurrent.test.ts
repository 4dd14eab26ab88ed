import { expect, it } from 'vitest';
import { findConcurrentClusters } from '../../../src/backup/freshness.ts';

const minute = 60_000;
const bases = [
  { clusterId: 'a', timeMs: 0 },
  { clusterId: 'b', timeMs: 10 * minute },
];

it.each([
  ['still records changes', 20 * minute, ['a', 'b']],
  ['ended before', 9 * minute, []],
  ['ended at about that time, by another clock', 10 * minute + 1000, []],
])("a continuous backup that %s when another cluster's begins", (_, untilMs, expected) => {
  const spans = [{ clusterId: 'a', until: new Date(untilMs).toISOString() }];
  expect(findConcurrentClusters(bases, spans, Infinity)).toEqual(expected);
});
