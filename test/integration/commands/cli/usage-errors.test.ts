// Tests common command-line mistakes, and when they get a hint.
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeAll, describe, expect, it } from 'vitest';
import { diagnoseEndpointTypo } from '../../../../src/commands/cli/errors/explain-error.ts';
import { CliFixture } from '../../../support/command-line.ts';
import { exitsWith } from '../../../support/error-reason.ts';
import { scratch } from '../../../support/scratch.ts';
import { repoRoot } from '../../../support/member.ts';
import { adviseOnFlagError } from '../../../../src/commands/server/flag-mistake.ts';

let cli: CliFixture;
beforeAll(async () => {
  cli = await CliFixture.open();
  await cli.put({ 'app/port': '80', '/web/port': '443' });
});

it('get --prefix lists all keys, except as etcdctl; del --prefix deletes none', async () => {
  expect(await cli.ok(['get', '--prefix'])).toBe('/web/port\n443\napp/port\n80\n');
  expect((await cli.run(['get', '--prefix'], { program: 'etcdctl' })).code).toBe(128);
  expect((await cli.run(['del', '--prefix'])).code).toBe(128);
  expect(await cli.pairs('app/')).toEqual({ 'app/port': '80' });
});

describe('extra arguments', () => {
  it.each([
    [['put', 'words', 'a', 'b'], undefined],
    [['get', 'words', 'a', 'b'], undefined],
    [['txn'], '\nput words a b\n\n\n'],
    [['put', 'words', 'issue', '#42'], undefined],
    [['put', 'words', '#!/bin/sh', '#', 'note'], undefined],
    [['txn'], '\n\nget words a b\n\n'],
  ])('of %j are an error, except as etcdctl', async (words, stdin) => {
    await cli.put({ words: 'before' });
    expect(await cli.failure(words, { stdin })).toEqual(exitsWith(128, 'unexpectedArguments', 'in quotes'));
    expect(await cli.pairs('words')).toEqual({ words: 'before' });
    expect(await cli.run(words, { stdin, program: 'etcdctl' })).toMatchObject({ code: 0, stderr: '' });
  });

  it('of del are a range only with --range, or in a dry run', async () => {
    await cli.put({ 'r/1': '', 'r/2': '', 'r/3': '' });
    for (const flags of [[], ['--yes'], ['--max-deletes=9']])
      expect(await cli.failure(['del', 'r/', 'r0', ...flags])).toEqual(exitsWith(128, 'rangeFlagRequired', '--range'));
    expect(await cli.ok(['del', 'r/', 'r0', '--dry-run'])).toContain('3 keys');
    expect(await cli.ok(['del', 'r/', 'r/2', '--range'])).toBe('1\n');
    expect(await cli.ok(['txn'], { stdin: '\ndel r/ r0 --range\n\n\n' })).toBe('SUCCESS\n\n2\n');
  });

  it.each(['put s/a {"port": 80}\n', 'put s/a "unclosed\n', 'txn\n\nput s/a b c\n\n\n'])(
    'are an error in shell: %j',
    async (stdin) => {
      expect((await cli.run(['shell'], { stdin })).code).not.toBe(0);
      expect(await cli.pairs('s/')).toEqual({});
    },
  );
});

it('`shell` accepts comments and lines that start with tsetcd or etcdctl', async () => {
  const stdin = "# it's a file\ntsetcd put p 1 # that's one\netcdctl get p\n./bin/tsetcd get p\n";
  expect(await cli.ok(['shell'], { stdin })).toBe('OK\np\n1\np\n1\n');
});

it.each([
  ['get app/', 'get app/ --prefix'],
  ['del app/', 'del app/ --prefix'],
  ['get app/* --prefix', 'get app/ --prefix'],
  ['get web/ --prefix', '/web/'],
  ['get --prefix=app/', 'get PREFIX --prefix'],
  ['get -r app/', 'get PREFIX --prefix'],
  ['del --prefix', 'del PREFIX --prefix'],
  ['get a b --prefix', '*'],
  ['put n -1', '-- -1'],
  ['get a 127.0.0.1:2379 --prefix', '--endpoints=A,B'],
])('%s gets a hint at a terminal, and in a script only for an invalid flag', async (line, hint) => {
  const hints = async (options: object): Promise<string> =>
    (await cli.run(line.split(' '), options)).stderr.match(/^hint: .*/gm)?.join('\n') ?? '';
  expect(await hints({ terminal: true })).toContain(hint);
  const hasInvalidFlag = / (--prefix=|-r|-1)/.test(line);
  expect(await hints({})).toEqual(hasInvalidFlag ? expect.stringContaining(hint) : '');
  expect(await hints({ terminal: true, program: 'etcdctl' })).toBe('');
});

