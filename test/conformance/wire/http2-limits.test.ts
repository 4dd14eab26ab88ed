// Sends raw frames to our HTTP/2 server to test stream states, floods, timeouts and back-pressure. Error codes are from
// RFC 9113.
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { KV, Watch } from '../../../src/api/gen/methods.ts';
import { defaultWireLimits, type WireLimits } from '../../../src/wire/server/limits.ts';
import { Http2Binding } from '../../../src/wire/server/http2.ts';
import { GrpcServer } from '../../../src/wire/server/server-call.ts';
import { FakeClock } from '../../support/fake-clock.ts';
import { nextTurn } from '../../support/wait.mjs';
import { createHandlers, createHandlerLog, type HandlerLog } from './fixture.ts';
import { headerBlock, FakeSocket, frame, grpcFields, message, preface, u32, type Frame } from './raw-http2.ts';

const DATA = 0;
const HEADERS = 1;
const PRIORITY = 2;
const RST = 3;
const SETTINGS = 4;
const PING = 6;
const GOAWAY = 7;
const WINDOW = 8;
const CONTINUATION = 9;
const END_STREAM = 1;
const END_HEADERS = 4;
const CALM = 11;

const range = grpcFields(KV.range.path);

/** A header list with more fields than the server accepts. */
const tooMany = grpcFields(
  KV.range.path,
  Array.from({ length: defaultWireLimits.headerCountMax }, () => ['x', 'y'] as const),
);

