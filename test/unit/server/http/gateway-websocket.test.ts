// Tests the WebSocket gateway at the frame level: upgrades, message size limits and closing.
import { Duplex } from 'node:stream';
import { beforeAll, beforeEach, describe, expect, it, vi } from 'vitest';
import { Receiver } from 'ws';
import { KV, Lease } from '../../../../src/api/gen/methods.ts';
import { errors } from '../../../../src/api/status.ts';
import { JsonGateway } from '../../../../src/server/http/gateway.ts';
import { upgradeGatewayWebSocket } from '../../../../src/server/http/gateway-websocket.ts';
import { GrpcHandlerTable, type StreamCall, type UnaryCall } from '../../../../src/wire/call.ts';
import type { HttpResponse } from '../../../../src/wire/http/http.ts';
import { acceptWebSocket } from '../../../../src/wire/http/websocket.ts';
import { FakeClock } from '../../../support/fake-clock.ts';
import { FakeRequest } from './support.ts';

type LeaseCall = StreamCall<{ readonly ID: bigint }, { ID: bigint }>;
const requestBytesMax = 100;
/** A JSON message may be twice as large as the request size limit. */
const messageBytesMax = 2 * requestBytesMax;
let ranges: UnaryCall[];
let leases: LeaseCall[];
let gateway: JsonGateway;
const gatewayOf = (bytesMax: number): JsonGateway => {
  const table = new GrpcHandlerTable();
  table.addUnary(KV.range, (call) => {
    ranges.push(call as UnaryCall);
    // The requested key gives the size of the response, in bytes.
    const n = Number(Buffer.from(call.request.key).toString());
    if (n > 0) call.fail({ code: 5, message: 'x'.repeat(n - '{"code":5,"message":""}'.length) });
    else call.reply(KV.range.response.create());
  });
  table.addStream(Lease.leaseKeepAlive, (call) => {
    leases.push(call as unknown as LeaseCall);
    call.onMessage = ({ ID }) => call.send({ header: undefined, ID, TTL: 0 });
    call.onHalfClose = () => call.end();
  });
  return new JsonGateway({
    table,
    clock: new FakeClock({ startMs: 1000, defer: setImmediate }),
    requestBytesMax: bytesMax,
  });
};
beforeEach(() => {
  [ranges, leases] = [[], []];
  gateway = gatewayOf(requestBytesMax);
});

/** An in-memory socket, for which the test acts as the client. */
class Wire extends Duplex {
  written: Buffer = Buffer.alloc(0);
  ended = false;
  /** While `slow` is set, a write completes only when this function is called. */
  release: (() => void) | undefined;
  slow = false;

  constructor() {
    super({ allowHalfOpen: true, highWaterMark: 64 });
  }
  override _read(): void {}
  override _write(chunk: Buffer, _encoding: BufferEncoding, done: () => void): void {
    this.written = Buffer.concat([this.written, chunk]);
    if (this.slow) this.release = done;
    else done();
  }
  override _final(done: () => void): void {
    this.ended = true;
    done();
  }
}

const upgrade = {
  upgrade: 'WebSocket',
  'sec-websocket-version': '13',
  // The example key from RFC 6455.
  'sec-websocket-key': 'dGhlIHNhbXBsZSBub25jZQ==',
};
/** Waits a few event loop turns for pending data to be delivered. */
const settled = async (): Promise<void> => {
  for (let i = 0; i < 5; i++) await new Promise((resolve) => setImmediate(resolve));
};
async function begin(
  path: string,
  headers: Readonly<Record<string, string>> = upgrade,
  head: Uint8Array = Buffer.alloc(0),
): Promise<Wire> {
  const wire = new Wire();
  upgradeGatewayWebSocket(gateway, new FakeRequest(path, { headers }), wire, head);
  await settled();
  return wire;
}
/** Opens a WebSocket connection, and consumes the upgrade response. */
async function open(path: string, head?: Uint8Array): Promise<Wire> {
  const wire = await begin(path, upgrade, head);
  const end = wire.written.indexOf('\r\n\r\n') + 4;
  expect(wire.written.subarray(0, end).toString()).toMatch(/^HTTP\/1\.1 101 /);
  wire.written = wire.written.subarray(end);
  return wire;
}

