// Tests that `shell` takes no shell syntax for data silently.
import { beforeAll, beforeEach, expect, it } from 'vitest';
import { CliFixture } from '../../../support/command-line.ts';

const initial = { '/a': '1', '/b': '2', 'user:1': '3' };
let cli: CliFixture;
beforeAll(async () => void (cli = await CliFixture.open()));
beforeEach(async () => {
  await cli.member.client.delete('', { prefix: true });
  await cli.put(initial);
});
const shell = (lines: string) => cli.run(['shell'], { stdin: `${lines}\n` });

it.each([
  ...['>/dev/null', '2>&1', '&>log', '<in', '|cat', '&', ';', '\\ --prev-kv', '`end`'].map(
    (word) => `del --range /a ${word}`,
  ),
  'etcdctl del --range -- /a >log',
  'del --range /a; exit',
  'del --range >log z',
  'del /a|tee log',
  'del /a&&echo ok',
  'get /a | cat',
  'role grant-permission r read /a >log',
])('`%s` is refused', async (line) => {
  expect(await shell(line)).toMatchObject({ code: 128, stderr: expect.stringContaining('range of keys') });
  expect(await cli.pairs('')).toEqual(initial);
});

it.each([
  String.raw`del --range /\ z`,
  'del --range "/"z',
  `del --range '/'"z"`,
  'del --range /"a z"',
  `del --range /'a y' --prev-kv`,
  'put "/a"b',
  String.raw`put /a\ b`,
  'role grant-permission r read "/"z',
])('`%s` is refused, since a POSIX shell reads fewer words', async (line) => {
  expect(await shell(line)).toMatchObject({ code: 128, stderr: expect.stringContaining('one word in a POSIX shell') });
  expect(await cli.pairs('')).toEqual(initial);
});

it.each(["put /a <<'EOF'\ndel /b\nEOF", 'put /a <<<text'])('the here-document %j is refused', async (lines) => {
  expect(await shell(lines)).toMatchObject({ code: 128, stderr: expect.stringContaining('no here-documents') });
  expect(await cli.pairs('')).toEqual(initial);
});

it.each(['\n', '\r\n', ' \n'])('a lone backslash before %j continues the line', async (end) => {
  expect(await shell(`etcdctl \\${end}del /a \\${end}  --prev-kv`)).toMatchObject({ code: 0, stdout: '1\n/a\n1\n' });
});

it('a command is not run if the input ends after its backslash', async () => {
  expect((await shell('del /a --range \\')).stderr).toContain('not run');
  expect(await cli.pairs('')).toEqual(initial);
});

it.each(['<file', '>=1', '|x'])('the value %s is stored with a warning', async (value) => {
  expect(await shell(`put k ${value}`)).toMatchObject({ code: 0, stderr: expect.stringContaining('taken as text') });
  expect(await cli.pairs('k')).toEqual({ k: value });
});

it.each([
  ['put k <a>1</a>', '<a>1</a>'],
  ['put k #fff', '#fff'],
  ['put k #fff \\\n--prev-kv', '#fff'],
  ['put k C:\\tmp\\', 'C:\\tmp\\'],
  ['put k C:\\tmp\\ --prev-kv', 'C:\\tmp\\'],
  [`put 'k' "v"`, 'v'],
  [String.raw`put k 'it'\''s'`, "it's"],
  ["put k it's", "it's"],
  ['put k {"a":"b"}', '{"a":"b"}'],
  ['put k v # "a"b', 'v'],
  ["put k '\\'", '\\'],
  ['put k "> a | b"', '> a | b'],
  ['put k v # a > b \\', 'v'],
  ['# a comment \\\nput k v', 'v'],
  ['txn\nversion("/a") > "0"\n\nput k \\\n\n', '\\'],
])('%j stores its value silently', async (lines, value) => {
  expect(await shell(lines)).toMatchObject({ code: 0, stderr: '' });
  expect(await cli.pairs('k')).toEqual({ k: value });
});

it.each(['get user: user;', 'get user& user;', 'get a|b z', "get user: '|'"])('`%s` reads a range', async (line) => {
  expect(await shell(line)).toMatchObject({ stdout: 'user:1\n3\n', stderr: '' });
});

it.each([
  'put b 2',
  '\n# a comment\n  user add u:secret',
  'etcdctl --endpoints=x get b',
  'txn\r\n',
  'exit',
  'ptu b 2',
  '',
])('a put without a value does not store the lines %j', async (rest) => {
  expect(await shell(`put a\n${rest}`)).toMatchObject({ code: 128, stderr: expect.stringContaining('has no value') });
  expect(await cli.pairs('')).toEqual(initial);
});

it('a put stores an empty value in quotes', async () => {
  expect(await shell('put k ""\nput k2 v')).toMatchObject({ code: 0, stderr: '' });
  expect(await cli.pairs('k')).toEqual({ k: '', k2: 'v' });
});

it('Latin-1 is refused in double quotes, and keeps its bytes in single quotes', async () => {
  const run = (line: string) => cli.run(['shell'], { stdin: Buffer.from(line, 'latin1') });
  expect(await run('put k "Zo\xeb"\n')).toMatchObject({ code: 3, stderr: expect.stringContaining('UTF-8') });
  expect(await cli.pairs('k')).toEqual({});
  expect(await run("put k 'Zo\xeb'\n")).toMatchObject({ code: 0 });
  expect(Buffer.from((await cli.member.client.getOne('k'))!.value).toString('latin1')).toBe('Zo\xeb');
});

it.each(['export CN=x/', 'export -- ETCDCTL_X=/'])('`%s` exports a prefix', async (line) => {
  expect(await shell(line)).toMatchObject({ code: 0, stdout: expect.stringContaining('"export"') });
});

it('skips `export ETCDCTL_API=3`, which changes nothing', async () => {
  expect(await shell('export ETCDCTL_API=3\nget /a')).toEqual(await shell('get /a'));
  expect((await shell('export ETCDCTL_API=3 ETCDCTL_NAMESPACE=x/')).code).toBe(128);
});

it('no line silently ignores an assignment', async () => {
  expect(await shell('export ETCDCTL_NAMESPACE=x/\ndel /a')).toMatchObject({
    code: 128,
    stderr: expect.stringContaining('sets no variables'),
  });
  expect((await shell('ETCDCTL_NAMESPACE=x/ tsetcd del /a')).code).toBe(1);
  expect(await cli.pairs('')).toEqual(initial);
});
