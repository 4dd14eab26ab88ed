// Tests shell completion of commands, flags, flag values and names from the cluster. Also tests `tree` and `shell`
// scripts.
import { beforeAll, expect, it } from 'vitest';
import { runCli, CliFixture } from '../../../support/command-line.ts';
import { unreachableEndpoint } from '../../../support/unreachable-endpoint.ts';

let cli: CliFixture;
beforeAll(async () => {
  cli = await CliFixture.open();
  const { client } = cli.member;
  await cli.put({ 'app/a': '1', 'app/b': '2', 'two\nlines': '3', z: '4' });
  await client.grantLease(600, 0xabcn);
  await cli.ok(['role', 'add', 'reader']);
  await cli.ok(['user', 'add', 'ann', '--no-password']);
});

/** Returns the shell completions for the last of `words`. */
const offered = async (...words: string[]): Promise<string[]> =>
  (await cli.ok(['__complete', ...words]))
    .split('\n')
    .slice(0, -1)
    .map((l) => l.split('\t')[0] ?? '');

it.each<readonly [readonly string[], readonly string[]]>([
  [['lea'], ['lease']],
  [
    ['lease', ''],
    ['grant', 'keep-alive', 'list', 'revoke', 'timetolive'],
  ],
  [['lease', 'r'], ['revoke']],
  [['get', '--keys'], ['--keys-only']],
  [['get', '--li'], ['--limit=']],
  [
    ['get', '--order='],
    ['--order=ASCEND', '--order=DESCEND'],
  ],
  [['get', '--order=D'], ['--order=DESCEND']],
  [['get', '--order', 'A'], ['ASCEND']],
  [['get', '-w', 'y'], ['yaml']],
  [['get', '--limit='], []],
  [['get', '--none='], []],
  [
    ['get', 'app/'],
    ['app/a', 'app/b'],
  ],
  [
    ['get', ''],
    ['app/', 'z'],
  ],
  [['get', 'none'], []],
  [['put', 'z', '--lease='], ['--lease=0000000000000abc']],
  [['lease', 'revoke', ''], ['0000000000000abc']],
  [['user', 'get', ''], ['ann']],
  [['user', 'grant-role', 'ann', ''], ['reader']],
  [['user', 'grant-role', ''], ['ann']],
  [
    ['role', 'grant-permission', 'reader', 'read'],
    ['read', 'readwrite'],
  ],
  [['role', 'grant-permission', 'reader', 'read', 'a'], ['app/']],
  [['role', 'grant-permission', '--prefix', 'reader', 'read', 'a', 'app/a'], ['app/a']],
  [['import', ''], [':files']],
  [['put', 'a', '--file='], [':files']],
  [['server', '--nam'], ['--name=']],
  [['server', ''], [':files']],
  [['nothing-such', ''], []],
  [['util', 'sn'], ['snapshot']],
  [['completion', 'z'], ['zsh']],
])('shell completion offers the expected candidates for %j', async (words, values) => {
  expect(await offered(...words)).toEqual(values);
});

it('shell completion offers member ids with their names as descriptions', async () => {
  const id = cli.member.memberId.toString(16);
  expect(await cli.ok(['__complete', 'member', 'remove', ''])).toBe(`${id}\tembedded\n`);
});

it('shell completion prints nothing when the cluster is unreachable', async () => {
  expect(await runCli(['__complete', 'get', `--endpoints=${unreachableEndpoint}`, ''])).toMatchObject({
    code: 0,
    stdout: '',
    stderr: '',
  });
});

it('`tree` prints keys as a hierarchy split at slashes, limited by --depth', async () => {
  await cli.put({ 'tree/a/1': '', 'tree/a/2': '', 'tree/a': '', 'tree/b': '' });
  expect(await cli.ok(['tree', 'tree/'])).toBe('tree/ (4)\n├── a\n├── a/ (2)\n│   ├── 1\n│   └── 2\n└── b\n');
  expect(await cli.ok(['tree', 'tree/', '--depth=1'])).toBe('tree/ (4)\n├── a\n├── a/ (2)\n└── b\n');
  expect(await cli.fails(['tree', 'a', 'b'])).toMatchObject({ code: 128 });
});

it('`shell` stops at the first failing line of a script, or at `exit`', async () => {
  const shell = (stdin: string): ReturnType<CliFixture['run']> => cli.run(['shell'], { stdin });
  expect(
    await shell('# comment\n\nput s/a "1 2"\nget s/a\nget s/a -w json --hex\nexit\nput s/never 1\n'),
  ).toMatchObject({
    code: 0,
    stdout: expect.stringMatching(/^OK\ns\/a\n1 2\n\{"header":.*\}\n$/) as string,
  });
  expect(await shell('put\nput s/never 1\n')).toMatchObject({ code: 128 });
  expect(await shell('shell\nput s/never 1\n')).toMatchObject({ code: 1, stderr: 'Error: already in a shell\n' });
  expect(await shell('put "\\q"\nput s/never 1\n')).toMatchObject({ code: 3, stderr: 'Error: invalid syntax\n' });
  expect(await cli.pairs('s/never')).toEqual({});
  expect(
    await shell(`get s/a --endpoints=${unreachableEndpoint} --command-timeout=100ms --dial-timeout=100ms`),
  ).toMatchObject({
    code: 1,
  });
  // Flags given to `shell` apply to every command in it.
  expect((await cli.run(['shell', '-w', 'fields'], { stdin: 'get s/a\n' })).stdout).toContain('"Value" : "1 2"');
});
