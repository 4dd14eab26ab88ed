// Runs each hazard by every route, so that the commands and the console cannot differ in their safety checks.
import { createHash } from 'node:crypto';
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { inspect } from 'node:util';
import { afterAll, beforeAll, beforeEach, describe, expect, it, vi } from 'vitest';
import { Auth, Cluster, Maintenance } from '../../../src/api/gen/methods.ts';
import { errors, RpcError } from '../../../src/api/status.ts';
import { FailoverConnection } from '../../../src/client/connection.ts';
import { NetworkClusterAccess } from '../../../src/console/network-access.ts';
import { checkPermissionText } from '../../../src/console/permission-text.ts';
import type { AdminOperation, KeyBatchOperation } from '../../../src/console/protocol.ts';
import { CliFixture, type CliOptions } from '../../support/command-line.ts';
import { scratch } from '../../support/scratch.ts';
import { atTestEnd } from '../../support/teardown.ts';
import { unreachableEndpoint } from '../../support/unreachable-endpoint.ts';
import { until } from '../../support/wait.mjs';
import { ScriptedMember } from '../commands/scripted-member.ts';
import { type ConsoleTestClient, openConsole, request } from '../console/console-client.ts';
import { connectHttp2 } from '../../../src/wire/client/http2-channel.ts';

let cli: CliFixture;
let web: ConsoleTestClient;
let endpoint: string;
let lease: bigint;
beforeAll(async () => {
  [cli, web] = await Promise.all([CliFixture.open(), openConsole()]);
});
beforeEach(async () => {
  endpoint = cli.member.endpoints[0]!;
  await cli.member.client.delete('', { prefix: true });
  lease = (await cli.member.client.grantLease(600)).ID;
});
afterAll(() => web.close());

// Each route returns its messages.
type Route = () => Promise<string>;
async function command(line: string, options: CliOptions = {}): Promise<string> {
  const { stdout, stderr } = await cli.run(line.split(' '), { ...options, env: { ETCDCTL_ENDPOINTS: endpoint } });
  return stdout + stderr;
}
async function post(method: string, params: unknown): Promise<string> {
  const access = new NetworkClusterAccess({ endpoints: [endpoint], connect: connectHttp2 });
  atTestEnd(() => access.close());
  return (await web.post(method, params, { authorization: `Bearer ${web.served.invite(access)}` })).text;
}
async function runBatch(batch: KeyBatchOperation): Promise<string> {
  const { revision, notes, warnings, skippedKeys, error } = JSON.parse(await post('plan', batch));
  if (error !== undefined) return error;
  await post('carryOut', { batch, revision });
  return JSON.stringify([notes, warnings, skippedKeys]);
}
const transfer = (what: 'copy' | 'move', from: string, to: string): Promise<string> =>
  runBatch({ what, from, to, one: false, overwrite: true, includeLeased: true });
const importInConsole = (content: string, prefix: string, name = 'keys.json'): Promise<string> =>
  runBatch({
    what: 'import',
    name,
    content,
    prefix,
    overwrite: true,
    includeLeased: true,
    flatten: name.endsWith('.yaml'),
  });
async function mirror(): Promise<string> {
  const running = cli.start(['make-mirror', endpoint, '--prefix=a/', '--dest-prefix=b/']);
  await until('the last key to be mirrored', async () => 'b/z' in (await cli.pairs('b/')));
  running.disconnect();
  return (await running.done).stderr;
}

