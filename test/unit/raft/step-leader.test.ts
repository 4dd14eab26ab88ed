// Tests edge cases in a leader's handling of proposals, responses and reads.
import { expect, test } from 'vitest';
import { StateType } from '../../../src/raft/machine.ts';
import { pendingReadIndexMax } from '../../../src/raft/read-only.ts';
import { ConfChangeType, MessageType as T, type ConfChangeV2, type Entry } from '../../../src/raft/types.ts';
import { createLeader, TestNode, type Settings } from './test-node.ts';
import { confStateWith, entries, entry, voters } from './support.ts';

const bytes = (length: number): Uint8Array => new Uint8Array(length);
const text = (word: string): Uint8Array => new Uint8Array(Buffer.from(word));
const proposed = (...data: Uint8Array[]): Entry[] => data.map((one) => entry(0, 0, one));

/** Delivers a message that follower 2 has forwarded. Forwarded messages have term 0. */
const passedOn = (leader: TestNode, type: number, entries: Entry[]): string =>
  leader.step(type, 2, { term: 0, entries });

test('a leader replaces an invalid ConfChange with an empty entry', () => {
  const leader = createLeader(voters(1, 2));
  const nobody: ConfChangeV2 = {
    transition: 0,
    changes: [1n, 2n].map((nodeId) => ({ type: ConfChangeType.ConfChangeRemoveNode, nodeId })),
    context: bytes(0),
  };
  expect(leader.node.proposeConfChange(nobody)).toBe('ok');
  expect(leader.node.propose(bytes(11))).toBe('ok');
  expect(leader.node.entriesBetween(2, 9, Infinity)).toEqual([entry(2, 1), entry(3, 1, bytes(11))]);
});

test('a leader rejects a ConfChange until the previous one is applied', () => {
  const leader = createLeader(voters(1, 2));
  const { node } = leader;
  const add = (nodeId: bigint): number => {
    node.proposeConfChange({ id: 0n, type: ConfChangeType.ConfChangeAddLearnerNode, nodeId, context: bytes(0) });
    return node.entriesBetween(node.lastIndex, node.lastIndex + 1, Infinity)[0]?.Type ?? -1;
  };
  expect([add(3n), add(4n)]).toEqual([1, 0]);
  leader.run();
  leader.step(T.MsgAppResp, 2, { index: 3 });
  // The previous ConfChange is committed but not yet applied.
  expect([node.commit, add(4n)]).toEqual([3, 0]);
  leader.run();
  expect(node.status().confState).toEqual(confStateWith({ voters: [1n, 2n], learners: [3n] }));
  expect([add(4n), add(5n)]).toEqual([1, 0]);
});

test('a leader requires exactly one entry in a forwarded MsgReadIndex and echoes it', () => {
  const leader = createLeader(confStateWith({ voters: [1n, 3n], learners: [2n] }));
  expect([[], proposed(text('a'), text('b'))].map((entries) => passedOn(leader, T.MsgReadIndex, entries))).toEqual([
    'dropped',
    'dropped',
  ]);
  expect(leader.run()).toEqual([]);
  expect(passedOn(leader, T.MsgReadIndex, proposed(text('a')))).toBe('ok');
  expect(leader.node.readIndex(text('b'))).toBe('ok');
  const round = (context: number): string[] =>
    [2, 3].map((id) => `1→${id} MsgHeartbeat term=1 commit=1 context=#${context}`);
  expect(leader.run()).toEqual([...round(1), ...round(2)]);
  const answer = (sequence: number): Uint8Array => new Uint8Array([0, 0, 0, 0, 0, 0, 0, sequence]);
  leader.step(T.MsgHeartbeatResp, 3, { context: answer(1) });
  expect(leader.run()).toEqual(['1→2 MsgReadIndexResp term=1 index=1 ["a"]']);
  leader.step(T.MsgHeartbeatResp, 3, { context: answer(3) });
  leader.step(T.MsgHeartbeatResp, 3);
  expect(leader.run()).toEqual([]);
  leader.step(T.MsgHeartbeatResp, 3, { context: answer(2) });
  expect(leader.run()).toEqual(['b may be read at 1']);
});

