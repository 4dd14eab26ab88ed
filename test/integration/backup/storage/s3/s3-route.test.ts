// Tests HTTP proxies and trusted CAs for S3 connections. All requests go to servers that this file starts.
import { readFileSync } from 'node:fs';
import { createServer, request, type Server } from 'node:http';
import { type AddressInfo, connect } from 'node:net';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { S3HttpClient } from '../../../../../src/backup/storage/s3/s3-http.ts';
import { loadTrustedCaCertificates, httpProxyForUrl } from '../../../../../src/backup/storage/s3/s3-route.ts';
import { TestCA, type CertKeyPair } from '../../../../support/certificates.ts';
import { scratch } from '../../../../support/member.ts';
import { FakeS3Server } from '../../../../support/backup/fake-s3.ts';
import { withReason } from '../../../../support/error-reason.ts';
import { once } from 'node:events';
import { createServer as createTlsServer } from 'node:https';

const tmp = scratch();
let testCA: TestCA;
let pair: CertKeyPair;
let secure: FakeS3Server;
let plain: FakeS3Server;
let proxy: Server;
/** The requests that the proxy received, with their credentials. */
let passed: string[];

beforeAll(async () => {
  testCA = new TestCA(join(tmp.dir, 'ca'));
  pair = testCA.issue('service', { san: 'IP:127.0.0.1' });
  secure = new FakeS3Server({ cert: readFileSync(pair.cert), key: readFileSync(pair.key) });
  plain = new FakeS3Server();
  passed = [];
  const login = (headers: Readonly<Record<string, unknown>>): string => String(headers['proxy-authorization'] ?? '');
  proxy = createServer((asked, answer) => {
    passed.push(`${asked.method} ${asked.url} ${login(asked.headers)}`);
    const to = request(asked.url ?? '', { method: asked.method, headers: asked.headers }, (given) => {
      answer.writeHead(given.statusCode ?? 0, given.headers);
      given.pipe(answer);
    });
    asked.pipe(to);
  });
  proxy.on('connect', (asked, socket) => {
    passed.push(`CONNECT ${asked.url} ${login(asked.headers)}`);
    if (login(asked.headers) === '') return socket.end('HTTP/1.1 407 Proxy Authentication Required\r\n\r\n');
    const to = connect(Number(asked.url?.split(':')[1]), '127.0.0.1', () => socket.write('HTTP/1.1 200 OK\r\n\r\n'));
    for (const one of [to, socket]) one.on('error', () => undefined);
    to.pipe(socket).pipe(to);
  });
  await Promise.all([
    secure.listen(),
    plain.listen(),
    new Promise<void>((resolve) => proxy.listen(0, '127.0.0.1', resolve)),
  ]);
});
afterAll(async () => {
  proxy.closeAllConnections();
  proxy.close();
  await Promise.all([secure.close(), plain.close()]);
});

const status = async (http: S3HttpClient, endpoint: string): Promise<number | string> => {
  const asked = { method: 'PUT', headers: {}, body: Buffer.from('x'), signal: AbortSignal.timeout(10_000) };
  return http.send(new URL(`${endpoint}/bkt/a`), asked).then(
    (answer) => answer.status,
    (error: Error) => error.message,
  );
};

it('S3HttpClient closes an idle connection even if the server keeps it alive', async () => {
  const server = createServer({ keepAliveTimeout: 0 }, (asked, answer) => {
    // Delay the response: a connection that is waiting for one must not count as idle.
    asked.resume().on('end', () => setTimeout(() => answer.end(), 100));
  });
  const closed = new Promise<void>((resolve) =>
    server.on('connection', (socket) => socket.on('close', () => resolve())),
  );
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  const http = new S3HttpClient({ ca: undefined, proxy: undefined }, 20);
  expect(await status(http, `http://127.0.0.1:${(server.address() as AddressInfo).port}`)).toBe(200);
  await closed;
  server.close();
});

it.each(['127.0.0.1', '127.0.0.1:9443'])(
  'S3HttpClient sends the signed Host header %s through a tunnel',
  async (host) => {
    const service = createTlsServer({ cert: readFileSync(pair.cert), key: readFileSync(pair.key) }, (asked, answer) =>
      answer.end(asked.headers.host),
    );
    // This proxy passes every CONNECT tunnel to `service`, whichever port the client asks for.
    const tunnel = createServer().on('connect', (_, socket) =>
      socket.write('HTTP/1.1 200 OK\r\n\r\n', () => service.emit('connection', socket)),
    );
    await once(tunnel.listen(0, '127.0.0.1'), 'listening');
    const route = {
      ca: readFileSync(testCA.ca, 'latin1'),
      proxy: new URL(`http://127.0.0.1:${(tunnel.address() as AddressInfo).port}`),
    };
    const asked = { method: 'GET', headers: {}, body: undefined, signal: AbortSignal.timeout(10_000) };
    const { body } = await new S3HttpClient(route)
      .send(new URL(`https://${host}/`), asked)
      .finally(() => tunnel.close());
    expect(String(body)).toBe(host);
  },
);

