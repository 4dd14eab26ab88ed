import { expect, it } from 'vitest';
import { QueueFront } from '../../../../src/client/recipes/queue-front.ts';

it.each([
  ['later writes', true, { clusterId: 1n, revision: 6000 }],
  ['a restore to an earlier revision', false, { clusterId: 1n, revision: 4000 }],
  ['a restore that raises the revision', false, { clusterId: 1n, revision: 1_000_004_000 }],
  ['a restore into another cluster', false, { clusterId: 2n, revision: 6000 }],
])('after %s, the front of a queue stays known: %s', (_, isKept, header) => {
  const front = new QueueFront();
  const items = ['q/2', 'q/1'].map((key, i) => ({ key: Buffer.from(key), modRevision: 7 + i }));
  front.remember(items, 3000, { clusterId: 1n, revision: 5000 });
  expect([Buffer.from(front.range.rangeEnd).toString(), front.range.maxModRevision]).toEqual(['q/2\0', 8]);
  expect([front.confirm(true, header), front.range !== undefined]).toEqual([isKept, isKept]);
});
