// Tests the HTTP API under /kv.
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeEach, describe, expect, it } from 'vitest';
import { rpc } from '../../../../src/client/index.ts';
import { startMember, type EmbeddedMember } from '../../../../src/server/embed.ts';
import { atTestEnd } from '../../../support/teardown.ts';
import { scratch } from '../../../support/scratch.ts';
import { until } from '../../../support/wait.mjs';

let member: EmbeddedMember;
async function start(flags = {}): Promise<void> {
  const started = (member = await startMember({ listen: true, flags }));
  atTestEnd(() => started.close());
  await member.client.put('k', 'old');
}

async function send(line: string, headers: Record<string, string> = {}, init: RequestInit = {}) {
  const [method, path] = line.split(' ') as [string, string];
  const response = await fetch(member.endpoints[0] + path, {
    method,
    headers,
    body: method === 'PUT' ? 'new' : null,
    ...init,
  });
  const body = Buffer.from(await response.arrayBuffer()).toString('latin1');
  return { ...Object.fromEntries(response.headers), status: response.status, body };
}
const hasWatchers = (count: number) =>
  until(`${count} watchers`, () => member.metrics().includes(`\netcd_debugging_mvcc_watcher_total ${count}\n`));

describe('/kv', () => {
  beforeEach(() => start());

  it('keeps binary keys and values, and never lets a browser render them', async () => {
    const body = Buffer.from('<html>\xff\0', 'latin1');
    expect(await send('PUT /kv//a+//%ff', { 'content-type': 'text/html' }, { body })).toMatchObject({
      status: 204,
      etag: '"3"',
    });
    expect((await member.client.getOne(Buffer.from('/a+//\xff', 'latin1')))?.value).toEqual(body);
    expect(await send('GET /kv//a+//%ff')).toMatchObject({
      body: '<html>\xff\0',
      etag: '"3"',
      'content-type': 'application/octet-stream',
      'x-content-type-options': 'nosniff',
      'content-security-policy': expect.stringContaining('sandbox'),
    });
  });

  it.each([
    ['GET /kv/none', {}, 404, 'old'],
    ['HEAD /kv/k', {}, 200, 'old'],
    ['GET /kv/k', { 'if-none-match': '"1", W/"2"' }, 304, 'old'],
    ['GET /kv/k', { 'if-match': '"1"' }, 412, 'old'],
    ['PUT /kv/k', { 'if-match': '"1", "2"' }, 204, 'new'],
    ['PUT /kv/k', { 'if-match': 'W/"2"' }, 412, 'old'],
    ['PUT /kv/k', { 'if-match': '' }, 400, 'old'],
    ['PUT /kv/k', { 'if-none-match': '*' }, 412, 'old'],
    ['PUT /kv/none', { 'if-none-match': '*' }, 204, 'old'],
    ['PUT /kv/none', { 'if-match': '*' }, 412, 'old'],
    ['PUT /kv/none', { 'if-match': '"0"' }, 204, 'old'],
    ['PUT /kv/k', { 'if-match': '"0"' }, 412, 'old'],
    ['PUT /kv/k', { 'content-range': 'bytes 3-5/6' }, 400, 'old'],
    ['PUT //kv//k', {}, 204, 'old'],
    ['PUT //kv/k', {}, 204, 'new'],
    ['DELETE /kv/k', { 'if-match': '"1"' }, 412, 'old'],
    ['DELETE /kv/k', { 'if-match': '"2"' }, 204, undefined],
    ['DELETE /kv/none', {}, 404, 'old'],
    ['DELETE /kv/k?prefix', {}, 400, 'old'],
    ['DELETE /kv/', {}, 400, 'old'],
    ['POST /kv/k', {}, 405, 'old'],
    ['GET /kv/k?wait=1h', {}, 400, 'old'],
    ['GET /kv/k?wait=10ms', { 'if-none-match': '"2"' }, 304, 'old'],
    ['GET /kv/k?wait=10m', { 'if-none-match': '"0"' }, 200, 'old'],
    ['GET /kv/none?wait=10m', { 'if-none-match': '"2"' }, 404, 'old'],
    ['GET /kv/none?prefix&wait=10ms', { 'if-none-match': '"1"' }, 304, 'old'],
    ['GET /kv/k?prefix&wait=10m', { 'if-none-match': '"1"' }, 200, 'old'],
    ['GET /kv/k?prefix&wait=10m', { 'if-none-match': '"99"' }, 200, 'old'],
  ])('answers %s %j with %i', async (line, headers, status, value) => {
    expect(await send(line, headers)).toMatchObject({ status });
    expect(await member.client.getText('k')).toBe(value);
  });

  it('lets one of several conditional writers win', async () => {
    const results = await Promise.all([1, 2, 3].map(() => send('PUT /kv/k', { 'if-match': '"2"' })));
    expect(results.filter(({ status }) => status === 204)).toMatchObject([{ etag: '"3"' }]);
  });

  it.each([
    ['nothing', 304, () => member.client.put('other', 'v')],
    ['a put', 200, () => member.client.put('k', 'new')],
    ['a deletion', 200, () => member.client.delete('k')],
    ['a replaced key', 200, () => member.client.delete('k').then(() => member.client.put('k2', 'v'))],
    ['a compaction', 200, () => member.client.compact(3)],
  ])('answers a short wait for a prefix after a long history and %s with %i', async (_, status, change) => {
    await Promise.all(Array.from({ length: 3000 }, () => member.client.put('busy', 'v')));
    await change();
    expect(await send('GET /kv/k?prefix&wait=1ms', { 'if-none-match': '"2"' })).toMatchObject({ status });
  });

  it('lists all pages at one revision', async () => {
    await member.client.put('a&"', Buffer.from([255]));
    const first = JSON.parse((await send('GET /kv/?prefix&limit=1')).body);
    expect(first).toMatchObject({ more: true, kvs: [{ key: 'a&"', value_base64: '/w==' }] });
    await member.client.put('k', 'new');
    expect(JSON.parse((await send(`GET ${first.next}`)).body)).toEqual({
      revision: 3,
      more: false,
      kvs: [{ key: 'k', value: 'old', mod_revision: 2 }],
    });
  });

  it('waits for changes, and frees the watcher of a client that leaves', async () => {
    const leave = new AbortController();
    const waits = ['k2?', 'k?prefix&', 'k?'].map((path) => send(`GET /kv/${path}wait=10m`));
    void send('GET /kv/other?wait=10m', {}, { signal: leave.signal }).catch(() => undefined);
    await hasWatchers(4);
    await member.client.put('k2', 'new');
    await member.client.delete('k');
    expect(await Promise.all(waits)).toMatchObject([
      { body: 'new' },
      { body: expect.stringContaining('k2') },
      { status: 404 },
    ]);
    leave.abort();
    await hasWatchers(0);
  });
});

