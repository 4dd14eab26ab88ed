// Tests ProposalTracker, including that a caller gets its result when the next leader commits its proposal.
import { beforeEach, describe, expect, it } from 'vitest';
import { InternalRaftRequest, PutRequest } from '../../../../src/api/gen/etcdserverpb.ts';
import { errors, type Status } from '../../../../src/api/status.ts';
import { utf8Bytes } from '../../../../src/base/bytes.ts';
import type { TraceSpan } from '../../../../src/base/trace.ts';
import { type RaftMachine, StateType, type StepResult } from '../../../../src/raft/machine.ts';
import type { ApplyResult } from '../../../../src/api/proposal.ts';
import {
  completionFromCallback,
  ProposalTracker,
  raftRequestFieldNumber,
} from '../../../../src/server/consensus/proposals.ts';
import type { RaftTraceSpans } from '../../../../src/server/consensus/raft-spans.ts';
import { RequestIdGenerator } from '../../../../src/server/consensus/request-id.ts';

const result: ApplyResult = { error: undefined, rev: 2, body: [], whenCompacted: undefined };
let now: number;
/** The time that requests are stamped with. */
let time: number;
let raft: { state: StateType; lead: bigint; term: number };
let log: Uint8Array[];
let answers: (Status | ApplyResult | undefined)[];
let proposals: ProposalTracker;
/** Decides whether the fake raft node accepts a proposal. One rejected proposal rejects its whole batch. */
let verdict: (data: Uint8Array) => StepResult;
let wakes: number;
/** The recorded tracing calls, each as `proposed N` or `dropped N`, where N is the entry's size in bytes. */
let spans: string[];

beforeEach(() => {
  [now, log, answers, wakes, spans] = [0, [], [], 0, []];
  verdict = () => 'ok';
  time = 0;
  raft = { state: StateType.Leader, lead: 1n, term: 2 };
  const take = (...data: Uint8Array[]): StepResult => {
    const refused = data.map(verdict).find((result) => result !== 'ok');
    if (refused === undefined) log.push(...data);
    return refused ?? 'ok';
  };
  proposals = new ProposalTracker({
    raft: Object.assign(raft, {
      propose: take,
      proposeBatch: (data: Uint8Array[]) => take(...data),
    }) as unknown as RaftMachine,
    ids: new RequestIdGenerator(1n, 0),
    maxRequestBytes: 1 << 20,
    timeoutMs: 7000,
    mono: () => now,
    time: () => time,
    wake: () => wakes++,
    spans: {
      proposed: (data: Uint8Array) => spans.push(`proposed ${data.length}`),
      dropped: (data: Uint8Array) => spans.push(`dropped ${data.length}`),
    } as unknown as RaftTraceSpans,
    timeoutStatus: () => errors.timeout,
  });
});

function propose(key: string, onlyInTerm = 0): void {
  const done = completionFromCallback((error, applied) => answers.push(error ?? applied));
  proposals.propose({ put: { key: utf8Bytes(key), value: utf8Bytes('v') } }, undefined, done, onlyInTerm);
  proposals.feed();
}
/** Applies a copy of the entry, as if it had arrived from another leader. */
function applyFromOther(data: Uint8Array): void {
  const copy = Uint8Array.from(data);
  expect(proposals.claimLed(copy)).toBeUndefined();
  proposals.claim(InternalRaftRequest.decode(copy).header?.ID ?? 0n)?.complete(undefined, result);
}

it('ProposalTracker on a leader matches its own entries without decoding their IDs', () => {
  propose('a');
  propose('b');
  for (const data of log) {
    const waiting = proposals.claimLed(data);
    expect(waiting).toBeDefined();
    if (waiting !== undefined) proposals.take(waiting)?.complete(undefined, result);
  }
  expect(answers).toEqual([result, result]);
  expect(proposals.pending).toBe(0);
});

