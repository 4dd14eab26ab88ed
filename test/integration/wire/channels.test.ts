// Tests the builtin and grpc-js client channels against node:http2 servers, and against raw frames where exact bytes
// matter.
import { getEventListeners } from 'node:events';
import { readFileSync } from 'node:fs';
import { createSecureServer, type ServerHttp2Stream } from 'node:http2';
import type { AddressInfo } from 'node:net';
import type { TLSSocket } from 'node:tls';
import { afterEach, describe, expect, it, vi } from 'vitest';
import type { RangeStreamResponse } from '../../../src/api/gen/etcdserverpb.ts';
import { KV, Watch } from '../../../src/api/gen/methods.ts';
import { Code, RpcError, type Status } from '../../../src/api/status.ts';
import { utf8Bytes } from '../../../src/base/bytes.ts';
import type { Channel, ClientStream } from '../../../src/wire/channel.ts';
import type { ChannelOptions } from '../../../src/wire/client/channel-options.ts';
import { Http2ErrorCode, Http2Flag, Http2FrameType } from '../../../src/wire/h2/frames.ts';
import { connectGrpcJs } from '../../../src/wire/client/grpc-js-channel.ts';
import { connectHttp2 } from '../../../src/wire/client/http2-channel.ts';
import { frame, type Frame, message, u32 } from '../../conformance/wire/raw-http2.ts';
import { TestCA } from '../../support/certificates.ts';
import { scratch } from '../../support/member.ts';
import { unreachableEndpoint } from '../../support/unreachable-endpoint.ts';
import { until } from '../../support/wait.mjs';
import {
  type RecordedRequest,
  responseHeaders,
  dataFrames,
  FramePeer,
  type ConnectionHandler,
  Http2Peer,
  ScriptedListener,
  reply,
  trailers,
} from './peers.ts';

const ends: (() => unknown)[] = [];
afterEach(async () => {
  for (const end of ends.splice(0).reverse()) await end();
});

const gathering: typeof connectHttp2 = (target, options) => connectHttp2(target, { ...options, gatherMs: 2 });