describe('a key that is named after its lease', () => {
  const keyIn = (prefix: string): string => `${prefix}job/${lease.toString(16)}`;
  const hold = async (value: string): Promise<number> => {
    await cli.member.client.put(keyIn('a/'), value, { lease });
    return cli.put({ 'a/z': '1' });
  };
  const copying: Record<string, Route> = {
    copy: () => command('copy a/ b/ --include-leased'),
    rename: () => command('rename a/ b/ --include-leased'),
    import: async () => command('import --to=b/', { stdin: await command('export a/') }),
    'import without leases': async () => command('import --to=b/ --leases=none', { stdin: await command('export a/') }),
    'make-mirror': mirror,
    "the console's Copy": () => transfer('copy', 'a/', 'b/'),
    "the console's Rename": () => transfer('move', 'a/', 'b/'),
  };
  const overwriting = (): string => JSON.stringify({ [keyIn('a/')]: 'x', 'b/z': '1' });

  it.each(
    Object.entries<Route>({
      ...copying,
      apply: async () => command('apply -f - --to=b/', { stdin: await command('export a/') }),
      "the console's Import": async () => importInConsole(await command('export a/'), 'b/'),
      'apply --prune': () => command('apply -f - --prune=a/', { stdin: 'a/z: 1\nb/z: 1' }),
      'apply over it': () => command('apply -f -', { stdin: overwriting() }),
      'import over it': () => command('import --overwrite', { stdin: overwriting() }),
      "the console's Import over it": () => importInConsole(overwriting(), ''),
    }),
  )('is skipped as a lock by %s', async (_, route) => {
    await hold('');
    expect(await route()).toMatch(/skipped, because they belong to locks|"lock":1/);
    expect(await cli.pairs('b/')).toEqual({ 'b/z': '1' });
    expect(await cli.member.client.getOne(keyIn('a/'))).toMatchObject({ lease, version: 1 });
  });

  it.each(Object.entries(copying))('is copied with a warning by %s if it has a value', async (_, route) => {
    await hold('host-1');
    const said = await route();
    expect(said).toMatch(/may belong to an election|"maybeLock":1/);
    expect(said).toContain(`/${lease.toString(16)}`);
    expect(await cli.pairs('b/')).toMatchObject({ [keyIn('b/')]: 'host-1' });
  });

  it.each(Object.entries(copying))(
    'is copied silently by %s if it is a registration, like other leased keys',
    async (_, route) => {
      await cli.member.client.put('a/alive', '', { lease });
      await hold('{"Op":0,"Addr":"host:80"}');
      expect(await route()).not.toMatch(/lock/i);
      expect(Object.keys(await cli.pairs('b/'))).toEqual(['b/alive', keyIn('b/'), 'b/z']);
    },
  );

  it.each(
    Object.entries<(to: number) => Promise<string>>({
      rollback: (to) => command(`rollback a/ --to=${to}`),
      undelete: () => command(`undelete ${keyIn('a/')}`),
      "the console's Restore": (to) => runBatch({ what: 'rollback', prefix: 'a/', to }),
      "the console's History": () => post('history', { key: keyIn('a/') }),
    }),
  )('is not restored by %s', async (_, route) => {
    const revision = await hold('');
    await command(`del ${keyIn('a/')}`);
    expect(await route(revision)).toMatch(/lock/i);
    expect(await cli.pairs('a/')).toEqual({ 'a/z': '1' });
  });

  it("is skipped by the console's Delete, unless it is the one key named", async () => {
    await hold('');
    const prefix = { what: 'delete', ranges: [{ start: 'a/', end: 'a0' }], includeLeased: true } as const;
    expect(await runBatch(prefix)).toContain('"lock":1');
    expect(await cli.pairs('a/')).toEqual({ [keyIn('a/')]: '' });
    const ranges = [{ start: keyIn('a/'), single: true }];
    expect(await runBatch({ what: 'delete', ranges, one: true })).toContain('"deletesLock":1');
    expect(await cli.pairs('a/')).toEqual({});
  });

  it('gets a warning before its lease is revoked', async () => {
    await hold('');
    expect(await command(`lease revoke ${lease.toString(16)} --dry-run`)).toContain('does not stop the holder');
    expect(await post('checkOperation', { what: 'revoke-lease', lease: lease.toString(16) })).toContain(
      'does not stop the holder',
    );
  });
});

