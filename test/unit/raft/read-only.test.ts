import { expect, test } from 'vitest';
import { ReadIndexQueue, pendingReadIndexMax } from '../../../src/raft/read-only.ts';

const context = (n: number): Uint8Array => new Uint8Array([n]);

test('ReadIndexQueue confirms reads up to the acknowledged sequence number, oldest first', () => {
  const reads = new ReadIndexQueue();
  expect(reads.context()).toBeUndefined();
  for (let i = 1; i <= 3; i++) reads.add({ from: 1n, context: context(i) }, 10 + i);
  const third = reads.context();
  expect(third).toHaveLength(8);
  expect(reads.answered(2n, third ?? new Uint8Array(0))).toBe(true);
  expect([reads.ackedSequence(1n, 1n), reads.ackedSequence(2n, 1n), reads.ackedSequence(3n, 1n)]).toEqual([3, 3, 0]);
  expect(reads.confirm(0)).toEqual([]);
  expect(reads.confirm(2).map((r) => r.index)).toEqual([11, 12]);
  expect(reads.size).toBe(1);
  expect(reads.confirm(Infinity).map((r) => r.index)).toEqual([13]);
});

test('ReadIndexQueue ignores unknown contexts and stale acknowledgements', () => {
  const reads = new ReadIndexQueue();
  reads.add({ from: 1n, context: context(1) }, 1);
  const first = reads.context() ?? new Uint8Array(0);
  reads.add({ from: 1n, context: context(2) }, 1);
  const second = reads.context() ?? new Uint8Array(0);
  for (const bad of [new Uint8Array(0), new Uint8Array(8), new Uint8Array(8).fill(255), new Uint8Array(9)]) {
    expect(reads.answered(2n, bad)).toBe(false);
  }
  reads.answered(2n, second);
  reads.answered(2n, first);
  expect(reads.ackedSequence(2n, 1n)).toBe(2);
});

test('ReadIndexQueue rejects reads beyond pendingReadIndexMax', () => {
  const reads = new ReadIndexQueue();
  let taken = 0;
  while (taken <= pendingReadIndexMax && reads.add({ from: 1n, context: context(1) }, 1)) taken++;
  expect(taken).toBe(pendingReadIndexMax);
});

test('ReadIndexQueue.clear resets the sequence number and all acknowledgements', () => {
  const reads = new ReadIndexQueue();
  for (let i = 0; i < 2; i++) reads.add({ from: 1n, context: context(i) }, 1);
  reads.answered(2n, reads.context() ?? new Uint8Array(0));
  reads.clear();
  expect([reads.size, reads.context(), reads.ackedSequence(1n, 1n), reads.ackedSequence(2n, 1n)]).toEqual([
    0,
    undefined,
    0,
    0,
  ]);
  reads.add({ from: 3n, context: context(7) }, 5);
  expect([...(reads.context() ?? [])]).toEqual([0, 0, 0, 0, 0, 0, 0, 1]);
  // The context is a view into a larger buffer, as it is in a decoded message.
  expect(reads.answered(2n, new Uint8Array([9, 0, 0, 0, 0, 0, 0, 0, 1]).subarray(1))).toBe(true);
  expect(reads.confirm(reads.ackedSequence(2n, 1n))).toEqual([
    { from: 3n, context: context(7), index: 5, sequence: 1 },
  ]);
});
