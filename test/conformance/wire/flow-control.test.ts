// Tests HTTP/2 flow control with random window sizes. The server must not lose data, exceed a window or loop forever.
// @module-tag long
import { describe, expect, it } from 'vitest';
import { KV } from '../../../src/api/gen/methods.ts';
import { SeededRandom } from '../../support/seeded-random.ts';
import type { HttpHandler } from '../../../src/wire/http/http.ts';
import { defaultWireLimits } from '../../../src/wire/server/limits.ts';
import { Http2Binding } from '../../../src/wire/server/http2.ts';
import { GrpcServer } from '../../../src/wire/server/server-call.ts';
import { FakeClock } from '../../support/fake-clock.ts';
import { createHandlers, createHandlerLog } from './fixture.ts';
import { headerBlock, FakeSocket, frame, grpcFields, message, preface, u32, type Frame } from './raw-http2.ts';

const cases = process.env['TSETCD_FULL'] === '1' ? 1_000_000 : 3_000;
const seed0 = Number(process.env.TSETCD_SEED ?? 1);

/** Small windows, which a few frames can fill. Flood protection is tested elsewhere. */
const limits = {
  ...defaultWireLimits,
  streamWindowBytes: 1_000,
  connectionWindowBytes: 65_535,
  keepaliveMinMs: 0,
  controlFramesBurst: 1e9,
  resetsBurst: 1e9,
  windowUpdatesBurst: 1e9,
};
const windowMax = 2 ** 31 - 1;
const Type = { data: 0, headers: 1, rstStream: 3, settings: 4, ping: 6, goaway: 7, windowUpdate: 8 } as const;
const ErrorCode = { none: 0, protocol: 1, flowControl: 3, streamClosed: 5, cancel: 8 } as const;
const turn = (): Promise<void> => new Promise((resolve) => process.nextTick(resolve));
const round = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));

/**
 * Responds with N bytes: `/soon/N` immediately, `/end/N` when the request ends, `/flow/N` in flow-controlled chunks.
 */
const http: HttpHandler = (request, response) => {
  const [, how, count] = request.path.split('/');
  const bytes = Number(count);
  if (how === 'soon') response.end(new Uint8Array(bytes));
  else if (how === 'end') request.onEnd = () => response.end(new Uint8Array(bytes));
  else {
    let left = bytes;
    const go = (): void => {
      while (left > 0) {
        const n = Math.min(left, 700);
        left -= n;
        if (!response.write(new Uint8Array(n)) && left > 0) return;
      }
      if (!response.ended) response.end();
    };
    response.onDrain = go;
    go();
  }
};

/** The client's view of a stream's state. */
interface Stream {
  readonly id: number;
  readonly grpc: boolean;
  /** The expected size of the response body. Undefined for gRPC, where complete messages and a status are expected. */
  readonly answerBytes: number | undefined;
  /** `sendWindow` is how many bytes the server may still send, and `recvWindow` how many it still accepts. */
  sendWindow: number;
  recvWindow: number;
  /** The part of the request body that has not been sent yet. */
  body: Buffer;
  sentEnd: boolean;
  gotEnd: boolean;
  reset: boolean;
  got: Buffer[];
  gotBytes: number;
}

/** Models the client of one connection: builds legal frames, and validates the server's frames. */
class Client {
  readonly socket = new FakeSocket();
  readonly streams: Stream[] = [];
  sendWindow = 65_535;
  recvWindow = 65_535;
  initialWindow = 65_535;
  /** Initial window sizes from unacknowledged SETTINGS frames. The server uses the old size until it acknowledges. */
  readonly #initials: number[] = [];
  readonly #ends = new Map<number, number>();
  readonly #cut: Stream[] = [];
  goaway: number | undefined;
  pings = 0;

  send(...frames: Buffer[]): void {
    this.socket.emit('data', Buffer.concat(frames));
  }

  settings(initialWindow: number): Buffer {
    this.#initials.push(initialWindow);
    return frame(Type.settings, 0, 0, Buffer.concat([Buffer.from([0, 4]), u32(initialWindow)]));
  }

  resetCode(stream: Stream): number | undefined {
    return this.#ends.get(stream.id);
  }

