// Tests InProcessChannel, which calls gRPC handlers without a network: what each side receives, and cleanup after a
// call.
import { beforeEach, describe, expect, it } from 'vitest';
import { KV, Lease } from '../../../src/api/gen/methods.ts';
import { Code, errors, RpcError, type Status } from '../../../src/api/status.ts';
import type { CallTracer } from '../../../src/base/trace.ts';
import { Client } from '../../../src/client/client.ts';
import { GrpcHandlerTable, type StreamCall, type UnaryCall } from '../../../src/wire/call.ts';
import {
  canceledStatus,
  channelClosedStatus,
  deadlineExceededStatus,
} from '../../../src/wire/client/channel-options.ts';
import { InProcessChannel, type InProcessOptions } from '../../../src/wire/in-process.ts';
import type { GrpcCallObserver } from '../../../src/wire/server/observer.ts';
import { FakeClock } from '../../support/fake-clock.ts';
import { nextTurn } from '../../support/wait.mjs';

type RangeCall = UnaryCall<{ readonly key: Uint8Array }, object>;
type LeaseCall = StreamCall<{ readonly ID: bigint }, object>;
interface Ended {
  readonly code: Code;
  readonly ms: number;
}

let clock: FakeClock;
let channel: InProcessChannel;
let ranges: RangeCall[];
let leases: LeaseCall[];
let bugs: unknown[];
let counted: { started: number; ended: Ended[]; received: number[]; sent: number[]; spans: number[] };
/** The Range handler for the current test. */
let answer: (call: RangeCall) => void;

const observer: GrpcCallObserver = {
  method: () => ({
    started: () => void counted.started++,
    handled: (_call, code, ms) => void counted.ended.push({ code, ms }),
    received: (bytes) => void counted.received.push(bytes),
    sent: (bytes) => void counted.sent.push(bytes),
  }),
};
const tracer = { call: () => ({ finish: (code: number) => void counted.spans.push(code) }) } as unknown as CallTracer;

function open(more: Partial<InProcessOptions> = {}): InProcessChannel {
  const table = new GrpcHandlerTable();
  table.addUnary(KV.range, (call) => {
    ranges.push(call as unknown as RangeCall);
    answer(call as unknown as RangeCall);
  });
  table.addStream(Lease.leaseKeepAlive, (call) => {
    leases.push(call as unknown as LeaseCall);
  });
  return new InProcessChannel({ table, clock, observer, tracer, onHandlerError: (error) => bugs.push(error), ...more });
}

beforeEach(() => {
  clock = new FakeClock({ startMs: 1000, defer: setImmediate });
  [ranges, leases, bugs] = [[], [], []];
  counted = { started: 0, ended: [], received: [], sent: [], spans: [] };
  answer = () => {};
  channel = open();
});

const range = (options?: Parameters<InProcessChannel['unary']>[2]): Promise<unknown> =>
  channel.unary(KV.range, { key: Buffer.from('k') }, options).catch((error: unknown) => error);
const reply = { header: undefined, kvs: [], more: false, count: 3 };

describe('InProcessChannel unary call', () => {
  it.each([new Error('a mistake'), new RpcError(errors.noLeader)])(
    'runs onCancel once when the handler throws %s',
    async (error) => {
      let released = 0;
      answer = (call) => {
        call.onCancel = () => released++;
        throw error;
      };
      expect(await range()).toMatchObject({ code: error instanceof RpcError ? Code.Unavailable : Code.Internal });
      expect([released, counted.ended.length]).toEqual([1, 1]);
    },
  );

  it('delivers the request and only the first reply', async () => {
    answer = (call) => {
      expect(Buffer.from(call.request.key).toString()).toBe('k');
      expect(KV.range.request.decode(call.requestBytes)).toMatchObject({ key: Buffer.from('k') });
      clock.now += 5;
      call.reply(reply);
      call.reply({ ...reply, count: 4 });
      call.fail(errors.noLeader);
    };
    expect(await range()).toMatchObject({ count: 3 });
    expect(counted).toEqual({ started: 1, ended: [{ code: 0, ms: 5 }], received: [3], sent: [2], spans: [0] });
  });

  it('accepts a pre-encoded reply in several buffers', async () => {
    const whole = KV.range.response.encode(reply);
    for (const parts of [[whole], [whole.subarray(0, 1), whole.subarray(1)]]) {
      answer = (call) => {
        call.replyEncoded(parts);
        call.replyEncoded([]);
      };
      expect(await range()).toMatchObject({ count: 3 });
    }
    expect(counted.sent).toEqual([2, 2]);
  });

  it('fails with the handler\'s status, or "internal error" for an unexpected exception', async () => {
    answer = (call) => call.fail(errors.noLeader);
    expect(await range()).toEqual(new RpcError(errors.noLeader));
    answer = () => {
      throw new RpcError(errors.compacted);
    };
    expect(await range()).toMatchObject({ status: errors.compacted });
    expect(bugs).toEqual([]);
    const bug = new TypeError('secret');
    answer = () => {
      throw bug;
    };
    expect(await range()).toMatchObject({ status: { code: Code.Internal, message: 'internal error' } });
    expect(bugs).toEqual([bug]);
  });
});