describe('HTTP/2 server connection', () => {
  let seen: HandlerLog;
  let clock: FakeClock;
  let grpc: GrpcServer;
  let binding: Http2Binding;
  let socket: FakeSocket;
  const errors: unknown[] = [];

  function open(limits: Partial<WireLimits> = {}, settings: Uint8Array = Buffer.alloc(0)): void {
    seen = createHandlerLog();
    clock = new FakeClock({ startMs: 1000, defer: setImmediate });
    grpc = new GrpcServer({
      table: createHandlers(seen),
      limits: { ...defaultWireLimits, ...limits },
      clock,
      onHandlerError: (e) => errors.push(e),
    });
    binding = new Http2Binding({ grpc, http: (_request, response) => response.end('hello') });
    socket = new FakeSocket();
    binding.accept(socket.duplex, undefined, { address: 'x', commonName: undefined, viaGateway: false }, false);
    send(preface, frame(SETTINGS, 0, 0, settings));
    socket.take();
  }
  const send = (...frames: Buffer[]): void => void socket.emit('data', Buffer.concat(frames));
  const headers = (id: number, flags = END_HEADERS | END_STREAM, fields = range): Buffer =>
    frame(HEADERS, flags, id, headerBlock(fields));
  const ask = (key: string): Buffer => message(KV.range.request.encode({ key: Buffer.from(key) }));
  const call = (id: number, key: string): Buffer =>
    Buffer.concat([headers(id, END_HEADERS), frame(DATA, END_STREAM, id, ask(key))]);
  const goaway = (frames: Frame[]): number | undefined =>
    frames.find((f) => f.type === GOAWAY)?.payload.readUInt32BE(4);
  const reset = (frames: Frame[], id: number): number | undefined =>
    frames.find((f) => f.type === RST && f.id === id)?.payload.readUInt32BE(0);
  const dataBytes = (frames: Frame[], id: number): number =>
    frames.filter((f) => f.type === DATA && f.id === id).reduce((n, f) => n + f.payload.length, 0);

  beforeEach(() => open());
  afterEach(() => {
    binding.close();
    grpc.close();
    expect(grpc.openCalls).toBe(0);
    expect(grpc.openStreams).toBe(0);
    expect(binding.connections).toBe(0);
    expect(errors).toEqual([]);
  });

  it('responds to a unary call with HEADERS, DATA and trailers, indexing repeated headers', () => {
    send(call(1, 'abc'));
    const frames = socket.take();
    expect(frames.map((f) => [f.type, f.flags, f.id])).toEqual([
      [HEADERS, END_HEADERS, 1],
      [DATA, 0, 1],
      [HEADERS, END_HEADERS | END_STREAM, 1],
    ]);
    send(call(3, 'abc'));
    // The second response's header blocks are tiny, because they contain only HPACK table indexes.
    expect(socket.take().map((f) => f.payload.length)).toEqual([2, 7, 1]);
  });

  it('parses frames that arrive one byte at a time', () => {
    const bytes = Buffer.concat([
      call(1, 'abc'),
      call(3, 'later'),
      frame(PING, 0, 0, Buffer.alloc(8)),
      call(5, 'x'.repeat(20_000).slice(0, 9_000)),
    ]);
    for (const byte of bytes) socket.emit('data', Buffer.from([byte]));
    expect(seen.calls.length).toBe(3);
    expect(seen.calls.map((c) => (c as unknown as { request: { key: Uint8Array } }).request.key.length)).toEqual([
      3, 5, 9_000,
    ]);
  });

  it('sends an HPACK size update and stops indexing when the client sets the table size to 0', () => {
    send(frame(SETTINGS, 0, 0, Buffer.concat([Buffer.from([0, 1]), u32(0)])), call(1, 'abc'), call(3, 'abc'));
    const blocks = socket.take().filter((f) => f.type === HEADERS);
    expect(blocks[0]?.payload[0]).toBe(0x20);
    // Only `:status` is still indexed, because it is in the static table.
    expect(blocks[2]?.payload[0]).toBe(0x88);
    expect(blocks[2]?.payload.length).toBe(blocks[0]!.payload.length - 1);
  });

  it('honours the stream and connection flow-control windows', async () => {
    send(frame(SETTINGS, 0, 0, Buffer.concat([Buffer.from([0, 4]), u32(1_000)])));
    send(call(1, 'big:5000'), call(3, 'parts:5000'));
    await nextTurn();
    let frames = socket.take();
    let sent = 2_000 + 500;
    expect([dataBytes(frames, 1), dataBytes(frames, 3)]).toEqual([1_000, 1_000]);
    send(frame(WINDOW, 0, 1, u32(500)));
    frames = socket.take();
    expect([dataBytes(frames, 1), dataBytes(frames, 3)]).toEqual([500, 0]);
    // Lowering the initial window size makes the open streams' windows negative.
    send(frame(SETTINGS, 0, 0, Buffer.concat([Buffer.from([0, 4]), u32(0)])), frame(WINDOW, 0, 3, u32(999)));
    expect(dataBytes(socket.take(), 3)).toBe(0);
    send(frame(WINDOW, 0, 3, u32(6_000)), frame(WINDOW, 0, 1, u32(10_000)));
    frames = socket.take();
    expect(frames.filter((f) => f.type === HEADERS).length).toBe(2);
    expect([dataBytes(frames, 1), dataBytes(frames, 3)].map((n) => n > 3_000)).toEqual([true, true]);
    sent += dataBytes(frames, 1) + dataBytes(frames, 3);
    expect(seen.calls.length).toBe(2);
    // With large stream windows, the limit is the connection window: 64 KiB until the first WINDOW_UPDATE.
    send(frame(SETTINGS, 0, 0, Buffer.concat([Buffer.from([0, 4]), u32(1_000_000)])), call(5, 'big:200000'));
    frames = socket.take();
    expect(dataBytes(frames, 5)).toBe(65_535 - sent);
    send(frame(WINDOW, 0, 0, u32(1_000_000)));
    expect(dataBytes(socket.take(), 5)).toBeGreaterThan(100_000);
  });

  it('resets a stream with CANCEL, which clients report as their deadline, when that passes mid-response', async () => {
    const fields = grpcFields(KV.range.path, [['grpc-timeout', '1S']]);
    send(headers(1, END_HEADERS, fields), frame(DATA, END_STREAM, 1, ask('held:20000')));
    clock.advance(2000);
    await nextTurn();
    expect(reset(socket.take(), 1)).toBe(8);
  });

  it('sends WINDOW_UPDATE frames as it reads a large request', () => {
    const put = grpcFields(KV.put.path);
    send(headers(1, END_HEADERS, put), frame(DATA, 0, 1, message(Buffer.alloc(100)).subarray(0, 105)));
    const big = message(KV.put.request.encode({ key: Buffer.from('k'), value: Buffer.alloc(1_400_000) }));
    send(headers(3, END_HEADERS, put));
    for (let at = 0; at < big.length; at += 16_384) {
      const end = Math.min(at + 16_384, big.length);
      send(frame(DATA, end === big.length ? END_STREAM : 0, 3, big.subarray(at, end)));
    }
    const frames = socket.take();
    expect(frames.filter((f) => f.type === WINDOW && f.id === 0).length).toBe(2);
    expect(frames.filter((f) => f.type === WINDOW && f.id === 3).length).toBeGreaterThanOrEqual(4);
    expect(seen.received).toBe(1_400_000);
  });

  it('resets a stream whose DATA exceeds its flow-control window', () => {
    open({ streamWindowBytes: 70_000 });
    send(headers(1, END_HEADERS, grpcFields(Watch.watch.path)));
    seen.streams[0]?.pause();
    for (let i = 0; i < 5; i++) send(frame(DATA, 0, 1, Buffer.alloc(16_384)));
    expect(reset(socket.take(), 1)).toBe(3);
    expect(seen.cancels).toEqual(['watch']);
  });

  it('resets the stream whose partial request exceeds heldBytesMax', () => {
    open({ heldBytesMax: 100_000 });
    const put = grpcFields(KV.put.path);
    const part = message(Buffer.alloc(1_000_000)).subarray(0, 16_384);
    for (let id = 1; id <= 13; id += 2) send(headers(id, END_HEADERS, put), frame(DATA, 0, id, part));
    expect(reset(socket.take(), 13)).toBe(CALM);
    send(call(15, 'abc'));
    expect(socket.take().length).toBe(3);
  });

  describe('with incomplete requests above half of heldBytesMax', () => {
    const put = grpcFields(KV.put.path);
    const part = message(Buffer.alloc(1_000_000)).subarray(0, 16_000);
    const initialWindow = (frames: Frame[]) => frames.findLast((f) => f.type === SETTINGS)?.payload.readUInt32BE(2);
    const granted = (frames: Frame[]) => frames.filter((f) => f.type === WINDOW && f.id > 0).map((f) => f.id);
    let frames: Frame[];
    beforeEach(() => {
      open({ heldBytesMax: 120_000, concurrentStreamsMax: 100 });
      send(headers(1, END_HEADERS, grpcFields(Watch.watch.path)), frame(DATA, 0, 1, message(Buffer.alloc(0))));
      send(...[3, 5, 7, 9].flatMap((id) => [headers(id, END_HEADERS, put), frame(DATA, 0, id, part)]));
      frames = socket.take();
    });

    it('shrinks all windows, grants one to the oldest request, and serves short ones', () => {
      expect({ window: initialWindow(frames), granted: granted(frames) }).toEqual({ window: 300, granted: [3] });
      send(call(11, 'abc'));
      expect(dataBytes(socket.take(), 11)).toBeGreaterThan(0);
    });

    it('keeps renewing the small window of a stream of requests', () => {
      for (let i = 0; i < 40; i++) send(frame(DATA, 0, 1, message(Buffer.alloc(0))));
      expect(granted(socket.take())).toEqual([1]);
    });

    it('grants a window to the next request once the older ones leave theirs unused', async () => {
      for (const id of [5, 7]) {
        clock.advance(1000);
        await nextTurn();
        expect(granted(socket.take())).toEqual([id]);
      }
      send(frame(DATA, 0, 7, Buffer.alloc(1000)));
      expect(granted(socket.take())).toEqual([]);
    });

    it('times out only the request that has a window', async () => {
      clock.advance(defaultWireLimits.bodyMs + 1000);
      await nextTurn();
      expect(socket.take().flatMap((f) => (f.type === RST ? [f.id] : []))).toEqual([3]);
    });

    it('stops throttling for good if the uploads hardly advance', async () => {
      clock.advance(2000);
      send(frame(DATA, 0, 3, Buffer.alloc(16_000)));
      clock.advance(1000);
      await nextTurn();
      expect(initialWindow(socket.take())).toBe(defaultWireLimits.streamWindowBytes);
      send(frame(DATA, 0, 9, Buffer.alloc(16_000)));
      expect(initialWindow(socket.take())).toBeUndefined();
    });

    it('restores the windows when the requests are gone', () => {
      send(...[3, 5, 7].map((id) => frame(RST, 0, id, u32(8))));
      expect(initialWindow(socket.take())).toBe(defaultWireLimits.streamWindowBytes);
    });
  });

  it('stops throttling if one slow upload holds up the others', () => {
    open({ heldBytesMax: 2_000_000 });
    const part = message(Buffer.alloc(1_900_000)).subarray(0, 16_000);
    const upload = (id: number, frames: number): void => {
      for (let i = 0; i < frames; i++) send(frame(DATA, 0, id, part));
    };
    const windows = () => socket.take().flatMap((f) => (f.type === SETTINGS ? [f.payload.readUInt32BE(2)] : []));
    for (const id of [1, 3, 5]) {
      send(headers(id, END_HEADERS, grpcFields(KV.put.path)));
      upload(id, 21);
    }
    expect(windows()).toHaveLength(1);
    for (let second = 0; second < 3; second++) {
      clock.advance(1000);
      upload(1, 10);
    }
    expect(windows()).toEqual([defaultWireLimits.streamWindowBytes]);
  });

  it('leaves the windows alone until incomplete requests are close to heldBytesMax', () => {
    open({ heldBytesMax: 1_000_000, recvMessageBytesMax: 20_000, connectionWindowBytes: 65_535 });
    const part = message(Buffer.alloc(20_000)).subarray(0, 10_000);
    const isThrottledAfter = (id: number): boolean => {
      send(headers(id, END_HEADERS, grpcFields(KV.put.path)), frame(DATA, 0, id, part));
      return socket.take().some((f) => f.type === SETTINGS);
    };
    expect(Array.from({ length: 95 }, (_, i) => isThrottledAfter(2 * i + 1)).indexOf(true)).toBe(89);
  });

  it('S-063: reassembles messages from tiny DATA frames in bounded memory', () => {
    open({ controlFramesBurst: 1e9 });
    const put = grpcFields(KV.put.path);
    const body = message(KV.put.request.encode({ key: Buffer.from('k'), value: Buffer.alloc(200_000) }));
    const before = process.memoryUsage().heapUsed;
    for (let id = 1; id < 20; id += 2) {
      send(headers(id, END_HEADERS, put));
      for (let at = 0; at < body.length - 1; at += 1_000) {
        const pieces: Buffer[] = [];
        for (let i = at; i < Math.min(at + 1_000, body.length - 1); i++)
          pieces.push(frame(DATA, 0, id, body.subarray(i, i + 1)));
        send(...pieces);
      }
      socket.drop();
    }
    expect(process.memoryUsage().heapUsed - before).toBeLessThan(60_000_000);
    for (let id = 1; id < 20; id += 2) send(frame(DATA, END_STREAM, id, body.subarray(body.length - 1)));
    expect(seen.received).toBe(2_000_000);
  });

  it('tolerates the frames that Netty sends on a cancelled stream', () => {
    send(
      headers(1, END_HEADERS),
      frame(RST, 0, 1, u32(8)),
      headers(3, END_HEADERS),
      frame(DATA, END_STREAM, 1, ask('abc')),
    );
    send(frame(DATA, 0, 1, Buffer.alloc(10)), frame(DATA, END_STREAM, 3, ask('abc')));
    const frames = socket.take();
    expect(goaway(frames)).toBeUndefined();
    expect(reset(frames, 1)).toBe(5);
    expect(frames.filter((f) => f.id === 1).length).toBe(1);
    expect(frames.filter((f) => f.id === 3).length).toBe(3);
    // Netty sends one RST_STREAM for each DATA frame that was in flight.
    for (let i = 0; i < 9_000; i++) send(frame(RST, 0, 1, u32(5)));
    send(call(5, 'abc'));
    expect(socket.take().filter((f) => f.id === 5).length).toBe(3);
  });

  it('S-070: caps concurrent streams', () => {
    open({ concurrentStreamsMax: 3 });
    for (let id = 1; id <= 9; id += 2) send(call(id, `hang:${id}`));
    const frames = socket.take();
    expect([7, 9].map((id) => reset(frames, id))).toEqual([7, 7]);
    expect(seen.calls.length).toBe(3);
  });

  it('S-070: caps streams across connections, but allows a few on each', () => {
    open({ streamsMax: 6, concurrentStreamsWhenFull: 2 });
    const other = new FakeSocket();
    binding.accept(other.duplex, undefined, { address: 'y', commonName: undefined, viaGateway: false }, false);
    const fromOther = (...frames: Buffer[]): void => void other.emit('data', Buffer.concat(frames));
    fromOther(preface, frame(SETTINGS, 0, 0));
    other.take();
    for (let id = 1; id <= 13; id += 2) send(headers(id, END_HEADERS));
    expect(socket.take().map((f) => [f.type, f.id])).toEqual([[RST, 13]]);
    // Another connection can still open a few streams. Beyond that it gets REFUSED_STREAM, which allows a retry.
    fromOther(call(1, 'hang:1'), call(3, 'abc'), call(5, 'hang:5'), call(7, 'hang:7'));
    const frames = other.take();
    expect(frames.filter((f) => f.id === 3).length).toBe(3);
    expect(frames.filter((f) => f.type === RST).map((f) => [f.id, f.payload.readUInt32BE(0)])).toEqual([[7, 7]]);
    expect(grpc.openStreams).toBe(8);
    for (const id of [1, 3, 5]) send(frame(RST, 0, id, u32(8)));
    fromOther(call(9, 'hang:9'), call(11, 'abc'));
    expect(other.take().map((f) => [f.type, f.id])).toEqual([[RST, 11]]);
    socket.emit('close');
    expect(grpc.openStreams).toBe(3);
    fromOther(call(13, 'abc'));
    expect(other.take().length).toBe(3);
  });

  it('starts a unary call only when its body arrives, and resets it if none does', async () => {
    send(headers(1, END_HEADERS), headers(3, END_HEADERS));
    expect(grpc.openCalls).toBe(0);
    send(frame(DATA, END_STREAM, 1, ask('abc')), frame(DATA, END_STREAM, 3));
    expect(socket.take().map((f) => [f.type, f.id])).toEqual([
      [HEADERS, 1],
      [DATA, 1],
      [HEADERS, 1],
      [HEADERS, 3],
    ]);
    // A stream whose body never arrives is reset after a timeout.
    send(headers(5, END_HEADERS));
    for (let i = 0; i < 62; i++) clock.advance(1_000);
    await nextTurn();
    expect(reset(socket.take(), 5)).toBe(8);
  });

  it.each([
    ['rapid reset', (i: number) => [call(i * 2 + 1, 'hang:r'), frame(RST, 0, i * 2 + 1, u32(8))]],
    ['SETTINGS', () => [frame(SETTINGS, 0, 0)]],
    ['SETTINGS acknowledgements', () => [frame(SETTINGS, 1, 0)]],
    ['PRIORITY', (i: number) => [frame(PRIORITY, 0, i * 2 + 1, Buffer.alloc(5))]],
    ['unknown frames', () => [frame(99, 0, 0, Buffer.alloc(10))]],
    ['PING acknowledgements', () => [frame(PING, 1, 0, Buffer.alloc(8))]],
    ['GOAWAY', () => [frame(GOAWAY, 0, 0, Buffer.alloc(8))]],
    ['WINDOW_UPDATE', () => [frame(WINDOW, 0, 0, u32(1))]],
    [
      'resets of a stream that has ended',
      (i: number) => [...(i === 0 ? [call(1, 'abc')] : []), frame(RST, 0, 1, u32(8))],
    ],
    [
      'streams that break the rules',
      (i: number) => [headers(i * 2 + 1, END_HEADERS), frame(WINDOW, 0, i * 2 + 1, u32(0))],
    ],
    ['header lists that are too large', (i: number) => [headers(i * 2 + 1, 5, tooMany)]],
    ['malformed requests', (i: number) => [headers(i * 2 + 1, 5, [[':method', 'GET']])]],
  ] as const)('S-060, S-062: ends a flood of %s with ENHANCE_YOUR_CALM', (_name, make) => {
    let frames: Frame[] = [];
    let i = 0;
    for (; i < 20_000 && goaway(frames) === undefined; i++) {
      send(...make(i));
      frames = socket.take();
    }
    expect(goaway(frames)).toBe(CALM);
    expect(i).toBeGreaterThan(40);
    expect(socket.ended).toBe(true);
    clock.advance(3_000);
    expect(socket.destroyed).toBe(true);
  });

  it('does not treat mass cancellation of watches or expired calls as a reset flood', () => {
    const count = 3_000;
    const ids = Array.from({ length: count }, (_, i) => i * 2 + 1);
    const create = message(Watch.watch.request.encode({ createRequest: { key: Buffer.from('k') } }));
    for (const id of ids) send(headers(id, END_HEADERS, grpcFields(Watch.watch.path)), frame(DATA, 0, id, create));
    send(...ids.map((id) => frame(RST, 0, id, u32(8))));
    expect(goaway(socket.take())).toBeUndefined();
    open();
    const timed = (timeout: string): Buffer[] =>
      ids.flatMap((id) => [
        headers(id, END_HEADERS, grpcFields(KV.range.path, [['grpc-timeout', timeout]])),
        frame(DATA, END_STREAM, id, ask('hang:t')),
      ]);
    send(...timed('1S'));
    clock.advance(980);
    send(...ids.map((id) => frame(RST, 0, id, u32(8))));
    expect(goaway(socket.take())).toBeUndefined();
    open();
    // Simulate a client that exits while it has many lock calls waiting without a deadline.
    send(
      ...ids.flatMap((id) => [
        headers(id, END_HEADERS, grpcFields(KV.range.path)),
        frame(DATA, END_STREAM, id, ask('hang:t')),
      ]),
    );
    clock.advance(1_000);
    send(...ids.map((id) => frame(RST, 0, id, u32(8))));
    expect(goaway(socket.take())).toBeUndefined();
    open();
    send(...timed('50m'), ...ids.map((id) => frame(RST, 0, id, u32(8))));
    expect(goaway(socket.take())).toBe(CALM);
  });

  it('trims whitespace around a header value and accepts an empty grpc-encoding', () => {
    send(headers(1, END_HEADERS, grpcFields(KV.range.path, [['x', ' a b '], ['grpc-encoding', '']])), frame(DATA, END_STREAM, 1, ask('meta'))); // prettier-ignore
    const body = socket
      .take()
      .find((f) => f.type === DATA)
      ?.payload.subarray(5) as Buffer;
    expect(
      KV.range.response
        .decode(body)
        .kvs.find((kv) => Buffer.from(kv.key).toString() === 'x')
        ?.value.toString(),
    ).toBe('a b');
  });

  it('S-062: sends GOAWAY on a flood of empty DATA frames', () => {
    send(headers(1, END_HEADERS, grpcFields(Watch.watch.path)));
    let frames: Frame[] = [];
    for (let i = 0; i < 5_000 && goaway(frames) === undefined; i++) {
      send(frame(DATA, i % 2 === 0 ? 0 : 8, 1, i % 2 === 0 ? Buffer.alloc(0) : Buffer.from([3, 0, 0, 0])));
      frames = socket.take();
    }
    expect(goaway(frames)).toBe(CALM);
    expect(seen.cancels).toEqual(['watch']);
  });

  it('sends GOAWAY when a message arrives as a flood of one-byte DATA frames', () => {
    const pieces = (size: number, count: number): number => {
      open();
      send(headers(1, END_HEADERS), frame(DATA, 0, 1, Buffer.from([0, 0, 0, 255, 255])));
      let frames: Frame[] = [];
      let i = 0;
      for (; i < count && goaway(frames) === undefined; i++) {
        send(frame(DATA, 0, 1, Buffer.alloc(size, 7)));
        frames = socket.take();
      }
      expect(goaway(frames)).toBe(i === count ? undefined : CALM);
      return i;
    };
    expect(pieces(1, 60_000)).toBeLessThan(600);
    expect(pieces(8, 7_000)).toBe(7_000);
  });

  it('stops reading 64 KiB after a connection error, then destroys the socket', () => {
    send(frame(DATA, 0, 0, Buffer.alloc(1)));
    expect(goaway(socket.take())).toBe(1);
    for (let i = 0; i < 4; i++) send(Buffer.alloc(16_384));
    expect(socket.paused).toBe(false);
    send(Buffer.alloc(1));
    expect([socket.paused, socket.destroyed]).toEqual([true, false]);
    clock.advance(10_000);
    expect(socket.destroyed).toBe(true);
  });

  it('pauses the socket for one event loop turn after input that was slow to process', async () => {
    const { mono } = clock;
    clock.mono = () => (clock.now += 2);
    send(call(1, 'abc'));
    clock.mono = mono;
    expect(socket.paused).toBe(true);
    expect(socket.take().length).toBe(3);
    await nextTurn();
    expect(socket.paused).toBe(false);
    send(call(3, 'abc'));
    expect([socket.paused, socket.take().length]).toEqual([false, 3]);
  });

  it('tolerates SETTINGS and RST_STREAM frames at a slow rate', () => {
    for (let i = 0; i < 3_000; i++) {
      send(frame(SETTINGS, 0, 0), call(i * 2 + 1, 'hang:s'), frame(RST, 0, i * 2 + 1, u32(8)));
      clock.advance(30);
      expect(goaway(socket.take())).toBeUndefined();
    }
  });

  it('S-061: sends GOAWAY on a CONTINUATION flood', () => {
    send(frame(HEADERS, END_STREAM, 1, headerBlock(range)));
    let frames: Frame[] = [];
    let i = 0;
    for (; i < 1_000 && goaway(frames) === undefined; i++) {
      send(frame(CONTINUATION, 0, 1, Buffer.alloc(0)));
      frames = socket.take();
    }
    expect(goaway(frames)).toBe(CALM);
    expect(i).toBeLessThan(20);
    open();
    send(frame(HEADERS, END_STREAM, 1, Buffer.alloc(16_384)));
    for (let sent = 0; sent <= 2 * defaultWireLimits.headerListBytesMax; sent += 16_384)
      send(frame(CONTINUATION, 0, 1, Buffer.alloc(16_384)));
    expect(goaway(socket.take())).toBe(CALM);
  });

  it('responds 431 to an oversized header list, and serves the next call', () => {
    const long = headerBlock(grpcFields(KV.range.path, [['x', 'y'.repeat(defaultWireLimits.headerListBytesMax)]]));
    const frames3 = [frame(HEADERS, END_STREAM, 3, long.subarray(0, 16_000))];
    for (let at = 16_000; at < long.length; at += 16_000)
      frames3.push(frame(CONTINUATION, at + 16_000 < long.length ? 0 : END_HEADERS, 3, long.subarray(at, at + 16_000)));
    send(headers(1, 5, tooMany), ...frames3, call(5, 'abc'));
    const frames = socket.take();
    expect([1, 3].map((id) => frames.find((f) => f.type === HEADERS && f.id === id)?.payload.includes('431'))).toEqual([
      true,
      true,
    ]);
    expect(frames.filter((f) => f.id === 5).length).toBe(3);
  });

  it('S-061: keeps memory bounded under an HPACK bomb', () => {
    // The header block adds one 4 KB table entry, and then references it a thousand times.
    const bomb = Buffer.concat([
      headerBlock(range),
      Buffer.from([0x40]),
      Buffer.from([1, 0x78]),
      Buffer.from([0x7f, 0xa1, 0x1e]),
      Buffer.alloc(4_000, 'z'),
    ]);
    send(frame(HEADERS, 5, 1, bomb));
    socket.take();
    const before = process.memoryUsage().heapUsed;
    for (let i = 1; i < 45; i++)
      send(frame(HEADERS, 5, i * 2 + 1, Buffer.concat([headerBlock(range), Buffer.alloc(10_000, 0xbe)])));
    expect(process.memoryUsage().heapUsed - before).toBeLessThan(30_000_000);
    expect(goaway(socket.take())).toBeUndefined();
  });

  it('S-033: times out an incomplete handshake, header block or request body', async () => {
    const quiet = new FakeSocket();
    binding.accept(quiet.duplex, undefined, { address: 'q', commonName: undefined, viaGateway: false }, false);
    quiet.emit('data', preface);
    send(frame(HEADERS, END_STREAM, 1, headerBlock(range)));
    clock.advance(12_000);
    await nextTurn();
    expect(quiet.destroyed).toBe(true);
    expect(goaway(socket.take())).toBe(CALM);
    open();
    send(
      headers(1, END_HEADERS),
      frame(DATA, 0, 1, ask('abc').subarray(0, 6)),
      headers(3, END_HEADERS, grpcFields(Watch.watch.path)),
    );
    clock.advance(62_000);
    await nextTurn();
    const frames = socket.take();
    expect([reset(frames, 1), reset(frames, 3)]).toEqual([8, undefined]);
    expect(seen.cancels).toEqual([]);
  });

  it('waits for the client to half-close after the response before resetting the stream', async () => {
    send(headers(1, END_HEADERS), frame(DATA, 0, 1, ask('abc')));
    expect(
      socket
        .take()
        .filter((f) => f.id === 1)
        .map((f) => f.type),
    ).toEqual([HEADERS, DATA, HEADERS]);
    send(frame(DATA, END_STREAM, 1));
    expect(socket.take()).toEqual([]);
    send(headers(3, END_HEADERS), frame(DATA, 0, 3, ask('abc')));
    socket.take();
    clock.advance(62_000);
    await nextTurn();
    expect(reset(socket.take(), 3)).toBe(0);
  });

  it.each(['an open call', 'no call'])(
    'S-073: sends GOAWAY too_many_pings only on frequent pings, with %s',
    (calls) => {
      const ping = frame(PING, 0, 0, Buffer.from('12345678'));
      send(ping);
      expect(socket.take()[0]).toMatchObject({ type: PING, flags: 1, payload: Buffer.from('12345678') });
      // One ping every five seconds is allowed. Faster pings without other traffic are not.
      if (calls === 'an open call') send(call(1, 'hang:p'));
      for (let i = 0; i < 10; i++) {
        clock.advance(5_001);
        send(ping);
      }
      expect(goaway(socket.take())).toBeUndefined();
      for (let i = 0; i < 3; i++) {
        clock.advance(100);
        send(ping);
      }
      const frames = socket.take();
      expect(goaway(frames)).toBe(CALM);
      expect(
        frames
          .find((f) => f.type === GOAWAY)
          ?.payload.subarray(8)
          .toString(),
      ).toBe('too_many_pings');
    },
  );

  it('allows frequent pings between calls', () => {
    for (let i = 0; i < 100; i++) send(call(i * 2 + 1, 'abc'), frame(PING, 0, 0, Buffer.alloc(8)));
    expect(goaway(socket.take())).toBeUndefined();
  });

  it('delays a PING ack after a response until the next write, or by 5 ms at most', async () => {
    const ping = (text: string): Buffer => frame(PING, 0, 0, Buffer.from(text));
    const acknowledged = (): string[] =>
      socket
        .take()
        .filter((f) => f.type === PING && f.flags === 1)
        .map((f) => f.payload.toString());
    send(call(1, 'abc'));
    send(ping('behind 1'));
    send(call(3, 'abc'));
    expect(acknowledged()).toEqual(['behind 1']);
    send(ping('behind 3'));
    expect(acknowledged()).toEqual([]);
    clock.advance(5);
    await nextTurn();
    expect(acknowledged()).toEqual(['behind 3']);
    // The ack is immediate if no response preceded the PING, or if another ack is already being delayed.
    send(ping('in quiet'));
    expect(acknowledged()).toEqual(['in quiet']);
    send(call(5, 'abc'), ping('together'));
    expect(acknowledged()).toEqual(['together']);
    send(call(7, 'abc'));
    socket.take();
    send(ping('a first.'));
    expect(acknowledged()).toEqual([]);
    send(ping('a second'));
    expect(acknowledged()).toEqual(['a second', 'a first.']);
    // The 5 ms delay is counted separately from each PING's arrival.
    clock.advance(5);
    send(call(9, 'abc'), ping('behind 9'));
    clock.advance(4);
    send(call(11, 'abc'));
    expect(acknowledged()).toEqual(['behind 9']);
    send(ping('behind11'));
    clock.advance(1);
    expect(acknowledged()).toEqual([]);
    clock.advance(4);
    await nextTurn();
    expect(acknowledged()).toEqual(['behind11']);
    // The connection may close while an ack is delayed.
    send(call(13, 'abc'));
    socket.take();
    clock.advance(5);
    const timers = clock.timers.size;
    send(ping('lost ...'));
    expect(clock.timers.size).toBe(timers + 1);
    socket.destroy();
    expect(clock.timers.size).toBeLessThanOrEqual(timers);
  });

  it('S-073: pings an idle client and disconnects it if no ack arrives', async () => {
    send(call(1, 'hang:k'));
    socket.take();
    clock.advance(7_201_000);
    await nextTurn();
    expect(socket.take().filter((f) => f.type === PING).length).toBe(1);
    send(frame(PING, 1, 0, Buffer.from('alive\0\0\0')));
    clock.advance(7_201_000);
    await nextTurn();
    expect(socket.take().filter((f) => f.type === PING).length).toBe(1);
    clock.advance(21_000);
    expect(socket.destroyed).toBe(true);
    expect(seen.cancels).toEqual(['hang:k']);
  });

  it('S-062: bounds output to a blocked socket, and destroys it after two minutes', async () => {
    send(
      frame(SETTINGS, 0, 0, Buffer.concat([Buffer.from([0, 4]), u32(2_000_000_000)])),
      frame(WINDOW, 0, 0, u32(2_000_000_000)),
    );
    socket.blocked = true;
    send(headers(1, END_HEADERS, grpcFields(KV.rangeStream.path)), frame(DATA, END_STREAM, 1, ask('n:1000:20000')));
    await nextTurn();
    expect(socket.writableLength).toBeLessThan(300_000);
    expect(seen.streams[0]?.bufferedBytes).toBeLessThan(100_000);
    socket.unblock();
    socket.blocked = true;
    await nextTurn();
    expect(socket.writableLength).toBeGreaterThan(200_000);
    clock.advance(119_000);
    expect(socket.destroyed).toBe(false);
    clock.advance(5_000);
    expect(socket.destroyed).toBe(true);
    expect(seen.cancels).toEqual(['rangeStream']);
  });

  it('resets a stream whose client never opens its window', async () => {
    send(
      headers(1, END_HEADERS, grpcFields(KV.rangeStream.path)),
      frame(DATA, END_STREAM, 1, ask('n:1000:20000')),
      call(3, 'hang:other'),
    );
    await nextTurn();
    socket.take();
    clock.advance(125_000);
    await nextTurn();
    expect(reset(socket.take(), 1)).toBe(CALM);
    expect(seen.cancels).toEqual(['rangeStream']);
  });

  it('S-111: defers new calls while queued responses exceed the high-water mark', async () => {
    open({ connectionHighWaterBytes: 1_000_000 });
    send(call(1, 'big:2000000'), call(3, 'abc'), headers(5, END_HEADERS), frame(DATA, END_STREAM, 5, ask('abcd')));
    expect(seen.calls.length).toBe(1);
    send(frame(RST, 0, 1, u32(8)), frame(WINDOW, 0, 0, u32(1_000_000)));
    await nextTurn();
    expect(seen.calls.length).toBe(3);
    expect(
      socket
        .take()
        .filter((f) => f.id === 5)
        .map((f) => f.type),
    ).toEqual([HEADERS, DATA, HEADERS]);
  });

  it('refuses calls beyond deferredCallsMax with REFUSED_STREAM', () => {
    open({ connectionHighWaterBytes: 1_000_000, deferredCallsMax: 2 });
    send(call(1, 'big:2000000'), call(3, 'abc'), call(5, 'abc'), call(7, 'abc'));
    const frames = socket.take();
    expect([3, 5, 7].map((id) => reset(frames, id))).toEqual([undefined, undefined, 7]);
    expect(seen.calls.length).toBe(1);
  });

  it('lowers its high-water mark when all connections together queue too many bytes', () => {
    open({ connectionHighWaterBytes: 4_000_000, queuedHighWaterBytes: 1_000_000 });
    send(call(1, 'big:500000'), call(3, 'abc'));
    expect(seen.calls.length).toBe(2);
    grpc.queuedBytes += 1_000_000;
    send(call(5, 'abc'));
    grpc.queuedBytes -= 1_000_000;
    expect(seen.calls.length).toBe(2);
    send(frame(RST, 0, 1, u32(8)), frame(WINDOW, 0, 0, u32(1_000_000)));
    expect(seen.calls.length).toBe(3);
    expect(grpc.queuedBytes).toBe(0);
  });

  it('does not defer streams or methods with small responses under back-pressure', async () => {
    open({ connectionHighWaterBytes: 1_000_000, connectionBlockedBytesMax: 1_000_000 });
    send(call(1, 'big:2000000'), call(3, 'abc'));
    const put = message(KV.put.request.encode({ key: Buffer.from('k'), value: Buffer.from('value') }));
    send(headers(5, END_HEADERS, grpcFields(KV.put.path)), frame(DATA, END_STREAM, 5, put));
    send(headers(7, END_HEADERS, grpcFields(Watch.watch.path)));
    await nextTurn();
    expect(seen.calls.length).toBe(1);
    expect(seen.received).toBe(5);
    expect(seen.streams.length).toBe(1);
    socket.take();
    // The put has been handled, so its response needs only more connection window.
    send(frame(WINDOW, 0, 0, u32(1_000_000)));
    await nextTurn();
    expect(socket.take().some((f) => f.id === 5 && f.flags === (END_HEADERS | END_STREAM))).toBe(true);
    expect(seen.calls.length).toBe(1);
  });

  it('defers a Txn under back-pressure only if its response may be large', () => {
    open({ connectionHighWaterBytes: 1_000_000 });
    send(call(1, 'big:2000000'));
    const txn = (id: number, request: Buffer): void =>
      send(headers(id, END_HEADERS, grpcFields(KV.txn.path)), frame(DATA, END_STREAM, id, request));
    txn(3, message(KV.txn.request.encode({ success: [{ requestPut: { key: Buffer.from('k') } }] })));
    txn(5, message(Buffer.from([0xff])));
    expect(seen.received).toBe(0);
    txn(7, message(KV.txn.request.encode({})));
    expect(seen.received).toBe(1);
    send(frame(RST, 0, 1, u32(8)));
    send(frame(WINDOW, 0, 0, u32(1_000_000)));
    expect(seen.received).toBe(2);
  });

  it('completes a stream while another one is blocked by flow control', () => {
    open({ connectionHighWaterBytes: 1_000_000 });
    const stream = (id: number, key: string, window: number): void => {
      const request = message(KV.rangeStream.request.encode({ key: Buffer.from(key) }));
      send(
        headers(id, END_HEADERS, grpcFields(KV.rangeStream.path)),
        frame(WINDOW, 0, id, u32(window)),
        frame(DATA, END_STREAM, id, request),
      );
    };
    send(frame(WINDOW, 0, 0, u32(2 ** 30)));
    stream(1, 'n:2:700000', 1);
    stream(3, 'n:3:100000', 2 ** 30);
    expect(socket.take().some((f) => f.id === 3 && f.flags === (END_HEADERS | END_STREAM))).toBe(true);
  });

  describe('a response whose own window is closed', () => {
    const openConnectionWindow = (): void => send(frame(WINDOW, 0, 0, u32(2 ** 30)));

    it('holds up no other call, and does not count towards the total of queued bytes', async () => {
      open({ connectionHighWaterBytes: 1_000_000, queuedHighWaterBytes: 1_000_000 });
      openConnectionWindow();
      send(call(1, 'big:2000000'), call(3, 'big:2000000'), call(5, 'abc'));
      await nextTurn();
      expect(dataBytes(socket.take(), 5)).toBeGreaterThan(0);
      expect(grpc.queuedBytes).toBe(0);
    });

    it.each(['connectionBlockedBytesMax', 'blockedBytesMax'])('defers calls above %s', async (limit) => {
      open({ connectionHighWaterBytes: 1_000_000, [limit]: 5_000_000 });
      openConnectionWindow();
      send(...Array.from({ length: 1_000 }, (_, i) => call(1 + 2 * i, 'big:2000000')));
      await nextTurn();
      expect(seen.calls.length).toBe(3);
      // The third response takes the place of the cancelled one at the next sweep.
      send(frame(RST, 0, 1, u32(8)));
      clock.advance(1_000);
      await nextTurn();
      expect(seen.calls.length).toBe(4);
      socket.destroy();
      expect(grpc).toMatchObject({ queuedBytes: 0, blockedBytes: 0 });
    });

    it('counts if it is plain HTTP, whose handler may hold more of it', async () => {
      open({}, Buffer.concat([Buffer.from([0, 4]), u32(0)]));
      send(headers(1, END_HEADERS | END_STREAM, grpcFields('/page').slice(0, 4)));
      await nextTurn();
      expect(grpc).toMatchObject({ queuedBytes: 'hello'.length, blockedBytes: 0 });
    });

    it('counts again once it waits for the socket', async () => {
      open({ connectionHighWaterBytes: 1_000_000 });
      openConnectionWindow();
      send(call(1, 'big:2000000'));
      socket.blocked = true;
      send(frame(WINDOW, 0, 1, u32(2 ** 30)), call(3, 'abc'));
      await nextTurn();
      expect(seen.calls.length).toBe(1);
      expect(grpc.blockedBytes).toBe(0);
    });

    it("defers calls only until the connection's window opens", () => {
      open({ connectionHighWaterBytes: 1_000_000 });
      send(call(1, 'big:2000000'), call(3, 'abc'));
      expect(seen.calls.length).toBe(1);
      openConnectionWindow();
      expect(seen.calls.length).toBe(2);
    });
  });

  it('starts deferred calls when the client cancels the response that blocked them', async () => {
    open({ connectionHighWaterBytes: 1_000_000, connectionBlockedBytesMax: 1_000_000 });
    send(frame(WINDOW, 0, 0, u32(2 ** 30)), call(1, 'big:2000000'), call(3, 'abc'), call(5, 'abc'));
    await nextTurn();
    send(frame(RST, 0, 3, u32(8)), frame(RST, 0, 1, u32(8)));
    await nextTurn();
    expect(seen.calls.length).toBe(2);
  });

  it('reopens the stream window when a large deferred request is started', async () => {
    open({ connectionHighWaterBytes: 1_000_000, streamWindowBytes: 10_000 });
    const request = message(KV.txn.request.encode({ compare: [{ key: Buffer.alloc(15_000) }] }));
    send(
      call(1, 'big:2000000'),
      headers(3, END_HEADERS, grpcFields(KV.txn.path)),
      frame(DATA, 0, 3, request.subarray(0, 10_000)),
    );
    socket.take();
    send(frame(RST, 0, 1, u32(8)));
    await nextTurn();
    expect(socket.take().filter((f) => f.type === WINDOW && f.id === 3).length).toBe(1);
    send(frame(DATA, END_STREAM, 3, request.subarray(10_000)));
    expect(seen.received).toBe(1);
  });

  it('stops reading from a socket whose writes are blocked', () => {
    send(headers(1, END_HEADERS, grpcFields(Watch.watch.path)));
    socket.blocked = true;
    for (let i = 0; i < 200_000 && !socket.paused && !socket.ended; i++) {
      // Send a response before each ping, so that the pings do not count as a flood.
      seen.streams[0]?.send({ ...Watch.watch.response.create() });
      send(frame(PING, 0, 0, Buffer.alloc(8)));
    }
    expect(socket.paused || socket.ended).toBe(true);
    expect(socket.writableLength).toBeLessThan(2_000_000);
  });

  it('drains with two GOAWAY frames, refusing later calls and finishing open ones', async () => {
    send(call(1, 'hang:d'));
    socket.take();
    binding.drain();
    await nextTurn();
    let frames = socket.take();
    expect(frames.map((f) => f.type)).toEqual([GOAWAY, PING]);
    expect(frames[0]?.payload.readUInt32BE(0)).toBe(0x7fffffff);
    send(call(3, 'abc'));
    expect(socket.take().length).toBe(3);
    send(frame(PING, 1, 0, frames[1]?.payload));
    frames = socket.take();
    expect(frames[0]?.payload.readUInt32BE(0)).toBe(3);
    send(call(5, 'abc'));
    expect(reset(socket.take(), 5)).toBe(7);
    (seen.calls[0] as { reply(r: unknown): void }).reply(KV.range.response.create());
    await nextTurn();
    expect(socket.take().filter((f) => f.id === 1).length).toBe(3);
    expect(socket.ended).toBe(true);
  });

  it('S-068: cancels all calls and streams when the socket closes', () => {
    send(call(1, 'hang:x'), headers(3, END_HEADERS, grpcFields(Watch.watch.path)));
    socket.destroy();
    expect(seen.cancels).toEqual(['hang:x', 'watch']);
    expect(binding.connections).toBe(0);
    // Responses sent after the socket has closed are discarded.
    (seen.calls[0] as { reply(r: unknown): void }).reply(KV.range.response.create());
    expect(seen.streams[0]?.send({})).toBe(false);
  });

  it('splits a header block that does not fit in a frame', () => {
    send(call(1, `fail:${'é'.repeat(6_000)}`));
    const frames = socket.take();
    expect(frames.map((f) => f.type)).toEqual([HEADERS, CONTINUATION, CONTINUATION]);
    expect(frames.map((f) => f.flags)).toEqual([END_STREAM, 0, END_HEADERS]);
  });
});
