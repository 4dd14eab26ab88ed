import { expect, test } from 'vitest';
import { SeededRandom } from '../../../support/seeded-random.ts';
import { Inflights } from '../../../../src/raft/tracker/inflights.ts';

test('Inflights is full at its limit and frees slots on acknowledgement', () => {
  const flight = new Inflights(2);
  flight.add(5);
  expect(flight.full).toBe(false);
  flight.add(7);
  expect(flight.full).toBe(true);
  expect(() => flight.add(8)).toThrow('room in flight');
  flight.freeUpTo(4);
  expect(flight.count).toBe(2);
  flight.freeUpTo(6);
  expect(flight.count).toBe(1);
});

test('Inflights matches a plain queue under random operations', () => {
  const random = new SeededRandom(3);
  for (let round = 0; round < 20; round++) {
    const flight = new Inflights(1 + (random.u32() % 40));
    let queue: number[] = [];
    let last = 0;
    for (let i = 0; i < 100; i++) {
      const dice = random.u32() % 20;
      if (dice === 0) {
        flight.clear();
        queue = [];
      } else if (dice < 13 && !flight.full) {
        last += random.u32() % 3;
        flight.add(last);
        queue.push(last);
      } else {
        const index = last - (random.u32() % 10);
        flight.freeUpTo(index);
        queue = queue.filter((at) => at > index);
      }
      expect(flight.count).toBe(queue.length);
    }
  }
});

test('Inflights is full at 16 MiB of unacknowledged data, even with few messages', () => {
  const flight = new Inflights(512);
  for (let index = 1; !flight.full; index++) flight.add(index, 1 << 20);
  expect(flight.count).toBe(16);
  flight.freeUpTo(1);
  expect(flight.full).toBe(false);
});
