// Runs each hazard by every route, so that the commands and the console cannot differ in their safety checks.
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { Cluster, Maintenance } from '../../../src/api/gen/methods.ts';
import { NetworkClusterAccess } from '../../../src/console/network-access.ts';
import { checkPermissionText } from '../../../src/console/permission-text.ts';
import type { AdminOperation, KeyBatchOperation } from '../../../src/console/protocol.ts';
import { CliFixture, type CliOptions } from '../../support/command-line.ts';
import { atTestEnd } from '../../support/teardown.ts';
import { unreachableEndpoint } from '../../support/unreachable-endpoint.ts';
import { until } from '../../support/wait.mjs';
import { ScriptedMember } from '../commands/scripted-member.ts';
import { type ConsoleTestClient, openConsole } from '../console/console-client.ts';
import { connectHttp2 } from '../../../src/wire/http2-channel.ts';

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
  const { revision, notes, warnings } = JSON.parse(await post('plan', batch));
  await post('carryOut', { batch, revision });
  return JSON.stringify([notes, warnings]);
}
const transfer = (what: 'copy' | 'move', from: string, to: string): Promise<string> =>
  runBatch({ what, from, to, one: false, overwrite: true });
const importInConsole = (content: string, prefix: string): Promise<string> =>
  runBatch({ what: 'import', name: 'keys.json', content, prefix, overwrite: true });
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
    copy: () => command('copy a/ b/'),
    rename: () => command('rename a/ b/'),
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
    expect(await route()).toMatch(/may belong to an election|"maybeLock":1/);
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

  it('gets a warning before its lease is revoked', async () => {
    await hold('');
    expect(await command(`lease revoke ${lease.toString(16)} --dry-run`)).toContain('does not stop the holder');
    expect(await post('checkOperation', { what: 'revoke-lease', lease: lease.toString(16) })).toContain(
      'does not stop the holder',
    );
  });
});

it.each<[string, string, Route]>([
  ['copy', 'also matches', () => command('copy web new')],
  ["the console's Copy", 'also matches', () => transfer('copy', 'web', 'new')],
  ['rollback', 'also matches', () => command('rollback web --to=1')],
  ["the console's Restore", 'also matches', () => runBatch({ what: 'rollback', prefix: 'web', to: 1 })],
  ['rename', 'newport', () => command('rename web/ new')],
  ["the console's Rename", 'newport', () => transfer('move', 'web/', 'new')],
  ['import', 'newport', () => command('import --to=new', { stdin: 'port: 1' })],
  ["the console's Import", 'newport', () => importInConsole('{"port":"1"}', 'new')],
])('%s warns of a missing slash: %s', async (_, warning, route) => {
  await cli.put({ 'web/port': '1', 'web-admin/port': '2' });
  expect(await route()).toContain(warning);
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
