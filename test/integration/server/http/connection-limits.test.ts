// Tests each connection limit of SECURITY.md on each protocol, with the limit lowered. The rate limits for HTTP/2
// control frames are independent of the protocol, and are tested in `test/conformance/wire`.
import { once } from 'node:events';
import { request as requestHttp1 } from 'node:http';
import { type ClientHttp2Session, connect as connectHttp2 } from 'node:http2';
import { connect as connectTcp } from 'node:net';
import type { Readable, Writable } from 'node:stream';
import { beforeAll, describe, expect, it } from 'vitest';
import { KV, type MethodDef } from '../../../../src/api/gen/methods.ts';
import { JsonGateway } from '../../../../src/server/http/gateway.ts';
import { defaultWireLimits, progressBytes, type WireLimits } from '../../../../src/wire/server/limits.ts';
import { ClientListener } from '../../../../src/wire/server/listener.ts';
import { GrpcServer } from '../../../../src/wire/server/server-call.ts';
import { FakeClock } from '../../../support/fake-clock.ts';
import { FaultyDisk } from '../../../support/faulty-disk.ts';
import { atTestEnd } from '../../../support/teardown.ts';
import { until } from '../../../support/wait.mjs';
import { clock as memberClock, type Member, startOn } from '../../../unit/server/bootstrap/harness.ts';

interface Request {
  readonly method: string;
  readonly path: string;
  readonly body: Buffer;
  readonly headers?: Record<string, string>;
}

function grpcRequest(method: MethodDef, message: object): Request {
  const body = Buffer.concat([Buffer.alloc(5), method.request.encode(message)]);
  body.writeUInt32BE(body.length - 5, 1);
  return { method: 'POST', path: method.path, body, headers: { 'content-type': 'application/grpc' } };
}
const jsonRequest = (path: string, message: object): Request => ({
  method: 'POST',
  path,
  body: Buffer.from(JSON.stringify(message)),
});

const grpc = {
  put: (bytes: number) => grpcRequest(KV.put, { key: Buffer.from('k'), value: Buffer.alloc(bytes) }),
  list: (name: string) => grpcRequest(KV.range, { key: Buffer.from(`${name}/`), rangeEnd: Buffer.from(`${name}0`) }),
};
const json = {
  put: (bytes: number) => jsonRequest('/v3/kv/put', { key: btoa('k'), value: btoa('v'.repeat(bytes)) }),
  list: (name: string) => jsonRequest('/v3/kv/range', { key: btoa(`${name}/`), range_end: btoa(`${name}0`) }),
};
const kv = {
  put: (bytes: number): Request => ({ method: 'PUT', path: '/kv/k', body: Buffer.alloc(bytes) }),
  list: (name: string): Request => ({ method: 'GET', path: `/kv/${name}/?prefix`, body: Buffer.alloc(0) }),
};

let member: Member;
beforeAll(async () => {
  member = await startOn(new FaultyDisk(memberClock));
  // Store more data than the kernel's socket buffers hold.
  for (let i = 0; i < 16; i++) await member.client.put(`large/${i}`, 'v'.repeat(1e6));
  await member.client.put('small/a', 'v');
  return () => member.stop();
});

let clock: FakeClock;
let listener: ClientListener;
let server: GrpcServer;
async function listen(lowered: Partial<WireLimits> = {}): Promise<void> {
  clock = new FakeClock({ defer: setImmediate });
  const limits = { ...defaultWireLimits, ...lowered };
  const { table } = member.server;
  const gateway = new JsonGateway({ table, clock, requestBytesMax: limits.recvMessageBytesMax, heldBytesMax: 1e6 });
  server = new GrpcServer({ table, clock, limits });
  listener = new ClientListener({ grpc: server, http: (request, response) => gateway.handle(request, response) });
  await listener.listen({ host: '127.0.0.1', port: 0 });
  atTestEnd(() => listener.close(0));
}
const advanceUntil = (condition: () => boolean) =>
  until(() => {
    clock.advance(30_000);
    return condition();
  });

