// The project's directory, manifest and version.
import { execFileSync, spawnSync } from 'node:child_process';
import { existsSync, readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';

export const top = join(import.meta.dirname, '../..');
export const manifest = JSON.parse(readFileSync(join(top, 'package.json'), 'utf8'));

// Under an older Node, the build would fail with a syntax error.
const nodeVersionMin = manifest.engines.node.replace('>=', '');
const { node, bun, deno } = process.versions;
if (!bun && !deno && node.localeCompare(nodeVersionMin, 'en', { numeric: true }) < 0) {
  console.error(`tsetcd does not work with Node ${node}: install Node ${nodeVersionMin} or newer`);
  process.exit(1);
}

/** The package's version. A known commit is added (`1.2.3+0a1b2c3d`), unless it is tagged as that release. */
export function readBuildVersion(dir = top) {
  const { version } = manifest;
  const [, commit, refs] = /^([0-9a-f]{8})\w* (.*)/m.exec(describeCommit(dir)) ?? [];
  return commit === undefined || refs.split(', ').includes(`tag: v${version}`) ? version : `${version}+${commit}`;
}

/** The hash and ref names of the commit in a clone or a source archive. */
function describeCommit(dir) {
  // Without this check, git would answer for a repository in a parent directory.
  if (existsSync(join(dir, '.git')))
    return (
      spawnSync('git', ['log', '-1', '--decorate=short', '--format=%H %D'], { cwd: dir, encoding: 'utf8' }).stdout ?? ''
    );
  const archived = join(dir, 'scripts/lib/archived-commit.txt');
  return existsSync(archived) ? readFileSync(archived, 'utf8') : '';
}

/**
 * The modification time for files in archives, in seconds since 1970: `SOURCE_DATE_EPOCH`, or the commit's time. A
 * source archive has no repository, but `git archive` gives that time to its files.
 */
export function readSourceDate(dir = top, env = process.env) {
  if (env.SOURCE_DATE_EPOCH !== undefined) return Number(env.SOURCE_DATE_EPOCH);
  if (!existsSync(join(dir, '.git'))) return Math.floor(statSync(join(dir, 'package.json')).mtimeMs / 1000);
  return Number(execFileSync('git', ['log', '-1', '--format=%ct'], { cwd: dir, encoding: 'utf8' }));
}
