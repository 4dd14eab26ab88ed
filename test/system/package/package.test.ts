// Packs the npm package, installs it in an empty project, and compiles and runs a program against it. Also tests that a
// fresh clone starts with one command.
// @module-tag first
import { execFileSync, spawn, spawnSync } from 'node:child_process';
import {
  cpSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { dirname, join } from 'node:path';
import { beforeAll, describe, expect, it } from 'vitest';
import { freePorts, httpGet, scratch, repoRoot } from '../../support/member.ts';
import { until } from '../../support/wait.mjs';

const temp = scratch();
/** The paths contain spaces and non-ASCII letters, as many home directories do. */
const clone = join(temp.dir, 'a clöne');
const project = join(temp.dir, 'proj ect');

const env = {
  ...process.env,
  npm_config_offline: 'true',
  npm_config_registry: 'http://127.0.0.1:9/',
  NODE_OPTIONS: '',
  NO_COLOR: '1',
  FORCE_COLOR: undefined,
};
const manifest = JSON.parse(readFileSync(join(repoRoot, 'package.json'), 'utf8')) as {
  dependencies: Record<string, string>;
};

/** Copies the source tree without dependencies, build output or tests. */
function copyTree(): void {
  mkdirSync(clone);
  const skipped = new Set(['node_modules', 'dist', '.git', '.cache', 'test']);
  for (const name of readdirSync(repoRoot))
    if (!skipped.has(name)) cpSync(join(repoRoot, name), join(clone, name), { recursive: true });
  symlinkSync(join(repoRoot, 'node_modules'), join(clone, 'node_modules'));
}

const link = (name: string): void => {
  const to = join(project, 'node_modules', name);
  mkdirSync(dirname(to), { recursive: true });
  symlinkSync(join(repoRoot, 'node_modules', name), to);
};

const node = (args: readonly string[], cwd = project): { status: number | null; stdout: string; stderr: string } => {
  const r = spawnSync(process.execPath, args, { cwd, encoding: 'utf8', timeout: 300_000, env });
  return { status: r.status, stdout: r.stdout, stderr: r.stderr };
};

const flags = async (dir: string): Promise<{ args: string[]; url: string }> => {
  const [client = 0, peer = 0] = await freePorts(2);
  const url = `http://127.0.0.1:${client}`;
  return {
    url,
    args: [
      '--data-dir',
      dir,
      '--listen-client-urls',
      url,
      '--advertise-client-urls',
      url,
      '--listen-peer-urls',
      `http://127.0.0.1:${peer}`,
    ],
  };
};

beforeAll(() => {
  copyTree();
}, 60_000);

describe('a fresh clone', () => {
  it('builds itself on the first start, and does not rebuild on the second', async () => {
    const built = join(clone, 'dist/.built');
    const at: number[] = [];
    for (let i = 0; i < 2; i++) {
      const { args, url } = await flags(join(temp.dir, 'from-start'));
      const child = spawn(process.execPath, [join(clone, 'scripts/run.mjs'), 'server', ...args], {
        cwd: temp.dir,
        env,
        stdio: ['ignore', 'ignore', 'pipe'],
      });
      let log = '';
      child.stderr.setEncoding('utf8').on('data', (d: string) => (log += d));
      const exit = new Promise((resolve) => child.once('exit', (_code, signal) => resolve(signal)));
      await until(
        `the member:\n${log}`,
        () =>
          httpGet(`${url}/health`).then(
            (r) => r.status === 200,
            () => false,
          ),
        // The first start has to install the dependencies and build everything.
        240_000,
      );
      expect(log.includes('Building')).toBe(i === 0);
      // The member must run in the spawned process itself, so that it receives signals and `ps` shows its arguments.
      expect(readFileSync(`/proc/${child.pid}/cmdline`, 'latin1')).toContain('--listen-client-urls');
      child.kill('SIGTERM');
      expect(await exit).toBe('SIGTERM');
      expect(log).toContain('"msg":"closed etcd server"');
      at.push(statSync(built).mtimeMs);
    }
    expect(at[1]).toBe(at[0]);
  }, 300_000);

  it('stops the member when npm start receives SIGTERM', async () => {
    const { args, url } = await flags(join(temp.dir, 'npm-start'));
    const serves = (): Promise<boolean> =>
      httpGet(`${url}/health`).then(
        (r) => r.status === 200,
        () => false,
      );
    const npm = spawn('npm', ['start', '--', ...args], { cwd: clone, stdio: 'ignore', env });
    await until('the member', serves, 60_000);
    npm.kill('SIGTERM');
    await until('its end', async () => !(await serves()), 60_000);
  }, 120_000);

  it('runs npx tsetcd put foo bar', async () => {
    const { args, url } = await flags(join(temp.dir, 'npx'));
    const member = spawn(process.execPath, [join(clone, 'bin/tsetcd'), 'server', ...args], { stdio: 'ignore', env });
    try {
      await until('the member', () =>
        httpGet(`${url}/health`).then(
          (r) => r.status === 200,
          () => false,
        ),
      );
      const npx = (...words: string[]): string =>
        execFileSync('npx', ['--offline', 'tsetcd', ...words, `--endpoints=${url}`], {
          cwd: clone,
          env,
          encoding: 'utf8',
        });
      expect(npx('put', 'foo', 'bar')).toBe('OK\n');
      expect(npx('get', 'foo')).toBe('foo\nbar\n');
      // The program also works through a symlink named etcdctl in another directory.
      const tool = join(temp.dir, 'etcdctl');
      symlinkSync(join(clone, 'bin/tsetcd'), tool);
      expect(
        execFileSync(tool, ['get', 'foo', '--print-value-only', `--endpoints=${url}`], { env, encoding: 'utf8' }),
      ).toBe('bar\n');
    } finally {
      member.kill('SIGKILL');
    }
  }, 240_000);
});

describe('the packed package in an empty project', () => {
  beforeAll(() => {
    execFileSync('npm', ['pack', '--pack-destination', temp.dir], { cwd: clone, env, stdio: 'pipe' });
    const tarball = readdirSync(temp.dir).find((n) => n.endsWith('.tgz')) ?? '';
    mkdirSync(join(project, 'node_modules/tsetcd'), { recursive: true });
    execFileSync('tar', [
      '-xzf',
      join(temp.dir, tarball),
      '-C',
      join(project, 'node_modules/tsetcd'),
      '--strip-components=1',
    ]);
    for (const name of [
      ...Object.keys(manifest.dependencies),
      '@types/node',
      'typescript',
      'vitest',
      'vite',
      'valibot',
    ])
      link(name);
    writeFileSync(join(project, 'package.json'), '{"name":"project","version":"1.0.0","type":"module","private":true}');
    cpSync(join(repoRoot, 'test/system/package/example'), join(project, 'src'), { recursive: true });
    // The file has another name in this repository, so that our own vitest run does not pick it up.
    renameSync(join(project, 'src/member.vitest.ts'), join(project, 'src/member.test.ts'));
  }, 600_000);

  it('contains the runtime files and no development files', () => {
    const inside = readdirSync(join(project, 'node_modules/tsetcd'), { recursive: true, encoding: 'utf8' });
    for (const needed of [
      'bin/tsetcd',
      'bin/load.cjs',
      'dist/member.cjs',
      'dist/client.js',
      'dist/server.js',
      'dist/testing.js',
      'dist/sbom.cdx.json',
      'dist/workers/disk.cjs',
      'LICENSE',
      'README.md',
      'examples/live-config.ts',
      'deploy/tsetcd.service',
    ])
      expect(inside).toContain(needed);
    expect(
      inside.filter(
        (n) => !/^(examples|node_modules)\//.test(n) && /^(src|test|scripts)\b|\.ts$/.test(n) && !n.endsWith('.d.ts'),
      ),
    ).toEqual([]);
    for (const n of inside.filter((f) => f.endsWith('.d.ts')))
      expect(readFileSync(join(project, 'node_modules/tsetcd', n), 'utf8'), n).not.toMatch(/from '\.[^']*\.ts'/);
  });

  it.each([
    ['NodeNext', 'NodeNext'],
    ['ESNext', 'Bundler'],
  ])(
    'compiles under strict with its types (module %s, resolution %s)',
    (module, moduleResolution) => {
      const options = {
        ...{
          module,
          moduleResolution,
          target: 'ES2023',
          lib: ['ES2023'],
          types: ['node'],
          outDir: 'out',
          rootDir: 'src',
        },
        ...{ strict: true, noUncheckedIndexedAccess: true, exactOptionalPropertyTypes: true, skipLibCheck: false },
      };
      // Leave out the vitest example, so that vitest's own declarations are not checked.
      writeFileSync(
        join(project, 'tsconfig.json'),
        JSON.stringify({ compilerOptions: options, files: ['src/run.ts', 'src/client.ts', 'src/types.ts'] }),
      );
      const r = node(['node_modules/typescript/bin/tsc', '-p', '.']);
      expect(r.stdout).toBe('');
      expect(r.status).toBe(0);
    },
    300_000,
  );

  it.each([
    ['Node16', 'Node16'],
    ['CommonJS', 'Bundler'],
  ])(
    'compiles and runs in a CommonJS project (module %s, resolution %s)',
    (module, moduleResolution) => {
      const dir = join(project, 'required');
      rmSync(dir, { recursive: true, force: true });
      mkdirSync(dir);
      writeFileSync(join(dir, 'package.json'), '{"type":"commonjs"}');
      const source = `import { startMember } from 'tsetcd/server';
import { connect, type Client } from 'tsetcd';
void (async () => {
  const member = await startMember({ listen: true });
  const client: Client = connect({ endpoints: member.endpoints });
  await client.put('k', 'required');
  console.log(await member.client.getText('k'));
  client.close();
  await member.close();
})();
`;
      writeFileSync(join(dir, 'main.ts'), source);
      const options = {
        module,
        moduleResolution,
        target: 'ES2022',
        lib: ['ES2023'],
        types: ['node'],
        strict: true,
        skipLibCheck: false,
      };
      writeFileSync(join(dir, 'tsconfig.json'), JSON.stringify({ compilerOptions: options, files: ['main.ts'] }));
      expect(node(['node_modules/typescript/bin/tsc', '-p', dir])).toEqual({ status: 0, stdout: '', stderr: '' });
      expect(node([join(dir, 'main.js')])).toEqual({ status: 0, stdout: 'required\n', stderr: '' });
    },
    300_000,
  );

  it('runs embedded members and lets the process exit afterwards', () => {
    const r = node(['out/run.js', join(project, 'data')]);
    expect(r.stderr).toBe('');
    expect(r.stdout).toBe('["hello","hello again"]\nkept\n');
    expect(r.status).toBe(0);
  });

  it('runs an embedded member inside a vitest test', () => {
    const r = node(['node_modules/vitest/vitest.mjs', 'run', '--root', '.', 'src/member.test.ts']);
    expect(r.stdout + r.stderr).toMatch(/Tests +2 passed/);
    expect(r.status).toBe(0);
  });

  it('starts test clusters in vitest and node:test, as the manual shows', () => {
    cpSync(join(project, 'node_modules/tsetcd/examples/testing'), join(project, 'shown'), { recursive: true });
    const vitest = node(['node_modules/vitest/vitest.mjs', 'run', '--root', '.', 'shown/vitest.test.mjs']);
    expect(vitest).toMatchObject({ status: 0, stdout: expect.stringMatching(/Tests +1 passed/) });
    const builtIn = node(['--test', '--test-reporter=tap', 'shown/node.test.mjs']);
    expect(builtIn).toMatchObject({ status: 0, stdout: expect.stringContaining('# pass 1') });
  });

  it('runs the tsetcd command through its bin link', async () => {
    mkdirSync(join(project, 'node_modules/.bin'));
    symlinkSync('../tsetcd/bin/tsetcd', join(project, 'node_modules/.bin/tsetcd'));
    const program = join(project, 'node_modules/.bin/tsetcd');
    expect(statSync(program).mode & 0o111).toBe(0o111);
    const { args, url } = await flags(join(project, 'default.etcd'));
    const member = spawn(program, ['server', ...args], { stdio: 'ignore', env });
    try {
      await until('the member', () =>
        httpGet(`${url}/health`).then(
          (r) => r.status === 200,
          () => false,
        ),
      );
      expect(execFileSync(program, ['put', 'foo', 'bar', `--endpoints=${url}`], { encoding: 'utf8', env })).toBe(
        'OK\n',
      );
      expect(existsSync(join(project, 'default.etcd/member/wal'))).toBe(true);
      // The client must work when a project bundles it as ESM or CommonJS, and when it is loaded with `require`.
      const bundler = join(repoRoot, 'node_modules/esbuild/bin/esbuild');
      const source = join(project, 'src/bundled.mjs');
      for (const [format, out] of [
        ['esm', 'bundled.mjs'],
        ['cjs', 'bundled.cjs'],
      ] as const) {
        const made = join(temp.dir, out);
        execFileSync(bundler, [source, '--bundle', '--platform=node', `--format=${format}`, `--outfile=${made}`], {
          env,
          stdio: 'pipe',
        });
        expect(node([made, url])).toEqual({ status: 0, stdout: 'bar\n', stderr: '' });
      }
      const required =
        "require('tsetcd').connect({ endpoints: [process.argv[1]] }).getText('foo').then((t) => { console.log(t); process.exit(); })";
      expect(node(['-e', required, url])).toEqual({ status: 0, stdout: 'bar\n', stderr: '' });
    } finally {
      member.kill('SIGKILL');
    }
  });
});
