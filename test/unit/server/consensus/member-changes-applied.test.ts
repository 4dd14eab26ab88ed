// Tests a membership change from proposal to result, including its effects on the store, raft and the transport.
import { beforeEach, describe, expect, it } from 'vitest';
import { ConfChangeCodec } from '../../../../src/api/gen/raftpb.ts';
import type { ProposalCallback } from '../../../../src/api/proposal.ts';
import { errors, type Status } from '../../../../src/api/status.ts';
import { silentLog } from '../../../../src/base/log.ts';
import { StateType } from '../../../../src/raft/machine.ts';
import { type ConfChange, ConfChangeType, type Entry } from '../../../../src/raft/types.ts';
import type { MemberChangeCallback } from '../../../../src/server/consensus/facade.ts';
import { LeaderTracker } from '../../../../src/server/consensus/leader-tracker.ts';
import { MembershipChanger, type MembershipChangerOptions } from '../../../../src/server/consensus/member-changes.ts';
import { ClusterMembership } from '../../../../src/server/membership/cluster.ts';
import { computeMemberId } from '../../../../src/server/membership/ids.ts';
import {
  decodeMemberContext,
  encodeMemberContext,
  type ClusterMember,
} from '../../../../src/server/membership/member-json.ts';
import { ModelBackend } from '../mvcc/model-backend.ts';
import { FakeClock } from '../../../support/fake-clock.ts';

const T = ConfChangeType;
const timeoutMs = 7000;
const urls = (id: bigint): string[] => [`http://m${id}:2380`];
const member = (id: bigint, more: Partial<ClusterMember> = {}): ClusterMember => ({
  id,
  peerUrls: urls(id),
  isLearner: false,
  name: `m${id}`,
  clientUrls: [],
  ...more,
});

let clock: FakeClock;
let cluster: ClusterMembership;
let leadership: LeaderTracker;
let raft: { state: StateType; progress: Map<bigint, { match: number }> };
/** The calls to raft, the store and the transport, in order. */
let calls: string[];
let proposed: ConfChange[];
let waiting: Map<number, ProposalCallback>;
let active: Map<bigint, number>;
let answers: unknown[];
/** The requests that were forwarded to the leader. */
let asked: { readonly lead: bigint; readonly id: bigint; readonly done: MemberChangeCallback }[];
let config: { strictReconfigCheck: boolean; maxLearners: number };
/** The voters that raft reports after a change. */
let voters: bigint[];
let changes: MembershipChanger;

/** The member under test has ID 1, and leads a cluster of two voters and a learner. */
beforeEach(() => {
  clock = new FakeClock({ wallOffsetMs: 0 });
  clock.now = 62_000;
  cluster = new ClusterMembership(new ModelBackend(), 9n);
  for (const m of [member(1n), member(2n), member(3n, { isLearner: true })]) cluster.add(m);
  leadership = new LeaderTracker(clock, 1000);
  leadership.update({ lead: 1n, state: StateType.Leader });
  raft = { state: StateType.Leader, progress: new Map([1n, 2n, 3n].map((id) => [id, { match: 100 }])) };
  [calls, proposed, waiting, answers, asked] = [[], [], new Map(), [], []];
  active = new Map([2n, 3n].map((id) => [id, 0]));
  config = { strictReconfigCheck: true, maxLearners: 1 };
  voters = [2n, 3n];
  let low = 0;
  changes = new MembershipChanger({
    config,
    memberId: 1n,
    raft: {
      get state() {
        return raft.state;
      },
      status: () => ({ progress: raft.progress }),
      proposeConfChange: (change: ConfChange) => (proposed.push(change), 'ok'),
      applyConfChange: (change: ConfChange) => (
        calls.push(`raft ${change.type} ${change.nodeId}`),
        { voters, toString: () => 'configuration' }
      ),
      transferLeader: (to: bigint) => calls.push(`transfer ${to}`),
    },
    cluster,
    transport: {
      activeSince: (id: bigint) => active.get(id),
      addPeer: (id: bigint, to: string[]) => calls.push(`add ${id} ${to.join()}`),
      removePeer: (id: bigint) => calls.push(`remove ${id}`),
      updatePeer: (id: bigint, to: string[]) => calls.push(`update ${id} ${to.join()}`),
      promoteMember: (lead: bigint, id: bigint, done: MemberChangeCallback) => asked.push({ lead, id, done }),
    },
    proposals: {
      wait: (number: number, completion: ProposalCallback) => waiting.set(number, completion),
      has: (id: bigint) => waiting.has(Number(id)),
      claim: (id: bigint) => {
        const completion = waiting.get(Number(id));
        waiting.delete(Number(id));
        return completion;
      },
    },
    ids: { nextLow: () => ++low, id: (number: number) => BigInt(number) },
    leadership,
    clock,
    log: silentLog,
    timeoutMs,
    backend: () => ({ setConfState: (state: unknown) => calls.push(`store ${String(state)}`) }),
    wake: () => calls.push('wake'),
    onRemoved: (mayBeNeeded: boolean) => calls.push(`gone, may be needed: ${mayBeNeeded}`),
  } as unknown as MembershipChangerOptions);
});

