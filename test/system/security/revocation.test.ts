// Crosses each way of taking access away with each route by which a client keeps receiving data, and each change that
// must cost nobody their access. The clients here never log in again and never resume, so they hide nothing.
import { readFileSync, writeFileSync } from 'node:fs';
import { request as httpsRequest } from 'node:https';
import { join } from 'node:path';
import { beforeAll, describe, expect, it } from 'vitest';
import type { WatchResponse } from '../../../src/api/gen/etcdserverpb.ts';
import type { MethodDef } from '../../../src/api/gen/methods.ts';
import type { LeaderResponse } from '../../../src/api/gen/v3electionpb.ts';
import { type Client, connect, rpc } from '../../../src/client/index.ts';
import { connectHttp2 } from '../../../src/wire/client/http2-channel.ts';
import { type CertKeyPair, TestCA } from '../../support/certificates.ts';
import { freePorts, scratch, startSingleMember } from '../../support/member.ts';
import { startProxy } from '../../support/proxy.ts';
import { atFileEnd } from '../../support/teardown.ts';
import { sleep, until } from '../../support/wait.mjs';

const tokenTtlSeconds = 5;
const password = 'password';
const secret = 'the new secret';
const prefixRange = (name: string) => ({ key: Buffer.from(`${name}/`), rangeEnd: Buffer.from(`${name}0`) });
const readWrite = (name: string) => ({ permType: 2, ...prefixRange(name) });

/** A user with a role and a prefix of the same name. */
interface Subject {
  readonly name: string;
  readonly certificate: CertKeyPair;
  readonly root: Client;
  readonly revokeCertificate: (certificate: CertKeyPair) => void;
}

interface Change {
  readonly title: string;
  readonly keepsAccess: boolean;
  /** Set if the routes are opened before `auth enable`, without a token. The value is the certificate's user. */
  readonly precedesAuth?: 'own' | 'none';
  readonly before?: (subject: Subject) => unknown;
  /** Runs after the secret was written. */
  readonly after?: (subject: Subject) => unknown;
}

const revokePermission = ({ root, name }: Subject) =>
  root.call(rpc.Auth.roleRevokePermission, { role: name, ...prefixRange(name) });
const revokeRole = ({ root, name }: Subject) => root.call(rpc.Auth.userRevokeRole, { name, role: name });
const grantRole = ({ root, name }: Subject) => root.call(rpc.Auth.userGrantRole, { user: name, role: name });
const loses = (title: string, before: Change['before']): Change => ({ title, keepsAccess: false, before });

const changes: readonly Change[] = [
  loses('deleting the user', ({ root, name }) => root.call(rpc.Auth.userDelete, { name })),
  loses('deleting the user and adding it again', async (subject) => {
    await subject.root.call(rpc.Auth.userDelete, { name: subject.name });
    await subject.root.call(rpc.Auth.userAdd, { name: subject.name, password: 'another one' });
    await grantRole(subject);
  }),
  loses('changing the password', ({ root, name }) => root.call(rpc.Auth.userChangePassword, { name, password: 'new' })),
  loses('revoking the role', revokeRole),
  loses('deleting the role', ({ root, name }) => root.call(rpc.Auth.roleDelete, { role: name })),
  loses('revoking the permission', revokePermission),
  loses('granting only writes', ({ root, name }) =>
    root.call(rpc.Auth.roleGrantPermission, { name, perm: { ...readWrite(name), permType: 1 } }),
  ),
  loses('revoking the certificate', ({ certificate, revokeCertificate }) => revokeCertificate(certificate)),
  { title: 'auth enable, without a user', keepsAccess: false, precedesAuth: 'none' },
  { title: 'auth enable, with a certificate user', keepsAccess: true, precedesAuth: 'own' },
  { title: "other users' changes", keepsAccess: true },
  {
    title: 'setting the same password',
    keepsAccess: true,
    before: ({ root, name }) => root.call(rpc.Auth.userChangePassword, { name, password }),
  },
  { title: 'revoking and granting the role', keepsAccess: true, before: revokeRole, after: grantRole },
  {
    title: 'revoking and granting the permission',
    keepsAccess: true,
    before: revokePermission,
    after: ({ root, name }) => root.call(rpc.Auth.roleGrantPermission, { name, perm: readWrite(name) }),
  },
  {
    title: 'an expired token, and revoking another permission',
    keepsAccess: true,
    async before({ root, name }) {
      await root.call(rpc.Auth.roleGrantPermission, { name, perm: readWrite('other') });
      await sleep(tokenTtlSeconds * 1000);
      await root.call(rpc.Auth.roleRevokePermission, { role: name, ...prefixRange('other') });
    },
  },
];