it('ProposalTracker answers a proposal that the next leader commits, and times out a lost one', () => {
  propose('a');
  propose('b');
  raft.state = StateType.Follower;
  raft.lead = 2n;
  proposals.leadershipLost();
  applyFromOther(log[0] as Uint8Array);
  expect(answers).toEqual([result]);
  // The second proposal was lost in the leader change, and times out.
  now = 6999;
  proposals.expire();
  expect(answers.length).toBe(1);
  now = 7000;
  proposals.expire();
  expect(answers).toEqual([result, errors.timeout]);
  expect([proposals.pending, proposals.failed]).toEqual([0, 1]);
});

it('ProposalTracker queues proposals without a leader and never submits timed-out ones', () => {
  raft.lead = 0n;
  propose('a');
  now = 7000;
  proposals.expire();
  expect(answers).toEqual([errors.timeout]);
  now = 7001;
  propose('b');
  raft.lead = 2n;
  proposals.feed();
  expect(log.map((d) => String(InternalRaftRequest.decode(d).put?.key))).toEqual(['b']);
});

it('ProposalTracker rejects a term-bound proposal unless it is the leader in that term', () => {
  propose('a', 2);
  expect(log.length).toBe(1);
  propose('b', 1);
  raft.state = StateType.Follower;
  propose('c', 2);
  expect(log.length).toBe(1);
  expect(answers).toEqual([errors.notLeader, errors.notLeader]);
});

const keysOf = (entries: readonly Uint8Array[]): string[] =>
  entries.map((d) => String(InternalRaftRequest.decode(d).put?.key));
const gather = (key: string, valueBytes = 1): void =>
  proposals.propose(
    { put: { key: utf8Bytes(key), value: new Uint8Array(valueBytes) } },
    undefined,
    completionFromCallback((error, applied) => answers.push(error ?? applied)),
  );

describe('ProposalTracker.stop', () => {
  it('fails submitted, queued and later proposals, and submits nothing more', () => {
    propose('a');
    gather('b');
    proposals.wait(
      77,
      completionFromCallback((error) => answers.push(error)),
    );
    proposals.stop();
    expect(answers).toEqual([errors.stopped, errors.stopped, errors.stopped]);
    gather('c');
    proposals.wait(
      78,
      completionFromCallback((error) => answers.push(error)),
    );
    proposals.feed();
    expect([answers.length, proposals.pending, keysOf(log)]).toEqual([5, 0, ['a']]);
    expect(proposals.claimLed(log[0] as Uint8Array)).toBeUndefined();
  });
});

describe('ProposalTracker batching', () => {
  it('submits queued proposals to raft together and in order', () => {
    for (const key of ['a', 'b', 'c']) gather(key);
    expect([log.length, wakes, proposals.pending]).toEqual([0, 3, 3]);
    proposals.feed();
    proposals.feed();
    expect(keysOf(log)).toEqual(['a', 'b', 'c']);
  });

  it.each([
    ['succeeds', { state: StateType.Follower, lead: 2n, term: 3 }],
    ['is aborted', {}],
  ])('holds proposals during a leadership transfer, and submits them once when it %s', (_, after) => {
    Object.assign(raft, { isTransferring: true });
    verdict = () => 'dropped';
    for (const key of ['a', 'b']) propose(key);
    Object.assign(raft, { isTransferring: false }, after);
    verdict = () => 'ok';
    propose('c');
    proposals.feed();
    expect({ log: keysOf(log), answers }).toEqual({ log: ['a', 'b', 'c'], answers: [] });
  });

  it('retries proposals individually when raft rejects the batch', () => {
    verdict = (data) =>
      ({ b: 'dropped', c: 'log-lost' } as Readonly<Record<string, StepResult>>)[keysOf([data])[0] as string] ?? 'ok';
    for (const key of ['a', 'b', 'c', 'd']) gather(key);
    proposals.feed();
    expect(keysOf(log)).toEqual(['a', 'd']);
    expect(answers).toMatchObject([{ message: 'raft proposal dropped' }, { message: 'log-lost' }]);
    expect([proposals.pending, proposals.failed]).toEqual([2, 2]);
    expect(log.map((data) => proposals.claimLed(data)?.data)).toEqual(log);
  });

  it('rejects proposals that exceed the request size limit or the queue limit', () => {
    gather('a', 1 << 20);
    expect(answers).toEqual([errors.requestTooLarge]);
    raft.lead = 0n;
    // Up to 64 MiB of proposals are queued while there is no leader.
    for (let i = 0; i < 64; i++) gather('b', (1 << 20) - 100);
    expect(answers).toHaveLength(1);
    gather('c', 10_000);
    expect(answers).toEqual([errors.requestTooLarge, errors.tooManyRequestsUnknown]);
    raft.lead = 1n;
    proposals.feed();
    expect(log).toHaveLength(64);
    gather('d', 10_000);
    expect(answers).toHaveLength(2);
  });
});