it.each<[string, Route]>([
  ['del', () => command('del web --prefix')],
  ["the console's Delete", () => runBatch({ what: 'delete', ranges: [{ start: 'web', end: 'wec' }] })],
])('%s warns of a missing slash', async (_, route) => {
  await cli.put({ 'web/port': '1', 'web-admin/port': '2' });
  expect(await route()).toContain('also matches');
});

it('both routes warn that a compaction ends the undo', async () => {
  expect(await command('compaction 1 --dry-run', { terminal: true })).toContain('ends the undo');
  expect(await post('checkOperation', { what: 'compact', revision: 1 })).toContain('ends the undo');
});

it.each([
  ['a/*/b', 'literalStar', 'not a wildcard'],
  ['a/', 'singleKey', 'single key'],
])('both routes warn of a permission for %s', async (key, mistake, text) => {
  await command('role add r');
  expect((await cli.run(['role', 'grant-permission', 'r', 'read', key], { terminal: true })).stderr).toContain(text);
  expect(checkPermissionText(key, '/')).toBe(mistake);
});

/** Declares a test for each route. */
const byBothRoutes = (
  title: string,
  routes: Record<'command' | 'console', Route>,
  test: (route: Route) => Promise<void>,
): void => it.each(Object.entries(routes))(`the %s ${title}`, (_, route) => test(route));

describe.each<{ what: string; content: string; name?: string; stored?: Record<string, string>; text: RegExp }>([
  {
    what: 'refuses unchosen profiles',
    name: 'a.yaml',
    content: 'a: 1\n---\nspring.config.activate.on-profile: dev\na: 2\n',
    text: /only to Spring profiles/,
  },
  {
    what: 'refuses a truncated export',
    content: '{"export":1,"revision":1}\n{"key":"a","value":"1"}\n',
    text: /truncated/,
  },
  {
    what: 'refuses leftover list items',
    name: 'a.yaml',
    content: 'hosts: [a]\n',
    stored: { 'hosts/0': 'x', 'hosts/1': 'y' },
    text: /nothing was written: hosts\/1/,
  },
  {
    what: 'warns of base64 that is read as text',
    content: '{"key":"YXBwL2hvc3Q=","value":"ZGIxLnByb2Q="}',
    text: /look like base64/,
  },
  {
    what: "skips a mirror's key",
    content: '{"tsetcd-mirror/promoted":"1"}',
    text: /state of a mirror|"mirror":1/,
  },
])('an import $what', ({ content, name, stored, text }) => {
  const flags = name === undefined ? '' : ' --flatten';
  const routes = {
    command: () => command(`import --overwrite${flags}`, { stdin: content }),
    console: () => importInConsole(content, '', name),
  };
  it.each(Object.entries(routes))('in the %s', async (_, route) => {
    if (stored !== undefined) await cli.put(stored);
    expect(await route()).toMatch(text);
    expect(await cli.pairs('tsetcd-mirror/')).toEqual({});
  });
});

it("the console's Import checks for leftover list items before its first write, and only with Overwrite", async () => {
  const revision = await cli.put({ 'hosts/0': 'x', 'hosts/1': 'y' });
  const content = `${Array.from({ length: 300 }, (_, i) => `a${i}: 1\n`).join('')}hosts: [a]\n`;
  const batch = { what: 'import', name: 'a.yaml', content, prefix: '', flatten: true } as const;
  expect(await post('carryOut', { batch: { ...batch, overwrite: true }, revision })).toContain('nothing was written');
  expect(await cli.pairs('')).toEqual({ 'hosts/0': 'x', 'hosts/1': 'y' });
  await runBatch({ ...batch, overwrite: false });
  expect(await cli.pairs('')).toMatchObject({ a0: '1', 'hosts/0': 'x', 'hosts/1': 'y' });
});