const text = 1;
const [continuation, close, ping, pong] = [0, 8, 9, 10];
const mask = Buffer.of(1, 2, 3, 250);
interface Shape {
  readonly fin?: boolean;
  readonly masked?: boolean;
  /** The size of the extended payload length field, in bytes. */
  readonly lengthBytes?: 0 | 2 | 8;
  /** A false payload length to put in the header. */
  readonly length?: bigint;
  readonly reserved?: number;
}
/** Encodes a client's WebSocket frame. */
function frame(kind: number, payload: string | Uint8Array, shape: Shape = {}): Buffer {
  const body = Buffer.from(payload as string);
  const { fin = true, masked = true, reserved = 0 } = shape;
  const lengthBytes = shape.lengthBytes ?? (body.length < 126 ? 0 : body.length < 65_536 ? 2 : 8);
  const head = Buffer.alloc(2 + lengthBytes);
  head[0] = (fin ? 128 : 0) | reserved | kind;
  head[1] = (masked ? 128 : 0) | (lengthBytes === 0 ? body.length : lengthBytes === 2 ? 126 : 127);
  if (lengthBytes === 2) head.writeUInt16BE(body.length, 2);
  if (lengthBytes === 8) head.writeBigUInt64BE(shape.length ?? BigInt(body.length), 2);
  return Buffer.concat(masked ? [head, mask, body.map((b, i) => b ^ (mask[i % 4] as number))] : [head, body]);
}
/** Returns the frames received since the last call, as `opcode payload`. For a close frame, the payload is its code. */
function heard(wire: Wire): string[] {
  const out: string[] = [];
  let b = wire.written;
  while (b.length > 0) {
    expect((b[0] as number) & 0xf0).toBe(0x80);
    const kind = (b[0] as number) & 15;
    const short = b[1] as number;
    const at = short < 126 ? 2 : short === 126 ? 4 : 10;
    const length = short < 126 ? short : short === 126 ? b.readUInt16BE(2) : Number(b.readBigUInt64BE(2));
    const payload = b.subarray(at, at + length);
    expect(payload).toHaveLength(length);
    out.push(`${kind} ${kind === close ? payload.readUInt16BE() : payload.toString()}`);
    b = b.subarray(at + length);
  }
  wire.written = Buffer.alloc(0);
  return out;
}
async function say(wire: Wire, ...frames: readonly Uint8Array[]): Promise<string[]> {
  for (const f of frames) wire.push(Buffer.from(f));
  await settled();
  return heard(wire);
}
const keepAlive = '/v3/lease/keepalive';
const result = (id: number): string => `1 {"result":{"ID":"${id}"}}`;
/** Returns a JSON request padded to the given size. */
const sized = (bytes: number): string => '{"ID":1}'.padEnd(bytes);

// The first upgrade loads the frame codec, which takes longer than `settled` waits.
beforeAll(async () => {
  leases = [];
  gateway = gatewayOf(requestBytesMax);
  await begin(keepAlive);
  await vi.waitUntil(() => leases.length > 0, { timeout: 30_000 });
}, 40_000);

