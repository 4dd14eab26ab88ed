// Backups that earlier versions wrote open, whole.
import { execFileSync } from 'node:child_process';
import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { beforeAll, expect, it } from 'vitest';
import { commandLine } from '../../../support/command-line.ts';
import { scratch } from '../../../support/member.ts';

const data = join(import.meta.dirname, '../../../data/backups');
const place = scratch();
const at = (name: string): string => join(place.dir, name);
beforeAll(() => {
  for (const archive of ['early', 'age', 'continuous', 'parts', 'difference'])
    execFileSync('tar', ['-xzf', join(data, `${archive}.tar.gz`), '-C', place.dir]);
});

it.each([
  ['plain', [], 706],
  ['sealed', ['--encryption-key-file=key'], 706],
  ['age', ['--identity-file=identity'], 6],
  ['phrase', ['--passphrase-file=passphrase'], 6],
  ['since', [], 7],
  ['since-sealed', ['--encryption-key-file=since.key'], 7],
])('%s', { timeout: 30_000 }, async (folder, keys, revision) => {
  const flags = [`--from=${at(folder)}`, ...keys.map((flag) => flag.replace(/=/, `=${place.dir}/`))];
  const names = readdirSync(at(folder)).filter((file) => file.endsWith('.db'));
  const [name = ''] = names.sort().reverse();
  const sound = names.map((one) => `${one}: sound\n`).join('');
  expect(await commandLine(['backup', 'verify', ...flags])).toMatchObject({ code: 0, stdout: sound });
  const dir = at(`${folder}.etcd`);
  expect(await commandLine(['backup', 'restore', ...flags, `--data-dir=${dir}`])).toMatchObject({
    code: 0,
    stdout: `${name} restored to ${dir}, revision ${revision}\n`,
  });
});

it('a backup with what is new since a whole one', { timeout: 30_000 }, async () => {
  expect(await commandLine(['backup', 'show', 'app/', `--from=${at('since')}`])).toMatchObject({
    stdout: 'app/a\n2\napp/b\n1\napp/c\n1\n',
  });
});

it.each([
  [2, 'app/a\n1\n'],
  [3, 'app/a\n2\n'],
  [4, 'app/a\n2\napp/b\nx\n'],
  [5, 'app/b\nx\n'],
])('changes behind a backup lead to revision %i', { timeout: 30_000 }, async (revision, stdout) => {
  for (const folder of ['continuous', 'parts'])
    expect(await commandLine(['backup', 'show', 'app/', `--from=${at(folder)}`, `--revision=${revision}`])).toMatchObject({ stdout });
});
