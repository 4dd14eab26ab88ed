// Tests that a compaction waits only for readers that have pinned a lower revision.
import { expect, it } from 'vitest';
import { ReadRevisionPins } from '../../../../src/server/mvcc/revision-pins.ts';

it('ReadRevisionPins unblocks a compaction when the last pin below its revision is released', () => {
  const pins = new ReadRevisionPins();
  const [three, five, seven] = [3, 5, 7].map((rev) => pins.pin(rev));
  const ready: number[] = [];
  const wait = (rev: number): void => pins.whenNoneBelow(rev, () => void ready.push(rev));
  wait(3);
  expect(ready).toEqual([3]);
  for (const rev of [4, 6]) wait(rev);
  expect([three, five, seven].map((pin) => pin !== undefined && pins.isAwaited(pin))).toEqual([true, true, false]);
  if (three !== undefined) pins.release(three);
  expect(ready).toEqual([3, 4]);
  if (seven !== undefined) pins.release(seven);
  expect(ready).toEqual([3, 4]);
  if (five !== undefined) pins.release(five);
  expect(ready).toEqual([3, 4, 6]);
});

it('ReadRevisionPins notifies a blocking reader once and lets it release in the callback', () => {
  const pins = new ReadRevisionPins();
  const [first, second] = [pins.pin(1), pins.pin(2)];
  const reported: string[] = [];
  first.onAwaited = () => {
    reported.push('first');
    pins.release(first);
  };
  second.onAwaited = () => reported.push('second');
  pins.whenNoneBelow(2, () => reported.push('2'));
  expect(reported).toEqual(['first', '2']);
  pins.whenNoneBelow(3, () => reported.push('3'));
  pins.whenNoneBelow(4, () => reported.push('4'));
  expect(reported).toEqual(['first', '2', 'second']);
  pins.release(second);
  expect(reported).toEqual(['first', '2', 'second', '3', '4']);
});

it('ReadRevisionPins.clear drops all pins and waiters', () => {
  const pins = new ReadRevisionPins();
  const old = pins.pin(1);
  pins.whenNoneBelow(2, () => expect.unreachable());
  pins.clear();
  expect(pins.isAwaited(old)).toBe(false);
  let ready = false;
  pins.whenNoneBelow(9, () => (ready = true));
  expect(ready).toBe(true);
  pins.release(old);
});