describe('InProcessChannel', () => {
  it('cancels a call whose signal is aborted before or during it', async () => {
    const abort = new AbortController();
    let cancels = 0;
    answer = (call) => (call.onCancel = () => cancels++);
    const asked = range({ signal: abort.signal });
    expect(ranges[0]?.cancelled).toBe(false);
    abort.abort();
    expect([await asked, cancels, ranges[0]?.cancelled]).toEqual([new RpcError(canceledStatus), 1, true]);
    expect(await range({ signal: abort.signal })).toEqual(new RpcError(canceledStatus));
    expect([ranges.length, counted.ended.length]).toEqual([1, 2]);
    ranges[0]?.reply(reply);
    expect(counted.sent).toEqual([]);
  });

  it('fails a call with DeadlineExceeded after timeoutMs', async () => {
    const asked = range({ timeoutMs: 100 });
    expect(ranges[0]?.deadline).toBe(clock.now + 100);
    clock.advance(99);
    expect(counted.ended).toEqual([]);
    clock.advance(1);
    expect(await asked).toEqual(new RpcError(deadlineExceededStatus));
    expect(await range({ timeoutMs: 0 })).toEqual(new RpcError(deadlineExceededStatus));
    expect(ranges).toHaveLength(1);
    answer = (call) => call.reply(reply);
    await range({ timeoutMs: 100 });
    expect(clock.timers.size).toBe(0);
    await range();
    expect(ranges.at(-1)?.deadline).toBe(Infinity);
  });

  it('passes the peer identity and metadata to the handler', async () => {
    answer = (call) => call.reply(reply);
    const peer = { address: '10.0.0.1:5', commonName: 'me', viaGateway: false };
    await range({ peer, metadata: { a: '1', 'b-bin': '\xff' } });
    await range();
    channel = open({ peer });
    await range();
    expect(ranges.map((c) => c.peer)).toEqual([
      peer,
      { address: 'in-process', commonName: undefined, viaGateway: false },
      peer,
    ]);
    expect([...(ranges[0]?.metadata ?? [])]).toEqual([
      ['a', ['1']],
      ['b-bin', [Buffer.of(255)]],
    ]);
    expect(ranges[1]?.metadata.size).toBe(0);
  });

  it('fails an unknown method with Unimplemented and marks the call as unsent', async () => {
    const status = { code: Code.Unimplemented, message: 'unknown method Put for service etcdserverpb.KV' };
    await expect(channel.unary(KV.put, {})).rejects.toMatchObject({ status, unsent: true });
    const ends: Status[] = [];
    channel.stream(KV.rangeStream).onEnd = (s) => ends.push(s);
    await nextTurn();
    expect(ends).toEqual([{ ...status, message: 'unknown method RangeStream for service etcdserverpb.KV' }]);
  });

  it('fails pending and new calls on close, and lets pending calls finish on drain', async () => {
    const asked = range();
    channel.close();
    expect(await asked).toMatchObject({ status: channelClosedStatus, unsent: false });
    expect(await range()).toMatchObject({ status: channelClosedStatus, unsent: true });
    channel = open();
    let drained = 0;
    const late = range();
    channel.drain(() => drained++);
    ranges.at(-1)?.reply(reply);
    expect([await late, drained, await range()]).toMatchObject([{ count: 3 }, 1, { status: channelClosedStatus }]);
  });
});

it("InProcessChannel reports an exception thrown by a handler's onCancel", async () => {
  const bug = new TypeError('a bug');
  answer = (call) => {
    call.onCancel = () => {
      throw bug;
    };
  };
  const asked = range({ timeoutMs: 1 });
  clock.advance(1);
  await asked;
  expect(bugs).toEqual([bug]);
});

