// Tests the HTTP/1.1 server over raw sockets: request parsing, response order, and closing connections.
import type { Duplex } from 'node:stream';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import type { HttpRequest, HttpResponse } from '../../../../src/wire/http/http.ts';
import { Http1Binding, type Http1Options } from '../../../../src/wire/http/http1.ts';
import { defaultWireLimits } from '../../../../src/wire/server/limits.ts';
import { FakeClock } from '../../../support/fake-clock.ts';
import { until } from '../../../support/wait.mjs';
import { type RawClient, dial as dialPort, get, ScriptedListener, flushSockets } from '../peers.ts';

interface Handled {
  readonly request: HttpRequest;
  readonly response: HttpResponse;
  body: string;
  whole: boolean;
  aborts: number;
}
let handled: Handled[];
let clock: FakeClock;
let binding: Http1Binding;
let listener: ScriptedListener;
const clients: RawClient[] = [];

/** Starts a server that records requests, and leaves them for the test to answer. */
async function start(more: Partial<Http1Options> = {}): Promise<void> {
  binding = new Http1Binding({
    limits: { ...defaultWireLimits, headerCountMax: 5, headerListBytesMax: 2_000 },
    clock,
    handler: (request, response) => {
      const one: Handled = { request, response, body: '', whole: false, aborts: 0 };
      request.onData = (chunk) => (one.body += Buffer.from(chunk).toString());
      request.onEnd = () => (one.whole = true);
      request.onAbort = () => one.aborts++;
      handled.push(one);
    },
    peerOf: () => ({ address: 'somebody', commonName: undefined, viaGateway: false }),
    secureOf: () => false,
    ...more,
  });
  listener = await ScriptedListener.open([(socket) => binding.accept(socket)]);
}
beforeEach(() => {
  handled = [];
  clock = new FakeClock({ startMs: 1000, defer: setImmediate });
});
afterEach(async () => {
  for (const { socket } of clients.splice(0)) socket.destroy();
  binding.close();
  await listener.close();
});

function dial(...requests: readonly string[]): RawClient {
  const client = dialPort(listener.port, requests.join(''));
  clients.push(client);
  return client;
}
/** Waits for the n-th request to reach the handler, and returns it. */
async function nth(n: number): Promise<Handled> {
  await until(() => handled.length >= n);
  return handled[n - 1] as Handled;
}

describe('Http1Binding request parsing', () => {
  it('extracts host and path from origin-form and absolute-form targets', async () => {
    await start();
    const targets = ['/a?b=1', 'http://member:2379/health?x=1', 'HTTPS://user@other', 'http://third?y'];
    dial(...targets.map((target) => get(target)));
    for (let n = 1; n <= targets.length; n++) (await nth(n)).response.end();
    expect(handled.map(({ request }) => [request.method, request.host, request.path])).toEqual([
      ['GET', 'x', '/a?b=1'],
      ['GET', 'member:2379', '/health?x=1'],
      ['GET', 'other', '/'],
      ['GET', 'third', '/?y'],
    ]);
    expect(handled[0]?.request).toMatchObject({ protocol: '1.1', secure: false, peer: { address: 'somebody' } });
  });

  it('merges repeated headers and holds back the body until resumed', async () => {
    await start();
    const body = 'Content-Length: 4\r\nX-A: 1\r\nx-a: 2\r\nSet-Cookie: a\r\n\r\n';
    const { socket } = dial(`POST / HTTP/1.0\r\n${body}`);
    const { request, response } = await nth(1);
    expect([...request.headers]).toEqual([
      ['content-length', '4'],
      ['x-a', '1, 2'],
      ['set-cookie', 'a'],
    ]);
    expect(request.host).toBe('');
    request.pause();
    socket.write('body');
    await flushSockets();
    expect(handled[0]).toMatchObject({ body: '', whole: false });
    request.resume();
    await until(() => handled[0]?.whole === true);
    expect(handled[0]?.body).toBe('body');
    response.end();
  });

  it.each([
    ['Host: a\r\nHost: b\r\n\r\n', 400],
    ['Host: a\r\nTransfer-Encoding: gzip, chunked\r\n\r\n0\r\n\r\n', 501],
  ])('rejects ambiguous headers that allow request smuggling: %j', async (rest, status) => {
    await start();
    const client = dial(`POST / HTTP/1.1\r\n${rest}`);
    await until(() => client.ended);
    expect([client.received.startsWith(`HTTP/1.1 ${status} `), handled.length]).toEqual([true, 0]);
  });

  it('answers 431 when the header count exceeds the limit', async () => {
    await start();
    const client = dial(get('/', 'A: 1', 'B: 1', 'C: 1', 'D: 1'));
    (await nth(1)).response.end();
    client.socket.write(get('/', 'A: 1', 'B: 1', 'C: 1', 'D: 1', 'E: 1'));
    await until(() => client.ended);
    expect(client.received).toMatch(
      /^HTTP\/1\.1 200 [^]*HTTP\/1\.1 431 [^]*connection: close[^]*431 Request Header Fields Too Large$/i,
    );
    expect(handled).toHaveLength(1);
  });

  it.each([
    ['nonsense\r\n\r\n', ''],
    ['GET / HTTP/1.1\r\nno header\r\n\r\n', '400 Bad Request'],
    [get('/', `A: ${'a'.repeat(3_000)}`), '431 Request Header Fields Too Large'],
  ])('closes the connection without calling the handler on the invalid request %j', async (text, status) => {
    await start();
    const client = dial(text);
    await until(() => client.ended);
    expect(client.received).toBe(
      status === ''
        ? ''
        : `HTTP/1.1 ${status}\r\nContent-Type: text/plain; charset=utf-8\r\nConnection: close\r\n\r\n${status}`,
    );
    expect(handled).toEqual([]);
  });
});

