// Tests that backups written by earlier versions can still be read completely.
import { execFileSync } from 'node:child_process';
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeAll, expect, it } from 'vitest';
import { parseManifest } from '../../../src/backup/catalog.ts';
import { runCli } from '../../support/command-line.ts';
import { scratch } from '../../support/member.ts';

const data = join(import.meta.dirname, '../../data/backups');
const temp = scratch();
const at = (name: string): string => join(temp.dir, name);
beforeAll(() => {
  for (const archive of ['early', 'age', 'continuous', 'parts', 'compacted', 'difference', 'leaderless', 'users'])
    execFileSync('tar', ['-xzf', join(data, `${archive}.tar.gz`), '-C', temp.dir]);
});

it.each([
  ['plain', [], 706],
  ['sealed', ['--encryption-key-file=key'], 706],
  ['age', ['--identity-file=identity'], 6],
  ['phrase', ['--passphrase-file=passphrase'], 6],
  ['leaderless', [], 2],
  ['since', [], 7],
  ['since-sealed', ['--encryption-key-file=since.key'], 7],
])(
  'restores the "%s" sample backup written by an earlier version',
  { timeout: 30_000 },
  async (folder, keys, revision) => {
    const flags = [`--from=${at(folder)}`, ...keys.map((flag) => flag.replace(/=/, `=${temp.dir}/`))];
    const names = readdirSync(at(folder)).filter((file) => file.endsWith('.db'));
    const [name = ''] = names.sort().reverse();
    const intact = names.map((one) => `${one}: sound\n`).join('');
    expect(await runCli(['backup', 'verify', ...flags])).toMatchObject({ code: 0, stdout: intact });
    const dir = at(`${folder}.etcd`);
    expect(await runCli(['backup', 'restore', ...flags, `--data-dir=${dir}`])).toMatchObject({
      code: 0,
      stdout: `${name} restored to ${dir}, revision ${revision + 1e9}\n`,
    });
  },
);

it('`backup show` reads a differential backup written by an earlier version', { timeout: 30_000 }, async () => {
  expect(await runCli(['backup', 'show', 'app/', `--from=${at('since')}`])).toMatchObject({
    stdout: 'app/a\n2\napp/b\n1\napp/c\n1\n',
  });
});

it.each([
  [2, 'app/a\n1\n'],
  [3, 'app/a\n2\n'],
  [4, 'app/a\n2\napp/b\nx\n'],
  [5, 'app/b\nx\n'],
])(
  '`backup show` replays change segments of an earlier version to revision %i',
  { timeout: 30_000 },
  async (revision, stdout) => {
    for (const folder of ['continuous', 'parts'])
      expect(await runCli(['backup', 'show', 'app/', `--from=${at(folder)}`, `--revision=${revision}`])).toMatchObject({
        stdout,
      });
  },
);

it.each([
  ['a segment', 5, 3],
  ['the state of the chain', 6, 5],
])(
  'a restore applies a compaction that is recorded in %s',
  { timeout: 30_000 },
  async (_where, revision, compacted) => {
    const dir = at(`compacted-${revision}.etcd`);
    const restored = await runCli([
      'backup',
      'restore',
      `--from=${at('compacted')}`,
      `--revision=${revision}`,
      '--bump-revision=0',
      `--data-dir=${dir}`,
    ]);
    expect(restored.code, restored.stderr).toBe(0);
    expect(restored.stdout).toContain(`restored to ${dir}, revision ${revision}\n`);
    expect(restored.stderr).toContain(`the history before revision ${compacted} is omitted`);
  },
);

it(
  'a stored backup with compactions and a quota verifies, and keeps compacted history',
  { timeout: 30_000 },
  async () => {
    const from = `--from=${at('compacted')}`;
    const manifest = 'etcd-20261226T213742Z-d7271cec.json';
    expect(parseManifest(manifest, readFileSync(at(`compacted/${manifest}`))).quotaBytes).toBe(4 * 2 ** 30);
    expect(await runCli(['backup', 'verify', from])).toMatchObject({ code: 0 });
    expect(await runCli(['backup', 'show', 'app/', from])).toMatchObject({ stdout: 'app/a\n4\napp/b\nx\n' });
    expect(await runCli(['backup', 'show', 'app/', from, '--revision=3'])).toMatchObject({ stdout: 'app/a\n2\n' });
  },
);

it('a stored backup from a member without a leader is never fresh', async () => {
  expect(await runCli(['backup', 'verify', `--from=${at('leaderless')}`, '--max-age=876000h'])).toMatchObject({
    code: 1,
    stdout: expect.stringContaining('without a leader') as string,
  });
});

it('a stored continuous backup names the users of its changes', async () => {
  const { stdout } = await runCli(['history', 'app/a', `--from=${at('users')}`]);
  expect(stdout).toMatch(/^3 .* root +2\n4 .* ann$/m);
});
