// Tests the measurement of how long each kind of work blocks the event loop.
import { expect, it } from 'vitest';
import { EventLoopBlockTimes } from '../../../src/base/loop-block-times.ts';
import { FakeClock } from '../../support/fake-clock.ts';

it('EventLoopBlockTimes reports the longest block per kind of work, and resets when read', () => {
  const clock = new FakeClock({ startMs: 1000 });
  const turns = new EventLoopBlockTimes();
  const store = turns.measured(clock, 'store');
  const ran: string[] = [];
  const work = (name: string, ms: number) => (): void => {
    ran.push(name);
    clock.msPerRead = ms;
    clock.mono();
    clock.msPerRead = 0;
  };
  store.defer(work('deferred', 3));
  store.after(10, work('timer', 7));
  const steady = store.every(20, work('steady', 5));
  store.after(10, work('cancelled', 100)).cancel();
  clock.turn();
  clock.fire();
  clock.fire();
  steady.cancel();
  turns.note('gc', 2);
  turns.note('gc', 1);
  expect(ran).toEqual(['deferred', 'timer', 'steady']);
  const longest = Object.fromEntries(turns.take());
  expect(longest).toEqual({ requests: 0, apply: 0, raft: 0, store: 7, mvcc: 0, member: 0, gc: 2 });
  expect(turns.take().every(([, ms]) => ms === 0)).toBe(true);
  expect([store.mono(), store.wall()]).toEqual([clock.mono(), clock.wall()]);
});
