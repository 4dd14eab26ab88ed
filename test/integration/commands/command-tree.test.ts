// Tests the whole command tree: compatibility with etcd's tools, man pages, help, and auxiliary commands.
import { mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { type CommandSpec, type FlagSpec, withoutTsetcdOnly } from '../../../src/commands/cli/spec.ts';
import { globalFlags } from '../../../src/commands/cli/flags/globals.ts';
import { clientRootCommand } from '../../../src/commands/client-commands.ts';
import { loadRootCommand, loadRootOutline } from '../../../src/commands/command-table.ts';
import { renderManPages } from '../../../src/commands/man.ts';
import { etcdutlGlobalFlags, etcdutlRootCommand } from '../../../src/commands/util-commands.ts';
import { etcdServerVersion } from '../../../src/base/version.ts';
import { runCli } from '../../support/command-line.ts';
import { repoRoot } from '../../support/member.ts';
import { exitsWith, parseFailure, jsonErrors } from '../../support/error-reason.ts';

/** Lists each runnable command with its flags, as `name,short`. A star marks a boolean flag. */
function linesOf(spec: CommandSpec, name = '', above: readonly FlagSpec[] = []): string[] {
  const flags = [...above, ...(spec.persistentFlags ?? [])];
  if (spec.commands !== undefined)
    return spec.commands.filter((c) => c.hidden !== true).flatMap((c) => linesOf(c, `${name} ${c.name}`.trim(), flags));
  const shown = [...(spec.flags ?? []), ...flags].map(
    (f) => `${f.name}${f.short === undefined ? '' : `,${f.short}`}${f.type === 'bool' ? '*' : ''}`,
  );
  return [[name, ...shown.sort()].join(' ')];
}

describe('the etcd-compatible command tree', () => {
  it("has exactly etcdctl's commands and flags", () => {
    expect(linesOf(withoutTsetcdOnly(clientRootCommand)).sort()).toEqual(
      [
        'alarm disarm',
        'alarm list',
        'auth disable',
        'auth enable',
        'auth status',
        'check datascale auto-compact* auto-defrag* load prefix',
        'check perf auto-compact* auto-defrag* load prefix',
        'compaction physical*',
        'completion',
        'defrag cluster*',
        'del from-key* prefix* prev-kv* range*',
        'downgrade cancel',
        'downgrade enable',
        'downgrade validate',
        'elect listen,l*',
        'endpoint hashkv cluster* rev',
        'endpoint health cluster*',
        'endpoint status cluster*',
        'get consistency count-only* from-key* keys-only* limit max-create-rev max-mod-rev min-create-rev min-mod-rev order prefix* print-value-only* rev sort-by stream*',
        'help',
        'lease grant',
        'lease keep-alive once*',
        'lease list',
        'lease revoke',
        'lease timetolive keys*',
        'lock ttl',
        'make-mirror dest-cacert dest-cert dest-insecure-transport* dest-key dest-password dest-prefix dest-user max-txn-ops no-dest-prefix* prefix rev',
        'member add learner* peer-urls',
        'member list consistency',
        'member promote',
        'member remove',
        'member update peer-urls',
        'move-leader',
        'options',
        'put ignore-lease* ignore-value* lease prev-kv*',
        'role add',
        'role delete',
        'role get',
        'role grant-permission from-key* prefix*',
        'role list',
        'role revoke-permission from-key* prefix*',
        'snapshot save',
        'txn interactive,i*',
        'user add interactive* new-user-password no-password*',
        'user delete',
        'user get detail*',
        'user grant-role',
        'user list',
        'user passwd interactive*',
        'user revoke-role',
        'version',
        'watch interactive,i* prefix* prev-kv* progress-notify* rev',
      ].sort(),
    );
  });

  it("has exactly etcdutl's commands and flags", () => {
    expect(linesOf(withoutTsetcdOnly(etcdutlRootCommand)).sort()).toEqual(
      [
        'completion',
        'defrag data-dir',
        'hashkv rev',
        'help',
        'migrate data-dir force* target-version',
        'snapshot restore bump-revision data-dir initial-advertise-peer-urls initial-cluster initial-cluster-token initial-memory-map-size mark-compacted* name skip-hash-check* wal-dir',
        'snapshot status',
        'version',
      ].sort(),
    );
    expect(etcdutlGlobalFlags.map((f) => f.name)).toEqual(['timeout', 'write-out']);
  });

  it("has etcdctl's defaults for the global flags", () => {
    expect(
      Object.fromEntries(globalFlags.filter((f) => f.default !== undefined).map((f) => [f.name, f.default])),
    ).toEqual({
      'command-timeout': '5s',
      'dial-timeout': '2s',
      endpoints: '127.0.0.1:2379',
      'insecure-discovery': 'true',
      'insecure-transport': 'true',
      'keepalive-time': '2s',
      'keepalive-timeout': '6s',
      'write-out': 'simple',
    });
  });

  it('takes an integer for `lock --ttl`, where tsetcd also takes a duration', () => {
    const typeOf = (of: CommandSpec): string | undefined =>
      of.commands?.find((c) => c.name === 'lock')?.flags?.find((f) => f.name === 'ttl')?.type;
    expect([typeOf(withoutTsetcdOnly(clientRootCommand)), typeOf(clientRootCommand)]).toEqual(['int', 'seconds']);
  });
});

describe('manual pages', () => {
  it('rendered from the command tree match the files in man/', () => {
    const dir = join(repoRoot, 'man');
    const there = new Map(readdirSync(dir).map((name) => [name, readFileSync(join(dir, name), 'utf8')]));
    const made = renderManPages(clientRootCommand);
    expect([...made.keys()].sort()).toEqual([...there.keys()].sort());
    for (const [name, text] of made) expect(text, name).toBe(there.get(name));
  });

  it('are printed individually or written to a directory by `tsetcd man`', async () => {
    const made = renderManPages(clientRootCommand);
    expect(await runCli(['man', 'lease', 'grant'])).toMatchObject({
      code: 0,
      stdout: made.get('tsetcd-lease-grant.1'),
    });
    expect((await runCli(['man'])).stdout).toBe(made.get('tsetcd.1'));
    expect(parseFailure(await runCli([jsonErrors, 'man', 'no', 'such']))).toEqual(
      exitsWith(128, 'noManualPage', '"no such"'),
    );
    const dir = mkdtempSync(join(tmpdir(), 'tsetcd-man-'));
    try {
      expect(await runCli(['man', '--to', dir])).toMatchObject({
        code: 0,
        stdout: `${made.size} pages written\n`,
      });
      expect(readdirSync(join(dir, 'man1')).sort()).toEqual([...made.keys()].sort());
      expect(readFileSync(join(dir, 'man1/tsetcd-put.1'), 'utf8')).toBe(made.get('tsetcd-put.1'));
    } finally {
      rmSync(dir, { recursive: true });
    }
  });
});

/** Collapses line breaks and padding into single spaces. */
const wordsOf = (text: string): string => text.split(/\s+/).join(' ').trim();

describe('help', () => {
  it.each([
    ['tsetcd', 'put get del txn watch lease compaction'],
    ['etcdctl', 'compaction del get lease put txn watch'],
  ])('of %s begins with a group of the seven key-value commands', async (program, names) => {
    const { stdout } = await runCli(['--help'], { program });
    const [, heading, rows] = /^(.* commands)\n((?: .*\n)+)/m.exec(stdout);
    expect(heading).toBe('Key-value commands');
    expect(rows.match(/(?<=^ {2})\w+/gm).join(' ')).toBe(names);
  });

  it('has the summary, the examples, the flags with their defaults, and then the description', async () => {
    const { stdout } = await runCli(['lock', '--help']);
    expect(stdout.split('\n\n').slice(0, 5)).toEqual([
      'Usage: tsetcd lock <name> [-- command [args...]] [flags]',
      'Acquire a distributed lock',
      expect.stringMatching(/^Examples:\n {2}# one backup at a time\n {2}tsetcd lock backup -- /),
      expect.stringMatching(/^Flags:\n[^]*\(default: 3s\)\n[^]*\nGlobal flags: see "tsetcd options"\.$/),
      expect.stringMatching(/^Acquires a lock, prints its key/),
    ]);
    expect(Math.max(...stdout.split('\n').map((line) => line.length))).toBeLessThanOrEqual(100);
    for (const flag of ['kill-after', 'once-per', 'timeout', 'ttl']) expect(stdout).toContain(`--${flag} <duration>`);
  });

  it("keeps the description first under etcd's names", async () => {
    const { stdout } = await runCli(['lock', '--help'], { program: 'etcdctl' });
    expect(stdout).toMatch(/Acquires a lock[^]*\nFlags:\n {6}--ttl <int> [^]*\n {2}-h, --help [^]*\nExamples:\n/);
  });

  it('leaves the shared output flags to `options`, so that `put` fits 40 lines', async () => {
    const lines = (await runCli(['put', '--help'])).stdout.trimEnd().split('\n');
    expect(lines.length).toBeLessThanOrEqual(40);
    expect(lines.filter((line) => /--decode|--jsonpath/.test(line))).toEqual([
      expect.stringContaining('see "tsetcd options"'),
    ]);
    expect((await runCli(['options'])).stdout).toMatch(/\nOutput flags.*\n\n +--decode <FORM> [^]*--jsonpath <EXPR> /);
    expect((await runCli(['options'], { program: 'etcdctl' })).stdout).not.toContain('Output flags');
  });

  it('gives no duration a placeholder of its own', () => {
    const listFlags = ({ flags = [], persistentFlags = [], commands = [] }: CommandSpec): FlagSpec[] => [
      ...flags,
      ...persistentFlags,
      ...commands.flatMap(listFlags),
    ];
    const durations = listFlags(clientRootCommand).filter(({ type }) => type === 'duration' || type === 'seconds');
    expect(durations.length).toBeGreaterThan(20);
    expect(durations.filter(({ value }) => value !== undefined)).toEqual([]);
  });

  it("lists a group's commands, and the group's flags in each subcommand", async () => {
    const cluster = '--cluster use the client URLs of all members instead of --endpoints (env: ETCDCTL_CLUSTER)';
    expect(wordsOf((await runCli(['endpoint'], { program: 'etcdctl' })).stdout)).toBe(
      [
        'Usage: etcdctl endpoint [command]',
        'Inspect endpoints Shows the health, status or key-value hash of the given endpoints, or of all members.',
        `Flags: ${cluster} -h, --help help for endpoint`,
        'Available Commands: hashkv Show the key-value hash of endpoints health Check the health of endpoints status Show the status of endpoints',
        'Use "etcdctl endpoint [command] --help" for more information about a command.',
        'Use "etcdctl options" for a list of global command-line options (applies to all commands).',
      ].join(' '),
    );
    expect(wordsOf((await runCli(['endpoint', 'health', '-h'])).stdout)).toContain(`Flags of the group: ${cluster}`);
  });

  it('includes the global flags for `util` commands', async () => {
    const text = wordsOf((await runCli(['util', 'snapshot', 'status', '-h'])).stdout);
    expect(text).toContain('Usage: tsetcd util snapshot status <filename> [flags]');
    expect(text).toContain(
      'Global flags: --timeout <duration> how long to wait for a data directory that is in use; 0 waits forever (default: 10s) -w, --write-out <FORMAT> output format: fields, json, protobuf, simple or table (default: "simple")',
    );
    expect(text).not.toContain('for a list of global');
  });

  it('has examples that begin with the name of the program', async () => {
    const help = async (program: string, ...args: string[]): Promise<string> =>
      (await runCli([...args, '--help'], { program })).stdout;
    expect(await help('tsetcd', 'util', 'hashkv')).toContain('\n  tsetcd util hashkv backup.db\n');
    expect(await help('tsetcd', 'util', 'snapshot', 'restore')).toContain(
      '\n  tsetcd util snapshot restore backup.db ',
    );
    expect(await help('etcdutl', 'hashkv')).toContain('\n  etcdutl hashkv backup.db\n');
  });

  it('omits description and examples after an etcdctl usage error', async () => {
    const { code, stderr } = await runCli(['lease', 'list', '--no'], { program: 'etcdctl' });
    expect(code).toBe(1);
    expect(stderr.split('\n').slice(0, 5)).toEqual([
      'Error: unknown flag: --no',
      'Usage: etcdctl lease list [flags]',
      '',
      'Flags:',
      expect.stringContaining('-h, --help'),
    ]);
    expect(stderr).not.toContain('Examples');
  });

  it("`options` lists the global flags, with environment variables only for etcdctl's", async () => {
    const all = wordsOf((await runCli(['options'])).stdout);
    expect(all).toMatch(/^The following options can be passed to any command: --auth-jwt-token <TOKEN> auth token /);
    expect(all).toContain('--hex print byte strings and IDs in hexadecimal (env: ETCDCTL_HEX) ');
    expect(all).toContain('--no-pager do not pipe long tables through PAGER --utf8');
    expect(wordsOf((await runCli(['options'], { program: 'etcdctl' })).stdout)).not.toContain('--no-pager');
  });

  it('prints known topics and reports unknown ones', async () => {
    expect(await runCli(['help', 'lease', 'grant', 'further'])).toMatchObject({ code: 0, stderr: '' });
    const unknown = await runCli(['help', 'lease', 'nope']);
    expect([unknown.code, unknown.stdout, unknown.stderr.split('\n').slice(0, 2)]).toEqual([
      1,
      '',
      ['Unknown help topic [`lease` `nope`]', 'Usage: tsetcd [command]'],
    ]);
    const codes = (await runCli(['help', 'exit-codes'])).stdout.split('\n');
    expect([codes.length, codes[11]]).toEqual([15, '  130, 143  terminated by SIGINT or SIGTERM']);
    expect((await runCli(['help', 'exit-codes'], { program: 'etcdctl' })).stderr).toContain('Unknown help topic');
  });
});

describe('auxiliary commands', () => {
  it('`version` and --version print the program and API versions', async () => {
    for (const [words, program, name] of [
      [['version'], 'tsetcd', 'tsetcd'],
      [['util', 'version'], 'tsetcd', 'tsetcd'],
      [['version'], 'etcdutl', 'etcdutl'],
    ] as const)
      expect((await runCli(words, { program })).stdout).toBe(
        `${name} version: ${etcdServerVersion}\nAPI version: 3.7\n`,
      );
    for (const flag of ['-V', '-v', '--version'])
      expect((await runCli([flag])).stdout).toMatch(
        /^tsetcd version: 3\.7\.\d+\nAPI version: 3\.7\nRelease: tsetcd \S+ \(etcd 3\.7\.\d+\)\n$/,
      );
  });

  it('`server` is rejected after a client flag, but its flags are offered for completion', async () => {
    expect(await runCli(['--hex', 'server'])).toMatchObject({
      code: 128,
      stderr: expect.stringContaining('start a member with') as string,
    });
    const flags = (await runCli(['__complete', 'server', '--'])).stdout.split('\n');
    expect(flags).toContain(
      "--pre-vote\tEnable raft's pre-vote phase, so that a rejoining member does not disrupt the leader.",
    );
    expect(flags.filter((line) => line.startsWith('--data-dir'))).toEqual([expect.stringMatching(/^--data-dir=\t./)]);
  });

  it('`completion` generates scripts for the name the program was invoked as', async () => {
    const script = async (shell: string, program: string, ...before: string[]): Promise<string> =>
      (await runCli([...before, 'completion', shell], { program })).stdout;
    expect(await script('bash', 'my-etcd')).toMatch(/\ncomplete -F _my_etcd my-etcd\n$/);
    expect(await script('zsh', 'etcdctl')).toMatch(/^#compdef etcdctl\n[^]*\ncompdef _etcdctl etcdctl\n/);
    expect(await script('fish', 'tsetcd', 'util')).toMatch(/\ncomplete -c tsetcd -f -a '\(__tsetcd_complete\)'\n$/);
    expect(await script('powershell', 'tsetcd')).toContain("-CommandName 'tsetcd'");
  });
});

describe('loadRootOutline', () => {
  it('has the current summaries of all commands; `npm run docs` writes them', async () => {
    const summarize = ({ name, summary, group, hidden, tsetcdOnly }) => ({ name, summary, group, hidden, tsetcdOnly });
    expect((await loadRootOutline([])).commands).toEqual(clientRootCommand.commands!.map(summarize));
  });

  it('loads only the commands that a word may name', async () => {
    const { commands } = await loadRootOutline(['help', 'mem', '']);
    expect(commands!.filter((one) => one.run ?? one.commands).map(({ name }) => name)).toEqual(['member', 'help']);
  });
});

describe('loadRootCommand', () => {
  it('loads only the named command, unless it describes the others', async () => {
    const needAll = [];
    for (const command of clientRootCommand.commands!) {
      const names = (await loadRootCommand(command.name)).commands!.map(({ name }) => name);
      if (names.join() !== command.name) needAll.push(command.name);
    }
    expect(needAll).toEqual(['help', 'man', '__complete']);
  });

  it.each(['mem', 'constructor', undefined])('loads all commands for %s, which names none', async (word) => {
    expect((await loadRootCommand(word)).commands).toHaveLength(clientRootCommand.commands!.length);
  });
});

describe('help under the name etcdctl', () => {
  it.each([
    ['put', '--add', 'put greeting hello'],
    ['get', '--prefix --count-only', '--prefix --keys-only'],
    ['lock', '--once-per', 'lock backup'],
    ['txn', '--fail', 'txn --interactive'],
    ['endpoint health', '--wait', 'endpoint health --cluster'],
  ])('of %s omits %s, which fails there', async (command, omitted, kept) => {
    const words = [...command.split(' '), '--help'];
    const { stdout } = await runCli(words, { program: 'etcdctl' });
    expect(stdout).not.toContain(omitted);
    expect(stdout).toContain(kept);
    expect((await runCli(words)).stdout).toContain(omitted);
  });

  it('says that del --range skips the delay', async () => {
    expect((await runCli(['del', '--help'], { program: 'etcdctl' })).stdout).toMatch(/^ +--range .*\s+.*delay/m);
  });
});
