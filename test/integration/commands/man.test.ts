// Tests that the pages in man/ match the command tree, and render without warnings.
import { spawnSync } from 'node:child_process';
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { renderPages } from '../../../scripts/generate/man-pages.mjs';
import { repoRoot } from '../../support/member.ts';

it('the man pages and the command reference are up to date (npm run docs)', async () => {
  const pages: Record<'man' | 'docs/commands', Map<string, string>> = await renderPages();
  for (const [dir, files] of Object.entries(pages)) {
    expect(readdirSync(join(repoRoot, dir)).sort()).toEqual([...files.keys()].sort());
    for (const [name, text] of files) expect(readFileSync(join(repoRoot, dir, name), 'utf8'), name).toBe(text);
  }
});

const groff = spawnSync('groff', ['--version']).status === 0;

it.runIf(groff)('groff reads every page without a warning', () => {
  const dir = join(repoRoot, 'man');
  const files = readdirSync(dir).map((f) => join(dir, f));
  const { stderr } = spawnSync('groff', ['-ww', '-z', '-man', '-Tutf8', ...files], { encoding: 'utf8' });
  expect(stderr).toBe('');
});

const mandoc = spawnSync('which', ['mandoc']).status === 0;

it.runIf(mandoc)("mandoc's lint reports no warnings for the man pages", () => {
  const dir = join(repoRoot, 'man');
  const files = readdirSync(dir).map((f) => join(dir, f));
  const { stdout } = spawnSync('mandoc', ['-T', 'lint', '-W', 'warning', ...files], { encoding: 'utf8' });
  // The pages deliberately have no date, so that generating them is reproducible.
  expect(stdout.split('\n').filter((line) => line !== '' && !line.includes('missing date'))).toEqual([]);
});

const man = spawnSync('man', ['--version']).stdout?.includes('man') === true;

it.runIf(man)('man renders tsetcd-put.1 without warnings', () => {
  const env = { ...process.env, MANPAGER: 'cat', MANWIDTH: '100' };
  const { stdout, stderr, status } = spawnSync('man', ['--warnings', join(repoRoot, 'man/tsetcd-put.1')], {
    encoding: 'utf8',
    env,
  });
  expect([status, stderr]).toEqual([0, '']);
  const text = stdout.replace(/.\x08/g, '');
  for (const part of ['NAME', 'SYNOPSIS', 'tsetcd put']) expect(text).toContain(part);
});