describe('the HTTP proxy for S3', () => {
  const at = (login = ''): URL => new URL(`http://${login}127.0.0.1:${(proxy.address() as AddressInfo).port}`);
  const basic = `Basic ${Buffer.from('me:p@ss').toString('base64')}`;

  it('forwards plain requests and tunnels TLS requests', async () => {
    const ca = readFileSync(testCA.ca, 'latin1');
    // The requests are unsigned, so a 403 proves that they reached the service.
    expect(await status(new S3HttpClient({ ca: undefined, proxy: at('me:p%40ss@') }), plain.endpoint)).toBe(403);
    expect(await status(new S3HttpClient({ ca, proxy: at('me:p%40ss@') }), secure.endpoint)).toBe(403);
    expect(passed).toEqual([`PUT ${plain.endpoint}/bkt/a ${basic}`, `CONNECT 127.0.0.1:${secure.port} ${basic}`]);
    const asked = { method: 'PUT', headers: {}, body: Buffer.from('x'), signal: AbortSignal.timeout(10_000) };
    await expect(
      new S3HttpClient({ ca, proxy: at() }).send(new URL(`${secure.endpoint}/bkt/a`), asked),
    ).rejects.toThrow(withReason('proxyRefusedConnection', secure.port, 407));
    expect(await status(new S3HttpClient({ ca: undefined, proxy: at('a:b@') }), secure.endpoint)).toMatch(
      /certificate/,
    );
  });

  it('is selected from HTTP_PROXY or HTTPS_PROXY by URL scheme, except for loopback', () => {
    const of = (url: string, env: Readonly<Record<string, string>>): string | undefined =>
      httpProxyForUrl(new URL(url), env)?.href;
    const env = { HTTPS_PROXY: 'http://s:1', HTTP_PROXY: 'p:2' };
    expect([of('https://x.example', env), of('http://x.example', env), of('https://x.example', {})]).toEqual([
      'http://s:1/',
      'http://p:2/',
      undefined,
    ]);
    expect(of('https://x.example', { ...env, https_proxy: 'http://small:3' })).toBe('http://small:3/');
    for (const own of ['https://localhost:9', 'https://127.0.0.2', 'https://[::1]:9'])
      expect(of(own, env), own).toBeUndefined();
    expect(() => of('https://x.example', { HTTPS_PROXY: 'socks5://s:1' })).toThrow(
      withReason('invalidProxyUrl', 'https_proxy'),
    );
  });

  it.each([
    ['https://s3.in.example', 'in.example', true],
    ['https://s3.in.example', 'other, .in.example', true],
    ['https://s3.in.example', '*.IN.example', true],
    ['https://s3.in.example', '*', true],
    ['https://s3.in.example:9000', 'in.example:9000', true],
    ['https://s3.in.example', 'in.example:9000', false],
    ['https://s3.in.example', 'n.example', false],
    ['https://s3.in.example', '', false],
    ['https://10.1.2.3', '10.0.0.0/8', true],
    ['https://10.1.2.3', '10.1.2.3', true],
    ['https://10.1.2.3', '2.3,10.2.0.0/16,10.0.0.0/99', false],
    ['https://[fd00::5]', 'fd00::/8', true],
    ['https://[fd00::5]:9000', 'fd00::5', true],
    ['https://[fd00::5]', 'fd01::/16 10.0.0.0/8', false],
  ])('is bypassed for %s with NO_PROXY=%s: %s', (url, list, direct) => {
    expect(httpProxyForUrl(new URL(url), { HTTPS_PROXY: 'http://s:1', NO_PROXY: list }) === undefined).toBe(direct);
  });
});

describe('a private CA for S3', () => {
  const ask = async (bundle: string, env = {}): Promise<number | string> =>
    status(new S3HttpClient({ ca: loadTrustedCaCertificates(bundle, env), proxy: undefined }), secure.endpoint);

  it('is trusted when set as CA bundle, SSL_CERT_FILE or NODE_EXTRA_CA_CERTS', async () => {
    expect(await ask('')).toMatch(/certificate/);
    expect(await ask(testCA.ca)).toBe(403);
    expect(await ask('', { SSL_CERT_FILE: testCA.ca })).toBe(403);
    expect(await ask('', { NODE_EXTRA_CA_CERTS: testCA.ca })).toBe(403);
    // NODE_EXTRA_CA_CERTS also works on a machine without system CAs.
    expect(await ask('', { SSL_CERT_FILE: '/none', NODE_EXTRA_CA_CERTS: testCA.ca })).toBe(403);
    const other = new TestCA(join(tmp.dir, 'other')).ca;
    expect(await ask(other)).toMatch(/certificate/);
    expect(await ask(other, { SSL_CERT_FILE: testCA.ca })).toBe(403);
    // The server's own certificate works as the CA bundle.
    expect(await ask(pair.cert)).toBe(403);
  });

  it('fails to load when the CA bundle file is missing', () => {
    expect(() => loadTrustedCaCertificates(join(tmp.dir, 'none'), {})).toThrow(withReason('caBundleEmpty'));
  });
});
