// Tests the console's access control and request validation, including protection against other sites in the browser.
import { Duplex } from 'node:stream';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { Code, errors, RpcError } from '../../../src/api/status.ts';
import type { Client } from '../../../src/client/client.ts';
import type { HttpRequest } from '../../../src/wire/http/http.ts';
import { request, openConsole, type ConsoleTestClient } from './console-client.ts';

let consoleClient: ConsoleTestClient;
beforeAll(async () => {
  consoleClient = await openConsole();
});
afterAll(() => consoleClient.close());

describe('the console page', () => {
  it('has a Content-Security-Policy that forbids foreign scripts and framing', async () => {
    const { status, headers } = await request(consoleClient.served, '/');
    expect(status).toBe(200);
    const policy = String(headers['content-security-policy']);
    expect(policy).toContain("default-src 'none'");
    expect(policy).toMatch(/script-src 'sha256-[^']+';/);
    expect(policy).not.toContain('unsafe');
    expect(policy).toContain("frame-ancestors 'none'");
  });

  it.each([
    ['127.0.0.1:8080', 200],
    ['[::1]:8080', 200],
    ['localhost:8080', 200],
    ['known.example', 200],
    ['KNOWN.example:8080', 200],
    ['attacker.example:8080', 403],
    ['127.0.0.1.attacker.example', 403],
    ['', 403],
  ])('responds to Host %s with status %i', async (host, status) => {
    expect((await request(consoleClient.served, '/', { host })).status).toBe(status);
  });
});

describe('a console API request', () => {
  it('gets 401 without a valid bearer token', async () => {
    expect((await consoleClient.post('counts', { ranges: [] })).status).toBe(200);
    for (const authorization of ['', 'Bearer wrong', consoleClient.token]) {
      const { status, text } = await consoleClient.post('counts', { ranges: [] }, { authorization });
      expect([status, (JSON.parse(text) as { reason: string }).reason]).toEqual([401, 'closed']);
    }
  });

  it('gets 403 from another origin', async () => {
    for (const headers of [
      { origin: 'http://attacker.example' },
      { origin: 'null' },
      { origin: 'https://127.0.0.1:8080' },
      { origin: 'http://127.0.0.1:9999' },
      { 'sec-fetch-site': 'cross-site' },
      { 'sec-fetch-site': 'same-site' },
    ])
      expect((await consoleClient.post('counts', { ranges: [] }, headers)).status).toBe(403);
    expect((await consoleClient.post('counts', { ranges: [] }, { origin: 'http://127.0.0.1:8080' })).status).toBe(200);
  });

  it('gets 403 for a cross-origin WebSocket upgrade', () => {
    const answerTo = (origin: string): string => {
      let written = '';
      const socket = new Duplex({
        read: () => undefined,
        write(chunk: Buffer, _encoding, done) {
          written += chunk.toString('latin1');
          done();
        },
      });
      const headers = {
        origin,
        upgrade: 'websocket',
        'sec-websocket-key': 'AAAAAAAAAAAAAAAAAAAAAA==',
        'sec-websocket-version': '13',
      };
      const asked = {
        path: '/api/feed',
        host: '127.0.0.1:8080',
        secure: false,
        headers: new Map(Object.entries(headers)),
      };
      consoleClient.served.upgrade(asked as unknown as HttpRequest, socket, new Uint8Array());
      socket.destroy();
      return written.split('\r\n', 1)[0] ?? '';
    };
    expect(answerTo('http://attacker.example')).toBe('HTTP/1.1 403 Forbidden');
    expect(answerTo('http://127.0.0.1:8080')).toBe('HTTP/1.1 101 Switching Protocols');
  });

  it('gets 400 with a text/plain content type', async () => {
    expect((await consoleClient.post('counts', { ranges: [] }, { 'content-type': 'text/plain' })).status).toBe(400);
  });

  it.each([
    ['key', {}],
    ['key', { key: 5 }],
    ['key', { key: 'a', revision: -1 }],
    ['key', '[1'],
    ['key', 'null'],
    ['folder', { within: { start: '' }, prefix: '', separator: '' }],
    ['save', { key: '', value: '', expected: 0 }],
    ['save', { key: 'a', value: 'b' }],
    ['operate', { what: 'no such thing' }],
    ['operate', { what: 'remove-member', member: 'xyz' }],
    ['ticket', { what: 'export' }],
    ['ticket', {}],
    ['counts', { ranges: 'all' }],
  ])('gets 400 and an error message for %s %j', async (method, question) => {
    const { status, text } = await consoleClient.post(method, question);
    expect(status).toBe(400);
    expect((JSON.parse(text) as { error: string }).error).not.toBe('');
  });

  it('gets 404 for an unknown method', async () => {
    for (const name of ['nothing', 'constructor', '__proto__', 'toString'])
      expect((await consoleClient.post(name, {})).status).toBe(404);
  });

  it('gets 413 for an oversized body', async () => {
    expect(
      (await consoleClient.post('save', { key: 'a', value: 'x'.repeat(9 * 1024 * 1024), expected: 0 })).status,
    ).toBe(413);
  });
});

it('console login fails when the cluster has no users', async () => {
  const { status, text } = await consoleClient.post(
    'login',
    { name: 'nobody', password: 'made up' },
    { authorization: '' },
  );
  expect([status, JSON.parse(text)]).toEqual([401, { error: 'there are no users', reason: 'closed' }]);
});

