// Tests what a leader sends to followers: entries within the inflight limit, commit indexes and snapshots.
import { expect, test } from 'vitest';
import { ConfChangeType, type Message, MessageType as T, type Snapshot } from '../../../src/raft/types.ts';
import { createLeader, TestNode } from './test-node.ts';
import { confStateWith, voters } from './support.ts';

const a = new Uint8Array([97]);
const progressOf = (leader: TestNode, id: bigint): string => {
  const p = leader.node.status().progress.get(id);
  return `${p?.state} ${p?.match}/${p?.next}`;
};

/** Creates a leader with five entries, of which four are committed and three compacted. Member 2 has only the first. */
function leaderWithShortLog(): TestNode {
  const leader = createLeader(voters(1, 2, 3));
  leader.node.proposeBatch([a, a, a]);
  leader.run();
  leader.step(T.MsgAppResp, 3, { index: 4 });
  leader.run();
  leader.node.propose(a);
  leader.run();
  leader.node.compactLog(3);
  leader.node.reportUnreachable(2n);
  return leader;
}
const snapshotAt = (index: number): Snapshot => ({
  data: new Uint8Array(0),
  metadata: { index, term: 1, confState: voters(1, 2, 3) },
});

test.each([
  ['is not sent a snapshot that leaves a gap before the log', 2, false],
  ['is sent a snapshot that ends right before the log', 3, true],
  ['is sent a snapshot at the commit index', 4, true],
  ['is not sent a snapshot beyond the commit index', 5, false],
])('a follower that needs compacted entries %s', (_, index, sent) => {
  const leader = leaderWithShortLog();
  leader.step(T.MsgHeartbeatResp, 2);
  expect(leader.run()).toEqual([]);
  expect(progressOf(leader, 2n)).toBe('probe 1/2');
  leader.node.snapshotSource = () => snapshotAt(index);
  leader.step(T.MsgHeartbeatResp, 2);
  expect(leader.run()).toEqual(sent ? [`1→2 MsgSnap term=1 snapshot=${index}@1 voters=(1 2 3)`] : []);
  expect(progressOf(leader, 2n)).toBe(sent ? `snapshot 1/${index + 1}` : 'probe 1/2');
});

test.each<[string, (leader: TestNode) => void, string[], string]>([
  [
    'resumes when it acknowledges the snapshot',
    (l) => l.step(T.MsgAppResp, 2, { index: 4 }),
    ['1→2 MsgApp term=1 log=4@1 commit=4 [5@1 "a"]'],
    'replicate 4/6',
  ],
  [
    'resumes when it reaches the leader’s log by other means',
    (l) => l.step(T.MsgAppResp, 2, { index: 3 }),
    ['1→2 MsgApp term=1 log=3@1 commit=4 [4@1 "a", 5@1 "a"]'],
    'replicate 3/6',
  ],
  [
    'stays paused while it is behind the leader’s log',
    (l) => l.step(T.MsgAppResp, 2, { index: 2 }),
    [],
    'snapshot 2/5',
  ],
  ['stays paused on a heartbeat response', (l) => l.step(T.MsgHeartbeatResp, 2), [], 'snapshot 1/5'],
  ['switches to probing after the snapshot index on success', (l) => l.node.reportSnapshot(2n, true), [], 'probe 1/5'],
  ['switches to probing after the match index on failure', (l) => l.node.reportSnapshot(2n, false), [], 'probe 1/2'],
])('replication to a follower with a pending snapshot %s', (_, then, sent, progress) => {
  const leader = leaderWithShortLog();
  leader.node.snapshotSource = () => snapshotAt(4);
  leader.step(T.MsgHeartbeatResp, 2);
  leader.run();
  then(leader);
  expect([leader.run(), progressOf(leader, 2n)]).toEqual([sent, progress]);
});