test.each([
  ['without heartbeats among three voters', voters(1, 2, 3), true],
  ['only after heartbeats among four voters', voters(1, 2, 3, 4), false],
  [
    'without heartbeats if the two are a quorum of both joint halves',
    confStateWith({ voters: [1n, 2n, 3n], votersOutgoing: [1n, 2n, 4n] }),
    true,
  ],
  [
    'only after heartbeats if the two are a quorum of just one joint half',
    confStateWith({ voters: [1n, 2n, 3n], votersOutgoing: [1n, 3n, 4n] }),
    false,
  ],
])('a leader confirms a follower’s ReadIndex %s', (_name, members, isQuorum) => {
  const leader = createLeader(members);
  passedOn(leader, T.MsgReadIndex, proposed(text('a')));
  expect(leader.run().includes('1→2 MsgReadIndexResp term=1 index=1 ["a"]')).toBe(isQuorum);
});

test('a leader queues up to pendingReadIndexMax reads until the first commit of its term', () => {
  const leader = new TestNode(voters(1, 2, 3));
  leader.node.campaign();
  leader.run();
  leader.step(T.MsgVoteResp, 2);
  leader.run();
  let taken = 0;
  while (taken <= pendingReadIndexMax && leader.node.readIndex(text('a')) === 'ok') taken++;
  expect([taken, leader.run()]).toEqual([pendingReadIndexMax, []]);
  leader.step(T.MsgAppResp, 2, { index: 1 });
  leader.run();
  const context = new Uint8Array(8);
  new DataView(context.buffer).setUint32(4, pendingReadIndexMax);
  leader.step(T.MsgHeartbeatResp, 2, { context });
  const answers = leader.run();
  expect([answers.length, new Set(answers)]).toEqual([pendingReadIndexMax, new Set(['a may be read at 1'])]);
});

test('a leader drops a MsgAppResp for an index beyond its log', () => {
  const leader = createLeader(voters(1, 2, 3));
  leader.node.propose(text('a'));
  leader.run();
  expect([leader.step(T.MsgAppResp, 2, { index: 3 }), leader.node.commit]).toEqual(['dropped', 1]);
  expect([leader.step(T.MsgAppResp, 2, { index: 2 }), leader.node.commit]).toEqual(['ok', 2]);
});

test.each<[number, number, number, string[]]>([
  // In the next four cases, the follower's log (1) matches the leader's, (2) ends in a term that the leader lacks, (3)
  // ends in an older term, and (4) is empty.
  [5, 4, 2, ['log=4@2']],
  [5, 5, 3, ['log=4@2']],
  [5, 3, 1, ['log=2@1']],
  [5, 0, 0, ['log=0@0']],
  // The follower has compacted the hinted entry, so it reports term 0.
  [5, 3, 0, ['log=3@2']],
  // A stale rejection of an earlier MsgApp is ignored.
  [4, 3, 2, []],
])(
  'a leader whose MsgApp after index %i is rejected with hint %i@%i next sends %j',
  (index, rejectHint, logTerm, next) => {
    const initial = { hardState: { term: 4, vote: 0n, commit: 0 }, entries: entries(1, 1, 1, 2, 2, 4) };
    const leader = new TestNode(voters(1, 2, 3), { initial });
    leader.node.campaign();
    leader.run();
    leader.step(T.MsgVoteResp, 3);
    expect(leader.run()[0]).toBe('1→2 MsgApp term=5 log=5@4 commit=0 [6@5]');
    leader.step(T.MsgAppResp, 2, { index, rejectHint, logTerm, reject: true });
    expect(leader.run().map((line) => /log=\S+/.exec(line)?.[0])).toEqual(next);
  },
);

