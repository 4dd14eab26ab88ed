// Checks the rules for prefixes and empty values against the whole command table, so that a new command cannot miss them.
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { tsetcdOnlyGlobalFlags } from '../../../../../src/commands/cli/flags/globals.ts';
import type { CommandSpec } from '../../../../../src/commands/cli/spec.ts';
import { loadRootCommand } from '../../../../../src/commands/command-table.ts';
import { etcdutlRootCommand } from '../../../../../src/commands/util-commands.ts';
import { CliFixture } from '../../../../support/command-line.ts';
import { exitsWith } from '../../../../support/error-reason.ts';
import { scratch } from '../../../../support/scratch.ts';

interface Command {
  readonly name: string;
  readonly spec: CommandSpec;
  /** Whether etcd's tools lack it. */
  readonly isOwn: boolean;
}

function listCommands(spec: CommandSpec, name: string, isOwn: boolean): Command[] {
  const below = (spec.commands ?? []).flatMap((one) =>
    listCommands(one, `${name} ${one.name}`.trim(), (isOwn || one.tsetcdOnly === true) && !one.isEtcdServerCommand),
  );
  return name === '' ? below : [{ name, spec, isOwn }, ...below];
}
const commands = [
  ...listCommands(await loadRootCommand(), '', false),
  ...listCommands(etcdutlRootCommand, 'util', false),
];

let cli: CliFixture;
const { dir } = scratch();
const split = (line: string, prefix = ''): string[] => line.split(' ').map((word) => word.replace('%', prefix));
const run = (line: string, prefix?: string, options = {}) => cli.run(split(line, prefix), { cwd: dir, ...options });
const fail = (line: string, prefix?: string) => cli.failure(split(line, prefix), { cwd: dir });
const readRevision = async (): Promise<number> => (await cli.member.client.get('a')).header.revision;
const keys = { 'app/host': 'own', 'app-dev/host': 'neighbour', 'app-dev/port': 'neighbour' };
const warning = 'Warning: the prefix also matches "app-dev/host"; to exclude such keys, use "app/"';
const listWarnings = async (line: string, prefix: string): Promise<string[]> =>
  (await run(line, prefix)).stderr.match(/^(Warning|Error).*/gm) ?? [];

beforeAll(async () => {
  cli = await CliFixture.open();
  await cli.put(keys);
  writeFileSync(join(dir, 'app.yaml'), 'app/host: db\n');
  writeFileSync(join(dir, 'other.yaml'), 'web/host: db\n');
  writeFileSync(join(dir, 'all.tmpl'), '{{range .kvs}}{{.key}} {{end}}');
  await run('backup run --to backups');
});
beforeEach(async () => {
  await cli.member.client.delete('', { prefix: true });
  await cli.put(keys);
});

/** A line for each place that takes a prefix, with % in that place. `selects` if its output names the selected keys. */
const closed: Record<string, readonly { line: string; selects?: true }[]> = {
  'diff --except': [{ line: 'diff -f other.yaml --prune * --except %' }],
  'diff --prune': [{ line: 'diff -f app.yaml --prune %', selects: true }],
  'rollback --except': [{ line: 'rollback * --except % --to=1 --dry-run' }],
  'apply --prune': [{ line: 'apply -f app.yaml --prune % --dry-run', selects: true }],
  'apply --to': [{ line: 'apply -f app.yaml --to %' }],
  copy: [{ line: 'copy % web/' }, { line: 'copy web/ %' }],
  'diff --to': [{ line: 'diff -f app.yaml --to %' }],
  export: [{ line: 'export %', selects: true }],
  'import --to': [{ line: 'import app.yaml --to %' }],
  'make-mirror --dest-prefix': [{ line: 'make-mirror --sync --prefix web/ --dest-prefix % --dry-run SELF' }],
  'make-mirror --prefix': [{ line: 'make-mirror --sync --prefix % --dest-prefix web/ --dry-run SELF' }],
  rename: [{ line: 'rename % web/ --dry-run', selects: true }, { line: 'rename web/ %' }],
  render: [{ line: 'render % --template-file all.tmpl', selects: true }],
  'wait --prefix': [{ line: 'wait % --prefix --for 0s' }],
  rollback: [{ line: 'rollback % --to=1 --dry-run', selects: true }],
};
/** These only show keys, and match plain bytes. */
const shown: Record<string, string> = {
  'backup show': 'backup show % --from backups',
  diff: 'diff % web/',
  du: 'du % --now',
  find: 'find %',
  'history --prefix': 'history % --prefix',
  locks: 'locks %',
  tree: 'tree %',
};
/** Tested below, or in the command's own file. */
const special = ['apply --except', 'exec', 'top --prefix', 'grpc-proxy start --namespace'];
const etcdFlags = /^((get|del|watch|check \w+|role [\w-]+) --prefix|grpc-proxy start --[\w-]+-prefix)$/;

