// Terms, votes and roles of one member, and what a configuration or a snapshot makes of it.
import { expect, test } from 'vitest';
import { StateType } from '../../../src/raft/machine.ts';
import { leaderTransferContext } from '../../../src/raft/message.ts';
import { Raft } from '../../../src/raft/raft.ts';
import { ConfChangeType, MessageType as T, type ConfState, type Message } from '../../../src/raft/types.ts';
import { configOf, leaderOf, OneMember, steadyRandom } from './one-member.ts';
import { confStateWith, entries, voters } from './support.ts';

const empty = new Uint8Array(0);

test('a new term forgets all that belonged to the last one, a new leader in the same term keeps the vote', () => {
  const hardState = { term: 1, vote: 1n, commit: 0 };
  const r = new Raft(
    configOf(voters(1, 2, 3), { random: steadyRandom(13), initial: { hardState, entries: entries(1, 1, 1) } }),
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
  // In memory only.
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
])('with CheckQuorum %s and pre-vote %s an old leader is told of the term: %s', (checkQuorum, preVote, told) => {
  const member = new OneMember(voters(1, 2, 3), { checkQuorum, preVote, initial: inTerm5 });
  const types = [T.MsgApp, T.MsgHeartbeat, T.MsgVote, T.MsgAppResp, T.MsgHeartbeatResp, T.MsgTimeoutNow, T.MsgPreVote];
  for (const type of types) expect(member.step(type, 2, { term: 4 })).toBe('dropped');
  const news = '1→2 MsgAppResp term=5';
  // Who asks for a pre-vote is told in any case.
  expect(member.run()).toEqual([...(told ? [news, news] : []), '1→2 MsgPreVoteResp term=5 REJECT']);
});

test.each<[string, { vote?: bigint; follows?: boolean }, number, Partial<Message>, string, bigint]>([
  ['a vote is given', {}, T.MsgVote, {}, 'MsgVoteResp term=5', 2n],
  ['it is given again to the same', { vote: 2n, follows: true }, T.MsgVote, {}, 'MsgVoteResp term=5', 2n],
  ['not to a second', { vote: 3n }, T.MsgVote, {}, 'MsgVoteResp term=5 REJECT', 3n],
  ['not in a term that has a leader', { follows: true }, T.MsgVote, {}, 'MsgVoteResp term=5 REJECT', 0n],
  ['not to one with a shorter log', {}, T.MsgVote, { index: 1 }, 'MsgVoteResp term=5 REJECT', 0n],
  ['not to one with an older log', {}, T.MsgVote, { index: 9, logTerm: 4 }, 'MsgVoteResp term=5 REJECT', 0n],
  ['a later term has a vote of its own', { vote: 3n, follows: true }, T.MsgVote, { term: 6 }, 'MsgVoteResp term=6', 2n],
  [
    'a later term is entered without a vote as well',
    { vote: 3n },
    T.MsgVote,
    { term: 6, index: 1 },
    'MsgVoteResp term=6 REJECT',
    0n,
  ],
  [
    'a pre-vote for the next term costs nothing',
    { vote: 3n, follows: true },
    T.MsgPreVote,
    { term: 6 },
    'MsgPreVoteResp term=6',
    3n,
  ],
  [
    'a pre-vote is refused in the own term',
    {},
    T.MsgPreVote,
    { term: 6, index: 1 },
    'MsgPreVoteResp term=5 REJECT',
    0n,
  ],
  ['a pre-vote for this term is as good as a vote', {}, T.MsgPreVote, {}, 'MsgPreVoteResp term=5', 0n],
  ['a pre-vote for a term whose vote is given', { vote: 3n }, T.MsgPreVote, {}, 'MsgPreVoteResp term=5 REJECT', 3n],
])('%s', (_, { vote = 0n, follows = false }, type, over, answer, voteAfter) => {
  const member = new OneMember(voters(1, 2, 3), { initial: { ...inTerm5, hardState: { term: 5, vote, commit: 0 } } });
  if (follows) member.step(T.MsgHeartbeat, 3);
  member.run();
  expect(member.step(type, 2, { index: 2, logTerm: 5, ...over })).toBe('ok');
  expect([member.run(), member.node.status().vote]).toEqual([[`1→2 ${answer}`], voteAfter]);
});

test.each<[string, boolean, number, Uint8Array, number]>([
  ['that hears a leader', true, 9, empty, 5],
  ['that has not heard it for an election timeout', true, 10, empty, 9],
  ['that the leader itself sent the candidate to', true, 0, leaderTransferContext, 9],
  ['without CheckQuorum', false, 0, empty, 9],
])('a candidate of a later term meets a member %s', (_, checkQuorum, ticks, context, term) => {
  const member = new OneMember(voters(1, 2, 3), { checkQuorum, initial: inTerm5 });
  member.step(T.MsgHeartbeat, 3);
  member.tick(ticks).run();
  const result = member.step(T.MsgVote, 2, { term: 9, index: 2, logTerm: 5, context });
  expect([result, member.node.term, member.run().length]).toEqual(term === 9 ? ['ok', 9, 1] : ['dropped', 5, 0]);
});

test.each<[string, number, Partial<Message>, number, bigint]>([
  ['an append', T.MsgApp, {}, 9, 2n],
  ['a heartbeat', T.MsgHeartbeat, {}, 9, 2n],
  ['an answer', T.MsgAppResp, {}, 9, 0n],
  ['a refused pre-vote', T.MsgPreVoteResp, { reject: true }, 9, 0n],
  // It names the term that was asked about.
  ['a pre-vote', T.MsgPreVoteResp, {}, 5, 3n],
])('%s of a later term brings that term, and its leader if it is from one', (_, type, over, term, lead) => {
  const member = new OneMember(voters(1, 2, 3), { initial: inTerm5 });
  member.step(T.MsgHeartbeat, 3);
  member.step(type, 2, { term: 9, ...over });
  expect([member.node.term, member.node.lead]).toEqual([term, lead]);
});

test('a leader sends heartbeats at their interval', () => {
  const member = leaderOf(voters(1, 2, 3), { heartbeatTicks: 2, electionTicks: 5 });
  const sent = Array.from({ length: 7 }, () => member.tick(1).run());
  const heartbeats = ['1→2 MsgHeartbeat term=1 commit=1', '1→3 MsgHeartbeat term=1 commit=1'];
  expect(sent).toEqual([[], heartbeats, [], heartbeats, [], heartbeats, []]);
});

test('a leader without a quorum goes after an election timeout in which it heard too few, not before', () => {
  const member = leaderOf(voters(1, 2, 3), { checkQuorum: true, heartbeatTicks: 9 });
  const role = (): StateType => member.node.state;
  // The answers of its election count for the first one.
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

test('a follower forgets its leader when that one is removed, and only then', () => {
  const r = new Raft(configOf(voters(1, 2, 3)));
  const apply = (type: number, nodeId: bigint): bigint => {
    r.applyConfChange({ id: 0n, type, nodeId, context: empty });
    return r.lead;
  };
  r.becomeFollower(1, 2n);
  expect([apply(ConfChangeType.ConfChangeRemoveNode, 3n), apply(ConfChangeType.ConfChangeRemoveNode, 2n)]).toEqual([
    2n,
    0n,
  ]);
  // A leader may be new here: its change has yet to be applied.
  r.becomeFollower(1, 9n);
  expect([apply(ConfChangeType.ConfChangeAddNode, 3n), apply(ConfChangeType.ConfChangeAddNode, 9n)]).toEqual([9n, 9n]);
});

test('a committed change that cannot be made changes nothing', () => {
  const r = new Raft(configOf(voters(1, 2)));
  const { config } = r.tracker;
  const leave = { transition: 0, changes: [], context: empty };
  expect(r.applyConfChange(leave)).toEqual(voters(1, 2));
  expect(r.applyConfChange({ id: 0n, type: ConfChangeType.ConfChangeAddNode, nodeId: 0n, context: empty })).toEqual(
    voters(1, 2),
  );
  expect(r.tracker.config).toBe(config);
});

test.each<[string, number, number, ConfState | undefined, boolean, number, number]>([
  ['at the commit index is old', 2, 1, voters(1, 2), false, 2, 3],
  ['whose entry is in the log moves the commit index', 3, 1, voters(1, 2), false, 3, 3],
  ['whose entry is another one replaces the log', 3, 2, voters(1, 2), true, 3, 3],
  ['ahead of the log replaces it', 9, 2, voters(1, 2), true, 9, 9],
  ['with this member as a learner is good', 9, 2, confStateWith({ voters: [2n], learners: [1n] }), true, 9, 9],
  [
    'with this member as a voter that goes is good',
    9,
    2,
    confStateWith({ voters: [2n], votersOutgoing: [1n] }),
    true,
    9,
    9,
  ],
  ['without this member is ignored', 9, 2, voters(2, 3), false, 2, 3],
  ['without members is ignored', 9, 2, undefined, false, 2, 3],
  ['with members that cannot be is ignored', 9, 2, confStateWith({ voters: [1n], learners: [1n] }), false, 2, 3],
])('a snapshot %s', (_, index, term, confState, taken, committed, lastIndex) => {
  const hardState = { term: 2, vote: 0n, commit: 2 };
  const r = new Raft(configOf(voters(1, 2, 3), { initial: { hardState, entries: entries(1, 1, 1, 1) } }));
  expect(r.restoreSnapshot({ data: empty, metadata: { index, term, confState } }, index, term)).toBe(taken);
  expect([r.log.committed, r.log.lastIndex, r.log.pendingSnapshot !== undefined]).toEqual([
    committed,
    lastIndex,
    taken,
  ]);
  expect(r.tracker.confState()).toEqual(taken ? confState : voters(1, 2, 3));
  // Until it is in place this member must not lead.
  expect(r.isPromotable).toBe(!taken);
});

test.each<[string, Partial<Message>, string]>([
  ['from a member', {}, 'ok'],
  ['to another one', { to: 2n }, 'dropped'],
  ['without a sender', { from: 0n }, 'dropped'],
  ['from itself', { from: 1n }, 'dropped'],
  ['without a term', { term: 0 }, 'dropped'],
  ['that makes no sense', { commit: -1 }, 'dropped'],
  ['from one that it does not know yet', { from: 9n }, 'ok'],
  ['for itself alone', { type: T.MsgHup }, 'local-message'],
  ['of no kind', { type: 99 }, 'dropped'],
  ['that answers, from one that it does not know', { type: T.MsgHeartbeatResp, from: 9n }, 'peer-not-found'],
])('a member is given a message %s', (_, over, result) => {
  expect(new OneMember(voters(1, 2), { initial: inTerm5 }).step(T.MsgHeartbeat, 2, over)).toBe(result);
});