const runFor = (ms: number): void => {
  const end = clock.now + ms;
  while (clock.step(end - clock.now));
  clock.now = end;
};
const done: MemberChangeCallback = (error, result) => answers.push(error ?? result);
const entry = (change: Partial<ConfChange>): Entry => ({
  Type: 1,
  Term: 4,
  Index: 6,
  Data: ConfChangeCodec.encode({
    id: 0n,
    type: T.ConfChangeAddNode,
    nodeId: 0n,
    context: new Uint8Array(0),
    ...change,
  }),
});
const context = (of: ClusterMember, isPromote = false): Uint8Array => encodeMemberContext({ member: of, isPromote });
/** Returns the last proposed ConfChange, with its context decoded. */
const lastProposed = (): unknown => {
  const { type, nodeId, context: bytes } = proposed.at(-1) as ConfChange;
  return { type, nodeId, ...(bytes.length === 0 ? {} : decodeMemberContext(bytes)) };
};

describe('MembershipChanger: proposals', () => {
  it.each([
    ['a voter', false, T.ConfChangeAddNode],
    ['a learner', true, T.ConfChangeAddLearnerNode],
  ])('derives the ID of %s from its peer URLs and the current time', (_, isLearner, type) => {
    const peerUrls = ['http://new:2', 'http://new:1'];
    changes.add(peerUrls, isLearner, done);
    const id = computeMemberId({ peerUrls, clusterToken: '', addedAtSeconds: 62 });
    const added = member(id, { peerUrls: ['http://new:1', 'http://new:2'], isLearner, name: '' });
    expect(lastProposed()).toEqual({ type, nodeId: id, member: added, isPromote: false });
  });

  it('puts the target member’s ID in remove, update and promote proposals', () => {
    config.strictReconfigCheck = false;
    changes.remove(2n, done);
    expect(lastProposed()).toEqual({ type: T.ConfChangeRemoveNode, nodeId: 2n });
    changes.update(2n, ['http://b:1', 'http://a:1'], done);
    const unnamed = { isLearner: false, name: '' };
    expect(lastProposed()).toEqual({
      type: T.ConfChangeUpdateNode,
      nodeId: 2n,
      member: member(2n, { ...unnamed, peerUrls: ['http://a:1', 'http://b:1'] }),
      isPromote: false,
    });
    changes.promote(3n, done);
    expect(lastProposed()).toEqual({
      type: T.ConfChangeAddNode,
      nodeId: 3n,
      member: member(3n, { ...unnamed, peerUrls: [] }),
      isPromote: true,
    });
    expect(proposed.map((change) => change.id)).toEqual([1n, 2n, 3n]);
  });

  it('waits for a leader and does not propose a change that has timed out', () => {
    leadership.update({ lead: 0n, state: StateType.Follower });
    changes.remove(3n, done);
    changes.remove(3n, done);
    waiting.delete(1);
    expect(proposed).toEqual([]);
    leadership.update({ lead: 2n, state: StateType.Follower });
    expect(proposed.map((change) => change.id)).toEqual([2n]);
    leadership.update({ lead: 0n, state: StateType.Follower });
    changes.remove(3n, done);
    runFor(timeoutMs);
    expect(proposed).toHaveLength(1);
  });
});

