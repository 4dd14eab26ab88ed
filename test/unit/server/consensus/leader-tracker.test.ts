// Tests waiting for a leader, and the notification that there has been no leader for too long.
import { beforeEach, describe, expect, it } from 'vitest';
import { StateType } from '../../../../src/raft/machine.ts';
import { LeaderTracker } from '../../../../src/server/consensus/leader-tracker.ts';
import { FakeClock } from '../../../support/fake-clock.ts';

const electionMs = 1000;
let clock: FakeClock;
let leadership: LeaderTracker;
let reported: unknown[];

beforeEach(() => {
  clock = new FakeClock();
  leadership = new LeaderTracker(clock, electionMs);
  leadership.start();
  reported = [];
});

const follow = (lead: bigint): boolean => leadership.update({ lead, state: StateType.Follower });
const runFor = (ms: number): void => {
  const end = clock.now + ms;
  while (clock.step(end - clock.now));
  clock.now = end;
};

describe('LeaderTracker.wait', () => {
  it('calls back once, as soon as a leader is known', () => {
    leadership.wait(500, (lead) => reported.push(lead));
    expect(follow(0n)).toBe(false);
    expect(reported).toEqual([]);
    expect(follow(2n)).toBe(true);
    leadership.wait(500, (lead) => reported.push(lead));
    expect(reported).toEqual([2n, 2n]);
    // Neither callback runs again at its timeout or when the leader changes.
    runFor(600);
    follow(3n);
    expect(reported).toEqual([2n, 2n]);
  });

  it('calls back with no leader on timeout or stop', () => {
    leadership.wait(500, (lead) => reported.push(lead));
    runFor(499);
    expect(reported).toEqual([]);
    runFor(1);
    expect(reported).toEqual([0n]);
    leadership.wait(500, (lead) => reported.push(lead));
    leadership.stop();
    expect(reported).toEqual([0n, 0n]);
    expect(clock.step()).toBe(false);
  });
});

it('LeaderTracker counts leader changes in total and for the last hour', () => {
  for (const lead of [1n, 1n, 2n]) follow(lead);
  clock.now += 3_600_001;
  follow(1n);
  expect([leadership.changes, leadership.changesLastHour]).toEqual([3, 1]);
  for (let i = 0; i < 150; i++) follow(BigInt(1 + (i % 2)));
  expect(leadership.changesLastHour).toBe(100);
});

describe('LeaderTracker.onLost', () => {
  it('notifies each listener once after three consecutive checks without a leader', () => {
    leadership.onLost(() => reported.push('lost'));
    const keep = leadership.onLost(() => reported.push('gone before'));
    keep();
    runFor(2 * electionMs);
    // Finding a leader resets the count of failed checks.
    follow(2n);
    runFor(electionMs);
    follow(0n);
    runFor(2 * electionMs);
    expect(reported).toEqual([]);
    runFor(electionMs);
    expect(reported).toEqual(['lost']);
    runFor(5 * electionMs);
    expect(reported).toEqual(['lost']);
    // A listener that is added while there is still no leader is notified at the next check.
    leadership.onLost(() => reported.push('late'));
    runFor(electionMs);
    expect(reported).toEqual(['lost', 'late']);
  });
});

it('LeaderTracker counts only newly found leaders and records when this member was elected', () => {
  expect([leadership.isLeader, leadership.lead]).toEqual([false, 0n]);
  expect([follow(2n), follow(2n), follow(0n), follow(2n)]).toEqual([true, false, false, true]);
  expect([leadership.changes, leadership.isLeader, leadership.electedMs]).toEqual([2, false, -Infinity]);
  runFor(70);
  const lead = { lead: 1n, state: StateType.Leader };
  expect(leadership.update(lead)).toBe(true);
  runFor(10);
  expect(leadership.update(lead)).toBe(false);
  expect([leadership.changes, leadership.isLeader, leadership.electedMs, leadership.lead]).toEqual([3, true, 70, 1n]);
});
