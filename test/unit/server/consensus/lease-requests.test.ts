// Tests routing lease renewals and TimeToLive requests, which only a confirmed leader may answer.
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import type { ApplyResult, ProposalCallback } from '../../../../src/api/proposal.ts';
import { errors, type Status } from '../../../../src/api/status.ts';
import { setFailpoints } from '../../../../src/base/failpoint.ts';
import { StateType } from '../../../../src/raft/machine.ts';
import type { LeaseInfo } from '../../../../src/server/consensus/facade.ts';
import { LeaderTracker } from '../../../../src/server/consensus/leader-tracker.ts';
import { LeaseRequestRouter, type LeaseRequestRouterOptions } from '../../../../src/server/consensus/lease-requests.ts';
import { FakeClock } from '../../../support/fake-clock.ts';

const applied: ApplyResult = { error: undefined, rev: 1, body: [], whenCompacted: undefined };
type Answer = (error: Status | undefined, value: unknown) => void;

const config = { heartbeatMs: 100, electionMs: 1000, fastLeaseKeepAlive: false };
let clock: FakeClock;
let leadership: LeaderTracker;
let lease: { id: bigint; ttl: number; remainingTtl: number; isCheckpointComing?: boolean } | undefined;
let ended: boolean;
let settled: (() => void)[];
let isPrimary: boolean;
let loop: { applied: number; lastTickMs: number };
let raft: { commit: number; term: number };
let quorum: ((error: Status | undefined) => void)[];
let proposed: { readonly request: unknown; readonly completion: ProposalCallback; readonly term: number }[];
/** The requests that were forwarded to the leader. */
let asked: { readonly lead: bigint; readonly answer: Answer }[];
let answers: unknown[];
let remaining: number | undefined;
/** The lease's keys, sorted. */
let keys: Buffer[];
let requests: LeaseRequestRouter;

afterEach(() => setFailpoints(undefined));

beforeEach(() => {
  config.fastLeaseKeepAlive = false;
  clock = new FakeClock();
  leadership = new LeaderTracker(clock, 1000);
  leadership.update({ lead: 1n, state: StateType.Leader });
  lease = { id: 7n, ttl: 60, remainingTtl: 0 };
  [ended, isPrimary, remaining] = [false, true, 33];
  loop = { applied: 10, lastTickMs: 0 };
  raft = { commit: 10, term: 4 };
  [settled, quorum, proposed, asked, answers] = [[], [], [], [], []];
  keys = [Buffer.from('k')];
  const ask = (lead: bigint, ...rest: unknown[]): void => void asked.push({ lead, answer: rest.at(-1) as Answer });
  requests = new LeaseRequestRouter({
    config,
    memberId: 1n,
    clock,
    raft,
    lessor: {
      get isPrimary() {
        return isPrimary;
      },
      isEnded: () => ended,
      whenRevokedOrDemoted: (_id: bigint, fn: () => void) => settled.push(fn),
      lookup: (id: bigint) => (id === lease?.id ? lease : undefined),
      renew: (id: bigint) => (id === lease?.id ? lease.ttl : undefined),
      remaining: () => remaining,
    },
    proposals: {
      propose: (request: unknown, _auth: undefined, completion: ProposalCallback, term: number) =>
        proposed.push({ request, completion, term }),
    },
    reads: { read: (done: (error: Status | undefined) => void) => quorum.push(done) },
    leadership,
    transport: { renewLease: ask, leaseTimeToLive: ask },
    timeoutMs: 7000,
    loop: () => loop,
    backend: () => ({
      leaseKeys: (_id: bigint, max: number, from: Uint8Array) =>
        keys.filter((key) => Buffer.compare(key, from) >= 0).slice(0, max),
    }),
  } as unknown as LeaseRequestRouterOptions);
});

const renew = (id = 7n): void => requests.renew(id, (error, ttl) => answers.push(error ?? ttl));
const timeToLive = (id: bigint, withKeys: boolean): void =>
  requests.timeToLive(id, withKeys, (error: Status | undefined, info: LeaseInfo | undefined) =>
    answers.push(error ?? info),
  );
const runFor = (ms: number): void => {
  const end = clock.now + ms;
  while (clock.step(end - clock.now));
  clock.now = end;
};