describe('a WebSocket upgrade', () => {
  it('is answered with 101 and the matching Sec-WebSocket-Accept', async () => {
    const wire = await begin(keepAlive);
    expect(wire.written.toString()).toBe(
      'HTTP/1.1 101 Switching Protocols\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n' +
        'Sec-WebSocket-Accept: s3pPLMBiTxaQ9kYGzzhZRbK+xOo=\r\n\r\n',
    );
    expect(wire.ended).toBe(false);
  });

  it.each<[string, string, Readonly<Record<string, string>>, number]>([
    ['a path outside the gateway', '/metrics', upgrade, 404],
    ['a protocol other than websocket', keepAlive, { ...upgrade, upgrade: 'h2c' }, 400],
    ['an unsupported WebSocket version', keepAlive, { ...upgrade, 'sec-websocket-version': '8' }, 400],
    ['a missing Sec-WebSocket-Key', keepAlive, { upgrade: 'websocket', 'sec-websocket-version': '13' }, 400],
  ])('is refused for %s', async (_what, path, headers, status) => {
    const wire = await begin(path, headers);
    expect(wire.written.toString()).toMatch(new RegExp(`^HTTP/1\\.1 ${status} [^]*\r\n\r\n$`));
    expect([wire.ended, leases.length]).toEqual([true, 0]);
  });

  it('accepts a token in Sec-WebSocket-Protocol or Authorization', async () => {
    const wire = await begin(keepAlive, { ...upgrade, 'sec-websocket-protocol': 'Bearer, abc.1' });
    expect(wire.written.toString()).toContain('\r\nSec-WebSocket-Protocol: Bearer\r\n\r\n');
    expect(leases[0]?.metadata.get('authorization')).toEqual(['Bearer abc.1']);
    const other = await begin(keepAlive, { ...upgrade, authorization: 'abc.2', 'sec-websocket-protocol': 'chat' });
    expect(other.written.toString()).not.toContain('Protocol: ');
    expect(leases[1]?.metadata.get('authorization')).toEqual(['abc.2']);
  });

  it('processes a frame that arrives together with the handshake', async () => {
    expect(heard(await open(keepAlive, frame(text, '{"ID":7}')))).toEqual([result(7)]);
  });
});

describe('a WebSocket message', () => {
  it('is reassembled into one request from any frames and chunks', async () => {
    const wire = await open(keepAlive);
    const all = Buffer.concat([
      frame(text, '{"I', { fin: false }),
      frame(ping, 'between'),
      frame(continuation, 'D":', { fin: false }),
      frame(continuation, '1}'),
      frame(2, '{"ID":2}', { lengthBytes: 2 }),
      frame(text, '{"ID":3}', { lengthBytes: 8 }),
    ]);
    const expected = [`${pong} between`, result(1), result(2), result(3)];
    expect(await say(wire, all)).toEqual(expected);
    const bytes: Buffer[] = [];
    for (const byte of all) bytes.push(Buffer.of(byte));
    expect(await say(wire, ...bytes)).toEqual(expected);
    expect(wire.ended).toBe(false);
  });

  it.each([
    ['16 bits', requestBytesMax, 2],
    ['64 bits', requestBytesMax, 8],
    ['the first byte', 50, 0],
  ] as const)(
    'is accepted up to exactly the size limit when its length is encoded in %s',
    async (_where, bytesMax, lengthBytes) => {
      gateway = gatewayOf(bytesMax);
      const wire = await open(keepAlive);
      for (const bytes of [2 * bytesMax - 1, 2 * bytesMax])
        expect(await say(wire, frame(text, sized(bytes), { lengthBytes }))).toEqual([result(1)]);
      // An oversized frame is rejected from its header alone.
      const larger = frame(text, sized(2 * bytesMax + 1), { lengthBytes });
      expect(await say(wire, larger.subarray(0, 2 + lengthBytes))).toEqual([`${close} 1009`]);
      expect([wire.ended, leases[0]?.cancelled]).toEqual([true, true]);
    },
  );

  it('has the same size limit in a unary call', async () => {
    const whole = await open('/v3/kv/range');
    const [answer] = await say(whole, frame(text, '{"limit":1}'.padEnd(messageBytesMax)));
    expect([answer, ranges.length]).toEqual([expect.not.stringContaining('too large'), 1]);
    expect(await say(await open('/v3/kv/range'), frame(text, '{"limit":1}'.padEnd(messageBytesMax + 1)))).toEqual([
      `${close} 1009`,
    ]);
  });

  it('applies the size limit to the sum of the WebSocket fragments of each message', async () => {
    const wire = await open(keepAlive);
    const whole = sized(messageBytesMax);
    const first = frame(text, whole.slice(0, 90), { fin: false });
    for (let i = 0; i < 2; i++)
      expect(await say(wire, first, frame(continuation, whole.slice(90)))).toEqual([result(1)]);
    expect(await say(wire, first, frame(continuation, `${whole.slice(90)} `))).toEqual([`${close} 1009`]);
  });

  it('with a declared length of 2^64 - 1 closes the connection with 1009', async () => {
    const wire = await open(keepAlive);
    expect(await say(wire, frame(text, '', { lengthBytes: 8, length: 2n ** 64n - 1n }))).toEqual([`${close} 1009`]);
  });

  it('is ignored after the first one in a unary call', async () => {
    const wire = await open('/v3/kv/range');
    expect(ranges).toHaveLength(0);
    expect(await say(wire, frame(text, '{}'), frame(text, '{}'))).toEqual(['1 {}', `${close} 1000`]);
    expect([ranges.length, wire.ended]).toEqual([1, true]);
  });
});

