// Tests that every command applies --namespace, refuses it, or warns that it does not apply.
import { existsSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeAll, beforeEach, expect, it } from 'vitest';
import type { CommandSpec } from '../../../../src/commands/cli/spec.ts';
import { describeIgnoredNamespace } from '../../../../src/commands/cli/warnings/namespace-warning.ts';
import { clientRootCommand } from '../../../../src/commands/client-commands.ts';
import { CliFixture } from '../../../support/command-line.ts';
import { scratch } from '../../../support/member.ts';
import { findCommand } from '../../../../src/commands/cli/find-command.ts';

const listCommands = ({ commands = [] }: CommandSpec): string[] =>
  commands.flatMap((child) =>
    child.commands === undefined ? child.name : listCommands(child).map((name) => `${child.name} ${name}`),
  );

const findPath = (command: string) =>
  findCommand(clientRootCommand, command.split(' '), { program: '', globals: [] }).path;

/** For each command that applies the namespace: its arguments, and a text that it then prints. */
const applying: Record<string, [args: string, output?: string]> = {
  apply: ['-f app.yaml'],
  'backup show': ['app/ --from backups', 'inside'],
  'context add': ['team --endpoints $ENDPOINT'],
  'context show': ['team', 'shop/'],
  copy: ['app/ copy/'],
  del: ['app/key', '1'],
  diff: ['app/ none/', 'inside'],
  du: ['', 'app/'],
  edit: ['app/key'],
  elect: ['vote me', 'me'],
  exec: ['app/ -- env', 'KEY=inside'],
  export: ['app/', 'app/key'],
  find: ['app/', 'app/key'],
  get: ['app/key', 'inside'],
  history: ['app/key', 'inside'],
  import: ['app.yaml'],
  'lease timetolive': ['$LEASE --keys', '[leased]'],
  lock: ['job true'],
  locks: ['-w json', 'locks'],
  put: ['k v'],
  register: ['web host:80 -- true'],
  rename: ['app/ moved/'],
  render: ['app/ --template-file app.yaml --to rendered'],
  rollback: ['app/ --to 1'],
  shell: ['', 'inside'],
  tree: ['', 'key'],
  txn: ['', 'inside'],
  undelete: ['deleted'],
  wait: ['app/key'],
  watch: ['app/key --rev 1', 'inside'],
};
/**
 * These commands also apply the namespace, but are skipped: two are one-minute load tests, and the proxy has its own
 * tests.
 */
const notRun = ['check datascale', 'check perf', 'grpc-proxy start'];
const refusing = ['make-mirror', 'role grant-permission', 'ui'];
const untilStopped = ['elect', 'watch'];

const { dir } = scratch();
let cli: CliFixture;
let lease: string;
const start = (line: string, env = {}) =>
  cli.start(line.replace('$LEASE', lease).replace('$ENDPOINT', cli.member.endpoints[0]!).trim().split(' '), {
    cwd: dir,
    stdin: '\nget app/key\n\n\n',
    env: { PATH: process.env['PATH'], XDG_CONFIG_HOME: dir, VISUAL: 'true', ...env },
  });
const asRoot = (line: string, env = {}) => start(`--user=root:pw ${line}`, env);

beforeAll(async () => {
  cli = await CliFixture.open({ 'bcrypt-cost': 4 });
  lease = (await cli.member.client.grantLease(3600)).ID.toString(16);
  writeFileSync(join(dir, 'app.yaml'), 'port: 80\n');
  writeFileSync(join(dir, 'password'), 'pw');
  for (const line of [
    'put shop/app/key inside',
    'put shop/leased 1 --lease $LEASE',
    'put shop/deleted 1',
    'del shop/deleted',
    'backup run --to backups',
    'user add root:pw',
    'user add shop:pw',
    'user grant-role root root',
    'role add shop',
    'role add spare',
    'role grant-permission shop readwrite shop/ --prefix',
    'user grant-role shop shop',
    'auth enable',
  ])
    expect(await start(line).done).toMatchObject({ code: 0 });
});
beforeEach(async () => void (await asRoot('put shop/app/key inside').done));

it('all commands outside the table warn', () => {
  const use = { args: [], namespace: 'shop/', isExplicit: true, hasFlag: () => false };
  const silent = listCommands(clientRootCommand).filter(
    (command) => describeIgnoredNamespace(findPath(command), use) === undefined,
  );
  expect(silent.sort()).toEqual([...Object.keys(applying), ...notRun, ...refusing].sort());
});

it.each(Object.entries(applying))(
  '%s works for a user who has only the namespace',
  async (command, [args, output = '']) => {
    const running = start(
      `--user=shop --password-file=password --namespace=shop/ ${command} ${args}`,
      command === 'context add' ? { ETCDCTL_ENDPOINTS: undefined } : {},
    );
    if (untilStopped.includes(command)) await running.waitForOutput(output);
    else expect((await running.done).code, running.stderr).toBe(command === 'diff' ? 1 : 0);
    expect(running.stdout).toContain(output);
    expect(running.stderr).not.toMatch(/does not apply|denied/);
  },
);