  /** Validates every frame received since the last call. */
  read(): void {
    for (const f of this.socket.take()) this.#frame(f);
    for (const stream of this.#cut.splice(0)) stream.reset = true;
  }

  /** Records that the client reset a stream. Frames already in flight are accepted during the next `read` only. */
  cut(stream: Stream): void {
    stream.sentEnd = true;
    stream.body = Buffer.alloc(0);
    this.#cut.push(stream);
  }

  #frame({ type, flags, id, payload }: Frame): void {
    const stream = this.streams[(id - 1) >> 1];
    switch (type) {
      case Type.settings:
        if ((flags & 1) !== 0 && this.#initials.length > 0) {
          const next = this.#initials.shift() as number;
          for (const s of this.streams) s.sendWindow += next - this.initialWindow;
          this.initialWindow = next;
        }
        return;
      case Type.windowUpdate:
        if (id === 0) this.recvWindow += payload.readUInt32BE();
        else if (stream !== undefined) stream.recvWindow += payload.readUInt32BE();
        return;
      case Type.goaway:
        this.goaway = payload.readUInt32BE(4);
        return;
      case Type.rstStream:
        this.#ends.set(id, payload.readUInt32BE());
        if (stream !== undefined) stream.reset = true;
        return;
      case Type.headers:
      case Type.data: {
        if (stream === undefined) throw new Error(`an answer on stream ${id}, which nobody opened`);
        if (stream.gotEnd || stream.reset) throw new Error(`a frame behind the end of stream ${id}`);
        if (type === Type.data && payload.length > 0) {
          if (payload.length > stream.sendWindow)
            throw new Error(`stream ${id}: ${payload.length} B into a window of ${stream.sendWindow}`);
          if (payload.length > this.sendWindow)
            throw new Error(`connection: ${payload.length} B into a window of ${this.sendWindow}`);
          stream.sendWindow -= payload.length;
          this.sendWindow -= payload.length;
          stream.gotBytes += payload.length;
          if (stream.grpc) stream.got.push(payload);
        }
        if ((flags & 1) !== 0) stream.gotEnd = true;
      }
    }
  }

  open(r: SeededRandom): Buffer {
    const id = this.streams.length * 2 + 1;
    const kind = r.u32() % 6;
    const size = r.float() < 0.3 ? 0 : r.u32() % (r.float() < 0.1 ? 100_000 : 3_000);
    const grpc = kind > 2;
    const body =
      kind === 3
        ? message(KV.range.request.encode({ key: Buffer.from(`${size % 2 === 0 ? 'big' : 'flow'}:${size}`) }))
        : kind === 4
          ? message(KV.put.request.encode({ key: Buffer.from('k'), value: r.bytes(size % 3_000) }))
          : kind === 5
            ? message(KV.rangeStream.request.encode({ key: Buffer.from(`n:${1 + (size % 5)}:${size % 900}`) }))
            : Buffer.from(r.bytes(r.u32() % 1_500));
    const path = [`/soon/${size}`, `/end/${size}`, `/flow/${size}`, KV.range.path, KV.put.path, KV.rangeStream.path][
      kind
    ] as string;
    const fields = grpcFields(path);
    if (!grpc) fields.splice(4, 2);
    const sentEnd = !grpc && r.float() < 0.3;
    this.streams.push({
      id,
      grpc,
      answerBytes: grpc ? undefined : size,
      sendWindow: this.initialWindow,
      recvWindow: limits.streamWindowBytes,
      body: sentEnd ? Buffer.alloc(0) : body,
      sentEnd,
      gotEnd: false,
      reset: false,
      got: [],
      gotBytes: 0,
    });
    return frame(Type.headers, sentEnd ? 5 : 4, id, headerBlock(fields));
  }

  /** Returns the request's next DATA frame, limited by the server's windows, or undefined if nothing can be sent. */
  more(stream: Stream, bytesMax: number): Buffer | undefined {
    if (stream.sentEnd || stream.reset) return undefined;
    const n = Math.min(stream.body.length, bytesMax, stream.recvWindow, this.recvWindow);
    if (n <= 0 && stream.body.length > 0) return undefined;
    const piece = stream.body.subarray(0, n);
    stream.body = stream.body.subarray(n);
    stream.recvWindow -= n;
    this.recvWindow -= n;
    stream.sentEnd = stream.body.length === 0;
    return frame(Type.data, stream.sentEnd ? 1 : 0, stream.id, piece);
  }

