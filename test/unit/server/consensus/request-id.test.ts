import { expect, it } from 'vitest';
import { RequestIdGenerator } from '../../../../src/server/consensus/request-id.ts';

it('a request ID has 2 bytes of member ID, 5 bytes of timestamp and 1 counter byte', () => {
  const ids = new RequestIdGenerator(0x1234_5678_9abc_def0n, 0xab_0123_4567_89 + 0.9, 0);
  const low = ids.nextLow();
  expect(ids.id(low).toString(16)).toBe('def0012345678901');
  for (let i = 0; i < 255; i++) ids.nextLow();
  expect(ids.id(ids.nextLow()).toString(16)).toBe('def0012345678a01');
});

it('RequestIdGenerator wraps around at 48 bits', () => {
  const ids = new RequestIdGenerator(1n, 2 ** 40 - 1, 0);
  for (let i = 0; i < 255; i++) ids.nextLow();
  expect([ids.nextLow(), ids.nextLow()]).toEqual([0, 1]);
});

it('RequestIdGenerator.lowOf recognizes only the IDs of its own member', () => {
  const ids = new RequestIdGenerator(0x8001n, 1_700_000_000_000);
  const low = ids.nextLow();
  expect(ids.lowOf(ids.id(low))).toBe(low);
  for (const bit of [48n, 49n, 62n, 63n]) expect(ids.lowOf(ids.id(low) ^ (1n << bit))).toBe(-1);
});

it('RequestIdGenerator issues no duplicate ID when the clock goes backwards', () => {
  const start = 1_790_000_000_000;
  const ids = new RequestIdGenerator(7n, start, 0);
  const given = new Set<number>();
  for (const wall of [start, start + 5000, start + 4000, start + 3_600_000]) {
    ids.advanceTime(wall);
    for (let i = 0; i < 100; i++) given.add(ids.nextLow());
  }
  expect(given.size).toBe(400);
  // After a restart, IDs are higher than all earlier ones, even if the clock was set back and no newer time was saved.
  const last = Math.max(...given);
  const saved = ids.newestMs(start);
  const firsts = [start, start + 1, start + 3_599_000, start + 3_600_001, start + 3_601_000].map((wall) =>
    new RequestIdGenerator(7n, wall, saved).nextLow(),
  );
  expect(Math.min(...firsts)).toBeGreaterThan(last);
  expect(new Set(firsts).size).toBe(firsts.length);
  // A generator without a saved timestamp shifts its 40-bit timestamps by 2^39, to avoid IDs issued before the restart.
  // After the next restart, the IDs follow the clock again.
  const blind = new RequestIdGenerator(7n, start);
  blind.advanceTime(start + 5000);
  expect(blind.nextLow()).toBe(((start + 2 ** 39) % 2 ** 40) * 256 + 1);
  const after = new RequestIdGenerator(7n, start, blind.newestMs(start));
  after.advanceTime(start + 700_000);
  expect(after.nextLow()).toBe(((start + 700_000) % 2 ** 40) * 256 + 1);
});

it('RequestIdGenerator issues increasing IDs while the clock catches up after a restart', () => {
  const start = 1_790_000_000_000;
  const ids = new RequestIdGenerator(7n, start, start - 1000);
  let last = 0;
  for (let wall = start; wall < start + 12_000; wall += 500) {
    ids.advanceTime(wall);
    for (let i = 0; i < 300; i++) {
      const low = ids.nextLow();
      expect(low).toBeGreaterThan(last);
      last = low;
    }
  }
});

it.each([
  ['an hour', 3_600_000],
  ['to 1970', 1_790_000_000_000],
])('no id is issued twice by a member that restarts while its clock is set back %s', (_, backMs) => {
  const start = 1_790_000_000_000;
  let saved = start;
  let last = 0;
  for (const sinceMs of [5000, 15_000, 21_000, 15_000]) {
    const wall = start - backMs + sinceMs;
    const ids = new RequestIdGenerator(7n, wall, saved);
    ids.advanceTime(wall);
    expect(ids.nextLow()).toBeGreaterThan(last);
    // Issue so many IDs that the counter overflows into the ID's timestamp, which runs ahead of the clock.
    for (let i = 0; i < 3_000_000; i++) last = ids.nextLow();
    saved = ids.newestMs(wall);
  }
});

it('RequestIdGenerator does not drift further ahead of the clock with repeated restarts', () => {
  let wall = 1_790_000_000_000;
  let saved = wall;
  for (let i = 0; i < 20; i++) {
    wall += 500;
    const ids = new RequestIdGenerator(7n, wall, saved);
    expect(Math.floor(ids.nextLow() / 256)).toBe((wall + 10_000) % 2 ** 40);
    saved = ids.newestMs(wall);
  }
});
