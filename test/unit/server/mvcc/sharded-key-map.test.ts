// Tests ShardedKeyMap, a map that is split into shards so that no single resize takes long.
import assert from 'node:assert/strict';
import { expect, it } from 'vitest';
import { SeededRandom } from '../../../support/seeded-random.ts';
import { ShardedKeyMap } from '../../../../src/server/mvcc/sharded-key-map.ts';

it('ShardedKeyMap matches a Map under random sets and deletes', () => {
  const random = new SeededRandom(1);
  const map = new ShardedKeyMap<number>();
  const model = new Map<string, number>();
  for (let i = 0; i < 60_000; i++) {
    const key = `key/${random.u32() % 20_000}`;
    if (random.u32() % 4 === 0) {
      map.delete(key);
      model.delete(key);
    } else {
      map.set(key, i);
      model.set(key, i);
    }
  }
  for (let i = 0; i < 20_000; i++) assert.equal(map.get(`key/${i}`), model.get(`key/${i}`));
});

it.each([
  ['a numeric suffix', (i: number) => `/registry/pods/default/pod-${i}`],
  ['a fixed-width numeric suffix', (i: number) => `/registry/leases/${String(i).padStart(12, '0')}`],
  ['a number in the middle', (i: number) => `/registry/${i}/status`],
])('ShardedKeyMap keeps its shards small for 200,000 keys with %s', (_name, keyOf) => {
  const map = new ShardedKeyMap<number>();
  for (let i = 0; i < 200_000; i++) map.set(keyOf(i), i);
  expect(map.largest).toBeLessThan(5000);
});