describe('applying a ConfChange', () => {
  const late = member(4n, { name: '' });
  it.each<[string, Partial<ConfChange>, string[]]>([
    [
      'that adds a voter connects to it',
      { nodeId: 4n, context: context(late) },
      ['raft 0 4', 'store configuration', 'add 4 http://m4:2380'],
    ],
    [
      'that promotes a learner keeps its connection',
      { nodeId: 3n, context: context(member(3n), true) },
      ['raft 0 3', 'store configuration'],
    ],
    [
      'that removes a peer closes its connection',
      { type: T.ConfChangeRemoveNode, nodeId: 2n },
      ['raft 1 2', 'store configuration', 'remove 2'],
    ],
    [
      'that removes this member reports the removal',
      { type: T.ConfChangeRemoveNode, nodeId: 1n },
      ['raft 1 1', 'store configuration', 'gone, may be needed: true'],
    ],
    [
      'that updates a peer’s URLs updates its connection',
      { type: T.ConfChangeUpdateNode, nodeId: 2n, context: context(member(2n, { peerUrls: ['http://b:1'] })) },
      ['raft 2 2', 'store configuration', 'update 2 http://b:1'],
    ],
    [
      'that updates this member’s URLs opens no connection',
      { type: T.ConfChangeUpdateNode, nodeId: 1n, context: context(member(1n, { peerUrls: ['http://b:1'] })) },
      ['raft 2 1', 'store configuration'],
    ],
    [
      'that adds this member opens no connection',
      { nodeId: 1n, context: context(member(1n)) },
      ['raft 0 1', 'store configuration'],
    ],
    ['that is invalid passes a no-op change to raft', { type: T.ConfChangeRemoveNode, nodeId: 8n }, ['raft 1 0']],
  ])('%s', (what, change, expected) => {
    if (what.startsWith('that adds this member')) cluster = Object.assign(cluster, { validate: () => undefined });
    changes.apply(entry(change));
    expect(calls).toEqual(expected);
  });

  it.each<[string, boolean, boolean, bigint[]]>([
    ['was the leader', true, true, [2n, 4n]],
    ['was one of two voters', true, false, [2n]],
    ['was one of three voters', false, false, [2n, 4n]],
  ])(
    'that removes this member, which %s, reports whether its vote is still needed (%s)',
    (_, mayBeNeeded, leads, left) => {
      voters = left;
      if (!leads) raft.state = StateType.Follower;
      changes.apply(entry({ type: T.ConfChangeRemoveNode, nodeId: 1n }));
      expect(calls.at(-1)).toBe(`gone, may be needed: ${mayBeNeeded}`);
    },
  );

  it('that removes this member as a learner reports that its vote is not needed', () => {
    raft.state = StateType.Follower;
    voters = [2n];
    cluster.add(member(1n, { isLearner: true }));
    changes.apply(entry({ type: T.ConfChangeRemoveNode, nodeId: 1n }));
    expect(calls.at(-1)).toBe('gone, may be needed: false');
  });

  it('marks a removal as durable only in the completion callback', () => {
    const tell = changes.apply(entry({ type: T.ConfChangeRemoveNode, nodeId: 2n }));
    expect([cluster.isRemoved(2n), cluster.isDurablyRemoved(2n)]).toEqual([true, false]);
    tell();
    expect(cluster.isDurablyRemoved(2n)).toBe(true);
  });

  it('updates the member list and returns it to the proposer on completion', () => {
    const tell = (change: Partial<ConfChange>): unknown => {
      const id = BigInt(Math.max(0, ...waiting.keys()));
      const answer = changes.apply(entry({ ...change, id }));
      expect(answers).toEqual([]);
      answer();
      return answers.shift();
    };
    config.strictReconfigCheck = false;
    changes.update(2n, ['http://b:1'], done);
    const updated = member(2n, { peerUrls: ['http://b:1'] });
    expect(tell({ type: T.ConfChangeUpdateNode, nodeId: 2n, context: context(updated) })).toEqual({
      member: updated,
      members: [member(1n), updated, member(3n, { isLearner: true })],
    });
    changes.promote(3n, done);
    expect(tell({ nodeId: 3n, context: context(member(3n), true) })).toMatchObject({ member: member(3n) });
    changes.remove(2n, done);
    expect(tell({ type: T.ConfChangeRemoveNode, nodeId: 2n })).toEqual({
      member: undefined,
      members: [member(1n), member(3n)],
    });
    changes.remove(2n, done);
    expect(tell({ type: T.ConfChangeRemoveNode, nodeId: 2n })).toBe(errors.memberNotFound);
    // A change that another member proposed is applied, but has no local caller to answer.
    expect([tell({ nodeId: 4n, context: context(late) }), cluster.member(4n)]).toEqual([undefined, late]);
  });

  it('rejects a learner beyond maxLearners', () => {
    const another = member(4n, { isLearner: true });
    const add = { type: T.ConfChangeAddLearnerNode, nodeId: 4n, context: context(another) };
    changes.apply(entry(add));
    expect(cluster.member(4n)).toBeUndefined();
    config.maxLearners = 2;
    changes.apply(entry(add));
    expect(cluster.member(4n)).toEqual(another);
  });

  it.each<[string, ConfChangeType, bigint, boolean]>([
    ['adds a voter to raft if the store has it', T.ConfChangeAddNode, 2n, true],
    ['skips a promotion if the member is still a learner', T.ConfChangeAddNode, 3n, false],
    ['skips a voter that the store lacks', T.ConfChangeAddNode, 8n, false],
    ['adds a learner to raft if the store has it', T.ConfChangeAddLearnerNode, 3n, true],
    ['skips a learner that the store lacks', T.ConfChangeAddLearnerNode, 8n, false],
    ['removes a member from raft if the store lacks it', T.ConfChangeRemoveNode, 8n, true],
    ['skips a removal if the store still has the member', T.ConfChangeRemoveNode, 2n, false],
    ['passes a member update to raft', T.ConfChangeUpdateNode, 2n, true],
  ])('already contained in a received snapshot %s', (_, type, nodeId, took) => {
    changes.applyToRaft(entry({ type, nodeId }));
    expect(calls).toEqual([`raft ${type} ${took ? nodeId : 0n}`]);
  });
});

