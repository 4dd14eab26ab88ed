// Tests executing a txn's operations: their responses, the checks before any write, and the visibility of earlier
// operations.
import { beforeEach, describe, expect, it, vi } from 'vitest';
import { TxnRequest, TxnResponse, type RequestOp } from '../../../../src/api/gen/etcdserverpb.ts';
import type { MessageInit } from '../../../../src/api/proto-io.ts';
import { errors, type Status } from '../../../../src/api/status.ts';
import { bytesToLatin1, utf8Bytes } from '../../../../src/base/bytes.ts';
import { silentLog } from '../../../../src/base/log.ts';
import { runStepsToCompletion, unlimitedTimeSlice } from '../../../../src/base/slicing/time-slices.ts';
import { WatchableStore } from '../../../../src/server/mvcc/store.ts';
import { executeReadTxn, executeWriteTxn } from '../../../../src/server/txn/execute.ts';
import { ModelBackend } from '../mvcc/model-backend.ts';
import { FakeClock } from '../../../support/fake-clock.ts';

type Op = MessageInit<RequestOp>;

let store: WatchableStore;
let backend: ModelBackend;
beforeEach(() => {
  backend = new ModelBackend();
  store = new WatchableStore({ backend, clock: new FakeClock({ startMs: 1000 }), log: silentLog });
  // These puts create revisions 2, 3 and 4.
  for (const [key, value, lease] of [
    ['a', '1', 5n],
    ['b', '2', 0n],
    ['c', '3', 5n],
  ] as const) {
    const write = store.write();
    write.put(utf8Bytes(key), utf8Bytes(value), lease);
    write.end();
  }
});

const txnOf = (success: Op[], more: MessageInit<TxnRequest> = {}): TxnRequest =>
  TxnRequest.decode(TxnRequest.encode({ success, ...more }));
const scope = (compactRev = -1) => ({
  rev: store.currentRev,
  compactRev,
  hasLease: (id: bigint) => id === 5n || id === 6n,
  counted: (operations: number) => void counted.push(operations),
});
/** The operation counts that txns have reported for the `etcd_mvcc_txn_total` metric. */
let counted: number[] = [];

function run(
  ops: Op[],
  more: MessageInit<TxnRequest> = {},
  compactRev = -1,
): { error: Status | undefined; answer: TxnResponse } {
  const write = store.write();
  const { error, body } = runStepsToCompletion(
    executeWriteTxn(write, txnOf(ops, more), scope(compactRev), unlimitedTimeSlice),
  );
  write.end();
  return { error, answer: TxnResponse.decode(Buffer.from(body)) };
}

/** Returns all keys, formatted as `key=value@lease`. */
const content = (): string[] => {
  const { answer } = run([{ requestRange: { key: Buffer.of(0), rangeEnd: Buffer.of(0) } }]);
  return answer.responses[0]!.responseRange!.kvs.map(
    (kv) => `${bytesToLatin1(kv.key)}=${bytesToLatin1(kv.value)}@${kv.lease}`,
  );
};
const put = (key: string, value: string, more: object = {}): Op => ({
  requestPut: { key: utf8Bytes(key), value: utf8Bytes(value), ...more },
});
const del = (key: string, end = '', more: object = {}): Op => ({
  requestDeleteRange: { key: utf8Bytes(key), rangeEnd: utf8Bytes(end), ...more },
});

describe('a put in a txn', () => {
  it.each([
    ['writes value and lease', { lease: 6n }, 'a=new@6'],
    ['detaches the lease when none is given', {}, 'a=new@0'],
    ['keeps the lease with ignoreLease', { ignoreLease: true }, 'a=new@5'],
    ['keeps the value with ignoreValue', { ignoreValue: true, value: new Uint8Array(0), lease: 6n }, 'a=1@6'],
    ['keeps value and lease with ignoreValue and ignoreLease', { ignoreValue: true, ignoreLease: true }, 'a=1@5'],
  ])('%s', (_, more, wanted) => {
    const { answer } = run([put('a', 'new', more)]);
    expect(answer.responses[0]?.responsePut).toEqual({
      header: expect.objectContaining({ revision: 5 }) as unknown,
      prevKv: undefined,
    });
    expect(content()).toEqual([wanted, 'b=2@0', 'c=3@5']);
  });

  it('returns prevKv on request if the key existed', () => {
    const { answer } = run([put('a', 'new', { prevKv: true }), put('d', 'new', { prevKv: true })]);
    const [former, none] = answer.responses.map((r) => r.responsePut?.prevKv);
    expect([former?.value, former?.modRevision, former?.lease]).toEqual(
      [utf8Bytes('1'), 2, 5n].map((v) => (v instanceof Uint8Array ? Buffer.from(v) : v)),
    );
    expect(none).toBeUndefined();
  });
});

