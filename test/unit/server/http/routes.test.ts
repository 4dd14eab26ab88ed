import { gunzipSync } from 'node:zlib';
import { describe, expect, it } from 'vitest';
import { errors, type Status } from '../../../../src/api/status.ts';
import { silentLog } from '../../../../src/base/log.ts';
import {
  createClientHttpHandler,
  mayUpgradeToWebSocket,
  createMetricsHttpHandler,
  type HttpRoutesOptions,
} from '../../../../src/server/http/routes.ts';
import type { HttpHandler } from '../../../../src/wire/http/http.ts';
import { type FakeRequestOptions, FakeRequest, FakeResponse } from './support.ts';

const metrics = 'etcd_server_has_leader 1\n'.repeat(100);
const plain = 'text/plain; charset=utf-8';
let storageVersion: Uint8Array | undefined;

const options = {
  member: {
    backend: {
      get: (bucket: string, key: Uint8Array) =>
        bucket === 'meta' && String(key) === String(Buffer.from('storageVersion')) ? storageVersion : undefined,
    },
    cluster: { version: undefined },
    raftStatus: () => ({
      id: 0xabn,
      term: 3,
      vote: 0xabn,
      commit: 9,
      lead: 0xabn,
      state: 2,
      applied: 8,
      leadTransferee: 0n,
      progress: new Map([[0xcdn, { match: 7, next: 8, state: 'Replicate' }]]),
    }),
  },
  serverVersion: '3.7.1',
  health: {
    serve: (path: string, query: URLSearchParams, _request: unknown, response: FakeResponse) => {
      if (path !== '/health') return false;
      response.head(200, {});
      response.end(`well ${query.toString()}`);
      return true;
    },
  },
  metrics: () => metrics,
  log: silentLog,
  cors: ['*'],
  hostWhitelist: ['*'],
  argv: ['etcd', '--name=a'],
} as unknown as HttpRoutesOptions;

async function answer(routes: HttpHandler, path: string, asked?: FakeRequestOptions): Promise<FakeResponse> {
  const response = new FakeResponse();
  routes(new FakeRequest(path, asked), response);
  await response.finished;
  return response;
}
const ask = (path: string, asked?: FakeRequestOptions, more: Partial<HttpRoutesOptions> = {}): Promise<FakeResponse> =>
  answer(createClientHttpHandler({ ...options, ...more }), path, asked);

describe('the metrics endpoint', () => {
  // As in etcd, metrics are compressed if the client accepts that, which Prometheus always does.
  it.each([
    [undefined, 'plain'],
    ['', 'plain'],
    ['identity', 'plain'],
    ['gzip', 'gzip'],
    ['deflate, GZIP;q=0.5', 'gzip'],
    ['gzip;q=0, br', 'plain'],
    ['gzip; q=0.0', 'plain'],
  ])('answers Accept-Encoding %s with a %s body', async (accepted, encoding) => {
    const headers = accepted === undefined ? {} : { 'accept-encoding': accepted };
    const sent: (string | Uint8Array)[] = [];
    const response = new FakeResponse();
    response.write = (chunk) => sent.push(chunk) > 0;
    createMetricsHttpHandler(options)(new FakeRequest('/metrics', { headers }), response);
    await response.finished;
    expect([response.status, response.headers['content-encoding']]).toEqual([
      200,
      encoding === 'gzip' ? 'gzip' : undefined,
    ]);
    expect(String(encoding === 'gzip' ? gunzipSync(sent[0] as Uint8Array) : sent[0])).toBe(metrics);
  });

  it('serves only metrics and health checks on the metrics port', async () => {
    const routes = createMetricsHttpHandler(options);
    expect((await answer(routes, '/health?exclude=NOSPACE')).text).toBe('well exclude=NOSPACE');
    expect((await answer(routes, '/version')).status).toBe(404);
    expect((await answer(routes, '//metrics')).headers['location']).toBe('/metrics');
    expect((await ask('/metrics')).text).toBe(metrics);
  });
});