it.each([125, 126, 65_535, 65_536])(
  'the WebSocket gateway sends a response of %i bytes in one frame',
  async (bytes) => {
    const wire = await open('/v3/kv/range');
    const [answer, end] = await say(wire, frame(text, `{"key":"${Buffer.from(String(bytes)).toString('base64')}"}`));
    expect([answer?.length, answer?.slice(0, 11), end]).toEqual([2 + bytes, '1 {"code":5', `${close} 1000`]);
  },
);

describe('a WebSocket response', () => {
  const euro = Buffer.from('€');
  it.each<[string, readonly (string | Uint8Array)[], string | undefined, string[]]>([
    ['a line in several chunks', ['{"a"', '', ':1', '}\n', '{}\n'], undefined, ['{"a":1}', '{}']],
    ['a line break in a chunk of its own', ['{}', '\n'], undefined, ['{}']],
    ['a chunk with parts of several lines', ['{', '}\n[]\n['], ']\n', ['{}', '[]', '[]']],
    ['a last line without a line break', ['{', '"a":'], '1}', ['{"a":1}']],
    ['an empty last chunk', ['{}'], '', ['{}']],
    ['a character that spans chunks', [euro.subarray(0, 1), euro.subarray(1)], undefined, ['€']],
  ])('has one message per line, with %s', async (_what, chunks, last, expected) => {
    const wire = new Wire();
    const response = await new Promise<HttpResponse>((resolve) =>
      acceptWebSocket(new FakeRequest('/', { headers: upgrade }), wire, Buffer.alloc(0), {
        handler: (_request, one) => resolve(one),
        bytesMax: messageBytesMax,
        single: false,
      }),
    );
    wire.written = Buffer.alloc(0);
    const messages: string[] = [];
    const receiver = new Receiver().on('message', (message: Buffer) => messages.push(message.toString()));
    for (const chunk of chunks) {
      const before = wire.written.length;
      response.write(chunk);
      // No chunk waits for the end of its line, and a pong may come between two.
      expect(wire.written.length - before).toBeGreaterThanOrEqual(chunk.length);
      wire.push(frame(ping, ''));
      await settled();
    }
    response.end(last);
    receiver.write(wire.written);
    expect(messages).toEqual(expected);
  });
});

describe('a WebSocket line whose length was announced', () => {
  async function beginLine(bytes: number): Promise<{ wire: Wire; response: HttpResponse }> {
    const wire = new Wire();
    const response = await new Promise<HttpResponse>((resolve) =>
      acceptWebSocket(new FakeRequest('/', { headers: upgrade }), wire, Buffer.alloc(0), {
        handler: (_request, one) => resolve(one),
        bytesMax: messageBytesMax,
        single: false,
      }),
    );
    wire.written = Buffer.alloc(0);
    response.beginLine(bytes);
    return { wire, response };
  }

  it.each([125, 126, 65_535, 65_536])('is one frame of %i bytes', async (bytes) => {
    const { wire, response } = await beginLine(bytes + 1);
    const rest = 'x'.repeat(bytes - 3);
    for (const chunk of ['€', rest, '\n', '{}\n']) response.write(chunk);
    expect(await say(wire)).toEqual([`${text} €${rest}`, `${text} {}`]);
  });

  it.each([
    ['a pong', frame(ping, 'p'), `${pong} p`],
    ['the answer to a close frame', frame(close, Buffer.of(3, 232)), `${close} 1000`],
    ['the answer to an invalid frame', frame(3, ''), `${close} 1002`],
  ])('is completed before %s', async (_what, bytes, answer) => {
    const { wire, response } = await beginLine(3);
    response.write('{');
    wire.push(Buffer.from(bytes));
    await settled();
    response.write('}\n');
    expect(await say(wire)).toEqual([`${text} {}`, answer]);
  });
});