it('knows every place in the command table that takes a prefix', () => {
  const places = commands.flatMap(({ name, spec }) => [
    ...(/prefix/i.test(spec.args ?? '') || (spec.args && /to another prefix/.test(spec.summary)) ? [name] : []),
    ...(spec.flags ?? []).filter((f) => f.value === 'PREFIX' || f.name === 'prefix').map((f) => `${name} --${f.name}`),
  ]);
  expect(places.filter((place) => !etcdFlags.test(place)).sort()).toEqual(
    [...Object.keys(closed), ...Object.keys(shown), ...special].sort(),
  );
});

describe.each(Object.values(closed).flat())('`$line`', ({ line: pattern, selects }) => {
  const line = (): string => pattern.replace('SELF', cli.member.endpoints[0]!);

  it('refuses an empty prefix and one without a separator, before any write', async () => {
    const revision = await readRevision();
    expect(await fail(line(), 'app')).toMatchObject(exitsWith(128, 'openPrefix'));
    expect(await run(line(), '')).toMatchObject({ code: 128, stdout: '' });
    expect(await readRevision()).toBe(revision);
  });

  it('runs with both spellings that the refusal names', async () => {
    const [, slash, star] = /write (\S+) for .* or '(\S+)' for/.exec((await run(line(), 'app')).stderr)!;
    for (const [spelling, hasNeighbour] of [
      [slash, false],
      [star, true],
    ] as const) {
      const { code, stdout, stderr } = await run(line(), spelling);
      expect(code, stderr).toBeLessThanOrEqual(pattern.startsWith('diff') ? 1 : 0);
      expect(stderr).not.toMatch(/Warning|Error/);
      if (selects) expect((stdout + stderr).includes('app-dev/host')).toBe(hasNeighbour);
    }
  });

  if (selects && !pattern.startsWith('rename'))
    it('selects all keys with the spelling that the refusal of an empty prefix names', async () => {
      expect((await run(line(), '')).stderr).toContain("'*'");
      const { code, stdout, stderr } = await run(line(), '*');
      expect({ code, output: stdout + stderr }).toEqual({
        code: pattern.startsWith('diff') ? 1 : 0,
        output: expect.stringContaining('app-dev/host'),
      });
    });
});

describe.each(Object.values(shown))('`%s`', (line) => {
  beforeEach(async () => {
    if (!line.startsWith('locks')) return;
    const { ID: id } = await cli.member.client.grantLease(60);
    await cli.member.client.put(`app-dev/${id.toString(16)}`, '', { lease: id });
  });

  it('refuses an empty prefix', async () => expect(await fail(line, '')).toMatchObject(exitsWith(128, 'emptyPrefix')));

  it('matches plain bytes, with or without a star', async () => {
    for (const prefix of ['app', 'app*', '*']) expect((await run(line, prefix)).stdout).toContain('-dev');
    expect((await run(line, 'app/')).stdout).not.toContain('-dev');
  });
});

it('`exec` reads a name without a separator as if it had a slash', async () => {
  const print = ['--', process.execPath, '-p', 'process.env.HOST + " " + process.env._DEV_HOST'];
  expect(await cli.ok(['exec', 'app', ...print])).toBe('own undefined\n');
  expect(await cli.ok(['exec', 'app*', ...print])).toBe('own neighbour\n');
  expect(await cli.failure(['exec', '', ...print])).toMatchObject(exitsWith(128, 'emptyPrefix'));
});

it('`get`, `del` and the mirror of etcdctl take a star literally', async () => {
  expect(await run('get app* --prefix')).toMatchObject({ code: 0, stdout: '' });
  expect(await run('del * --prefix')).toMatchObject({ code: 0, stdout: '0\n' });
  const mirror = cli.start(split(`make-mirror --prefix app/ --dest-prefix m* ${cli.member.endpoints[0]}`), {
    program: 'etcdctl',
  });
  await expect.poll(() => cli.pairs('m')).toEqual({ 'm*host': 'own' });
  mirror.disconnect();
  await mirror.done;
});

