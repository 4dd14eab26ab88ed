// Tests the scheduling of unbounded ranges: they are limited per connection, wait while it is congested, and never
// delay other connections' small reads.
import { beforeAll, beforeEach, describe, expect, it } from 'vitest';
import {
  RangeRequest,
  RangeResponse,
  RequestOp,
  TxnRequest,
  TxnResponse,
} from '../../../../../src/api/gen/etcdserverpb.ts';
import { KV } from '../../../../../src/api/gen/methods.ts';
import type { Status } from '../../../../../src/api/status.ts';
import { utf8Bytes } from '../../../../../src/base/bytes.ts';
import type { ConnectionLoad, UnaryCall } from '../../../../../src/wire/call.ts';
import { ServicesFixture } from '../raftless-member.ts';
import { until } from '../../../../support/wait.mjs';

const rows = 12_000;
const value = 'v'.repeat(100);

/** A fake client connection, with only the properties that the gRPC services use. */
class Connection implements ConnectionLoad {
  static count = 0;
  readonly peer = { address: `test:${Connection.count++}`, commonName: undefined, viaGateway: false };
  largeReads = 0;
  congested = false;
  /** The peak number of concurrent ranges on this connection. */
  most = 0;
}

class Call {
  readonly method = KV.range;
  readonly metadata = new Map();
  readonly deadlineMs = Infinity;
  readonly request: RangeRequest;
  readonly requestBytes: Uint8Array;
  readonly connectionLoad: Connection;
  cancelled = false;
  onCancel: (() => void) | undefined = undefined;
  answer: RangeResponse | undefined;
  failed: Status | undefined;
  readonly #answered: (call: Call) => void;
  readonly #parts: Uint8Array[] = [];
  #owed = 0;

  constructor(lane: Connection, request: Partial<RangeRequest>, answered: (call: Call) => void) {
    this.connectionLoad = lane;
    this.request = { ...RangeRequest.create(), serializable: true, ...request };
    this.requestBytes = RangeRequest.encode(this.request);
    this.#answered = answered;
  }

  get peer() {
    return this.connectionLoad.peer;
  }

  get congested(): boolean {
    this.connectionLoad.most = Math.max(this.connectionLoad.most, this.connectionLoad.largeReads);
    return this.connectionLoad.congested;
  }

  reply(answer: RangeResponse): void {
    this.answer = answer;
    this.#answered(this);
  }

  replyEncoded(parts: readonly Uint8Array[]): void {
    this.reply(RangeResponse.decode(Buffer.concat(parts)));
  }

  replyBegin(bytes: number): boolean {
    this.#owed = bytes;
    return true;
  }

