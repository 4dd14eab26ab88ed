// Tests the errors and hints for invalid command lines.
import { beforeAll, describe, expect, it } from 'vitest';
import { runCli, CliFixture } from '../../../support/command-line.ts';
import { unreachableEndpoint } from '../../../support/unreachable-endpoint.ts';

const line = runCli;

it.each([
  ['ls', 'get PREFIX --prefix --keys-only'],
  ['rm', 'del'],
  ['status', 'endpoint status'],
  ['restore', 'util snapshot restore'],
  ['elext', 'elect'],
])('the unknown command `%s` gets the suggestion `%s`', async (word, meant) => {
  const { code, stdout, stderr } = await line([word]);
  expect({ code, stdout }).toEqual({ code: 1, stdout: '' });
  expect(stderr).toBe(
    `Error: unknown command "${word}" for "tsetcd"\n\nDid you mean this?\n\t${meant}\n\nRun 'tsetcd --help' for usage.\n`,
  );
});

it('etcdctl suggests no alternative for the unknown command `ls`', async () => {
  expect((await line(['ls'], { program: 'etcdctl' })).stderr).toBe(
    'Error: unknown command "ls" for "etcdctl"\nRun \'etcdctl --help\' for usage.\n',
  );
});

describe('a usage hint', () => {
  const hintOf = async (words: readonly string[], program = 'tsetcd'): Promise<string | undefined> =>
    /hint: .*/.exec((await line(words, { program, terminal: true })).stderr)?.[0];

  it.each([
    [['get', 'a', '--limi=3'], 'hint: did you mean --limit?'],
    [['get', 'a', '--keys-onli'], 'hint: did you mean --keys-only?'],
    [['watch', 'a', 'echo', '-n'], 'hint: did you mean tsetcd watch a -- echo …?'],
    [['lease', 'rewoke'], 'hint: did you mean revoke?'],
    [['get', 'a', '--nothing-like-it'], undefined],
  ])('is printed only if one applies to %j', async (words, hint) => {
    expect(await hintOf(words)).toBe(hint);
  });

  it('is printed in a pipe too, but not by etcdctl', async () => {
    expect((await line(['get', 'a', '--limi=3'])).stderr).toContain('--limit');
    expect(await hintOf(['get', 'a', '--limi=3'], 'etcdctl')).toBeUndefined();
  });
});

it.each([
  [['util', 'hashkv'], 'accepts 1 arg(s), received 0'],
  [['util', 'defrag'], 'required flag(s) "data-dir" not set'],
  [['util', 'migrate'], 'required flag(s) "data-dir", "target-version" not set'],
  [['completion', 'tcsh'], 'invalid argument "tcsh" for "tsetcd completion"'],
  [['get', 'a', '--limit'], 'flag needs an argument: --limit'],
])('%j is refused with a pointer to --help', async (words, why) => {
  const { code, stderr } = await line(words);
  expect(code).toBe(1);
  expect(stderr.startsWith(`Error: ${why}\nRun 'tsetcd `)).toBe(true);
});

it('a bare command group, --help, --version and `options` print their help text', async () => {
  const group = await line(['lease']);
  expect(group).toMatchObject({ code: 0, stderr: '' });
  expect(group.stdout).toContain('keep-alive');
  expect((await line(['lease', '--help'])).stdout).toBe(group.stdout);
  expect((await line(['help', 'lease'])).stdout).toBe(group.stdout);
  const grant = (await line(['lease', 'grant', '-h'])).stdout;
  expect(grant).toContain('Examples:\n  # a lease of one minute\n  tsetcd lease grant 60\n');
  expect((await line(['help', 'exit-codes'])).stdout).toMatch(/^Exit codes:\n {2}0 {9}success\n/);
  expect((await line(['--version'])).stdout).toMatch(/^tsetcd version: 3\./);
  expect((await line(['options'])).stdout).toContain('env: ETCDCTL_ENDPOINTS');
});