it.each([
  ['--prefix=*', 'leave the flag out', ''],
  ['--prefix=app*', 'write --prefix=app', '--prefix=app '],
  ['--dest-prefix=m*', 'write --dest-prefix=m', '--dest-prefix=m '],
])('a mirror without --sync refuses the star in %s', async (flag, advice, advised) => {
  const rest = `--dry-run ${cli.member.endpoints[0]}`;
  expect(await fail(`make-mirror ${flag} ${rest}`)).toEqual(exitsWith(128, 'conflictingFlags', advice));
  expect(await run(`make-mirror ${advised}${rest}`)).toMatchObject({ code: 0 });
});

it('--one takes a key literally, as the refusal advises', async () => {
  expect((await run('rename app/host app/name*')).stderr).toContain('add --one');
  expect(await run('rename app/host app/name* --one')).toMatchObject({ code: 0, stderr: '' });
  expect(await cli.pairs('app/')).toEqual({ 'app/name*': 'own' });
  expect(await run('rollback % --one --to=1', '')).toMatchObject({ code: 128 });
});

describe('every command with --one', () => {
  const lines: Record<string, string> = {
    apply: 'apply -f app.yaml --format=raw --to % --dry-run',
    copy: 'copy % web --dry-run',
    diff: 'diff % web',
    export: 'export %',
    rename: 'rename % web --dry-run',
    rollback: 'rollback % --to=1 --dry-run',
  };
  const names = commands.filter(({ spec }) => spec.flags?.some(({ name }) => name === 'one')).map(({ name }) => name);

  it.each(names)('`%s` selects no neighbour, and refuses an empty key', async (name) => {
    await cli.put({ app: 'own' });
    for (const key of ['app', 'app*']) {
      const { code, stdout, stderr } = await run(`${lines[name]} --one`, key);
      expect(code, stderr).toBeLessThanOrEqual(name === 'diff' ? 1 : 0);
      expect(stdout + stderr).not.toMatch(/host|Error/);
    }
    expect(await run(`${lines[name]} --one`, '')).toMatchObject({ code: 128, stdout: '' });
  });
});

it('a star in --namespace stands for plain bytes, or for no namespace', async () => {
  expect(await run('get app/host --namespace=* --print-value-only')).toMatchObject({ stdout: 'own\n', stderr: '' });
  expect(await run('export --namespace=app*')).toMatchObject({ stdout: expect.stringContaining('"-dev/'), stderr: '' });
  expect(await run('member list', '', { env: { ETCDCTL_NAMESPACE: '*' } })).toMatchObject({ code: 0, stderr: '' });
});

describe('a namespace without a separator', () => {
  const lines = [
    ...Object.values(shown).map((line) => line.replace('%', '*')),
    'apply -f app.yaml --prune * --max-deletes 9',
    'del % --prefix --range',
    'del % --from-key --range',
    'diff -f app.yaml',
    'exec * -- true',
    'export',
    'find',
    'get --prefix',
    'make-mirror --dest-prefix copy/ --dry-run SELF',
    'render * --template-file all.tmpl',
    'rollback * --to=1',
    'txn',
    'wait * --prefix --for 0s',
    'watch % --prefix --for 1ms',
  ];

  it.each(lines)('is refused by `%s`, which runs with both spellings that it advises', async (pattern) => {
    const line = (namespace: string): string[] =>
      split(`--namespace=${namespace} ${pattern.replace('SELF', cli.member.endpoints[0]!)}`);
    const options = { cwd: dir, stdin: '\ndel "" --prefix --range\n\n\n', env: { PATH: process.env['PATH'] } };
    const revision = await readRevision();
    expect(await cli.failure(line('app'), options)).toEqual(
      exitsWith(128, 'openPrefix', "--namespace='app*'", '--namespace=app/'),
    );
    expect(await readRevision()).toBe(revision);
    for (const namespace of ['app/', 'app*']) {
      const { code, stderr } = await cli.run(line(namespace), options);
      expect(code, stderr).toBeLessThanOrEqual(pattern.startsWith('diff') ? 1 : 0);
    }
  });

  it('is refused if it is inherited, with advice for the variable', async () => {
    expect(await run('export', '', { env: { ETCDCTL_NAMESPACE: 'app' } })).toMatchObject({
      code: 128,
      stderr: expect.stringContaining("ETCDCTL_NAMESPACE='app*'"),
    });
    expect(await run('shell --namespace=app', '', { stdin: 'export\n' })).toMatchObject({ code: 128, stdout: '' });
  });

  it.each(['get /host', 'get / --prefix', 'export /', 'find /'])('still serves `%s`', async (line) => {
    expect(await run(`${line} --namespace=app`)).toMatchObject({
      code: 0,
      stdout: expect.stringContaining('/host'),
      stderr: '',
    });
  });

  it.each([
    ['a flag', ' --namespace=app', {}, / --namespace='app\*'/],
    ['a variable', '', { ETCDCTL_NAMESPACE: 'app' }, /ETCDCTL_NAMESPACE='app\*' /],
  ])('from %s gets a star in an undo of all keys', async (_, flag, env, spelling) => {
    // A command line cannot hold this prefix, so its undo covers all keys.
    await cli.put(Object.fromEntries(Array.from({ length: 12 }, (_, i) => [`app\x01/${i}`, ''])));
    await cli.member.client.delete('app\x01/', { prefix: true });
    const { stdout, stderr } = await run(`history \x01/ --prefix${flag}`, '', { env, terminal: true });
    expect(/^.*rollback '\*'.*/m.exec(stdout + stderr)?.[0]).toMatch(spelling);
  });
});

