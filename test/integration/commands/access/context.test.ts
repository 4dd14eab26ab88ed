// Tests named contexts: how they are stored and selected, and the confirmations that a protected cluster requires.
import {
  chmodSync,
  lstatSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { beforeAll, beforeEach, describe, expect, it, onTestFinished } from 'vitest';
import { Cluster, KV } from '../../../../src/api/gen/methods.ts';
import { runCli, CliFixture, type CliOptions, type CliResult } from '../../../support/command-line.ts';
import {
  updateContextsFile,
  type CliContextsConfig,
  readContexts,
} from '../../../../src/commands/cli/connection/contexts.ts';
import { scratch } from '../../../support/scratch.ts';
import { ScriptedMember } from '../scripted-member.ts';
import { exitsWith, parseFailure, jsonErrors } from '../../../support/error-reason.ts';

const home = scratch().dir;
const folder = join(home, 'tsetcd');
const file = join(folder, 'contexts.json');
let cli: CliFixture;
beforeAll(async () => {
  cli = await CliFixture.open();
});
beforeEach(() => {
  rmSync(folder, { recursive: true, force: true });
});

const line = (words: readonly string[], options: CliOptions = {}): Promise<CliResult> =>
  runCli(words, { ...options, env: { XDG_CONFIG_HOME: home, XDG_CACHE_HOME: home, ...options.env } });
const context = async (...words: string[]): Promise<string> => {
  const { code, stdout, stderr } = await line(['context', ...words]);
  return code === 0 ? stdout : `${code}: ${stderr.replace(/^Error: /, '')}`;
};
const place = (): string => `--endpoints=${cli.member.endpoints.join(',')}`;

it('updateContextsFile keeps all contexts that are added concurrently', async () => {
  const env = { XDG_CONFIG_HOME: home };
  const names = Array.from({ length: 12 }, (_, i) => `c${i}`);
  const add = (name: string): Promise<CliContextsConfig> =>
    updateContextsFile(env, (before) => ({
      ...before,
      all: new Map(before.all).set(name, { name, protected: false, flags: new Map() }),
    }));
  await Promise.all(names.map(add));
  expect([...readContexts(env).all.keys()].sort()).toEqual([...names].sort());
  expect(readdirSync(folder)).toEqual(['contexts.json']);
});

it('`context add` writes through a symlinked contexts file and keeps the link', async () => {
  const kept = join(home, 'kept.json');
  mkdirSync(folder);
  symlinkSync(kept, file);
  for (const name of ['one', 'two']) await context('add', name, '--endpoints=a:1');
  expect(lstatSync(file).isSymbolicLink()).toBe(true);
  expect(readFileSync(kept, 'utf8')).toContain('"two"');
  rmSync(kept);
});

it('the first context added becomes current, and a later one only when selected', async () => {
  expect(await line(['context', 'add', 'one', '--endpoints=a:1,b:2', '--command-timeout=7s'])).toMatchObject({
    code: 0,
    stderr: 'context one is in use\n',
  });
  expect(
    await line(['context', 'add', 'two', '--endpoints=c:3', '--user=ops', '--cacert=x.pem', '--protected']),
  ).toMatchObject({
    code: 0,
    stderr: '',
  });
  expect(await context('list')).toBe('* one\ta:1,b:2\n  two\tc:3\tprotected\n');
  expect(await context('show')).toBe('--endpoints=a:1,b:2\n--command-timeout=7s\n');
  expect(await context('show', 'two')).toBe(
    `--endpoints=c:3\n--cacert=${join(process.cwd(), 'x.pem')}\n--user=ops\n--protected\n`,
  );
  await context('use', 'two');
  expect(await context('list')).toContain('* two');
  await context('remove', 'one');
  expect(await context('list')).toBe('* two\tc:3\tprotected\n');
  await context('use');
  expect(await context('show')).toBe('1: no context is in use\n');
  await context('use', 'two');
  await context('remove', 'two');
  expect(await context('show')).toBe('1: no context is in use\n');
  expect(readdirSync(folder)).toEqual(['contexts.json']);
  expect(statSync(file).mode & 0o777).toBe(0o600);
});

it.each([
  [['add', 'x'], exitsWith(128, 'missingEndpoints', '--endpoints')],
  [['add', 'x/y', '--endpoints=a:1'], exitsWith(128, 'invalidContextName')],
  [['add', 'x'.repeat(65), '--endpoints=a:1'], exitsWith(128, 'invalidContextName')],
  [['add', 'x', '--endpoints=a:1', '--user=a:b'], exitsWith(128, 'passwordInContext')],
  [['add', 'x', '--endpoints=a:1', '--user=a', '--password=b'], exitsWith(128, 'passwordInContext')],
  [['add', '--endpoints=a:1'], exitsWith(128, 'oneArgumentRequired', 'context add')],
  [['add', 'x', 'y', '--endpoints=a:1'], exitsWith(128, 'oneArgumentRequired', 'context add')],
  [['use', 'none'], exitsWith(128, 'unknownContext', '"none"')],
  [['show', 'none'], exitsWith(128, 'unknownContext', '"none"')],
  [['remove', 'none'], exitsWith(128, 'unknownContext', '"none"')],
  [['list', 'x'], exitsWith(128, 'unexpectedArguments', 'context list')],
])('`context` rejects the arguments %j and writes no file', async (words, failure) => {
  expect(parseFailure(await line([jsonErrors, 'context', ...words]))).toEqual(failure);
  expect(readdirSync(home)).toEqual([]);
});

describe('the contexts file', () => {
  const write = (text: string, mode = 0o600): void => {
    mkdirSync(folder, { recursive: true });
    writeFileSync(file, text);
    chmodSync(file, mode);
  };

  it.each([
    ['{"contexts":{"a":{"endpoints":"x"}}}', 0o620, 'writableByOthers', 'chmod 600'],
    ['{"contexts":{"a":{"endpoints":"x"}}}', 0o602, 'writableByOthers', 'chmod 600'],
    ['{"contexts":[]}', 0o600, 'invalidContextsFile', ''],
    ['[]', 0o600, 'invalidContextsFile', ''],
    ['{"contexts":{"a":1}}', 0o600, 'contextNotObject', '"a"'],
    ['{"contexts":{"a":{"protected":"yes"}}}', 0o600, 'settingNotBoolean', '"protected"'],
    ['{"contexts":{"a":{"endpoint":"x"}}}', 0o600, 'unknownSetting', '"endpoint"'],
    ['{"contexts":{"a":{"endpoints":1}}}', 0o600, 'settingNotString', '"endpoints"'],
    ['{"current-context":"a","contexts":{"a":{}}}', 0o600, 'unknownSetting', '"current-context"'],
    ['{"current":1,"contexts":{"1":{}}}', 0o600, 'settingNotString', '"current"'],
    ['{', 0o600, 'invalidJson', 'JSON'],
    ['{\n"contexts": {\n// mine\n}}', 0o600, 'invalidJson', 'line 3'],
    [`${' '.repeat(1024 * 1024 + 1)}`, 0o600, 'invalidContextsFile', ''],
  ])('is rejected with content %.40s and mode %o', async (text, mode, reason, value) => {
    write(text, mode);
    expect(parseFailure(await line([jsonErrors, 'context', 'list']))).toEqual(exitsWith(6, reason, file, value));
  });

  it('may have a byte order mark and an empty `current`', async () => {
    write('\ufeff{"current":"","contexts":{"a":{"discovery-srv":"example.org"}}}');
    expect(await context('list')).toBe('  a\texample.org\n');
  });

  it('may be UTF-16', async () => {
    write('');
    writeFileSync(file, Buffer.from('\ufeff{"contexts":{"a":{"endpoints":"x:1"}}}', 'utf16le'));
    expect(await context('list')).toBe('  a\tx:1\n');
  });

  it('is stored under HOME when XDG_CONFIG_HOME is a relative path', async () => {
    const env = { HOME: join(home, 'tsetcd'), XDG_CONFIG_HOME: 'relative' };
    expect(await runCli(['context', 'add', 'x', '--endpoints=a:1'], { env })).toMatchObject({ code: 0 });
    expect(JSON.parse(readFileSync(join(home, 'tsetcd/.config/tsetcd/contexts.json'), 'utf8'))).toEqual({
      current: 'x',
      contexts: { x: { endpoints: 'a:1' } },
    });
    expect(await runCli(['context', 'add', 'x', '--endpoints=a:1'], { env: {} })).toMatchObject({ code: 6 });
    expect(await runCli(['context', 'list'], { env: {} })).toMatchObject({ code: 0, stdout: '' });
  });
});

describe('commands run with a context', () => {
  beforeEach(async () => {
    await context('add', 'here', place(), '--namespace=ns/');
  });

  it('use the settings of the current context, --context or TSETCD_CONTEXT', async () => {
    expect(await line(['put', 'k', 'v'])).toMatchObject({ code: 0, stdout: 'OK\n' });
    expect(await cli.pairs('ns/')).toEqual({ 'ns/k': 'v' });
    await context('add', 'plain', place());
    expect((await line(['get', 'ns/k', '--context=plain'])).stdout).toBe('ns/k\nv\n');
    expect((await line(['get', 'ns/k'], { env: { TSETCD_CONTEXT: 'plain' } })).stdout).toBe('ns/k\nv\n');
    expect(await line(['get', 'k', '--context=none'])).toMatchObject({ code: 128 });
  });

  it('let flags override saved settings, with a notice for --context or on a terminal', async () => {
    const result = await line(['get', 'ns/k', '--namespace=*', '--context=here']);
    expect(result.stderr).toBe('context here: flags or environment variables override its saved --namespace\n');
    expect((await line(['get', 'k', '--namespace=*'])).stderr).toBe('');
    expect((await line(['get', 'k', '--namespace=*'], { terminal: true })).stderr).toContain(
      'override its saved --namespace',
    );
  });

  it('reject --context when invoked as etcdctl', async () => {
    const { stderr } = await runCli(['get', 'k', '--context=here'], {
      program: 'etcdctl',
      env: { XDG_CONFIG_HOME: home },
    });
    expect(stderr).toContain('unknown flag: --context');
  });
});

describe('a protected cluster', () => {
  beforeEach(async () => {
    await context('add', 'prod', place(), '--protected');
    await cli.put({ 'p/a': '1', 'p/b': '2' });
  });

  it('is recognized at an address that its context does not list', async () => {
    const other = (cli.member.endpoints[0] ?? '').replace('127.0.0.1', 'localhost');
    const { code, stderr } = await line(['del', 'p/', '--prefix', `--endpoints=${other}`]);
    expect([code, stderr]).toEqual([1, expect.stringContaining('cluster prod is protected')]);
    await context('add', 'prod', '--endpoints=127.0.0.1:1', '--protected');
    expect(await line(['del', 'p/', '--prefix', `--endpoints=${other}`])).toMatchObject({ code: 0, stdout: '2\n' });
  });

  it('is not mistaken for a cluster in a container, which advertises the same loopback address', async () => {
    const other = await ScriptedMember.start();
    onTestFinished(() => other.close());
    other.on(Cluster.memberList, () => ({ members: [{ ID: 1n, clientURLs: [...cli.member.endpoints] }] }));
    other.on(KV.deleteRange, () => ({ deleted: 7 }));
    expect(await line(['del', 'p/', '--prefix', `--endpoints=${other.url}`])).toMatchObject({ code: 0, stdout: '7\n' });
  });

  it('is not modified when MemberList times out at an unlisted address', async () => {
    const other = await ScriptedMember.start();
    onTestFinished(() => other.close());
    other.hold(Cluster.memberList).on(KV.deleteRange, () => ({ deleted: 7 }));
    const { code } = await line(['del', 'p/', '--prefix', `--endpoints=${other.url}`, '--command-timeout=300ms']);
    expect([code, other.requests]).toEqual([1, ['MemberList']]);
  });

  it('asks before a transaction deletes a range, but not a single key', async () => {
    const stdin = '\ndel p/ --prefix\n\n\n';
    expect(parseFailure(await line([jsonErrors, 'txn'], { stdin }))).toEqual(
      exitsWith(1, 'confirmationRequired', 'prod'),
    );
    expect((await line(['txn', '--dry-run'], { stdin })).stdout).toContain(
      'would run a transaction that may delete these ranges of keys\n  [p/, p0)\n',
    );
    expect(await line(['txn'], { stdin: '\ndel p/a\n\n\n' })).toMatchObject({ code: 0, stdout: 'SUCCESS\n\n1\n' });
    expect(await line(['txn', '--yes'], { stdin })).toMatchObject({ code: 0, stdout: 'SUCCESS\n\n1\n' });
  });

  it('requires --yes or interactive confirmation to delete a prefix, but not a single key', async () => {
    const refused = exitsWith(1, 'confirmationRequired', 'prod', '--yes');
    expect(parseFailure(await line([jsonErrors, 'del', 'p/', '--prefix']))).toEqual(refused);
    // The protection also applies when the cluster's endpoint is given explicitly, in any spelling.
    const [endpoint = ''] = cli.member.endpoints;
    for (const given of [
      endpoint,
      endpoint.replace('http://', ''),
      `${endpoint.replace('http', 'HTTP').toLowerCase()}/`,
    ])
      expect(parseFailure(await line([jsonErrors, 'del', 'p/', '--prefix', `--endpoints=${given}`])), given).toEqual(
        refused,
      );
    const asked = await line(['del', 'p/', '--prefix'], { terminal: true, stdin: 'no\n' });
    expect(asked.stderr).toBe('This will delete 2 keys:\n  p/a\n  p/b\nContinue on prod? [y/N] ');
    expect(await cli.pairs('p/')).toEqual({ 'p/a': '1', 'p/b': '2' });
    expect(await line(['del', 'p/a'])).toMatchObject({ code: 0, stdout: '1\n' });
    expect(await line(['del', 'p/', '--prefix'], { terminal: true, stdin: 'Yes\n' })).toMatchObject({
      code: 0,
      stdout: '1\n',
    });
    expect(await line(['del', 'p/', '--prefix', '--yes'])).toMatchObject({ code: 0, stdout: '0\n' });
    expect(await line(['del', 'p/', '--prefix', '--dry-run'])).toMatchObject({
      code: 0,
      stdout: 'would delete 0 keys\n',
    });
  });
});
