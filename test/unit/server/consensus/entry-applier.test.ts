// Tests applying one committed entry: which caller gets the result, which entries are skipped, and a full store.
import { beforeEach, describe, expect, it, vi } from 'vitest';
import {
  DeleteRangeRequest,
  InternalRaftRequest,
  PutRequest,
  TxnRequest,
} from '../../../../src/api/gen/etcdserverpb.ts';
import type { ApplyResult, ProposalCallback } from '../../../../src/api/proposal.ts';
import { errors, type Status } from '../../../../src/api/status.ts';
import { type Log, type LogFields, silentLog } from '../../../../src/base/log.ts';
import { type RaftMachine, StateType } from '../../../../src/raft/machine.ts';
import type { Entry } from '../../../../src/raft/types.ts';
import { EntryApplier, type EntryApplierOptions } from '../../../../src/server/consensus/entry-applier.ts';
import { ProposalTracker, raftRequestFieldNumber } from '../../../../src/server/consensus/proposals.ts';
import type { RaftTraceSpans } from '../../../../src/server/consensus/raft-spans.ts';
import { RequestIdGenerator } from '../../../../src/server/consensus/request-id.ts';
import { mentioning } from '../../../support/error-reason.ts';

let now: number;
let log: Uint8Array[];
let raft: { state: StateType; lead: bigint; term: number };
let alarms: number;
let outcome: ApplyResult | undefined;
/** The applied requests: the key for a put, and the request type otherwise. */
let effects: string[];
let answers: (Status | ApplyResult | undefined)[];
let proposals: ProposalTracker;
let applier: EntryApplier;
let cluster: { version: string | undefined };
let mustWait: boolean;
/** The logged messages and their fields. */
let lines: (LogFields & { readonly message: string })[];
/** The measured apply times, as [key or request type, milliseconds]. */
let measured: [string, number][];
/** The applier calls `pace.isOver` during a long-running entry, to decide whether to yield to the event loop. */
let pace: { isOver(): boolean };

const done = (error?: Status): ApplyResult => ({ error, rev: 2, body: [], whenCompacted: undefined });
const completion: ProposalCallback = { complete: (error, result) => answers.push(error ?? result) };
const entryOf = (Data: Uint8Array): Entry => ({ Type: 0, Term: 2, Index: 5, Data });
/** Creates an entry that another member proposed. */
const foreign = (request: object): Entry =>
  entryOf(InternalRaftRequest.encode({ header: { ID: 2n << 48n, username: '', authRevision: 0 }, ...request }));
const keyOf = (request: InternalRaftRequest): string => {
  const key = request.put?.key;
  return key === undefined
    ? (Object.entries(request).find(([name, v]) => v !== undefined && !['header', 'ID'].includes(name))?.[0] ?? '')
    : Buffer.from(key).toString();
};

/** The timestamps of the applied requests. */
let times: (number | undefined)[];

beforeEach(() => {
  times = [];
  [now, log, alarms, effects, answers] = [0, [], 0, [], []];
  [lines, measured, cluster, mustWait] = [[], [], { version: undefined }, false];
  outcome = done();
  const note = (message: string, fields: LogFields = {}): number => lines.push({ message, ...fields });
  const logger = { ...silentLog, info: note, warn: note } as Log;
  raft = { state: StateType.Leader, lead: 1n, term: 2 };
  const take = (...data: Uint8Array[]): string => (log.push(...data), 'ok');
  proposals = new ProposalTracker({
    raft: Object.assign(raft, {
      propose: take,
      proposeBatch: (data: Uint8Array[]) => take(...data),
    }) as unknown as RaftMachine,
    ids: new RequestIdGenerator(1n, 0),
    maxRequestBytes: 1 << 20,
    timeoutMs: 7000,
    mono: () => now,
    time: () => 1_800_000_000 + now,
    wake: () => undefined,
    spans: {} as RaftTraceSpans,
    timeoutStatus: () => errors.timeout,
  });
  applier = new EntryApplier({
    config: { warningApplyMs: 100, quotaBackendBytes: 1000 },
    memberId: 1n,
    clusterId: 9n,
    clock: { mono: () => now },
    log: logger,
    alarms: { isRaised: () => alarms > 0 },
    cluster,
    applier: {
      begin: (request: InternalRaftRequest, given: typeof pace) => {
        pace = given;
        effects.push(keyOf(request));
        cluster.version = request.clusterVersionSet?.ver ?? cluster.version;
        return outcome;
      },
      goOn: () => outcome,
      get mustWait() {
        return mustWait;
      },
    },
    proposals,
    spans: {},
    onApplied: (request: InternalRaftRequest, _result: ApplyResult, ms: number) => {
      measured.push([keyOf(request), ms]);
      times.push(request.header?.time);
    },
  } as unknown as EntryApplierOptions);
});

