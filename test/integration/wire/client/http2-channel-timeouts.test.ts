// Tests the builtin client channel's connection retries, deadlines and keepalive pings, with fake timers.
import { readFileSync } from 'node:fs';
import type { Socket } from 'node:net';
import { createServer as createTlsServer } from 'node:tls';
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { KV, Watch } from '../../../../src/api/gen/methods.ts';
import { Code, RpcError, type Status } from '../../../../src/api/status.ts';
import type { Channel } from '../../../../src/wire/channel.ts';
import type { ChannelOptions } from '../../../../src/wire/client/channel-options.ts';
import { Http2ErrorCode, Http2Flag, Http2FrameType } from '../../../../src/wire/h2/frames.ts';
import { connectHttp2 } from '../../../../src/wire/client/http2-channel.ts';
import { frame, u32 } from '../../../conformance/wire/raw-http2.ts';
import { TestCA } from '../../../support/certificates.ts';
import { scratch } from '../../../support/member.ts';
import { until } from '../../../support/wait.mjs';
import {
  garbageError,
  sendGarbage,
  FramePeer,
  type ConnectionHandler,
  Http2Peer,
  ScriptedListener,
  reply,
  flushSockets,
  neverRespond,
} from '../peers.ts';

const ends: (() => unknown)[] = [];
beforeEach(() => {
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout', 'setInterval', 'clearInterval', 'performance'] });
});
afterEach(async () => {
  for (const end of ends.splice(0).reverse()) await end();
  vi.useRealTimers();
});

const options: ChannelOptions = {
  tls: undefined,
  connectTimeoutMs: 1_000,
  keepaliveMs: 0,
  keepaliveTimeoutMs: 3_000,
  sendBytesMax: 1_000,
  receiveBytesMax: 1_000,
};
async function open(
  greetings: readonly ConnectionHandler[],
  more: Partial<ChannelOptions> = {},
): Promise<{ listener: ScriptedListener; channel: Channel }> {
  const listener = await ScriptedListener.open(greetings);
  ends.push(() => listener.close());
  const { address } = listener;
  const channel = connectHttp2(
    { text: address, address, secure: more.tls !== undefined, unix: false },
    { ...options, ...more },
  );
  ends.push(() => channel.close());
  return { listener, channel };
}
const answering = (): Http2Peer => new Http2Peer((stream) => reply(stream, KV.range.response.encode({ count: 3 })));

/** Returns an object whose `error` is set when `call` fails. */
function outcome(call: Promise<unknown>): { error: RpcError | undefined } {
  const result: { error: RpcError | undefined } = { error: undefined };
  call.then(
    () => undefined,
    (error: unknown) => {
      if (error instanceof RpcError) result.error = error;
    },
  );
  return result;
}
const dialing = (reason: string): string => `connection error: desc = "transport: Error while dialing: ${reason}"`;
const closing = { code: Code.Canceled, message: 'grpc: the client connection is closing', unsent: true };