it('/kv is off without the gateway', async () => {
  await start({ 'enable-grpc-gateway': false });
  expect(await send('GET /kv/k')).toMatchObject({ status: 404, body: '404 page not found\n' });
});

it("/kv has the gateway's origin check, size limit, permissions and audit log", async () => {
  const log = join(scratch().dir, 'audit');
  await start({
    cors: 'http://127.0.0.1:1',
    'max-request-bytes': 10_000,
    'bcrypt-cost': 4,
    'audit-log': log,
    'audit-log-prefixes': 'k',
  });
  expect(await send('PUT /kv/k', { origin: 'http://127.0.0.1:2' })).toMatchObject({ status: 403 });
  for (const bytes of [20_000, 600_000])
    expect((await send('PUT /kv/k', {}, { body: 'x'.repeat(bytes) })).body).toContain('too large');
  const { client } = member;
  for (const name of ['root', 'guest']) await client.call(rpc.Auth.userAdd, { name, password: 'p' });
  await client.call(rpc.Auth.userGrantRole, { user: 'root', role: 'root' });
  await client.call(rpc.Auth.authEnable, {});
  const as = async (name: string) => ({
    authorization: (await client.call(rpc.Auth.authenticate, { name, password: 'p' })).token,
  });
  for (const line of ['GET /kv/k', 'GET /kv/k?wait=10m', 'GET /kv/?prefix', 'PUT /kv/k', 'DELETE /kv/k']) {
    expect((await send(line)).body).toContain('user name is empty');
    expect(await send(line, await as('guest'))).toMatchObject({ status: 403 });
  }
  expect(await send('GET /kv/k?wait=10ms', await as('root'))).toMatchObject({ body: 'old' });
  expect(await send('DELETE /kv/k', await as('root'))).toMatchObject({ status: 204 });
  await until('the audit record', () => /^(?=.*"root").*delete/im.test(readFileSync(log, 'utf8')));
});

it('/kv answers a wait that outlasts its token', async () => {
  await start({ 'bcrypt-cost': 4, 'auth-token-ttl': 2 });
  const { client } = member;
  const root = { name: 'root', password: 'p' };
  await client.call(rpc.Auth.userAdd, root);
  await client.call(rpc.Auth.userGrantRole, { user: 'root', role: 'root' });
  await client.call(rpc.Auth.authEnable, {});
  const headers = { authorization: (await client.call(rpc.Auth.authenticate, root)).token };
  expect(await send('GET /kv/k?wait=2100ms', headers)).toMatchObject({ status: 200, body: 'old' });
  expect(await send('GET /kv/k?wait=1ms', headers)).toMatchObject({ status: 401 });
});