describe.each([
  ['connectHttp2', connectHttp2],
  ['connectHttp2 with batched reads', gathering],
  ['connectGrpcJs', connectGrpcJs],
])('%s', (_name, connect) => {
  const isOurs = connect !== connectGrpcJs;
  /** Declares a test that is skipped for grpc-js, which handles the tested behaviour internally without exposing it. */
  const ours = it.skipIf(!isOurs);

  const options: ChannelOptions = {
    tls: undefined,
    connectTimeoutMs: 20_000,
    keepaliveMs: 0,
    keepaliveTimeoutMs: 0,
    sendBytesMax: 1_000_000,
    receiveBytesMax: 1_000_000,
  };
  function channelTo(address: string, more: Partial<ChannelOptions> = {}, unix = false): Channel {
    const channel = connect({ text: address, address, secure: more.tls !== undefined, unix }, { ...options, ...more });
    ends.push(() => channel.close());
    return channel;
  }
  async function openListener(greet: ConnectionHandler, path?: string): Promise<ScriptedListener> {
    const listener = await ScriptedListener.open([greet], path);
    ends.push(() => listener.close());
    return listener;
  }
  /** Starts a node:http2 server, and creates a channel to it. */
  async function served(
    answer?: (stream: ServerHttp2Stream, n: number) => void,
    more?: Partial<ChannelOptions>,
  ): Promise<{ readonly peer: Http2Peer; readonly listener: ScriptedListener; readonly channel: Channel }> {
    const peer = new Http2Peer(answer);
    const listener = await openListener(peer.accept);
    return { peer, listener, channel: channelTo(listener.address, more) };
  }
  /** Starts a server that sends raw HTTP/2 frames, and connects a channel to it. */
  async function framed(
    more?: Partial<ChannelOptions>,
  ): Promise<{ readonly peer: FramePeer; readonly listener: ScriptedListener; readonly channel: Channel }> {
    const peer = new FramePeer();
    const listener = await openListener(peer.accept);
    const channel = channelTo(listener.address, more);
    await channel.connect();
    return { peer, listener, channel };
  }

  const counted = (count: number): Uint8Array => KV.range.response.encode({ count });
  const answerThree = (stream: ServerHttp2Stream): void => reply(stream, counted(3));
  const three = async (channel: Channel): Promise<void> => {
    expect((await channel.unary(KV.range, { key: utf8Bytes('k') })).count).toBe(3);
  };

  it('counts the bytes of an incomplete response in bytesRead', async () => {
    const { channel } = await served((stream, n) => {
      if (n === 1) return answerThree(stream);
      stream.respond({ ':status': 200, 'content-type': 'application/grpc' });
      stream.write(message(Buffer.alloc(60_000)).subarray(0, 50_000));
    });
    await three(channel);
    const before = channel.bytesRead ?? NaN;
    void channel.unary(KV.range, {}).catch(() => undefined);
    await until(() => (channel.bytesRead ?? NaN) >= before + 50_000);
  });

  /** Returns a failed call's status, and whether its request was certainly not sent. */
  async function failure(call: Promise<unknown>): Promise<Status & { readonly unsent: boolean }> {
    const error = await call.then(
      () => undefined,
      (e: unknown) => e,
    );
    if (!(error instanceof RpcError)) throw new Error(`not refused: ${String(error)}`);
    return { ...error.status, unsent: error.unsent };
  }
  /** Waits until the server has received a complete request. */
  const requested = (peer: FramePeer): Promise<true> =>
    until(() => peer.take().some((f) => f.type === Http2FrameType.data && (f.flags & Http2Flag.endStream) !== 0));

  interface Heard<Res> {
    readonly messages: Res[];
    status: Status | undefined;
    ends: number;
  }
  function hear<Res>(stream: ClientStream<never, Res>): Heard<Res> {
    const heard: Heard<Res> = { messages: [], status: undefined, ends: 0 };
    stream.onMessage = (m) => heard.messages.push(m);
    stream.onEnd = (status) => {
      heard.status = status;
      heard.ends++;
    };
    return heard;
  }
  const watchOf = (key: string): { readonly createRequest: { readonly key: Uint8Array } } => ({
    createRequest: { key: utf8Bytes(key) },
  });
  const framedWatches = (...keys: readonly string[]): Buffer =>
    Buffer.concat(keys.map((key) => message(Watch.watch.request.encode(watchOf(key)))));

  const good = { code: Code.OK, message: '' };
  const unended = { code: Code.Internal, message: 'server closed the stream without sending trailers' };
  const cancelled = { code: Code.Canceled, message: 'context canceled' };
  const closing = { code: Code.Canceled, message: 'grpc: the client connection is closing' };
  const cut = { code: Code.Unavailable, message: 'error reading from server: EOF' };

  describe('a request', () => {
    it("carries the gRPC headers, the caller's metadata and the framed message", async () => {
      const { peer, listener, channel } = await served(answerThree);
      const request = { key: utf8Bytes('abc') };
      const metadata = { token: 'a.1', 'x-bin': '\x00\xff\x80a' };
      expect(await channel.unary(KV.range, request, { metadata })).toMatchObject({ count: 3 });
      await until(() => peer.requests[0]?.complete === true);
      expect(peer.requests[0]?.headers).toMatchObject({
        ':method': 'POST',
        ':scheme': 'http',
        ':path': '/etcdserverpb.KV/Range',
        ':authority': listener.address,
        'content-type': 'application/grpc',
        te: 'trailers',
        token: 'a.1',
        // Binary metadata is sent as base64, with or without padding.
        'x-bin': expect.stringMatching(/^AP\+AYQ(==)?$/) as string,
      });
      expect(peer.requests[0]?.body).toEqual(message(KV.range.request.encode(request)));
    });

    it('fails unsent when its metadata has an invalid header character', async () => {
      const { peer, channel } = await served(answerThree);
      const refused = await failure(channel.unary(KV.range, {}, { metadata: { token: 'a\nb' } }));
      expect(refused).toMatchObject({ code: Code.Unavailable, unsent: true });
      expect(refused.message).toContain('invalid character in header token');
      await three(channel);
      expect(peer.requests).toHaveLength(1);
    });

    it('buffers its messages until connected and ignores those after half-close', async () => {
      const { peer, channel } = await served();
      const [early, late] = [channel.stream(Watch.watch), channel.stream(Watch.watch)];
      early.send(watchOf('a'));
      early.send(watchOf('b'));
      early.halfClose();
      early.send(watchOf('c'));
      await until(() => peer.requests[0]?.complete === true && peer.requests.length === 2);
      expect(peer.requests[0]?.body).toEqual(framedWatches('a', 'b'));
      late.send(watchOf('d'));
      late.send(watchOf('e'));
      await until(() => peer.requests[1]?.body.length === framedWatches('d', 'e').length);
      expect(peer.requests[1]?.complete).toBe(false);
      late.halfClose();
      late.send(watchOf('f'));
      late.halfClose();
      await until(() => peer.requests[1]?.complete === true);
      expect(peer.requests[1]?.body).toEqual(framedWatches('d', 'e'));
    });

    it('is sent up to sendBytesMax and fails with ResourceExhausted above it', async () => {
      // The protobuf tag and length add two bytes, so a 98-byte key makes a 100-byte message.
      const { peer, channel } = await served(answerThree, { sendBytesMax: 100 });
      await channel.unary(KV.range, { key: Buffer.alloc(98) });
      const tooLarge = {
        code: Code.ResourceExhausted,
        message: 'trying to send message larger than max (101 vs. 100)',
      };
      expect(await failure(channel.unary(KV.range, { key: Buffer.alloc(99) }))).toMatchObject(tooLarge);
      const open = await served(undefined, { sendBytesMax: 100 });
      const stream = open.channel.stream(KV.rangeStream);
      const heard = hear(stream);
      stream.send({ key: Buffer.alloc(98) });
      await until(() => open.peer.requests[0]?.body.length === 105);
      stream.send({ key: Buffer.alloc(99) });
      await until(() => open.peer.requests[0]?.stream.closed === true);
      expect([heard.status, open.peer.requests[0]?.stream.rstCode]).toEqual([tooLarge, Http2ErrorCode.cancel]);
      expect(peer.requests.every((a) => a.body.length <= 105)).toBe(true);
    });
  });

  describe('a response', () => {
    it.each<[string, Parameters<ServerHttp2Stream['respond']>[0], Record<string, string> | undefined, Status]>([
      [
        'trailers',
        { ':status': 200, 'content-type': 'application/grpc' },
        { 'grpc-status': '5', 'grpc-message': 'a%20b' },
        { code: 5, message: 'a b' },
      ],
      [
        'headers alone',
        { ':status': 200, 'content-type': 'application/grpc', 'grpc-status': '9', 'grpc-message': 'c' },
        undefined,
        { code: 9, message: 'c' },
      ],
      [
        'headers with a non-200 HTTP status',
        { ':status': 503, 'grpc-status': '8' },
        undefined,
        { code: 8, message: '' },
      ],
      [
        'trailers without grpc-status',
        { ':status': 200, 'content-type': 'application/grpc+proto' },
        { x: '1' },
        { code: Code.Internal, message: 'server closed the stream without sending trailers' },
      ],
      [
        'a non-gRPC web page',
        { ':status': 200, 'content-type': 'text/html' },
        undefined,
        isOurs ? { code: Code.Unknown, message: 'unexpected content-type "text/html" received from server' } : unended,
      ],
      [
        'a response without gRPC headers',
        { ':status': 200 },
        undefined,
        isOurs ? { code: Code.Unknown, message: 'unexpected content-type "" received from server' } : unended,
      ],
      [
        'the HTTP error of a gateway',
        { ':status': 503, 'content-type': 'application/grpc' },
        undefined,
        { code: Code.Unavailable, message: 'unexpected HTTP status code received from server: 503' },
      ],
      [
        'the HTTP error of a non-gRPC server',
        { ':status': 404, 'content-type': 'text/plain' },
        undefined,
        { code: Code.Unimplemented, message: 'unexpected HTTP status code received from server: 404' },
      ],
    ])('gets its gRPC status from %s', async (_what, head, last, status) => {
      const { channel } = await served((stream) => {
        stream.respond(head, last === undefined ? { endStream: true } : { waitForTrailers: true });
        stream.on('wantTrailers', () => stream.sendTrailers(last ?? {}));
        if (last !== undefined) stream.end();
      });
      expect(await failure(channel.unary(KV.range, {}))).toEqual({ ...status, unsent: false });
    });

    it('without a message fails a unary call but ends a stream normally', async () => {
      const { channel } = await served((stream) =>
        stream.respond({ ':status': 200, 'content-type': 'application/grpc', 'grpc-status': '0' }, { endStream: true }),
      );
      expect(await failure(channel.unary(KV.range, {}))).toMatchObject({
        code: Code.Internal,
        message: 'cardinality violation: received no response message',
      });
      const heard = hear(channel.stream(KV.rangeStream));
      await until(() => heard.ends > 0);
      expect(heard).toEqual({ messages: [], status: good, ends: 1 });
    });

    const bodies = [1, 2, 3].map((count) => KV.rangeStream.response.encode({ rangeResponse: { count } }));
    const all = Buffer.concat(bodies.map(message));

    /** Starts a server-streaming call, and waits until the server has received the whole request. */
    const askAll = async (channel: Channel, peer: FramePeer): Promise<Heard<RangeStreamResponse>> => {
      const stream = channel.stream(KV.rangeStream);
      const heard = hear(stream);
      stream.halfClose();
      await requested(peer);
      return heard;
    };

    it.each([1, 7, all.length])('is read from frames of %i bytes', async (most) => {
      const { peer, channel } = await framed();
      const heard = await askAll(channel, peer);
      peer.send(responseHeaders(1), dataFrames(1, all, most), trailers(1, ['grpc-status', '0']));
      await until(() => heard.ends > 0);
      expect([heard.messages.map((m) => m.rangeResponse?.count), heard.status]).toEqual([[1, 2, 3], good]);
    });

    it.each<[string, Uint8Array, string, Status, number]>([
      // grpc-js trusts the OK status, even though the last message is truncated.
      [
        'ends within a message',
        all.subarray(0, -1),
        '0',
        isOurs ? { code: Code.Internal, message: 'unexpected EOF' } : good,
        2,
      ],
      [
        'ends within a length prefix',
        all.subarray(0, 3),
        '0',
        isOurs ? { code: Code.Internal, message: 'unexpected EOF' } : good,
        0,
      ],
      ['ends within a message with an error status', all.subarray(0, -1), '5', { code: Code.NotFound, message: '' }, 2],
      [
        'is unexpectedly compressed',
        Buffer.concat([all, Buffer.of(1, 0, 0, 0, 0), all]),
        '0',
        { code: Code.Internal, message: 'grpc: compressed flag set with identity or empty encoding' },
        3,
      ],
      [
        'cannot be decoded',
        Buffer.concat([all, message(Buffer.of(0xff)), all]),
        '0',
        {
          code: Code.Internal,
          message: expect.stringMatching(/^grpc: failed to unmarshal the received message: ./) as string,
        },
        3,
      ],
    ])('that %s delivers its complete messages, then the expected status', async (_what, body, code, status, count) => {
      const { peer, channel } = await framed();
      const heard = await askAll(channel, peer);
      const broken = count === 3;
      // Omit the trailers where the client must reset the stream, since Node does not reset an ended
      // stream.
      peer.send(responseHeaders(1), dataFrames(1, body), ...(broken ? [] : [trailers(1, ['grpc-status', code])]));
      await until(() => heard.ends > 0);
      expect([heard.messages.length, heard.status, heard.ends]).toEqual([count, status, 1]);
      expect((await peer.flushAndTake()).filter((f) => f.type === Http2FrameType.rstStream)).toHaveLength(
        broken ? 1 : 0,
      );
    });

    it('delivers no further messages once onMessage cancels the call', async () => {
      const { peer, channel } = await framed();
      const stream = channel.stream(KV.rangeStream);
      const heard = hear(stream);
      const tell = stream.onMessage;
      stream.onMessage = (m) => {
        tell?.(m);
        stream.cancel();
      };
      stream.halfClose();
      await requested(peer);
      peer.send(responseHeaders(1), dataFrames(1, all));
      await until(() => heard.ends > 0);
      expect([heard.messages.length, heard.status]).toEqual([1, cancelled]);
    });

    it('is accepted up to receiveBytesMax and fails with ResourceExhausted above it', async () => {
      const { peer, channel } = await framed({ receiveBytesMax: 100 });
      // The two nested protobuf fields each add two bytes for tag and length.
      const answer = (bytes: number): Buffer =>
        message(KV.range.response.encode({ kvs: [{ key: Buffer.alloc(bytes - 4) }] }));
      const exact = channel.unary(KV.range, {});
      await requested(peer);
      peer.send(responseHeaders(1), dataFrames(1, answer(100)), trailers(1, ['grpc-status', '0']));
      expect((await exact).kvs[0]?.key).toHaveLength(96);
      const larger = failure(channel.unary(KV.range, {}));
      await requested(peer);
      peer.send(responseHeaders(3), dataFrames(3, answer(101).subarray(0, 5)));
      expect(await larger).toEqual({
        code: Code.ResourceExhausted,
        message: 'grpc: received message larger than max (101 vs. 100)',
        unsent: false,
      });
      expect((await peer.flushAndTake()).map((f) => [f.type, f.id])).toEqual([[Http2FrameType.rstStream, 3]]);
    });

    ours('of which nothing is wanted now holds its server back, and tells its end last', async () => {
      const peer = new FramePeer();
      const channel = channelTo((await openListener(peer.accept)).address);
      const stream = channel.stream(KV.rangeStream);
      const heard = hear(stream);
      stream.onMessage = (m) => {
        heard.messages.push(m);
        stream.pause();
      };
      // Pause before the connection is established.
      stream.pause();
      await until(() => peer.take().some((f) => f.type === Http2FrameType.headers));
      const large = message(
        KV.rangeStream.response.encode({ rangeResponse: { kvs: [{ value: Buffer.alloc(300_000) }] } }),
      );
      const windows = (frames: readonly Frame[]): unknown[] =>
        frames.filter((f) => f.type === Http2FrameType.windowUpdate).map((f) => [f.id, f.payload.readUInt32BE()]);
      const state = async (): Promise<unknown[]> => [heard.messages.length, windows(await peer.flushAndTake())];
      peer.send(responseHeaders(1), dataFrames(1, Buffer.concat([large, large])));
      expect(await state()).toEqual([0, []]);
      stream.resume();
      expect(await state()).toEqual([1, []]);
      stream.resume();
      expect(await state()).toEqual([2, []]);
      // Once both messages are consumed, the client restores the flow-control window by their size.
      stream.resume();
      expect(await state()).toEqual([2, [[1, 2 * large.length]]]);
      stream.resume();
      stream.pause();
      peer.send(trailers(1, ['grpc-status', '0']));
      expect([await state(), heard.status]).toEqual([[2, []], undefined]);
      stream.resume();
      expect([heard.status, heard.ends]).toEqual([good, 1]);
    });
  });

  describe('a stream that its server resets', () => {
    it('maps the HTTP/2 error to a gRPC code, and counts as unsent on REFUSED_STREAM', async () => {
      const { peer, channel } = await framed();
      const seen: unknown[] = [];
      const codes = [
        Http2ErrorCode.noError,
        Http2ErrorCode.protocolError,
        Http2ErrorCode.refusedStream,
        Http2ErrorCode.cancel,
        Http2ErrorCode.enhanceYourCalm,
        Http2ErrorCode.inadequateSecurity,
        Http2ErrorCode.http11Required,
        99,
      ];
      for (const [i, code] of codes.entries()) {
        const call = failure(channel.unary(KV.range, {}));
        await requested(peer);
        peer.send(frame(Http2FrameType.rstStream, 0, 2 * i + 1, u32(code)));
        const { code: status, message, unsent } = await call;
        seen.push([status, message.replace('stream terminated by RST_STREAM with error code: ', ''), unsent]);
      }
      expect(seen).toEqual([
        // grpc-js reports a stream that ends without trailers as a broken connection.
        isOurs
          ? [Code.Internal, 'server closed the stream without sending trailers', false]
          : [cut.code, cut.message, false],
        [Code.Internal, 'PROTOCOL_ERROR', false],
        [Code.Unavailable, 'REFUSED_STREAM', true],
        [Code.Canceled, 'CANCEL', false],
        [Code.ResourceExhausted, 'ENHANCE_YOUR_CALM', false],
        [Code.PermissionDenied, 'INADEQUATE_SECURITY', false],
        [Code.Internal, 'HTTP_1_1_REQUIRED', false],
        [Code.Internal, '99', false],
      ]);
    });

    it.each([
      ['PROTOCOL_ERROR', Http2ErrorCode.protocolError, Code.Internal],
      ['REFUSED_STREAM', Http2ErrorCode.refusedStream, Code.Unavailable],
      ['CANCEL', Http2ErrorCode.cancel, Code.Canceled],
      ['ENHANCE_YOUR_CALM', Http2ErrorCode.enhanceYourCalm, Code.ResourceExhausted],
      ['99', 99, Code.Internal],
    ])('reports %s in the same way while the request is still being written', async (name, reset, code) => {
      const { peer, channel } = await framed();
      const expected = { code, message: `stream terminated by RST_STREAM with error code: ${name}` };
      const resetStream = async (id: number): Promise<void> => {
        await until(() => peer.take().some((f) => f.type === Http2FrameType.headers && f.id === id));
        peer.send(frame(Http2FrameType.rstStream, 0, id, u32(reset)));
      };
      // The key exceeds the flow-control window, which the peer never opens.
      const key = 'k'.repeat(200_000);
      const call = failure(channel.unary(KV.range, { key: utf8Bytes(key) }));
      await resetStream(1);
      expect(await call).toEqual({ ...expected, unsent: name === 'REFUSED_STREAM' });
      const stream = channel.stream(Watch.watch);
      const heard = hear(stream);
      stream.send(watchOf(key));
      await resetStream(3);
      await until(() => heard.ends > 0);
      expect(heard.status).toEqual(expected);
    });

    it('ends with DeadlineExceeded if its deadline has passed', async () => {
      const { peer, channel } = await framed();
      const call = failure(channel.unary(KV.range, {}, { timeoutMs: 60_000 }));
      await requested(peer);
      const [later, wallLater] = [performance.now() + 60_000, Date.now() + 60_000];
      const now = isOurs
        ? vi.spyOn(performance, 'now').mockReturnValue(later)
        : vi.spyOn(Date, 'now').mockReturnValue(wallLater);
      try {
        peer.send(frame(Http2FrameType.rstStream, 0, 1, u32(Http2ErrorCode.cancel)));
        expect((await call).code).toBe(Code.DeadlineExceeded);
      } finally {
        now.mockRestore();
      }
    });
  });

  describe('call cancellation', () => {
    const isReset = (asked: RecordedRequest | undefined): boolean =>
      asked?.stream.closed === true && asked.stream.rstCode === Http2ErrorCode.cancel;

    it('ends the call immediately on the client and the server', async () => {
      const { peer, channel } = await served((stream, n) => {
        if (n > 2) answerThree(stream);
      });
      const abort = new AbortController();
      const unary = failure(channel.unary(KV.range, {}, { signal: abort.signal }));
      const stream = channel.stream(Watch.watch);
      const heard = hear(stream);
      await until(() => peer.requests.length === 2);
      abort.abort();
      expect(await unary).toEqual({ ...cancelled, unsent: false });
      stream.cancel();
      stream.cancel();
      expect(heard.ends).toBe(0);
      await until(() => heard.ends > 0);
      stream.cancel();
      stream.send(watchOf('late'));
      await until(() => peer.requests.every(isReset));
      expect(heard).toEqual({ messages: [], status: cancelled, ends: 1 });
      // A call with an already aborted signal is never sent.
      expect(await failure(channel.unary(KV.range, {}, { signal: abort.signal }))).toEqual({
        ...cancelled,
        unsent: true,
      });
      await three(channel);
      expect(peer.requests).toHaveLength(3);
    });

    it('prevents the call from being sent if the channel is not yet connected', async () => {
      const { peer, channel } = await served(answerThree);
      const stream = channel.stream(Watch.watch);
      const heard = hear(stream);
      stream.send(watchOf('a'));
      stream.cancel();
      await three(channel);
      expect([heard.status, peer.requests.length]).toEqual([cancelled, 1]);
    });

    it('removes its AbortSignal listener when the call completes', async () => {
      const { channel } = await served(answerThree);
      const { signal } = new AbortController();
      const call = channel.unary(KV.range, {}, { signal });
      expect(getEventListeners(signal, 'abort')).toHaveLength(1);
      await call;
      expect(getEventListeners(signal, 'abort')).toHaveLength(0);
    });
  });

  describe('a connection', () => {
    it('is opened on demand and shared by all calls', async () => {
      const { peer, channel, listener } = await served(answerThree);
      expect([channel.ready, channel.endpoint]).toEqual([false, listener.address]);
      await Promise.all([three(channel), three(channel), channel.connect()]);
      expect(channel.ready).toBe(true);
      await channel.connect();
      await three(channel);
      expect([peer.sessions.length, peer.requests.length]).toEqual([1, 3]);
    });

    it('fails its calls when it is lost, and is reopened for the next call', async () => {
      const { peer, channel, listener } = await served((stream, n) => {
        if (n > 1) answerThree(stream);
      });
      const call = failure(channel.unary(KV.range, {}));
      await until(() => peer.requests.length === 1);
      listener.sockets[0]?.destroy();
      expect([await call, channel.ready]).toEqual([{ ...cut, unsent: false }, false]);
      await three(channel);
      expect(peer.sessions).toHaveLength(2);
    });

    it('finishes its calls after GOAWAY while new calls use a new connection', async () => {
      const [old, next] = [new FramePeer(), new Http2Peer(answerThree)];
      const listener = await ScriptedListener.open([old.accept, next.accept]);
      ends.push(() => listener.close());
      const channel = channelTo(listener.address);
      const first = three(channel);
      await requested(old);
      old.send(frame(Http2FrameType.goaway, 0, 0, u32(1, Http2ErrorCode.noError)));
      await until(() => !channel.ready);
      await three(channel);
      expect([listener.closed, next.requests.length]).toEqual([0, 1]);
      old.send(responseHeaders(1), dataFrames(1, message(counted(3))), trailers(1, ['grpc-status', '0']));
      await first;
      await until(() => listener.closed === 1);
      // Closing the old connection must not affect the new one.
      expect(channel.ready).toBe(true);
      await three(channel);
      expect([listener.sockets.length, next.requests.length]).toEqual([2, 2]);
    });

    it('marks a call as unsent when GOAWAY shows that it was not processed', async () => {
      const { peer, channel } = await framed();
      const call = failure(channel.unary(KV.range, {}));
      await requested(peer);
      peer.send(frame(Http2FrameType.goaway, 0, 0, u32(0, Http2ErrorCode.noError)));
      expect(await call).toMatchObject({ code: Code.Unavailable, unsent: true });
    });

    it('fails calls with Unavailable and the dial error when it is refused', async () => {
      const message = `connection error: desc = "transport: Error while dialing: connect ECONNREFUSED ${unreachableEndpoint}"`;
      const channel = channelTo(unreachableEndpoint, { failFast: true });
      await expect(channel.connect()).rejects.toMatchObject({
        code: Code.Unavailable,
        message,
        unsent: true,
        ...(isOurs && { cause: { code: 'ECONNREFUSED' } }),
      });
      await expect(channel.unary(KV.range, {})).rejects.toMatchObject({ message, unsent: true });
      const heard = hear(channel.stream(Watch.watch));
      await until(() => heard.ends > 0);
      expect(heard.status).toEqual({ code: Code.Unavailable, message });
    });

    it("works over a Unix socket, with the socket's file name as :authority", async () => {
      const folder = scratch();
      ends.push(() => folder.remove());
      const peer = new Http2Peer(answerThree);
      const listener = await openListener(peer.accept, `${folder.dir}/m.sock`);
      await three(channelTo(listener.address, {}, true));
      expect(peer.requests[0]?.headers).toMatchObject({ ':authority': 'm.sock', ':scheme': 'http' });
    });

    it('sends a host name but no IP address as TLS SNI, and rejects a mismatched server', async () => {
      const folder = scratch();
      ends.push(() => folder.remove());
      const testCA = new TestCA(`${folder.dir}/ca`);
      const pair = testCA.issue('m', { san: 'IP:127.0.0.1,DNS:m.test' });
      const server = createSecureServer({ cert: readFileSync(pair.cert), key: readFileSync(pair.key) });
      const seen: unknown[] = [];
      server.on('stream', (stream, headers) => {
        const { session } = stream;
        seen.push([headers[':scheme'], session?.alpnProtocol, (session?.socket as TLSSocket | undefined)?.servername]);
        answerThree(stream);
      });
      await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
      ends.push(() => server.close());
      const address = `127.0.0.1:${(server.address() as AddressInfo).port}`;
      const ca = readFileSync(testCA.ca);
      await three(channelTo(address, { tls: { ca } }));
      await three(channelTo(address, { tls: { ca, serverName: 'm.test' } }));
      const other = channelTo(address, { tls: { ca, serverName: 'other.test' }, failFast: true });
      expect((await failure(other.unary(KV.range, {}))).message).toContain(
        'x509: certificate is valid for m.test, not other.test',
      );
      await three(channelTo(address, { tls: { ca, serverName: 'other.test', insecureSkipVerify: true } }));
      expect(seen).toEqual([
        // grpc-js cannot omit the SNI name.
        ['https', 'h2', isOurs ? false : 'localhost'],
        ['https', 'h2', 'm.test'],
        ['https', 'h2', 'other.test'],
      ]);
    });
  });

  describe('shutdown', () => {
    const told = (frames: readonly Frame[]): unknown[] =>
      frames.map((f) => [f.type, f.id, f.payload.readUInt32BE(f.type === Http2FrameType.goaway ? 4 : 0)]);

    it('close() cancels calls, sends GOAWAY and rejects new calls', async () => {
      const { peer, channel, listener } = await framed();
      const call = failure(channel.unary(KV.range, {}));
      await requested(peer);
      channel.close();
      channel.close();
      expect([await call, channel.ready]).toEqual([{ ...closing, unsent: false }, false]);
      await until(() => listener.closed === 1);
      expect(told(peer.take()).slice(0, 2)).toEqual([
        [Http2FrameType.rstStream, 1, Http2ErrorCode.cancel],
        [Http2FrameType.goaway, 0, Http2ErrorCode.noError],
      ]);
      expect(await failure(channel.unary(KV.range, {}))).toEqual({ ...closing, unsent: true });
      expect(listener.sockets).toHaveLength(1);
    });

    it('drain() rejects new calls and disconnects after the last pending one', async () => {
      const { peer, channel, listener } = await served();
      const last = three(channel);
      await until(() => peer.requests.length === 1);
      let drained = 0;
      channel.drain(() => drained++);
      expect(await failure(channel.unary(KV.range, {}))).toEqual({
        code: Code.Unavailable,
        message: 'the connection is draining',
        unsent: true,
      });
      expect(drained).toBe(0);
      answerThree(peer.requests[0]?.stream as ServerHttp2Stream);
      await last;
      await until(() => listener.closed === 1);
      expect([drained, peer.requests.length]).toEqual([1, 1]);
      const idle = channelTo(unreachableEndpoint);
      idle.drain(() => drained++);
      expect(drained).toBe(2);
    });
  });
});
