// Tests a raft member's terms, votes and roles, and how it handles configuration changes and snapshots.
import { expect, test } from 'vitest';
import { StateType } from '../../../src/raft/machine.ts';
import { leaderTransferContext } from '../../../src/raft/message.ts';
import { Raft } from '../../../src/raft/raft.ts';
import { ConfChangeType, MessageType as T, type ConfState, type Message } from '../../../src/raft/types.ts';
import { createConfig, createLeader, TestNode, fixedRandom } from './test-node.ts';
import { confStateWith, entries, voters } from './support.ts';

const empty = new Uint8Array(0);

test('Raft resets per-term state in a new term, but keeps its vote within the same term', () => {
  const hardState = { term: 1, vote: 1n, commit: 0 };
  const r = new Raft(
    createConfig(voters(1, 2, 3), { random: fixedRandom(13), initial: { hardState, entries: entries(1, 1, 1) } }),
  );
  const old = {
    electionElapsed: 5,
    heartbeatElapsed: 3,
    randomizedElectionTicks: 1,
    campaignWhenApplied: true,
    selfVotePending: true,
    leadTransferee: 3n,
    isLeaving: true,
    pendingConfIndex: 7,
    heldChange: 4,
    earlyReads: [{ from: 1n, context: empty }],
  };
  const fresh = {
    electionElapsed: 0,
    heartbeatElapsed: 0,
    randomizedElectionTicks: 13,
    campaignWhenApplied: false,
    selfVotePending: false,
    leadTransferee: 0n,
    isLeaving: false,
    pendingConfIndex: 0,
    heldChange: 0,
    earlyReads: [],
  };
  const begin = (term: number, lead: bigint): void => {
    Object.assign(r, old, { lead: 2n, state: StateType.PreCandidate });
    r.reads.add({ from: 1n, context: empty }, 1);
    for (const member of r.tracker.members) {
      member.acknowledged(1);
      member.becomeReplicate();
      member.vote = true;
    }
    r.becomeFollower(term, lead);
    expect(r).toMatchObject({ ...fresh, term, lead, state: StateType.Follower });
    expect(r.reads.size).toBe(0);
  };
  // Append an entry that is not yet durable.
  r.log.push(0, 1, empty);
  begin(2, 3n);
  expect(r.vote).toBe(0n);
  r.vote = 3n;
  begin(2, 0n);
  expect(r.vote).toBe(3n);
  const unknown = { match: 0, next: 4, state: 'probe', recentActive: false, vote: undefined };
  expect(
    r.tracker.members.map(({ match, next, state, recentActive, vote }) => ({ match, next, state, recentActive, vote })),
  ).toEqual([{ ...unknown, match: 2 }, unknown, unknown]);
});

const inTerm5 = { hardState: { term: 5, vote: 0n, commit: 0 }, entries: entries(1, 4, 5) };

test.each([
  [false, false, false],
  [true, false, true],
  [false, true, true],
])(
  'CheckQuorum (%s) and PreVote (%s) decide whether a stale leader is sent the term (%s)',
  (checkQuorum, preVote, told) => {
    const member = new TestNode(voters(1, 2, 3), { checkQuorum, preVote, initial: inTerm5 });
    const types = [
      T.MsgApp,
      T.MsgHeartbeat,
      T.MsgVote,
      T.MsgAppResp,
      T.MsgHeartbeatResp,
      T.MsgTimeoutNow,
      T.MsgPreVote,
    ];
    for (const type of types) expect(member.step(type, 2, { term: 4 })).toBe('dropped');
    const news = '1→2 MsgAppResp term=5';
    // A pre-vote request always gets a response.
    expect(member.run()).toEqual([...(told ? [news, news] : []), '1→2 MsgPreVoteResp term=5 REJECT']);
  },
);

