// Tests the proxy's HTTP endpoints, including metrics and health checks.
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { Code, errors, RpcError } from '../../../../src/api/status.ts';
import type { Client } from '../../../../src/client/client.ts';
import { type ProxyRoutesOptions, createProxyHttpHandler } from '../../../../src/server/proxy/http.ts';
import type { HttpHeaders, HttpRequest, HttpResponse } from '../../../../src/wire/http/http.ts';
import { recordingLog, type LogLine } from '../bootstrap/harness.ts';

interface Reply {
  readonly status: number;
  readonly headers: HttpHeaders;
  readonly body: string;
}

let lines: LogLine[];
let asked: unknown[];
let readError: Error | undefined;
const reader = {
  get: (key: string, options: unknown) => {
    asked.push([key, options]);
    return readError === undefined ? Promise.resolve() : Promise.reject(readError);
  },
};
beforeEach(() => {
  asked = [];
  readError = undefined;
});

function get(path: string, more: Partial<ProxyRoutesOptions> = {}, request: Partial<HttpRequest> = {}): Promise<Reply> {
  const kept = recordingLog();
  lines = kept.lines;
  const routes = createProxyHttpHandler({
    log: kept.log,
    upstream: reader as unknown as Client,
    own: undefined,
    metrics: () => 'own figures',
    memberMetrics: (secure) => Promise.resolve(secure ? 'secure figures' : 'figures'),
    ...more,
  });
  return new Promise((resolve) => {
    let head: [number, HttpHeaders] = [0, {}];
    const response = {
      head: (status: number, headers: HttpHeaders) => (head = [status, headers]),
      end: (body: string) => resolve({ status: head[0], headers: head[1], body }),
    };
    void routes(
      { method: 'GET', path, secure: false, host: '127.0.0.1', headers: new Map(), ...request } as HttpRequest,
      response as unknown as HttpResponse,
    );
  });
}

const plain = 'text/plain; charset=utf-8';

describe('proxy metrics endpoints', () => {
  it("serve a member's metrics at /metrics and the proxy's at /proxy/metrics", async () => {
    const type = 'text/plain; version=0.0.4';
    expect(await get('/metrics?x=1')).toEqual({ status: 200, headers: { 'content-type': type }, body: 'figures' });
    expect((await get('/metrics', {}, { secure: true })).body).toBe('secure figures');
    const own = {
      status: 200,
      headers: { 'content-type': `${type}; charset=utf-8; escaping=underscores` },
      body: 'own figures',
    };
    expect(await get('/proxy/metrics')).toEqual(own);
  });

  it("respond with 500 when the member's metrics cannot be fetched", async () => {
    const away = await get('/metrics', { memberMetrics: () => Promise.reject(new Error('away')) });
    expect(away).toEqual({
      status: 500,
      headers: { 'content-type': plain, 'x-content-type-options': 'nosniff' },
      body: 'Internal server error\n',
    });
  });
});

it('the proxy serves /debug/pprof only when enabled, and 404 for unknown paths', async () => {
  const profiles: ProxyRoutesOptions['profiles'] = (_request, response) => response.end('profile');
  expect((await get('/debug/pprof/heap', { profiles })).body).toBe('profile');
  for (const reply of [await get('/debug/pprof/heap'), await get('/other', { profiles }), await get('/')])
    expect([reply.status, reply.body]).toEqual([404, '404 page not found\n']);
});

it('the proxy refuses a profile to a page at a rebound name', async () => {
  const profiles: ProxyRoutesOptions['profiles'] = (_request, response) => response.end('profile');
  const headers = new Map([['user-agent', 'Mozilla/5.0']]);
  expect(await get('/debug/pprof/heap', { profiles }, { headers })).toMatchObject({ body: 'profile' });
  expect(await get('/debug/pprof/heap', { profiles }, { headers, host: 'news.example' })).toMatchObject({
    status: 403,
  });
});