describe('Http1Binding response', () => {
  it('sets Content-Length for a single write and ignores a second head()', async () => {
    await start();
    const client = dial(get('/', 'Connection: close'));
    const { response } = await nth(1);
    expect([response.headSent, response.ended]).toEqual([false, false]);
    response.head(201, { 'X-A': ['1', '2'] });
    response.head(500, { 'X-B': '3' });
    expect([response.headSent, response.ended]).toEqual([true, false]);
    response.end('é!');
    response.end('more');
    expect([response.ended, response.write('more')]).toEqual([true, false]);
    await until(() => client.ended);
    expect(client.received).toMatch(
      /^HTTP\/1\.1 201 Created\r\nX-A: 1\r\nX-A: 2\r\ncontent-length: 3\r\n[^]*\r\n\r\n\xc3\xa9!$/,
    );
    expect(client.received).not.toContain('X-B');
  });

  it('sends headers immediately and streams writes as chunks', async () => {
    await start();
    const client = dial(get('/'));
    const { response } = await nth(1);
    response.head(200, {});
    await until(() => client.received.endsWith('\r\n\r\n'));
    expect(client.received).toMatch(/^HTTP\/1\.1 200 OK\r\n/);
    response.write('a');
    await until(() => client.received.endsWith('1\r\na\r\n'));
    response.end('bc');
    await until(() => client.received.endsWith('2\r\nbc\r\n0\r\n\r\n'));
    client.socket.write(get('/'));
    const next = (await nth(2)).response;
    expect([next.write('x'), next.headSent]).toEqual([true, true]);
    next.end();
    await until(() => client.received.endsWith('1\r\nx\r\n0\r\n\r\n'));
  });

  it('applies backpressure until the client reads', async () => {
    await start();
    const { socket } = dial(get('/'));
    const { response } = await nth(1);
    socket.pause();
    let drains = 0;
    response.onDrain = () => drains++;
    const piece = Buffer.alloc(1_000_000);
    // The kernel buffers several megabytes, so keep writing until there is backpressure.
    while (response.write(piece)) await flushSockets();
    expect([response.bufferedBytes > 0, drains]).toEqual([true, 0]);
    socket.resume();
    await until(() => drains === 1);
    expect(response.bufferedBytes).toBe(0);
  });

  it('closes the connection when aborted', async () => {
    await start();
    const client = dial(get('/'));
    const one = await nth(1);
    one.response.write('a');
    one.response.abort();
    await until(() => client.ended && one.aborts > 0);
    await flushSockets();
    expect(one.aborts).toBe(1);
  });
});

