// Tests that input is used or refused before any write, and that the nearest ordinary use still works.
import { beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { CliFixture, runCli } from '../../../support/command-line.ts';
import { exitsWith } from '../../../support/error-reason.ts';

let cli: CliFixture;
const before = { 'app/a': '1', my: '2', 'my/secret': '3' };
beforeAll(async () => {
  cli = await CliFixture.open();
});
beforeEach(async () => {
  await cli.run(['del', '', '--prefix', '--range']);
  await cli.put(before);
});

describe('txn', () => {
  it.each([
    ['a second condition', 'value("my") = "2" && version("my") = "0"\n\nput k v\n\n\n', 'unexpectedArguments'],
    ['a value with quotes', 'value("my") != "{"#a":1}"\n\nput k v\n\n\n', 'unexpectedArguments'],
    ['a second transaction', '\nput k v\n\n\nversion("l") = "0"\n\nput l v\n\n\n', 'unexpectedInput'],
    ['a fourth section without a line end', '\nput k v\n\n\nput l v', 'unexpectedInput'],
    ['a deletion of two words', '\ndel my notes\n\n\n', 'rangeFlagRequired'],
    ['a deletion of an empty prefix', '\ndel "" --prefix\n\n\n', 'rangeFlagRequired'],
    ['a deletion from an empty key', 'version("my") = "0"\n\n\ndel --from-key ""\n\n', 'rangeFlagRequired'],
  ])('refuses %s, except as etcdctl', async (_, stdin, reason) => {
    expect(await cli.failure(['txn'], { stdin })).toEqual(exitsWith(128, reason));
    expect(await cli.pairs('')).toEqual(before);
    expect(await cli.run(['txn'], { stdin, program: 'etcdctl' })).toMatchObject({ code: 0, stderr: '' });
  });

  it.each([
    ['put k "caf\xe9"', 'UTF-8'],
    ['put k "unclosed', 'not closed'],
    ['put k # --lease=0', 'no value'],
    ['put k', 'no value'],
  ])('refuses the request %j', async (line, text) => {
    const { code, stderr } = await cli.run(['txn'], { stdin: Buffer.from(`\n${line}\n\n\n`, 'latin1') });
    expect({ failed: code !== 0, stderr }).toEqual({ failed: true, stderr: expect.stringContaining(text) });
    expect(await cli.pairs('')).toEqual(before);
  });

  it('refuses a compared value that is not UTF-8', async () => {
    const stdin = Buffer.from('value("my") != "caf\xe9"\n\nput k v\n\n\n', 'latin1');
    expect(await cli.failure(['txn'], { stdin })).toEqual(exitsWith(3, 'invalidUtf8'));
  });

  it('accepts comments, CRLF, confirmed ranges and further empty lines', async () => {
    const lines = [
      '# check',
      'value("my") = "2"  # why',
      '',
      '# del app/a',
      'del my --prefix # or "x',
      'del a b --range',
    ];
    const stdin = [...lines, 'put k #', '', '', '', '# end', ''].join('\r\n');
    await cli.ok(['txn', '--fail'], { stdin });
    expect(await cli.pairs('')).toEqual({ k: '#' });
  });

  it('leaves the following lines to a shell', async () => {
    await cli.ok(['shell'], { stdin: 'txn\n\nput k/1 a\n\n\nput k/2 b\n' });
    expect(await cli.pairs('k/')).toEqual({ 'k/1': 'a', 'k/2': 'b' });
  });

  it('names a false comparison with --interactive, and keeps status 0 and the output', async () => {
    const stdin = 'value("my") = "2"\nvalue("app/a") = "9"\n\n\nget my\n\n';
    const { stdout, stderr } = await cli.run(['txn', '-i'], { stdin, program: 'etcdctl' });
    expect(stderr).toBe('');
    expect(await cli.run(['txn', '-i'], { stdin })).toMatchObject({
      code: 0,
      stdout,
      stderr: 'false comparison: 2 (app/a)\n',
    });
  });
});

describe('a comment in shell', () => {
  it.each([
    ['put k v # --ttl 60', 'v'],
    ['put k v # --endpoints=127.0.0.1:1 --help', 'v'],
    ['put k v #', 'v'],
    ['tsetcd put k #', '#'],
    ['put k "#" # "\\q', '#'],
    ['put k #fff', '#fff'],
    ['put k "a # b"', 'a # b'],
  ])('is cut before the flags of %j are read', async (line, value) => {
    const stdin = `${line}\nget k --columns value,lease # note\ndel my # --prefix\n`;
    expect(await cli.ok(['shell'], { stdin })).toBe(`OK\n${value}\t\n1\n`);
  });

  it('is not the value of an unset variable', async () => {
    expect((await cli.run(['shell'], { stdin: 'put k # --ttl 60\n' })).code).toBe(128);
    expect(await cli.pairs('')).toEqual(before);
  });
});

describe('del of an empty key', () => {
  it.each([['--prefix'], ['--from-key'], ['--prefix', '--yes'], ['--prefix', '--namespace=app/']])(
    'needs --range with %s %s',
    async (...flags) => {
      expect(await cli.failure(['del', '', ...flags])).toEqual(exitsWith(128, 'rangeFlagRequired', '--range'));
      expect(await cli.pairs('')).toEqual(before);
    },
  );

  it('needs no --range in a dry run, or as etcdctl', async () => {
    expect(await cli.ok(['del', '', '--prefix', '--dry-run'])).toContain('3 keys');
    expect(await cli.ok(['del', '', '--prefix'], { program: 'etcdctl' })).toBe('3\n');
  });
});

describe('a flag with two values', () => {
  it.each([
    'put k v --if-value a --if-value b',
    'put k v --if-rev 0 --if-rev 1',
    'put k v --namespace a/ --namespace b/',
  ])('is refused in `%s`', async (line) => {
    expect(await cli.failure(line.split(' '))).toEqual(exitsWith(128, 'repeatedFlag'));
    expect(await cli.pairs('')).toEqual(before);
  });

  it.each([
    '--namespace a/ put k v --namespace b/',
    '--namespace a/ --namespace b/ put k v',
    'put k v --namespace b/ --namespace b/',
    'put b/k v --ttl 1 --ttl 600 --validate json --validate yaml -w json -w simple',
  ])('takes the last one in `%s`', async (line) => {
    expect(await cli.ok(line.split(' '))).toBe('OK\n');
    expect(await cli.pairs('')).toEqual({ ...before, 'b/k': 'v' });
  });
});

it.each([
  ['put k v --proto-file m.proto', 'unusedFlag'],
  ['put k --add 1 --decode json', 'unusedFlag'],
  ['del my --decode json', 'unusedFlag'],
  ['watch a b c', 'unexpectedArguments'],
  ['watch -i a', 'unexpectedArguments'],
  ['wait app/ --deleted', 'prefixFlagRequired'],
  ['wait app/* --deleted', 'prefixFlagRequired'],
  ['user add ann --no-password --new-user-password x', 'conflictingFlags'],
])('`%s` is refused', async (line, reason) => {
  expect(await cli.failure(line.split(' '))).toEqual(exitsWith(128, reason));
  expect(await cli.pairs('')).toEqual(before);
});

it('put and del decode the old value with --prev-kv', async () => {
  expect(await cli.ok(['put', 'my', '5', '--prev-kv', '--decode=json'])).toBe('OK\nmy\n2\n');
  expect(await cli.ok(['del', 'my', '--prev-kv', '--decode=json'])).toBe('1\nmy\n5\n');
});

it('a passphrase is refused with --interactive=false, and accepted by the advised means', async () => {
  const line = 'correct horse\n';
  const words = ['user', 'add', 'bob', '--interactive=false'];
  expect(await cli.failure(words, { stdin: line })).toEqual(exitsWith(128, 'unexpectedInput'));
  expect(await cli.ok(['user', 'add', 'bob'], { stdin: line + line })).toContain('User bob created');
  expect(await cli.ok(['user', 'passwd', 'bob', '--interactive=false'], { stdin: ' word \r\n' })).toContain('updated');
});

describe('a mistyped variable', () => {
  it.each([
    ['ETCDCTL_NAMESPAC', 'ETCDCTL_NAMESPACE'],
    ['TSETCD_NAMESPACE', 'ETCDCTL_NAMESPACE'],
  ])('%s is refused, and the error names %s', async (name, meant) => {
    const failure = await cli.failure(['put', 'k', 'v'], { env: { [name]: 'team/' } });
    expect(failure).toEqual(exitsWith(128, 'mistypedVariable', meant));
    expect(await cli.pairs('')).toEqual(before);
  });

  it.each([
    [{ ETCDCTL_ENDPOINT: '127.0.0.1:1' }, 'write ETCDCTL_ENDPOINTS'],
    [{ TSETCD_CONTXT: 'prod' }, 'write TSETCD_CONTEXT'],
    [{ ETCDCTL_ENDPOINTS: '["127.0.0.1:1"]' }, 'ETCDCTL_ENDPOINTS is invalid'],
  ])('%j does not fall back to the default endpoint', async (env, text) => {
    const { code, stderr } = await runCli(['get', 'k'], { env });
    expect({ code, stderr }).toEqual({ code: 128, stderr: expect.stringContaining(text) });
  });

  it.each([
    { ETCDCTL_ENDPOINT: '127.0.0.1:1', ETCDCTL_CA_FILE: 'ca.pem', ETCDCTL_API: '3', TSETCD_CONTEXTS: 'a b' },
    { ETCDCTL_NAMESPAC: '' },
    { ETCDCTL_NAMESPACE2: 'b/', ETCDCTL_NAMESPACE: '*' },
  ])('only warns if nothing depends on it: %j', async (env) => {
    const { code, stderr } = await cli.run(['put', 'k', 'v'], { env });
    expect({ code, stderr }).toEqual({ code: 0, stderr: expect.stringContaining('unrecognized environment variable') });
  });

  it('only warns as etcdctl', async () => {
    const env = { ETCDCTL_NAMESPAC: 'team/' };
    expect((await cli.run(['put', 'k', 'v'], { env, program: 'etcdctl' })).code).toBe(0);
  });
});

it.each([
  ['user', ['--no-password']],
  ['role', []],
])('%s add --if-absent leaves an existing one as it is', async (kind, flags) => {
  const words = [kind, 'add', 'twice', ...flags];
  expect(await cli.ok([...words, '--if-absent'])).toContain('twice created');
  const status = await cli.ok(['auth', 'status']);
  const stderr = expect.stringContaining('twice exists already');
  expect(await cli.run([...words, '--if-absent'])).toMatchObject({ code: 0, stdout: '', stderr });
  expect(await cli.ok(['auth', 'status'])).toBe(status);
  expect((await cli.run(words)).code).toBe(1);
  expect((await cli.run([kind, 'add', '', ...flags, '--if-absent'])).code).toBe(1);
});

it('a line end in a value is accepted by put --add, and named by --if-value and wait --value', async () => {
  await cli.put({ n: '  5\r\n', state: 'ready\r\n' });
  expect(await cli.ok(['put', 'n', '--add=1'])).toBe('6\n');
  expect((await cli.run(['put', 'state', 'x', '--if-value=ready'])).stderr).toContain('final newline');
  expect((await cli.run(['wait', 'state', '--value=ready', '--for=0s'])).stderr).toContain('final newline');
});