const put = (key: string): void => {
  proposals.proposeEncoded(
    raftRequestFieldNumber.put,
    PutRequest.encode({ key: Buffer.from(key) }),
    undefined,
    completion,
  );
  proposals.feed();
};

describe('EntryApplier', () => {
  it('answers a local proposal after applying it, even if leadership was lost', () => {
    put('a');
    put('b');
    expect(applier.apply(entryOf(log[0] as Uint8Array), Infinity)).toBe(true);
    expect(answers).toEqual([]);
    expect([applier.answer(), applier.answer(), answers]).toEqual([true, false, [outcome]]);
    // The second entry arrives from the new leader, so it has the same bytes in a different buffer.
    proposals.leadershipLost();
    applier.apply(entryOf(Uint8Array.from(log[1] as Uint8Array)), Infinity);
    expect([applier.answer(), effects, answers.length, proposals.pending]).toEqual([true, ['a', 'b'], 2, 0]);
  });

  it('applies another member’s entry without answering any caller', () => {
    applier.apply(foreign({ put: { key: Buffer.from('x') } }), Infinity);
    expect([applier.answer(), effects, answers]).toEqual([false, ['x'], []]);
  });

  it('skips a read-only entry unless a local caller waits for it', () => {
    for (const request of [
      { range: { key: Buffer.from('k') } },
      { authUserGet: { name: 'u' } },
      { authRoleGet: { role: 'r' } },
    ])
      expect(applier.apply(foreign(request), Infinity)).toBe(true);
    expect(effects).toEqual([]);
    proposals.propose({ authUserGet: { name: 'u' } }, undefined, completion);
    proposals.feed();
    applier.apply(entryOf(log[0] as Uint8Array), Infinity);
    expect([applier.answer(), effects]).toEqual([true, ['authUserGet']]);
  });

  it('defers an entry while watchers exert backpressure', () => {
    put('a');
    const entry = entryOf(log[0] as Uint8Array);
    mustWait = true;
    expect([applier.apply(entry, 5), applier.answer(), effects]).toEqual([false, false, []]);
    mustWait = false;
    expect([applier.apply(entry, 5), applier.answer(), effects]).toEqual([true, true, ['a']]);
  });

  it('ignores watcher backpressure during shutdown', () => {
    put('a');
    const entry = entryOf(log[0] as Uint8Array);
    mustWait = true;
    expect([applier.apply(entry, 5), applier.apply(entry, Infinity), applier.answer(), effects]).toEqual([
      false,
      true,
      true,
      ['a'],
    ]);
  });

  it('starts an entry that spans several time slices once, and answers on completion', () => {
    put('long');
    const entry = entryOf(log[0] as Uint8Array);
    outcome = undefined;
    expect([applier.apply(entry, 5), applier.apply(entry, 5), answers]).toEqual([false, false, []]);
    outcome = done();
    expect([applier.apply(entry, 5), applier.answer(), effects]).toEqual([true, true, ['long']]);
    expect(answers).toEqual([outcome]);
    // The next entry must not inherit the long entry's state or result.
    applier.apply(foreign({ put: { key: Buffer.from('next') } }), 5);
    expect([applier.answer(), effects]).toEqual([false, ['long', 'next']]);
  });

  it('counts an entry as slow when it exceeds the warning duration', () => {
    applier.beginApplySlice(0);
    for (const ms of [100, 101, 50]) {
      now += ms;
      applier.apply(foreign({ put: { key: Buffer.from('x') } }), Infinity);
    }
    expect([applier.slow, applier.beganMs]).toEqual([1, 201]);
    expect(measured.map(([, ms]) => ms)).toEqual([100, 101, 50]);
    // The next entry is timed from the start of its time slice, not from the end of the previous entry.
    now = 1000;
    applier.beginApplySlice(990);
    applier.apply(foreign({ put: { key: Buffer.from('x') } }), Infinity);
    expect(measured.at(-1)).toEqual(['x', 10]);
  });

  it('gives a long entry a new deadline per time slice and measures its total duration', () => {
    outcome = undefined;
    applier.beginApplySlice(10);
    const entry = foreign({ put: { key: Buffer.from('long') } });
    applier.apply(entry, 15);
    for (const [untilMs, at, over] of [
      [15, 14, false],
      [15, 15, true],
      [25, 24, false],
      [25, 25, true],
    ] as const) {
      applier.apply(entry, untilMs);
      now = at;
      expect(pace.isOver()).toBe(over);
    }
    applier.beginApplySlice(20);
    outcome = done();
    applier.apply(entry, 30);
    expect(measured).toEqual([['long', 15]]);
  });

  it('releases a proposal’s data and message after applying it', () => {
    const claimed = vi.spyOn(proposals, 'claimLed');
    const message = { ...PutRequest.create(), key: Buffer.from('a') };
    proposals.proposeEncoded(raftRequestFieldNumber.put, PutRequest.encode(message), undefined, completion, message);
    proposals.feed();
    applier.apply(entryOf(log[0] as Uint8Array), Infinity);
    expect(claimed.mock.results[0]?.value).toMatchObject({ data: undefined, message: undefined });
  });

  it('applies each entry with the timestamp of its own proposal', () => {
    const put = { ...PutRequest.create(), key: Buffer.from('a') };
    for (const message of [put, put, undefined]) {
      now++;
      proposals.proposeEncoded(raftRequestFieldNumber.put, PutRequest.encode(put), undefined, completion, message);
    }
    proposals.feed();
    for (const data of log) applier.apply(entryOf(data), Infinity);
    expect(times).toEqual([1_800_000_001, 1_800_000_002, 1_800_000_003]);
  });

  it('does not decode a request that the service has already decoded', () => {
    const decode = vi.spyOn(InternalRaftRequest, 'decode');
    const put = { ...PutRequest.create(), key: Buffer.from('a') };
    const [txn, deleteRange] = [TxnRequest.create(), DeleteRangeRequest.create()];
    proposals.proposeEncoded(raftRequestFieldNumber.put, PutRequest.encode(put), undefined, completion, put);
    proposals.proposeEncoded(raftRequestFieldNumber.txn, TxnRequest.encode(txn), undefined, completion, txn);
    proposals.proposeEncoded(
      raftRequestFieldNumber.deleteRange,
      DeleteRangeRequest.encode(deleteRange),
      undefined,
      completion,
      deleteRange,
    );
    proposals.feed();
    for (const data of log) applier.apply(entryOf(data), Infinity);
    expect(decode).not.toHaveBeenCalled();
    expect(effects).toEqual(['a', 'txn', 'deleteRange']);
  });
});