interface Caller {
  readonly key: string;
  readonly root: Client;
  /** Returns a new token; undefined before `auth enable`. */
  login(): Promise<string | undefined>;
  connect(to: 'member' | 'proxy', token: string | undefined): Client;
  http(to: 'member' | 'console', path: string, headers: object, body?: object): Outcome;
  readonly change: Change;
}

interface Outcome {
  /** Everything that the client has received. */
  text: string;
  hasEnded: boolean;
  /** Repeats the request of a route that has no stream. */
  poll?: () => Promise<void>;
}

interface Route {
  readonly title: string;
  /** Whether a client certificate identifies no user here. */
  readonly needsPassword?: boolean;
  /** The route checks its access every few seconds, so it may or may not notice a brief revocation. */
  readonly pollsAccess?: boolean;
  /** The route waits for its key to be deleted. The others return its new value. */
  readonly isWaiter?: boolean;
  open(caller: Caller): Promise<Outcome>;
}

async function openStream(client: Client, method: MethodDef, request: object): Promise<Outcome> {
  const outcome = { text: '', hasEnded: false };
  const { stream } = await client.connection.stream(method);
  stream.onMessage = (message) => {
    const { events, kv, canceled } = message as Partial<WatchResponse & LeaderResponse>;
    const pairs = events?.map((event) => event.kv) ?? [kv];
    outcome.text += `${pairs.map((pair) => Buffer.from(pair?.value ?? []).toString()).join()}\n`;
    outcome.hasEnded ||= canceled === true;
  };
  stream.onEnd = () => (outcome.hasEnded = true);
  stream.send(request);
  if (!method.requestStream) stream.halfClose();
  await until('the first message', () => outcome.text !== '');
  return outcome;
}

const watchAt = (to: 'member' | 'proxy') => async (caller: Caller) =>
  openStream(caller.connect(to, await caller.login()), rpc.Watch.watch, {
    createRequest: { key: Buffer.from(caller.key) },
  });
const queueName = (key: string): Buffer => Buffer.from(key.replace(/\/1$/, ''));
const countQueue = async (root: Client, key: string): Promise<number> =>
  (await root.get(`${queueName(key)}/`, { prefix: true })).count;

const waitIn = (method: MethodDef) => async (caller: Caller) => {
  const { root, key } = caller;
  const outcome = { text: '', hasEnded: false };
  const { ID: lease } = await root.grantLease(600);
  const client = caller.connect('member', await caller.login());
  // The client would repeat the call after a lost connection, so use its channel.
  const { stream, slot } = await client.connection.stream(rpc.Watch.watch);
  stream.cancel();
  const metadata = await client.connection.metadata({}, Infinity);
  slot.channel.unary(method, { name: queueName(key), lease }, { metadata }).then(
    () => (outcome.text = secret),
    () => (outcome.hasEnded = true),
  );
  await until('the waiter', async () => (await countQueue(root, key)) === 2);
  return outcome;
};

