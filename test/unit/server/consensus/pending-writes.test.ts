import { expect, it } from 'vitest';
import { PendingWrites } from '../../../../src/server/consensus/pending-writes.ts';

it('PendingWrites merges the Readys that write nothing while the disk hangs', () => {
  const pending = new PendingWrites();
  const hung = { token: 1, messages: [], isDurable: false };
  pending.add(hung);
  for (let token = 2; token <= 10_000; token++) pending.add({ token, messages: [], isDurable: true });
  expect(pending.isFull).toBe(false);
  expect(pending.takeDurable()).toBeUndefined();
  hung.isDurable = true;
  expect([1, 2, 3].map(() => pending.takeDurable()?.token)).toEqual([1, 10_000, undefined]);
});

it('PendingWrites is full after 4,096 unfinished writes', () => {
  const pending = new PendingWrites();
  for (let token = 1; token <= 4096; token++) pending.add({ token, messages: [], isDurable: false });
  expect(pending.isFull).toBe(true);
});