describe.each([
  { name: 'gRPC', http: 2, ...grpc },
  { name: 'the JSON gateway', http: 1, ...json },
  { name: 'the JSON gateway', http: 2, ...json },
  { name: '/kv', http: 1, ...kv },
  { name: '/kv', http: 2, ...kv },
])('$name over HTTP/$http', ({ name, http, put, list }) => {
  const openSession = (): ClientHttp2Session =>
    connectHttp2(`http://${listener.address}`, { maxSendHeaderBlockLength: 1e6 }).on('error', () => {});
  const openRequests = (): number => (http === 1 ? listener.connections : server.openStreams);

  /** Sends a request's headers. `response` resolves to the unread response stream, or to undefined on failure. */
  function begin({ method, path, headers }: Request, session?: ClientHttp2Session) {
    const upload: Writable =
      http === 1
        ? requestHttp1(`http://${listener.address}${path}`, { method, headers, agent: false })
        : (session ?? openSession()).request({ ':method': method, ':path': path, ...headers }, { endStream: false });
    const response = new Promise<Readable | undefined>((resolve) => {
      for (const event of ['error', 'close']) upload.on(event, () => resolve(undefined));
      upload.on('response', (head) => {
        const isOk = (head.statusCode ?? head[':status']) < 300 && head['grpc-status'] === undefined;
        resolve(isOk ? (http === 1 ? head : upload).on('error', () => {}) : undefined);
      });
    });
    return { upload, response };
  }
  async function succeeds(request: Request, session?: ClientHttp2Session): Promise<boolean> {
    const { upload, response } = begin(request, session);
    upload.end(request.body);
    return (await response) !== undefined;
  }
  function beginIncomplete(session?: ClientHttp2Session) {
    const request = put(60_000);
    const begun = begin(request, session);
    begun.upload.write(request.body.subarray(0, -1));
    return begun;
  }
  const withHeaders = (count: number, bytes: number): Request => {
    const more = Array.from({ length: count }, (_, i) => [`x-${i}`, 'v'.repeat(bytes)]);
    return { ...put(1), headers: { ...put(1).headers, ...Object.fromEntries(more) } };
  };

  it.each([
    ['headerListBytesMax', 2000, withHeaders(1, 1000), withHeaders(1, 3000)],
    ['headerCountMax', 20, withHeaders(10, 1), withHeaders(21, 1)],
    ['recvMessageBytesMax', 2000, put(1900), put(2001)],
  ])('refuses a request above %s', async (limit, value, below, above) => {
    await listen({ [limit]: value });
    expect({ below: await succeeds(below), above: await succeeds(above) }).toEqual({ below: true, above: false });
  });

  it.each(['connectionsMax', 'handshakesMax', 'handshakesPerAddressMax'])(
    'refuses a connection above %s, until a silent one exceeds handshakeMs',
    async (limit) => {
      await listen({ [limit]: 1 });
      connectTcp(listener.port, '127.0.0.1')
        .on('error', () => {})
        .resume();
      await until(() => listener.connections === 1);
      expect(await succeeds(put(1))).toBe(false);
      await advanceUntil(() => listener.connections === 0);
      expect(await succeeds(put(1))).toBe(true);
    },
  );

  it('disconnects a client whose headers exceed headersMs', async () => {
    await listen({ headersMs: 100, handshakeMs: Infinity });
    // These bytes are the HTTP/2 preface, an empty SETTINGS frame, and a HEADERS frame without END_HEADERS.
    const frames = 'PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0\0\0\x01\x01\0\0\0\0\x01\x83';
    const socket = connectTcp(listener.port, '127.0.0.1')
      .on('error', () => {})
      .resume();
    socket.write(http === 1 ? `${put(1).method} ${put(1).path} HTTP/1.1\r\n` : frames, 'latin1');
    await advanceUntil(() => socket.closed);
    await advanceUntil(() => listener.connections === 0);
  });

  it('ends a request whose body stops for bodyMs', async () => {
    await listen({ handshakeMs: Infinity });
    const { response } = beginIncomplete();
    await until(() => openRequests() === 1);
    await advanceUntil(() => openRequests() === 0);
    expect(await response).toBeUndefined();
  });

  it('accepts a body that takes longer than bodyMs, but keeps arriving', async () => {
    await listen({ handshakeMs: Infinity });
    const request = put(6 * progressBytes);
    const { upload, response } = begin(request);
    for (let at = 0; at < request.body.length; at += progressBytes) {
      await new Promise((written) => upload.write(request.body.subarray(at, at + progressBytes), written));
      // Make a round trip, so that the member reads this chunk before the clock advances.
      await succeeds(list('small'));
      clock.advance(defaultWireLimits.bodyMs / 3);
    }
    upload.end();
    expect(await response).toBeDefined();
  });

  it('serves small lists beside an unread response, and cancels the unread one after stalledMs', async () => {
    await listen({ handshakeMs: Infinity, keepaliveIntervalMs: Infinity });
    expect(await succeeds(list('large'))).toBe(true);
    let isSecondServed = false;
    void succeeds(list('large')).then((isServed) => (isSecondServed = isServed));
    for (let i = 0; i < 3; i++) expect(await succeeds(list('small'))).toBe(true);
    // JSON responses share a memory budget, so the second large one must wait. gRPC responses do not.
    if (name !== 'gRPC') expect(isSecondServed).toBe(false);
    await advanceUntil(() => isSecondServed && openRequests() === 0);
  });

  // The remaining tests need concurrent requests on one connection, which HTTP/1.1 does not support.
  if (http === 1) return;

  it.each([{ concurrentStreamsMax: 1 }, { streamsMax: 1, concurrentStreamsWhenFull: 1 }])(
    'resets one of two incomplete requests of a connection with %j',
    async (limits) => {
      await listen(limits);
      const session = openSession();
      expect(await Promise.race([1, 2].map(() => beginIncomplete(session).response))).toBeUndefined();
      expect(openRequests()).toBe(1);
    },
  );

  it.each([
    { count: 100, bytes: 1e6, limits: {} },
    // Here, the streams' initial flow-control windows together exceed `heldBytesMax`.
    { count: 200, bytes: 100_000, limits: { heldBytesMax: 8e6 } },
  ])('slows $count concurrent uploads of $bytes bytes, and resets none', async ({ count, bytes, limits }) => {
    await listen(limits);
    const session = connectHttp2(`http://${listener.address}`, { maxSessionMemory: 1000 }).on('error', () => {});
    const request = put(bytes);
    const results = await Promise.all(Array.from({ length: count }, () => succeeds(request, session)));
    expect(results.filter((isServed) => !isServed)).toHaveLength(0);
    expect(await succeeds(put(1e6), session)).toBe(true);
  });

  it('accepts more than controlFramesBurst short bodies that end with a separate frame', async () => {
    await listen({ controlFramesBurst: 5 });
    const session = openSession();
    for (let i = 0; i < 10; i++) {
      const { upload, response } = begin(put(1), session);
      upload.write(put(1).body, () => upload.end());
      expect(await response).toBeDefined();
    }
  });

  it('disconnects a client that resets more than resetsBurst requests', async () => {
    await listen({ resetsBurst: 1 });
    const session = openSession();
    const requests = [1, 2].map(() => beginIncomplete(session));
    await until(() => openRequests() === 2);
    for (const { upload } of requests) upload.destroy(new Error('cancelled'));
    expect(String((await once(session, 'goaway'))[2])).toBe('too many resets');
  });
});
