// Builds earlier releases from the repository's history, for tests that compare with them or upgrade from them.
import { execFileSync } from 'node:child_process';
import { existsSync, mkdirSync, mkdtempSync, renameSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { top } from './project.mjs';

/** The commit of version 0.11.0. */
export const lastRelease = 'e3b3a98b';
export const releasesDir = join(top, '.cache/releases');

const run = (cwd, program, ...args) => execFileSync(program, args, { cwd, stdio: ['ignore', 2, 2] });

/** Builds a checkout, with its type declarations. Returns its directory. */
export function buildCheckout(dir = top) {
  run(dir, process.execPath, 'scripts/build.mjs', '--types');
  return dir;
}

/** Returns the directory of a built commit. Only the first call builds it. Throws if the clone lacks the commit. */
export function buildRelease(commit = lastRelease) {
  const hash = execFileSync('git', ['rev-parse', '--verify', `${commit}^{commit}`], {
    cwd: top,
    encoding: 'utf8',
  }).trim();
  const dir = join(releasesDir, hash.slice(0, 8));
  if (existsSync(dir)) return dir;
  mkdirSync(releasesDir, { recursive: true });
  const staging = mkdtempSync(`${dir}-`);
  try {
    run(top, 'git', 'archive', `--output=${join(staging, 'source.tar')}`, '--prefix=source/', hash);
    run(staging, 'tar', '-xf', 'source.tar');
    const source = join(staging, 'source');
    run(source, 'npm', 'ci', '--ignore-scripts', '--no-audit', '--no-fund');
    buildCheckout(source);
    // Another test may have built it meanwhile.
    if (!existsSync(dir)) renameSync(source, dir);
  } finally {
    rmSync(staging, { recursive: true });
  }
  return dir;
}