describe('--host-whitelist', () => {
  it.each<[string, readonly string[], boolean]>([
    ['localhost:2379', ['localhost'], true],
    ['LOCALHOST', ['LocalHost'], true],
    ['evil.example:2379', ['localhost'], false],
    ['[::1]:2379', ['::1'], true],
    ['[::2]:2379', ['::1'], false],
    ['m1:2379', ['m1:2379'], true],
    ['m1:2380', ['m1:2379'], false],
    ['evil.example', ['localhost', '*'], true],
    ['', ['localhost'], false],
  ])('checks Host %j against %j (allowed: %s)', async (host, hostWhitelist, good) => {
    const { status, headers, text } = await ask('/version', { host }, { hostWhitelist });
    expect(status).toBe(good ? 200 : 421);
    if (!good)
      expect([headers, text]).toEqual([{ 'content-type': plain }, expect.stringContaining('--host-whitelist')]);
    // The Host check is skipped over TLS, where the certificate already verifies the host name.
    expect((await ask('/version', { host, secure: true }, { hostWhitelist })).status).toBe(200);
    const log = options.log;
    expect(mayUpgradeToWebSocket(new FakeRequest('/v3/watch', { host }), { cors: ['*'], hostWhitelist, log })).toBe(
      good,
    );
    expect(
      mayUpgradeToWebSocket(new FakeRequest('/v3/watch', { host, secure: true }), { cors: ['*'], hostWhitelist, log }),
    ).toBe(true);
  });
});

describe('CORS handling', () => {
  it.each<[string | undefined, readonly string[], boolean, boolean]>([
    [undefined, ['http://a.example'], false, true],
    ['http://a.example', ['http://a.example'], false, true],
    ['http://A.example', ['http://a.example:80'], false, true],
    ['https://a.example', ['https://a.example:443'], false, true],
    ['https://a.example', ['https://a.example:80'], false, false],
    ['http://b.example', ['http://a.example'], false, false],
    ['http://b.example', ['http://a.example', 'http://b.example'], false, true],
    ['http://b.example', ['http://a.example', '*'], false, true],
    // Same-origin requests are allowed.
    ['http://localhost:2379', ['http://a.example'], false, true],
    ['https://localhost:2379', ['http://a.example'], false, false],
    ['https://localhost:2379', ['http://a.example'], true, true],
    ['null', ['http://a.example'], false, false],
  ])('checks Origin %s against --cors %j (TLS: %s, allowed: %s)', async (origin, cors, secure, good) => {
    const headers = origin === undefined ? {} : { origin };
    const answered = await ask('/version', { headers, secure }, { cors });
    expect(answered.status).toBe(good ? 200 : 403);
    if (!good) expect(answered.headers).toEqual({ 'content-type': plain });
    expect(mayUpgradeToWebSocket(new FakeRequest('/v3/watch', { headers, secure }), { ...options, cors })).toBe(good);
  });

  it('adds Access-Control headers to preflight and regular responses', async () => {
    const allowed = (origin: string): object => ({
      'access-control-allow-methods': 'POST, GET, OPTIONS, PUT, DELETE',
      'access-control-allow-origin': origin,
      'access-control-allow-headers': 'accept, content-type, authorization',
    });
    const headers = { origin: 'http://a.example' };
    const before = await ask('/v3/kv/range', { method: 'OPTIONS', headers });
    expect([before.status, before.headers, before.text]).toEqual([200, allowed('*'), '']);
    expect(await ask('/', { method: 'OPTIONS' }, { cors: [] })).toMatchObject({ status: 200, headers: {}, text: '' });
    const cors = ['http://a.example'];
    expect((await ask('/version', { headers }, { cors })).headers).toEqual({
      ...allowed('http://a.example'),
      'content-type': 'application/json',
    });
    const browser = { headers: { origin: 'https://ui.example' } };
    for (const named of ['https://ui.example', 'https://ui.example:443'])
      expect((await ask('/%76ersion', browser, { cors: [named] })).headers['access-control-allow-origin']).toBe(
        'https://ui.example',
      );
    expect((await ask('/version', {}, { cors })).headers).toEqual({ 'content-type': 'application/json' });
  });

  it('adds Access-Control headers to gateway responses', async () => {
    const raw = new FakeResponse();
    const allowed = expect.objectContaining({ 'access-control-allow-origin': '*' }) as unknown;
    createClientHttpHandler({
      ...options,
      gateway: (_request, response) => {
        expect([response.headSent, response.ended, response.bufferedBytes]).toEqual([false, false, 7]);
        response.onDrain = () => {};
        expect(response.onDrain).toBe(raw.onDrain);
        expect(response.write('a')).toBe(true);
        expect(response.headSent).toBe(true);
        raw.writable = false;
        expect(response.write('b')).toBe(false);
        response.abort();
        response.end('c');
        expect(response.ended).toBe(true);
      },
    })(new FakeRequest('/v3/watch'), raw);
    expect([raw.status, raw.headers, raw.text, raw.aborted]).toEqual([200, allowed, 'abc', true]);
    const short = await ask('/v3/watch', {}, { gateway: (_request, response) => response.end('x') });
    expect([short.status, short.headers, short.text]).toEqual([200, allowed, 'x']);
  });
});