  update(stream: Stream | undefined, increment: number): Buffer {
    if (stream === undefined) this.sendWindow += increment;
    else stream.sendWindow += increment;
    return frame(Type.windowUpdate, 0, stream?.id ?? 0, u32(increment));
  }
}

/** Picks a random legal client action, and returns its frame, if any. */
function step(r: SeededRandom, client: Client, clock: FakeClock): Buffer | undefined {
  const stream = client.streams[r.u32() % Math.max(1, client.streams.length)];
  switch (r.u32() % 10) {
    case 0:
    case 1:
      return client.streams.length < 8 ? client.open(r) : undefined;
    case 2:
    case 3:
    case 4:
      return stream === undefined ? undefined : client.more(stream, 1 + (r.u32() % 2_000));
    case 5:
      return client.settings(r.float() < 0.4 ? 0 : r.u32() % (r.float() < 0.5 ? 100 : 70_000));
    case 6:
      // WINDOW_UPDATE is legal even on a closed stream, since the server cannot know whether the client saw it close.
      return stream === undefined ? undefined : client.update(stream, 1 + (r.u32() % 1_000));
    case 7:
      return client.update(undefined, 1 + (r.u32() % 20_000));
    case 8:
      clock.advance(r.u32() % 300);
      // Send at most two pings. Without open calls, the server would treat more as a ping flood.
      return client.pings++ < 2 ? frame(Type.ping, 0, 0, Buffer.alloc(8)) : undefined;
    default:
      if (r.float() < 0.7 || stream === undefined || stream.reset) return undefined;
      if (stream.sentEnd && stream.gotEnd) return undefined;
      client.cut(stream);
      return frame(Type.rstStream, 0, stream.id, u32(ErrorCode.cancel));
  }
}

/** Commits one random protocol violation, and checks that the server responds with the right error. */
async function misstep(r: SeededRandom, client: Client): Promise<void> {
  const open = client.streams.find((s) => !s.reset && !(s.sentEnd && s.gotEnd));
  const connectionError = async (bytes: Buffer, code: number): Promise<void> => {
    client.send(bytes);
    await turn();
    client.read();
    expect(client.goaway).toBe(code);
  };
  const streamError = async (stream: Stream, bytes: Buffer, code: number): Promise<void> => {
    client.send(bytes);
    await turn();
    client.read();
    expect(client.goaway).toBeUndefined();
    expect(client.resetCode(stream)).toBe(code);
  };
  switch (open === undefined ? r.u32() % 4 : r.u32() % 8) {
    case 0:
      // Send two maximal increments, because one alone might not overflow the window.
      return connectionError(
        Buffer.concat([0, 0].map((id) => frame(Type.windowUpdate, 0, id, u32(windowMax)))),
        ErrorCode.flowControl,
      );
    case 1:
      return connectionError(frame(Type.windowUpdate, 0, 0, u32(0)), ErrorCode.protocol);
    case 2:
      return connectionError(
        frame(Type.settings, 0, 0, Buffer.concat([Buffer.from([0, 4]), u32(windowMax + 1)])),
        ErrorCode.flowControl,
      );
    case 3:
      return connectionError(frame(Type.windowUpdate, 0, 2 * client.streams.length + 1, u32(1)), ErrorCode.protocol);
    case 4:
    case 5: {
      const stream = open as Stream;
      // If the window is negative, one maximal increment does not overflow it, so send two.
      const twice = [
        frame(Type.windowUpdate, 0, stream.id, u32(windowMax)),
        frame(Type.windowUpdate, 0, stream.id, u32(windowMax)),
      ];
      return streamError(stream, Buffer.concat(twice), ErrorCode.flowControl);
    }
    case 6: {
      const stream = open as Stream;
      return streamError(stream, frame(Type.windowUpdate, 0, stream.id, u32(0)), ErrorCode.protocol);
    }
    default: {
      const stream = open as Stream;
      const bytes = frame(Type.data, 0, stream.id, Buffer.alloc(stream.recvWindow + 1));
      if (stream.sentEnd) return streamError(stream, frame(Type.data, 0, stream.id), ErrorCode.streamClosed);
      return streamError(stream, bytes, ErrorCode.flowControl);
    }
  }
}

