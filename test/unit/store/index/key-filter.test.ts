import { describe, expect, it } from 'vitest';
import { MemoryDisk } from '../../../../src/base/memory-disk.ts';
import { SeededRandom } from '../../../support/seeded-random.ts';
import { type BloomFilterState, murmurHashKey, KeyBloomFilter } from '../../../../src/store/index/key-filter.ts';
import { IndexPageStore } from '../../../../src/store/index/page-store.ts';

/** Creates a page store whose default cache is small relative to the filters in these tests. */
const makeStore = (cacheBytes = 1 << 18): IndexPageStore =>
  IndexPageStore.create({ disk: new MemoryDisk({ defer: (fn) => fn() }), path: '/index.pages', cacheBytes });
/** Returns the i-th key. The keys sort in numeric order. */
const keyOf = (i: number): Buffer => Buffer.from(`/registry/pods/namespace/${String(i).padStart(6, '0')}`);
const has = (filter: KeyBloomFilter, key: Buffer): boolean => filter.has(key, murmurHashKey(key));
const count = (n: number, test: (i: number) => boolean): number =>
  Array.from({ length: n }, (_, i) => i).filter(test).length;

/** Adds keys in sorted order, as an index merge does. */
function fill(filter: KeyBloomFilter, keys: readonly Buffer[]): void {
  for (const [i, key] of keys.entries()) {
    if (filter.isFull) filter.divide(keys[i - 1] as Buffer, key);
    filter.add(murmurHashKey(key));
  }
}

// The filters stored on disk depend on this hash never changing.
it('murmurHashKey matches the MurmurHash3 test vectors', () => {
  const known = { '': 0, a: 0x3c2569b2, hello: 0x248bfa47, 'hello, world': 0x149bbb7f };
  for (const [text, hash] of Object.entries(known)) expect(murmurHashKey(Buffer.from(text))).toBe(hash);
  expect(murmurHashKey(Buffer.from('..hello..'), 2, 7)).toBe(known.hello);
});

describe('KeyBloomFilter', () => {
  const keys = Array.from({ length: 24_000 }, (_, i) => keyOf(2 * i));

  it.each([
    [Infinity, 1],
    [8500, 3],
    [2700, 9],
  ])('has no false negatives and few false positives with %d keys per partition', (partKeys, parts) => {
    const store = makeStore();
    const filter = KeyBloomFilter.create(store, keys.length, partKeys);
    expect(store.livePages).toBe(0);
    expect(has(filter, keyOf(0))).toBe(false);
    fill(filter, keys);
    const again = new KeyBloomFilter(store, JSON.parse(JSON.stringify(filter.state)) as BloomFilterState);
    expect(keys.every((key) => has(again, key))).toBe(true);
    expect(count(keys.length, (i) => has(again, keyOf(2 * i + 1)))).toBeLessThan(keys.length / 150);
    expect([again.keys, again.state.bounds.length + 1, store.livePages]).toEqual([keys.length, parts, 9]);
    again.free();
    expect(store.livePages).toBe(0);
  });

  it('has fewer false positives when the cache leaves space for a larger filter', () => {
    const filter = KeyBloomFilter.create(makeStore(1 << 20), keys.length);
    fill(filter, keys);
    expect(count(keys.length, (i) => has(filter, keyOf(2 * i + 1)))).toBeLessThan(keys.length / 1500);
  });

  it('has no false negatives when filled beyond its capacity', () => {
    const filter = KeyBloomFilter.create(makeStore(), 1);
    for (const key of keys) filter.add(murmurHashKey(key));
    expect(keys.every((key) => has(filter, key))).toBe(true);
  });

  it('frees the partitions before a key and still matches later keys', () => {
    const store = makeStore();
    const filter = KeyBloomFilter.create(store, keys.length, 2400);
    fill(filter, keys);
    for (let from = 0; from < keys.length; from += 1200) {
      filter.freeBefore(keys[from] as Buffer);
      expect(keys.slice(from).every((key) => has(filter, key))).toBe(true);
      expect(store.livePages).toBe(10 - Math.floor(from / 2400));
    }
  });

  it.each([1, 2, 3, 4])('finds the partition of long keys and keys with common prefixes (seed %d)', (seed) => {
    const random = new SeededRandom(seed);
    const stems = ['', 'a', 'a\0', 'ab', 'l'.repeat(398), 'l'.repeat(399), 'l'.repeat(400), 'l'.repeat(900), '\xff'];
    const tail = (): string => Array.from({ length: random.u32() % 5 }, () => '\0a\xff'[random.u32() % 3]).join('');
    const names = new Set(Array.from({ length: 2000 }, () => `${stems[random.u32() % stems.length]}${tail()}`));
    const odd = [...names].sort().map((name) => Buffer.from(name, 'latin1'));
    const filter = KeyBloomFilter.create(makeStore(), 1);
    for (const [i, key] of odd.entries()) {
      if (i > 0 && random.u32() % 4 === 0) filter.divide(odd[i - 1] as Buffer, key);
      filter.add(murmurHashKey(key));
    }
    expect(filter.state.bounds.length).toBeGreaterThan(30);
    expect(odd.filter((key) => !has(filter, key))).toEqual([]);
  });
});
