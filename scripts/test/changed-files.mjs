// The input of `--changed[=COMMIT]` and `--quick[=COMMIT]`.
import { spawnSync } from 'node:child_process';
import { top } from '../lib/project.mjs';

export const changedFlag = /^--changed(?:[= ](\w[\w./~^-]*))?$/;
export const quickFlag = /^--quick(?:[= ](\w[\w./~^-]*))?$/;
/** These tests read or start the program instead of importing it, so vitest would never select them. */
export const alwaysRun = ['test/tidy.test.ts', 'test/smoke/'];

/** The files that differ from a commit. By default, the uncommitted ones, or else those of the last commit. */
export function listChangedFiles(commit) {
  const files = [
    ...listWithGit('diff', '--name-only', commit ?? 'HEAD', '--'),
    ...listWithGit('ls-files', '--others', '--exclude-standard'),
  ];
  return files.length === 0 && commit === undefined ? listChangedFiles('HEAD~1') : files;
}

function listWithGit(command, ...args) {
  const { status, stdout, stderr, error } = spawnSync('git', [command, '-z', ...args], { cwd: top, encoding: 'utf8' });
  if (status === 0) return stdout.split('\0').slice(0, -1);
  console.error(`cannot list the changed files: ${error?.message ?? stderr.split('\n')[0]}`);
  process.exit(2);
}
