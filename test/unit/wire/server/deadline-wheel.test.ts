// Tests that DeadlineWheel fires each deadline at the next tick, and never early.
import { beforeEach, expect, it } from 'vitest';
import { DeadlineWheel, type DeadlineEntry } from '../../../../src/wire/server/deadline-wheel.ts';
import { FakeClock } from '../../../support/fake-clock.ts';

let clock: FakeClock;
let wheel: DeadlineWheel;
beforeEach(() => {
  clock = new FakeClock({ startMs: 1000, defer: setImmediate });
  wheel = new DeadlineWheel(clock);
});

class Entry implements DeadlineEntry {
  readonly deadline: number;
  deadlinePrev: DeadlineEntry | undefined;
  deadlineNext: DeadlineEntry | undefined;
  readonly firedAt: number[] = [];
  then: () => void = () => {};
  constructor(deadline: number) {
    this.deadline = deadline;
    wheel.arm(this);
  }
  onDeadline(): void {
    this.firedAt.push(clock.now);
    this.then();
  }
}

it('DeadlineWheel fires each deadline on the first tick after it', () => {
  // The clock starts at 1000 ms. The wheel ticks every 10 ms, and a full rotation takes 10,240 ms.
  const cases: readonly (readonly [number, number])[] = [
    [1_001, 1_010],
    [1_009.9, 1_010],
    [1_010, 1_020],
    [1_015, 1_020],
    // Deadlines in the past also wait for the next tick.
    [1_000, 1_010],
    [500, 1_010],
    [1_015 + 10_240, 1_020 + 10_240],
    [1_015 + 3 * 10_240, 1_020 + 3 * 10_240],
  ];
  const entries = cases.map(([deadline]) => new Entry(deadline));
  expect([wheel.armed, clock.timers.size]).toEqual([8, 1]);
  clock.advance(40_000);
  expect(entries.map((e) => e.firedAt)).toEqual(cases.map(([, at]) => [at]));
  expect([wheel.armed, clock.timers.size]).toEqual([0, 0]);
});

it('DeadlineWheel fires all overdue deadlines after a long stall, and no future ones', () => {
  const round = Array.from({ length: 1_024 }, (_, i) => new Entry(1_005 + 10 * i));
  const later = new Entry(1_000 + 70_000);
  clock.now += 60_000;
  clock.advance(10);
  expect(new Set(round.map((e) => e.firedAt.join()))).toEqual(new Set(['61000']));
  expect([later.firedAt, wheel.armed]).toEqual([[], 1]);
  clock.advance(20_000);
  expect(later.firedAt).toEqual([71_010]);
});

it('DeadlineWheel does not fire a disarmed deadline, and disarm is idempotent', () => {
  const [a, b, c] = [new Entry(1_005), new Entry(1_005), new Entry(1_005)];
  wheel.disarm(b);
  wheel.disarm(b);
  expect(wheel.armed).toBe(2);
  a.then = () => {
    // A deadline is already disarmed when its callback runs. The callback may disarm or arm other deadlines.
    wheel.disarm(a);
    wheel.disarm(c);
    a.then = () => {};
    wheel.arm(a);
  };
  clock.advance(10);
  expect([a, b, c].map((e) => e.firedAt)).toEqual([[1_010], [], []]);
  clock.advance(10);
  expect([a.firedAt, wheel.armed, clock.timers.size]).toEqual([[1_010, 1_020], 0, 0]);
});

it('DeadlineWheel stops its timer when closed, and restarts for a new deadline', () => {
  const lost = new Entry(1_005);
  wheel.close();
  wheel.close();
  clock.advance(5_000);
  expect([lost.firedAt, clock.timers.size]).toEqual([[], 0]);
  const next = new Entry(6_005);
  clock.advance(10);
  expect(next.firedAt).toEqual([6_010]);
});