test.each<[string, { vote?: bigint; follows?: boolean }, number, Partial<Message>, string, bigint]>([
  ['grants its vote to an up-to-date candidate', {}, T.MsgVote, {}, 'MsgVoteResp term=5', 2n],
  ['grants its vote again to the same candidate', { vote: 2n, follows: true }, T.MsgVote, {}, 'MsgVoteResp term=5', 2n],
  ['rejects a second candidate in the same term', { vote: 3n }, T.MsgVote, {}, 'MsgVoteResp term=5 REJECT', 3n],
  [
    'rejects a candidate in a term that has a leader',
    { follows: true },
    T.MsgVote,
    {},
    'MsgVoteResp term=5 REJECT',
    0n,
  ],
  ['rejects a candidate with a shorter log', {}, T.MsgVote, { index: 1 }, 'MsgVoteResp term=5 REJECT', 0n],
  [
    'rejects a candidate with an older last term',
    {},
    T.MsgVote,
    { index: 9, logTerm: 4 },
    'MsgVoteResp term=5 REJECT',
    0n,
  ],
  ['votes again in a higher term', { vote: 3n, follows: true }, T.MsgVote, { term: 6 }, 'MsgVoteResp term=6', 2n],
  [
    'adopts a higher term even when it rejects the candidate',
    { vote: 3n },
    T.MsgVote,
    { term: 6, index: 1 },
    'MsgVoteResp term=6 REJECT',
    0n,
  ],
  [
    'grants a pre-vote for the next term without changing its vote',
    { vote: 3n, follows: true },
    T.MsgPreVote,
    { term: 6 },
    'MsgPreVoteResp term=6',
    3n,
  ],
  [
    'replies with its own term when it rejects a pre-vote',
    {},
    T.MsgPreVote,
    { term: 6, index: 1 },
    'MsgPreVoteResp term=5 REJECT',
    0n,
  ],
  ['grants a pre-vote for the current term if it has not voted', {}, T.MsgPreVote, {}, 'MsgPreVoteResp term=5', 0n],
  [
    'rejects a pre-vote for a term in which it has voted',
    { vote: 3n },
    T.MsgPreVote,
    {},
    'MsgPreVoteResp term=5 REJECT',
    3n,
  ],
])('a follower %s', (_, { vote = 0n, follows = false }, type, over, answer, voteAfter) => {
  const member = new TestNode(voters(1, 2, 3), { initial: { ...inTerm5, hardState: { term: 5, vote, commit: 0 } } });
  if (follows) member.step(T.MsgHeartbeat, 3);
  member.run();
  expect(member.step(type, 2, { index: 2, logTerm: 5, ...over })).toBe('ok');
  expect([member.run(), member.node.status().vote]).toEqual([[`1→2 ${answer}`], voteAfter]);
});

test.each<[string, boolean, number, Uint8Array, number]>([
  ['dropped while the leader is active', true, 9, empty, 5],
  ['handled after an election timeout without the leader', true, 10, empty, 9],
  ['handled during a leadership transfer', true, 0, leaderTransferContext, 9],
  ['handled without CheckQuorum', false, 0, empty, 9],
])('a vote request with a higher term is %s', (_, checkQuorum, ticks, context, term) => {
  const member = new TestNode(voters(1, 2, 3), { checkQuorum, initial: inTerm5 });
  member.step(T.MsgHeartbeat, 3);
  member.tick(ticks).run();
  const result = member.step(T.MsgVote, 2, { term: 9, index: 2, logTerm: 5, context });
  expect([result, member.node.term, member.run().length]).toEqual(term === 9 ? ['ok', 9, 1] : ['dropped', 5, 0]);
});

test.each<[string, number, Partial<Message>, number, bigint]>([
  ['in a MsgApp adopts the term and the leader', T.MsgApp, {}, 9, 2n],
  ['in a heartbeat adopts the term and the leader', T.MsgHeartbeat, {}, 9, 2n],
  ['in a MsgAppResp adopts the term and clears its leader', T.MsgAppResp, {}, 9, 0n],
  ['in a rejected pre-vote adopts the term and clears its leader', T.MsgPreVoteResp, { reject: true }, 9, 0n],
  // A granted pre-vote carries the proposed term, not the sender's current term.
  ['in a granted pre-vote keeps its term and leader', T.MsgPreVoteResp, {}, 5, 3n],
])('a follower that receives a higher term %s', (_, type, over, term, lead) => {
  const member = new TestNode(voters(1, 2, 3), { initial: inTerm5 });
  member.step(T.MsgHeartbeat, 3);
  member.step(type, 2, { term: 9, ...over });
  expect([member.node.term, member.node.lead]).toEqual([term, lead]);
});

test('a leader sends heartbeats every heartbeatTicks ticks', () => {
  const member = createLeader(voters(1, 2, 3), { heartbeatTicks: 2, electionTicks: 5 });
  const sent = Array.from({ length: 7 }, () => member.tick(1).run());
  const heartbeats = ['1→2 MsgHeartbeat term=1 commit=1', '1→3 MsgHeartbeat term=1 commit=1'];
  expect(sent).toEqual([[], heartbeats, [], heartbeats, [], heartbeats, []]);
});

test('with CheckQuorum, a leader steps down after a full election timeout without a quorum', () => {
  const member = createLeader(voters(1, 2, 3), { checkQuorum: true, heartbeatTicks: 9 });
  const role = (): StateType => member.node.state;
  // The leader passes its first quorum check, since the responses from the election count as recent activity.
  member.tick(10);
  expect(role()).toBe(StateType.Leader);
  member.step(T.MsgHeartbeatResp, 3);
  member.tick(10);
  expect(role()).toBe(StateType.Leader);
  member.tick(9);
  expect(role()).toBe(StateType.Leader);
  member.tick(1);
  expect([role(), member.node.lead]).toEqual([StateType.Follower, 0n]);
});

