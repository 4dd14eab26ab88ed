// `npm start`, `npm test`, `npm run check` and `npm run cluster`: set up what is missing (dependencies, build), then run in this very process.
import { execSync } from 'node:child_process';
import { existsSync, readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';

const top = join(dirname(fileURLToPath(import.meta.url)), '..');

/** The lock that node_modules was installed from matches the project's: npm keeps a copy inside. */
function isInstalled() {
  const inner = join(top, 'node_modules/.package-lock.json');
  if (!existsSync(inner)) return false;
  const have = JSON.parse(readFileSync(inner, 'utf8')).packages;
  const want = JSON.parse(readFileSync(join(top, 'package-lock.json'), 'utf8')).packages;
  return Object.entries(want).every(([path, p]) => path === '' || p.optional || have[path]?.version === p.version);
}

if (!isInstalled()) {
  console.error('Installing dependencies; this takes a minute or so, once.');
  // npm is a batch file on Windows, which only a shell can start.
  execSync('npm ci --ignore-scripts --no-audit --no-fund', { cwd: top, stdio: ['ignore', 2, 2] });
}
const { buildAll, isBuilt } = await import('./build.mjs');
if (!isBuilt()) {
  console.error('Building; this takes half a minute or so.');
  await buildAll();
  // Its process holds 100 MB and would stay for as long as this one.
  await (await import('esbuild')).stop();
}

// A signal to npm ends the shell between npm and this process, and nobody would end this one.
if (process.env.npm_lifecycle_event !== undefined) {
  const parent = process.ppid;
  setInterval(() => {
    if (process.ppid !== parent) process.kill(process.pid, 'SIGTERM');
  }, 500).unref();
}

const [face, ...rest] = process.argv.slice(2);
if (face === 'test') {
  const { runTests } = await import('./test.mjs');
  await runTests(rest);
} else if (face === 'check') {
  const { runCheck } = await import('./check.mjs');
  await runCheck();
} else {
  // npm runs scripts in the package's folder; the data directory belongs where the user stands.
  if (process.env.INIT_CWD) process.chdir(process.env.INIT_CWD);
  // `npm run cluster` keeps its data, and also takes the first port as --base. Later flags override these.
  const cluster = [
    'dev',
    '--members=3',
    '--proxy',
    '--dir=cluster.etcd',
    ...rest.map((arg) => arg.replace(/^--base(?==|$)/, '--port')),
  ];
  process.argv = [process.argv[0], join(top, 'bin/tsetcd'), ...(face === 'cluster' ? cluster : [face, ...rest])];
  createRequire(import.meta.url)(join(top, 'bin/tsetcd'));
}
