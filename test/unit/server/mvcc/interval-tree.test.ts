// Tests that IntervalTree stays balanced for any order of inserts and deletes, and agrees with a linear search.
import { expect, it } from 'vitest';
import { SeededRandom } from '../../../support/seeded-random.ts';
import { type KeyInterval, IntervalTree } from '../../../../src/server/mvcc/interval-tree.ts';

/** The maximum height of an AVL tree with `count` nodes. */
const highest = (count: number): number => Math.floor(1.4405 * Math.log2(count + 2) - 0.3277);
const range = (n: number, length = 1): KeyInterval => ({
  keyText: String(n).padStart(5, '0'),
  endText: length === 0 ? '' : String(n + length).padStart(5, '0'),
});

it.each<[string, (i: number, random: SeededRandom) => number]>([
  ['in ascending order', (i) => i],
  ['in descending order', (i) => 999 - i],
  ['from both ends', (i) => (i % 2 === 0 ? i : 999 - i)],
  ['from the middle', (i) => (i % 2 === 0 ? 500 + i / 2 : 499 - (i - 1) / 2)],
])('IntervalTree stays balanced and correct when ranges are inserted %s', (_, place) => {
  const random = new SeededRandom(3);
  const tree = new IntervalTree<KeyInterval>();
  const all: KeyInterval[] = [];
  for (let i = 0; i < 1000; i++) {
    // Every tenth range is open-ended.
    const item = range(place(i, random), i % 10 === 0 ? 0 : 1 + (random.u32() % 20));
    all.push(item);
    tree.add(item);
    expect(tree.height).toBeLessThanOrEqual(highest(all.length));
  }
  const check = (): void => {
    const n = random.u32() % 1000;
    const key = `${String(n).padStart(5, '0')}x`;
    const found: KeyInterval[] = [];
    tree.find(key, found);
    expect(new Set(found)).toEqual(
      new Set(all.filter((i) => i.keyText <= key && (i.endText === '' || key < i.endText))),
    );
  };
  for (let left = all.length; left > 0; left--) {
    if (left % 50 === 0) check();
    // Mostly delete neighbouring ranges, to unbalance the tree.
    const at = random.u32() % 3 === 0 ? random.u32() % left : 0;
    tree.delete(all.splice(at, 1)[0] as KeyInterval);
    expect(tree.height).toBeLessThanOrEqual(highest(all.length));
  }
  expect([tree.empty, tree.height]).toEqual([true, 0]);
});

it('IntervalTree stores equal ranges in one node and deletes them individually', () => {
  const tree = new IntervalTree<KeyInterval>();
  const twins = [range(1, 5), range(1, 5), range(1, 6)];
  for (const item of twins) tree.add(item);
  expect(tree.height).toBe(2);
  const found: KeyInterval[] = [];
  tree.delete(twins[0] as KeyInterval);
  tree.find('00002', found);
  expect(found).toHaveLength(2);
  expect(found).not.toContain(twins[0]);
});