it('diagnoseEndpointTypo flags mistyped endpoints and accepts valid ones', () => {
  const wrong = ['db1', '2379', 'a:2379 b:2379', 'm1=http://a:2379', 'http://a:2380', 'tcp://a:2379', 'http:/a:2379'];
  const usual = ['a:2379', 'https://a:2379/', '[::1]:2379', 'unix://socket', 'httpd:2379'];
  expect([...wrong, ...usual].filter((endpoint) => diagnoseEndpointTypo(endpoint) !== undefined)).toEqual(wrong);
});

it('`watch -- COMMAND` prints a one-line error when the value is too large to pass', async () => {
  const revision = await cli.put({ large: 'x'.repeat(1_100_000) });
  const { code, stderr } = await cli.run(['watch', 'large', `--rev=${revision}`, '--', 'true']);
  expect({ code, lines: stderr.trimEnd().split('\n') }).toEqual({
    code: 1,
    lines: [expect.stringContaining('argument list too long')],
  });
});

it.each([
  ['get a --no-such-flag', 'unknown command or flag'],
  ['lease revoke 1234', '`lease revoke`'],
  ['lease timetolive zz', 'missing or malformed argument'],
])('the exit status of `%s` is the one in the manual', async (line, words) => {
  const { code } = await cli.run(line.split(' '));
  const rows = readFileSync(join(repoRoot, 'docs/reference/errors.md'), 'utf8').split('\n');
  expect(rows.find((row) => row.startsWith(`| ${code} |`))).toContain(words);
});

describe('files from Windows', () => {
  const { dir } = scratch();

  it('edit does not store a byte order mark that the editor adds', async () => {
    writeFileSync(join(dir, 'saved'), '\ufeffnew');
    await cli.put({ marked: 'old' });
    await cli.ok(['edit', 'marked'], { env: { PATH: process.env['PATH'], EDITOR: `cp '${join(dir, 'saved')}'` } });
    expect(await cli.pairs('marked')).toEqual({ marked: 'new' });
  });

  it('--proto-file may be UTF-16', async () => {
    writeFileSync(
      join(dir, 'a.proto'),
      Buffer.from('\ufeffsyntax = "proto3";\r\nmessage A { string name = 1; }\r\n', 'utf16le'),
    );
    await cli.put({ proto: '\n\x01x' });
    expect(await cli.ok(['get', 'proto', `--proto-file=${join(dir, 'a.proto')}`])).toContain('name: x');
  });
});

it.each([
  ['cluster-health', 'endpoint health'],
  ['mk a 1', '--if-rev=0'],
  ['update a 1', 'put KEY'],
  ['--ca-file ca get a', '--cacert'],
  ['get a --cert-file=c', 'use --cert'],
  ['--peers p member list', '--endpoints'],
  ['-u root get a', '--user'],
  ['watch a --timeout 2s', 'use --for'],
  ['get a --timeout 2s', '--command-timeout'],
  ['--no-sync get a', 'leave it out'],
  ['--enable-v2', 'v2 API'],
  ['--listen-client-urls url', 'tsetcd server --listen-client-urls'],
])('`%s` gets the hint %s, except as etcdctl', async (line, hint) => {
  expect(await cli.run(line.split(' '))).toMatchObject({ code: 1, stderr: expect.stringMatching(`hint: .*${hint}`) });
  expect((await cli.run(line.split(' '), { program: 'etcdctl' })).stderr).not.toContain('hint:');
});

it.each([
  ['enable-v2', 'v2 API'],
  ['ca-file', '--trusted-ca-file'],
  ['experimental-compaction-batch-limit', '--compaction-batch-limit'],
])('the former server flag --%s gets the hint %s', (flag, hint) => {
  expect(adviseOnFlagError('tsetcd server', `flag provided but not defined: -${flag}`)).toContain(hint);
});

it.each(['wait a --timeout 2s', '--timeout=2s wait a'])('`%s` gets the hint --for', async (line) => {
  expect((await cli.run(line.split(' '))).stderr).toContain('use --for');
});