describe('Http1Binding streaming response', () => {
  const bytes = (text: string): Uint8Array => Buffer.from(text);

  it('sends each write immediately and keeps chunks of any size in order', async () => {
    await start();
    const client = dial(get('/'));
    const { response } = await nth(1);
    response.head(200, {});
    await until(() => client.received.endsWith('\r\n\r\n'));
    const from = client.received.length;
    const long = 'x'.repeat(100_000);
    for (const piece of ['one', 'sixteen bytes ..']) {
      response.write(bytes(piece));
      expect(response.bufferedBytes).toBe(0);
    }
    for (const piece of [long, 'three', 'four', '']) response.write(bytes(piece));
    response.write('text');
    response.end();
    await until(() => client.received.endsWith('0\r\n\r\n'));
    const said = client.received.slice(from);
    const chunks = said.split('\r\n').filter((_, line) => line % 2 === 1);
    expect(said).toBe(chunks.map((chunk) => `${chunk.length.toString(16)}\r\n${chunk}\r\n`).join(''));
    // Node merges the chunks after the second, so join those before comparing.
    expect([chunks[0], chunks[1], chunks.slice(2).join('')]).toEqual([
      'one',
      'sixteen bytes ..',
      `${long}threefourtext`,
    ]);
    expect(chunks.indexOf('')).toBe(chunks.length - 1);
  });

  it.each([
    ['omits the body for a HEAD request', get('/').replace('GET', 'HEAD'), ''],
    ['uses no chunked encoding for an HTTP/1.0 client', 'GET / HTTP/1.0\r\n\r\n', 'abc'],
  ])('%s', async (_, request, expected) => {
    await start();
    const client = dial(request);
    const { response } = await nth(1);
    response.head(200, {});
    await until(() => client.received.includes('\r\n\r\n'));
    response.write(bytes('abc'));
    await flushSockets();
    expect(client.received.split('\r\n\r\n').slice(1).join('')).toBe(expected);
  });
});

describe('pipelined HTTP/1.1 requests', () => {
  it('are handled one at a time, in order', async () => {
    await start();
    const paths = Array.from({ length: 18 }, (_, i) => `/${i}`);
    const client = dial(...paths.map((path) => get(path)));
    await nth(1);
    await flushSockets();
    expect(handled).toHaveLength(1);
    for (let n = 1; n <= paths.length; n++) {
      (await nth(n)).response.end(`answer ${n};`);
      await until(() => client.received.includes(`answer ${n};`));
    }
    expect(handled.map(({ request, aborts }) => [request.path, aborts])).toEqual(paths.map((path) => [path, 0]));
  });

  it('pause reading from the socket while more than 16 are queued', async () => {
    await start();
    const client = dial(...Array.from({ length: 18 }, () => get('/')));
    await nth(1);
    await flushSockets();
    const [socket] = listener.sockets;
    const read = socket?.bytesRead;
    for (let i = 0; i < 20; i++) {
      client.socket.write(get('/').repeat(50));
      await flushSockets();
    }
    expect(socket?.bytesRead).toBe(read);
    for (let n = 1; n <= 1_018; n++) (await nth(n)).response.end();
  });

  it('are dropped after a response that closes the connection', async () => {
    await start();
    const [drained, once] = [dial(get('/a').repeat(3)), dial(get('/b', 'Connection: close').repeat(3))];
    const all = [await nth(1), await nth(2)];
    await flushSockets();
    binding.drain();
    for (const { response } of all) response.end('x');
    await until(() => drained.ended && once.ended);
    expect(handled).toHaveLength(2);
  });

  it('are dropped when the client disconnects', async () => {
    await start();
    const { socket } = dial(get('/a'), get('/b'));
    const first = await nth(1);
    socket.resetAndDestroy();
    await until(() => first.aborts === 1);
    await flushSockets();
    expect([handled.length, binding.busy]).toEqual([1, false]);
  });
});

