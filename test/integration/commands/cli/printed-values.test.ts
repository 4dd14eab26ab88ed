// Tests that all commands that print data support the output flags, and send no control characters to a terminal.
import { mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeAll, describe, expect, it } from 'vitest';
import type { CommandSpec } from '../../../../src/commands/cli/spec.ts';
import { clientRootCommand } from '../../../../src/commands/client-commands.ts';
import { ExitCode } from '../../../../src/commands/process/exit.ts';
import { etcdutlRootCommand } from '../../../../src/commands/util-commands.ts';
import { CliFixture } from '../../../support/command-line.ts';
import { freePorts } from '../../../support/member.ts';
import { scratch } from '../../../support/scratch.ts';

const { dir } = scratch();
const backups = join(dir, 'backups');
const evil = '\x1b]0;TITLE\x07\x1b[8m\r\b\x7f\u009d0;TITLE\u009b2J';
const key = `evil/${evil}`;
/** The CBOR encoding of `{ kind: 'Widget' }`. */
const widget = Buffer.from('\xd9\xd9\xf7\xa1\x44kind\x46Widget', 'latin1');
const peerUrls = `--peer-urls=http://127.0.0.1:${(await freePorts(1))[0]}`;
let cli: CliFixture;
let lease = '';

beforeAll(async () => {
  cli = await CliFixture.open({ name: `m${evil.replaceAll(';', '')}`, 'bcrypt-cost': 4 });
  const { client } = cli.member;
  lease = (await cli.ok(['lease', 'grant', '600'])).split(' ')[1] ?? '';
  await cli.put({ [key]: evil, 'evil/json': JSON.stringify({ [evil]: evil }) });
  await client.put('evil/bytes', Buffer.from([0x9b, 0x32, 0x4a, 0xff]));
  await client.put('w/1', widget);
  await cli.ok(['put', `leased/${evil}`, evil, `--lease=${lease}`]);
  await cli.ok(['put', `vote/${evil}/${lease.replace(/^0+/, '')}`, evil, `--lease=${lease}`]);
  for (const words of [
    ['role', 'add', evil],
    ['role', 'grant-permission', evil, 'read', key],
    ['user', 'add', evil, '--no-password'],
    ['user', 'grant-role', evil, evil],
  ])
    await cli.ok(words);
  writeFileSync(join(dir, 'template'), '{{range .kvs}}{{.value}}{{end}}');
  writeFileSync(join(dir, 'file.json'), JSON.stringify({ [`new/${evil}`]: evil, [key]: 'other' }));
  expect((await cli.run(['backup', 'run', `--to=${backups}`])).code).toBe(0);
});

describe('a command that prints values', () => {
  const txn = '\nget w/1\n\n\n';
  const lines = [
    'get w/1',
    'watch w/1 --rev=1 --count=1',
    'txn',
    'history w/1',
    'diff w/ none/',
    `backup show w/ --from=${backups}`,
  ];

  it.each([...lines, 'put w/1 other --prev-kv', 'del w/1 --prev-kv'])(
    'applies --decode with each output format and --columns: %s',
    async (line) => {
      for (const [flags, text] of [
        [[], 'Widget'],
        [['-w', 'json'], '{"kind":"Widget"}'],
        [['-w', 'yaml'], 'kind: Widget'],
        [['--columns=key,value'], 'w/1\t{"kind":"Widget"}'],
        [['--columns=value', '-w', 'csv'], '"{""kind"":""Widget""}"'],
        [['--template={{json .}}'], '"key":"w/1"'],
      ] as const) {
        await cli.member.client.put('w/1', widget);
        const { stdout, out } = await cli.run([...line.split(' '), '--decode=auto', ...flags], { stdin: txn });
        expect(stdout, flags.join(' ')).toContain(text);
        expect(out.includes(widget)).toBe(false);
      }
    },
  );

  it('does not fail on deeply nested JSON with --decode=auto', async () => {
    for (const depth of [399, 499, 50_000]) {
      await cli.put({ deep: '['.repeat(depth) + ']'.repeat(depth) });
      for (const format of ['yaml', 'jsonpath={.kvs[0].key}'])
        expect(await cli.ok(['get', 'deep', '--decode=auto', '-w', format])).toContain('deep');
    }
  });

  it('`diff --decode` distinguishes two encrypted values of the same size', async () => {
    await cli.put({ 'a/secret': 'k8s:enc:aescbc:v1:key1:one', 'b/secret': 'k8s:enc:aescbc:v1:key1:two' });
    expect((await cli.run(['diff', 'a/', 'b/', '--decode=auto'])).code).toBe(1);
  });
});

/** Returns the full names of all runnable commands below `spec`. */
function commandNames(spec: CommandSpec, above = ''): string[] {
  return (spec.commands ?? []).flatMap((command) => {
    const { commands } = above + command.name === 'util' ? etcdutlRootCommand : command;
    return commands === undefined
      ? [above + command.name]
      : commandNames({ ...command, commands }, `${above}${command.name} `);
  });
}

