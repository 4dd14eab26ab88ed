// Tests the HTTP/2 client connection with hand-built frames on an in-memory socket.
import { beforeEach, describe, expect, it } from 'vitest';
import {
  Http2ClientConnection,
  type Http2ClientStream,
  type Http2HeaderFields,
} from '../../../../src/wire/h2/client-connection.ts';
import { Http2ErrorCode, Http2Flag, Http2FrameType, Http2Setting } from '../../../../src/wire/h2/frames.ts';
import { HpackDecoder, type HpackEntry } from '../../../../src/wire/h2/hpack-decoder.ts';
import { headerBlock, FakeSocket, frame, type Frame, preface, u32 } from '../../../conformance/wire/raw-http2.ts';

const streamWindowBytes = 1000;
const connectionWindowBytes = 100_000;
const frameBytesMax = 16_384;

class ClientSocket extends FakeSocket {
  writable = true;
  #begun = false;
  get writableNeedDrain(): boolean {
    return this.blocked;
  }
  override write(chunk: Buffer): boolean {
    if (this.#begun) return super.write(chunk);
    this.#begun = true;
    expect(Buffer.from(chunk).subarray(0, preface.length)).toEqual(preface);
    return super.write(Buffer.from(chunk).subarray(preface.length));
  }
}

let socket: ClientSocket;
let connection: Http2ClientConnection;
let reported: string[];

beforeEach(() => {
  socket = new ClientSocket();
  reported = [];
  connection = new Http2ClientConnection(socket.duplex, {
    streamWindowBytes,
    connectionWindowBytes,
    onReady: () => reported.push('ready'),
    onGoaway: (code, text) => reported.push(`goaway ${code} ${text}`),
    onClose: (error) => reported.push(`closed ${error?.message ?? 'in order'}`),
  });
});

/** Returns the frames that the client has written since the last call. */
async function sent(): Promise<Frame[]> {
  await Promise.resolve();
  return socket.take();
}
const setting = (...values: readonly (readonly [number, number])[]): Buffer =>
  frame(
    Http2FrameType.settings,
    0,
    0,
    Buffer.concat(values.map(([id, value]) => Buffer.concat([Buffer.of(0, id), u32(value)]))),
  );
const receive = (...frames: Buffer[]): void => void socket.emit('data', Buffer.concat(frames));
/** Completes the handshake with the given server settings, and discards the frames sent so far. */
async function ready(...values: readonly (readonly [number, number])[]): Promise<void> {
  receive(setting(...values));
  await sent();
  reported.length = 0;
}

interface Answer {
  readonly stream: Http2ClientStream;
  readonly fields: Http2HeaderFields[];
  body: string;
  end: string | undefined;
}
function ask(headers: Readonly<Record<string, string>> = { ':method': 'POST' }): Answer {
  const answer: { -readonly [K in keyof Answer]: Answer[K] } = {
    stream: undefined as never,
    fields: [],
    body: '',
    end: undefined,
  };
  answer.stream = connection.request(headers, {
    onFields: (fields) => answer.fields.push(fields),
    onData: (chunk) => (answer.body += Buffer.from(chunk).toString()),
    onClose: (code, lost) => {
      expect(answer.end).toBeUndefined();
      answer.end = `${code}${lost ? ' lost' : ''}`;
    },
  });
  return answer;
}
const headers = (id: number, flags: number, ...fields: [string, string][]): Buffer =>
  frame(Http2FrameType.headers, flags, id, headerBlock(fields));
const ok = (id: number, flags: number = Http2Flag.endHeaders): Buffer => headers(id, flags, [':status', '200']);
const data = (id: number, text: string, flags = 0): Buffer => frame(Http2FrameType.data, flags, id, Buffer.from(text));
const short = (frames: readonly Frame[]): string[] =>
  frames.map(
    ({ type, flags, id, payload }) =>
      `${type}/${flags} ${id} ${payload.length > 8 ? payload.length : payload.toString('hex')}`,
  );

it('Http2ClientConnection opens with SETTINGS and WINDOW_UPDATE, and acknowledges SETTINGS', async () => {
  expect(short(await sent())).toEqual(['4/0 0 12', `8/0 0 ${u32(connectionWindowBytes - 65_535).toString('hex')}`]);
  expect(reported).toEqual([]);
  receive(setting([Http2Setting.maxFrameSize, 20_000]));
  expect([reported, short(await sent())]).toEqual([['ready'], ['4/1 0 ']]);
  receive(setting(), frame(Http2FrameType.settings, Http2Flag.ack, 0));
  expect([reported, short(await sent())]).toEqual([['ready'], ['4/1 0 ']]);
});

describe('Http2ClientConnection request', () => {
  const decoded = (frames: readonly Frame[]): string[] => {
    const out: HpackEntry[] = [];
    const bytes = Buffer.concat(frames.map((f) => f.payload));
    new HpackDecoder({ tableBytes: 4096, listBytesMax: 1e6, countMax: 100 }).decode(bytes, 0, bytes.length, out);
    return out.map(({ name, value }) => `${name}=${value.length > 20 ? value.length : value}`);
  };

  it('uses the next odd stream ID and sets END_STREAM on its last DATA frame', async () => {
    await ready();
    const [a, b] = [ask({ ':method': 'POST', x: 'é' }), ask()];
    a.stream.write(Buffer.from('one'));
    a.stream.write(Buffer.from('two'));
    a.stream.end();
    b.stream.write(Buffer.from('three'));
    const frames = await sent();
    expect(short(frames.filter((f) => f.type !== Http2FrameType.headers))).toEqual([
      '0/0 1 6f6e65',
      '0/0 1 74776f',
      '0/1 1 ',
      '0/0 3 7468726565',
    ]);
    expect(frames.filter((f) => f.type === Http2FrameType.headers).map((f) => [f.id, f.flags, decoded([f])])).toEqual([
      [1, Http2Flag.endHeaders, [':method=POST', 'x=é']],
      [3, Http2Flag.endHeaders, [':method=POST']],
    ]);
    expect([a.stream.sentAll, b.stream.sentAll]).toEqual([true, false]);
  });

  it.each([frameBytesMax - 100, frameBytesMax, 3 * frameBytesMax])(
    'uses CONTINUATION frames as needed for a header of %i bytes',
    async (n) => {
      await ready();
      ask({ ':method': 'POST', x: 'y'.repeat(n) });
      const frames = await sent();
      expect(decoded(frames)).toEqual([':method=POST', `x=${n}`]);
      const last = frames.length - 1;
      expect(last).toBe(Math.ceil((n + 20) / frameBytesMax) - 1);
      expect(frames.map((f) => [f.type, f.flags])).toEqual(
        frames.map((_, i) => [
          i === 0 ? Http2FrameType.headers : Http2FrameType.continuation,
          i === last ? Http2Flag.endHeaders : 0,
        ]),
      );
      expect(frames.slice(0, -1).every((f) => f.payload.length === frameBytesMax)).toBe(true);
    },
  );

  it('throws on invalid characters in a header value', async () => {
    await ready();
    for (const value of ['a\nb', '\0', '\x7f', '€'])
      expect(() => ask({ x: value })).toThrow('invalid character in header x');
    ask({ x: '\t ~\x80\xff' });
    expect(await sent()).toHaveLength(1);
  });

  it("is queued while the server's concurrent stream limit is reached", async () => {
    await ready([Http2Setting.maxConcurrentStreams, 1]);
    const [a, b, c] = [ask(), ask(), ask()];
    b.stream.write(Buffer.from('b'));
    b.stream.end();
    expect([short(await sent()).length, b.stream.id]).toEqual([1, 0]);
    // A request that is cancelled while queued is never sent.
    c.stream.reset(Http2ErrorCode.cancel);
    expect(await sent()).toEqual([]);
    receive(ok(1, Http2Flag.endHeaders | Http2Flag.endStream));
    expect(a.end).toBe('0');
    const frames = await sent();
    expect(frames.map((f) => [f.type, f.id])).toEqual([
      [Http2FrameType.rstStream, 1],
      [Http2FrameType.headers, 3],
      [Http2FrameType.data, 3],
    ]);
    receive(setting([Http2Setting.maxConcurrentStreams, 2]));
    ask();
    expect((await sent()).map((f) => [f.type, f.id])).toEqual([
      [Http2FrameType.settings, 0],
      [Http2FrameType.headers, 5],
    ]);
  });

  it("respects the stream's flow-control window", async () => {
    await ready([Http2Setting.initialWindowSize, 10]);
    const { stream } = ask();
    stream.write(Buffer.alloc(25));
    stream.end();
    const bodies = async (): Promise<string[]> =>
      (await sent()).filter((f) => f.type === Http2FrameType.data).map((f) => `${f.payload.length}/${f.flags}`);
    expect(await bodies()).toEqual(['10/0']);
    receive(frame(Http2FrameType.windowUpdate, 0, 1, u32(4)));
    expect(await bodies()).toEqual(['4/0']);
    receive(setting([Http2Setting.initialWindowSize, 13]));
    expect(await bodies()).toEqual(['3/0']);
    // Lowering the initial window size from 13 to 11 cancels out the WINDOW_UPDATE of 2 bytes, so nothing is sent.
    receive(setting([Http2Setting.initialWindowSize, 11]), frame(Http2FrameType.windowUpdate, 0, 1, u32(2)));
    expect(await bodies()).toEqual([]);
    expect(stream.sentAll).toBe(false);
    receive(frame(Http2FrameType.windowUpdate, 0, 1, u32(8)));
    expect(await bodies()).toEqual(['8/1']);
    expect(stream.sentAll).toBe(true);
  });

  it("respects the connection's flow-control window and the maximum frame size", async () => {
    await ready([Http2Setting.initialWindowSize, 1_000_000]);
    const { stream } = ask();
    stream.write(Buffer.alloc(65_540));
    const bodies = async (): Promise<number[]> =>
      (await sent()).filter((f) => f.type === Http2FrameType.data).map((f) => f.payload.length);
    expect(await bodies()).toEqual([frameBytesMax, frameBytesMax, frameBytesMax, frameBytesMax - 1]);
    receive(frame(Http2FrameType.windowUpdate, 0, 0, u32(3)));
    expect(await bodies()).toEqual([3]);
    receive(frame(Http2FrameType.windowUpdate, 0, 0, u32(100)));
    expect(await bodies()).toEqual([2]);
  });

  it('waits for a blocked socket to drain', async () => {
    await ready([Http2Setting.initialWindowSize, 1_000_000]);
    const { stream } = ask();
    await sent();
    socket.blocked = true;
    stream.write(Buffer.from('x'));
    expect(await sent()).toEqual([]);
    socket.unblock();
    expect(short(await sent())).toEqual(['0/0 1 78']);
  });

  it('sends one RST_STREAM when reset and ignores later frames', async () => {
    await ready();
    const { stream, ...answer } = ask();
    await sent();
    stream.reset(Http2ErrorCode.cancel);
    stream.reset(Http2ErrorCode.cancel);
    stream.write(Buffer.from('x'));
    stream.end();
    expect(short(await sent())).toEqual(['3/0 1 00000008']);
    receive(ok(1), data(1, 'late'));
    expect([answer, await sent()]).toEqual([{ fields: [], body: '', end: undefined }, []]);
  });
});

describe('Http2ClientConnection response', () => {
  beforeEach(() => ready());

  it('is parsed with its trailers when it arrives byte by byte', async () => {
    const answer = ask();
    answer.stream.end();
    await sent();
    const all = Buffer.concat([
      headers(1, Http2Flag.endHeaders, [':status', '103'], ['link', 'x']),
      headers(1, 0, [':status', '200'], ['a', '1']),
      frame(
        Http2FrameType.continuation,
        Http2Flag.endHeaders,
        1,
        headerBlock([
          ['a', '2'],
          ['b', '3'],
        ]),
      ),
      frame(Http2FrameType.data, Http2Flag.padded, 1, Buffer.from('\x02hi..')),
      data(1, ' there'),
      frame(
        Http2FrameType.headers,
        Http2Flag.endHeaders | Http2Flag.endStream | Http2Flag.priority | Http2Flag.padded,
        1,
        Buffer.concat([Buffer.of(1), Buffer.alloc(5), headerBlock([['grpc-status', '0']]), Buffer.of(0)]),
      ),
    ]);
    for (const byte of all) socket.emit('data', Buffer.of(byte));
    expect(answer).toMatchObject({
      fields: [{ ':status': '200', a: '1', b: '3' }, { 'grpc-status': '0' }],
      body: 'hi there',
      end: '0',
    });
    expect(await sent()).toEqual([]);
  });

  it('ends the call on END_STREAM and resets an unfinished request', async () => {
    const answer = ask();
    await sent();
    receive(ok(1), data(1, 'x', Http2Flag.endStream), data(1, 'late'), ok(1));
    expect(answer).toMatchObject({ body: 'x', end: '0', fields: [{}] });
    expect(short(await sent())).toEqual(['3/0 1 00000008']);
  });

  it('ends only the affected call on RST_STREAM', () => {
    const [a, b] = [ask(), ask()];
    receive(
      frame(Http2FrameType.rstStream, 0, 1, u32(Http2ErrorCode.refusedStream)),
      frame(Http2FrameType.rstStream, 0, 99, u32(1)),
    );
    expect([a.end, b.end]).toEqual(['7', undefined]);
  });

  it('replenishes the stream window as it is read, including padding', async () => {
    const { stream } = ask();
    await sent();
    receive(data(1, 'x'.repeat(499)));
    expect(await sent()).toEqual([]);
    receive(frame(Http2FrameType.data, Http2Flag.padded, 1, Buffer.of(0)));
    expect(short(await sent())).toEqual(['8/0 1 000001f4']);
    stream.pause();
    receive(data(1, 'x'.repeat(700)));
    expect(await sent()).toEqual([]);
    stream.resume();
    expect(short(await sent())).toEqual(['8/0 1 000002bc']);
    stream.resume();
    expect(await sent()).toEqual([]);
  });

  it('replenishes the connection window for data on an unknown stream', async () => {
    const piece = data(99, 'x'.repeat(10_000));
    receive(piece, piece, piece, piece);
    expect(await sent()).toEqual([]);
    receive(piece);
    expect(short(await sent())).toEqual([`8/0 0 ${u32(50_000).toString('hex')}`]);
    receive(piece);
    expect(await sent()).toEqual([]);
  });
});

describe('Http2ClientConnection PING', () => {
  it('acknowledges server pings and calls back for its own pings in order', async () => {
    await ready();
    const answers: number[] = [];
    connection.ping(() => answers.push(1));
    connection.ping(() => answers.push(2));
    expect(short(await sent())).toEqual(['6/0 0 0000000000000000', '6/0 0 0000000000000000']);
    receive(frame(Http2FrameType.ping, Http2Flag.ack, 0, Buffer.alloc(8)));
    expect(answers).toEqual([1]);
    receive(
      frame(Http2FrameType.ping, Http2Flag.ack, 0, Buffer.alloc(8)),
      frame(Http2FrameType.ping, Http2Flag.ack, 0, Buffer.alloc(8)),
    );
    expect(answers).toEqual([1, 2]);
    receive(frame(Http2FrameType.ping, 0, 0, Buffer.from('12345678')));
    expect(short(await sent())).toEqual(['6/1 0 3132333435363738']);
  });
});

describe('Http2ClientConnection shutdown', () => {
  const goaway = (last: number, code: Http2ErrorCode, text = ''): Buffer =>
    frame(Http2FrameType.goaway, 0, 0, Buffer.concat([u32(last, code), Buffer.from(text)]));

  it('waits for the last pending response', async () => {
    await ready();
    const answer = ask();
    connection.close();
    expect([reported, socket.ended]).toEqual([[], false]);
    expect(() => ask()).toThrow('connection closed');
    receive(ok(1, Http2Flag.endHeaders | Http2Flag.endStream));
    expect([answer.end, reported, socket.ended, connection.destroyed]).toEqual(['0', ['closed in order'], true, true]);
    expect((await sent()).at(-1)?.type).toBe(Http2FrameType.goaway);
    socket.emit('close');
    expect(reported).toHaveLength(1);
  });

  it('sends GOAWAY and closes at once when idle', async () => {
    await ready();
    connection.close();
    expect([reported, short(await sent())]).toEqual([['closed in order'], ['7/0 0 0000000000000000']]);
  });

  it('fails unprocessed calls with REFUSED_STREAM on a graceful GOAWAY', async () => {
    await ready([Http2Setting.maxConcurrentStreams, 2]);
    const [a, b, c] = [ask(), ask(), ask()];
    receive(goaway(1, Http2ErrorCode.noError, 'bye'));
    expect([reported, a.end, b.end, c.end]).toEqual([['goaway 0 bye'], undefined, '7', '7']);
    expect(() => ask()).toThrow('connection closed');
    receive(ok(1, Http2Flag.endHeaders | Http2Flag.endStream));
    expect([a.end, reported[1]]).toEqual(['0', 'closed in order']);
  });

  it('fails pending calls and destroys the socket on a GOAWAY with an error code', async () => {
    await ready();
    const a = ask();
    receive(goaway(1, Http2ErrorCode.enhanceYourCalm, 'too_many_pings'));
    expect([a.end, reported, socket.destroyed]).toEqual([
      '8 lost',
      ['goaway 11 too_many_pings', 'closed server closed the connection with error code 11'],
      true,
    ]);
  });

  it.each(['end', 'close', 'error'])(
    'fails active calls, and refuses queued ones, when the socket emits %s',
    async (event) => {
      await ready([Http2Setting.maxConcurrentStreams, 1]);
      const [a, b] = [ask(), ask()];
      socket.emit(event, new Error('ECONNRESET'));
      expect([a.end, b.end, reported]).toEqual([
        '8 lost',
        '7',
        [`closed ${event === 'error' ? 'ECONNRESET' : 'in order'}`],
      ]);
      expect([socket.ended, socket.destroyed]).toEqual(event === 'error' ? [false, true] : [true, false]);
      receive(ok(1));
      expect(a.fields).toEqual([]);
    },
  );
});

describe('Http2ClientConnection protocol errors', () => {
  it('closes the connection when the server responds with HTTP/1.1', async () => {
    await sent();
    socket.emit('data', Buffer.from('HTTP/1.1 400 Bad Request\r\n'));
    expect(reported).toEqual([expect.stringMatching(/^closed protocol error: (no HTTP\/2 server|frame too large)$/)]);
    expect(await sent()).toEqual([]);
  });

  it.each<[string, Buffer, Http2ErrorCode]>([
    [
      'an oversized frame',
      frame(Http2FrameType.data, 0, 1, Buffer.alloc(frameBytesMax + 1)),
      Http2ErrorCode.frameSizeError,
    ],
    ['an interrupted header block', Buffer.concat([ok(1, 0), data(1, 'x')]), Http2ErrorCode.protocolError],
    [
      'a CONTINUATION on another stream',
      Buffer.concat([ok(1, 0), frame(Http2FrameType.continuation, 4, 3)]),
      Http2ErrorCode.protocolError,
    ],
    ['a CONTINUATION without HEADERS', frame(Http2FrameType.continuation, 4, 1), Http2ErrorCode.protocolError],
    ['a PUSH_PROMISE', frame(Http2FrameType.pushPromise, 4, 1, u32(2)), Http2ErrorCode.protocolError],
    ['a truncated PING', frame(Http2FrameType.ping, 0, 0, Buffer.alloc(7)), Http2ErrorCode.frameSizeError],
    ['a truncated RST_STREAM', frame(Http2FrameType.rstStream, 0, 1, Buffer.alloc(3)), Http2ErrorCode.frameSizeError],
    ['a truncated GOAWAY', frame(Http2FrameType.goaway, 0, 0, Buffer.alloc(7)), Http2ErrorCode.frameSizeError],
    [
      'a truncated SETTINGS frame',
      frame(Http2FrameType.settings, 0, 0, Buffer.alloc(7)),
      Http2ErrorCode.frameSizeError,
    ],
    [
      'a flow-control window overflow',
      frame(Http2FrameType.windowUpdate, 0, 0, u32(2 ** 31 - 1)),
      Http2ErrorCode.flowControlError,
    ],
    [
      'an oversized initial window',
      setting([Http2Setting.initialWindowSize, 2 ** 31]),
      Http2ErrorCode.flowControlError,
    ],
    [
      'padding longer than its frame',
      frame(Http2FrameType.data, Http2Flag.padded, 1, Buffer.of(1)),
      Http2ErrorCode.protocolError,
    ],
    [
      'an undecodable header block',
      frame(Http2FrameType.headers, Http2Flag.endHeaders, 1, Buffer.of(0xff)),
      Http2ErrorCode.compressionError,
    ],
  ])('sends GOAWAY and closes on %s', async (_, bytes, code) => {
    await ready();
    const answer = ask();
    await sent();
    receive(bytes);
    expect([answer.end, reported, socket.destroyed]).toEqual([
      '8 lost',
      [expect.stringMatching(/^closed protocol error: /)],
      true,
    ]);
    expect(short(await sent())).toEqual([`7/0 0 ${u32(0, code).toString('hex')}`]);
  });

  it('accepts values exactly at the limits and unknown frame types', async () => {
    await ready();
    ask();
    receive(
      frame(Http2FrameType.data, 0, 1, Buffer.alloc(frameBytesMax)),
      frame(Http2FrameType.windowUpdate, 0, 0, u32(2 ** 31 - 1 - 65_535)),
      setting([Http2Setting.initialWindowSize, 2 ** 31 - 1]),
      frame(Http2FrameType.priority, 0, 1, Buffer.alloc(5)),
      frame(99, 0, 1),
    );
    expect(reported).toEqual([]);
  });
});

it('each request carries its own headers, whether or not they repeat the previous ones', async () => {
  await ready();
  const requests = [{ a: '1' }, { a: '1' }, { a: '2' }, { a: '2', token: 't' }, { a: '2' }, { b: '2' }];
  for (const fields of requests) ask(fields);
  const decoder = new HpackDecoder({ tableBytes: 4096, listBytesMax: 4096, countMax: 10 });
  const received = (await sent()).map(({ payload }) => {
    const entries: HpackEntry[] = [];
    decoder.decode(payload, 0, payload.length, entries);
    return Object.fromEntries(entries.map(({ name, value }) => [name, value]));
  });
  expect(received).toEqual(requests);
});

it('a connection that has used up its stream ids asks for a new one, and finishes its open requests', async () => {
  const events = [];
  socket = new ClientSocket();
  connection = new Http2ClientConnection(socket.duplex, {
    streamWindowBytes,
    connectionWindowBytes,
    requestsMax: 1,
    onReady() {},
    onGoaway: () => events.push('goaway'),
    onClose: () => events.push('closed'),
  });
  await ready();
  const last = ask();
  expect(events).toEqual(['goaway']);
  receive(ok(1), data(1, 'body', Http2Flag.endStream));
  expect(last).toMatchObject({ body: 'body', end: '0' });
  expect(events).toEqual(['goaway', 'closed']);
});
