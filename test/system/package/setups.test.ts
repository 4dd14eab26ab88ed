// Installs the package in each project setup of `setups.ts`. Needs the npm registry.
// TSETCD_FULL=1 adds the slower setups. With TSETCD_PROGRAM, the package is that of the program's built checkout.
// @module-tag slow
// @module-tag long
import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { cpSync, existsSync, mkdirSync, readFileSync, realpathSync, rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:net';
import { delimiter, dirname, join } from 'node:path';
import { pipeline } from 'node:stream';
import { promisify } from 'node:util';
import { beforeAll, describe, expect, it } from 'vitest';
import { program, scratch } from '../../support/member.ts';
import { setups } from './setups.ts';

const timeout = 10 * 60_000;
const isFull = process.env['TSETCD_FULL'] === '1';
const checkout = join(realpathSync(program), '../..');
const { dir } = scratch();
const tarball = join(dir, 'tsetcd.tgz');
// Drop the environment variables that npm and vitest set, since they would point child processes at this repository.
const inherited = Object.entries(process.env).filter(
  ([name]) =>
    !/^(npm_(package|lifecycle|execpath|config_(local_prefix|user_agent))|VITEST|NODE_(ENV|PATH|OPTIONS))/.test(name),
);
const env = {
  ...Object.fromEntries(inherited),
  PATH: ['node_modules/.bin', '../node_modules/.bin', process.env['PATH']].join(delimiter),
  // vitest.config.ts removes this variable, which a private registry may need.
  NODE_EXTRA_CA_CERTS: process.env['SSL_CERT_FILE'],
  npm_config_audit: 'false',
  npm_config_prefer_offline: 'true',
  NEXT_TELEMETRY_DISABLED: '1',
  YARN_ENABLE_TELEMETRY: '0',
  YARN_ENABLE_IMMUTABLE_INSTALLS: '0',
  DENO_NO_UPDATE_CHECK: '1',
  TARBALL: tarball,
  GIT_URL: '',
  COMMIT: '',
};

async function run(script: string, cwd: string): Promise<string> {
  const { stdout, stderr } = await promisify(execFile)('sh', ['-ec', script], { cwd, env, timeout }).catch((error) => {
    throw new Error(`${error.message}\n${error.stdout}`.slice(-3000));
  });
  return stdout + stderr;
}

function writeProject(project: string, files: Readonly<Record<string, string>> = {}): void {
  for (const [file, text] of Object.entries({ 'package.json': '{ "private": true }', ...files })) {
    mkdirSync(dirname(join(project, file)), { recursive: true });
    writeFileSync(join(project, file), text);
  }
}

/**
 * Packs a copy of the package without its npm lifecycle scripts, which would rebuild the checkout while other tests are
 * using it.
 */
async function pack(): Promise<void> {
  const copy = join(dir, 'package');
  const read = (file: string) => JSON.parse(readFileSync(join(checkout, file), 'utf8'));
  const manifest = read('package.json');
  writeProject(copy, { 'package.json': JSON.stringify({ ...manifest, scripts: {} }) });
  const bundled = Object.entries(read('package-lock.json').packages).flatMap(([path, p]) => (p.inBundle ? [path] : []));
  for (const path of [...manifest.files, ...bundled])
    cpSync(join(checkout, path), join(copy, path), { recursive: true });
  if (isFull) {
    rmSync(join(copy, 'dist/types'), { recursive: true, force: true });
    (await import(join(checkout, 'scripts/build/declarations.mjs'))).writeDeclarations(join(copy, 'dist/types'));
  }
  await run('npm pack --silent; mv tsetcd-*.tgz "$TARBALL"', copy);
}

/** Commits the checkout's sources to a new repository, and serves it. Returns a function that stops the server. */
async function publishSources(): Promise<() => void> {
  const base = join(dir, 'git');
  const git = `git --git-dir='${base}/tsetcd.git' --work-tree=. -c user.name=test -c user.email=test@example.com`;
  await run(`git init -q --bare '${base}/tsetcd.git'; ${git} add -A; ${git} commit -qm sources`, checkout);
  env.COMMIT = (await run(`${git} rev-parse HEAD`, checkout)).trim();
  // Serve the repository over git://, because Yarn Berry does not accept git+file URLs.
  const server = createServer((socket) => {
    const daemon = spawn('git', ['daemon', '--inetd', '--export-all', '--log-destination=none', `--base-path=${base}`]);
    pipeline(socket, daemon.stdin, () => undefined);
    pipeline(daemon.stdout, socket, () => undefined);
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  env.GIT_URL = `git://127.0.0.1:${server.address().port}/tsetcd.git`;
  return () => void server.close();
}

describe.runIf(existsSync(join(checkout, 'package.json')))('the packed package', () => {
  beforeAll(pack, timeout);
  if (isFull) beforeAll(publishSources, timeout);

  for (const [name, { manager, packages = '', files, script, isQuick }] of Object.entries(setups))
    it.runIf(isQuick || isFull)(`works with ${name}`, { timeout, concurrent: true }, async () => {
      const outer = join(dir, name.replace(/\W+/g, '-'));
      const project = join(outer, 'project');
      writeProject(project, files);
      if (manager === undefined) await run(`npm install "$TARBALL" ${packages}`, project);
      else await run(`npm install --no-save --prefix . ${manager}`, outer);
      expect(await run(script, project)).toMatch(/\bfine\b/);
      rmSync(outer, { recursive: true });
    });
});
