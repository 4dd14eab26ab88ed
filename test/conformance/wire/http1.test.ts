// Tests that the HTTP/1.1 server treats raw requests from scripts, old proxies and probes as Go's server does.
import { connect, type Socket } from 'node:net';
import { afterEach, describe, expect, it } from 'vitest';
import type { HttpHandler, HttpResponse } from '../../../src/wire/http/http.ts';
import { defaultWireLimits } from '../../../src/wire/server/limits.ts';
import { sleep, until } from '../../support/wait.mjs';
import { TestServer } from './fixture.ts';

/** `seen` lists the requests in handling order. `open` holds the responses that the test has yet to complete. */
let seen: string[] = [];
let open: Map<string, HttpResponse> = new Map();
let aborted: string[] = [];
const handler: HttpHandler = (request, response) => {
  seen.push(`${request.method} ${request.host} ${request.path}`);
  request.onAbort = () => aborted.push(request.path);
  if (request.path.startsWith('/wait')) open.set(request.path, response);
  else if (request.path.startsWith('/stream')) {
    response.head(200, {});
    response.write('begun\n');
  } else request.onEnd = () => response.end(`answer to ${request.path}`);
};

let server: TestServer;
const sockets: Socket[] = [];
afterEach(async () => {
  for (const s of sockets.splice(0)) s.destroy();
  await server.stop();
});

/** Starts a server, connects a raw socket, and collects the server's output. */
async function client(): Promise<{ socket: Socket; said: () => string; closed: () => boolean }> {
  seen = [];
  open = new Map();
  aborted = [];
  server = await TestServer.start({ http: handler });
  const socket = connect({ port: server.port, host: '127.0.0.1', allowHalfOpen: true });
  sockets.push(socket);
  let text = '';
  let closed = false;
  socket.on('data', (d: Buffer) => (text += d.toString('latin1')));
  socket.on('end', () => (closed = true));
  socket.on('error', () => {});
  return { socket, said: () => text, closed: () => closed };
}

const get = (path: string, more = ''): string => `GET ${path} HTTP/1.1\r\nHost: x\r\n${more}\r\n`;

describe('HTTP/1.1 server', () => {
  it('handles pipelined requests one after the other', async () => {
    const { socket, said } = await client();
    socket.write(get('/wait1') + get('/a') + get('/wait2') + get('/b'));
    await until(() => open.has('/wait1'));
    expect(seen).toEqual(['GET x /wait1']);
    open.get('/wait1')?.end('first');
    await until(() => open.has('/wait2'));
    expect(seen).toEqual(['GET x /wait1', 'GET x /a', 'GET x /wait2']);
    open.get('/wait2')?.end('third');
    await until(() => said().includes('answer to /b'));
    expect(said().match(/first|answer to \/a|third|answer to \/b/g)).toEqual([
      'first',
      'answer to /a',
      'third',
      'answer to /b',
    ]);
  });

  it('stops reading the socket while many pipelined requests are queued', async () => {
    const { socket, said } = await client();
    const more = 4_000;
    // Linux buffers up to 4 MiB on the sending side and 32 MiB on the receiving side.
    const heldByKernelMax = 40_000_000;
    socket.write(get('/wait1') + get('/a', `x: ${'a'.repeat(heldByKernelMax / more)}\r\n`).repeat(more));
    await until(() => open.has('/wait1'));
    // Data that is still unsent after this pause shows that the server has stopped reading.
    await sleep(300);
    expect(socket.writableLength).toBeGreaterThan(0);
    open.get('/wait1')?.end('first');
    await until(() => said().split('answer to /a').length - 1 === more, 30_000);
    expect(seen.length).toBe(more + 1);
  });

  it('answers a client that has closed its sending side', async () => {
    const { socket, said, closed } = await client();
    socket.end(get('/wait1'));
    await until(() => open.has('/wait1'));
    setTimeout(() => open.get('/wait1')?.end('late'), 50);
    await until(closed);
    expect(said()).toMatch(/^HTTP\/1\.1 200 OK[^]*late$/);
    expect(aborted).toEqual([]);
  });

  it('aborts a streaming response when the client closes the connection', async () => {
    const { socket, said } = await client();
    socket.write(get('/stream'));
    await until(() => said().includes('begun'));
    socket.end();
    await until(() => aborted.length === 1);
  });

  it('accepts a request target in absolute form', async () => {
    const { socket } = await client();
    socket.write(get('http://member:2379/health?x=1') + get('HTTP://user@other') + get('http://third?y'));
    await until(() => seen.length === 3);
    expect(seen).toEqual(['GET member:2379 /health?x=1', 'GET other /', 'GET third /?y']);
  });

  it.each([
    ['many', 'x: 1\r\n'.repeat(defaultWireLimits.headerCountMax)],
    ['long', `x: ${'a'.repeat(defaultWireLimits.headerListBytesMax)}\r\n`],
  ])('refuses too %s headers with 431', async (_how, headers) => {
    const { socket, said, closed } = await client();
    socket.write(get('/a', headers));
    await until(closed);
    expect(said()).toMatch(/^HTTP\/1\.1 431 /);
    expect(seen).toEqual([]);
  });

  it('accepts a request with a 20 KB cookie and 140 more headers', async () => {
    const { socket, said } = await client();
    socket.write(
      get('/a', `cookie: ${'a'.repeat(20_000)}\r\n${Array.from({ length: 140 }, (_, i) => `x${i}: 1\r\n`).join('')}`),
    );
    await until(() => said().includes('answer to /a'));
  });

  it('sends the same Content-Length for HEAD as for GET', async () => {
    const { socket, said } = await client();
    socket.write(get('/a').replace('GET', 'HEAD') + get('/a'));
    await until(() => said().includes('answer to /a'));
    expect(said().match(/content-length: \d+/gi)).toEqual(['content-length: 12', 'content-length: 12']);
  });
});