it.each([
  ['diff app/ --other-endpoints $ENDPOINT', '`diff app/ shop/app/`'],
  ['lease list', 'whole cluster'],
])('`%s` also warns of an inherited namespace', async (line, advice) => {
  const running = asRoot(line, { ETCDCTL_NAMESPACE: 'shop/' });
  await running.done;
  expect(running.stderr.match(/^Warning: --namespace.*/gm)).toEqual([expect.stringContaining(advice)]);
});

it.each(['snapshot save all.db', 'backup run --to backups', 'compaction 1'])(
  '`%s` refuses an inherited namespace',
  async (line) => {
    const { code, stderr } = await asRoot(line, { ETCDCTL_NAMESPACE: 'shop/' }).done;
    expect({ code, stderr }).toEqual({ code: 128, stderr: expect.stringContaining("set ETCDCTL_NAMESPACE='*'") });
  },
);

it.each(['snapshot save refused.db', 'backup run --to refused', 'compaction 1'])(
  '`%s` refuses the flag, and runs as it advises',
  async (line) => {
    expect(await asRoot(`${line} --namespace=shop/`).done).toMatchObject({
      code: 128,
      stderr: expect.stringContaining("--namespace='*'"),
    });
    expect(existsSync(join(dir, line.split(' ').at(-1)!))).toBe(false);
    expect(await asRoot(`${line} --namespace=*`).done).toMatchObject({ code: 0 });
  },
);

it.each([
  ['role grant-permission spare read  --prefix', '`role grant-permission spare read shop/ --prefix`'],
  ['role grant-permission spare read a b', '`role grant-permission spare read shop/a shop/b`'],
  ['role grant-permission spare read shop/a z', '`role grant-permission spare read shop/a shop/z`'],
  ['role grant-permission spare read shop/a --from-key', '`role grant-permission spare read shop/ --prefix`'],
  ['role grant-permission spare read shop --prefix', '`role grant-permission spare read shop/shop --prefix`'],
  ['make-mirror $ENDPOINT --prefix app/', 'unset ETCDCTL_NAMESPACE, and give --prefix shop/app/'],
  ['make-mirror $ENDPOINT --sync --dest-prefix copy/', 'give --prefix shop/'],
  ['make-mirror $ENDPOINT --promote', 'unset ETCDCTL_NAMESPACE'],
  ['ui', 'unset ETCDCTL_NAMESPACE'],
])('`%s` is refused in a namespace', async (line, advice) => {
  const result = await asRoot(line, { ETCDCTL_NAMESPACE: 'shop/' }).done;
  expect(result).toMatchObject({ code: 128, stderr: expect.stringContaining(advice) });
  expect((await asRoot('role get spare').done).stdout).toBe('Role spare\nKV Read:\nKV Write:\n');
});

it.each(['read  --prefix', 'read a b', 'read shop/a --from-key'])(
  'the grant that is advised for `%s` is accepted',
  async (words) => {
    const env = { ETCDCTL_NAMESPACE: 'shop/' };
    const [, advised] = /`(.*)`/.exec((await asRoot(`role grant-permission spare ${words}`, env).done).stderr)!;
    expect(await asRoot(`${advised} --dry-run`, env).done).toMatchObject({ code: 0, stderr: '' });
  },
);

it.each(['shop', 'shop/'])(
  'the prefix that `make-mirror --sync` advises for the namespace %s is accepted',
  async (name) => {
    const line = 'make-mirror $ENDPOINT --sync --dry-run';
    const [, advised] = /give (--prefix .*)/.exec((await asRoot(line, { ETCDCTL_NAMESPACE: name }).done).stderr)!;
    expect(await asRoot(`${line} ${advised!.replaceAll("'", '')}`).done).toMatchObject({ code: 0 });
  },
);

it.each([
  'role grant-permission shop read shop/ --prefix --dry-run --namespace=shop/',
  'role grant-permission shop read shop/a shop/b --dry-run --namespace=shop/',
  'role grant-permission shop read other/ --prefix --dry-run --namespace=*',
  'make-mirror $ENDPOINT --dest-prefix copy/ --dry-run --namespace=shop/',
])('`%s` is accepted without a warning', async (line) => {
  expect(await asRoot(line).done).toMatchObject({ code: 0, stderr: '' });
});

it('a command without keys warns of the flag, but not of an inherited namespace', async () => {
  expect(await asRoot('member list --namespace=shop/').done).toMatchObject({
    code: 0,
    stderr: expect.stringContaining('does not apply'),
  });
  expect(await asRoot('member list', { ETCDCTL_NAMESPACE: 'shop/' }).done).toMatchObject({ code: 0, stderr: '' });
});

it('`find --name` may name a prefix in a namespace without a separator', async () => {
  expect(await asRoot('find --name /conf* --namespace=/myapp').done).toMatchObject({ code: 0 });
  expect(await asRoot('find --name *conf --namespace=/myapp').done).toMatchObject({ code: 128 });
});
