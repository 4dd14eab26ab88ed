// Tests when a member may campaign, and which members it asks for votes.
import { expect, test } from 'vitest';
import { StateType, type RaftConfig } from '../../../src/raft/machine.ts';
import { MessageType as T, type Entry } from '../../../src/raft/types.ts';
import { createLeader, TestNode, fixedRandom } from './test-node.ts';
import { confStateWith, entry, voters } from './support.ts';

const change = (index: number): Entry => entry(index, 1, new Uint8Array(0), 1);
const initialWith = (entries: Entry[], applied: number, commit: number): Partial<RaftConfig['initial']> => ({
  hardState: { term: 1, vote: 0n, commit },
  entries,
  applied,
});

test.each([
  // Columns: applied index, commit index, and whether the member may campaign with a ConfChange at index 2.
  [0, 1, true],
  [1, 1, true],
  [1, 2, false],
  [0, 3, false],
  [2, 2, true],
  [2, 3, true],
  [3, 3, true],
])(
  'an unapplied committed ConfChange at 2 blocks a campaign (applied %i, commit %i, campaigns: %s)',
  (applied, commit, may) => {
    const initial = initialWith([entry(1, 1), change(2), entry(3, 1)], applied, commit);
    const { node } = new TestNode(voters(1, 2), { initial });
    node.campaign();
    expect(node.state).toBe(may ? StateType.Candidate : StateType.Follower);
  },
);

test('an unapplied ConfChange blocks a campaign even if megabytes of entries precede it', () => {
  const large = entry(1, 1, new Uint8Array(1 << 20));
  const { node } = new TestNode(voters(1, 2), {
    initial: initialWith([large, { ...large, Index: 2 }, change(3)], 0, 3),
  });
  node.campaign();
  expect(node.state).toBe(StateType.Follower);
});

test.each([
  ['starts after the apply if the leader requested it', true],
  ['is not resumed if the member started it itself', false],
])('a campaign blocked by an unapplied ConfChange %s', (_, asked) => {
  const member = new TestNode(voters(1, 2, 3), {
    preVote: true,
    initial: initialWith([entry(1, 1), change(2)], 0, 2),
  });
  const { node } = member;
  node.appendDone(node.ready().token);
  if (asked) expect(member.step(T.MsgTimeoutNow, 2)).toBe('ok');
  else node.campaign();
  node.applied(1);
  expect(node.state).toBe(StateType.Follower);
  node.applied(2);
  // Reporting the applied index again starts no second campaign. A leadership transfer skips the pre-vote.
  node.applied(2);
  const request = 'MsgVote term=2 log=2@1 context=CampaignTransfer';
  expect(member.run()).toEqual(asked ? [`1→2 ${request}`, `1→3 ${request}`] : []);
});

test('a member without a leader campaigns after every election timeout', () => {
  const member = new TestNode(voters(1, 2, 3), { preVote: true, random: fixedRandom(13) });
  const requests = ['1→2 MsgPreVote term=1 log=0@0', '1→3 MsgPreVote term=1 log=0@0'];
  for (let i = 0; i < 3; i++) expect([member.tick(12).run(), member.tick(1).run()]).toEqual([[], requests]);
});

test('a campaign polls both halves of a joint configuration; learners neither vote nor campaign', () => {
  const member = new TestNode(confStateWith({ voters: [1n, 2n], votersOutgoing: [1n, 3n], learners: [4n] }));
  member.node.campaign();
  expect(member.run()).toEqual(['1→2 MsgVote term=1 log=0@0', '1→3 MsgVote term=1 log=0@0']);
  for (const confState of [confStateWith({ voters: [2n], learners: [1n] }), voters(2, 3)]) {
    expect(new TestNode(confState).tick(50).run()).toEqual([]);
  }
});

test('a learner forgets a leader that stays silent, until it hears from it again', () => {
  const learner = new TestNode(confStateWith({ voters: [2n], learners: [1n] }));
  learner.step(T.MsgHeartbeat, 2, { term: 5 });
  expect(learner.tick(1).node.status().lead).toBe(2n);
  expect(learner.tick(50).node.status().lead).toBe(0n);
  learner.step(T.MsgHeartbeat, 2, { term: 5 });
  expect(learner.node.status().lead).toBe(2n);
});

test('a candidate counts only vote responses that belong to its current campaign', () => {
  const member = new TestNode(voters(1, 2, 3), { preVote: true, initial: initialWith([], 0, 0) });
  member.node.campaign();
  expect(member.run()).toEqual(['1→2 MsgPreVote term=2 log=0@0', '1→3 MsgPreVote term=2 log=0@0']);
  expect(member.step(T.MsgVoteResp, 2)).toBe('dropped');
  expect(member.step(T.MsgPreVoteResp, 2, { term: 3 })).toBe('dropped');
  expect(member.step(T.MsgPreVoteResp, 2, { term: 2 })).toBe('ok');
  expect(member.run()).toEqual(['1→2 MsgVote term=2 log=0@0', '1→3 MsgVote term=2 log=0@0']);
  expect(member.step(T.MsgPreVoteResp, 3, { term: 2 })).toBe('dropped');
  expect(member.node.state).toBe(StateType.Candidate);
  expect(member.step(T.MsgVoteResp, 3)).toBe('ok');
  expect(member.node.state).toBe(StateType.Leader);
});

test('a new campaign discards the rejections of the previous one', () => {
  const member = new TestNode(voters(1, 2, 3), { preVote: true, initial: initialWith([], 0, 0) });
  const campaign = (): void => {
    member.node.campaign();
    member.run();
  };
  campaign();
  member.step(T.MsgPreVoteResp, 2, { reject: true });
  expect(member.node.state).toBe(StateType.PreCandidate);
  campaign();
  member.step(T.MsgPreVoteResp, 2, { term: 2 });
  expect([member.node.state, member.node.term]).toEqual([StateType.Candidate, 2]);
});

test('a candidate counts its own vote only once it is durable for the current term', () => {
  const { node } = new TestNode(voters(1));
  node.campaign();
  const first = node.ready().token;
  // The member campaigns again before its first vote is durable.
  node.campaign();
  const second = node.ready().token;
  node.appendDone(first);
  expect([node.state, node.term]).toEqual([StateType.Candidate, 2]);
  node.appendDone(second);
  expect([node.state, node.term]).toEqual([StateType.Leader, 2]);
});

test('a leader ignores a request to campaign', () => {
  const member = createLeader(voters(1, 2, 3));
  member.node.campaign();
  expect([member.run(), member.node.state, member.node.term]).toEqual([[], StateType.Leader, 1]);
});