/** Opens all windows, ends all requests, and checks that every response arrives complete. */
async function finish(client: Client, clock: FakeClock): Promise<void> {
  const answered = (s: Stream): boolean => s.reset || (s.sentEnd && s.gotEnd);
  client.send(client.settings(200_000), client.update(undefined, 2_000_000));
  for (let i = 0; i < 500 && !client.streams.every(answered); i++) {
    client.read();
    for (const stream of client.streams) {
      const more = client.more(stream, 1_000);
      if (more !== undefined) client.send(more);
    }
    if (i % 4 === 3) clock.advance(100);
    await (i < 8 ? turn() : round());
    client.read();
  }
  holds(client.goaway === undefined, 'no error of the connection');
  for (const stream of client.streams) {
    const { id } = stream;
    // The client may reset a stream, and so may the server if it needs no more input, but never with an error code.
    holds((client.resetCode(stream) ?? ErrorCode.none) === ErrorCode.none, `stream ${id} without an error`);
    if (!stream.gotEnd) holds(stream.reset, `stream ${id} is answered`);
    else if (stream.grpc) {
      const bytes = Buffer.concat(stream.got);
      let at = 0;
      while (at < bytes.length) at += 5 + bytes.readUInt32BE(at + 1);
      holds(at > 0 && at === bytes.length, `stream ${id} has whole messages`);
    } else
      holds(stream.gotBytes === stream.answerBytes, `stream ${id} has ${stream.answerBytes} B, not ${stream.gotBytes}`);
  }
}

/** A cheap assertion. Calling `expect` for every frame would dominate the run time. */
function holds(condition: boolean, what: string): void {
  if (!condition) throw new Error(`does not hold: ${what}`);
}

function newServer() {
  const clock = new FakeClock({ startMs: 1000, defer: setImmediate });
  const errors: unknown[] = [];
  const seen = createHandlerLog();
  const grpc = new GrpcServer({ table: createHandlers(seen), limits, clock, onHandlerError: (e) => errors.push(e) });
  const binding = new Http2Binding({ grpc, http });
  const connect = async (): Promise<Client> => {
    const client = new Client();
    binding.accept(client.socket.duplex, undefined, { address: 'w', commonName: undefined, viaGateway: false }, false);
    client.send(preface, client.settings(65_535));
    await turn();
    client.read();
    return client;
  };
  return { clock, errors, grpc, binding, connect, seen };
}