describe('control characters in terminal output', () => {
  const formats = [
    'simple',
    'json',
    'jsonl',
    'yaml',
    'csv',
    'grid',
    'table',
    'fields',
    'protobuf',
    'template={{json .}}',
  ];
  const files = join(dir, evil.replaceAll(';', ''));
  const [snapshot, restored, from] = [join(files, 'snapshot.db'), join(files, 'restored'), `--from=${backups}`];
  const env = { XDG_CONFIG_HOME: dir, EDITOR: 'true', PATH: process.env['PATH'] };
  beforeAll(() => void mkdirSync(files));

  async function expectText(
    words: readonly string[],
  ): Promise<{ readonly text: string; readonly code: number | null }> {
    const line = cli.start(words, { terminal: true, env, stdin: `\nget evil/ --prefix\n\n\n` });
    // `elect` and `lock` run until they are interrupted.
    if (/^(elect|lock)$/.test(words[0] ?? '')) await line.waitForOutput('\n').then(() => line.interrupt());
    const { out, err, code } = await line.done;
    const all = Buffer.concat([out, err]);
    // Also search the raw bytes, since a lone C1 control byte does not survive UTF-8 decoding.
    expect(
      all.toString('latin1').includes('\x9b2J') || /[^\P{Cc}\n\t]/u.test(all.toString()),
      JSON.stringify([words, String(all)]),
    ).toBe(false);
    return { text: all.toString(), code };
  }

  type Line = readonly [command: string, ...args: string[]];
  /** These commands run in every output format. Their output must contain the data. */
  const listing: readonly Line[] = [
    ['get', 'evil/', '--prefix'],
    ['get', 'evil/', '--prefix', '--decode=auto'],
    ['get', key, '--raw'],
    ['watch', key, '--rev=1', '--count=1'],
    ['put', key, evil, '--prev-kv'],
    ['del', 'evil/', '--prefix', '--dry-run'],
    ['txn'],
    ['find', 'evil/'],
    ['tree'],
    ['render', 'evil/', `--template-file=${join(dir, 'template')}`],
    ['du', 'evil/'],
    ['locks'],
    ['history', 'evil/', '--prefix'],
    ['history', key],
    ['diff', 'evil/', 'none/'],
    ['export', 'evil/'],
    ['copy', 'evil/', 'copy/', '--dry-run'],
    ['rename', 'evil/', 'copy/', '--dry-run'],
    ['rollback', 'evil/', '--to=1', '--dry-run'],
    ['import', join(dir, 'file.json'), '--dry-run'],
    ['apply', '-f', join(dir, 'file.json'), '--dry-run'],
    ['lease timetolive', 'LEASE', '--keys'],
    ['member list'],
    ['user list'],
    ['user get', evil, '--detail'],
    ['role list'],
    ['role get', evil],
    ['backup show', 'evil/', from],
  ];
  /** These commands run once, in this order. Some fail, but none with a usage error. */
  const others: readonly Line[] = [
    ['edit', key, '--decode=json'],
    ['wait', key],
    ['undelete', `none/${evil}`],
    ['elect', `election/${evil}`, evil],
    ['lock', `lock/${evil}`],
    ['exec', 'evil/', '--', 'true'],
    ['compaction', '1', '--dry-run'],
    ['lease grant', '60'],
    ['lease keep-alive', 'LEASE', '--once'],
    ['lease list'],
    ['lease revoke', 'LEASE', '--dry-run'],
    ['role add', `2${evil}`],
    ['role grant-permission', `2${evil}`, 'read', key],
    ['role revoke-permission', `2${evil}`, key],
    ['user add', `2${evil}:secret`],
    ['user passwd', `2${evil}`, '--dry-run'],
    ['user grant-role', `2${evil}`, `2${evil}`],
    ['user revoke-role', `2${evil}`, `2${evil}`],
    ['user delete', `2${evil}`],
    ['role delete', `2${evil}`],
    ['auth enable', '--dry-run'],
    ['auth disable', '--dry-run'],
    ['auth status'],
    ['alarm list'],
    ['alarm disarm'],
    ['endpoint health'],
    ['endpoint status'],
    ['endpoint hashkv'],
    ['defrag'],
    ['doctor'],
    ['top', '--once'],
    ['member add', evil, peerUrls, '--learner', '--dry-run'],
    ['member update', 'MEMBER', peerUrls, '--dry-run'],
    ['member promote', 'MEMBER', '--dry-run'],
    ['member remove', 'MEMBER', '--dry-run'],
    ['move-leader', 'MEMBER'],
    ['cluster replace', 'MEMBER', `--name=${evil}`, peerUrls, '--dry-run'],
    ['downgrade validate', '3.6'],
    ['downgrade enable', '3.6', '--dry-run'],
    ['downgrade cancel', '--dry-run'],
    ['check perf', `--prefix=${evil}`, '--dry-run'],
    ['check datascale', `--prefix=${evil}`, '--dry-run'],
    ['make-mirror', 'ENDPOINT', `--prefix=${key}`, `--dest-prefix=${evil}`, '--dry-run'],
    ['snapshot save', snapshot],
    ['snapshot status', snapshot],
    ['snapshot restore', snapshot, `--data-dir=${restored}`],
    ['cluster rescue', files, '--dry-run'],
    ['util snapshot status', snapshot],
    ['util snapshot restore', snapshot, `--data-dir=${restored}`],
    ['util hashkv', snapshot],
    ['util defrag', `--data-dir=${restored}`],
    ['util migrate', `--data-dir=${files}`, '--target-version=3.6'],
    ['util migrate-to-etcd', `--data-dir=${restored}`, `--to=${files}`],
    ['util migrate-from-etcd', `--data-dir=${restored}`, `--to=${files}`],
    ['backup run', `--to=${join(files, 'backups')}`],
    ['backup verify', from],
    ['backup relist', from],
    ['backup prune', from, '--keep=24h', '--dry-run'],
    ['backup fetch', join(files, 'fetched.db'), from],
    ['backup restore', from, `--data-dir=${restored}`],
    ['backup list', from],
    ['cert init', `--dir=${files}`, `--name=${evil}`],
    ['cert issue', 'client', `--dir=${files}`, '--for=client', `--cn=${evil}`],
    ['cert check', join(files, 'client.crt')],
    ['cert renew', join(files, 'client.crt'), `--dir=${files}`],
    ['cluster init', 'a=127.0.0.1', `--dir=${join(files, evil)}`],
    ['context add', 'c', '--endpoints=ENDPOINT', `--user=${evil}`, `--namespace=${evil}`],
    ['context list'],
    ['context show', 'c'],
    ['context use', 'c'],
    ['context remove', 'c'],
  ];
  const excused: Readonly<Record<string, readonly string[]>> = {
    'prints only text of the program': [
      'completion',
      'help',
      'man',
      'options',
      'version',
      'util completion',
      'util help',
      'util version',
    ],
    'is read by a shell, through a pipe': ['__complete', 'util __complete'],
    'runs the other commands, and needs a real terminal': ['shell'],
    'serves until it is stopped, and prints only addresses and a log': [
      'server',
      'gateway start',
      'grpc-proxy start',
      'register',
      'ui',
      'dev',
    ],
  };

  async function wordsOf([command, ...args]: Line): Promise<string[]> {
    const { header } = await cli.member.client.get('none');
    const live = {
      LEASE: lease,
      MEMBER: header?.memberId.toString(16) ?? '',
      ENDPOINT: cli.member.endpoints[0] ?? '',
    };
    return [
      ...command.split(' '),
      ...args.map((word) => word.replace(/LEASE|MEMBER|ENDPOINT/, (name) => live[name as keyof typeof live])),
    ];
  }

  it('are tested for every command that is not explicitly exempt', () => {
    const covered = new Set([...listing, ...others].map(([command]) => command));
    expect([...covered, ...Object.values(excused).flat()].sort()).toEqual(commandNames(clientRootCommand).sort());
  });

  it.each(listing)('are escaped in every output format of %s (%#)', async (...line) => {
    const words = await wordsOf(line);
    const texts: string[] = [];
    for (const format of formats) texts.push((await expectText([...words, '-w', format])).text);
    expect(texts.join('')).toContain('TITLE');
  });

  it.each(others)('are escaped by %s', async (...line) => {
    const { text, code } = await expectText(await wordsOf(line));
    expect(text).not.toContain('Usage:');
    expect(code, text).not.toBe(ExitCode.BadArgs);
  });

  it('are escaped in the log of offline tools', async () => {
    expect((await expectText(['util', 'defrag', `--data-dir=${restored}`])).text).toContain('TITLE');
  });

  it('are escaped in manifest fields printed by `backup list`', async () => {
    for (const name of readdirSync(backups).filter((file) => file.endsWith('.json')))
      writeFileSync(
        join(backups, name),
        readFileSync(join(backups, name), 'utf8').replace(/"version": *"/, '$&\\u001b]0;TITLE\\u0007'),
      );
    expect((await expectText(['backup', 'list', from])).text).toContain('TITLE');
  });

  it('are escaped in errors about unknown commands and flags', async () => {
    for (const words of [[evil], ['util', evil], ['get', `--${evil}`], ['util', 'defrag', `--${evil}`]])
      await expectText(words);
  });

  it('are left unescaped when stdout is a pipe', async () =>
    expect(await cli.ok(['find', 'evil/\x1b'])).toBe(`${key}\n`));
});