describe('a WebSocket connection', () => {
  it.each<[string, Buffer, number]>([
    ['a frame without a mask', frame(text, '{}', { masked: false }), 1002],
    ['reserved bit RSV3', frame(text, '{}', { reserved: 0x10 }), 1002],
    ['reserved bit RSV1', frame(text, '{}', { reserved: 0x40 }), 1002],
    ['an unknown data opcode', frame(3, '{}'), 1002],
    ['an unknown control opcode', frame(11, ''), 1002],
    ['a fragmented ping', frame(ping, 'a', { fin: false }), 1002],
    ['a ping that is too long', frame(ping, 'a'.repeat(126)), 1002],
    ['a continuation frame without a first frame', frame(continuation, '{}'), 1002],
    [
      'a new message inside a fragmented one',
      Buffer.concat([frame(text, '{', { fin: false }), frame(text, '}')]),
      1002,
    ],
    ['a close frame', frame(close, Buffer.of(3, 232)), 1000],
  ])('closes and cancels its call on %s', async (_what, bytes, code) => {
    const wire = await open(keepAlive);
    expect(await say(wire, bytes, frame(text, '{"ID":1}'))).toEqual([`${close} ${code}`]);
    expect([wire.ended, leases[0]?.cancelled]).toEqual([true, true]);
  });

  it('answers pings of up to 125 bytes and ignores unsolicited pongs', async () => {
    const wire = await open(keepAlive);
    const long = 'a'.repeat(125);
    expect(await say(wire, frame(ping, long), frame(pong, 'b'), frame(ping, ''))).toEqual([
      `${pong} ${long}`,
      `${pong} `,
    ]);
    expect(wire.ended).toBe(false);
  });

  it('answers only the newest ping to a client that does not read', async () => {
    const wire = await open(keepAlive);
    wire.slow = true;
    for (let i = 0; i < 1_000; i++) wire.push(frame(ping, `${i}`.padEnd(100)));
    await settled();
    expect(wire.writableLength).toBeLessThan(3 * 100);
    wire.slow = false;
    wire.release?.();
    await settled();
    expect(heard(wire).at(-1)).toBe(`${pong} ${'999'.padEnd(100)}`);
  });

  it('closes with 1009 on too many fragments, even empty ones', async () => {
    const wire = await open(keepAlive);
    const pieces = Buffer.concat(Array.from({ length: 20_000 }, () => frame(continuation, '', { fin: false })));
    expect(await say(wire, frame(text, '', { fin: false }), pieces)).toEqual([`${close} 1009`]);
  });

  it.each(['end', 'destroy'] as const)('cancels its call on socket %s without a close frame', async (how) => {
    const wire = await open(keepAlive);
    if (how === 'end') wire.push(null);
    else wire.destroy();
    await settled();
    expect([leases[0]?.cancelled, heard(wire)]).toEqual([true, []]);
    if (how === 'end') expect(wire.ended).toBe(true);
  });

  it('closes when its call ends, after sending any error', async () => {
    const wire = await open(keepAlive);
    leases[0]?.fail(errors.noLeader);
    await settled();
    expect(heard(wire)).toEqual([`1 {"error":{"code":14,"message":"etcdserver: no leader"}}`, `${close} 1000`]);
    expect(wire.ended).toBe(true);
    const other = await open(keepAlive);
    leases[1]?.end();
    await settled();
    expect(heard(other)).toEqual([`${close} 1000`]);
  });

  it('pauses responses until a slow client drains', async () => {
    const wire = await open(keepAlive);
    wire.slow = true;
    const ids = Array.from({ length: 20 }, (_, i) => i + 1);
    for (const id of ids) wire.push(frame(text, `{"ID":${id}}`));
    await settled();
    // The gateway buffers little more than the socket's high-water mark, which is less than three responses.
    expect(wire.writableLength).toBeLessThan(4 * result(1).length);
    wire.slow = false;
    wire.release?.();
    const all: string[] = [];
    for (let i = 0; i < 100 && all.length < ids.length; i++) {
      await settled();
      all.push(...heard(wire));
    }
    expect(all).toEqual(ids.map(result));
  });
});