describe('Http1Binding after a client half-closes', () => {
  it('allows 10 s for the response before aborting', async () => {
    await start();
    const client = dial();
    client.socket.end(get('/'));
    const one = await nth(1);
    await until(() => clock.timers.size === 1);
    clock.advance(9_999);
    await flushSockets();
    expect([one.aborts, client.ended]).toEqual([0, false]);
    clock.advance(1);
    await until(() => one.aborts === 1 && client.ended);
    const prompt = dial();
    prompt.socket.end(get('/', 'Connection: close'));
    (await nth(2)).response.end('here');
    await until(() => prompt.ended && listener.closed === 2);
    expect([prompt.received.endsWith('here'), clock.timers.size]).toEqual([true, 0]);
  });

  it('aborts a streaming response immediately', async () => {
    await start();
    const { socket } = dial(get('/'));
    const one = await nth(1);
    one.response.write('begun');
    socket.end();
    await until(() => one.aborts === 1);
    expect(clock.timers.size).toBe(0);
  });

  it('aborts a blocking request such as a lock immediately, even if pipelined', async () => {
    await start({
      handler: (request, response) => {
        const one: Handled = { request, response, body: '', whole: false, aborts: 0 };
        request.onEnd = () => (one.whole = true);
        request.onAbort = () => one.aborts++;
        request.waits = request.path === '/lock';
        handled.push(one);
      },
    });
    const killed = dial(get('/lock'));
    const lock = await nth(1);
    await until(() => lock.whole);
    expect(binding.busy).toBe(false);
    killed.socket.end();
    await until(() => lock.aborts === 1 && killed.ended);

    const early = dial();
    early.socket.end(get('/put') + get('/lock'));
    const put = await nth(2);
    await until(() => clock.timers.size === 1);
    put.response.end('done');
    const late = await nth(3);
    await until(() => late.aborts === 1 && early.ended);
    expect([early.received.endsWith('done'), late.whole, clock.timers.size]).toEqual([true, false, 0]);
  });
});

describe('Http1Binding shutdown', () => {
  it('counts pending responses as busy, but not streaming ones', async () => {
    await start();
    expect(binding.busy).toBe(false);
    const { socket } = dial(get('/a'));
    const first = await nth(1);
    expect(binding.busy).toBe(true);
    first.response.write('begun');
    expect(binding.busy).toBe(false);
    // An ordinary request pipelined behind the streaming response makes the server busy.
    socket.write(get('/b'));
    await until(() => binding.busy);
    first.response.end();
    const second = await nth(2);
    expect(binding.busy).toBe(true);
    second.response.end();
    await until(() => !binding.busy);
  });

  it('closes idle connections immediately and busy ones after their response', async () => {
    await start();
    const [idle, busy] = [dial(get('/a')), dial()];
    (await nth(1)).response.end('x');
    await until(() => idle.received.endsWith('x'));
    busy.socket.write(get('/b'));
    const one = await nth(2);
    binding.drain();
    await until(() => idle.ended);
    expect(busy.ended).toBe(false);
    one.response.end('b');
    await until(() => busy.ended);
    expect(busy.received).toMatch(/^HTTP\/1\.1 200 OK\r\nconnection: close\r\n[^]*b$/i);
    const late = dial(get('/c'));
    const last = await nth(3);
    last.response.end('c');
    await until(() => late.ended);
    expect(late.received).toMatch(/^HTTP\/1\.1 200 OK\r\nconnection: close\r\n/i);
  });
});

