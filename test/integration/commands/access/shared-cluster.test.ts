// Tests commands with limited permissions, on a cluster with JWTs where the user `shop` may write `shop/` and read
// `config/`.
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { type Client, connect, rpc } from '../../../../src/client/index.ts';
import { CliFixture, type CliOptions, runCli, startCli } from '../../../support/command-line.ts';
import { freePorts, scratch } from '../../../support/member.ts';
import { atFileEnd } from '../../../support/teardown.ts';

const { dir } = scratch();
const password = 'hunter2';
let cli: CliFixture;
let endpoint: string;
let root: Client;
const runAs = (user: string, line: string, options: CliOptions = {}) =>
  cli.run([`--user=${user}:${password}`, ...line.split(' ')], { cwd: dir, ...options });

async function openCluster(flags = {}): Promise<CliFixture> {
  const opened = await CliFixture.open({ 'bcrypt-cost': 4, ...flags });
  await opened.member.client.call(rpc.Lease.leaseGrant, { ID: 7n, TTL: 3600 });
  for (const line of [
    'put shop/currency EUR',
    'put billing/secret hidden --lease=7',
    `user add root:${password}`,
    `user add shop:${password}`,
    'user grant-role root root',
    'role add shop',
    'role grant-permission shop readwrite shop/ --prefix',
    'role grant-permission shop read config/ --prefix',
    'user grant-role shop shop',
    'auth enable',
  ])
    await opened.ok(line.split(' '));
  return opened;
}

beforeAll(async () => {
  writeFileSync(join(dir, 'password'), password);
  writeFileSync(join(dir, 'app.yaml'), 'shop/a: 1\nconfig/a: 2\n');
  cli = await openCluster({ 'auth-token': `jwt,priv-key=${join(dir, 'password')},sign-method=HS256,ttl=1h` });
  endpoint = cli.member.endpoints[0]!;
  root = connect({ endpoints: [endpoint], username: 'root', password });
  atFileEnd(() => root.close());
});

describe('a denial', () => {
  it.each([
    ['put billing/a 1', 'write access to the key "billing/a"'],
    ['--namespace=billing/ get a', 'read access to the key "billing/a"'],
    ['del a c --range --prev-kv', 'read and write access to the range ["a", "c")'],
    ['apply -f app.yaml', 'write access to the key "config/a".'],
    ['tree *', 'read access to all keys'],
    ['watch billing/ --prefix', 'read access to the prefix "billing/"'],
    ['lock billing/job', 'read and write access to the prefix "billing/job/"'],
    ['elect --listen billing/job', 'read access to the prefix "billing/job/"'],
    ['put shop/a 1 --lease=7', 'write access to every key of lease 0000000000000007'],
    ['lease keep-alive 7 --command-timeout=2s', 'write access to every key of lease 0000000000000007'],
    ['lease list', 'the root role, or read access to the keys of all leases'],
  ])('of `%s` names the missing and the granted access', async (line, missing) => {
    const { stderr } = await runAs('shop', line);
    expect(stderr).toContain(`hint: user "shop" needs ${missing}`);
    expect(stderr).toContain(
      'has read and write access to the prefix "shop/", and read access to the prefix "config/"',
    );
  });

  it.each(['compaction 1', 'user list', 'defrag', 'endpoint hashkv', 'snapshot save a.db'])(
    'of `%s` names the root role once',
    async (line) => {
      expect((await runAs('shop', line)).stderr.match(/root role/g)).toHaveLength(1);
    },
  );

  it('names the user of a token, in the hint of a JSON error', async () => {
    const { token } = await root.call(rpc.Auth.authenticate, { name: 'shop', password });
    const { stderr } = await cli.run(['--auth-jwt-token', token, '--error-format=json', 'get', 'a']);
    expect(JSON.parse(stderr)).toMatchObject({
      error: 'etcdserver: permission denied',
      hint: expect.stringContaining('user "shop" needs read'),
    });
  });

  it('has no hint under the name etcdctl', async () => {
    expect((await runAs('shop', 'get a', { program: 'etcdctl' })).stderr).toBe(
      'Error: etcdserver: permission denied\n',
    );
  });
});

describe("a context's cached token", () => {
  const env = { XDG_CONFIG_HOME: dir, XDG_CACHE_HOME: dir };
  const file = join(dir, 'tsetcd/tokens/shop.json');
  const inContext = (line: string) => startCli(['--context=shop', ...line.split(' ')], { env });
  beforeAll(async () => {
    await runCli(
      ['context', 'add', 'shop', '--endpoints', endpoint, '--user=shop', '--password-file', join(dir, 'password')],
      { env },
    );
    await inContext('get shop/currency').done;
  });

  it("is neither used nor replaced by a mirror's destination", async () => {
    const before = readFileSync(file, 'utf8');
    const mirror = inContext(
      `make-mirror ${endpoint} --prefix=shop/ --dest-prefix=archive/ --dest-user=root:${password}`,
    );
    await expect.poll(() => root.getText('archive/currency')).toBe('EUR');
    mirror.disconnect();
    await mirror.done;
    expect(readFileSync(file, 'utf8')).toBe(before);
  });

  it('is not replaced by the other cluster of a diff', async () => {
    const other = await openCluster();
    const before = readFileSync(file, 'utf8');
    expect(await inContext(`diff shop/currency --other-endpoints=${other.member.endpoints[0]}`).done).toMatchObject({
      code: 0,
    });
    expect(readFileSync(file, 'utf8')).toBe(before);
  });

  it('is ignored if version 0.3.1 wrote it', async () => {
    const { token } = await root.call(rpc.Auth.authenticate, { name: 'root', password });
    writeFileSync(file, JSON.stringify({ whose: `shop\n${endpoint}\n`, token }));
    expect((await inContext('get billing/secret').done).stderr).toContain('permission denied');
  });
});

