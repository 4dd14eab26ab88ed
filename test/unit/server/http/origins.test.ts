import { expect, it } from 'vitest';
import { isFromForeignPage, type OriginRules } from '../../../../src/server/http/origins.ts';
import type { HttpRequest } from '../../../../src/wire/http/http.ts';

const browser = { 'user-agent': 'Mozilla/5.0 (X11; Linux x86_64)' };
const page = (origin: string) => ({ ...browser, origin });
const rebound = { host: 'news.example:2379', headers: page('http://news.example:2379') };
const ui = ['https://ui.example'];
const sameOrigin = { 'sec-fetch-site': 'same-origin' };
const socket = { ...rebound, headers: { upgrade: 'websocket', origin: 'http://news.example:2379' } };

it.each<[string, boolean, Partial<OriginRules> & { host?: string; method?: string; path?: string; headers?: object }]>([
  ['a program', false, { host: 'etcd.example:2379' }],
  ['a page of another site', true, { headers: page('http://news.example') }],
  ['a page on another port', true, { headers: page('http://127.0.0.1:8080') }],
  ['a sandboxed page', true, { headers: page('null') }],
  ['a page that --cors lists', false, { headers: page('http://news.example'), cors: ['http://news.example'] }],
  ['any page with --cors *', false, { headers: page('http://news.example'), cors: ['*'] }],
  ['a page that reads /health', false, { headers: page('http://news.example'), path: '/health?serializable=true' }],
  ['a page that reads /metrics', false, { headers: page('http://news.example'), path: '/metrics' }],
  ['a page that reads /debug/vars', true, { headers: page('http://news.example'), path: '/debug/vars' }],
  ['a path that only begins like /health', true, { headers: page('http://news.example'), path: '/health/../kv/a' }],
  ["a page at the member's address", false, { headers: page('http://127.0.0.1:2379') }],
  ['a page at an IPv6 address', false, { host: '[::1]:2379', headers: page('http://[::1]:2379') }],
  ['a page at a name without a dot', false, { host: 'etcd:2379', headers: page('http://etcd:2379') }],
  ['a page at a rebound name', true, rebound],
  ['a page at a rebound name, with --cors for another', true, { ...rebound, cors: ['http://ui.example'] }],
  ['a page at an advertised name', false, { ...rebound, advertiseClientUrls: ['http://news.example:2379'] }],
  ['a page at a name in --host-whitelist', false, { ...rebound, hostWhitelist: ['news.example'] }],
  ['a page behind a proxy that ends TLS', false, { host: 'etcd.example', headers: page('https://etcd.example') }],
  ["a rebound page's GET of /kv", true, { ...rebound, headers: browser, path: '/kv/a' }],
  ["a rebound page's GET of /debug/vars", true, { ...rebound, headers: browser, path: '/debug/vars' }],
  ["a rebound page's GET of a profile", true, { ...rebound, headers: browser, path: '/debug/pprof/heap' }],
  [
    "a browser's GET of /health at any name, with --cors",
    false,
    { ...rebound, headers: browser, path: '/health', cors: ui },
  ],
  ["a listed page's GET behind a TLS proxy", false, { host: 'ui.example', headers: browser, path: '/kv/a', cors: ui }],
  ["an unlisted name's GET beside a listed page", true, { ...rebound, headers: browser, path: '/kv/a', cors: ui }],
  [
    "a listed page's GET behind a proxy that replaces Host",
    false,
    { host: 'm1.internal:2379', headers: { ...browser, referer: 'https://ui.example/a' }, path: '/kv/a', cors: ui },
  ],
  [
    'a page of its own origin behind a TLS proxy that replaces Host',
    false,
    { headers: { ...page('https://ui.example'), ...sameOrigin } },
  ],
  [
    'a page of another site behind that proxy',
    true,
    { headers: { ...page('https://news.example'), 'sec-fetch-site': 'cross-site' } },
  ],
  ['a rebound page that is its own origin', true, { ...rebound, headers: { ...rebound.headers, ...sameOrigin } }],
  [
    "PowerShell's GET of /kv",
    false,
    { ...rebound, headers: { 'user-agent': 'Mozilla/5.0 (Windows NT) PowerShell/7.4' }, path: '/kv/a' },
  ],
  ['the POST of a program that calls itself Mozilla', false, { ...rebound, method: 'POST', headers: browser }],
  ["a library's WebSocket", false, socket],
  ["a rebound page's WebSocket", true, { ...socket, headers: { ...socket.headers, ...browser } }],
])(
  'isFromForeignPage of %s is %s',
  (_, expected, { host = '127.0.0.1:2379', path = '/v3/kv/range', method = 'GET', headers = {}, ...rules }) => {
    const request = {
      host,
      method,
      path,
      secure: false,
      headers: new Map(Object.entries(headers)),
    } as unknown as HttpRequest;
    expect(isFromForeignPage(request, { cors: [], hostWhitelist: ['*'], ...rules })).toBe(expected);
  },
);