  replyPart(parts: readonly Uint8Array[]): boolean {
    this.#parts.push(...parts);
    for (const part of parts) this.#owed -= part.length;
    if (this.#owed === 0) this.replyEncoded(this.#parts);
    return true;
  }

  fail(status: Status): void {
    this.failed = status;
    this.#answered(this);
  }

  get over(): boolean {
    return this.answer !== undefined || this.failed !== undefined;
  }
}

const everything = { key: utf8Bytes('k'), rangeEnd: utf8Bytes('l') };

describe('scheduling of unbounded ranges', { timeout: 60_000 }, () => {
  const services = new ServicesFixture();
  let order: Call[] = [];
  beforeAll(async () => {
    const puts = [];
    for (let i = 0; i < rows; i++) puts.push(services.put(`k${i}`, value));
    await Promise.all(puts);
  }, 60_000);
  beforeEach(() => {
    order = [];
  });

  function ask(lane: Connection, request: Partial<RangeRequest>): Call {
    const call = new Call(lane, request, (c) => order.push(c));
    services.table.unary.get(KV.range.path)?.handler(call as unknown as UnaryCall<unknown, unknown>);
    return call;
  }
  it('runs two at a time per connection without blocking other connections', async () => {
    const [greedy, modest] = [new Connection(), new Connection()];
    const many = Array.from({ length: 12 }, () => ask(greedy, everything));
    const one = ask(modest, everything);
    await until(() => many.every((c) => c.over) && one.over, 30_000);
    expect(greedy.most).toBe(2);
    expect(order.indexOf(one)).toBeLessThan(order.length / 2);
    for (const call of [...many, one]) expect(call.answer?.kvs.length).toBe(rows);
    expect([greedy.largeReads, modest.largeReads]).toEqual([0, 0]);
  });

  it('delays them until their connection is no longer congested', async () => {
    const lane = new Connection();
    lane.congested = true;
    const waiting = [ask(lane, everything), ask(lane, everything)];
    const others = ask(new Connection(), everything);
    const single = ask(lane, { key: utf8Bytes('k7') });
    await until(() => others.over);
    // A single value may be large too.
    expect([...waiting, single].map((c) => c.over)).toEqual([false, false, false]);
    lane.congested = false;
    await until(() => [...waiting, single].every((c) => c.over));
    for (const call of waiting) expect(call.answer?.count).toBe(rows);
  });

  it('also delays read-only txns on a congested connection', async () => {
    const lane = new Connection();
    lane.congested = true;
    const ranges = {
      ...TxnRequest.create(),
      success: [{ ...RequestOp.create(), requestRange: { ...RangeRequest.create(), ...everything } }],
    };
    let answer: TxnResponse | undefined;
    const call = {
      connectionLoad: lane,
      get congested() {
        return lane.congested;
      },
      method: KV.txn,
      metadata: new Map(),
      peer: { address: 'test', commonName: undefined, viaGateway: false },
      request: ranges,
      requestBytes: TxnRequest.encode(ranges),
      cancelled: false,
      replyEncoded: (parts: readonly Uint8Array[]) => (answer = TxnResponse.decode(Buffer.concat(parts))),
    };
    services.table.unary.get(KV.txn.path)?.handler(call as unknown as UnaryCall<unknown, unknown>);
    const other = ask(new Connection(), everything);
    await until(() => other.over);
    expect(answer).toBe(undefined);
    lane.congested = false;
    await until(() => answer !== undefined);
    expect(answer?.responses[0]?.responseRange?.kvs.length).toBe(rows);
    expect(lane.largeReads).toBe(0);
  });

  it('answers a txn that returns no keys on a congested connection', async () => {
    const request = TxnRequest.create();
    let answer: TxnResponse | undefined;
    const call = {
      connectionLoad: Object.assign(new Connection(), { congested: true }),
      congested: true,
      method: KV.txn,
      metadata: new Map(),
      peer: { address: 'test', commonName: undefined, viaGateway: false },
      request,
      requestBytes: TxnRequest.encode(request),
      cancelled: false,
      replyEncoded: (parts: readonly Uint8Array[]) => (answer = TxnResponse.decode(Buffer.concat(parts))),
    };
    services.table.unary.get(KV.txn.path)?.handler(call as unknown as UnaryCall<unknown, unknown>);
    expect(await until(() => answer)).toMatchObject({ succeeded: true });
  });

  it('lets a range with a small limit overtake them', async () => {
    const lane = new Connection();
    const many = Array.from({ length: 6 }, () => ask(lane, everything));
    const small = ask(lane, { ...everything, limit: 5 });
    await until(() => many.every((c) => c.over));
    expect(small.answer?.kvs.length).toBe(5);
    expect(order.indexOf(small)).toBeLessThan(3);
  });

  it('drops cancelled ranges from the queue', async () => {
    const lane = new Connection();
    lane.congested = true;
    const gone = ask(lane, everything);
    gone.cancelled = true;
    lane.congested = false;
    const next = ask(lane, everything);
    await until(() => next.over);
    expect(gone.over).toBe(false);
    expect(lane.largeReads).toBe(0);
  });
});