it('ProposalTracker.proposeEncoded builds entries that decode to the original requests', () => {
  const user = { username: 'u', revision: 3 };
  // Small entries share a buffer, and must not overwrite each other.
  const sizes = Array.from({ length: 700 }, (_, i) => [0, 100, 127, 128, 4000, 5000, 20_000][i % 7] as number);
  for (const [i, size] of sizes.entries()) {
    time = 1_800_000_000 * (i % 2);
    const put = { key: utf8Bytes(`k${i}`), value: new Uint8Array(size).fill(i) };
    proposals.proposeEncoded(
      raftRequestFieldNumber.put,
      PutRequest.encode(put),
      i % 3 === 0 ? user : undefined,
      completionFromCallback(() => undefined),
    );
  }
  proposals.feed();
  expect(log).toHaveLength(sizes.length);
  const ids = new Set<bigint>();
  for (const [i, data] of log.entries()) {
    const { header, put } = InternalRaftRequest.decode(data);
    ids.add(header?.ID ?? 0n);
    expect(header?.time).toBe(1_800_000_000 * (i % 2));
    expect([header?.username, header?.authRevision]).toEqual(i % 3 === 0 ? ['u', 3] : ['', 0]);
    expect([String(put?.key), put?.value.length, put?.value.every((b) => b === (i & 255))]).toEqual([
      `k${i}`,
      sizes[i],
      true,
    ]);
  }
  expect(ids.size).toBe(sizes.length);
  expect(ids.has(0n)).toBe(false);
});

it('ProposalTracker.wait registers a request ID that can be completed or abandoned', () => {
  const ids = new RequestIdGenerator(1n, 0);
  for (const low of [5, 6])
    proposals.wait(
      low,
      completionFromCallback((error, applied) => answers.push(error ?? applied)),
    );
  expect([proposals.has(ids.id(5)), proposals.has(ids.id(7))]).toEqual([true, false]);
  proposals.abandon(5, errors.timeout);
  proposals.abandon(5, errors.timeout);
  proposals.claim(ids.id(6))?.complete(undefined, result);
  expect([answers, proposals.pending, proposals.has(ids.id(5)), proposals.has(ids.id(6))]).toEqual([
    [errors.timeout, result],
    0,
    false,
    false,
  ]);
});

it('ProposalTracker measures each timeout from the arrival of the proposal', () => {
  propose('a');
  now = 1000;
  propose('b');
  now = 1500;
  gather('c');
  proposals.wait(
    99,
    completionFromCallback((error) => answers.push(error)),
  );
  const answered = [6999, 7000, 7999, 8000, 8499, 8500].map((ms) => {
    now = ms;
    proposals.expire();
    return answers.length;
  });
  expect([answered, proposals.pending]).toEqual([[0, 1, 1, 2, 2, 4], 0]);
});

