// Lets a script work in a fresh clone.
import { execSync } from 'node:child_process';
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { top } from './project.mjs';

/**
 * Whether node_modules matches the project's lock file. npm keeps a copy of the installed lock file in node_modules.
 */
function isInstalled() {
  const inner = join(top, 'node_modules/.package-lock.json');
  if (!existsSync(inner)) return false;
  const have = JSON.parse(readFileSync(inner, 'utf8')).packages;
  const want = JSON.parse(readFileSync(join(top, 'package-lock.json'), 'utf8')).packages;
  return Object.entries(want).every(([path, p]) => path === '' || p.optional || have[path]?.version === p.version);
}

export function installDependencies() {
  if (isInstalled()) return;
  console.error('Installing dependencies; this takes a minute or so, once.');
  // npm is a batch file on Windows, which only a shell can start.
  execSync('npm ci --ignore-scripts --no-audit --no-fund', { cwd: top, stdio: ['ignore', 2, 2] });
}
