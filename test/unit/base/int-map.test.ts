// Tests IntMap, Queue and HandleList against the built-in Map and Array.
import assert from 'node:assert/strict';
import { expect, test } from 'vitest';
import { IntMap } from '../../../src/base/int-map.ts';
import { Queue } from '../../../src/base/queue.ts';
import { SeededRandom } from '../../support/seeded-random.ts';
import { HandleList } from '../../../src/base/handle-list.ts';

test.each([
  ['odd stream IDs', (n: number) => 2 * n + 1],
  ['48-bit IDs', (n: number) => n * 4_294_967_296 + n],
  ['multiples of 65,536', (n: number) => n * 65_536],
  ['the largest integers', (n: number) => Number.MAX_SAFE_INTEGER - n],
] as const)('IntMap matches a Map under random operations with %s as keys', (_, keyOf) => {
  const random = new SeededRandom(3);
  const table = new IntMap<string>();
  const model = new Map<number, string>();
  for (let i = 0; i < 16_000; i++) {
    // The map alternately grows and shrinks, for 4,000 operations each.
    const grows = Math.floor(i / 4000) % 2 === 0;
    const key = keyOf(random.u32() % 1500);
    if (random.u32() % 10 < (grows ? 8 : 1)) {
      table.set(key, String(i));
      model.set(key, String(i));
    } else assert.equal(table.delete(key), model.delete(key));
    const looked = keyOf(random.u32() % 1500);
    assert.equal(table.get(looked), model.get(looked));
    assert.equal(table.has(looked), model.has(looked));
    assert.equal(table.size, model.size);
  }
  expect(model.size).toBeGreaterThan(0);
  expect(table.values()).toEqual([...model].sort(([a], [b]) => a - b).map(([, value]) => value));
  const shown: string[] = [];
  table.forEach((value) => shown.push(value));
  expect(shown.sort()).toEqual([...model.values()].sort());
  table.clear();
  expect([table.size, table.values(), table.get(keyOf(1))]).toEqual([0, [], undefined]);
});

test('IntMap keeps a long-lived entry while many others are added and deleted', () => {
  const table = new IntMap<number>();
  table.set(1, 1);
  let gone = true;
  for (let id = 3; id < 100_000; id += 2) {
    table.set(id, id);
    if (id > 41) gone = table.delete(id - 40) && gone;
  }
  expect(gone).toBe(true);
  expect(table.get(1)).toBe(1);
  expect(table.size).toBe(21);
});

test('Queue returns items in FIFO order', () => {
  const random = new SeededRandom(5);
  const queue = new Queue<number>();
  const model: number[] = [];
  for (let i = 0; i < 8000; i++) {
    if (random.u32() % 100 < (Math.floor(i / 1000) % 2 === 0 ? 70 : 30)) {
      queue.push(i);
      model.push(i);
    } else assert.equal(queue.shift(), model.shift());
    assert.equal(queue.head, model[0]);
    assert.equal(queue.length, model.length);
  }
  expect(queue.takeAll()).toEqual(model);
  expect([queue.length, queue.head, queue.shift()]).toEqual([0, undefined, undefined]);
});

test('HandleList lists its remaining items in insertion order', () => {
  const roster = new HandleList<string>();
  const numbers = ['a', 'b', 'c', 'd'].map((name) => roster.add(name));
  expect(roster.delete(numbers[1] as number)).toBe(true);
  expect(roster.delete(numbers[1] as number)).toBe(false);
  roster.add('e');
  expect(roster.items()).toEqual(['a', 'c', 'd', 'e']);
  expect(roster.size).toBe(4);
  roster.clear();
  expect(roster.items()).toEqual([]);
});