describe('proxy GET /health', () => {
  const well = { status: 200, body: '{"health":"true","reason":""}' };

  it('is healthy when a read succeeds or is denied permission within one second', async () => {
    expect(await get('/health')).toMatchObject(well);
    expect(asked).toMatchObject([['a', { timeoutMs: 1000 }]]);
    readError = new RpcError({ code: Code.PermissionDenied, message: 'no' });
    expect(await get('/health')).toMatchObject(well);
    expect(lines).toEqual([]);
  });

  it.each([new RpcError({ code: Code.Unavailable, message: 'away "all"' }), new Error('away "all"')])(
    'responds with 503 and the reason when the read fails with %j',
    async (error) => {
      readError = error;
      const reason = 'GET ERROR:away "all"';
      const reply = await get('/health');
      expect([reply.status, JSON.parse(reply.body)]).toEqual([503, { health: 'false', reason }]);
      expect(lines).toMatchObject([{ level: 'warn', fields: { reason } }]);
    },
  );

  it('is healthy when the member asks for a login', async () => {
    readError = new RpcError(errors.userEmpty);
    expect(await get('/health')).toMatchObject(well);
  });

  it('rejects POST with 405', async () => {
    for (const path of ['/health', '/proxy/health'])
      expect(await get(path, {}, { method: 'POST' })).toMatchObject({
        status: 405,
        headers: { allow: 'GET' },
        body: 'Method Not Allowed\n',
      });
    expect(asked).toEqual([]);
  });
});

describe('GET /proxy/health', () => {
  beforeEach(() => void vi.useFakeTimers());
  afterEach(() => void vi.useRealTimers());
  interface Watching {
    onCreated?: () => void;
    onEnd?: (() => void) | undefined;
    cancelled: number;
  }
  const watched = (begin: (watcher: Watching) => void): { readonly own: Client; readonly watcher: Watching } => {
    const watcher: Watching & { cancel(): void } = { cancelled: 0, cancel: () => void watcher.cancelled++ };
    const watch = (): Watching => {
      queueMicrotask(() => queueMicrotask(() => begin(watcher)));
      return watcher;
    };
    return { own: { ...reader, watch } as unknown as Client, watcher };
  };

  it('is healthy only if the proxy can read and watch through itself', async () => {
    expect(JSON.parse((await get('/proxy/health')).body)).toEqual({
      health: 'false',
      reason: 'no connection to proxy',
    });
    for (const event of ['onCreated', 'onEnd'] as const) {
      const { own, watcher } = watched((w) => w[event]?.());
      expect((await get('/proxy/health', { own })).status).toBe(200);
      // The check cancels its watch, and leaves no callback or timer behind.
      expect([watcher.cancelled, watcher.onEnd, vi.getTimerCount()]).toEqual([1, undefined, 0]);
    }
    readError = new Error('away');
    const { own, watcher } = watched(() => undefined);
    expect(JSON.parse((await get('/proxy/health', { own })).body)).toEqual({
      health: 'false',
      reason: 'GET ERROR:away',
    });
    expect(watcher.cancelled).toBe(0);
  });

  it('responds with 503 when the proxy can read only from its own memory', async () => {
    const { own } = watched((w) => w.onCreated?.());
    const upstream = { get: () => Promise.reject(new RpcError(errors.noLeader)) } as unknown as Client;
    expect((await get('/proxy/health', { own, upstream })).status).toBe(503);
  });

  it('responds with 503 when the watch is not created within three seconds', async () => {
    const { own, watcher } = watched(() => undefined);
    let reply: Reply | undefined;
    void get('/proxy/health', { own }).then((r) => (reply = r));
    await vi.advanceTimersByTimeAsync(2999);
    expect(reply).toBeUndefined();
    await vi.advanceTimersByTimeAsync(1);
    expect([reply?.status, watcher.cancelled]).toEqual([503, 1]);
    expect(reply?.body).toContain('WATCH TIMEOUT');
  });
});
