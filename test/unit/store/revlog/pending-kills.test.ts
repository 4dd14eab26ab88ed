import { expect, it } from 'vitest';
import { forEachKilledRevision } from '../../../../src/store/revlog/format.ts';
import { KillRecordBuffer } from '../../../../src/store/revlog/pending-kills.ts';

it('KillRecordBuffer collects removed revisions until full, and is empty after take', () => {
  const kills = new KillRecordBuffer();
  expect(kills.take()).toBeUndefined();
  const added: number[][] = [];
  while (!kills.isFull) {
    added.push([2 ** 40 + added.length, added.length % 7]);
    kills.add(2 ** 40 + added.length - 1, (added.length - 1) % 7);
  }
  expect(added.length).toBe(4000);
  const seen: number[][] = [];
  kills.each((main, sub) => seen.push([main, sub]));
  expect(seen).toEqual(added);
  seen.length = 0;
  forEachKilledRevision(kills.take() ?? Buffer.alloc(0), 0, (main, sub) => seen.push([main, sub]));
  expect(seen).toEqual(added);
  kills.each(() => expect.unreachable());
  expect([kills.isFull, kills.take()]).toEqual([false, undefined]);
});