describe('LeaseRequestRouter on the leader', () => {
  it('lists the keys of a large lease in time slices and aborts on stop', () => {
    keys = Array.from({ length: 1000 }, (_, i) => Buffer.from(String(i).padStart(4, '0')));
    const { mono } = clock;
    // Each clock read advances the time by 1 ms.
    clock.mono = () => ++clock.now;
    for (let i = 0; i < 2; i++) timeToLive(7n, true);
    clock.step(0);
    expect(answers).toEqual([]);
    while (answers.length === 0 && clock.step(0));
    expect(answers).toEqual([{ ttl: 33, grantedTtl: 60, keys }]);
    requests.stop();
    while (clock.step(0));
    expect(answers[1]).toBe(errors.stopped);
    clock.mono = mono;
  });

  it('answers renewals and TimeToLive requests immediately', () => {
    renew();
    renew(8n);
    timeToLive(7n, true);
    timeToLive(7n, false);
    timeToLive(8n, true);
    expect(answers).toEqual([
      60,
      errors.leaseNotFound,
      { ttl: 33, grantedTtl: 60, keys: [Buffer.from('k')] },
      { ttl: 33, grantedTtl: 60, keys: [] },
      { ttl: -1, grantedTtl: 0, keys: [] },
    ]);
    expect([requests.renewals, proposed]).toEqual([1, []]);
    requests.renew(8n, (_, ttl) => answers.push(ttl));
    remaining = undefined;
    timeToLive(7n, false);
    expect(answers.slice(5)).toEqual([0, { ttl: 0, grantedTtl: 60, keys: [] }]);
  });

  it('pauses at a failpoint before renewing an existing lease', () => {
    const held: [string, () => void][] = [];
    setFailpoints({ hit: () => undefined, pass: (name, next) => held.push([name, () => next(undefined)]) });
    renew(8n);
    expect([answers, held]).toEqual([[errors.leaseNotFound], []]);
    renew();
    renew();
    expect(held.map(([name]) => name)).toEqual(['beforeCheckpointInLeaseRenew', 'beforeCheckpointInLeaseRenew']);
    held[0]?.[1]();
    // The lease is revoked while the second renewal is paused.
    lease = undefined;
    held[1]?.[1]();
    expect(answers).toEqual([errors.leaseNotFound, 60, errors.leaseNotFound]);
  });

  it('requires quorum confirmation while its leadership is in doubt', () => {
    requests.doubt();
    renew();
    expect([quorum.length, answers]).toEqual([1, []]);
    quorum.shift()?.(errors.timeout);
    renew();
    expect(quorum).toHaveLength(1);
    quorum.shift()?.(undefined);
    // Leadership is now confirmed, so the next renewal needs no quorum check.
    renew();
    expect([answers, quorum]).toEqual([[errors.timeout, 60, 60], []]);
    requests.doubt();
    timeToLive(7n, false);
    quorum.shift()?.(errors.timeout);
    expect(answers.at(-1)).toBe(errors.timeout);
  });

  it('requires quorum confirmation if raft has not ticked for three heartbeats', () => {
    clock.now = 299;
    renew();
    clock.now = 300;
    renew();
    expect([answers, quorum.length]).toEqual([[60], 1]);
  });

  it('waits for the disk only to renew an unknown lease, with FastLeaseKeepAlive', () => {
    config.fastLeaseKeepAlive = true;
    raft.commit = 12;
    renew(8n);
    renew();
    expect(answers).toEqual([60]);
    lease = { id: 8n, ttl: 5, remainingTtl: 0 };
    requests.appliedTo(12);
    expect(answers).toEqual([60, 5]);
  });

  it('applies committed entries before renewing, or times out, without FastLeaseKeepAlive', () => {
    raft.commit = 12;
    renew();
    requests.appliedTo(11);
    expect(answers).toEqual([]);
    requests.appliedTo(12);
    expect(answers).toEqual([60]);
    // The request's timeout timer has been cancelled.
    expect(clock.step()).toBe(false);
    clock.now = 2000;
    requests.appliedTo(13);
    expect(answers).toEqual([60]);
    loop.lastTickMs = clock.now;
    renew();
    runFor(6999);
    expect(answers).toEqual([60]);
    runFor(1);
    expect(answers).toEqual([60, errors.timeoutWaitAppliedIndex]);
    requests.appliedTo(12);
    expect(answers).toHaveLength(2);
  });

  it('delays the renewal of an expired lease until it is revoked', () => {
    ended = true;
    renew();
    expect(answers).toEqual([]);
    [ended, lease] = [false, undefined];
    settled.shift()?.();
    expect(answers).toEqual([errors.leaseNotFound]);
  });

  it.each([
    ['clears an applied checkpoint before renewing', { remainingTtl: 1 }],
    ['clears a pending checkpoint before renewing', { remainingTtl: 0, isCheckpointComing: true }],
  ])('%s', (_, told) => {
    lease = { id: 7n, ttl: 60, ...told };
    renew();
    expect([answers, proposed]).toMatchObject([
      [],
      [{ request: { leaseCheckpoint: { checkpoints: [{ ID: 7n, remainingTTL: 0 }] } }, term: 4 }],
    ]);
    proposed.shift()?.completion.complete(undefined, applied);
    expect(answers).toEqual([60]);
    for (const failed of [errors.timeout, undefined]) {
      renew();
      proposed.shift()?.completion.complete(failed, { ...applied, error: errors.leaseNotFound });
    }
    expect(answers).toEqual([60, errors.timeout, errors.leaseNotFound]);
    expect(requests.renewals).toBe(1);
  });

  it('retries if the lessor is not yet primary or leadership is lost', () => {
    isPrimary = false;
    renew();
    expect(answers).toEqual([]);
    isPrimary = true;
    runFor(49);
    expect(answers).toEqual([]);
    runFor(1);
    expect(answers).toEqual([60]);
    raft.commit = 12;
    renew();
    leadership.update({ lead: 2n, state: StateType.Follower });
    requests.appliedTo(12);
    runFor(50);
    expect(asked.map((a) => a.lead)).toEqual([2n]);
  });
});

