// Tests requests to a peer without TLS: the choice of URL, failover to the next one, and the closing of connections.
import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http';
import {
  type AddressInfo,
  createServer as createNetServer,
  type LookupFunction,
  type Server as NetServer,
  type Socket,
} from 'node:net';
import { join } from 'node:path';
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import {
  type PeerHttpResponse,
  type PeerRequestOptions,
  concurrentForwardsMax,
  concurrentHandshakesMax,
  PeerClient,
} from '../../../../src/server/peer/peer-client.ts';
import { forwardLeaseRenew, forwardLeaseTimeToLive } from '../../../../src/server/peer/peer-requests.ts';
import { scratch } from '../../../support/member.ts';
import { until } from '../../../support/wait.mjs';

const temp = scratch();
let server: Server;
let unix: NetServer;
let port: number;
let sockets: Set<Socket>;
let asked: { readonly request: IncomingMessage; body: string }[];
let answer: (request: IncomingMessage, response: ServerResponse, body: string) => void;
let client: PeerClient;
/** The number of requests in this test that have completed, with a response or an error. */
let answered: number;
const socketPath = join(temp.dir, 'peer');

beforeAll(async () => {
  sockets = new Set();
  const handle = (request: IncomingMessage, response: ServerResponse): void => {
    let body = '';
    request.on('data', (part) => (body += String(part)));
    request.on('end', () => {
      asked.push({ request, body });
      answer(request, response, body);
    });
  };
  server = createServer(handle);
  server.on('connection', (socket: Socket) => {
    sockets.add(socket);
    socket.on('close', () => sockets.delete(socket));
  });
  unix = createServer(handle);
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  await new Promise<void>((resolve) => unix.listen(socketPath, resolve));
  port = (server.address() as AddressInfo).port;
});
beforeEach(async () => {
  await until('the connections of the last test to end', () => sockets.size === 0);
  [asked, answered] = [[], 0];
  answer = (_request, response) => void response.end('here');
  client = clientOf([`http://127.0.0.1:${port}`]);
});
afterEach(() => client.close());
afterAll(() => {
  server.closeAllConnections();
  server.close();
  unix.close();
});

const clientOf = (urls: readonly string[], lookup: LookupFunction = () => undefined, dialMs = 60_000): PeerClient =>
  new PeerClient({ urls, dialMs, lookup });
const get: PeerRequestOptions = { method: 'GET', path: '/version', timeoutMs: 60_000, bytesMax: 1000 };
const ask = (
  options: Partial<PeerRequestOptions> = {},
): Promise<{ error: string | undefined; answer: PeerHttpResponse | undefined }> =>
  new Promise((resolve) =>
    client.request({ ...get, ...options }, (error, got) => {
      answered++;
      resolve({ error: error?.message, answer: got });
    }),
  );

it("PeerClient sends the given headers and the body's length in bytes", async () => {
  answer = (_request, response) => void response.writeHead(404, { 'X-Y': 'z' }).end('no');
  const got = await ask({ method: 'POST', path: '/leases', headers: { 'Content-Type': 'x/y' }, body: 'grüße' });
  expect(got).toMatchObject({
    error: undefined,
    answer: { status: 404, headers: { 'x-y': 'z' }, body: Buffer.from('no') },
  });
  expect(asked[0]?.body).toBe('grüße');
  expect(asked[0]?.request).toMatchObject({
    method: 'POST',
    url: '/leases',
    headers: { 'content-type': 'x/y', 'content-length': '7' },
  });
});

it('PeerClient resolves a host name but not a Unix socket path', async () => {
  const names: string[] = [];
  const lookup = ((name, _options, done) => {
    names.push(name);
    (done as unknown as (error: null, all: object[]) => void)(null, [{ address: '127.0.0.1', family: 4 }]);
  }) as LookupFunction;
  client = clientOf([`http://member.test:${port}`, `unix://${socketPath}`], lookup);
  expect(String((await ask()).answer?.body)).toBe('here');
  client.failed(client.url);
  expect(String((await ask()).answer?.body)).toBe('here');
  expect([names, asked.length]).toEqual([['member.test'], 2]);
});