describe('connectHttp2 with an unreachable server', () => {
  it('retries with a backoff of up to 1 s until the connect timeout', async () => {
    const { listener, channel } = await open([sendGarbage], { connectTimeoutMs: 5_550 });
    const failed = outcome(channel.connect());
    for (let n = 1; ; n++) {
      await until(() => listener.closed === n);
      if (failed.error !== undefined) break;
      vi.advanceTimersToNextTimer();
    }
    expect(listener.acceptedAtMs).toEqual([0, 50, 150, 350, 750, 1550, 2550, 3550, 4550]);
    expect(failed.error).toMatchObject({ code: Code.Unavailable, message: dialing(garbageError), unsent: true });
    expect(vi.getTimerCount()).toBe(0);
    // Connection retries that a call has started stop when the call is cancelled, unlike those of `connect()`.
    const call = channel.stream(Watch.watch);
    await until(() => listener.closed === 10);
    vi.advanceTimersByTime(50);
    await until(() => listener.closed === 11);
    call.cancel();
    vi.advanceTimersByTime(100);
    await until(() => listener.closed === 12);
    expect(vi.getTimerCount()).toBe(0);
  });

  it('makes only one attempt with failFast', async () => {
    const { listener, channel } = await open([sendGarbage], { failFast: true });
    const failed = outcome(channel.connect());
    await until(() => failed.error !== undefined);
    expect([failed.error?.message, listener.acceptedAtMs, vi.getTimerCount()]).toEqual([dialing(garbageError), [0], 0]);
  });

  it('holds a call until a retry connects', async () => {
    const peer = answering();
    const { listener, channel } = await open([sendGarbage, peer.accept]);
    const call = channel.unary(KV.range, {});
    await until(() => listener.closed === 1);
    vi.advanceTimersByTime(49);
    await flushSockets();
    expect(listener.acceptedAtMs).toEqual([0]);
    vi.advanceTimersByTime(1);
    expect((await call).count).toBe(3);
    expect([listener.acceptedAtMs, vi.getTimerCount()]).toEqual([[0, 50], 0]);
  });

  it('fails a call with Unavailable at the connect timeout, and ends its attempt after 20 s', async () => {
    const { listener, channel } = await open([neverRespond]);
    const failed = outcome(channel.unary(KV.range, {}));
    await until(() => listener.sockets.length === 1);
    vi.advanceTimersByTime(999);
    await flushSockets();
    expect([failed.error, listener.closed]).toEqual([undefined, 0]);
    vi.advanceTimersByTime(1);
    await until(() => failed.error !== undefined);
    expect(failed.error).toMatchObject({
      code: Code.Unavailable,
      message: dialing('connection timed out'),
      unsent: true,
    });
    // A second attempt began as the caller left. It would end early if its TCP connect were still pending.
    await until(() => listener.sockets.length === 2);
    await flushSockets();
    vi.advanceTimersByTime(18_999);
    await flushSockets();
    expect(listener.closed).toBe(0);
    vi.advanceTimersByTime(1);
    await until(() => listener.closed === 1);
    vi.advanceTimersByTime(1000);
    await until(() => listener.closed === 2);
    expect([listener.acceptedAtMs, vi.getTimerCount()]).toEqual([[0, 1000], 0]);
  });

  it("reports the earlier connection error rather than the last attempt's timeout", async () => {
    const { listener, channel } = await open([sendGarbage, neverRespond, answering().accept, neverRespond]);
    const first = outcome(channel.unary(KV.range, {}));
    await until(() => listener.closed === 1);
    vi.advanceTimersByTime(50);
    await until(() => listener.sockets.length === 2);
    vi.advanceTimersByTime(950);
    await until(() => first.error !== undefined);
    expect(first.error?.message).toBe(dialing(garbageError));
    // A successful connection clears the remembered error.
    vi.advanceTimersByTime(1_050);
    await channel.connect();
    listener.sockets[2]?.destroy();
    await until(() => !channel.ready);
    const last = outcome(channel.unary(KV.range, {}));
    await until(() => listener.sockets.length === 4);
    vi.advanceTimersByTime(1_000);
    await until(() => last.error !== undefined);
    expect(last.error?.message).toBe(dialing('connection timed out'));
  });

  it('gives the connection error as the cause of DeadlineExceeded', async () => {
    const { listener, channel } = await open([sendGarbage]);
    const failed = outcome(channel.unary(KV.range, {}, { timeoutMs: 30 }));
    await until(() => listener.closed === 1);
    vi.advanceTimersByTime(30);
    await until(() => failed.error !== undefined);
    expect(failed.error).toMatchObject({
      code: Code.DeadlineExceeded,
      message: 'context deadline exceeded',
      unsent: true,
    });
    expect((failed.error?.cause as Error).message).toBe(garbageError);
  });

  it('stops retrying when the channel is closed during or between attempts', async () => {
    const between = await open([sendGarbage]);
    const first = outcome(between.channel.connect());
    await until(() => between.listener.closed === 1);
    between.channel.close();
    await until(() => first.error !== undefined);
    expect([first.error, vi.getTimerCount()]).toMatchObject([closing, 0]);
    const within = await open([neverRespond]);
    const second = outcome(within.channel.connect());
    const call = outcome(within.channel.unary(KV.range, {}));
    await until(() => within.listener.sockets.length === 1);
    within.channel.close();
    await until(() => within.listener.closed === 1);
    expect(call.error).toMatchObject(closing);
    vi.advanceTimersByTime(50);
    await until(() => second.error !== undefined);
    expect([second.error, within.listener.sockets.length, vi.getTimerCount()]).toMatchObject([closing, 1, 0]);
  });

  it('applies one connect timeout to the TLS and HTTP/2 handshakes together', async () => {
    const folder = scratch();
    ends.push(() => folder.remove());
    const ca = new TestCA(`${folder.dir}/ca`);
    const pair = ca.issue('m', { san: 'IP:127.0.0.1' });
    const server = createTlsServer({
      cert: readFileSync(pair.cert),
      key: readFileSync(pair.key),
      ALPNProtocols: ['h2'],
    });
    let handshakes = 0;
    server.on('secureConnection', (socket) => {
      handshakes++;
      socket.on('error', () => {});
      socket.resume();
    });
    // Pause the socket, so that the test controls when the handshake continues.
    const kept: Socket[] = [];
    const { listener, channel } = await open([(socket) => void kept.push(socket.pause()), neverRespond], {
      tls: { ca: readFileSync(ca.ca) },
    });
    const failed = outcome(channel.connect());
    await until(() => kept.length === 1);
    vi.advanceTimersByTime(400);
    server.emit('connection', kept[0]);
    await until(() => handshakes === 1);
    await flushSockets();
    vi.advanceTimersByTime(599);
    await flushSockets();
    expect([failed.error, listener.closed]).toEqual([undefined, 0]);
    vi.advanceTimersByTime(1);
    await until(() => failed.error !== undefined);
    expect(failed.error?.message).toBe(dialing('connection timed out'));
    const unheard = outcome(channel.connect());
    await flushSockets();
    vi.advanceTimersByTime(999);
    await flushSockets();
    expect(unheard.error).toBeUndefined();
    vi.advanceTimersByTime(1);
    await until(() => unheard.error !== undefined);
    expect(unheard.error?.message).toBe(dialing('connection timed out'));
    channel.close();
    expect(vi.getTimerCount()).toBe(0);
  });
});