const routes: readonly Route[] = [
  { title: 'a watch', open: watchAt('member') },
  { title: 'a watch through the proxy', needsPassword: true, open: watchAt('proxy') },
  {
    title: 'Observe',
    open: async (caller) =>
      openStream(caller.connect('member', await caller.login()), rpc.Election.observe, { name: queueName(caller.key) }),
  },
  { title: 'a waiting Lock', isWaiter: true, open: waitIn(rpc.Lock.lock) },
  { title: 'a waiting Campaign', isWaiter: true, open: waitIn(rpc.Election.campaign) },
  {
    title: 'a waiting GET of /kv',
    needsPassword: true,
    async open(caller) {
      const token = await caller.login();
      const { modRevision } = (await caller.root.getOne(caller.key))!;
      const headers = { 'if-none-match': `"${modRevision}"`, ...(token && { authorization: token }) };
      return caller.http('member', `/kv/${caller.key}?wait=5m`, headers);
    },
  },
  {
    title: "the proxy's cache",
    needsPassword: true,
    async open({ connect: connectTo, login, key, change }) {
      const client = connectTo('proxy', await login());
      const read = (serializable: boolean) => client.getText(key, { serializable, timeoutMs: 1000 });
      const readAllowed = (by: Client) => by.getText(key, { serializable: true, timeoutMs: 30_000 });
      await readAllowed(client);
      const outcome: Outcome = { text: '', hasEnded: false };
      outcome.poll = async () => {
        if (change.keepsAccess) return void (outcome.text = `${await readAllowed(connectTo('proxy', await login()))}`);
        // Without a token, a refusal is what tells the proxy that authentication was enabled.
        if (change.precedesAuth !== undefined) await read(false).catch(() => undefined);
        // Even the old value must not be served.
        outcome.hasEnded = (await read(true).catch(() => undefined)) === undefined;
        if (!outcome.hasEnded) outcome.text = secret;
      };
      return outcome;
    },
  },
  {
    title: "the console's Live view",
    needsPassword: true,
    pollsAccess: true,
    async open({ http, key, change }) {
      const headers: Record<string, string> = {};
      if (change.precedesAuth === undefined) {
        const login = http('console', '/api/login', {}, { name: key.split('/')[0], password });
        await until('the login', () => login.hasEnded);
        headers['authorization'] = `Bearer ${JSON.parse(login.text).token}`;
      }
      const feed = http('console', '/api/feed', headers, { ranges: [{ start: key, single: true }] });
      await until('the feed', () => feed.text.includes('"opened"'));
      return feed;
    },
  },
];

const cells = changes.flatMap((change, c) =>
  routes
    .map((route, r) => ({ change, route, name: `user${c}`, key: `user${c}/route${r}/1` }))
    .filter(({ route }) => change.precedesAuth !== 'own' || route.needsPassword !== true)
    .filter(({ route }) => !(route.pollsAccess && change.keepsAccess && change.after)),
);

