// Tests that LeaseHeap keeps the lease that is due first at the top.
import { expect, it } from 'vitest';
import { SeededRandom } from '../../../support/seeded-random.ts';
import { type LeaseHeapItem, LeaseHeap } from '../../../../src/server/lease/lease-heap.ts';

it('LeaseHeap returns the earliest lease first under random inserts, updates and removals', () => {
  const random = new SeededRandom(3);
  const heap = new LeaseHeap<LeaseHeapItem>();
  const items = Array.from({ length: 60 }, (): LeaseHeapItem => ({ wakeAt: 0, heapIndex: -1 }));
  const inside = new Set<LeaseHeapItem>();
  const wrong: number[] = [];
  for (let step = 0; step < 20_000; step++) {
    const item = items[random.u32() % items.length] as LeaseHeapItem;
    if (random.u32() % 3 === 0) {
      heap.remove(item);
      inside.delete(item);
    } else {
      heap.set(item, random.u32() % 1000);
      inside.add(item);
    }
    if ((heap.peek()?.wakeAt ?? Infinity) !== Math.min(...[...inside].map((i) => i.wakeAt))) wrong.push(step);
  }
  expect(wrong).toEqual([]);
  const left: number[] = [];
  for (let first = heap.peek(); first !== undefined; first = heap.peek()) {
    left.push(first.wakeAt);
    heap.remove(first);
  }
  expect(left).toEqual([...inside].map((i) => i.wakeAt).sort((a, b) => a - b));
  expect(items.every((i) => i.heapIndex === -1)).toBe(true);
});
