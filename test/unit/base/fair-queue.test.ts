import { expect, it } from 'vitest';
import { FairQueue } from '../../../src/base/fair-queue.ts';

function queueOf(costs: Record<string, number>, each: number): FairQueue<string> {
  const queue = new FairQueue<string>();
  for (const [owner, cost] of Object.entries(costs)) for (let i = 0; i < each; i++) queue.push(owner, owner + i, cost);
  return queue;
}
const take = (queue: FairQueue<string>, count: number) => Array.from({ length: count }, () => queue.take());

it('FairQueue shares turns by cost, and keeps the order of each owner', () => {
  expect(take(queueOf({ a: 3, b: 1 }, 10), 8)).toEqual(['b0', 'b1', 'a0', 'b2', 'b3', 'b4', 'a1', 'b5']);
});

it('FairQueue serves an expensive item although new owners keep arriving', () => {
  const queue = queueOf({ a: 10 }, 1);
  const taken = Array.from({ length: 10 }, (_, owner) => (queue.push(owner, 'cheap', 1), queue.take()));
  expect(taken.indexOf('a0')).toBe(9);
});

it('FairQueue skips an owner that is not ready, and keeps its turn', () => {
  const queue = queueOf({ a: 1, b: 1 }, 2);
  expect(queue.take((item) => item.startsWith('b'))).toBe('b0');
  expect(take(queue, 4)).toEqual(['a0', 'b1', 'a1', undefined]);
});

it('FairQueue.takeFromHeaviest evicts an item of the owner with the highest cost', () => {
  expect(queueOf({ a: 1, b: 5, c: 2 }, 2).takeFromHeaviest()).toBe('b0');
});