describe.each<{ line: string; batch: KeyBatchOperation }>([
  {
    line: 'import --overwrite',
    batch: { what: 'import', name: 'a.json', content: '{"a/k":"2"}', prefix: '', overwrite: true },
  },
  { line: 'rename a/ b/', batch: { what: 'move', from: 'a/', to: 'b/', one: false, overwrite: true } },
  { line: 'rollback a/ --to=1', batch: { what: 'rollback', prefix: 'a/', to: 1 } },
])('$batch.what', ({ line, batch }) => {
  const routes = {
    command: (includeLeased: boolean) => command(`${line} --include-leased=${includeLeased}`, { stdin: '{"a/k":"2"}' }),
    console: (includeLeased: boolean) => runBatch({ ...batch, includeLeased }),
  };
  it.each(Object.entries(routes))('in the %s changes a leased key only on request', async (_, route) => {
    await cli.member.client.put('a/k', '1', { lease });
    await route(false);
    expect(await cli.member.client.getOne('a/k')).toMatchObject({ lease, version: 1 });
    await route(true);
    expect(await cli.pairs('a/')).not.toEqual({ 'a/k': '1' });
  });
});

it("the console's Import never overwrites a candidate in an election", async () => {
  const key = `vote/${lease.toString(16)}`;
  await cli.member.client.put(key, 'host-1', { lease });
  expect(await importInConsole(JSON.stringify({ [key]: 'x' }), '')).toContain('"lock":1');
  expect(await cli.member.client.getOne(key)).toMatchObject({ lease, version: 1 });
});

byBothRoutes(
  'warns of a value that is too large to copy',
  {
    command: () => command(`copy a/ ${'b'.repeat(1000)}/ --dry-run`),
    console: () => post('plan', { what: 'copy', from: 'a/', to: `${'b'.repeat(1000)}/` }),
  },
  async (route) => {
    await cli.put({ 'a/k': 'x'.repeat(1.5 * 1024 * 1024 - 1000) });
    expect(await route()).toContain('is too large');
  },
);

byBothRoutes(
  'leaves a key alone that has changed since the plan',
  { command: () => command('rollback a/ --to=1'), console: () => runBatch({ what: 'rollback', prefix: 'a/', to: 1 }) },
  async (route) => {
    await cli.put({ 'a/changed': 'mine', 'a/unchanged': 'mine' });
    const { call } = FailoverConnection.prototype;
    const spy = vi
      .spyOn(FailoverConnection.prototype, 'call')
      .mockImplementation(async function (method, request, options) {
        if (inspect(request, { depth: null }).includes('requestDeleteRange')) {
          spy.mockRestore();
          await cli.put({ 'a/changed': 'theirs' });
        }
        return call.call(this, method, request, options);
      });
    atTestEnd(() => spy.mockRestore());
    await route();
    await expect.poll(() => cli.pairs('a/')).toEqual({ 'a/changed': 'theirs' });
  },
);

byBothRoutes(
  'refuses to copy a prefix into itself',
  { command: () => command('copy a/ a/b/'), console: () => post('plan', { what: 'copy', from: 'a/', to: 'a/b/' }) },
  async (route) => expect(await route()).toContain('may begin with the other'),
);

byBothRoutes(
  'refuses a time that is not recorded',
  {
    command: () => command('rollback a/ --to=2001-09-09T01:46:40Z'),
    console: () => post('revisionAt', { second: 1e9 }),
  },
  async (route) => expect(await route()).toContain('recorded times only since'),
);

it("the console compares the members' clocks with the browser's when it restores to a time", async () => {
  const ask = (nowMs: number) => post('revisionAt', { second: 1e9, nowMs });
  expect(await ask(Date.now() - 3_600_000)).toMatch(/are 3\d\d\d seconds ahead of .*: correct the clocks/);
});