test.each<[string, ReturnType<typeof voters>, 'at once' | 'when it is durable']>([
  ['the other of two voters', voters(1, 2), 'when it is durable'],
  ['one of three voters', voters(1, 2, 3), 'at once'],
  ['the learner of a single voter', confStateWith({ voters: [1n], learners: [2n] }), 'at once'],
  ['the other voter of a joint configuration', confStateWith({ voters: [1n, 2n], votersOutgoing: [1n] }), 'at once'],
])('a new leader sends its first entry to %s %s', (_, state, when) => {
  const leader = new TestNode(state);
  const { node } = leader;
  node.campaign();
  node.appendDone(node.ready().token);
  leader.step(T.MsgVoteResp, 2);
  const sent = (): string[] => {
    const { token, messages, messagesAfterAppend, committedEntries } = node.ready();
    node.appendDone(token);
    for (const entry of committedEntries) node.applied(entry.Index);
    const toTwo = (m: Message): boolean => m.type === T.MsgApp && m.to === 2n;
    return [
      ...messages.filter(toTwo).map(() => 'at once'),
      ...messagesAfterAppend.filter(toTwo).map(() => 'when it is durable'),
    ];
  };
  expect(sent()).toEqual([when]);
  // Once the leader's first entry is applied, all earlier entries are too, and new entries are sent immediately.
  for (const id of [2, 3]) leader.step(T.MsgAppResp, id, { index: 1 });
  sent();
  node.propose(a);
  expect(sent()).toEqual(['at once']);
});

test('a leader sends one empty MsgApp when a full inflight window is partly acknowledged', () => {
  const leader = createLeader(voters(1, 2, 3), { maxInflightMsgs: 1 });
  const { node } = leader;
  node.proposeBatch([a, a]);
  // The leader's own write is still pending, so the commit index cannot advance.
  node.ready();
  leader.step(T.MsgAppResp, 2, { index: 2 });
  expect(node.ready().messages).toEqual([]);
  const sent = [1, 2].map(() => {
    node.propose(a);
    return node.ready().messages.map((m) => [m.to, m.index, m.entries.length]);
  });
  expect(sent).toEqual([[[2n, 3, 0]], []]);
});

test('a leader sends a follower each new commit index once, by MsgApp or heartbeat', () => {
  const leader = createLeader(voters(1, 2, 3));
  leader.node.propose(a);
  leader.run();
  leader.step(T.MsgAppResp, 2, { index: 2 });
  expect(leader.run()).toEqual(['1→2 MsgApp term=1 log=2@1 commit=2', '1→3 MsgApp term=1 log=2@1 commit=2']);
  leader.step(T.MsgAppResp, 3, { index: 2 });
  expect(leader.run()).toEqual([]);
  // The commit index that is sent to a follower never exceeds the entries that the follower has.
  leader.node.propose(a);
  leader.run();
  leader.step(T.MsgAppResp, 2, { index: 3 });
  leader.run();
  expect(leader.tick(1).run()).toEqual(['1→2 MsgHeartbeat term=1 commit=3', '1→3 MsgHeartbeat term=1 commit=2']);
});

test('a leader probes a newly added member immediately', () => {
  const leader = createLeader(voters(1, 2));
  leader.node.proposeConfChange({
    id: 0n,
    type: ConfChangeType.ConfChangeAddLearnerNode,
    nodeId: 3n,
    context: new Uint8Array(0),
  });
  leader.run();
  leader.step(T.MsgAppResp, 2, { index: 2 });
  const lines = leader.run();
  expect(leader.node.status().confState).toEqual(confStateWith({ voters: [1n, 2n], learners: [3n] }));
  // The probe starts at the end of the log, and carries the last entry.
  expect(lines.filter((line) => line.startsWith('1→3'))).toEqual(['1→3 MsgApp term=1 log=1@1 commit=2 [2@1 v1(l3)]']);
});

test('a leader sends a probed follower a small batch until it acknowledges', () => {
  const leader = createLeader(voters(1, 2, 3));
  const { node } = leader;
  const large = new Uint8Array(30_000);
  node.reportUnreachable(2n);
  node.proposeBatch(Array.from({ length: 10 }, () => large));
  const sent = (): number[] => {
    const counts: number[] = [];
    while (node.hasReady()) {
      const { token, messages, committedEntries } = node.ready();
      node.appendDone(token);
      for (const entry of committedEntries) node.applied(entry.Index);
      counts.push(...messages.filter((m) => m.type === T.MsgApp && m.to === 2n).map((m) => m.entries.length));
    }
    return counts;
  };
  expect(sent()).toEqual([2]);
  expect(progressOf(leader, 2n)).toBe('probe 1/2');
  leader.step(T.MsgAppResp, 2, { index: 3 });
  expect(sent()).toEqual([8]);
});