it('ProposalTracker accepts entries of exactly the size limit and queues up to 64 MiB', () => {
  const max = 1 << 20;
  gather('a', max - 100);
  proposals.feed();
  const overhead = (log[0]?.length ?? 0) - (max - 100);
  raft.lead = 0n;
  gather('b', max - overhead + 1);
  expect([answers, proposals.failed]).toEqual([[errors.requestTooLarge], 0]);
  for (let i = 0; i < 64; i++) gather('b', max - overhead);
  expect([answers.length, proposals.failed]).toEqual([1, 0]);
  gather('c');
  expect([answers[1], proposals.failed, proposals.pending]).toEqual([errors.tooManyRequestsUnknown, 1, 65]);
  raft.lead = 1n;
  proposals.feed();
  expect(log.slice(1).map((data) => data.length)).toEqual(Array.from({ length: 64 }, () => max));
});

it('ProposalTracker does not retry a single proposal that raft drops', () => {
  const verdicts: StepResult[] = ['dropped', 'ok'];
  verdict = () => verdicts.shift() ?? 'ok';
  propose('a');
  expect([answers.length, log.length, proposals.claimLed(new Uint8Array(0))]).toEqual([1, 0, undefined]);
});

it('ProposalTracker marks a decoded request as reusable only if it carries no user', () => {
  const message = { key: utf8Bytes('k') };
  const encoded = PutRequest.encode({ key: utf8Bytes('k') });
  const users = [undefined, { username: '', revision: 3 }, { username: 'u', revision: 3 }];
  for (const user of users) {
    const done = completionFromCallback((error) => answers.push(error));
    proposals.proposeEncoded(raftRequestFieldNumber.put, encoded, user, done, message);
  }
  proposals.feed();
  expect(log.map((data) => InternalRaftRequest.decode(data).header?.authRevision)).toEqual([0, 0, 3]);
  const known = log.map((data) => proposals.claimLed(data));
  expect(known.map((one) => [one?.field, one?.message])).toEqual([
    [raftRequestFieldNumber.put, message],
    [raftRequestFieldNumber.put, message],
    [0, message],
  ]);
});

it('ProposalTracker still recognizes a timed-out entry but releases its request', () => {
  proposals.proposeEncoded(
    raftRequestFieldNumber.put,
    PutRequest.encode({ key: utf8Bytes('k') }),
    undefined,
    completionFromCallback((error) => answers.push(error)),
    'message',
  );
  proposals.feed();
  now = 7000;
  proposals.expire();
  const known = proposals.claimLed(log[0] as Uint8Array);
  expect([answers, known?.message, known && proposals.take(known)]).toEqual([[errors.timeout], undefined, undefined]);
  expect(proposals.pending).toBe(0);
});

it('ProposalTracker reports proposed and dropped writes to their trace spans', () => {
  const span = {} as TraceSpan;
  for (const onlyInTerm of [0, 1]) {
    proposals.propose(
      { put: { key: utf8Bytes('k') } },
      undefined,
      { complete: (error) => answers.push(error), span },
      onlyInTerm,
    );
  }
  proposals.wait(99, { complete: (error) => answers.push(error), span });
  proposals.feed();
  const size = log[0]?.length;
  expect(spans).toEqual([`proposed ${size}`, `dropped ${size}`]);
  now = 7000;
  proposals.expire();
  expect([answers.length, spans.slice(2)]).toEqual([3, [`dropped ${size}`]]);
});

it('ProposalTracker excludes the header timestamp from the request size limit', () => {
  const max = 1 << 20;
  gather('a', max - 100);
  proposals.feed();
  const overhead = (log[0]?.length ?? 0) - (max - 100);
  time = 1_800_000_000;
  gather('b', max - overhead);
  gather('c', max - overhead + 1);
  proposals.feed();
  expect(answers).toEqual([errors.requestTooLarge]);
  expect(log.map((data) => InternalRaftRequest.decode(data).header?.time)).toEqual([0, time]);
});

it('ProposalTracker drops a cancelled proposal that waits for a leader', () => {
  raft.lead = 0n;
  proposals.propose({ put: {} }, undefined, { cancelled: true, complete: (error) => answers.push(error) });
  propose('kept');
  proposals.expire();
  raft.lead = 1n;
  proposals.feed();
  expect({ answers, entries: log.length }).toEqual({ answers: [errors.canceled], entries: 1 });
});
