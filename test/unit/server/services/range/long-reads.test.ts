// Tests that processing a very large range, or a read-only txn with one, is spread over several event loop turns.
import { beforeEach, describe, expect, it } from 'vitest';
import {
  RangeRequest,
  RangeRequest_SortOrder as Order,
  RangeRequest_SortTarget as Target,
  RangeResponse,
  TxnRequest,
  TxnResponse,
} from '../../../../../src/api/gen/etcdserverpb.ts';
import { KV } from '../../../../../src/api/gen/methods.ts';
import { errors, type Status } from '../../../../../src/api/status.ts';
import { bytesToLatin1, utf8Bytes } from '../../../../../src/base/bytes.ts';
import { RealClock } from '../../../../../src/host/real-clock.ts';
import type { UnaryCall } from '../../../../../src/wire/call.ts';
import { ServicesFixture } from '../raftless-member.ts';
import { until } from '../../../../support/wait.mjs';

const rows = 3000;
const everything = { key: utf8Bytes('k'), rangeEnd: utf8Bytes('l'), serializable: true };
const keyOf = (i: number): string => `k${String(i).padStart(4, '0')}`;

/** A clock that advances by 1 ms per read, so that all long work yields. It also counts event loop turns. */
class SlowClock extends RealClock {
  turns = 0;
  #now = 0;
  override mono(): number {
    return ++this.#now;
  }
  override defer(fn: () => void): void {
    super.defer(() => {
      this.turns++;
      fn();
    });
  }
}

let clock: SlowClock;
let services: ServicesFixture;
beforeEach(() => {
  clock = new SlowClock();
  services = new ServicesFixture({ clock });
  const txn = services.member.kv.write();
  for (let i = 0; i < rows; i++)
    txn.put(utf8Bytes(keyOf(i)), utf8Bytes(String((i * 7919) % rows).padStart(4, '0')), 0n);
  txn.end();
});

class Call {
  readonly metadata = new Map();
  readonly peer = { address: 'test', commonName: undefined, viaGateway: false };
  readonly request: object;
  readonly requestBytes = new Uint8Array(0);
  readonly connectionLoad = { largeReads: 0 };
  cancelled = false;
  /** The event loop turn in which the handler finished reading from the store. */
  readTurn = 0;
  /** The event loop turn in which the handler sent its response. */
  answerTurn = 0;
  answer: Buffer | undefined;
  failed: Status | undefined;

  constructor(method: { readonly path: string }, request: object) {
    this.request = request;
    services.table.unary.get(method.path)?.handler(this as unknown as UnaryCall<unknown, unknown>);
  }
  set workedMs(_: number) {
    this.readTurn = clock.turns;
  }
  replyEncoded(parts: readonly Uint8Array[]): void {
    this.answer = Buffer.concat(parts);
    this.answerTurn = clock.turns;
  }
  fail(status: Status): void {
    this.failed = status;
  }
}

const range = (request: Partial<RangeRequest>): Call =>
  new Call(KV.range, { ...RangeRequest.create(), ...everything, ...request });
const txn = (...requests: Partial<RangeRequest>[]): Call =>
  new Call(
    KV.txn,
    TxnRequest.decode(TxnRequest.encode({ success: requests.map((r) => ({ requestRange: { ...everything, ...r } })) })),
  );

describe('a large Range', () => {
  it.each([
    ['sorts', { sortTarget: Target.VALUE, sortOrder: Order.DESCEND }, rows, 4],
    ['strips', { keysOnly: true, sortTarget: Target.VALUE }, rows, 2],
  ])('%s its results over several event loop turns', async (_, request, count, turns) => {
    const call = range(request);
    await until(() => call.answer !== undefined);
    const { kvs } = RangeResponse.decode(call.answer!);
    expect(kvs).toHaveLength(count);
    expect(call.answerTurn - call.readTurn).toBeGreaterThanOrEqual(turns);
    expect(call.connectionLoad.largeReads).toBe(0);
  });

  it('selects the first rows of a sorted range over several event loop turns', async () => {
    const call = range({ sortTarget: Target.VALUE, sortOrder: Order.DESCEND, limit: 2 });
    await until(() => call.answer !== undefined);
    expect(RangeResponse.decode(call.answer!).kvs.map((kv) => bytesToLatin1(kv.value))).toEqual(['2999', '2998']);
    expect(call.answerTurn).toBeGreaterThanOrEqual(4);
    expect(call.connectionLoad.largeReads).toBe(0);
  });

  it.each([
    { minModRevision: 3, passing: 0 },
    { minModRevision: 2, passing: rows },
  ])(
    'filters while it reads, over several event loop turns, if $passing rows pass',
    async ({ minModRevision, passing }) => {
      const call = range({ minModRevision });
      await until(() => call.answer !== undefined);
      expect(RangeResponse.decode(call.answer!)).toMatchObject({ count: rows, kvs: { length: passing } });
      expect(call.readTurn).toBeGreaterThanOrEqual(4);
      expect(call.connectionLoad.largeReads).toBe(0);
    },
  );

  it('stops when the client cancels', async () => {
    const call = range({ sortTarget: Target.VALUE });
    await until(() => call.readTurn > 0);
    expect(call.connectionLoad.largeReads).toBe(1);
    call.cancelled = true;
    await until(() => call.connectionLoad.largeReads === 0);
    expect(call.answer).toBeUndefined();
  });
});

describe('a large read-only Txn', () => {
  it('reads one consistent revision across event loop turns', async () => {
    const call = txn({}, { countOnly: true }, { sortTarget: Target.MOD, sortOrder: Order.DESCEND });
    expect(call.answer).toBeUndefined();
    for (let i = 0; call.answer === undefined; i++) {
      await services.put(keyOf(rows - 1 - (i % rows)), 'later');
      await services.put(`k-${String(i)}`, 'later');
    }
    expect(services.member.kv.currentRev).toBeGreaterThan(10);
    const { header, responses } = TxnResponse.decode(call.answer);
    const [first, second, third] = responses.map((r) => r.responseRange!);
    expect([header?.revision, first?.header?.revision, third?.header?.revision]).toEqual([2, 2, 2]);
    expect([first?.count, second?.count, third?.kvs.length]).toEqual([rows, rows, rows]);
    expect(first?.kvs.map((kv) => bytesToLatin1(kv.key))).toEqual(Array.from({ length: rows }, (_, i) => keyOf(i)));
    expect([...first!.kvs, ...third!.kvs].some((kv) => bytesToLatin1(kv.value) === 'later')).toBe(false);
  });

  it('restarts when its revision is compacted, unless that revision was requested', async () => {
    const call = txn({});
    await services.put('k0000', 'later');
    const { kv } = services.member;
    expect(call.answer).toBeUndefined();
    kv.compact(kv.currentRev, () => undefined);
    await until(() => call.answer !== undefined);
    const { header, responses } = TxnResponse.decode(call.answer!);
    expect(header?.revision).toBe(3);
    expect(responses[0]?.responseRange?.kvs).toHaveLength(rows);
    expect(bytesToLatin1(responses[0]!.responseRange!.kvs[0]!.value)).toBe('later');
    // A txn that names the compacted revision fails instead of restarting.
    const old = txn({ revision: 2 });
    await until(() => old.failed !== undefined);
    expect(old.failed).toEqual(errors.compacted);
  });

  it('stops when the client cancels', async () => {
    const call = txn({});
    expect(call.connectionLoad.largeReads).toBe(1);
    call.cancelled = true;
    await until(() => call.connectionLoad.largeReads === 0);
    expect(call.answer).toBeUndefined();
  });
});