it('a one-time invitation can be exchanged for a token only once', async () => {
  const once = consoleClient.served.inviteOnce(consoleClient.token);
  const enter = (): ReturnType<ConsoleTestClient['post']> =>
    consoleClient.post('enter', { once }, { authorization: '' });
  const { token } = JSON.parse((await enter()).text) as { token: string };
  expect((await consoleClient.post('counts', { ranges: [] }, { authorization: `Bearer ${token}` })).status).toBe(200);
  expect((await enter()).status).toBe(401);
});

it('a logout in the browser that tsetcd opened also ends the printed URL and its downloads', async () => {
  const printed = consoleClient.served.invite(consoleClient.access);
  const as = (token: string) => ({ authorization: `Bearer ${token}` });
  await consoleClient.member.client.put('downloaded', 'value');
  const ticket = await consoleClient.post('ticket', { what: 'value', key: 'downloaded' }, as(printed));
  const entered = await consoleClient.post('enter', { once: consoleClient.served.inviteOnce(printed) }, as(''));
  await consoleClient.post('logout', {}, as(JSON.parse(entered.text).token));
  expect((await consoleClient.post('counts', { ranges: [] }, as(printed))).status).toBe(401);
  expect((await request(consoleClient.served, JSON.parse(ticket.text).path)).status).toBe(502);
});

it('saving a key while no member is reachable reports that nothing was changed', async () => {
  const failure = new RpcError({ code: Code.Unavailable, message: 'connect ECONNREFUSED' }, { unsent: true });
  const client = { call: () => Promise.reject(failure) } as unknown as Client;
  const authorization = `Bearer ${consoleClient.served.invite({ ...consoleClient.access, client })}`;
  const { text } = await consoleClient.post('save', { key: 'a', value: '', expected: 0, ttl: 5 }, { authorization });
  expect(text).toMatch(/The cluster does not answer.*Nothing was changed/);
});

it('a peer URL without a scheme is refused with an example', async () => {
  const { text } = await consoleClient.post('operate', {
    what: 'add-member',
    peerUrls: ['10.0.0.9:2380'],
    learner: true,
  });
  expect(text).toContain('such as http://');
});

it('logout does not affect other sessions that share the cluster connection', async () => {
  let isClosed = false;
  const access = { ...consoleClient.access, close: () => void (isClosed = true) };
  const [one, other] = [consoleClient.served.invite(access), consoleClient.served.invite(access)];
  await consoleClient.post('logout', {}, { authorization: `Bearer ${one}` });
  expect((await consoleClient.post('counts', { ranges: [] }, { authorization: `Bearer ${one}` })).status).toBe(401);
  expect((await consoleClient.post('counts', { ranges: [] }, { authorization: `Bearer ${other}` })).status).toBe(200);
  expect(isClosed).toBe(false);
});

it('a download link works once and needs no token', async () => {
  await consoleClient.member.client.put('down/x y"\r\n', 'content');
  const { path } = await consoleClient.params('ticket', { what: 'value', key: 'down/x y"\r\n' });
  const reply = await request(consoleClient.served, path);
  expect([reply.status, reply.text]).toEqual([200, 'content']);
  expect(reply.headers['content-disposition']).toBe('attachment; filename="x-y"');
  expect((await request(consoleClient.served, path)).status).toBe(404);
});

it('saves and downloads are refused when x-cluster names a different cluster', async () => {
  const { clusterId } = await consoleClient.params('me', {});
  const save = { key: 'meant/for/one', value: '', expected: 0 };
  for (const [method, question] of [
    ['save', save],
    ['ticket', { what: 'export', ranges: [{ start: '' }] }],
  ] as const) {
    const { status, text } = await consoleClient.post(method, question, { 'x-cluster': 'abc' });
    expect([status, JSON.parse(text)]).toEqual([409, expect.objectContaining({ reason: 'other-cluster' })]);
  }
  expect((await consoleClient.member.client.get(save.key)).count).toBe(0);
  expect((await consoleClient.post('save', save, { 'x-cluster': clusterId })).status).toBe(200);
});

it.each([
  ['unhealthy', false],
  ['timeout', true],
] as const)('an operation that fails with %s is reported as having an unknown outcome: %s', async (name, isOpen) => {
  const client = { endpoints: [], call: () => Promise.reject(new RpcError(errors[name])) } as unknown as Client;
  const authorization = `Bearer ${consoleClient.served.invite({ ...consoleClient.access, client })}`;
  const { text } = await consoleClient.post('operate', { what: 'remove-member', member: 'abc' }, { authorization });
  expect(text).toContain(errors[name].message);
  expect(text.includes('is unknown')).toBe(isOpen);
});

it('a read-only console rejects writes with 403', async () => {
  const reader = await openConsole({ readOnly: true });
  try {
    for (const [method, question] of [
      ['save', { key: 'a', value: 'b', expected: 0 }],
      ['carryOut', { batch: { what: 'delete', ranges: [{ start: '' }] }, revision: 1 }],
      ['administer', { what: 'switch', on: true }],
      ['operate', { what: 'compact', revision: 1 }],
    ] as const)
      expect((await reader.post(method, question)).status).toBe(403);
    expect((await reader.params('me', {})).readOnly).toBe(true);
    expect((await reader.member.client.get('', { prefix: true })).count).toBe(0);
  } finally {
    await reader.close();
  }
});