describe('HTTP/2 flow control', () => {
  it('finishes a response whose stream window became negative before END_STREAM', async () => {
    const { clock, grpc, binding, connect } = newServer();
    const client = await connect();
    const fields = grpcFields('/soon/19');
    fields.splice(4, 2);
    client.send(frame(Type.headers, 4, 1, headerBlock(fields)));
    await turn();
    // The 19-byte response body has been sent, but not END_STREAM. Setting the initial window size to 0 now makes the
    // stream's window -19.
    client.send(frame(Type.settings, 0, 0, Buffer.concat([Buffer.from([0, 4]), u32(0)])));
    client.send(frame(Type.data, 1, 1));
    await turn();
    const frames = client.socket.take().filter((f) => f.id === 1);
    expect(frames.map((f) => [f.type, f.flags, f.payload.length]).slice(-2)).toEqual([
      [Type.data, 0, 19],
      [Type.data, 1, 0],
    ]);
    clock.advance(1_000);
    expect(grpc.openStreams).toBe(0);
    binding.close();
    grpc.close();
  });

  it('sends an empty END_STREAM frame while other streams wait for window', async () => {
    const { binding, grpc, connect } = newServer();
    const client = await connect();
    const get = (id: number, path: string, flags: number): Buffer => {
      const fields = grpcFields(path);
      fields.splice(4, 2);
      return frame(Type.headers, flags, id, headerBlock(fields));
    };
    client.send(get(1, '/soon/10', 4), get(3, '/soon/70000', 5), get(5, '/soon/70000', 5));
    await turn();
    client.send(frame(Type.data, 1, 1));
    await turn();
    const ends = client.socket.take().filter((f) => f.type === Type.data && (f.flags & 1) !== 0);
    expect(ends.map((f) => f.id)).toEqual([1]);
    binding.close();
    grpc.close();
  });

  it('ends the stream without a reset when the client cuts short an unneeded request body', async () => {
    const { clock, binding, grpc, connect } = newServer();
    const client = await connect();
    const fields = grpcFields('/soon/3');
    fields.splice(4, 2, ['content-length', '1000'], ['expect', '100-continue']);
    client.send(frame(Type.headers, 4, 1, headerBlock(fields)));
    await turn();
    client.send(frame(Type.data, 0, 1, Buffer.alloc(100)), frame(Type.data, 1, 1));
    await turn();
    const frames = client.socket.take().filter((f) => f.id === 1);
    expect(frames.map((f) => f.type)).toEqual([Type.headers, Type.data, Type.data]);
    expect(frames.at(-1)?.flags).toBe(1);
    clock.advance(1_000);
    binding.close();
    grpc.close();
  });

  it('resets the stream when an unneeded request body exceeds its content-length', async () => {
    const { binding, grpc, connect } = newServer();
    const client = await connect();
    const fields = grpcFields('/soon/3');
    fields.splice(4, 2, ['content-length', '10']);
    client.send(frame(Type.headers, 4, 1, headerBlock(fields)));
    await turn();
    client.send(frame(Type.data, 1, 1, Buffer.alloc(11)));
    await turn();
    expect(client.socket.take().filter((f) => f.id === 1).at(-1)?.type).toBe(Type.rstStream); // prettier-ignore
    binding.close();
    grpc.close();
  });

  it('sends 100 Continue to a request with Expect: 100-continue', async () => {
    const { binding, grpc, connect } = newServer();
    const client = await connect();
    const fields = grpcFields('/end/3');
    fields.splice(4, 2, ['expect', '100-continue']);
    client.send(frame(Type.headers, 4, 1, headerBlock(fields)));
    await turn();
    const [first] = client.socket.take().filter((f) => f.id === 1);
    expect([first?.type, first?.flags, first?.payload.includes('100')]).toEqual([Type.headers, 4, true]);
    client.send(frame(Type.data, 1, 1));
    await turn();
    expect(client.socket.take().filter((f) => f.id === 1).at(-1)?.flags).toBe(1); // prettier-ignore
    binding.close();
    grpc.close();
  });

  it(`respects both windows in ${cases} random frame sequences`, async () => {
    const { clock, errors, grpc, binding, connect, seen } = newServer();
    let growth = 0;
    let whole = 0;
    for (let i = 0; i < cases; i++) {
      const r = new SeededRandom(seed0 + i);
      try {
        const client = await connect();
        const legal = r.float() < 0.7;
        for (let left = 5 + (r.u32() % 40); left > 0; left--) {
          const frames: Buffer[] = [];
          for (let n = 1 + (r.u32() % 3); n > 0; n--) {
            const next = step(r, client, clock);
            if (next !== undefined) frames.push(next);
          }
          if (frames.length > 0) client.send(...frames);
          if (r.float() < 0.1) client.socket.blocked = true;
          else if (client.socket.blocked && r.float() < 0.5) client.socket.unblock();
          await turn();
          client.read();
        }
        client.socket.unblock();
        await turn();
        client.read();
        if (legal) {
          await finish(client, clock);
          whole += client.streams.length;
        } else await misstep(r, client);
        client.socket.destroy();
        // Clear the handlers' log, which would otherwise grow with every case.
        seen.calls.length = seen.streams.length = seen.cancels.length = 0;
        if (grpc.openCalls || grpc.openStreams || grpc.queuedBytes || grpc.blockedBytes || binding.connections)
          throw new Error('something is left');
      } catch (error) {
        throw new Error(`seed ${seed0 + i}: ${(error as Error).message}`, { cause: error });
      }
      if (i % 1_000 === 999) {
        await round();
        if (i === 999) growth = process.memoryUsage().heapUsed;
      }
    }
    expect(errors).toEqual([]);
    expect(whole).toBeGreaterThan(cases);
    expect(clock.timers.size).toBeLessThan(10);
    if (growth > 0) expect(process.memoryUsage().heapUsed - growth).toBeLessThan(150_000_000);
    binding.close();
    grpc.close();
  }, 3_600_000);
});
