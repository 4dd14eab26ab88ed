// The package's `prepare` script, which builds it when it is installed from a git URL.
import { execFileSync, execSync } from 'node:child_process';
import { cpSync, existsSync, mkdtempSync, realpathSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, dirname, join } from 'node:path';
import { top } from './lib/project.mjs';

function build(dir) {
  execFileSync(process.execPath, [join(dir, 'scripts/build.mjs'), '--missing'], { cwd: dir, stdio: 'inherit' });
}

/**
 * Bun runs this script inside `node_modules`, without the development dependencies. TypeScript writes no declarations
 * for the files there.
 */
function buildInCopy() {
  const copy = mkdtempSync(join(tmpdir(), 'tsetcd-build-'));
  try {
    cpSync(top, copy, { recursive: true, filter: (path) => path !== join(top, 'node_modules') });
    // If npm has started Bun, these variables still name npm.
    const isBun = process.env.npm_config_user_agent?.startsWith('bun/');
    const installer = isBun ? `"${process.env.npm_execpath}"` : 'npm --include=dev';
    execSync(`${installer} install --ignore-scripts`, { cwd: copy, stdio: 'inherit' });
    build(realpathSync(copy));
    cpSync(join(copy, 'dist'), join(top, 'dist'), { recursive: true });
  } finally {
    rmSync(copy, { recursive: true, force: true });
  }
}

if (basename(dirname(top)) === 'node_modules' && !existsSync(join(top, 'node_modules/esbuild'))) buildInCopy();
else build(top);
