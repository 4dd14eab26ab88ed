// Tests ClientListener's connection limits, handshake timeouts, protocol dispatch and shutdown.
import { readFileSync } from 'node:fs';
import { connect as connectTls, type ConnectionOptions, type TLSSocket } from 'node:tls';
import type { Duplex } from 'node:stream';
import { afterEach, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { KV } from '../../../../src/api/gen/methods.ts';
import { Code } from '../../../../src/api/status.ts';
import { silentLog } from '../../../../src/base/log.ts';
import { GrpcHandlerTable } from '../../../../src/wire/call.ts';
import { Http2FrameType, http2Preface } from '../../../../src/wire/h2/frames.ts';
import type { HttpRequest, HttpResponse } from '../../../../src/wire/http/http.ts';
import { connectHttp2 } from '../../../../src/wire/client/http2-channel.ts';
import { defaultWireLimits, type WireLimits } from '../../../../src/wire/server/limits.ts';
import {
  ClientListener,
  type ClientListenerOptions,
  type ListenerTls,
  socketPeerInfo,
} from '../../../../src/wire/server/listener.ts';
import { GrpcServer } from '../../../../src/wire/server/server-call.ts';
import { parseFrames } from '../../../conformance/wire/raw-http2.ts';
import { TestCA, type CertKeyPair } from '../../../support/certificates.ts';
import { scratch } from '../../../support/member.ts';
import { FakeClock } from '../../../support/fake-clock.ts';
import { until } from '../../../support/wait.mjs';
import { type RawClient, dial as dialPort, get, flushSockets } from '../peers.ts';

let clock: FakeClock;
let listener: ClientListener;
let asked: { readonly request: HttpRequest; readonly response: HttpResponse }[];
let faults: unknown[];
const ends: (() => unknown)[] = [];
beforeEach(() => {
  clock = new FakeClock({ startMs: 1000, defer: setImmediate });
  [asked, faults] = [[], []];
});
afterEach(async () => {
  for (const end of ends.splice(0).reverse()) await end();
});

/** Starts a listener that responds with the request's path. Requests for `/wait…` are left for the test to answer. */
async function listen(
  limits: Partial<WireLimits> = {},
  more: Partial<ClientListenerOptions> = {},
  path?: string,
): Promise<void> {
  const made = new ClientListener({
    grpc: new GrpcServer({
      table: new GrpcHandlerTable(),
      limits: { ...defaultWireLimits, ...limits },
      clock,
      onHandlerError: (error) => faults.push(error),
    }),
    http: (request, response) => {
      asked.push({ request, response });
      if (!request.path.startsWith('/wait')) response.end(`${request.path} is here`);
    },
    ...more,
  });
  listener = made;
  ends.push(() => made.close(0));
  expect([listener.address, listener.port, listener.connections]).toEqual(['', 0, 0]);
  await listener.listen(path === undefined ? { host: '127.0.0.1' } : { path });
}
function dial(text = '', from?: string): RawClient {
  const client = dialPort(listener.port, text, from);
  ends.push(() => client.socket.destroy());
  return client;
}
/** Whether a new client gets a response. A rejected client must be disconnected without receiving any data. */
async function isServed(from?: string): Promise<boolean> {
  const client = dial(get('/a', 'Connection: close'), from);
  await until(() => client.ended);
  expect(client.received === '' || client.received.endsWith('/a is here')).toBe(true);
  return client.received !== '';
}
const answered = (client: RawClient): Promise<true> => until(() => client.received.endsWith('is here'));

describe('ClientListener', () => {
  it('reports its bound address and port', async () => {
    await listen();
    expect(listener.address).toBe(`127.0.0.1:${listener.port}`);
    expect(listener.port).toBeGreaterThan(0);
    await listener.close(0);
    expect([listener.address, listener.port]).toEqual(['', 0]);
    const folder = scratch();
    ends.push(() => folder.remove());
    await listen({}, {}, `${folder.dir}/a.sock`);
    expect([listener.address, listener.port]).toEqual([`${folder.dir}/a.sock`, 0]);
  });

  it('rejects connections over connectionsMax', async () => {
    await listen({ connectionsMax: 2 });
    const [a, b] = [dial(get('/')), dial(get('/'))];
    await answered(a);
    await answered(b);
    expect([await isServed(), listener.connections]).toEqual([false, 2]);
    a.socket.destroy();
    await until(() => listener.connections === 1);
    expect(await isServed()).toBe(true);
  });

  it('logs refused connections once a minute, with the limit and the busiest address', async () => {
    const lines = [];
    await listen(
      { connectionsMax: 2, handshakeMs: 600_000 },
      { log: { ...silentLog, warn: (_message, fields) => lines.push(fields) } },
    );
    for (let i = 0; i < 2; i++) dial(get('/wait'));
    await until(() => asked.length === 2);
    for (let i = 0; i < 2; i++) expect(await isServed()).toBe(false);
    expect(lines).toMatchObject([
      { event: 'connectionLimitReached', limit: 2, 'busiest-address': '127.0.0.1', 'its-connections': 2 },
    ]);
    clock.advance(60_000);
    expect(await isServed()).toBe(false);
    expect(lines).toHaveLength(2);
  });

  it('shares connectionsMax with other listeners but always accepts 8 connections', async () => {
    const shared = { open: 0 };
    await listen({ connectionsMax: 10 }, { shared });
    const others = Array.from({ length: 10 }, () => dial(get('/')));
    await Promise.all(others.map(answered));
    await listen({ connectionsMax: 10 }, { shared });
    await Promise.all(Array.from({ length: 8 }, () => answered(dial(get('/')))));
    expect(await isServed()).toBe(false);
    for (const other of others) other.socket.destroy();
    await until(() => shared.open === 8);
    expect(await isServed()).toBe(true);
  });

  it('counts the connections of all listeners that share the limit when it logs the busiest address', async () => {
    const [shared, lines] = [{ open: 0 }, []];
    await listen({ connectionsMax: 10 }, { shared });
    await Promise.all(Array.from({ length: 10 }, () => answered(dial(get('/')))));
    const log = { ...silentLog, warn: (_message, fields) => lines.push(fields) };
    await listen({ connectionsMax: 10 }, { shared, log });
    await Promise.all(Array.from({ length: 8 }, () => answered(dial(get('/')))));
    expect(await isServed()).toBe(false);
    expect(lines).toMatchObject([{ 'its-connections': 18 }]);
  });

  it('accepts only its shareMax fraction of connectionsMax', async () => {
    await listen({ connectionsMax: 40 }, { shareMax: 1 / 4 });
    await Promise.all(Array.from({ length: 10 }, () => answered(dial(get('/')))));
    expect(await isServed()).toBe(false);
  });

  it('limits pending handshakes to handshakesMax', async () => {
    await listen({ handshakesMax: 2 });
    const [a] = [dial(), dial()];
    await until(() => listener.connections === 2);
    expect([await isServed(), listener.connections]).toEqual([false, 2]);
    a.socket.write(get('/'));
    await answered(a);
    expect(await isServed()).toBe(true);
  });

  it.runIf(process.platform === 'linux')('limits pending handshakes per remote address', async () => {
    await listen({ handshakesPerAddressMax: 2 });
    const [a, b] = [dial(), dial()];
    await until(() => listener.connections === 2);
    expect([await isServed(), await isServed('127.0.0.2')]).toEqual([false, true]);
    for (const client of [a, b]) {
      client.socket.write(get('/'));
      await answered(client);
      expect(await isServed()).toBe(true);
    }
    // Each completed handshake has freed exactly one slot, so two pending handshakes are allowed again.
    dial();
    await until(() => listener.connections === 3);
    expect(await isServed()).toBe(true);
    dial();
    await until(() => listener.connections === 4);
    expect(await isServed()).toBe(false);
  });

  it('closes only connections whose protocol is still unknown after handshakeMs', async () => {
    await listen({ handshakeMs: 3_000 });
    const [spoken, silent, undecided] = [dial(get('/')), dial(), dial('PRI * HTTP')];
    await answered(spoken);
    await until(() => listener.connections === 3);
    clock.advance(2_999);
    await flushSockets();
    expect([silent.ended, undecided.ended]).toEqual([false, false]);
    clock.advance(1);
    await until(() => silent.ended && undecided.ended);
    clock.advance(3_000);
    spoken.socket.write(get('/again'));
    await until(() => spoken.received.endsWith('/again is here'));
    expect(listener.connections).toBe(1);
  });
});

describe('ClientListener protocol detection', () => {
  const typesOf = (client: RawClient): number[] =>
    parseFrames(Buffer.from(client.received, 'latin1')).frames.map((f) => f.type);

  it('distinguishes HTTP/2 from HTTP/1.1 when the first bytes arrive in fragments', async () => {
    await listen();
    const [whole, pieces, old] = [dial(http2Preface.toString('latin1')), dial('PRI * HTTP/2.0\r\n\r\nSM'), dial('P')];
    await until(() => whole.received !== '');
    expect(typesOf(whole)[0]).toBe(Http2FrameType.settings);
    await flushSockets();
    expect([pieces.received, old.received]).toEqual(['', '']);
    pieces.socket.write('\r\n\r\n');
    old.socket.write('OST /b HTTP/1.1\r\nHost: x\r\nContent-Length: 0\r\n\r\n');
    await until(() => pieces.received !== '' && old.received !== '');
    expect([typesOf(pieces)[0], old.received.endsWith('/b is here')]).toEqual([Http2FrameType.settings, true]);
  });

  it.each([false, true])('accepts a request with bare LF line endings (http1Only: %s)', async (http1Only) => {
    await listen({}, { http1Only });
    const [whole, pieces, body] = [
      dial('GET /a HTTP/1.0\n\n'),
      dial('GET /b HTTP/1.0\n'),
      dial('POST /c HTTP/1.0\nContent-Length: 2\n\n\n\n'),
    ];
    await until(() => whole.received.endsWith('/a is here') && body.received.endsWith('/c is here'));
    pieces.socket.write('Host: x\n\n');
    await until(() => pieces.received.endsWith('/b is here'));
    const mixed = dial('GET /d HTTP/1.0\nA: b\r\n\n');
    await until(() => mixed.ended || mixed.received !== '');
    expect(mixed.received).not.toContain('/d is here');
  });

  it('closes the connection on a TLS ClientHello to a plain-text port', async () => {
    await listen();
    // This is the start of a ClientHello. Like most, it has a line feed among its random bytes.
    const client = dial('\x16\x03\x01\x02\x00\x01\x00\x01\xfc\x03\x03ab\ncd');
    await until(() => client.ended);
    expect(await isServed()).toBe(true);
  });

  it('rejects the HTTP/2 preface with http1Only', async () => {
    await listen({}, { http1Only: true });
    const client = dial(http2Preface.toString('latin1'));
    await until(() => client.ended);
    expect(client.received === '' || client.received.startsWith('HTTP/1.1 400')).toBe(true);
    expect(await isServed()).toBe(true);
  });

  it('answers HTTP/1.1 and WebSocket requests with 404 with grpcOnly', async () => {
    const upgrades: Duplex[] = [];
    await listen({}, { grpcOnly: true, upgrade: (_request, socket) => void upgrades.push(socket.end()) });
    for (const more of [[], ['Upgrade: websocket', 'Connection: Upgrade']]) {
      const client = dial(get('/a', ...more));
      await until(() => client.received.endsWith('404 page not found\n'));
      expect(client.received).toMatch(/^HTTP\/1\.1 404 /);
    }
    expect([asked, upgrades]).toEqual([[], []]);
  });
});

it('ClientListener answers 500 when a handler throws and keeps serving the connection', async () => {
  const bug = new TypeError('a bug');
  await listen(
    {},
    {
      http: (request, response) => {
        if (request.path === '/bug') throw bug;
        response.end('well');
      },
    },
  );
  const client = dial(get('/bug'));
  await until(() => client.received.endsWith('internal error\n'));
  expect([client.received.startsWith('HTTP/1.1 500 '), faults]).toEqual([true, [bug]]);
  client.socket.write(get('/a'));
  await until(() => client.received.endsWith('well'));
});

describe('ClientListener shutdown', () => {
  /** Advances the clock in 10 ms steps, letting socket events run between them. */
  const pass = async (ms: number): Promise<void> => {
    for (let t = 0; t < ms; t += 10) {
      clock.advance(10);
      await flushSockets();
    }
  };

  it('waits for pending responses up to the timeout', async () => {
    for (const answers of [true, false]) {
      await listen();
      const client = dial(get('/wait'));
      const before = asked.length;
      await until(() => asked.length > before);
      let over = false;
      void listener.finishCalls(100).then(() => (over = true));
      await pass(90);
      expect(over).toBe(false);
      expect(await isServed()).toBe(false);
      if (answers) {
        asked.at(-1)?.response.end('late');
        await until(() => client.ended);
        expect(client.received.endsWith('late')).toBe(true);
      }
      await pass(10);
      expect([over, client.ended]).toEqual([true, answers]);
      await listener.close(0);
    }
  });

  it('does not wait when no response is pending', async () => {
    await listen();
    await answered(dial(get('/')));
    const began = clock.now;
    await listener.finishCalls(1_000);
    expect(clock.now).toBe(began);
  });

  it('closes silent connections immediately and streaming ones after the grace period', async () => {
    await listen();
    const [silent, lasting] = [dial(), dial(get('/wait'))];
    await until(() => asked.length === 1 && listener.connections === 2);
    asked[0]?.response.write('begun');
    let over = false;
    void listener.close(100).then(() => (over = true));
    await until(() => silent.ended);
    await pass(90);
    expect([over, lasting.ended, listener.connections]).toEqual([false, false, 1]);
    await pass(10);
    await until(() => over && lasting.ended);
    expect(listener.connections).toBe(0);
  });
});

describe('socketPeerInfo', () => {
  const ends4 = { remoteAddress: '::ffff:10.0.0.1', remotePort: 5, localAddress: '10.0.0.2', localPort: 6 };
  const certificate = (subject: object): object => ({
    ...ends4,
    encrypted: true,
    authorized: true,
    getPeerCertificate: () => ({ subject, raw: Buffer.alloc(1) }),
  });

  it.each<[string, object, object]>([
    ['an IPv4 address', ends4, { address: '10.0.0.1:5', local: '10.0.0.2:6', commonName: undefined }],
    [
      'an IPv6 address',
      { remoteAddress: '::1', remotePort: 5, localAddress: '::ffff:0:1', localPort: 6 },
      { address: '[::1]:5', local: '[::ffff:0:1]:6' },
    ],
    ['a Unix socket', {}, { address: 'unix', local: '' }],
    ['a certificate', certificate({ CN: 'a' }), { address: '10.0.0.1:5', commonName: 'a' }],
    // As in Go, the last common name is used.
    ['a certificate that has two common names', certificate({ CN: ['a', 'b'] }), { commonName: 'b' }],
    ['a certificate that has no common name', certificate({ O: 'a' }), { commonName: '' }],
    ['an unverified certificate', { ...certificate({ CN: 'a' }), authorized: false }, { commonName: undefined }],
    ['no certificate', { ...certificate({}), getPeerCertificate: () => ({}) }, { commonName: undefined }],
  ])('describes the peer of a connection with %s', (_what, socket, peer) => {
    expect(socketPeerInfo(socket as Duplex)).toMatchObject({ ...peer, viaGateway: false });
  });
});

describe('ClientListener with TLS', () => {
  const folder = scratch();
  let own: CertKeyPair;
  let stranger: CertKeyPair;
  let ca: Buffer;
  beforeAll(() => {
    const testCA = new TestCA(`${folder.dir}/ca`);
    own = testCA.issue('own', { san: 'IP:127.0.0.1' });
    stranger = new TestCA(`${folder.dir}/other`, 'other').issue('stranger');
    ca = readFileSync(testCA.ca);
  });

  const keyPair = (pair: CertKeyPair): { cert: Buffer; key: Buffer } => ({
    cert: readFileSync(pair.cert),
    key: readFileSync(pair.key),
  });
  const secure = (more: Partial<ListenerTls> = {}, over: Partial<ClientListenerOptions> = {}): Promise<void> =>
    listen(
      {},
      { tls: { options: { ...keyPair(own), requestCert: true, rejectUnauthorized: false }, ...more }, ...over },
    );
  interface Talk {
    readonly socket: TLSSocket;
    said: string;
    over: boolean;
  }
  const dialTls = (text: string, more: ConnectionOptions = {}): Talk => {
    const socket = connectTls({ port: listener.port, host: '127.0.0.1', ca, ...more });
    ends.push(() => socket.destroy());
    const talk: Talk = { socket, said: '', over: false };
    socket.on('data', (d: Buffer) => (talk.said += d.toString()));
    socket.on('error', () => {});
    socket.on('close', () => (talk.over = true));
    socket.write(text);
    return talk;
  };

  it.each<[string, NonNullable<ListenerTls['verify']>, boolean]>([
    ['returns no error', () => undefined, true],
    ['resolves with no error', () => Promise.resolve(undefined), true],
    ['returns an error', () => 'why', false],
    ['resolves with an error', () => Promise.resolve('why'), false],
    [
      'throws',
      () => {
        throw new Error('why');
      },
      false,
    ],
    ['rejects', () => Promise.reject(new Error('why')), false],
  ])('admits or rejects a client accordingly when verify() %s', async (_what, verify, good) => {
    const reported: unknown[] = [];
    await secure(
      { verify },
      { log: { ...silentLog, warn: (_message, fields) => void reported.push(fields?.['error']) } },
    );
    const client = dialTls(get('/a', 'Connection: close'), keyPair(stranger));
    await until(() => client.over);
    expect([client.said.endsWith('/a is here'), asked.length, reported]).toEqual(
      good ? [true, 1, []] : [false, 0, ['why']],
    );
    // The common name is available, although only the `verify` callback trusts this certificate.
    if (good) expect(asked[0]?.request.peer.commonName).toBe('stranger');
  });

  it('ignores the common name of an unverified certificate', async () => {
    await secure();
    const client = dialTls(get('/a', 'Connection: close'), keyPair(stranger));
    await until(() => client.over);
    expect(asked.map(({ request }) => [request.secure, request.peer.commonName])).toEqual([[true, undefined]]);
  });

  it('closes a connection while the TLS files are unreadable, and recovers afterwards', async () => {
    let broken = true;
    await secure({
      refresh: () => {
        if (broken) throw new Error('no file');
        return undefined;
      },
    });
    const first = dialTls(get('/a'));
    await until(() => first.over);
    broken = false;
    const second = dialTls(get('/a'));
    await until(() => second.said.endsWith('/a is here'));
    expect(asked).toHaveLength(1);
  });

  it.each([
    [false, 'h2'],
    [true, 'http/1.1'],
  ])('with http1Only %s negotiates %s by ALPN', async (http1Only, protocol) => {
    await secure({}, { http1Only });
    const { socket } = dialTls('', { ALPNProtocols: ['h2', 'http/1.1'] });
    await new Promise((resolve) => socket.once('secureConnect', resolve));
    expect(socket.alpnProtocol).toBe(protocol);
  });

  it('does not apply the handshake timeout to established connections', async () => {
    await secure();
    const clients = [dialTls(get('/a')), dialTls(get('/a'), { ALPNProtocols: ['http/1.1'] })];
    const address = `127.0.0.1:${listener.port}`;
    const channel = connectHttp2(
      { text: address, address, secure: true, unix: false },
      {
        tls: { ca },
        connectTimeoutMs: 20_000,
        keepaliveMs: 0,
        keepaliveTimeoutMs: 0,
        sendBytesMax: 1_000,
        receiveBytesMax: 1_000,
      },
    );
    ends.push(() => channel.close());
    const isRefused = (): Promise<void> =>
      expect(channel.unary(KV.range, {})).rejects.toMatchObject({ code: Code.Unimplemented });
    await isRefused();
    await until(() => clients.every((c) => c.said.endsWith('/a is here')));
    clock.advance(defaultWireLimits.handshakeMs);
    for (const { socket } of clients) socket.write(get('/b'));
    await until(() => clients.every((c) => c.said.endsWith('/b is here')));
    await isRefused();
    expect(listener.connections).toBe(3);
  });
});