it('both routes restore a deleted key with its lease only while that lives', async () => {
  for (const isAlive of [true, false]) {
    await command('del k');
    if (!isAlive) await cli.member.client.revokeLease(lease);
    else await cli.member.client.put('k', 'v', { lease }).then(() => command('del k'));
    await command('undelete k');
    expect(await cli.member.client.getOne('k')).toMatchObject({ lease: isAlive ? lease : 0n });
    expect(JSON.parse(await post('mayReuseLease', { lease: lease.toString(16) }))).toEqual({ isReusable: isAlive });
  }
});

it('both routes write nothing and leave no lease if a key has changed before its TTL is set', async () => {
  const expected = await cli.put({ k: 'mine' });
  await cli.put({ k: 'theirs' });
  const leases = (await cli.member.client.leases()).length;
  expect(await command(`put k --ignore-value --ttl=600 --if-rev=${expected}`)).toContain('nothing was written');
  expect(JSON.parse(await post('setExpiry', { key: 'k', expected, ttl: 600 }))).toMatchObject({ saved: false });
  expect(await cli.member.client.getOne('k')).toMatchObject({ lease: 0n });
  expect(await cli.member.client.leases()).toHaveLength(leases);
});

it.each([
  { flag: '--name=web-*', query: { kind: 'glob', text: 'web-*' }, keys: ['app/web-1', 'web-2'] },
  { flag: '--name=app/*', query: { kind: 'glob', text: 'app/*' }, keys: ['app/db', 'app/web-1'] },
  { flag: '--value=db1.', query: { kind: 'contains', text: 'db1.', values: true }, keys: ['app/db'] },
])('both routes find the same keys for $flag', async ({ flag, query, keys }) => {
  await cli.put({ 'app/db': 'host=db1.prod', 'app/web-1': '', 'web-2': '', 'app/web-3/port': '' });
  const lines = (await post('search', { ...query, ranges: [{ start: '' }] })).trim().split('\n');
  expect({
    command: (await command(`find ${flag}`)).trim().split('\n'),
    console: lines.flatMap((line) => JSON.parse(line).found ?? []).map(({ key }) => key),
  }).toEqual({ command: keys, console: keys });
});

/** Starts a scripted single member as the cluster of both routes. */
async function startScriptedMember(): Promise<ScriptedMember> {
  const server = await ScriptedMember.start();
  atTestEnd(() => server.close());
  endpoint = server.endpoint;
  const header = { clusterId: 1n, memberId: 1n };
  return server
    .on(Maintenance.status, () => ({ header, leader: 1n }))
    .on(Cluster.memberList, () => ({ header, members: [{ ID: 1n, name: 'm1', clientURLs: [server.url] }] }));
}

byBothRoutes(
  'gives root its role when it enables authentication',
  { command: () => command('auth enable'), console: () => post('administer', { what: 'switch', on: true }) },
  async (route) => {
    const server = await startScriptedMember();
    server.on(Auth.roleAdd, () => ({})).on(Auth.userGrantRole, () => ({}));
    server.on(Auth.authEnable, () => {
      if (!server.requests.includes('UserGrantRole')) throw new RpcError(errors.rootRoleNotExist);
      return {};
    });
    await route();
    expect(server.requests.slice(-3)).toEqual(['RoleAdd', 'UserGrantRole', 'AuthEnable']);
  },
);

it.each([
  ['save a valid snapshot', 0, true],
  ['refuse a snapshot whose checksum is wrong', 1, false],
])('both routes %s', async (_, fill, isSaved) => {
  const checksum = createHash('sha256').update(Buffer.alloc(1024)).digest();
  const chunks = [512, 0].map((remainingBytes) => ({ blob: Buffer.alloc(512, fill), remainingBytes }));
  (await startScriptedMember()).onStream(Maintenance.snapshot, () => ({ messages: [...chunks, { blob: checksum }] }));
  const temp = scratch();
  atTestEnd(() => temp.remove());
  const file = join(temp.dir, 'saved.db');
  await command(`snapshot save ${file}`);
  const { path } = JSON.parse(await post('ticket', { what: 'snapshot', member: '1' }));
  const { status, headers } = await request(web.served, path);
  expect({ command: existsSync(file), console: status === 200 }).toEqual({ command: isSaved, console: isSaved });
  expect(headers['content-length']).toBe('1056');
});