test.each([T.MsgApp, T.MsgHeartbeat, T.MsgVoteResp, T.MsgPreVoteResp, T.MsgTimeoutNow])(
  'a leader drops a message of type %i in its own term',
  (type) => {
    const leader = createLeader(voters(1, 2, 3));
    expect([leader.step(type, 2), leader.run(), leader.node.state]).toEqual(['dropped', [], StateType.Leader]);
  },
);

/** Creates the leader of five voters and a learner. `ends` gives the last log index of members 2 to 6. */
function ahead(ends: readonly number[], settings: Settings = {}): TestNode {
  const leader = createLeader(confStateWith({ voters: [1n, 2n, 3n, 4n, 5n], learners: [6n] }), settings);
  leader.node.proposeBatch(Array.from({ length: 8 }, () => text('a')));
  leader.run();
  ends.forEach((index, i) => leader.step(T.MsgAppResp, i + 2, { index }));
  leader.run();
  return leader;
}

test('a leader that loses its quorum sends MsgTimeoutNow to the most up-to-date voter', () => {
  const leader = ahead([2, 5, 4, 3, 9], { checkQuorum: true, heartbeatTicks: 9 });
  // The leader passes its first quorum check, since the followers responded during the set-up.
  leader.tick(10).run();
  expect(leader.tick(10).run().slice(-1)).toEqual(['1→3 MsgTimeoutNow term=1']);
  expect(leader.node.state).toBe(StateType.Follower);
});

test('a removed leader with no caught-up peer drops proposals and steps down after a timeout', () => {
  const leader = createLeader(voters(1, 2, 3));
  leader.tick(6);
  leader.node.proposeConfChange({ id: 0n, type: ConfChangeType.ConfChangeRemoveNode, nodeId: 1n, context: bytes(0) });
  leader.node.propose(text('a'));
  leader.run();
  leader.step(T.MsgAppResp, 2, { index: 2 });
  leader.run();
  expect(leader.node.status().confState).toEqual(voters(2, 3));
  expect([leader.node.propose(text('b')), leader.tick(9).node.state]).toEqual(['dropped', StateType.Leader]);
  expect(leader.tick(1).node.state).toBe(StateType.Follower);
});

test('a leadership transfer is aborted one election timeout after it was first requested', () => {
  const leader = ahead([9, 2, 9, 9, 9]);
  const takes = (): string => leader.node.propose(text('b'));
  leader.tick(6).node.transferLeader(3n);
  leader.tick(9);
  // Repeating the request does not restart the timeout.
  leader.node.transferLeader(3n);
  expect([takes(), leader.node.status().leadTransferee]).toEqual(['dropped', 3n]);
  leader.tick(1);
  expect([takes(), leader.node.status().leadTransferee]).toEqual(['ok', 0n]);
});

test('a leader sends MsgTimeoutNow only to the transferee, once it has caught up', () => {
  const leader = ahead([9, 2, 8, 9, 9]);
  const asked = (): string[] => leader.run().filter((line) => line.includes('MsgTimeoutNow'));
  leader.node.transferLeader(3n);
  leader.step(T.MsgAppResp, 3, { index: 8 });
  leader.step(T.MsgAppResp, 4, { index: 9 });
  expect(asked()).toEqual([]);
  leader.step(T.MsgAppResp, 3, { index: 9 });
  expect(asked()).toEqual(['1→3 MsgTimeoutNow term=1']);
});

test.each([
  ['itself', 1n],
  ['a learner', 6n],
  ['an unknown member', 9n],
])('a leader does not transfer leadership to %s', (_, to) => {
  const leader = ahead([9, 9, 9, 9, 9]);
  leader.node.transferLeader(to);
  expect([leader.run(), leader.node.status().leadTransferee]).toEqual([[], 0n]);
});

test('a leader keeps its quorum while a long message from a follower is arriving', () => {
  const { node } = createLeader(voters(1, 2, 3), { checkQuorum: true });
  for (let i = 0; i < 50; i++, node.tick()) node.reportActive(2n);
  expect(node.state).toBe(StateType.Leader);
  for (let i = 0; i < 50; i++) node.tick();
  expect(node.state).not.toBe(StateType.Leader);
});