describe('a command failure', () => {
  let cli: CliFixture;
  beforeAll(async () => {
    cli = await CliFixture.open();
  });

  it.each([
    [['get', 'a', '--rev=9999'], 'futureRev', 'no such revision yet'],
    [['put', '', 'x'], 'emptyKey', 'a key needs at least one byte'],
    [['lease', 'revoke', '123'], 'leaseNotFound', 'the lease has expired'],
  ])('of %j includes a hint with --error-format=json or on a terminal', async (words, reason, hint) => {
    const { code, stderr } = await cli.run([...words, '--error-format=json']);
    expect(JSON.parse(stderr)).toMatchObject({ exit: code, reason, hint: expect.stringContaining(hint) as string });
    const plain = await cli.run(words);
    expect(plain.stderr).not.toContain('hint');
    expect((await cli.run(words, { terminal: true })).stderr).toBe(
      `${plain.stderr}hint: ${(JSON.parse(stderr) as { hint: string }).hint}\n`,
    );
  });

  it('names the unreachable endpoint, both as tsetcd and as etcdctl', async () => {
    const words = ['get', 'a', `--endpoints=${unreachableEndpoint}`, '--command-timeout=300ms'];
    expect((await line(words)).stderr).toMatch(
      new RegExp(
        `^Error: .*\nhint: nothing is listening at ${unreachableEndpoint}: is the member running, and is this its client port\\?\n$`,
      ),
    );
    expect((await line(words, { program: 'etcdctl' })).stderr).toMatch(
      new RegExp(`^\\{"level":"warn",.*"target":"${unreachableEndpoint}"`, 'm'),
    );
  });

  it('is coloured according to the terminal, NO_COLOR and FORCE_COLOR', async () => {
    const colour = async (env: NodeJS.ProcessEnv, terminal = true): Promise<boolean> =>
      (await line(['put'], { terminal, env: { NO_COLOR: '', TERM: 'xterm', ...env } })).stderr.includes('\x1b[');
    expect(await colour({})).toBe(true);
    expect(await colour({}, false)).toBe(false);
    expect(await colour({ FORCE_COLOR: '1' }, false)).toBe(true);
    expect(await colour({ FORCE_COLOR: '0' })).toBe(false);
    expect(await colour({ NO_COLOR: '1', FORCE_COLOR: '1' })).toBe(false);
    expect(await colour({ TERM: 'dumb' })).toBe(false);
  });
});

describe('ETCDCTL_* environment variables', () => {
  it('cause a fatal error when the same flag is also given', async () => {
    const { code, stderr } = await line(['get', 'a', '--command-timeout=1s'], {
      env: { ETCDCTL_COMMAND_TIMEOUT: '1s' },
      program: 'etcdctl',
    });
    expect(code).toBe(1);
    expect(JSON.parse(stderr)).toMatchObject({ level: 'fatal', 'environment-variable': 'ETCDCTL_COMMAND_TIMEOUT' });
  });

  it('cause a warning when unknown, except ETCDCTL_WATCH_KEY', async () => {
    const env = {
      ETCDCTL_NOPE: '1',
      ETCDCTL_WATCH_KEY: 'k',
      ETCDCTL_ENDPOINTS: unreachableEndpoint,
      ETCDCTL_COMMAND_TIMEOUT: '200ms',
    };
    const { stderr } = await line(['get', 'a'], { env });
    const [first, ...others] = stderr.split('\n');
    expect(JSON.parse(first ?? '')).toMatchObject({ level: 'warn', 'environment-variable': 'ETCDCTL_NOPE=1' });
    expect(others.join()).not.toContain('WATCH_KEY');
  });

  it('are shown by --debug, without the password', async () => {
    const { stderr } = await line([
      'get',
      'a',
      '--debug',
      '--user=u',
      '--password=secret',
      `--endpoints=${unreachableEndpoint}`,
      '--command-timeout=200ms',
    ]);
    expect(stderr).toContain('ETCDCTL_COMMAND_TIMEOUT=200ms\n');
    expect(stderr).toContain(`ETCDCTL_ENDPOINTS=[${unreachableEndpoint}]\n`);
    expect(stderr).toContain('ETCDCTL_PASSWORD=***\n');
    expect(stderr).toContain('ETCDCTL_DEBUG=true\n');
    expect(stderr).toContain('ETCDCTL_MAX_RECV_BYTES=0\n');
    expect(stderr).not.toContain('secret');
  });
});
