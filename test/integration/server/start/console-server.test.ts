// Tests the console that a member serves: its access control, and how it calls this member and the others.
import { readFileSync } from 'node:fs';
import { createServer, type Server } from 'node:https';
import { mkdtempSync, rmSync } from 'node:fs';
import { type AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { TLSSocket } from 'node:tls';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { silentLog } from '../../../../src/base/log.ts';
import { Client } from '../../../../src/client/client.ts';
import type { WebConsole } from '../../../../src/console/console.ts';
import { type EmbeddedMember, startMember } from '../../../../src/server/embed.ts';
import { createMemberClusterAccess, openMemberConsole } from '../../../../src/member-console.ts';
import { TestCA } from '../../../support/certificates.ts';
import { clock, configFromArgs } from '../../../unit/server/bootstrap/harness.ts';
import { request, type Reply, type RequestOptions } from '../../console/console-client.ts';

let member: EmbeddedMember;
beforeAll(async () => {
  member = await startMember({ flags: { 'bcrypt-cost': 4 } });
});
afterAll(() => member.close());

const open: WebConsole[] = [];
afterAll(() => open.forEach((console) => console.close()));
function consoleOf(...args: readonly string[]): WebConsole {
  const channel = () => member.channel();
  const console = openMemberConsole({
    config: configFromArgs(args),
    clock,
    log: silentLog,
    channel,
    metrics: () => member.metrics(),
  });
  open.push(console);
  return console;
}

const ask = (
  console: WebConsole,
  method: string,
  question: object = {},
  options: RequestOptions = {},
): Promise<Reply> =>
  request(console, `/api/${method}`, {
    method: 'POST',
    body: JSON.stringify(question),
    ...options,
    headers: { 'content-type': 'application/json', ...options.headers },
  });

describe('member console with auth disabled', () => {
  it.each([
    ['127.0.0.1:5', 200],
    ['127.8.9.1:5', 200],
    ['::1:5', 200],
    ['[::1]:5', 200],
    ['::ffff:127.0.0.1:5', 200],
    ['::ffff:10.0.0.1:5', 401],
    ['10.0.0.1:5', 401],
    ['10.127.0.0:5', 401],
    ['[::12]:5', 401],
  ])('answers a request from %s with %i', async (peer, status) => {
    expect((await ask(consoleOf(), 'me', {}, { peer })).status).toBe(status);
  });

  it('serves nobody without TLS, not even a login, if the client port requires a certificate', async () => {
    const tls = ['--cert-file=m.crt', '--key-file=m.key', '--listen-client-urls=https://127.0.0.1:1'];
    const open = consoleOf(...tls, '--advertise-client-urls=https://127.0.0.1:1');
    const closed = consoleOf(...tls, '--advertise-client-urls=https://127.0.0.1:1', '--trusted-ca-file=ca.crt');
    for (const method of ['me', 'login'])
      expect(await ask(closed, method, { name: 'root', password: 'secret' })).toMatchObject({
        status: 401,
        text: expect.stringContaining('requires a client certificate'),
      });
    expect(await ask(closed, 'me', {}, { secure: true })).toMatchObject({ status: 200 });
    expect(await ask(open, 'me')).toMatchObject({ status: 200 });
  });

  it('admits a remote client with a client certificate, but not with TLS alone', async () => {
    const statusOf = async (console: WebConsole, secure: boolean): Promise<number> =>
      (await ask(console, 'me', {}, { peer: '10.0.0.1:5', secure })).status;
    const demanding = consoleOf('--client-cert-auth', '--trusted-ca-file=/ca', '--cert-file=/c', '--key-file=/k');
    expect(await statusOf(demanding, true)).toBe(200);
    expect(await statusOf(demanding, false)).toBe(401);
    expect(await statusOf(consoleOf(), true)).toBe(401);
  });

  it('rejects a login and explains that only local access is allowed', async () => {
    const { status, text } = await ask(consoleOf(), 'login', { name: 'a', password: 'b' });
    expect([status, text]).toEqual([
      401,
      expect.stringContaining("so the console is available only from the member's own machine"),
    ]);
  });

  it.each(['forwarded', 'x-forwarded-for', 'x-forwarded-proto', 'x-real-ip', 'via'])(
    'rejects a request with the proxy header %s, even if local or with a certificate',
    async (name) => {
      const headers = { [name]: '10.0.0.1' };
      expect((await ask(consoleOf(), 'me', {}, { headers })).status).toBe(401);
      const demanding = consoleOf('--client-cert-auth', '--trusted-ca-file=/ca', '--cert-file=/c', '--key-file=/k');
      expect((await ask(demanding, 'me', {}, { secure: true, headers })).status).toBe(401);
    },
  );

  it('rejects local requests when --console-public-urls implies a proxy', async () => {
    expect((await ask(consoleOf('--console-public-urls=https://console.test'), 'me')).status).toBe(401);
  });
});

it('the member console accepts only Host headers from its URLs and --host-whitelist', async () => {
  const console = consoleOf(
    '--console-listen-urls=http://127.0.0.1:0',
    '--advertise-client-urls=http://own.test:2379',
    '--host-whitelist=Other.test',
  );
  const statuses = ['own.test:80', 'other.test', 'strange.test'].map(
    async (host) => (await request(console, '/', { host })).status,
  );
  expect(await Promise.all(statuses)).toEqual([200, 200, 403]);
});

it("the member console saves a key and reports the member's name", async () => {
  const console = consoleOf('--name=m7', '--initial-cluster=m7=http://localhost:2380');
  expect((await ask(console, 'save', { key: 'k', value: 'v', expected: 0 })).status).toBe(200);
  expect(await member.client.getText('k')).toBe('v');
  expect(JSON.parse((await ask(console, 'me')).text)).toMatchObject({ program: 'm7', readOnly: false, user: '' });
});

it('the member console accepts its public URLs as Origin and rejects foreign ones', async () => {
  const console = consoleOf('--console-public-urls=https://console.test,http://console.test:8080');
  const statusOf = async (host: string, origin: string): Promise<number> =>
    (await ask(console, 'login', { name: 'a', password: 'b' }, { host, headers: { origin } })).status;
  for (const host of ['console.test', '127.0.0.1:2382'])
    for (const origin of ['https://console.test', 'http://console.test:8080', `http://${host}`])
      expect(await statusOf(host, origin)).toBe(401);
  expect(await statusOf('console.test', 'https://other.test')).toBe(403);
  expect(await statusOf('other.test', 'https://console.test')).toBe(403);
});

describe('member console with auth enabled', () => {
  it('shows each user only the keys that their roles permit', async () => {
    const guarded = await startMember({ flags: { 'bcrypt-cost': 4 } });
    const console = openMemberConsole({
      config: configFromArgs(),
      clock,
      log: silentLog,
      channel: () => guarded.channel(),
      metrics: () => guarded.metrics(),
    });
    try {
      const { client } = guarded;
      const { Auth } = await import('../../../../src/api/gen/methods.ts');
      await client.put('secret', 's');
      await client.call(Auth.userAdd, { name: 'root', password: 'top' });
      await client.call(Auth.userAdd, { name: 'ann', password: 'low' });
      await client.call(Auth.userGrantRole, { user: 'root', role: 'root' });
      await client.call(Auth.authEnable, {});
      expect((await ask(console, 'login', { name: 'ann', password: 'wrong' })).status).toBe(401);
      const statusOf = async (name: string, password: string): Promise<unknown[]> => {
        const { token } = JSON.parse((await ask(console, 'login', { name, password })).text) as { token: string };
        const headers = { authorization: `Bearer ${token}` };
        const { user } = JSON.parse((await ask(console, 'me', {}, { headers })).text) as { user: string };
        return [user, (await ask(console, 'key', { key: 'secret' }, { headers })).status];
      };
      expect(await statusOf('root', 'top')).toEqual(['root', 200]);
      expect(await statusOf('ann', 'low')).toEqual(['ann', 403]);
      expect((await ask(console, 'key', { key: 'secret' })).status).toBe(401);
      // Disabling auth must not turn a restricted user's existing session into one with full access.
      const { token } = JSON.parse((await ask(console, 'login', { name: 'ann', password: 'low' })).text) as {
        token: string;
      };
      const byAnn = { headers: { authorization: `Bearer ${token}` }, peer: '10.0.0.1:5' };
      expect((await ask(console, 'key', { key: 'secret' }, byAnn)).status).toBe(403);
      const root = new Client({
        endpoints: ['in-process'],
        connect: () => guarded.channel(),
        username: 'root',
        password: 'top',
      });
      await root.call(Auth.authDisable, {});
      root.close();
      await expect
        .poll(async () => (await ask(console, 'key', { key: 'secret' }, byAnn)).status, { timeout: 10_000 })
        .toBe(401);
    } finally {
      console.close();
      await guarded.close();
    }
  });
});

describe('createMemberClusterAccess', () => {
  const dir = mkdtempSync(join(tmpdir(), 'tsetcd-console-'));
  let other: Server;
  let url: string;
  let ca: string;
  const files: Record<string, string> = {};
  beforeAll(async () => {
    const testCA = new TestCA(dir);
    ca = testCA.ca;
    for (const name of ['shown', 'called']) {
      const pair = testCA.issue(name, { san: 'IP:127.0.0.1' });
      [files[`${name}.cert`], files[`${name}.key`]] = [pair.cert, pair.key];
    }
    const own = testCA.issue('other', { san: 'IP:127.0.0.1' });
    const tls = { cert: readFileSync(own.cert), key: readFileSync(own.key), ca: readFileSync(ca), requestCert: true };
    other = createServer(tls, (request, response) => {
      response.end(`${request.url} for ${(request.socket as TLSSocket).getPeerCertificate().subject.CN}`);
    });
    await new Promise<void>((resolve) => other.listen(0, '127.0.0.1', resolve));
    url = `https://127.0.0.1:${(other.address() as AddressInfo).port}`;
  });
  afterAll(() => {
    other.close();
    rmSync(dir, { recursive: true });
  });

  it('calls the local member in-process and other members with a client certificate', async () => {
    const own = ['--advertise-client-urls=https://here.test:1', `--trusted-ca-file=${ca}`];
    const shown = [`--cert-file=${files['shown.cert']}`, `--key-file=${files['shown.key']}`];
    const called = [`--client-cert-file=${files['called.cert']}`, `--client-key-file=${files['called.key']}`];
    for (const [args, name] of [
      [shown, 'shown'],
      [[...shown, ...called], 'called'],
    ] as const) {
      const access = createMemberClusterAccess(
        configFromArgs([...own, ...args]),
        () => member.channel(),
        () => 'own metrics',
        {},
      );
      const here = ['https://elsewhere.test:1', 'https://here.test:1'];
      expect(access.member(here)).toBe(access.client);
      expect(access.member([url])).not.toBe(access.client);
      expect(await access.metrics(here)).toBe('own metrics');
      expect(await access.metrics([url])).toBe(`/metrics for ${name}`);
      access.close();
      await expect(access.client.get('k')).rejects.toThrow();
      await expect(access.member([url]).get('k')).rejects.toThrow();
    }
  });
});