describe('InProcessChannel stream', () => {
  let seen: unknown[];
  beforeEach(() => {
    seen = [];
  });
  const begin = (options?: Parameters<InProcessChannel['stream']>[1]) => {
    const client = channel.stream(Lease.leaseKeepAlive, options);
    client.onMessage = ({ ID }) => seen.push(ID);
    client.onEnd = (status) => seen.push(status);
    return { client, server: leases.at(-1) as LeaseCall };
  };
  const ok = { code: 0, message: '' };
  const request = (ID: bigint) => ({ ID });
  const response = (ID: bigint) => ({ header: undefined, ID, TTL: 1 });

  /** An 8 KiB message that consists of one unknown field. */
  const large = Buffer.concat([Buffer.of(0x7a, 0xfd, 0x3f), Buffer.alloc(8189)]);

  it('delivers messages in both directions, followed by the end of the stream', async () => {
    const { client, server } = begin();
    const asked: unknown[] = [];
    server.onMessage = ({ ID }) => {
      asked.push(ID);
      expect(server.send(response(ID + 1n))).toBe(true);
    };
    server.onHalfClose = () => {
      asked.push('end');
      server.sendEncoded([Lease.leaseKeepAlive.response.encode(response(9n))]);
      server.end();
      expect(server.send(response(10n))).toBe(false);
      expect(server.sendEncoded([])).toBe(false);
    };
    client.send(request(1n));
    client.send(request(2n));
    // Messages are delivered asynchronously, never from within `send`.
    expect([asked, seen]).toEqual([[], []]);
    client.halfClose();
    client.halfClose();
    client.send(request(3n));
    await nextTurn();
    expect(asked).toEqual([1n, 2n, 'end']);
    expect(seen).toEqual([2n, 3n, 9n, ok]);
    expect(counted).toMatchObject({ started: 1, ended: [{ code: 0 }], received: [2, 2], spans: [0] });
  });

  it('delivers an immediate rejection to a listener attached later', async () => {
    const client = new Client({ endpoints: ['in-process'], connect: () => channel });
    await expect(client.watch('k').ready).rejects.toMatchObject({ code: Code.Unimplemented });
  });

  it('buffers messages while the receiver is paused', async () => {
    const { client, server } = begin();
    const asked: unknown[] = [];
    server.onMessage = ({ ID }) => asked.push(ID);
    server.onHalfClose = () => asked.push('end');
    server.pause();
    client.send(request(1n));
    client.halfClose();
    client.pause();
    server.send(response(2n));
    await nextTurn();
    expect([asked, seen, server.bufferedBytes > 0]).toEqual([[], [], true]);
    server.resume();
    await nextTurn();
    expect(asked).toEqual([1n, 'end']);
    server.fail(errors.noLeader);
    await nextTurn();
    expect(seen).toEqual([]);
    client.resume();
    await nextTurn();
    expect([seen, server.bufferedBytes]).toEqual([[2n, errors.noLeader], 0]);
  });

  it('signals backpressure to the handler and calls onDrain when it clears', async () => {
    const { client, server } = begin();
    let drained = 0;
    server.onDrain = () => drained++;
    client.pause();
    const room = Array.from({ length: 8 }, () => server.sendEncoded([large]));
    expect(room).toEqual([true, true, true, true, true, true, true, false]);
    await nextTurn();
    expect(drained).toBe(0);
    client.resume();
    await nextTurn();
    expect([drained, server.bufferedBytes, seen.length]).toEqual([1, 0, 8]);
    server.send(response(1n));
    await nextTurn();
    expect(drained).toBe(1);
  });

  it('delivers no more messages after the client cancels', async () => {
    const { client, server } = begin();
    let cancels = 0;
    server.onCancel = () => cancels++;
    server.send(response(1n));
    client.cancel();
    client.cancel();
    client.send(request(1n));
    await nextTurn();
    expect([seen, cancels, server.cancelled]).toEqual([[canceledStatus], 1, true]);
    const aborted = begin({ signal: AbortSignal.abort() });
    await nextTurn();
    expect([seen.length, aborted.server]).toEqual([2, server]);
  });

  it('ends with the RpcError thrown by any handler callback', async () => {
    const thrower = (): never => {
      throw new RpcError(errors.compacted);
    };
    for (const where of ['onMessage', 'onHalfClose', 'onDrain'] as const) {
      const { client, server } = begin();
      server[where] = thrower;
      if (where === 'onMessage') client.send(request(1n));
      if (where === 'onHalfClose') client.halfClose();
      if (where === 'onDrain') {
        client.pause();
        while (server.sendEncoded([large]));
        client.resume();
      }
      await nextTurn();
      expect(seen.at(-1), where).toEqual(errors.compacted);
    }
    const table = new GrpcHandlerTable();
    table.addStream(Lease.leaseKeepAlive, thrower);
    channel = open({ table });
    begin();
    await nextTurn();
    expect([seen.at(-1), bugs]).toEqual([errors.compacted, []]);
  });
});