describe('connectHttp2 call deadline', () => {
  it('is sent to the server and cancels the stream when it expires', async () => {
    const peer = new Http2Peer();
    const { channel } = await open([peer.accept]);
    await channel.connect();
    const failed = outcome(channel.unary(KV.range, {}, { timeoutMs: 300 }));
    await until(() => peer.requests.length === 1);
    expect(peer.requests[0]?.headers['grpc-timeout']).toBe('300m');
    vi.advanceTimersByTime(299);
    await flushSockets();
    expect(failed.error).toBeUndefined();
    vi.advanceTimersByTime(1);
    await until(() => failed.error !== undefined && peer.requests[0]?.stream.closed === true);
    expect(failed.error).toMatchObject({
      code: Code.DeadlineExceeded,
      message: 'context deadline exceeded',
      unsent: false,
    });
    expect([failed.error?.cause, peer.requests[0]?.stream.rstCode]).toEqual([undefined, Http2ErrorCode.cancel]);
  });

  it("expires on time even beyond setTimeout's maximum delay", async () => {
    const peer = new Http2Peer();
    const { channel } = await open([peer.accept]);
    await channel.connect();
    const timerMsMax = 2 ** 31 - 1;
    const failed = outcome(channel.unary(KV.range, {}, { timeoutMs: timerMsMax + 1_000 }));
    await until(() => peer.requests.length === 1);
    expect(peer.requests[0]?.headers['grpc-timeout']).toBe('2147485S');
    for (const ms of [timerMsMax, 999]) {
      vi.advanceTimersByTime(ms);
      await flushSockets();
      expect([failed.error, vi.getTimerCount()]).toEqual([undefined, 1]);
    }
    vi.advanceTimersByTime(1);
    await until(() => failed.error !== undefined);
    expect(failed.error?.code).toBe(Code.DeadlineExceeded);
  });

  it('uses no timer when unset or after the call completes', async () => {
    const peer = new Http2Peer((stream, n) => {
      if (n > 1) reply(stream, KV.range.response.encode({ count: 3 }));
    });
    const { channel } = await open([peer.accept]);
    await channel.connect();
    channel.stream(Watch.watch);
    await until(() => peer.requests.length === 1);
    expect([peer.requests[0]?.headers['grpc-timeout'], vi.getTimerCount()]).toEqual([undefined, 0]);
    const call = channel.unary(KV.range, {}, { timeoutMs: 300 });
    expect(vi.getTimerCount()).toBe(1);
    expect((await call).count).toBe(3);
    expect(vi.getTimerCount()).toBe(0);
  });
});