describe('EntryApplier logging', () => {
  const apply = (request: object): (typeof lines)[number] | undefined => {
    lines = [];
    applier.apply(foreign(request), Infinity);
    expect(lines.length).toBeLessThan(2);
    return lines[0];
  };
  const put = { put: { key: Buffer.from('k') } };

  it('logs a slow entry with its response size, without reading an Authenticate response', () => {
    const slowly = (request: object): unknown => ((now += 101), apply(request));
    outcome = { ...done(), body: [new Uint8Array(3), new Uint8Array(4)] };
    expect(slowly(put)).toMatchObject({ message: 'apply request took too long', took: '101ms', response: 'size:7' });
    const body = { [Symbol.iterator]: () => expect.unreachable() } as unknown as Uint8Array[];
    outcome = { ...done(), body };
    expect(slowly({ authenticate: { name: 'u' } })).toMatchObject({ response: 'size:0' });
    outcome = { ...done(errors.compacted), body };
    expect(slowly(put)).toMatchObject({ response: '', error: errors.compacted.message });
  });

  it('logs a failed entry unless the error is a compacted revision', () => {
    expect(apply(put)).toBeUndefined();
    outcome = done(errors.leaseNotFound);
    expect(apply(put)).toMatchObject({ message: 'failed to apply request', error: errors.leaseNotFound.message });
    outcome = done(errors.compacted);
    expect(apply(put)).toBeUndefined();
  });

  it('logs changes of the cluster version', () => {
    const told = (ver: string): string[] => {
      lines = [];
      applier.apply(foreign({ clusterVersionSet: { ver } }), Infinity);
      return lines.map((line) => line.message);
    };
    const enabled = 'enabled capabilities for version';
    expect(apply(put)).toBeUndefined();
    expect(told('3.6.0')).toEqual(['set initial cluster version', enabled]);
    expect(told('3.6.0')).toEqual([]);
    expect(told('3.7.0')).toEqual(['updated cluster version', enabled]);
    expect(told('3.6.0')).toEqual([
      'updated cluster version',
      'Cluster version downgrade detected, forcing snapshot',
      enabled,
    ]);
  });
});

