// What all commands that print data have in common: the output flags, and no control characters on a terminal.
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeAll, describe, expect, it } from 'vitest';
import type { CommandSpec } from '../../../../src/commands/cli/spec.ts';
import { root } from '../../../../src/commands/client-commands.ts';
import { Desk } from '../../../support/command-line.ts';
import { scratch } from '../../../support/scratch.ts';

const { dir } = scratch();
const backups = join(dir, 'backups');
const evil = '\x1b]0;TITLE\x07\x1b[8m\r\b\x7f\u009d0;TITLE\u009b2J';
const key = `evil/${evil}`;
/** CBOR for {kind: Widget}. */
const widget = Buffer.from('\xd9\xd9\xf7\xa1\x44kind\x46Widget', 'latin1');
let desk: Desk;
let lease = '';

beforeAll(async () => {
  desk = await Desk.open({ name: `m${evil.replaceAll(';', '')}`, 'bcrypt-cost': 4 });
  const { client } = desk.member;
  lease = (await desk.ok(['lease', 'grant', '600'])).split(' ')[1] ?? '';
  await desk.put({ [key]: evil, 'evil/json': JSON.stringify({ [evil]: evil }) });
  await client.put('evil/bytes', Buffer.from([0x9b, 0x32, 0x4a, 0xff]));
  await client.put('w/1', widget);
  await desk.ok(['put', `leased/${evil}`, evil, `--lease=${lease}`]);
  for (const words of [
    ['role', 'add', evil],
    ['role', 'grant-permission', evil, 'read', key],
    ['user', 'add', evil, '--no-password'],
    ['user', 'grant-role', evil, evil],
  ])
    await desk.ok(words);
  writeFileSync(join(dir, 'file.json'), JSON.stringify({ [`new/${evil}`]: evil, [key]: 'other' }));
  expect((await desk.run(['backup', 'run', `--to=${backups}`])).code).toBe(0);
});

describe('a command that prints values', () => {
  const txn = '\nget w/1\n\n\n';
  const lines = ['get w/1', 'watch w/1 --rev=1 --count=1', 'txn', 'history w/1', 'diff w/ none/', `backup show w/ --from=${backups}`];

  it.each([...lines, 'put w/1 other --prev-kv', 'del w/1 --prev-kv'])('decodes and selects them: %s', async (line) => {
    for (const [flags, text] of [
      [[], 'Widget'],
      [['-w', 'json'], '{"kind":"Widget"}'],
      [['-w', 'yaml'], 'kind: Widget'],
      [['--columns=key,value'], 'w/1\t{"kind":"Widget"}'],
      [['--columns=value', '-w', 'csv'], '"{""kind"":""Widget""}"'],
      [['--template={{json .}}'], '"key":"w/1"'],
    ] as const) {
      await desk.member.client.put('w/1', widget);
      const { stdout, out } = await desk.run([...line.split(' '), '--decode=auto', ...flags], { stdin: txn });
      expect(stdout, flags.join(' ')).toContain(text);
      expect(out.includes(widget)).toBe(false);
    }
  });

  it('shows one that nests too deep as it is', async () => {
    for (const depth of [399, 499, 50_000]) {
      await desk.put({ deep: '['.repeat(depth) + ']'.repeat(depth) });
      for (const format of ['yaml', 'jsonpath={.kvs[0].key}'])
        expect(await desk.ok(['get', 'deep', '--decode=auto', '-w', format])).toContain('deep');
    }
  });

  it('does not take two encrypted values of one size for equal', async () => {
    await desk.put({ 'a/secret': 'k8s:enc:aescbc:v1:key1:one', 'b/secret': 'k8s:enc:aescbc:v1:key1:two' });
    expect((await desk.run(['diff', 'a/', 'b/', '--decode=auto'])).code).toBe(1);
  });
});

describe('on a terminal', () => {
  const formats = ['simple', 'json', 'jsonl', 'yaml', 'csv', 'grid', 'table', 'fields', 'protobuf', 'template={{json .}}'];

  async function expectText(words: readonly string[]): Promise<string> {
    const { out, err } = await desk.run(words, { terminal: true, stdin: `\nget evil/ --prefix\n\n\n` });
    const all = Buffer.concat([out, err]);
    // A stray byte of the C1 range is not valid UTF-8.
    expect(all.toString('latin1').includes('\x9b2J') || /[^\P{Cc}\n\t]/u.test(all.toString()), JSON.stringify([words, String(all)])).toBe(
      false,
    );
    return all.toString();
  }

  it.each<readonly string[]>([
    ['get', 'evil/', '--prefix'],
    ['get', 'evil/', '--prefix', '--decode=auto'],
    ['get', key, '--raw'],
    ['watch', key, '--rev=1', '--count=1'],
    ['put', key, evil, '--prev-kv'],
    ['del', 'evil/', '--prefix', '--dry-run'],
    ['txn'],
    ['find', 'evil/'],
    ['tree'],
    ['du', 'evil/'],
    ['history', key],
    ['diff', 'evil/', 'none/'],
    ['export', 'evil/'],
    ['copy', 'evil/', 'copy/', '--dry-run'],
    ['rename', 'evil/', 'copy/', '--dry-run'],
    ['rollback', 'evil/', '--to=1', '--dry-run'],
    ['import', join(dir, 'file.json'), '--dry-run'],
    ['apply', '-f', join(dir, 'file.json'), '--dry-run'],
    ['lease', 'timetolive', 'LEASE', '--keys'],
    ['member', 'list'],
    ['user', 'list'],
    ['user', 'get', evil, '--detail'],
    ['role', 'list'],
    ['role', 'get', evil],
    ['backup', 'show', 'evil/', `--from=${backups}`],
  ])('data stays text in every format: %s %#', async (...line) => {
    const words = line.map((word) => (word === 'LEASE' ? lease : word));
    const texts: string[] = [];
    for (const format of formats) texts.push(await expectText([...words, '-w', format]));
    expect(texts.join('')).toContain('TITLE');
  });

  it("so do a backup's manifest, and the findings of doctor", async () => {
    for (const name of readdirSync(backups).filter((file) => file.endsWith('.json')))
      writeFileSync(join(backups, name), readFileSync(join(backups, name), 'utf8').replace(/"version": *"/, '$&\\u001b]0;TITLE\\u0007'));
    expect(await expectText(['backup', 'list', `--from=${backups}`])).toContain('TITLE');
    await expectText(['doctor']);
  });

  it("so do every command's errors", async () => {
    const paths = (spec: CommandSpec): string[][] =>
      (spec.commands ?? []).filter((c) => c.rawArgs !== true).flatMap((c) => [[c.name], ...paths(c).map((path) => [c.name, ...path])]);
    for (const path of paths(root)) await expectText([...path, `--${evil}`]);
  });

  it('but pipes get the bytes', async () => expect(await desk.ok(['find', 'evil/\x1b'])).toBe(`${key}\n`));
});