test('a follower clears its leader only for a ConfChange that removes that leader', () => {
  const r = new Raft(createConfig(voters(1, 2, 3)));
  const apply = (type: number, nodeId: bigint): bigint => {
    r.applyConfChange({ id: 0n, type, nodeId, context: empty });
    return r.lead;
  };
  r.becomeFollower(1, 2n);
  expect([apply(ConfChangeType.ConfChangeRemoveNode, 3n), apply(ConfChangeType.ConfChangeRemoveNode, 2n)]).toEqual([
    2n,
    0n,
  ]);
  // The follower keeps a leader that is not in its configuration, since the change that adds it may be unapplied.
  r.becomeFollower(1, 9n);
  expect([apply(ConfChangeType.ConfChangeAddNode, 3n), apply(ConfChangeType.ConfChangeAddNode, 9n)]).toEqual([9n, 9n]);
});

test('Raft.applyConfChange leaves the configuration unchanged for an invalid change', () => {
  const r = new Raft(createConfig(voters(1, 2)));
  const { config } = r.tracker;
  const leave = { transition: 0, changes: [], context: empty };
  expect(r.applyConfChange(leave)).toEqual(voters(1, 2));
  expect(r.applyConfChange({ id: 0n, type: ConfChangeType.ConfChangeAddNode, nodeId: 0n, context: empty })).toEqual(
    voters(1, 2),
  );
  expect(r.tracker.config).toBe(config);
});

test.each<[string, number, number, ConfState | undefined, boolean, number, number]>([
  ['at the commit index is ignored', 2, 1, voters(1, 2), false, 2, 3],
  ['that matches a log entry only advances the commit index', 3, 1, voters(1, 2), false, 3, 3],
  ['that conflicts with a log entry replaces the log', 3, 2, voters(1, 2), true, 3, 3],
  ['ahead of the log replaces it', 9, 2, voters(1, 2), true, 9, 9],
  ['with this member as a learner is accepted', 9, 2, confStateWith({ voters: [2n], learners: [1n] }), true, 9, 9],
  [
    'with this member as an outgoing voter is accepted',
    9,
    2,
    confStateWith({ voters: [2n], votersOutgoing: [1n] }),
    true,
    9,
    9,
  ],
  ['without this member is ignored', 9, 2, voters(2, 3), false, 2, 3],
  ['without members is ignored', 9, 2, undefined, false, 2, 3],
  ['with an invalid ConfState is ignored', 9, 2, confStateWith({ voters: [1n], learners: [1n] }), false, 2, 3],
])('a received snapshot %s', (_, index, term, confState, taken, committed, lastIndex) => {
  const hardState = { term: 2, vote: 0n, commit: 2 };
  const r = new Raft(createConfig(voters(1, 2, 3), { initial: { hardState, entries: entries(1, 1, 1, 1) } }));
  expect(r.restoreSnapshot({ data: empty, metadata: { index, term, confState } }, index, term)).toBe(taken);
  expect([r.log.committed, r.log.lastIndex, r.log.pendingSnapshot !== undefined]).toEqual([
    committed,
    lastIndex,
    taken,
  ]);
  expect(r.tracker.confState()).toEqual(taken ? confState : voters(1, 2, 3));
  // The member must not become leader until the snapshot is installed.
  expect(r.isPromotable).toBe(!taken);
});

test.each<[string, Partial<Message>, string]>([
  ['accepts a heartbeat from a member', {}, 'ok'],
  ['drops a message addressed to another member', { to: 2n }, 'dropped'],
  ['drops a message without a sender', { from: 0n }, 'dropped'],
  ['drops a message from itself', { from: 1n }, 'dropped'],
  ['drops a heartbeat without a term', { term: 0 }, 'dropped'],
  ['drops a message with a negative commit index', { commit: -1 }, 'dropped'],
  ['accepts a heartbeat from an unknown member', { from: 9n }, 'ok'],
  ['rejects a local message type', { type: T.MsgHup }, 'local-message'],
  ['drops an unknown message type', { type: 99 }, 'dropped'],
  ['rejects a response from an unknown member', { type: T.MsgHeartbeatResp, from: 9n }, 'peer-not-found'],
])('RawNode.step %s', (_, over, result) => {
  expect(new TestNode(voters(1, 2), { initial: inTerm5 }).step(T.MsgHeartbeat, 2, over)).toBe(result);
});