it('a delete in a txn returns the deleted count, and prevKvs on request', () => {
  const { answer } = run([del('a', 'c', { prevKv: true }), del('c'), del('x')]);
  const deletes = answer.responses.map((r) => r.responseDeleteRange!);
  expect(deletes.map((d) => [d.deleted, d.header?.revision])).toEqual([
    [2, 5],
    [1, 5],
    [0, 5],
  ]);
  expect(deletes.map((d) => d.prevKvs.map((kv) => bytesToLatin1(kv.key)).join())).toEqual(['a,b', '', '']);
  expect(content()).toEqual([]);
});

it('txn operations see earlier writes of the txn, but nested compares do not', () => {
  const range = { requestRange: { key: utf8Bytes('a'), rangeEnd: utf8Bytes('z') } };
  const there = { key: utf8Bytes('x'), target: 0, result: 1 };
  const { answer } = run([
    range,
    put('x', 'y'),
    range,
    del('a', 'c'),
    range,
    { requestTxn: { compare: [there], success: [range], failure: [] } },
  ]);
  const ranges = answer.responses.flatMap((r) => r.responseRange ?? []);
  expect(ranges.map((r) => [r.kvs.map((kv) => bytesToLatin1(kv.key)).join(''), r.count, r.header?.revision])).toEqual([
    ['abc', 3, 4],
    ['abcx', 4, 5],
    ['cx', 2, 5],
  ]);
  const nested = answer.responses.at(-1)?.responseTxn;
  expect([answer.succeeded, nested?.succeeded, nested?.responses, nested?.header !== undefined]).toEqual([
    true,
    false,
    [],
    true,
  ]);
});

it.each([true, false])(
  'version and revision compares read the row only if the index lacks them (indexed: %s)',
  (isKnown) => {
    run([put('a', 'x'), del('c')]);
    const { latest } = backend;
    const known: Record<string, object> = {
      a: { version: 2, createRevision: 2 },
      b: { version: 1, createRevision: 3 },
    };
    backend.latest = (key) => {
      const newest = latest.call(backend, key);
      return newest === undefined ? undefined : { ...newest, ...(isKnown ? known[bytesToLatin1(key)] : undefined) };
    };
    const reads = vi.spyOn(backend, 'read');
    const numbers = (key: string): number[] =>
      ['version', 'createRevision', 'modRevision'].map((field, target) =>
        [0, 1, 2, 3, 4, 5].findIndex(
          (n) => run([], { compare: [{ key: utf8Bytes(key), target, result: 0, [field]: n }] }).answer.succeeded,
        ),
      );
    expect(['a', 'b', 'c', 'd'].map(numbers)).toEqual([
      [2, 2, 5],
      [1, 3, 3],
      [0, 0, 0],
      [0, 0, 0],
    ]);
    expect(reads.mock.calls.length > 0).toBe(!isKnown);
  },
);

it('a nested txn runs in sequence and returns its own response', () => {
  const { answer } = run([
    { requestTxn: { success: [put('n', '1'), { requestRange: { key: utf8Bytes('n') } }] } },
    { requestRange: { key: utf8Bytes('n') } },
  ]);
  const [nested, after] = answer.responses;
  expect(nested?.responseTxn?.succeeded).toBe(true);
  expect(nested?.responseTxn?.responses.map((r) => [r.responsePut !== undefined, r.responseRange?.count])).toEqual([
    [true, undefined],
    [false, 1],
  ]);
  expect(after?.responseRange?.count).toBe(1);
});

it('the txn branch not taken is neither executed nor validated', () => {
  const gone = { key: utf8Bytes('x'), target: 0, result: 1 };
  const { error, answer } = run([put('a', 'no', { lease: 99n })], { compare: [gone], failure: [put('b', 'yes')] });
  expect([error, answer.succeeded, answer.responses.length]).toEqual([undefined, false, 1]);
  expect(content()).toEqual(['a=1@5', 'b=yes@0', 'c=3@5']);
});

describe('txn checks before execution', () => {
  const keep = (key: string, what: object = { ignoreValue: true }): Op => ({
    requestPut: { key: utf8Bytes(key), ...what },
  });
  it.each<[string, Op[], Status]>([
    ['an unknown lease', [put('x', '1', { lease: 7n })], errors.leaseNotFound],
    ['ignoreValue for a missing key', [keep('x')], errors.keyNotFound],
    ['ignoreLease for a missing key', [keep('x', { ignoreLease: true })], errors.keyNotFound],
    ['ignoreValue for a key deleted earlier', [del('a'), keep('a')], errors.keyNotFound],
    ['ignoreValue after a range delete', [del('a', 'c'), keep('b')], errors.keyNotFound],
    ['ignoreValue after an open-ended delete', [del('b', '\0'), keep('c')], errors.keyNotFound],
    [
      'ignoreValue after a delete, with a nested txn',
      [{ requestTxn: { success: [del('a')] } }, keep('a')],
      errors.keyNotFound,
    ],
    [
      'ignoreValue after a delete and a put of another key',
      [del('a', 'c'), put('b', '1'), keep('a')],
      errors.keyNotFound,
    ],
    ['a future revision', [{ requestRange: { key: utf8Bytes('a'), revision: 5 } }], errors.futureRev],
    ['a compacted revision', [{ requestRange: { key: utf8Bytes('a'), revision: 2 } }], errors.compacted],
  ])('reject the txn without writing on %s', (_, ops, status) => {
    const { error, answer } = run([put('z', 'first'), ...ops], {}, 3);
    expect([error, answer.responses]).toEqual([status, []]);
    expect([store.currentRev, content()]).toEqual([4, ['a=1@5', 'b=2@0', 'c=3@5']]);
  });

  it.each<[string, Op[]]>([
    ['ignoreValue for a key that was deleted and put again', [del('a'), put('a', 'x'), keep('a')]],
    ['ignoreValue at the exclusive end of a deleted range', [del('a', 'c'), keep('c')]],
    ['ignoreValue for a key below a deleted range', [del('b', '\0'), keep('a')]],
    ['ignoreValue for a key next to a deleted key', [del('a'), keep('b')]],
    [
      'reads at the current revision and at the compaction revision',
      [3, 4, 0].map((revision) => ({ requestRange: { key: utf8Bytes('a'), revision } })),
    ],
  ])('accept %s', (_, ops) => {
    expect(run(ops, {}, 3).error).toBeUndefined();
  });
});