describe('PeerClient URL failover', () => {
  const urls = ['http://a:1', 'http://b:1', 'http://c:1'];

  it('advances only once when several requests report the same URL as failed', () => {
    client = clientOf(urls);
    const seen = [client.url];
    for (const failed of ['http://a:1', 'http://a:1', 'http://b:1', 'http://c:1']) {
      client.failed(failed);
      seen.push(client.url);
    }
    expect(seen.map((u) => u[7])).toEqual(['a', 'b', 'b', 'c', 'a']);
    client.failed('http://a:1');
    client.setUrls(['http://d:1', 'http://e:1']);
    expect([client.url, client.urls.length]).toEqual(['http://d:1', 2]);
    client.setUrls([]);
    client.failed('');
    expect(client.url).toBe('');
  });

  it('switches URL after a connection error but not after an HTTP 500', async () => {
    client.setUrls([`http://127.0.0.1:${port}`, 'http://b:1']);
    answer = (_request, response) => void response.writeHead(500).end();
    await ask();
    expect(client.url).toContain('127.0.0.1');
    answer = (request) => void request.socket.destroy();
    expect((await ask()).error).toBe('socket hang up');
    expect(client.url).toBe('http://b:1');
  });
});

it('PeerClient retries a request after a reset only on a reused connection', async () => {
  await ask();
  let cut = false;
  answer = (request, response) => {
    if (cut) response.end('again');
    else {
      cut = true;
      request.socket.resetAndDestroy();
    }
  };
  expect(String((await ask()).answer?.body)).toBe('again');
  expect(asked).toHaveLength(3);
  // A POST is never retried, since the peer may already have executed it, as with a write forwarded to the leader.
  cut = false;
  expect((await ask({ method: 'POST', path: '/raft', body: 'put' })).error).toContain('ECONNRESET');
  expect(asked).toHaveLength(4);
  // A reset on a new connection cannot be due to an idle timeout, so the request is not retried.
  client.close();
  client = clientOf([`http://127.0.0.1:${port}`]);
  cut = false;
  expect((await ask()).error).toContain('ECONNRESET');
});

it.each<[string, () => void, Partial<PeerRequestOptions>, RegExp]>([
  [
    'times out',
    () => (answer = () => undefined),
    { timeoutMs: 20 },
    /^GET http:\/\/127\.0\.0\.1:\d+\/version: timed out$/,
  ],
  [
    'is truncated',
    () =>
      (answer = (request, response) => (
        response.writeHead(200, { 'Content-Length': 9 }).write('x', () => request.socket.destroy()),
        undefined
      )),
    {},
    /^(unexpected EOF|aborted)$/,
  ],
  ['is too large', () => undefined, { bytesMax: 3 }, /: the response is too large$/],
])(
  'PeerClient fails the request and closes the connection when the response %s',
  async (_, prepare, options, error) => {
    prepare();
    const got = await ask(options);
    expect([got.error, got.answer]).toEqual([expect.stringMatching(error), undefined]);
    await until('the connection to end', () => sockets.size === 0);
    expect(answered).toBe(1);
  },
);

it('PeerClient waits for a late response without a timeout, and never calls back after cancel', async () => {
  let reply: (() => void) | undefined;
  answer = (_request, response) => (reply = () => response.end('late'));
  const got = ask({ timeoutMs: undefined });
  await until('the question', () => reply !== undefined);
  reply?.();
  expect(String((await got).answer?.body)).toBe('late');
  const reported: unknown[] = [];
  const question = client.request(get, (...args) => reported.push(args));
  await until('the second question', () => asked.length === 2);
  question.cancel();
  await until('the connection to end', () => sockets.size === 0);
  expect(reported).toEqual([]);
});

it('PeerClient fails a request to an invalid URL and switches to the next URL', async () => {
  client.setUrls(['http://a b', 'http://b:1']);
  expect((await ask()).error).toBe('"http://a b" cannot be dialled: invalid character " " in host name');
  expect(client.url).toBe('http://b:1');
});

it('PeerClient does not time out a dial that completed while the event loop was blocked', async () => {
  client = clientOf([`http://127.0.0.1:${port}`], () => undefined, 50);
  const got = ask();
  // The kernel completes the connection while the event loop is blocked.
  process.nextTick(() => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 500));
  expect(await got).toMatchObject({ error: undefined, answer: { status: 200 } });
});

it('PeerClient applies the dial timeout to a hanging DNS lookup', async () => {
  client = clientOf(['http://nowhere.test:1'], () => undefined, 20);
  expect((await ask()).error).toBe('dial http://nowhere.test:1: i/o timeout');
});

