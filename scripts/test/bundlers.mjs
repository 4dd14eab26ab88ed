// Tests the packed library with bundlers, runtimes and test runners from the npm registry, and prints the table for
// docs/guides/installing.md. Takes several minutes, mostly in npm.
//
//     node scripts/test/bundlers.mjs                 all tools
//     node scripts/test/bundlers.mjs webpack vite    only the named ones
import { execFileSync, spawnSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';

const top = join(dirname(fileURLToPath(import.meta.url)), '../..');
const scratch = mkdtempSync(join(tmpdir(), 'tsetcd-bundlers-'));

/** The test program. It uses a network client, a watch, and a member with a data directory and worker threads. */
const work = `
const { mkdtempSync, rmSync } = process.getBuiltinModule('node:fs');
async function work() {
  const dataDir = mkdtempSync('data-');
  const member = await startMember({ dataDir, listen: true });
  const client = connect({ endpoints: member.endpoints });
  const watcher = client.watch('a');
  await client.put('a', '1');
  for await (const { events } of watcher) if (String(events[0].kv.value) === '1') break;
  const refused = await member.client.get('a', { revision: 99 }).catch((error) => error);
  if (!(refused instanceof EtcdError)) throw new Error('two copies of a class');
  await client.call(rpc.Auth.userAdd, { name: 'root', password: 'x' });
  client.close();
  await member.close();
  // This loads another dependency, which makes the certificate.
  const flags = { 'auto-tls': true, 'listen-client-urls': 'https://127.0.0.1:0' };
  await (await startMember({ dataDir, listen: true, flags })).close();
  rmSync(dataDir, { recursive: true });
  return 'fine';
}
`;
const imports = "import { connect, EtcdError, rpc } from 'tsetcd';\nimport { startMember } from 'tsetcd/server';\n";
const requires =
  "const { connect, EtcdError, rpc } = require('tsetcd');\nconst { startMember } = require('tsetcd/server');\n";
const say = 'work().then(console.log);\n';
const faked = (fake, real) =>
  `test('a member under fake timers', async () => { ${fake}; expect(await work()).toBe('fine'); ${real}; }, 30000);\n`;

/** Timeout for one command, ms. Installing takes minutes on a slow machine. */
const stepMs = 10 * 60_000;

const node = [process.execPath];
const bin = (name) => join('node_modules/.bin', name);
/**
 * For each tool: the packages to install, the project's files, and the commands to run. The last command must print
 * "fine" or pass its tests.
 */
const ways = {
  esbuild: {
    packages: ['esbuild'],
    files: { 'main.mjs': imports + work + say },
    run: [
      [bin('esbuild'), 'main.mjs', '--bundle', '--platform=node', '--format=esm', '--outfile=out/main.mjs'],
      [...node, 'out/main.mjs'],
    ],
  },
  webpack: {
    packages: ['webpack@5', 'webpack-cli'],
    files: { 'main.mjs': imports + work + say },
    run: [
      [bin('webpack'), '--mode=production', '--target=node', '--entry=./main.mjs', '--output-path=out'],
      [...node, 'out/main.js'],
    ],
  },
  vite: {
    packages: ['vite'],
    files: { 'main.mjs': imports + work + say, 'vite.config.mjs': 'export default { ssr: { noExternal: true } };' },
    run: [
      [bin('vite'), 'build', '--ssr=main.mjs', '--outDir=out'],
      [...node, 'out/main.mjs'],
    ],
  },
  '@vercel/ncc': {
    packages: ['@vercel/ncc'],
    files: { 'main.cjs': requires + work + say },
    run: [
      [bin('ncc'), 'build', 'main.cjs', '-o', 'out'],
      [...node, 'out/index.cjs'],
    ],
  },
  next: {
    packages: ['next', 'react', 'react-dom'],
    files: {
      'app/layout.js': 'export default function Layout({ children }) { return <html><body>{children}</body></html>; }',
      'app/page.js': `${imports}${work}export default async function Page() { return <p>{await work()}</p>; }`,
    },
    // Next.js renders the page during the build.
    run: [
      [bin('next'), 'build'],
      [
        ...node,
        '-e',
        "console.log(/fine/.exec(require('fs').readFileSync('.next/server/app/index.html','utf8'))?.[0])",
      ],
    ],
  },
  vitest: {
    packages: ['vitest'],
    files: {
      'a.test.mjs': `import { expect, test, vi } from 'vitest';\n${imports}${work}${faked('vi.useFakeTimers()', 'vi.useRealTimers()')}`,
    },
    run: [[bin('vitest'), 'run']],
  },
  jest: {
    packages: ['jest'],
    files: {
      'a.test.cjs': requires + work + faked('jest.useFakeTimers()', 'jest.useRealTimers()'),
      'b.test.cjs': readFileSync(join(top, 'examples/testing/jest.test.cjs'), 'utf8'),
      'jest.config.cjs': "module.exports = { testMatch: ['**/*.test.cjs'] };",
    },
    run: [[bin('jest')]],
  },
  sinon: {
    packages: ['sinon'],
    files: {
      'main.mjs': `import sinon from 'sinon';\n${imports}${work}sinon.useFakeTimers({ toFake: ['setTimeout', 'setInterval', 'setImmediate', 'Date', 'performance'] });\n${say}`,
    },
    run: [[...node, 'main.mjs']],
  },
  bun: {
    packages: ['bun'],
    scripts: true,
    files: { 'main.mjs': imports + work + say },
    run: [[bin('bun'), 'main.mjs']],
  },
  deno: {
    packages: ['deno'],
    scripts: true,
    files: { 'main.mjs': imports + work + say },
    run: [[bin('deno'), 'run', '-A', 'main.mjs']],
  },
};

const rows = [];
try {
  execFileSync('npm', ['pack', '--ignore-scripts', '--pack-destination', scratch], { cwd: top, stdio: 'ignore' });
  const [tarball = ''] = readdirSync(scratch);
  for (const name of process.argv.length > 2 ? process.argv.slice(2) : Object.keys(ways)) {
    const { packages, files, run, scripts = false } = ways[name];
    const project = join(scratch, name.replace(/\W/g, ''));
    mkdirSync(project);
    writeFileSync(join(project, 'package.json'), '{ "private": true }');
    for (const [file, text] of Object.entries(files)) {
      mkdirSync(dirname(join(project, file)), { recursive: true });
      writeFileSync(join(project, file), text);
    }
    const step = ([command, ...args]) =>
      spawnSync(command, args, {
        cwd: project,
        encoding: 'utf8',
        timeout: stepMs,
        env: { ...process.env, NEXT_TELEMETRY_DISABLED: '1' },
      });
    const flags = ['--no-audit', '--no-fund', ...(scripts ? [] : ['--ignore-scripts'])];
    const steps = [['npm', 'install', ...flags, join(scratch, tarball), ...packages], ...run];
    let last;
    let failed = '';
    for (const command of steps) {
      last = step(command);
      failed = command.join(' ');
      if (last.status !== 0) break;
    }
    const fine = last.status === 0 && (/test|jest/.test(name) || last.stdout.includes('fine'));
    const [first] = packages[0].replace(/(?<=.)@.*$/, '').split(' ');
    let version = '';
    try {
      version = JSON.parse(readFileSync(join(project, 'node_modules', first, 'package.json'), 'utf8')).version;
    } catch {
      // The tool could not be installed; the reason is printed below.
    }
    rows.push(`| ${name} ${version} | ${fine ? 'yes' : 'no'} |`);
    if (!fine) {
      process.exitCode = 1;
      console.error(
        `${name}: ${failed}: ${last.error ?? last.signal ?? last.status}\n${(last.stderr + last.stdout).trim().slice(-1500)}\n`,
      );
    }
    rmSync(project, { recursive: true, force: true });
  }
} finally {
  rmSync(scratch, { recursive: true, force: true });
}
console.log(rows.join('\n'));
