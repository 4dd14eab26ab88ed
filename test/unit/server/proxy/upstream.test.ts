// Calls that go on to the members: with the caller's credentials, time and end, and the members' pace held back to the client's.
import { beforeEach, describe, expect, it } from 'vitest';
import { KV, Maintenance } from '../../../../src/api/gen/methods.ts';
import { RangeResponse, SnapshotResponse } from '../../../../src/api/gen/etcdserverpb.ts';
import { Code, RpcError } from '../../../../src/api/status.ts';
import { upstreamErrorStatus, ProxyUpstream } from '../../../../src/server/proxy/upstream.ts';
import { GrpcHandlerTable } from '../../../../src/wire/call.ts';
import { FakeClock } from '../../../support/fake-clock.ts';
import { callAt, ClientCall, FakeMembers } from './fake-members.ts';

const clock = new FakeClock({ startMs: 1000 });
let members: FakeMembers;
let table: GrpcHandlerTable;
const open = (raw: boolean): void => {
  members = new FakeMembers();
  table = new GrpcHandlerTable();
  const upstream = new ProxyUpstream(members, clock, raw);
  upstream.pass(table, KV.range);
  upstream.forwardStream(table, Maintenance.snapshot);
};
beforeEach(() => open(false));
const away = { code: Code.Unavailable, message: 'away' };

describe('a call', () => {
  it('has the token of its caller, what is left of its time, and its end', async () => {
    const metadata = { token: 'ann', other: 'x' };
    const call = callAt(table, KV.range, { limit: 3 }, { metadata, deadline: clock.mono() + 500 });
    const [asked] = members.calls;
    expect([asked?.request, asked?.options]).toMatchObject([
      { limit: 3 },
      { metadata: { token: 'ann' }, timeoutMs: 500 },
    ]);
    expect(asked?.options.signal?.aborted).toBe(false);
    call.cancel();
    expect(asked?.options.signal?.aborted).toBe(true);
    callAt(table, KV.range, {}, { deadline: clock.mono() - 500 });
    callAt(table, KV.range, {});
    expect(members.calls.map((c) => c.options.timeoutMs)).toEqual([500, 1, undefined]);
    await asked?.answer({ count: 4 });
    expect(call.response).toMatchObject({ count: 4 });
  });

  it('names its client, behind those that other proxies have named', () => {
    const peer = { address: '10.0.0.1:5', commonName: undefined, viaGateway: false };
    callAt(table, KV.range, {}, { peer });
    callAt(table, KV.range, {}, { peer, metadata: { 'x-forwarded-for': '10.0.0.9' } });
    const named = members.calls.map((c) => c.options.metadata?.['x-forwarded-for']);
    expect(named).toEqual(['10.0.0.1:5', '10.0.0.9, 10.0.0.1:5']);
  });

  it('that a member refuses is refused in its words', async () => {
    const call = callAt(table, KV.range, {});
    await members.calls[0]?.refuse(away);
    expect([call.failure, call.response]).toEqual([away, undefined]);
  });

  it('without a layer that looks into answers gets them as they are', async () => {
    open(true);
    const call = callAt(table, KV.range, {});
    // What is not decoded is the bytes of the answer.
    await members.calls[0]?.answer(RangeResponse.encode({ count: 5 }));
    expect(call.response).toMatchObject({ count: 5 });
  });
});

describe('an answer that is a stream', () => {
  it.each([false, true])('comes at the pace of the client; raw: %j', async (raw) => {
    open(raw);
    const client = new ClientCall(table, Maintenance.snapshot, { token: 'ann' });
    await client.ask({});
    const [stream] = members.streams;
    expect([stream?.sent, stream?.halfClosed, stream?.options]).toMatchObject([
      [{}],
      true,
      { metadata: { token: 'ann' } },
    ]);
    const say = (remainingBytes: number): void =>
      stream?.say(raw ? SnapshotResponse.encode({ remainingBytes }) : { remainingBytes });
    say(2);
    expect(stream?.paused).toBe(false);
    client.reads = false;
    say(1);
    expect(stream?.paused).toBe(true);
    await client.read();
    expect(stream?.paused).toBe(false);
    expect(client.take().map((m) => m['remainingBytes'])).toEqual([2, 1]);
    await stream?.end({ code: Code.OK, message: '' });
    expect(client.status?.code).toBe(Code.OK);
  });

  it('ends as it ended there, or when the client leaves', async () => {
    const [a, b] = [new ClientCall(table, Maintenance.snapshot), new ClientCall(table, Maintenance.snapshot)];
    await a.ask({});
    await b.ask({});
    await members.streams[0]?.end(away);
    expect(a.status).toEqual(away);
    await b.cancel();
    expect(members.streams.map((s) => s.cancelled)).toEqual([false, true]);
  });

  it('is given back when the client left before it was there, and refused where there is none', async () => {
    const client = new ClientCall(table, Maintenance.snapshot);
    const asked = client.ask({});
    void client.cancel();
    await asked;
    expect(members.streams.map((s) => [s.cancelled, s.sent])).toEqual([[true, []]]);
    members.away = away;
    const refused = new ClientCall(table, Maintenance.snapshot);
    await refused.ask({});
    expect(refused.status).toEqual(away);
  });
});

it('what is no answer of a member is told all the same', () => {
  expect(upstreamErrorStatus(new RpcError(away))).toEqual(away);
  expect([upstreamErrorStatus(new Error('why')), upstreamErrorStatus('why')]).toEqual(
    Array.from({ length: 2 }, () => ({ code: Code.Unknown, message: 'why' })),
  );
});
