// Tests the content of a Ready: each state change is reported exactly once, even if it is the only change.
import { expect, test } from 'vitest';
import { StateType, type ProgressStatus, type Ready } from '../../../src/raft/machine.ts';
import { MessageType as T } from '../../../src/raft/types.ts';
import { textOfMessage } from '../../datadriven/text.ts';
import { createLeader, TestNode } from './test-node.ts';
import { entry, voters } from './support.ts';

const a = new Uint8Array([97]);

/** Returns a Ready's fields without the token, and with the messages formatted as text. */
function contentOf({ token, ...ready }: Ready): object {
  expect(token).toBeGreaterThan(0);
  const { messages, messagesAfterAppend } = ready;
  return {
    ...ready,
    messages: messages.map((m) => textOfMessage(m)),
    messagesAfterAppend: messagesAfterAppend.map((m) => textOfMessage(m)),
  };
}
const nothing = {
  softState: undefined,
  hardState: undefined,
  entries: [],
  snapshot: undefined,
  committedEntries: [],
  messages: [],
  messagesAfterAppend: [],
  readStates: [],
  mustSync: false,
};

/** Creates a single-member leader with `count` unapplied one-byte entries, which it hands out one at a time. */
function withApplyBehind(count: number): TestNode {
  const member = createLeader(voters(1), { maxCommittedBytes: 1 });
  member.node.proposeBatch(Array.from({ length: count }, () => a));
  for (let i = 0; i < 2; i++) member.node.appendDone(member.node.ready().token);
  return member;
}

function follower(): TestNode {
  const member = new TestNode(voters(1, 2, 3));
  member.step(T.MsgApp, 2, { term: 1 });
  member.run();
  return member;
}

test.each<[string, () => TestNode, object]>([
  [
    'a message',
    () => createLeader(voters(1, 2, 3)).tick(1),
    { messages: ['1→2 MsgHeartbeat term=1 commit=1', '1→3 MsgHeartbeat term=1 commit=1'] },
  ],
  [
    'an entry',
    () => {
      const member = createLeader(voters(1));
      member.node.propose(a);
      return member;
    },
    { entries: [entry(2, 1, a)], mustSync: true },
  ],
  [
    'a committed entry',
    () => {
      const member = withApplyBehind(2);
      expect(member.node.hasReady()).toBe(false);
      member.node.applied(2);
      return member;
    },
    { committedEntries: [entry(3, 1, a)] },
  ],
  [
    'a commit index',
    () => {
      const member = withApplyBehind(1);
      member.node.propose(a);
      member.node.appendDone(member.node.ready().token);
      return member;
    },
    { hardState: { term: 1, vote: 1n, commit: 3 } },
  ],
  [
    'a response that waits for the WAL',
    () => {
      const member = follower();
      member.step(T.MsgApp, 2);
      return member;
    },
    { messagesAfterAppend: ['1→2 MsgAppResp term=1'] },
  ],
  [
    'a read state',
    () => {
      const member = createLeader(voters(1));
      member.node.readIndex(a);
      return member;
    },
    { readStates: [{ index: 1, context: a }] },
  ],
  [
    'a new term',
    () => {
      const member = new TestNode(voters(1, 2, 3));
      member.step(T.MsgAppResp, 2, { term: 5 });
      return member;
    },
    { hardState: { term: 5, vote: 0n, commit: 0 }, mustSync: true },
  ],
  [
    'the loss of the leader',
    () => {
      const member = follower();
      member.node.forgetLeader();
      return member;
    },
    { softState: { lead: 0n, state: StateType.Follower } },
  ],
  [
    'a lost pre-vote',
    () => {
      const member = new TestNode(voters(1, 2, 3), {
        preVote: true,
        initial: { hardState: { term: 1, vote: 0n, commit: 0 } },
      });
      member.node.campaign();
      member.run();
      for (const id of [2, 3]) member.step(T.MsgPreVoteResp, id, { reject: true });
      return member;
    },
    { softState: { lead: 0n, state: StateType.Follower } },
  ],
])('RawNode emits exactly one Ready when the only update is %s', (_, make, expected) => {
  const { node } = make();
  expect(node.hasReady()).toBe(true);
  expect(contentOf(node.ready())).toEqual({ ...nothing, ...expected });
  expect(node.hasReady()).toBe(false);
  expect(contentOf(node.ready())).toEqual(nothing);
});

test('a Ready sets mustSync for a new commit index only if it commits a ConfChange', () => {
  const member = follower();
  member.step(T.MsgApp, 2, {
    entries: [entry(1, 1), entry(2, 1, new Uint8Array(0), 1), entry(3, 1), entry(4, 1, new Uint8Array(0), 2)],
  });
  member.run();
  const synced = [1, 2, 3, 4].map((commit) => {
    member.step(T.MsgHeartbeat, 2, { commit });
    const { token, hardState, mustSync } = member.node.ready();
    member.node.appendDone(token);
    return [hardState?.commit, mustSync];
  });
  expect(synced).toEqual([
    [1, false],
    [2, true],
    [3, false],
    [4, true],
  ]);
});

test('RawNode.status reports the progress of all members on a leader, and none on a follower', () => {
  const leader = createLeader(voters(1, 2));
  const progress: ProgressStatus = {
    match: 1,
    next: 2,
    state: 'replicate',
    isLearner: false,
    recentActive: true,
    pendingSnapshot: 0,
    endsAt: 0,
  };
  expect([...leader.node.status().progress]).toEqual([
    [1n, progress],
    [2n, progress],
  ]);
  expect(follower().node.status().progress.size).toBe(0);
});

test('reportUnreachable and reportSnapshot change only the progress of the affected follower', () => {
  const { node } = createLeader(voters(1, 2, 3));
  node.propose(a);
  const states = (): unknown[] => [...node.status().progress.values()].map((p) => `${p.state} ${p.match}/${p.next}`);
  const before = states();
  expect(before.slice(1)).toEqual(['replicate 1/3', 'replicate 1/3']);
  for (const id of [1n, 9n]) node.reportUnreachable(id);
  for (const id of [1n, 2n, 9n]) node.reportSnapshot(id, false);
  expect(states()).toEqual(before);
  node.reportUnreachable(2n);
  expect(states().slice(1)).toEqual(['probe 1/2', 'replicate 1/3']);
});

test('RawNode.proposeBatch drops an empty batch', () => {
  const members = [createLeader(voters(1)), follower()];
  expect(members.map(({ node }) => [node.proposeBatch([]), node.hasReady()])).toEqual([
    ['dropped', false],
    ['dropped', false],
  ]);
});

test('RawNode.forgetLeader has no effect on a leader', () => {
  const { node } = createLeader(voters(1, 2, 3));
  node.forgetLeader();
  expect([node.lead, node.hasReady()]).toEqual([1n, false]);
});