describe('a password', () => {
  it.each([
    [`--debug --user=root:${password} get a`, {}],
    ['--debug get a', { ETCDCTL_USER: `root:${password}` }],
    ['get a', { ETCDCTL_PASSWD: password }],
    [`get a -user=root:${password}`, {}],
    [`get a -password=${password}`, {}],
    [`get a -p${password}`, {}],
    [`-p${password} get a`, {}],
    [`get a -U=root:${password}`, {}],
    [`member --user= root:${password} list`, {}],
    [`get a --cacert --user=root:${password}`, {}],
  ])('is masked in the output of `%s` with %o', async (line, env) => {
    const { stderr } = await cli.run(line.split(' '), { env });
    expect(stderr).toContain('***');
    expect(stderr).not.toContain(password);
  });

  it('is masked in an unreachable endpoint', async () => {
    const url = `http://root:${password}@127.0.0.1:${(await freePorts(1))[0]}`;
    const { stderr } = await runCli(['--endpoints', url, '--command-timeout=200ms', 'endpoint', 'status']);
    expect(stderr).toContain('root:***@');
    expect(stderr).not.toContain(password);
  });

  it.each([`--debug --user root:${password}`, `--dial-timeout=1s --password=${password}`])(
    'is masked if `%s` arrives as one word',
    async (word) => {
      const { stderr } = await cli.run(['get', 'a', word]);
      expect(stderr).toContain('***');
      expect(stderr).not.toContain('hunter');
    },
  );

  it.each(['json', 'table', 'fields'])('is masked in `endpoint health -w %s`', async (format) => {
    const url = `http://root:${password}@${endpoint.replace('http://', '')}`;
    const { stdout } = await runCli([
      '--endpoints',
      url,
      '--command-timeout=200ms',
      'endpoint',
      'health',
      '-w',
      format,
    ]);
    expect(stdout).toContain('root:***@');
    expect(stdout).not.toContain(password);
  });

  it("is masked in doctor's report", async () => {
    const { stdout } = await runCli([
      'doctor',
      `--endpoints=http://root:${password}@${endpoint.replace('http://', '')}`,
    ]);
    expect(stdout).toContain('root:***@');
    expect(stdout).not.toContain(password);
  });

  it.each(['value "k" = "x"', 'Value(k)="x"', 'k > 1', 'put k v'])('is not taken from the line `%s`', async (line) => {
    const { stderr } = await cli.run(['txn', '--user=shop'], { stdin: `${line}\n\nput shop/k v\n\n\n` });
    expect(stderr).toContain('malformed comparison');
  });

  it.each(['c2VjcmV0==', 'correct horse battery', 'a(b)<"c'])('is taken from the line `%s`', async (line) => {
    const { stderr } = await cli.run(['txn', '--user=shop'], { stdin: `${line}\n\nput shop/k v\n\n\n` });
    expect(stderr).toContain('authentication failed');
  });

  const txn = 'value("shop/currency") = "USD"\n\n\nget shop/currency\n\n';
  it.each([
    ['precede', `${password}\n${txn}`],
    ['follow', `${txn}${password}\n`],
  ])('may %s the transaction on standard input', async (_, stdin) => {
    expect(await cli.ok(['txn', '--user=shop'], { stdin })).toBe('Password: \nFAILURE\n\nshop/currency\nEUR\n');
  });
});

it('role grant-permission says that * is not a wildcard', async () => {
  await runAs('root', 'role add web');
  const { stderr } = await runAs('root', 'role grant-permission web read /app/*');
  expect(stderr).toContain('`role grant-permission web read /app/ --prefix`');
});

it('a waiting Lock call survives a change of users, after which its JWT is refused', async () => {
  const { token } = await root.call(rpc.Auth.authenticate, { name: 'shop', password });
  const shop = connect({ endpoints: [endpoint], token });
  onTestFinished(() => shop.close());
  const name = Buffer.from('shop/lock');
  const held = await root.call(rpc.Lock.lock, { name });
  const waiting = shop.call(rpc.Lock.lock, { name });
  await expect.poll(async () => (await root.get('shop/lock/', { prefix: true })).count).toBe(2);
  await root.call(rpc.Auth.userAdd, { name: 'unrelated', password });
  await root.call(rpc.Lock.unlock, { key: held.key });
  const { key } = await waiting;
  await expect(shop.call(rpc.Lock.unlock, { key })).rejects.toMatchObject({ reason: 'authOldRevision' });
  await expect(shop.call(rpc.Election.leader, { name })).rejects.toMatchObject({ reason: 'authOldRevision' });
});

it("the console ends a deleted user's feed, and asks for a login", async () => {
  await root.call(rpc.Auth.userAdd, { name: 'leaver', password });
  await root.call(rpc.Auth.userGrantRole, { user: 'leaver', role: 'shop' });
  const ui = cli.start(['ui', `--user=leaver:${password}`]);
  await ui.waitForOutput('token=');
  const [site, token] = ui.stdout.trim().split('#token=');
  const post = (method: string, body: object): Promise<Response> =>
    fetch(`${site}api/${method}`, {
      method: 'POST',
      headers: { 'content-type': 'application/json', 'x-console-token': token! },
      body: JSON.stringify(body),
    });
  const ranges = [{ start: 'shop/', end: 'shop0' }];
  const feed = await post('feed', { ranges });
  expect(feed.status).toBe(200);
  await root.call(rpc.Auth.userDelete, { name: 'leaver' });
  expect(await feed.text()).toContain('"reason":"login"');
  expect(await (await post('feed', { ranges })).json()).toMatchObject({ reason: 'login' });
  expect(await (await post('me', {})).json()).toMatchObject({ needsLogin: true });
});