it("PeerClient reports a non-TLS server with Go's error message", async () => {
  const tls = { dialOptions: () => ({}), verifyServer: () => undefined };
  client = new PeerClient({ urls: [`https://127.0.0.1:${port}`], dialMs: 60_000, lookup: () => undefined, tls });
  expect((await ask()).error).toBe('tls: first record does not look like a TLS handshake');
});

it('PeerClient aborts a pending TLS handshake on close or timeout', async () => {
  const silent = createNetServer((socket) => sockets.add(socket.on('close', () => sockets.delete(socket)).resume()));
  await new Promise<void>((resolve) => silent.listen(0, '127.0.0.1', resolve));
  const tls = { dialOptions: () => ({}), verifyServer: () => undefined };
  const url = `https://127.0.0.1:${(silent.address() as AddressInfo).port}`;
  client = new PeerClient({ urls: [url], dialMs: 60_000, lookup: () => undefined, tls });
  const got = ask();
  await until('the connection', () => sockets.size === 1);
  client.close();
  expect((await got).error).toBeDefined();
  await until('it to end', () => sockets.size === 0);
  client = new PeerClient({ urls: [url], dialMs: 60_000, handshakeMs: 20, lookup: () => undefined, tls });
  expect((await ask()).error).toBe('dial 127.0.0.1: TLS handshake timeout');
  silent.close();
});

it('a burst of forwarded requests starts a limited number of TLS handshakes at a time', async () => {
  const refusing = createNetServer((socket) => socket.destroy());
  await new Promise<void>((resolve) => refusing.listen(0, '127.0.0.1', resolve));
  let dials = 0;
  const tls = { dialOptions: () => (dials++, {}), verifyServer: () => undefined };
  const url = `https://127.0.0.1:${(refusing.address() as AddressInfo).port}`;
  client = new PeerClient({ urls: [url], dialMs: 60_000, lookup: () => undefined, tls });
  const requests = Array.from({ length: 3 * concurrentHandshakesMax }, () => ask({ isForwarded: true }));
  expect(dials).toBe(concurrentHandshakesMax);
  await Promise.all(requests);
  expect(dials).toBe(requests.length);
  refusing.close();
});

describe('forwarded requests to a peer that hangs', () => {
  const count = concurrentForwardsMax + 20;
  let held: ServerResponse[];
  let ended: number;

  beforeEach(async () => {
    [held, ended] = [[], 0];
    answer = (request, response) => void (request.method === 'POST' ? held.push(response) : response.end('here'));
    for (let i = 0; i < count / 2; i++) {
      forwardLeaseRenew(client, { id: 1n, timeoutMs: 60_000 }, () => ended++);
      forwardLeaseTimeToLive(client, { id: 1n, withKeys: false, timeoutMs: 60_000 }, () => ended++);
    }
    await until('the first requests', () => held.length >= concurrentForwardsMax);
  });

  it('take a limited number of connections, delay no other request, and are all sent later', async () => {
    expect((await ask()).error).toBeUndefined();
    expect(sockets.size).toBe(concurrentForwardsMax + 1);
    answer = (_request, response) => void response.end();
    for (const response of held) response.end();
    await until('all answers', () => ended === count);
    expect(asked).toHaveLength(count + 1);
  });

  it('time out while they are queued', async () => {
    expect((await ask({ isForwarded: true, timeoutMs: 1 })).error).toMatch(/timed out$/);
    expect(asked).toHaveLength(concurrentForwardsMax);
  });

  it('fail when the client is closed, without being sent', async () => {
    client.close();
    await until('all requests to end', () => ended === count);
    expect(asked).toHaveLength(concurrentForwardsMax);
  });
});

it('PeerClient.close closes idle connections', async () => {
  await ask();
  expect(sockets.size).toBe(1);
  client.close();
  await until('the connection to end', () => sockets.size === 0);
});

it('PeerClient does not time out while a large response keeps arriving', async () => {
  answer = (_request, response) => {
    let left = 25;
    const timer = setInterval(() => (left-- > 0 ? response.write(Buffer.alloc(20_000)) : response.end()), 50);
    response.on('close', () => clearInterval(timer));
  };
  const received = await new Promise((resolve) =>
    client.request({ ...get, timeoutMs: 1000, bytesMax: 1e6 }, (error, got) => resolve(error ?? got?.body.length)),
  );
  expect(received).toBe(500_000);
});
