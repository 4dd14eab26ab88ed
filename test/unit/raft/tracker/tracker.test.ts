import { expect, test } from 'vitest';
import { isJointConfig, type MembershipConfig } from '../../../../src/raft/confchange/config.ts';
import { configFromConfState } from '../../../../src/raft/confchange/restore.ts';
import { ProgressTracker } from '../../../../src/raft/tracker/tracker.ts';
import type { ConfState } from '../../../../src/raft/types.ts';
import { confStateWith, voters } from '../support.ts';

function config(state: ConfState): MembershipConfig {
  const { config } = configFromConfState(state);
  if (config === undefined) throw new TypeError('a bad configuration');
  return config;
}

function trackerOf(state: ConfState): ProgressTracker {
  const tracker = new ProgressTracker(2);
  tracker.adopt(config(state), 5);
  return tracker;
}

/** A joint configuration: member 2 votes in both halves, 3 is about to become a learner, and 4 is a learner. */
const joint = confStateWith({ voters: [1n, 2n], votersOutgoing: [2n, 3n, 5n], learnersNext: [3n], learners: [4n] });

test('ProgressTracker distinguishes voters, learners and unknown members', () => {
  const tracker = trackerOf(joint);
  expect(tracker.members.map((m) => [m.id, m.isLearner, tracker.isVoter(m.id)])).toEqual([
    [1n, false, true],
    [2n, false, true],
    [3n, false, true],
    [4n, true, false],
    [5n, false, true],
  ]);
  expect([tracker.isVoter(9n), tracker.get(9n), tracker.get(4n)?.id, tracker.confState()]).toEqual([
    false,
    undefined,
    4n,
    joint,
  ]);
});

test.each<[string, ConfState, boolean, boolean, boolean]>([
  ['an empty configuration', voters(), false, true, false],
  ['one voter', voters(1), true, true, false],
  ['one voter and a learner', confStateWith({ voters: [1n], learners: [2n] }), true, false, false],
  ['two voters', voters(1, 2), false, false, false],
  ['one voter in both halves', confStateWith({ voters: [1n], votersOutgoing: [1n] }), false, true, true],
  ['one voter that replaces another', confStateWith({ voters: [1n], votersOutgoing: [2n] }), false, false, true],
])('ProgressTracker computes isSingleVoter, isLone and isJoint for %s', (_, state, isSingleVoter, isLone, isJoint) => {
  const tracker = trackerOf(state);
  expect([tracker.isSingleVoter, tracker.isLone, isJointConfig(tracker.config)]).toEqual([
    isSingleVoter,
    isLone,
    isJoint,
  ]);
});

test('ProgressTracker keeps the progress of remaining members when the configuration changes', () => {
  const tracker = trackerOf(voters(1, 2, 3));
  const [, second] = tracker.members;
  second?.acknowledged(4);
  tracker.adopt(config(confStateWith({ voters: [1n, 4n], learners: [2n] })), 9);
  expect(tracker.get(2n)).toBe(second);
  expect(tracker.members.map((m) => [m.id, m.match, m.next, m.isLearner])).toEqual([
    [1n, 0, 5, false],
    [2n, 4, 5, true],
    [4n, 0, 9, false],
  ]);
  tracker.adopt(config(voters(1, 2)), 9);
  expect([second?.isLearner, tracker.get(4n)]).toEqual([false, undefined]);
});

test('ProgressTracker commits by a majority of both joint halves and ignores learners', () => {
  const tracker = trackerOf(joint);
  const match = [7, 6, 3, 99, 4];
  tracker.members.forEach((m, i) => (m.match = match[i] ?? 0));
  // A majority of voters (1, 2) has index 6, and a majority of (2, 3, 5) has index 4. The lower one counts.
  expect(tracker.committedIndex()).toBe(4);
  expect(tracker.quorumIndex((m) => 10 * m.match)).toBe(40);
  tracker.adopt(config(voters(1, 2)), 9);
  expect(tracker.committedIndex()).toBe(6);
  tracker.adopt(config(voters(1)), 9);
  expect(tracker.committedIndex()).toBe(7);
});

test('ProgressTracker counts only the first vote of each voter', () => {
  const tracker = trackerOf(joint);
  const after = (id: bigint, granted: boolean): unknown[] => {
    tracker.recordVote(id, granted);
    const { granted: yes, refused: no } = tracker.votes();
    return [yes, no, tracker.voteResult()];
  };
  expect(after(4n, true)).toEqual([0, 0, 'pending']);
  expect(after(9n, true)).toEqual([0, 0, 'pending']);
  expect(after(3n, false)).toEqual([0, 1, 'pending']);
  expect(after(3n, true)).toEqual([0, 1, 'pending']);
  expect(after(1n, true)).toEqual([1, 1, 'pending']);
  expect(after(5n, true)).toEqual([2, 1, 'pending']);
  expect(after(2n, true)).toEqual([3, 1, 'won']);
  tracker.clearVotes();
  expect(after(1n, false)).toEqual([0, 1, 'lost']);
});

test('isQuorumActive requires a recently active majority in both joint halves', () => {
  const tracker = trackerOf(joint);
  const active = (...ids: bigint[]): boolean => {
    for (const m of tracker.members) m.recentActive = ids.includes(m.id);
    return tracker.isQuorumActive();
  };
  expect(trackerOf(joint).isQuorumActive()).toBe(true);
  expect([active(1n, 2n, 3n), active(1n, 2n, 4n), active(1n, 3n, 5n), active(1n, 2n, 5n)]).toEqual([
    true,
    false,
    false,
    true,
  ]);
});
