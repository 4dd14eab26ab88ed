// Tests that WatchMatcher agrees with a linear search as watchers are added and removed, and stays fast with many.
import assert from 'node:assert/strict';
import { expect, test } from 'vitest';
import { readThreadCpuMs } from '../../../support/resource-usage.ts';
import { SeededRandom } from '../../../support/seeded-random.ts';
import { WatchMatcher, type WatchedKeyRange } from '../../../../src/server/mvcc/watch-matcher.ts';

interface Item extends WatchedKeyRange {
  readonly n: number;
}

function watches(item: WatchedKeyRange, key: string): boolean {
  if (item.single) return item.keyText === key;
  return key >= item.keyText && (item.endText === '' || key < item.endText);
}

test.each([1, 2, 3])('WatchMatcher matches a linear search under random adds and deletes (seed %d)', (seed) => {
  const random = new SeededRandom(seed);
  const letters = ['\0', 'a', 'b', 'c', '\xff'];
  const text = (least: number): string =>
    Array.from({ length: least + (random.u32() % 3) }, () => letters[random.u32() % 5] ?? '').join('');
  const matcher = new WatchMatcher<Item>();
  const all: Item[] = [];
  const found: Item[] = [];
  for (let n = 0; n < 8_000; n++) {
    // The set repeatedly grows to a few hundred watchers and shrinks to none.
    const grow = Math.floor(n / 1000) % 2 === 0 ? random.u32() % 3 > 0 : random.u32() % 3 === 0;
    if (grow || all.length === 0) {
      const item = {
        n,
        keyText: text(1),
        endText: random.u32() % 8 === 0 ? '' : text(1),
        single: random.u32() % 3 === 0,
      };
      all.push(item);
      matcher.add(item);
    } else {
      const [item] = all.splice(random.u32() % all.length, 1);
      if (item !== undefined) matcher.delete(item);
    }
    assert.equal(matcher.size, all.length);
    if (n % 3 > 0) continue;
    const key = text(1);
    matcher.find(key, found);
    assert.equal(matcher.has(key), found.length > 0);
    assert.deepEqual(
      found.map((i) => i.n).sort((a, b) => a - b),
      all
        .filter((i) => watches(i, key))
        .map((i) => i.n)
        .sort((a, b) => a - b),
    );
  }
});

test('WatchMatcher stays fast with 20,000 ranges added in sorted order', () => {
  const matcher = new WatchMatcher<Item>();
  const items: Item[] = [];
  for (let n = 0; n < 20_000; n++) {
    const keyText = `p${String(n).padStart(6, '0')}/`;
    items.push({ n, keyText, endText: `p${String(n).padStart(6, '0')}0`, single: false });
  }
  for (const item of items) matcher.add(item);
  const found: Item[] = [];
  const beforeMs = readThreadCpuMs();
  for (let n = 0; n < 20_000; n++) {
    matcher.find(`p${String(n).padStart(6, '0')}/x`, found);
    assert.equal(found.length, 1);
  }
  // A linear search would take minutes.
  expect(readThreadCpuMs() - beforeMs).toBeLessThan(5000);
  for (const item of items) matcher.delete(item);
  expect(matcher.size).toBe(0);
});
