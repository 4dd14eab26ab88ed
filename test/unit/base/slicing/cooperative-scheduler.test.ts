import { describe, expect, it } from 'vitest';
import { CooperativeScheduler, type CooperativeTask } from '../../../../src/base/slicing/cooperative-scheduler.ts';

describe('CooperativeScheduler', () => {
  let now = 0;
  const later: (() => void)[] = [];
  const clock = { mono: () => now, defer: (fn: () => void) => void later.push(fn) };
  const turn = (): void => {
    for (const fn of later.splice(0)) fn();
  };
  const reported: string[] = [];
  /** A task in which each step takes 1 ms of fake time. */
  function* work(name: string, steps: number, end: () => void = () => undefined): CooperativeTask {
    for (let i = 0; i < steps; i++) {
      now++;
      reported.push(name);
      yield;
    }
    end();
  }

  it("runs tasks in order across event loop turns, within each turn's time budget", () => {
    const turns = new CooperativeScheduler(clock, 3);
    turns.run(work('a', 1, () => turns.run(work('b', 1))));
    expect(reported.splice(0)).toEqual(['a', 'b']);
    turns.run(work('c', 4, () => turns.run(work('e', 1))));
    turns.run(work('d', 1));
    // The turn's budget of 3 ms is used up after one step of task c.
    expect(reported.splice(0)).toEqual(['c']);
    turn();
    expect(reported.splice(0)).toEqual(['c', 'c', 'c']);
    turn();
    expect(reported.splice(0)).toEqual(['d', 'e']);
    turn();
    turn();
    expect([reported, later]).toEqual([[], []]);
  });

  it('runs at least one step per turn, and stops when closed', () => {
    const turns = new CooperativeScheduler(clock, 0);
    turns.run(work('a', 3));
    turn();
    expect(reported.splice(0)).toEqual(['a', 'a']);
    turns.close();
    turns.run(work('b', 1));
    turn();
    turn();
    expect([reported, later]).toEqual([[], []]);
  });
});
