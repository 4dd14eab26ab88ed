// Tests `--format raw` and `--one` in `apply`, `diff` and `export`.
import { execFile, execFileSync } from 'node:child_process';
import { mkdirSync, readdirSync, symlinkSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { CliFixture } from '../../../support/command-line.ts';
import { exitsWith } from '../../../support/error-reason.ts';
import { scratch } from '../../../support/scratch.ts';

let cli: CliFixture;
const { dir } = scratch();
const config = '{\n  "ttl": 30,\n  "postgresql": {"use_slots": true}\n}\n';
const binary = Buffer.from([0xff, 0xfe, 0x61, 0, 0x0d]);
const run = (line: string, stdin = '') => cli.run(line.split(' '), { cwd: dir, stdin });
const applyOne = 'apply -f config.json --format raw --one --to db/config';

beforeAll(async () => {
  cli = await CliFixture.open({ 'bcrypt-cost': 4 });
  const files = {
    'config.json': config,
    'flat.json': '{"ttl": 30}',
    'site/a.properties': 'x old: 1\r\n',
    'site/deep/empty': '',
    'site/.env': 'A=1',
    'site/a.properties~': 'old',
    'site/#a.properties#': 'unsaved',
    'odd/#1': 'a',
    'odd/a~b#': 'b',
    'site/.env.d/a': '1',
    'hidden/.git/HEAD': 'main',
    'base/page[0]': 'a',
    'base/page[1]': 'b',
    'over/page[1]': 'c',
    'a,b': 'comma\n',
    binary,
  };
  for (const [name, content] of Object.entries(files)) {
    mkdirSync(dirname(join(dir, name)), { recursive: true });
    writeFileSync(join(dir, name), content);
  }
});
beforeEach(async () => void (await cli.member.client.delete('', { prefix: true })));

// Other systems have no such names.
describe.runIf(process.platform === 'linux')('a file name that is not UTF-8', () => {
  beforeAll(() => {
    mkdirSync(join(dir, 'latin'));
    writeFileSync(join(dir, 'latin/café.yml'), 'a: 1');
    writeFileSync(Buffer.concat([Buffer.from(join(dir, 'latin/caf')), Buffer.from('\xe9.txt', 'latin1')]), 'b: 1');
  });

  it('does not matter if the file is not read', async () => {
    expect(await run('apply -f latin --to s/ --prune s/')).toMatchObject({ code: 0, stderr: '' });
    expect(await cli.pairs('')).toEqual({ 's/a': '1' });
  });

  it.each([
    'apply -f latin --format raw',
    'apply -f latin/caf\udce9.txt',
    'import latin/caf\udce9.txt',
    'export * -o latin/\udce9.json',
    'snapshot save latin/\udce9.db',
    'render a/ --template-file flat.json --to latin/\udce9.conf',
  ])('is refused by %j', async (line) => {
    expect(await run(line)).toMatchObject({ code: 6, stderr: expect.stringMatching(/\\xe9.*" is not valid UTF-8/) });
    expect(await cli.pairs('')).toEqual({});
    expect(readdirSync(join(dir, 'latin'))).toHaveLength(2);
  });
});

describe('--format raw', () => {
  it('stores the files of a directory under their paths, without dot names or backups, and prunes the rest', async () => {
    await cli.put({ 's/old': '1', 's/deep/empty': 'x' });
    expect(await run('apply -f site/ --format raw --to s/ --prune s/')).toMatchObject({ code: 0, stderr: '' });
    expect(await cli.pairs('')).toEqual({ 's/a.properties': 'x old: 1\r\n', 's/deep/empty': '' });
    expect(await run('diff -f site --format raw --to s/')).toMatchObject({ code: 0, stdout: '' });
  });

  it.each(['s/.env', 's/.env.d/a', 's/a.properties~'])(
    'prunes the key of a removed dot file, but not %s',
    async (key) => {
      const line = 'apply -f site --format raw --to s/ --prune s/';
      await cli.put({ 's/deep/empty': '', 's/.removed': '1' });
      expect(await run(line)).toMatchObject({ code: 0, stdout: 'created 1, deleted 1\n' });
      await cli.put({ [key]: '1' });
      expect(await cli.failure(line.split(' '), { cwd: dir })).toMatchObject(exitsWith(128, 'pruneOfSkippedFile'));
    },
  );

  it.each(['apply --format raw --one --to k -f', 'put k --file'])(
    '`%s` refuses an empty pipe, but not an empty file',
    async (line) => {
      const pipe = join(dir, line.slice(0, 3));
      execFileSync('mkfifo', [pipe]);
      const runWith = (text: string) => {
        execFile('sh', ['-c', 'printf %s "$1" >"$0"', pipe, text]);
        return run(`${line} ${pipe}`);
      };
      expect(await runWith('secret')).toMatchObject({ code: 0 });
      expect(await runWith('')).toMatchObject({ code: 3, stderr: expect.stringContaining('is empty') });
      expect(await cli.pairs('')).toEqual({ k: 'secret' });
      expect(await run(`${line} site/deep/empty`)).toMatchObject({ code: 0 });
      expect(await cli.pairs('')).toEqual({ k: '' });
    },
  );

  it("reads names that only resemble an editor's backup, and a backup that is named itself", async () => {
    expect(await run('apply -f odd -f site/a.properties~ --format raw')).toMatchObject({ code: 0 });
    expect(await cli.pairs('')).toEqual({ '#1': 'a', 'a~b#': 'b', 'a.properties~': 'old' });
  });

  it('reads a name with a comma, and shows a trailing space', async () => {
    await cli.put({ 's/a,b': 'comma \n' });
    expect((await run('diff -f a,b --format raw --to s/')).stdout).toBe('~ a,b\n    - "comma "\n    + comma\n');
  });

  it('follows `..` after a symbolic link', async () => {
    symlinkSync(join(dir, 'site/deep'), join(dir, 'current'));
    expect(await run('apply -f current/../deep --format raw --to s/')).toMatchObject({ code: 0 });
    expect(await cli.pairs('')).toEqual({ 's/empty': '' });
  });

  it('lets a layer override only the files with the same path', async () => {
    expect(await run('apply -f base -f over --layer --format raw --to s/')).toMatchObject({ code: 0, stderr: '' });
    expect(await cli.pairs('')).toEqual({ 's/page[0]': 'a', 's/page[1]': 'c' });
  });

  it('stores the exact bytes of a named file under its name', async () => {
    await run(`apply -f ${join(dir, 'binary')} --format raw --to s/`);
    expect(Buffer.from((await cli.member.client.getOne('s/binary'))!.value)).toEqual(binary);
  });

  it('shows the changed lines of a text, and quotes a value that differs invisibly', async () => {
    const diff = 'diff db/config -f config.json --format raw --one';
    await cli.put({ 'db/config': config.replace('30', '20'), 'db/config-old': 'neighbour' });
    expect(await run(diff)).toMatchObject({
      code: 1,
      stdout: expect.stringMatching(/^~ db\/config\n.*\n +- +"ttl": 20,\n +\+ +"ttl": 30,\n[^~+-]*$/),
    });
    await cli.put({ 'db/config': config.trimEnd() });
    expect((await run(diff)).stdout).toContain('}\\n"');
  });

  it('refuses a directory with a named pipe', async () => {
    mkdirSync(join(dir, 'piped'));
    execFileSync('mkfifo', [join(dir, 'piped/queue')]);
    expect(await cli.failure(['apply', '-f', join(dir, 'piped'), '--format=raw'])).toMatchObject({
      reason: 'notRegularFile',
    });
  });

  it('is named by the refusal of a nested file', async () => {
    const [, advice] = /`(apply --format raw[^`]*)`/.exec((await run('apply -f config.json')).stderr)!;
    expect(await run(`${advice} -f -`, config)).toMatchObject({ code: 0 });
    expect(await cli.pairs('')).toEqual({ KEY: config });
  });
});

it.each([
  ['apply -f site --format raw --one --to k', 128, 'notOneFile'],
  ['apply -f binary -f flat.json --format raw --one --to k', 128, 'notOneFile'],
  ['apply -f binary --format raw --one', 128, 'emptyKey'],
  ['apply -f binary --format raw --one --to k --prune k/', 128, 'conflictingFlags'],
  ['apply -f binary --format raw --flatten', 128, 'conflictingFlags'],
  ['apply -f binary --format raw --to k', 128, 'openPrefix'],
  ['apply -f /dev/stdin --format raw --to k/', 128, 'unnamedRawInput'],
  ['apply -f - --format raw --to k/', 128, 'unnamedRawInput'],
  ['apply -f - --format raw --one --to k', 3, 'emptyFile'],
  ['apply -f hidden --format raw --to k/', 3, 'noInputFiles'],
  ['apply -f flat.json --one --to k', 3, 'notTheOneKey'],
  ['diff k -f flat.json --one', 128, 'nothingToCompare'],
  ['diff --one --rev 1', 128, 'emptyKey'],
  ['export --one', 128, 'emptyKey'],
  ['export k --one --nested', 128, 'conflictingFlags'],
])('`%s` is refused, and writes nothing', async (line, code, reason) => {
  expect(await cli.failure(line.split(' '), { cwd: dir })).toMatchObject(exitsWith(code, reason));
  expect(await cli.pairs('')).toEqual({});
});

describe('--one', () => {
  it('takes a star literally, and applies an exported key under another name', async () => {
    await cli.put({ 'a*': '1', 'a*b': '2', ab: '3' });
    const { stdout } = await run('export a* --one');
    expect(await run('apply -f - --one --to b*', stdout)).toMatchObject({ code: 0, stderr: '' });
    expect(await cli.pairs('b')).toEqual({ 'b*': '1' });
    expect(await run('diff a* b* --one')).toMatchObject({ code: 0, stdout: '' });
  });

  it('is advised by an import that would leave an exported key without its name', async () => {
    await cli.put({ 'prod/config': '1' });
    const { stdout } = await run('export prod/config --one');
    expect(await run('import --to new/', stdout)).toMatchObject({ code: 3, stderr: expect.stringContaining('--one') });
  });

  it('changes a key with a lease only with --include-leased', async () => {
    await cli.member.client.put('db/config', 'held', { lease: (await cli.member.client.grantLease(600)).ID });
    expect(await cli.failure(applyOne.split(' '), { cwd: dir })).toMatchObject(exitsWith(1, 'conflictingLeases'));
    expect(await run(`${applyOne} --include-leased`)).toMatchObject({ code: 0, stdout: 'changed 1\n' });
  });

  it('needs access to its key alone', async () => {
    const closed = await CliFixture.open({ 'bcrypt-cost': 4 });
    for (const line of [
      'user add root:pw',
      'user add ci:pw',
      'user grant-role root root',
      'role add ci',
      'role grant-permission ci readwrite db/config',
      'user grant-role ci ci',
      'auth enable',
    ])
      await closed.ok(line.split(' '));
    const runAsCi = (line: string) => closed.run(['--user=ci:pw', ...line.split(' ')], { cwd: dir });
    const diff = applyOne.replace('apply', 'diff');
    expect(await runAsCi(diff)).toMatchObject({ code: 1, stdout: expect.stringMatching(/^\+ db\/config\n/) });
    expect(await runAsCi(applyOne)).toMatchObject({ code: 0, stdout: 'created 1\n', stderr: '' });
    expect(await runAsCi(diff)).toMatchObject({ code: 0, stdout: '' });
    expect(await runAsCi('export db/config --one')).toMatchObject({ code: 0, stdout: expect.stringContaining('ttl') });
  });
});