it('EntryApplier proposes a NOSPACE alarm on a no-space error unless one is active', () => {
  outcome = done(errors.noSpace);
  const alarmsProposed = (): number => {
    applier.apply(foreign({ put: { key: Buffer.from('x') } }), Infinity);
    proposals.feed();
    return log.length;
  };
  expect(alarmsProposed()).toBe(1);
  expect(InternalRaftRequest.decode(log[0] as Uint8Array).alarm).toEqual({ action: 1, memberID: 1n, alarm: 1 });
  alarms = 1;
  expect(alarmsProposed()).toBe(1);
  outcome = done(errors.leaseNotFound);
  alarms = 0;
  expect(alarmsProposed()).toBe(1);
});

describe('EntryApplier with v2 API requests', () => {
  const former = (method: string, path: string): Entry =>
    entryOf(
      Buffer.concat([
        Buffer.of(0x08, 7, 0x12, method.length),
        Buffer.from(method),
        Buffer.of(0x1a, path.length),
        Buffer.from(path),
        Buffer.of(0x28, 0),
      ]),
    );

  it.each(['/0/members/8e9e05c52164694d/attributes', '/0/members/1/attributes', '/0/version'])(
    'skips etcd 3.5’s internal PUT to %s',
    (path) => {
      expect(applier.apply(former('PUT', path), Infinity)).toBe(true);
      expect([effects, applier.answer()]).toEqual([[], false]);
    },
  );

  it.each(['QGET', 'SYNC'])('skips the v2 request %s, which writes nothing', (method) => {
    expect(applier.apply(former(method, ''), Infinity)).toBe(true);
    expect(effects).toEqual([]);
  });

  it.each([
    ['PUT', '/1/my/key'],
    ['PUT', ''],
    ['DELETE', '/0/version'],
    ['POST', '/1/queue'],
    ['PUT', '/x/0/members/1a/attributes'],
    ['PUT', '/0/members/1a/attributes/more'],
    ['PUT', '/0/members/11112222333344445/attributes'],
    ['PUT', '/0/versions'],
  ])('throws an error that names the unsupported request %s %s', (method, path) => {
    expect(() => applier.apply(former(method, path), Infinity)).toThrow(
      expect.objectContaining({ code: 'former-request', message: mentioning(`${method} "${path}"`) }),
    );
    expect(effects).toEqual([]);
  });

  it('throws on a corrupt v2 request', () => {
    expect(() => applier.apply(entryOf(Buffer.of(0x08, 7, 0x12, 9, 0x50)), Infinity)).toThrow('v2 API');
  });
});
