// Tests client TLS: which certificates are accepted, which users they map to, and rotation under load.
// Longer: TSETCD_FULL=1 npx vitest run test/system/robustness/tls.test.ts
// @module-tag long
import { copyFileSync, mkdirSync, readFileSync } from 'node:fs';
import { request } from 'node:https';
import { connect as connectTls, type TLSSocket } from 'node:tls';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import * as rpc from '../../../src/api/gen/methods.ts';
import { type Client, connect } from '../../../src/client/index.ts';
import { TestCA, type CertKeyPair } from '../../support/certificates.ts';
import { freePorts, MemberProcess, referenceProgram, run, scratch } from '../../support/member.ts';
import { until } from '../../support/wait.mjs';

const rotations = process.env['TSETCD_FULL'] === '1' ? 100 : 4;
const temp = scratch();
const live = `${temp.dir}/live`;
const ca = new TestCA(`${temp.dir}/ca`);
const stranger = new TestCA(`${temp.dir}/stranger`, 'stranger');
const names = 'DNS:localhost,IP:127.0.0.1';
const servers = [ca.issue('server0', { san: names }), ca.issue('server1', { san: names })] as const;
const people = {
  root: ca.issue('root'),
  alice: ca.issue('alice', { usage: 'clientAuth' }),
  revoked: ca.issue('revoked'),
  expired: ca.issue('expired', { days: -1 }),
  serverOnly: ca.issue('server-only', { usage: 'serverAuth' }),
  elsewhere: ca.issue('elsewhere', { san: 'IP:10.1.2.3' }),
  strange: stranger.issue('strange', { cn: 'root' }),
  nameless: ca.issue('nameless', { cn: '' }),
  unknown: ca.issue('unknown'),
};
const clients: Client[] = [];
let member: MemberProcess;
let secureUrl = '';
let metricsUrl = '';
const socket = `${temp.dir}/member.sock`;

function present(pair: CertKeyPair): void {
  copyFileSync(pair.cert, `${live}/server.pem`);
  copyFileSync(pair.key, `${live}/server.key`);
}

function client(pair: CertKeyPair | undefined, endpoint = secureUrl): Client {
  const own = pair === undefined ? {} : { cert: readFileSync(pair.cert), key: readFileSync(pair.key) };
  const c = connect({
    endpoints: [endpoint],
    tls: { ca: readFileSync(ca.ca), serverName: 'localhost', ...own },
    requestTimeoutMs: 1500,
  });
  clients.push(c);
  return c;
}

/** Sends an HTTPS request with an optional client certificate, and returns the response's status and body. */
function web(
  url: string,
  pair: CertKeyPair | undefined,
  options: { readonly path: string; readonly body?: string },
): Promise<{ status: number; body: string }> {
  return new Promise((resolve, reject) => {
    const own = pair === undefined ? {} : { cert: readFileSync(pair.cert), key: readFileSync(pair.key) };
    const method = options.body === undefined ? 'GET' : 'POST';
    const r = request(
      `${url}${options.path}`,
      { agent: false, ca: readFileSync(ca.ca), method, ...own },
      (response) => {
        let body = '';
        response.setEncoding('utf8').on('data', (d: string) => (body += d));
        response.on('end', () => resolve({ status: response.statusCode ?? 0, body }));
      },
    );
    r.on('error', reject);
    r.end(options.body);
  });
}

beforeAll(async () => {
  mkdirSync(live);
  present(servers[0]);
  copyFileSync(ca.ca, `${live}/ca.pem`);
  copyFileSync(ca.revoke().der, `${live}/crl`);
  const [clientPort = 0, peerPort = 0, securePort = 0, metricsPort = 0] = await freePorts(4);
  secureUrl = `https://127.0.0.1:${securePort}`;
  metricsUrl = `https://127.0.0.1:${metricsPort}`;
  const plain = `http://127.0.0.1:${clientPort}`;
  member = new MemberProcess({
    dataDir: `${temp.dir}/data`,
    clientPort,
    peerPort,
    args: [
      ...['--listen-client-urls', `${plain},${secureUrl},unixs://${socket}`, '--listen-metrics-urls', metricsUrl],
      ...[
        '--cert-file',
        `${live}/server.pem`,
        '--key-file',
        `${live}/server.key`,
        '--trusted-ca-file',
        `${live}/ca.pem`,
      ],
      ...['--client-cert-auth', '--client-crl-file', `${live}/crl`],
    ],
  });
  await member.start();
}, 60_000);
afterAll(async () => {
  for (const c of clients) await c.close();
  await member?.stop('SIGKILL');
});