it('executeReadTxn returns both small and 3 MiB responses correctly', () => {
  const write = store.write();
  write.put(utf8Bytes('large'), new Uint8Array(3 << 20), 0n);
  write.end();
  const read = (key: string) => executeReadTxn(store, txnOf([{ requestRange: { key: utf8Bytes(key) } }]), scope());
  for (let i = 0; i < 2; i++) {
    expect(TxnResponse.decode(Buffer.from(read('large').body)).responses[0]?.responseRange?.kvs[0]?.value.length).toBe(
      3 << 20,
    );
    expect(TxnResponse.decode(Buffer.from(read('a').body)).responses[0]?.responseRange?.count).toBe(1);
  }
});

it.each([0, 1, 63, 64, 65, 130, 200, 250])('a range in a txn honours limit %d across pages', (limit) => {
  const write = store.write();
  for (let i = 0; i < 200; i++) write.put(utf8Bytes(`p${String(i).padStart(3, '0')}`), utf8Bytes('v'), 0n);
  write.end();
  const { answer } = run([{ requestRange: { key: utf8Bytes('p'), rangeEnd: utf8Bytes('q'), limit } }]);
  const range = answer.responses[0]!.responseRange!;
  const wanted = limit === 0 ? 200 : Math.min(limit, 200);
  expect(range.kvs.map((kv) => bytesToLatin1(kv.key))).toEqual(
    Array.from({ length: wanted }, (_, i) => `p${String(i).padStart(3, '0')}`),
  );
  expect([range.count, range.more]).toEqual([200, wanted < 200]);
});

it.each<[string, Op[], number]>([
  ['an unlimited range', [{ requestRange: { key: utf8Bytes('p'), rangeEnd: utf8Bytes('q') } }], 18],
  ['a range with a large limit', [{ requestRange: { key: utf8Bytes('p'), rangeEnd: utf8Bytes('q'), limit: 600 } }], 17],
  ['a delete', [del('p', 'q')], 9],
  ['a delete with prevKv', [del('p', 'q', { prevKv: true })], 27],
  ['many small operations', Array.from({ length: 128 }, () => ({ requestRange: { key: utf8Bytes('a') } })), 4],
])('a long txn yields every 64 keys or 32 operations: %s', (_, ops, pauses) => {
  const before = store.write();
  for (let i = 0; i < 640; i++) before.put(utf8Bytes(`p${String(i).padStart(3, '0')}`), utf8Bytes('v'), 0n);
  before.end();
  const write = store.write();
  const steps = executeWriteTxn(write, txnOf(ops), scope(), { isOver: () => true });
  let count = 0;
  for (let step = steps.next(); step.done !== true; step = steps.next()) count++;
  write.end();
  expect(count).toBeGreaterThanOrEqual(pauses);
});

it("txn execution reports operation counts, with a write txn's compares counted separately", () => {
  const key = utf8Bytes('a');
  const compare = [{ key, target: 0, version: 1 }];
  const get = { requestRange: { key } };
  const put = { requestPut: { key, value: utf8Bytes('2') } };
  const cases: [Op[], number[]][] = [
    [[put], [1, 1]],
    [
      [put, put],
      [1, 2],
    ],
    [
      [get, put],
      [1, 2],
    ],
    [[{ requestPut: { key, value: utf8Bytes('2'), prevKv: true } }], [1, 2]],
    [[{ requestPut: { key, ignoreValue: true } }], [2, 2]],
    [[{ requestDeleteRange: { key, prevKv: true } }], [1, 2]],
    [[{ requestTxn: { success: [put] } }], [1, 1]],
  ];
  for (const [ops, wanted] of cases) {
    counted = [];
    run([{ requestPut: { key } }]);
    counted = [];
    run(ops, { compare: compare.map((c) => ({ ...c, result: 1, version: 0 })) });
    expect(counted, JSON.stringify(ops)).toEqual(wanted);
  }
  counted = [];
  executeReadTxn(store, txnOf([get, get]), scope());
  expect(counted).toEqual([2]);
});