describe.each([
  'del % --prefix',
  'del % --prefix --dry-run',
  'del % --prefix --max-deletes=9',
  'backup show % --from backups',
])('`%s`, which needs no separator,', (line) => {
  it('warns once of a neighbour', async () => expect(await listWarnings(line, 'app')).toEqual([warning]));
  it('is silent with the slash', async () => expect(await listWarnings(line, 'app/')).toEqual([]));
});

it('`del` finds a neighbour that sorts after the slash, and still deletes it', async () => {
  await cli.put({ 'web/a': '1', 'web2/a': '1' });
  expect(await run('del web --prefix')).toMatchObject({ stdout: '2\n', stderr: expect.stringContaining('"web2/a"') });
});

it('`del` does not take a byte of a binary name for a slash', async () => {
  await cli.member.client.put(Buffer.from('/jfs\xfdA/\x01I', 'latin1'), 'inode');
  expect(await run('del /jfs --prefix')).toMatchObject({ stdout: '1\n', stderr: '' });
});

it('`del` is silent as etcdctl', async () => {
  expect(await run('del app --prefix', '', { program: 'etcdctl' })).toMatchObject({ stdout: '3\n', stderr: '' });
});

describe('an empty value of a flag that etcd lacks', () => {
  const flags = commands
    .filter(({ spec }) => spec.run !== undefined && spec.rawArgs !== true)
    .flatMap(({ name, spec, isOwn }) =>
      [...(spec.flags ?? []), ...(name === 'get' ? tsetcdOnlyGlobalFlags : [])]
        .filter((flag) => flag.type.startsWith('string') && (isOwn || flag.tsetcdOnly === true))
        .map((flag) => ({ place: `${name} --${flag.name}`, spec, isAllowed: flag.empty === 'allowed' })),
    );

  it('is allowed only where it has a meaning', () => {
    const allowed = flags.filter(({ isAllowed }) => isAllowed).map(({ place }) => place);
    expect(allowed.sort()).toEqual([
      'del --if-value',
      'put --if-value',
      'register --as',
      'top --prefix',
      'wait --value',
    ]);
  });

  it('is refused everywhere else', async () => {
    expect(flags.length).toBeGreaterThan(200);
    for (const { place, spec } of flags.filter(({ isAllowed }) => !isAllowed)) {
      const words = place.split(' ');
      const flag = words.pop()!;
      const required = (spec.required ?? []).map((name) => `--${name}=1`);
      const args = Array.from({ length: spec.argCount ?? 0 }, () => spec.validArgs?.[0] ?? 'a');
      expect(await cli.run([...words, ...args, ...required, `${flag}=`], { cwd: dir }), place).toMatchObject({
        code: spec.errorStatus ?? 128,
        stderr: expect.stringContaining(`${flag} is empty: give it a value, or `),
      });
    }
  });
});