describe('a member with client TLS', () => {
  it('S-099: serves http, https, unixs and metrics side by side', async () => {
    // This line may be logged shortly after the member starts responding.
    await until(() => member.log.includes('"serving client traffic securely"'));
    expect(member.log).toContain('serving client traffic insecurely; this is strongly discouraged!');
    const plain = connect({ endpoints: [member.url] });
    clients.push(plain);
    await plain.put('k', 'plain');
    expect((await client(people.alice).get('k')).kvs[0]?.value.toString()).toContain('plain');
    await client(people.alice, `unixs://${socket}`).put('k', 'unixs');
    expect((await plain.get('k')).kvs).toHaveLength(1);
    expect((await web(metricsUrl, people.alice, { path: '/metrics' })).body).toContain('etcd_server_has_leader 1');
    await expect(web(metricsUrl, people.elsewhere, { path: '/metrics' })).rejects.toThrow();
    expect((await web(secureUrl, people.elsewhere, { path: '/health' })).status).toBe(200);
    await until(() => member.log.includes('certificate is valid for 10.1.2.3, not 127.0.0.1'));
  });

  it.each([
    ['a client without a certificate', undefined, "tls: client didn't provide a certificate"],
    ['an expired certificate', people.expired, 'x509: certificate has expired or is not yet valid: current time'],
    ['a certificate from an untrusted CA', people.strange, 'x509: certificate signed by unknown authority'],
    ['a server-only certificate', people.serverOnly, 'x509: certificate specifies an incompatible key usage'],
  ])('S-097: refuses %s', async (_who, pair, words) => {
    await expect(client(pair).put('k', 'v')).rejects.toThrow();
    for (const url of [secureUrl, metricsUrl]) await expect(web(url, pair, { path: '/health' })).rejects.toThrow();
    await until('the refusal in the log', () =>
      member.log.split('\n').some((l) => l.includes('"rejected connection on client endpoint"') && l.includes(words)),
    );
  });

  it('S-007: rejects revoked certificates, and all clients while the CRL is unreadable', async () => {
    await client(people.revoked).put('k', 'v');
    const { der, pem } = ca.revoke(people.revoked);
    for (const list of [der, pem]) {
      copyFileSync(list, `${live}/crl`);
      await expect(client(people.revoked).put('k', 'v')).rejects.toThrow();
      await expect(web(metricsUrl, people.revoked, { path: '/health' })).rejects.toThrow();
      await client(people.alice).put('k', 'v');
    }
    copyFileSync(people.alice.key, `${live}/crl`);
    await expect(client(people.alice).put('k', 'v')).rejects.toThrow();
    copyFileSync(der, `${live}/crl`);
    await client(people.alice).put('k', 'v');
    expect(member.log).toMatch(/certificate serial \d+ revoked/);
    expect(member.log).toContain('x509: malformed crl');
  });

  it('S-022: rejects plaintext and TLS below 1.2, and logs failed handshakes', async () => {
    const { port } = new URL(secureUrl);
    const hello = (options: object): Promise<string> =>
      new Promise((resolve) => {
        const s: TLSSocket = connectTls(
          { host: '127.0.0.1', port: Number(port), rejectUnauthorized: false, ...options },
          () => {
            resolve(s.getProtocol() ?? '');
            s.destroy();
          },
        );
        s.on('error', (e) => resolve(e.message));
      });
    const alice = { cert: readFileSync(people.alice.cert), key: readFileSync(people.alice.key) };
    expect(await hello({ ...alice, minVersion: 'TLSv1.2', maxVersion: 'TLSv1.2' })).toBe('TLSv1.2');
    expect(await hello(alice)).toBe('TLSv1.3');
    expect(await hello({ minVersion: 'TLSv1', maxVersion: 'TLSv1.1', ciphers: 'DEFAULT@SECLEVEL=0' })).toMatch(
      /alert|protocol version/,
    );
    expect(await hello({ maxVersion: 'TLSv1.2', ciphers: 'ECDHE-ECDSA-AES128-SHA:ECDHE-RSA-AES256-SHA' })).toMatch(
      /handshake failure/,
    );
    await until(
      'both in the log',
      () => /only unsupported versions/.test(member.log) && /no cipher suite supported/.test(member.log),
    );
    await expect(connectPlain(`http://127.0.0.1:${port}`)).rejects.toThrow();
  });

  it(`reloads rotated certificates and CAs under load, ${rotations} times`, async () => {
    let stop = false;
    let done = 0;
    const failures: unknown[] = [];
    const steady = client(people.alice);
    const pinned = (async () => {
      while (!stop && failures.length === 0) {
        await steady.put('steady', String(done)).then(
          () => done++,
          (e: unknown) => failures.push(e),
        );
      }
    })();
    const fresh = (async () => {
      while (!stop && failures.length === 0) {
        const c = client(people.alice);
        await c.put('fresh', 'x').then(
          () => done++,
          (e: unknown) => failures.push(e),
        );
        await c.close();
      }
    })();
    const shown = (): Promise<string> =>
      new Promise((resolve, reject) => {
        const s = connectTls(
          { host: '127.0.0.1', port: Number(new URL(secureUrl).port), rejectUnauthorized: false },
          () => {
            resolve(`CN=${s.getPeerCertificate().subject.CN}`);
            s.destroy();
          },
        );
        s.on('error', reject);
      });
    try {
      for (let i = 1; i <= rotations; i++) {
        present(servers[i % 2] as CertKeyPair);
        await until('the new certificate', async () => (await shown()) === `CN=server${i % 2}`);
        const seen = done;
        await until('further writes', () => failures.length > 0 || done > seen + 20);
      }
    } finally {
      stop = true;
      await Promise.all([pinned, fresh]);
    }
    expect(failures).toEqual([]);
    // After the CA is replaced, existing connections keep working, but new ones with the old CA's certificates fail.
    copyFileSync(stranger.ca, `${live}/ca.pem`);
    await client(people.strange).put('k', 'v');
    await expect(client(people.alice).put('k', 'v')).rejects.toThrow();
    await steady.put('steady', 'still');
    copyFileSync(ca.ca, `${live}/ca.pem`);
    await client(people.alice).put('k', 'v');
  }, 60_000);

  it('S-011: authenticates by certificate common name, except through the JSON gateway', async () => {
    const root = client(people.root);
    const mine = Buffer.from('mine').toString('base64');
    const steps: readonly [string, object][] = [
      ['user/add', { name: 'root', options: { no_password: true } }],
      ['user/add', { name: 'alice', options: { no_password: true } }],
      ['user/grant', { user: 'root', role: 'root' }],
      ['role/add', { name: 'mine' }],
      ['role/grant', { name: 'mine', perm: { permType: 'READWRITE', key: mine } }],
      ['user/grant', { user: 'alice', role: 'mine' }],
      ['enable', {}],
    ];
    for (const [path, body] of steps)
      expect(await web(secureUrl, people.root, { path: `/v3/auth/${path}`, body: JSON.stringify(body) })).toMatchObject(
        { status: 200 },
      );
    const alice = client(people.alice);
    await alice.put('mine', 'v');
    await expect(alice.put('other', 'v')).rejects.toThrow('etcdserver: permission denied');
    await root.put('other', 'v');
    // A certificate without a common name, as probes and proxies use, still authenticates but has no permissions.
    const nameless = client(people.nameless);
    expect(await nameless.members()).toHaveLength(1);
    await expect(nameless.put('mine', 'v')).rejects.toThrow('etcdserver: permission denied');
    await expect(nameless.call(rpc.Auth.userList, {})).rejects.toThrow('etcdserver: user name is empty');
    await expect(client(people.unknown).call(rpc.Auth.userList, {})).rejects.toThrow('etcdserver: user name not found');
    const key = Buffer.from('other').toString('base64');
    const answer = await web(secureUrl, people.root, { path: '/v3/kv/range', body: JSON.stringify({ key }) });
    expect(answer).toMatchObject({
      status: 400,
      body: expect.stringContaining('etcdserver: user name is empty') as unknown,
    });
    if (referenceProgram('etcdctl') !== undefined) {
      const ctl = (pair: CertKeyPair, ...args: string[]): ReturnType<typeof run> =>
        run(referenceProgram('etcdctl') as string, [
          ...[
            '--endpoints',
            secureUrl,
            '--cacert',
            ca.ca,
            '--cert',
            pair.cert,
            '--key',
            pair.key,
            '--command-timeout=2s',
          ],
          ...args,
        ]);
      expect(await ctl(people.alice, 'put', 'mine', 'ctl')).toMatchObject({ code: 0, stdout: 'OK\n' });
      expect((await ctl(people.alice, 'get', 'other')).stderr).toContain('permission denied');
      expect((await ctl(people.strange, 'get', 'mine')).code).not.toBe(0);
      expect(await ctl(people.root, 'auth', 'disable')).toMatchObject({ code: 0, stdout: 'Authentication Disabled\n' });
    }
  });
});

async function connectPlain(endpoint: string): Promise<void> {
  const c = connect({ endpoints: [endpoint], requestTimeoutMs: 800 });
  clients.push(c);
  await c.put('k', 'v');
}