describe('LeaseRequestRouter on a follower', () => {
  beforeEach(() => leadership.update({ lead: 2n, state: StateType.Follower }));

  it('forwards requests to the leader and retries after a timeout', () => {
    renew();
    timeToLive(7n, true);
    expect(asked.map((a) => a.lead)).toEqual([2n, 2n]);
    asked.shift()?.answer(errors.timeout, 0);
    asked.shift()?.answer(undefined, 'info');
    expect(answers).toEqual(['info']);
    runFor(50);
    asked.shift()?.answer(undefined, 60);
    renew();
    asked.shift()?.answer(errors.leaseNotFound, 0);
    expect(answers).toEqual(['info', 60, errors.leaseNotFound]);
  });

  it('stops retrying at the request timeout', () => {
    renew();
    while (answers.length === 0) {
      asked.shift()?.answer(errors.notLeader, 0);
      runFor(50);
    }
    expect([answers, clock.now]).toEqual([[errors.timeout], 7000]);
    renew();
    runFor(6949);
    asked.shift()?.answer(errors.notLeader, 0);
    runFor(50);
    // The request is retried, since 1 ms of its timeout is left.
    expect(asked).toHaveLength(1);
  });

  it('answers locally if it becomes leader while waiting', () => {
    leadership.update({ lead: 0n, state: StateType.Candidate });
    renew();
    leadership.update({ lead: 1n, state: StateType.Leader });
    runFor(0);
    expect([answers, asked]).toEqual([[60], []]);
  });

  it('waits one election timeout for a leader', () => {
    leadership.update({ lead: 0n, state: StateType.Follower });
    renew();
    runFor(999);
    expect(answers).toEqual([]);
    runFor(1);
    expect(answers).toEqual([errors.noLeader]);
  });
});

it('LeaseRequestRouter fails pending and new requests after stop', () => {
  raft.commit = 12;
  renew();
  requests.stop();
  renew();
  expect(answers).toEqual([errors.stopped, errors.stopped]);
});

it('LeaseRequestRouter returns "stopped", not "no leader", if stopped while awaiting a leader', () => {
  leadership.update({ lead: 0n, state: StateType.Follower });
  renew();
  timeToLive(7n, false);
  requests.stop();
  leadership.stop();
  expect(answers).toEqual([errors.stopped, errors.stopped]);
});

it('LeaseRequestRouter does not wait for a leader beyond the request timeout', () => {
  leadership.update({ lead: 2n, state: StateType.Follower });
  renew();
  runFor(6500);
  leadership.update({ lead: 0n, state: StateType.Follower });
  asked.shift()?.answer(errors.noLeader, 0);
  // The retry starts after 50 ms, with 450 ms of the timeout left.
  runFor(499);
  expect(answers).toEqual([]);
  runFor(1);
  expect([answers, clock.now]).toEqual([[errors.noLeader], 7000]);
});

it('LeaseRequestRouter forwards a renewal that awaited a revoke to the new leader', () => {
  ended = true;
  renew();
  leadership.update({ lead: 2n, state: StateType.Follower });
  settled.shift()?.();
  asked.shift()?.answer(undefined, 44);
  expect([answers, requests.renewals]).toEqual([[44], 0]);
});