describe('HTTP routing', () => {
  const gateway: HttpHandler = (request, response) => response.end(`gateway ${request.path}`);
  const profiles: HttpHandler = (request, response) => response.end(`profiles ${request.path}`);

  it.each([
    ['//version', '/version'],
    ['/a/../version?x=//&y=/../', '/version?x=//&y=/../'],
    ['/./version/', '/version/'],
    ['/a/b/..', '/a'],
    ['/../..', '/'],
    ['/v3', '/v3/'],
    ['/v3?a=1', '/v3/?a=1'],
  ])('redirects %s to %s', async (path, location) => {
    const page = await ask(path, {}, { gateway, cors: [] });
    expect([page.status, page.headers]).toEqual([307, { 'content-type': 'text/html; charset=utf-8', location }]);
    expect(page.text).toBe(`<a href="${location.replaceAll('&', '&amp;')}">Temporary Redirect</a>.\n\n`);
    expect(await ask(path, { method: 'HEAD' }, { gateway, cors: [] })).toMatchObject({
      status: 307,
      headers: page.headers,
      text: '',
    });
    expect(await ask(path, { method: 'POST' }, { gateway, cors: [] })).toMatchObject({
      status: 307,
      headers: { location },
      text: '',
    });
    expect((await ask(path, { method: 'POST' }, { gateway, cors: [] })).headers).toEqual({ location });
  });

  it('escapes HTML in the body of a redirect', async () => {
    expect((await ask(`//<b a="1" c='2'>`)).text).toContain('"/&lt;b a=&#34;1&#34; c=&#39;2&#39;&gt;"');
  });

  it.each(['/%zz', '/a%2', '/%'])('rejects the malformed path %s with 400', async (path) => {
    const { status, headers, text } = await ask(path);
    expect([status, headers, text]).toEqual([400, { 'content-type': plain, connection: 'close' }, '400 Bad Request']);
    for (const more of [{ method: 'OPTIONS' }, { host: 'evil.example' }])
      expect((await ask(path, more)).status).toBe(400);
  });

  it.each([
    ['/version?x=%', '{"etcdserver":"3.7.1","etcdcluster":"not_decided","storage":"unknown"}'],
    ['/v3/kv/range', 'gateway /v3/kv/range'],
    ['/v3beta/kv/range', 'gateway /v3beta/kv/range'],
    ['/debug/pprof/heap?seconds=1', 'profiles /debug/pprof/heap?seconds=1'],
    ['/debug/log/level', 'profiles /debug/log/level'],
    ['/health?serializable=true', 'well serializable=true'],
  ])('serves %s', async (path, text) => {
    expect((await ask(path, {}, { gateway, profiles })).result).toEqual({ status: 200, text });
  });

  it.each([
    '/',
    '/nope',
    '/v3',
    '/v3/kv/range',
    '/v3beta/kv/range',
    '/debug/pprof/',
    '/debug/log/level',
    '/v4/a',
    '/.hidden',
    '/a..',
  ])('returns 404 for the unknown or disabled path %s', async (path) => {
    const { status, headers, text } = await ask(path, {}, { cors: [] });
    expect([status, headers, text]).toEqual([
      404,
      { 'content-type': plain, 'x-content-type-options': 'nosniff' },
      '404 page not found\n',
    ]);
  });

  it.each(['/version', '/revision', '/debug/vars'])('rejects POST to %s with 405', async (path) => {
    expect(await ask(path, { method: 'POST' })).toMatchObject({
      status: 405,
      headers: { allow: 'GET' },
      text: 'Method Not Allowed\n',
    });
  });
});

