// Tests which responses the proxy's RangeCache stores, invalidates and evicts.
import { describe, expect, it } from 'vitest';
import { Gauge } from '../../../../src/base/metrics.ts';
import { RangeCache } from '../../../../src/server/proxy/range-cache.ts';

const b = (s: string): Uint8Array => Buffer.from(s, 'latin1');
const none = new Uint8Array(0);

let now = 0;
const clock = { mono: (): number => now };

function filled(entries: readonly (readonly [id: string, key: string, end: string, revision?: number])[]): RangeCache {
  const cache = new RangeCache(new Gauge(), clock);
  for (const [id, key, end, revision] of entries)
    cache.add(cache.begin(b(key), b(end), revision), id, revision ?? 0, b(id));
  return cache;
}
const kept = (cache: RangeCache, ...ids: string[]): string[] => ids.filter((id) => cache.get(id) !== undefined);

describe('RangeCache', () => {
  it('invalidates only the entries that a write overlaps', () => {
    const all = [
      ['a', 'a', ''],
      ['b', 'b', ''],
      ['a-c', 'a', 'c'],
      ['b-', 'b', '\0'],
      ['c-d', 'c', 'd'],
    ] as const;
    const ids = all.map(([id]) => id);
    const after = (key: string, end = ''): string[] => {
      const cache = filled(all);
      cache.invalidate(b(key), b(end));
      return kept(cache, ...ids);
    };
    expect(after('a')).toEqual(['b', 'b-', 'c-d']);
    expect(after('b')).toEqual(['a', 'c-d']);
    expect(after('c')).toEqual(['a', 'b', 'a-c']);
    expect(after('b', 'c')).toEqual(['a', 'c-d']);
    expect(after('b', '\0')).toEqual(['a']);
    expect(after('e')).toEqual(['a', 'b', 'a-c', 'c-d']);
  });

  it('detects overlap correctly for single keys, bounded and open-ended ranges', () => {
    const ends = ['', 'a', 'b', 'b\0', 'c', '\0'];
    const ranges = ['a', 'b', 'b\0', 'c'].flatMap((key) => ends.map((end) => [key, end] as const));
    /** Returns whether a key is in a range. An empty end means a single key, and a zero byte means no upper bound. */
    const has = ([key, end]: readonly [string, string], at: string): boolean =>
      end === '' ? at === key : at >= key && (end === '\0' || at < end);
    const keys = ['a', 'a1', 'b', 'b\0', 'b1', 'c', 'c1', 'z'];
    for (const range of ranges.filter((r) => r[1] === '' || keys.some((key) => has(r, key)))) {
      const id = range.join('-');
      for (const written of ranges.filter((r) => r[1] === '' || keys.some((key) => has(r, key)))) {
        const cache = filled([[id, ...range]]);
        const pending = cache.begin(b(range[0]), b(range[1]));
        cache.invalidate(b(written[0]), b(written[1]));
        const meet = keys.some((key) => has(range, key) && has(written, key));
        expect([cache.get(id) === undefined, pending.touched], `${id} and ${written.join('-')}`).toEqual([meet, meet]);
      }
    }
  });

  it('tracks a pending read only until it is added or abandoned', () => {
    const cache = filled([]);
    const [given, kept, pinned] = [cache.begin(b('a'), none), cache.begin(b('a'), none), cache.begin(b('a'), none, 5)];
    cache.abandon(given);
    cache.add(kept, 'a', 0, b('v'));
    cache.invalidate(b('a'), none);
    expect([given, kept, pinned].map((p) => p.touched)).toEqual([false, false, false]);
    cache.clear();
    expect([given, kept, pinned].map((p) => p.touched)).toEqual([false, false, true]);
  });

  it('reports its entry count in the gauge', () => {
    const gauge = new Gauge();
    const cache = new RangeCache(gauge, clock);
    const keep = (id: string): void => cache.add(cache.begin(b(id), none), id, 0, b(id));
    const counts: number[] = [];
    const steps = [
      () => keep('a'),
      () => keep('a'),
      () => keep('b'),
      () => cache.invalidate(b('a'), none),
      () => (now += 30_000),
      () => cache.get('b'),
      () => (now += 1),
      () => cache.get('b'),
      () => keep('c'),
      () => cache.clear(),
    ];
    for (const step of steps) {
      step();
      counts.push(gauge.value);
    }
    // An entry is still valid at exactly 30 s, and expires after that.
    expect(counts).toEqual([1, 1, 2, 1, 1, 1, 1, 0, 1, 0]);
    expect(cache.size).toBe(0);
  });

  it('does not cache a response that was invalidated while in flight', () => {
    const cache = filled([]);
    const pending = cache.begin(b('a'), none);
    cache.invalidate(b('a'), none);
    cache.add(pending, 'a', 0, b('old'));
    expect(cache.get('a')).toBeUndefined();
  });

  it('keeps responses for a fixed revision across writes, until it is compacted', () => {
    const cache = filled([['a@5', 'a', '', 5]]);
    cache.invalidate(b('a'), none);
    expect(kept(cache, 'a@5')).toEqual(['a@5']);
    cache.compacted(7);
    cache.compacted(3);
    expect([5, 6, 7, 0].map((revision) => cache.isCompacted(revision))).toEqual([true, true, false, false]);
    // A response for a revision that is already compacted is not cached.
    for (const revision of [6, 7]) cache.add(cache.begin(b('a'), none, revision), `a@${revision}`, revision, b('v'));
    expect(kept(cache, 'a@6', 'a@7')).toEqual(['a@7']);
  });

  it('expires entries after 30 s, and drops entries and pending reads on clear', () => {
    const cache = filled([
      ['a', 'a', ''],
      ['a@5', 'a', '', 5],
    ]);
    now += 29_000;
    expect(kept(cache, 'a', 'a@5')).toEqual(['a', 'a@5']);
    now += 2_000;
    expect(kept(cache, 'a', 'a@5')).toEqual([]);
    const other = filled([['a@5', 'a', '', 5]]);
    const pending = other.begin(b('b'), none, 6);
    other.clear();
    other.add(pending, 'b@6', 6, b('old'));
    expect(kept(other, 'a@5', 'b@6')).toEqual([]);
  });

  it.each([
    [64, ['a-k', 'l']],
    [65, []],
  ])('caches only unaffected ranges for 10 s after %i writes with an unknown outcome', (writes, cached) => {
    const cache = filled([]);
    const ids = ['a-k', 'k', 'l'];
    const readAll = (): string[] => {
      for (const id of ids) cache.add(cache.begin(b(id.slice(0, 1)), b(id.slice(2))), id, 0, b('v'));
      return kept(cache, ...ids);
    };
    for (let i = 0; i < writes; i++) cache.distrust(b('k'), b('l'));
    now += 9999;
    expect(readAll()).toEqual(cached);
    now += 1;
    expect(readAll()).toEqual(ids);
  });

  it('counts a replaced response as recently used', () => {
    const ids = [...Array.from({ length: 2048 }, (_, i) => `k${i}`), 'k0', 'new'];
    expect(kept(filled(ids.map((id) => [id, id, ''])), 'k0', 'k1')).toEqual(['k0']);
  });

  it('evicts least recently used entries at its entry and byte limits', () => {
    const gauge = new Gauge();
    const cache = new RangeCache(gauge, clock);
    for (let i = 0; i < 2048; i++) cache.add(cache.begin(b(`k${i}`), none), `k${i}`, 0, b('v'));
    expect(cache.get('k0')).toBeDefined();
    cache.add(cache.begin(b('new'), none), 'new', 0, b('v'));
    expect(cache.size).toBe(2048);
    expect(gauge.value).toBe(2048);
    expect(kept(cache, 'k0', 'k1', 'new')).toEqual(['k0', 'new']);
    // The cache holds 64 MiB in total, and at most 4 MiB per entry.
    const largest = new Uint8Array(4 * 1024 * 1024);
    for (let round = 0; round < 2; round++) {
      cache.clear();
      for (let i = 0; i < 16; i++) cache.add(cache.begin(b(`m${i}`), none), `m${i}`, 0, largest);
      expect(cache.size).toBe(16);
    }
    cache.add(cache.begin(b('huge'), none), 'huge', 0, new Uint8Array(largest.length + 1));
    expect([cache.size, cache.get('huge')]).toEqual([16, undefined]);
    cache.add(cache.begin(b('small'), none), 'small', 0, b('v'));
    expect(kept(cache, 'm0', 'm1', 'small')).toEqual(['m1', 'small']);
  });
});
