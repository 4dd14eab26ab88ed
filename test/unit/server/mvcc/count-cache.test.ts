// Tests the cache of key counts for paginated ranges: finding the nearest entry, and eviction.
import { describe, expect, it } from 'vitest';
import { RangeCountCache, countCacheStartsMax } from '../../../../src/server/mvcc/count-cache.ts';
import { bytes } from './harness.ts';

const end = bytes('z');
const find = (counts: RangeCountCache, start: string, rev = 5, to = end): string | undefined => {
  const near = counts.find(rev, bytes(start), to);
  return near === undefined ? undefined : `${near.side} ${Buffer.from(near.start).toString()} ${near.count}`;
};

it('RangeCountCache prefers the nearest start key below, then the nearest above', () => {
  const counts = new RangeCountCache(1);
  for (const [i, start] of ['c', 'e', 'd', 'g', 'h'].entries()) counts.put(5, bytes(start), end, 10 + i);
  expect(['e', 'f', 'i', 'b', 'c\0'].map((start) => find(counts, start))).toEqual([
    'same e 11',
    'below e 11',
    'below h 14',
    'above c 10',
    'below c 10',
  ]);
  const above = new RangeCountCache(1);
  for (const start of ['e', 'c', 'd']) above.put(5, bytes(start), end, 1);
  expect(find(above, 'b')).toBe('above c 1');
});

it('RangeCountCache misses for a different revision or range end, and after clear', () => {
  const counts = new RangeCountCache(1);
  counts.put(5, bytes('a'), end, 1);
  expect([find(counts, 'a', 6), find(counts, 'a', 5, bytes('y')), find(counts, 'a', 5)]).toEqual([
    undefined,
    undefined,
    'same a 1',
  ]);
  counts.clear();
  expect(find(counts, 'a')).toBeUndefined();
});

describe('RangeCountCache retention', () => {
  it('caches only counts of at least 1,000 keys', () => {
    const counts = new RangeCountCache();
    counts.put(5, bytes('a'), end, 999);
    expect(find(counts, 'a')).toBeUndefined();
    counts.put(5, bytes('a'), end, 1000);
    expect(find(counts, 'a')).toBe('same a 1000');
  });

  it('keeps the most recent start keys, without duplicates', () => {
    const counts = new RangeCountCache(1);
    const starts = Array.from({ length: countCacheStartsMax }, (_, i) => String.fromCharCode(97 + i));
    for (const start of starts) counts.put(5, bytes(start), end, 1);
    // Storing an existing start key refreshes its entry, and evicts nothing.
    counts.put(5, bytes('a'), end, 2);
    expect([find(counts, 'a'), find(counts, 'b')]).toEqual(['same a 2', 'same b 1']);
    counts.put(5, bytes('y'), end, 1);
    expect([find(counts, 'a'), find(counts, 'b'), find(counts, 'y')]).toEqual(['same a 2', 'below a 2', 'same y 1']);
  });
});