describe('connectHttp2 keepalive', () => {
  const pong = frame(Http2FrameType.ping, Http2Flag.ack, 0, Buffer.alloc(8));
  async function pinged(
    more: Partial<ChannelOptions>,
  ): Promise<{ peer: FramePeer; channel: Channel; pings: () => Promise<number> }> {
    const peer = new FramePeer();
    const { channel } = await open([peer.accept], more);
    await channel.connect();
    const pings = async (): Promise<number> =>
      (await peer.flushAndTake()).filter((f) => f.type === Http2FrameType.ping).length;
    return { peer, channel, pings };
  }
  /** Advances the clock by `ms`, and returns the number of pings received. */
  const within = (ms: number, pings: () => Promise<number>): Promise<number> => {
    vi.advanceTimersByTime(ms);
    return pings();
  };

  it('pings at most every 10 s while calls are open, and disconnects without a reply', async () => {
    const { peer, channel, pings } = await pinged({ keepaliveMs: 2_000 });
    expect(await within(10_000, pings)).toBe(0);
    let status: Status | undefined;
    const stream = channel.stream(Watch.watch);
    stream.onEnd = (s) => (status = s);
    expect(await within(9_999, pings)).toBe(0);
    expect(await within(1, pings)).toBe(1);
    peer.send(pong);
    await peer.flushAndTake();
    // The ping was answered in time, so its timeout has no effect.
    expect(await within(9_999, pings)).toBe(0);
    expect(await within(1, pings)).toBe(1);
    expect(await within(2_999, pings)).toBe(0);
    expect([channel.ready, status]).toEqual([true, undefined]);
    // The `pings` helper makes the server send a frame, which has restarted the 3 s keepalive timeout.
    vi.advanceTimersByTime(3_001);
    await until(() => status !== undefined);
    expect([channel.ready, status]).toEqual([
      false,
      { code: Code.Unavailable, message: 'error reading from server: EOF' },
    ]);
    // The ping timer stops after the disconnect.
    vi.advanceTimersByTime(10_000);
    expect(vi.getTimerCount()).toBe(0);
  });

  it('extends the ping timeout while other data arrives', async () => {
    const { peer, channel, pings } = await pinged({ keepaliveMs: 12_000, keepaliveWithoutCalls: true });
    expect(await within(12_000, pings)).toBe(1);
    const before = channel.bytesRead;
    peer.send(frame(Http2FrameType.windowUpdate, 0, 0, u32(1)));
    await until(() => channel.bytesRead !== before);
    vi.advanceTimersByTime(3_000);
    expect(channel.ready).toBe(true);
    vi.advanceTimersByTime(3_000);
    expect(channel.ready).toBe(false);
  });

  it.each([0, -1_000])('waits 20 s for the reply to a ping if the timeout is %i', async (keepaliveTimeoutMs) => {
    const { channel } = await pinged({ keepaliveMs: 60_000, keepaliveTimeoutMs, keepaliveWithoutCalls: true });
    vi.advanceTimersByTime(60_000 + 19_999);
    expect(channel.ready).toBe(true);
    vi.advanceTimersByTime(1);
    expect(channel.ready).toBe(false);
  });

  it('pings without calls if keepaliveWithoutCalls is set, and never with keepaliveMs 0', async () => {
    const { pings } = await pinged({ keepaliveMs: 12_000, keepaliveWithoutCalls: true });
    expect(await within(11_999, pings)).toBe(0);
    expect(await within(1, pings)).toBe(1);
    const before = vi.getTimerCount();
    const quiet = await pinged({ keepaliveMs: 0, keepaliveWithoutCalls: true });
    expect(vi.getTimerCount()).toBe(before);
    expect(quiet.channel.ready).toBe(true);
  });

  it('doubles the ping interval after a too_many_pings GOAWAY', async () => {
    const { peer, channel, pings } = await pinged({ keepaliveMs: 12_000, keepaliveWithoutCalls: true });
    const periods: number[] = [];
    const goaways: readonly (readonly [number, string])[] = [
      [Http2ErrorCode.enhanceYourCalm, 'too many calls'],
      [Http2ErrorCode.noError, 'too_many_pings'],
      [Http2ErrorCode.enhanceYourCalm, 'too_many_pings'],
      [Http2ErrorCode.enhanceYourCalm, 'too_many_pings'],
    ];
    for (const [code, text] of goaways) {
      peer.send(frame(Http2FrameType.goaway, 0, 0, Buffer.concat([u32(0, code), Buffer.from(text)])));
      await until(() => !channel.ready);
      await channel.connect();
      let waited = 0;
      do waited += 12_000;
      while ((await within(12_000, pings)) === 0);
      periods.push(waited);
      peer.send(pong);
      await peer.flushAndTake();
    }
    expect(periods).toEqual([12_000, 12_000, 24_000, 48_000]);
  });
});