describe('Http1Binding protocol upgrade', () => {
  it('answers CONNECT with 404', async () => {
    await start();
    const client = dial(get('/a'), 'CONNECT other:443 HTTP/1.1\r\nHost: other:443\r\n\r\n');
    (await nth(1)).response.end('first');
    await until(() => client.ended);
    expect(client.received).toMatch(
      /^HTTP\/1\.1 200 OK\r\n[^]*firstHTTP\/1\.1 404 Not Found\r\n[^]*\r\n\r\n404 page not found\n$/,
    );
    expect(handled).toHaveLength(1);
  });

  it('accepts only WebSocket and serves other upgrade requests as plain HTTP', async () => {
    const upgraded: string[] = [];
    await start({
      upgrade: (request: HttpRequest, socket: Duplex, head: Uint8Array) => {
        upgraded.push(`${request.path} ${Buffer.from(head).toString()}`);
        socket.end('taken');
      },
    });
    const taken = dial(get('/a', 'Connection: Upgrade', 'Upgrade: WebSocket'), 'head');
    await until(() => taken.ended);
    expect([upgraded, taken.received, handled.length]).toEqual([['/a head'], 'taken', 0]);
    const other = dial(get('/b', 'Connection: close, Upgrade', 'Upgrade: h2c', 'HTTP2-Settings: AAMAAABk'));
    const { request, response } = await nth(1);
    expect([...request.headers]).toEqual([
      ['host', 'x'],
      ['connection', 'close'],
    ]);
    response.end('plain');
    await until(() => other.ended);
    expect([upgraded.length, other.received.endsWith('plain')]).toEqual([1, true]);
  });

  it('gives the client 10 s to close after the server ends an upgraded connection', async () => {
    await start({ upgrade: (_request: HttpRequest, socket: Duplex) => void socket.end('closed') });
    const upgrade = get('/a', 'Connection: Upgrade', 'Upgrade: websocket');
    const stays = dial(upgrade);
    await until(() => stays.ended && clock.timers.size === 1);
    clock.advance(9_999);
    await flushSockets();
    expect(listener.closed).toBe(0);
    clock.advance(1);
    await until(() => listener.closed === 1);
    const goes = dial(upgrade);
    await until(() => goes.ended);
    goes.socket.end();
    await until(() => listener.closed === 2 && clock.timers.size === 0);
  });

  it('serves the request as plain HTTP, in order, when there is no upgrade handler', async () => {
    await start();
    const client = dial(get('/a'));
    const first = await nth(1);
    client.socket.write(get('/b', 'Connection: Upgrade', 'Upgrade: websocket') + get('/c', 'Connection: close'));
    await flushSockets();
    expect(handled).toHaveLength(1);
    first.response.end('1');
    (await nth(2)).response.end('2');
    (await nth(3)).response.end('3');
    await until(() => client.ended);
    expect(client.received.match(/\r\n\r\n\d/g)?.map((s) => s.at(-1))).toEqual(['1', '2', '3']);
    expect(handled.map(({ request }) => [request.path, request.headers.has('upgrade')])).toEqual([
      ['/a', false],
      ['/b', false],
      ['/c', false],
    ]);
  });
});

it('a connection is closed after `idleMs` without a request, but not during one', async () => {
  await start({ idleMs: 5000 });
  const { socket } = dial(get('/'));
  const { response } = await nth(1);
  clock.advance(60_000);
  const answered = new Promise((resolve) => socket.once('data', resolve));
  response.end('late');
  await answered;
  await until(() => {
    clock.advance(5000);
    return socket.destroyed || socket.readableEnded;
  });
});

describe('Http1Binding with an unfinished response', () => {
  it.each([
    [
      'resets an HTTP/1.0 connection when the response is aborted',
      '1.0',
      ({ response }: Handled) => response.abort(),
      'ECONNRESET',
    ],
    ['resets an HTTP/1.0 connection when the server closes', '1.0', () => binding.close(), 'ECONNRESET'],
    [
      'closes an HTTP/1.0 connection normally when the response ends',
      '1.0',
      ({ response }: Handled) => response.end('last'),
      undefined,
    ],
    [
      'closes an HTTP/1.1 connection normally, since the last chunk is missing',
      '1.1',
      ({ response }: Handled) => response.abort(),
      undefined,
    ],
  ])('%s', async (_what, version, finish, code) => {
    await start();
    const client = dial(`GET / HTTP/${version}\r\nHost: x\r\n\r\n`);
    let error: NodeJS.ErrnoException | undefined;
    client.socket.on('error', (problem) => (error = problem));
    const one = await nth(1);
    one.response.head(200, {});
    one.response.write('part');
    await until(() => client.received.includes('part'));
    finish(one);
    await until(() => client.ended);
    expect(error?.code).toBe(code);
  });
});