it.each([
  ['warn of a peer URL that cannot be dialled', 'http://127.0.0.1:238000', 'checkOperation', 'cannot be dialled'],
  ['refuse an invalid peer URL', 'http://127.0.0.1:2380/', 'operate', 'must not contain a path'],
])('both routes %s', async (_, url, method, text) => {
  await startScriptedMember();
  expect(await command(`member add new --learner --peer-urls=${url}`)).toContain(text);
  expect(await post(method, { what: 'add-member', peerUrls: [url], learner: true })).toContain(text);
});

const down = `http://${unreachableEndpoint}`;

/** One character per member: `+` is a running voter, `-` a stopped one; `L` a running learner, `l` a stopped one. */
async function startCluster(shape: string): Promise<() => boolean> {
  const servers = await Promise.all(
    [...shape].map(async (c) => ('+L'.includes(c) ? ScriptedMember.start() : undefined)),
  );
  const members = servers.map((server, i) => ({
    ID: BigInt(i + 1),
    name: `m${i + 1}`,
    peerURLs: [server?.url ?? down],
    clientURLs: [server?.url ?? down],
    isLearner: /l/i.test(shape[i]!),
  }));
  let isChanged = false;
  for (const [i, server] of servers.entries()) {
    const header = { clusterId: 1n, memberId: BigInt(i + 1) };
    const change = (): object => {
      isChanged = true;
      return { header, members };
    };
    server
      ?.on(Maintenance.status, () => ({ header, leader: 1n }))
      .on(Cluster.memberList, () => ({ header, members }))
      .on(Cluster.memberAdd, change)
      .on(Cluster.memberPromote, change)
      .on(Cluster.memberRemove, change);
    atTestEnd(() => server?.close());
  }
  endpoint = servers[0]!.endpoint;
  return () => isChanged;
}

describe.each<{
  line: string;
  operation: AdminOperation;
  unsafe: string;
  safe: string;
  text: string;
  mayForce: boolean;
}>([
  {
    line: `member add new --peer-urls=${down}`,
    operation: { what: 'add-member', peerUrls: [down], learner: false },
    unsafe: '+',
    safe: '+++',
    text: 'nothing can be written until',
    mayForce: true,
  },
  {
    line: 'member promote 2',
    operation: { what: 'promote-member', member: '2' },
    unsafe: '+l',
    safe: '+L',
    text: 'm2 is not running',
    mayForce: false,
  },
  {
    line: 'member remove 2',
    operation: { what: 'remove-member', member: '2' },
    unsafe: '++-',
    safe: '+-+',
    text: 'nothing can be written afterwards',
    mayForce: true,
  },
])('$operation.what', ({ line, operation, unsafe, safe, text, mayForce }) => {
  const routes = Object.entries<Route>({
    command: () => command(line, { terminal: true, stdin: 'n\n' }),
    console: () => post('operate', operation),
  });

  it.each(routes)('is stopped by the %s if it would stop writes', async (_, route) => {
    const isChanged = await startCluster(unsafe);
    expect(await route()).toContain(text);
    expect(isChanged()).toBe(false);
  });

  it.each(routes)('is carried out by the %s if it is safe', async (_, route) => {
    const isChanged = await startCluster(safe);
    await route();
    expect(isChanged()).toBe(true);
  });

  it('can be forced in the console only if the command can', async () => {
    const isChanged = await startCluster(unsafe);
    await post('operate', { ...operation, force: true });
    expect(isChanged()).toBe(mayForce);
  });
});