describe('learner promotion', () => {
  it('is routed to the leader, waiting for one until the request timeout', () => {
    leadership.update({ lead: 2n, state: StateType.Follower });
    changes.promote(3n, done);
    expect(asked).toMatchObject([{ lead: 2n, id: 3n }]);
    asked.shift()?.done(errors.learnerNotReady, undefined);
    leadership.update({ lead: 0n, state: StateType.Follower });
    changes.promote(3n, done);
    leadership.update({ lead: 1n, state: StateType.Leader });
    expect([asked.length, proposed.length]).toEqual([0, 1]);
    leadership.update({ lead: 0n, state: StateType.Follower });
    changes.promote(3n, done);
    runFor(timeoutMs - 1);
    expect(answers).toEqual([errors.learnerNotReady]);
    runFor(1);
    expect(answers).toEqual([errors.learnerNotReady, errors.timeout]);
    expect([asked.length, proposed.length]).toEqual([0, 1]);
  });

  it('counts successes, and failures by reason', () => {
    for (const error of [errors.learnerNotReady, errors.learnerNotReady, undefined, errors.memberNotFound, undefined]) {
      leadership.update({ lead: 2n, state: StateType.Follower });
      changes.promote(3n, done);
      asked.shift()?.done(error, undefined);
    }
    expect(changes.promoted).toBe(2);
    expect([...changes.promoteFailures]).toEqual([
      [errors.learnerNotReady.message, 2],
      [errors.memberNotFound.message, 1],
    ]);
  });

  it.each<[string, () => void, Status | undefined]>([
    ['is proposed if the learner has 90 percent of the log', () => raft.progress.set(3n, { match: 90 }), undefined],
    [
      'is rejected if the learner has under 90 percent of the log',
      () => raft.progress.set(3n, { match: 89 }),
      errors.learnerNotReady,
    ],
    ['is proposed if raft has no progress for the learner', () => raft.progress.delete(3n), undefined],
    ['is proposed if raft has no progress for the leader', () => raft.progress.delete(1n), undefined],
    ['is rejected after leadership is lost', () => (raft.state = StateType.Follower), errors.notLeader],
    [
      'with too few started members is refused',
      () => [4n, 5n, 6n].forEach(unstarted),
      errors.memberNotEnoughStartedUnknown,
    ],
    [
      'with too few started members is proposed if strictReconfigCheck is off',
      () => ((config.strictReconfigCheck = false), [4n, 5n, 6n].forEach(unstarted)),
      undefined,
    ],
  ])('%s', (_, before, refused) => {
    before();
    changes.promote(3n, done);
    expect([answers, proposed.length]).toEqual(refused === undefined ? [[], 1] : [[refused], 0]);
  });
  const unstarted = (id: bigint): void => cluster.add(member(id, { name: '' }));
});