it('/version returns the server, cluster and storage versions', async () => {
  storageVersion = Buffer.from('3.6.0');
  const member = { ...options.member, cluster: { version: '3.7.0' } } as HttpRoutesOptions['member'];
  expect(JSON.parse((await ask('/version', {}, { member })).text)).toEqual({
    etcdserver: '3.7.1',
    etcdcluster: '3.7.0',
    storage: '3.6.0',
  });
  storageVersion = undefined;
});

it('/revision returns the revision at a given time, or 400 with a usage hint', async () => {
  const member = {
    clock: { mono: () => 0 },
    linearizableRead: (done: () => void) => done(),
  } as unknown as HttpRoutesOptions['member'];
  const revisionAt = (query: URLSearchParams): string | undefined =>
    query.has('ago') ? `{"revision":${query.get('ago')}}` : undefined;
  expect(await ask('/revision?ago=5', {}, { member, revisionAt })).toMatchObject({
    status: 200,
    headers: { 'content-type': 'application/json' },
    text: '{"revision":5}',
  });
  for (const more of [{ revisionAt }, {}])
    expect(await ask('/revision', {}, more)).toMatchObject({
      status: 400,
      headers: { 'content-type': plain },
      text: expect.stringContaining('?ago=') as string,
    });
});

it('/revision waits for the member to catch up and returns revision 0 if it cannot', async () => {
  let nowMs = 0;
  let revision = 5;
  const errorsToCome: (Status | undefined)[] = [errors.leaderChanged, undefined, errors.timeout];
  const member = {
    clock: { mono: () => nowMs },
    linearizableRead: (done: (error: Status | undefined) => void) => {
      nowMs += 1500;
      revision++;
      done(errorsToCome.shift());
    },
  } as unknown as HttpRoutesOptions['member'];
  const revisionAt = (query: URLSearchParams): string => JSON.stringify({ revision, ago: query.get('ago') });
  expect(JSON.parse((await ask('/revision?ago=5', {}, { member, revisionAt })).text)).toEqual({
    revision: 7,
    ago: '8',
  });
  expect(JSON.parse((await ask('/revision?ago=5', {}, { member, revisionAt })).text)).toMatchObject({
    revision: 0,
    inDoubt: true,
    isBehind: true,
  });
});

it('/debug/vars includes the raft status', async () => {
  const { status, headers, text } = await ask('/debug/vars', {}, { vars: () => ({ more: 1 }), cors: [] });
  expect([status, headers]).toEqual([200, { 'content-type': 'application/json; charset=utf-8' }]);
  expect(JSON.parse(text)).toEqual({
    cmdline: ['etcd', '--name=a'],
    more: 1,
    'raft.status': {
      id: 'ab',
      term: 3,
      vote: 'ab',
      commit: 9,
      lead: 'ab',
      raftState: 'StateLeader',
      applied: 8,
      progress: { cd: { match: 7, next: 8, state: 'StateProgressReplicate' } },
      leadtransferee: '0',
    },
  });
});