describe.each(['simple', 'jwt'])('with %s tokens', (kind) => {
  const outcomes = new Map<string, Outcome>();
  let root: Client;

  beforeAll(async () => {
    const { dir, remove } = scratch();
    atFileEnd(remove);
    const ca = new TestCA(dir);
    const own = ca.issue('member', { cn: '', san: 'IP:127.0.0.1' });
    const crl = ca.revoke().der;
    writeFileSync(join(dir, 'jwt.key'), 'the signing key of this test');
    const [plainPort, tlsPort, consolePort] = await freePorts(3);
    const serving = [`--cert-file=${own.cert}`, `--key-file=${own.key}`, `--trusted-ca-file=${ca.ca}`];
    const member = await startSingleMember({
      clientPort: plainPort,
      args: [
        ...[...serving, `--client-crl-file=${crl}`, '--client-cert-auth', '--bcrypt-cost=4', '--unsafe-no-fsync'],
        `--listen-client-urls=http://127.0.0.1:${plainPort},https://127.0.0.1:${tlsPort}`,
        `--console-listen-urls=https://127.0.0.1:${consolePort}`,
        kind === 'jwt'
          ? `--auth-token=jwt,sign-method=HS256,priv-key=${dir}/jwt.key,ttl=${tokenTtlSeconds}s`
          : `--auth-token-ttl=${tokenTtlSeconds}`,
      ],
    });
    const proxy = await startProxy('grpc-proxy', [member.endpoint], [...serving, `--client-crl-file=${crl}`]);
    root = connect({ endpoints: [member.endpoint], username: 'root', password });
    const clients = [root];
    await root.call(rpc.Auth.userAdd, { name: 'root', password });
    await root.call(rpc.Auth.userGrantRole, { user: 'root', role: 'root' });

    const subjects = new Map<Change, Subject>();
    const revokeCertificate = async (certificate: CertKeyPair): Promise<void> => {
      ca.revoke(certificate);
      const logs = () => [readFileSync(member.logFile, 'utf8'), proxy.log];
      await until('the CRL to be read', () => logs().every((log) => log.includes('revokedConnectionClosed')));
    };
    for (const [c, change] of changes.entries()) {
      const name = `user${c}`;
      const certificate = ca.issue(name, { cn: change.precedesAuth === 'own' ? name : '' });
      const subject = { name, root, certificate, revokeCertificate };
      subjects.set(change, subject);
      await root.call(rpc.Auth.roleAdd, { name });
      await root.call(rpc.Auth.roleGrantPermission, { name, perm: readWrite(name) });
      await root.call(rpc.Auth.userAdd, { name, password });
      await grantRole(subject);
    }

    const open = async ({ change, route, name, key }: (typeof cells)[number]): Promise<void> => {
      const { cert, key: keyFile } = subjects.get(change)!.certificate;
      const tls = { ca: readFileSync(ca.ca), cert: readFileSync(cert), key: readFileSync(keyFile) };
      await root.put(key, 'old');
      const caller: Caller = {
        key,
        root,
        change,
        login: async () =>
          change.precedesAuth ? undefined : (await root.call(rpc.Auth.authenticate, { name, password })).token,
        connect(to, token) {
          const endpoints = [`https://127.0.0.1:${to === 'member' ? tlsPort : proxy.port}`];
          clients.push(connect({ endpoints, tls, token, connect: connectHttp2 }));
          return clients.at(-1)!;
        },
        http(to, path, headers, body) {
          const outcome = { text: '', hasEnded: false };
          const target = { host: '127.0.0.1', port: to === 'member' ? tlsPort : consolePort, path, agent: false };
          const all = { 'content-type': 'application/json', ...headers };
          httpsRequest({ ...target, ...tls, method: body ? 'POST' : 'GET', headers: all }, (response) =>
            response.on('error', () => undefined).on('data', (chunk) => (outcome.text += chunk)),
          )
            .on('error', () => undefined)
            .on('close', () => (outcome.hasEnded = true))
            .end(body && JSON.stringify(body));
          return outcome;
        },
      };
      outcomes.set(key, await route.open(caller));
    };
    for (const cell of cells) if (cell.change.precedesAuth !== undefined) await open(cell);
    await root.call(rpc.Auth.authEnable, {});
    for (const cell of cells) if (cell.change.precedesAuth === undefined) await open(cell);

    await Promise.all(
      changes.map(async (change) => {
        const subject = subjects.get(change)!;
        await change.before?.(subject);
        for (const { key, route } of cells.filter((cell) => cell.change === change))
          await (route.isWaiter ? root.delete(key) : root.put(key, secret));
        await change.after?.(subject);
      }),
    );
    return async () => {
      for (const client of clients) client.close();
      await Promise.all([proxy.remove(), member.remove()]);
    };
  }, 120_000);

  const titled = cells.map((cell) => [cell.route.title, cell.change.title, cell] as const);
  const settle = async (key: string): Promise<Outcome> => {
    const outcome = outcomes.get(key)!;
    await outcome.poll?.();
    await until('the secret or the end', () => outcome.hasEnded || outcome.text.includes(secret), 10_000);
    return outcome;
  };

  it.each(titled.filter(([, , { change }]) => !change.keepsAccess))('%s ends after %s', async (_, __, { key }) => {
    expect(await settle(key)).toMatchObject({ hasEnded: true, text: expect.not.stringContaining(secret) });
  });

  it.each(titled.filter(([, , { change }]) => change.keepsAccess))('%s survives %s', async (_, __, { key }) => {
    expect((await settle(key)).text).toContain(secret);
  });

  it.each([
    ['changing the password', 'invalid auth token'],
    ['revoking the permission', 'permission denied'],
  ])('a waiting GET of /kv names the cause after %s', async (title, cause) => {
    const { key } = cells.find(({ change, route }) => change.title === title && route.title.includes('/kv'))!;
    expect((await settle(key)).text).toContain(cause);
  });
});