describe('MembershipChanger.moveLeader', () => {
  it('succeeds once the transferee is the leader', () => {
    changes.moveLeader(2n, (error) => answers.push(error));
    expect([calls, answers]).toEqual([['transfer 2', 'wake'], []]);
    leadership.update({ lead: 2n, state: StateType.Follower });
    runFor(50);
    expect(answers).toEqual([undefined]);
    expect(clock.step()).toBe(false);
  });

  it('fails after the request timeout', () => {
    changes.moveLeader(2n, (error) => answers.push(error));
    runFor(timeoutMs - 1);
    expect(answers).toEqual([]);
    runFor(1);
    expect(answers).toEqual([errors.timeoutLeaderTransfer]);
    expect(clock.step()).toBe(false);
  });

  it.each([
    ['a learner', 3n],
    ['an unknown member', 8n],
  ])('rejects %s as the transferee', (_, to) => {
    changes.moveLeader(to, (error) => answers.push(error));
    expect([answers, calls]).toEqual([[errors.badLeaderTransferee], []]);
  });
});

describe('the strict reconfiguration check', () => {
  it('allows learner changes but no new voter while members are unstarted or down', () => {
    cluster.add(member(4n, { name: '' }));
    active.set(4n, 0);
    changes.add(['http://new:1'], false, done);
    changes.add(['http://new:1'], true, done);
    expect(answers).toEqual([errors.memberNotEnoughStartedUnknown]);
    expect(proposed).toMatchObject([{ type: T.ConfChangeAddLearnerNode }]);
    active.delete(2n);
    changes.remove(3n, done);
    expect(proposed).toHaveLength(2);
    // One of the two voters is down, so adding a third would leave no quorum.
    cluster.remove(4n);
    changes.add(['http://new:1'], false, done);
    expect([answers.at(-1), proposed.length]).toEqual([errors.unhealthy, 2]);
  });
});

it('connectedToQuorumSince counts this member and voters connected since the given time', () => {
  const connected = (): boolean => changes.connectedToQuorumSince(60_000);
  expect(connected()).toBe(true);
  active.set(2n, 60_000);
  expect(connected()).toBe(true);
  active.set(2n, 60_001);
  expect(connected()).toBe(false);
  for (const id of [4n, 5n]) cluster.add(member(id));
  active.set(2n, 0);
  expect(connected()).toBe(false);
  active.set(5n, 0);
  expect(connected()).toBe(true);
});
