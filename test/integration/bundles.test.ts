// Tests the built bundles. They must be ASCII, since they are loaded as Latin-1.
import { execFileSync, spawnSync } from 'node:child_process';
import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { build } from 'esbuild';
import { describe, expect, it, onTestFinished } from 'vitest';
import { run as runProcess, scratch, repoRoot } from '../support/member.ts';
import { startMember } from '../../src/server/embed.ts';

describe('the bundles', () => {
  const programs = ['member.cjs', ...readdirSync(join(repoRoot, 'dist/cli')).map((name) => `cli/${name}`)]
    .filter((name) => name.endsWith('.cjs'))
    .map((name) => join(repoRoot, 'dist', name));

  it('are ASCII', () => {
    expect(programs.filter((file) => /[^\0-\x7f]/.test(readFileSync(file, 'latin1')))).toEqual([]);
  });

  // V8 code caches are valid only for the Node version that built them.
  const built = existsSync(join(repoRoot, 'dist', `member-${process.version}-${process.arch}.cache`));
  it.runIf(built)('ship with code caches that V8 accepts', () => {
    const check = `const { cacheFile, compile } = require('./bin/load.cjs');
const cached = process.argv.slice(1).filter((file) => fs.existsSync(cacheFile(file)));
const rejected = cached.filter((file) => compile(file, fs.readFileSync(cacheFile(file))).cachedDataRejected !== false);
JSON.stringify({ cached, rejected })`;
    const output = execFileSync(process.execPath, ['-p', check, ...programs], { cwd: repoRoot, encoding: 'utf8' });
    const { cached, rejected } = JSON.parse(output);
    expect(rejected).toEqual([]);
    // Only the large chunks of rare commands may have none.
    const lacking = programs.filter((file) => !cached.includes(file));
    expect(lacking.filter((file) => readFileSync(file).length <= 200_000)).toEqual([]);
    expect(lacking.length).toBeLessThanOrEqual(2);
  });

  it.each(['put a b', '--user put member list', 'endpoint health', 'alarm list'])(
    'load neither other commands nor TLS for %s',
    (line) => {
      const script = `const { linkChunks, openDist } = require('./bin/load.cjs');
const bundle = openDist(path.resolve('dist'));
let text = '';
linkChunks((name) => ((text += fs.readFileSync('dist/' + name)), bundle(name))).runProgram('tsetcd', process.argv.slice(1)).then(() =>
  console.error(JSON.stringify({ backup: text.includes('backupCommand='), tls: process.moduleLoadList.includes('NativeModule tls') })));`;
      const { stderr } = spawnSync(process.execPath, ['-e', script, '--', ...line.split(' '), '--help'], {
        cwd: repoRoot,
        encoding: 'utf8',
      });
      expect(JSON.parse(stderr)).toEqual({ backup: false, tls: false });
    },
  );

  it("load only its lines' commands for a piped shell", () => {
    const script = `const { linkChunks, openDist } = require('./bin/load.cjs');
const bundle = openDist(path.resolve('dist'));
let text = '';
linkChunks((name) => ((text += fs.readFileSync('dist/' + name)), bundle(name))).runProgram('tsetcd', ['shell'], {}).then((code) =>
  console.error(JSON.stringify({ code, loaded: ['put', 'backup'].filter((name) => text.includes(name + 'Command=')) })));`;
    const load = (input: string): unknown =>
      JSON.parse(spawnSync(process.execPath, ['-e', script], { cwd: repoRoot, encoding: 'utf8', input }).stderr);
    expect(load('# a comment\n\nput --help\nversion\nexit\n')).toEqual({ code: 0, loaded: ['put'] });
    // An abbreviation may name any command.
    expect(load('pu --help\n')).toEqual({ code: 0, loaded: ['put', 'backup'] });
  });

  it('stay available to a running command after an upgrade has removed them', async () => {
    const { dir } = scratch();
    mkdirSync(join(dir, 'cli'));
    for (const name of ['main', 'late']) writeFileSync(join(dir, `cli/${name}.cjs`), 'module.exports = __filename');
    const bundle = createRequire(import.meta.url)(join(repoRoot, 'bin/load.cjs')).openDist(dir);
    const first = bundle('cli/main.cjs');
    // Wait until the loader has read all chunks into memory, in alphabetical order. Only then does it return the
    // changed main.cjs instead of the one in Node's module cache.
    writeFileSync(join(dir, 'cli/main.cjs'), 'module.exports = 2');
    await expect.poll(() => bundle('cli/main.cjs')).not.toBe(first);
    rmSync(join(dir, 'cli'), { recursive: true });
    expect(bundle('cli/late.cjs')).toContain('late.cjs');
  });

  it('accept non-ASCII arguments such as 1µs', () => {
    const args = ['server', '--check-config', '--warning-unary-request-duration=1µs'];
    expect(execFileSync(process.execPath, [join(repoRoot, 'bin/tsetcd'), ...args], { encoding: 'utf8' })).toContain(
      'warning-unary-request-duration',
    );
  });
});

// Users may `require` the library, or bundle it into their own program without the package's other files.
describe('the built library', () => {
  it('has no destructuring assignments in shared chunks, which break under Next.js', () => {
    const chunks = join(repoRoot, 'dist/chunks');
    // Skip the chunks of earlier builds, which stay in dist/ for a day.
    const former = readFileSync(join(repoRoot, 'dist/.npmignore'), 'utf8').split('\n');
    const current = readdirSync(chunks).filter((name) => !former.includes(`/chunks/${name}`));
    const texts = current.map((name) => readFileSync(join(chunks, name), 'utf8'));
    expect(texts.flatMap((text) => /^\s+\(\{.*\} = .*/m.exec(text)?.[0] ?? [])).toEqual([]);
  });

  const temp = scratch();
  const program = (name: string, text: string): string => {
    const file = join(temp.dir, name);
    writeFileSync(file, text);
    return file;
  };
  const run = (file: string): string => execFileSync(process.execPath, [file], { encoding: 'utf8', cwd: repoRoot });

  it('shares error classes between the CommonJS client and server entry points', () => {
    const file = program(
      'both.cjs',
      `const { EtcdError, LeaseExpiredError, Mutex, Session } = require(${JSON.stringify(join(repoRoot, 'dist/client.cjs'))});
const { startMember } = require(${JSON.stringify(join(repoRoot, 'dist/server.cjs'))});
startMember().then(async (member) => {
  const refused = await member.client.get('a', { revision: 99 }).catch((error) => error);
  const session = await Session.create(member.client);
  await member.client.revokeLease(session.lease);
  const lost = await new Mutex(session, 'm').lock().catch((error) => error);
  console.log(refused instanceof EtcdError, refused.reason, lost instanceof LeaseExpiredError);
  await member.close();
});`,
    );
    expect(run(file)).toBe('true futureRev true\n');
  });

  it.each([
    ['esm', 'mjs', 'server.js'],
    ['cjs', 'cjs', 'server.js'],
    ['cjs', 'cjs', 'server.cjs'],
  ] as const)(
    "runs a member's worker threads when bundled into an application (%s.%s of %s)",
    async (format, extension, entry) => {
      const source = program(
        'member.mjs',
        `import { startMember } from ${JSON.stringify(join(repoRoot, 'dist', entry))};
startMember({ dataDir: ${JSON.stringify(join(temp.dir, `data-${format}-${entry}`))} }).then(async ({ client, close }) => {
  await client.call(rpc.Auth.userAdd, { name: 'root', password: 'x' });
  console.log('added');
  await close();
});
import { rpc } from ${JSON.stringify(join(repoRoot, 'dist/client.js'))};`,
      );
      const outfile = join(temp.dir, `bundle.${extension}`);
      await build({ entryPoints: [source], bundle: true, platform: 'node', format, outfile, logLevel: 'error' });
      // The bundle is in a temporary directory, with none of the project's files next to it.
      expect(run(outfile)).toBe('added\n');
    },
  );
});

describe('the files of one program', () => {
  const read = (...path: string[]): string => readFileSync(join(repoRoot, ...path), 'utf8');
  const list = (dir: string, extension: string): string[] =>
    readdirSync(join(repoRoot, 'dist', dir))
      .map((name) => `${dir}/${name}`)
      .filter((file) => file.endsWith(extension) && !read('dist/.npmignore').includes(file));
  const library = (extension: string): string[] => [
    ...['client', 'server', 'testing'].map((name) => name + extension),
    ...list('chunks', extension),
  ];
  // Check only error classes, since other classes may share a name with one in a dependency.
  const errorClasses = readdirSync(join(repoRoot, 'src'), { recursive: true, encoding: 'utf8' })
    .filter((file) => file.endsWith('.ts'))
    .flatMap((file) => read('src', file).match(/(?<=^export class )\w*Error\w*/gm) ?? []);

  it.each([
    { name: 'the server', files: ['member.cjs', ...list('lib', '.cjs')] },
    { name: 'the command line', files: [...list('cli', '.cjs'), ...list('lib', '.cjs')] },
    { name: 'the imported library', files: library('.js') },
    { name: 'the required library', files: library('.cjs') },
  ])('define each error class once: $name', ({ files }) => {
    // Ignore the worker sources that are embedded as strings, since each worker is a separate program.
    const workers = /embeddedWorkerSources ?= ?\{.*workerFileUrl ?=/s;
    const defined = files.flatMap(
      (file) =>
        read('dist', file)
          .replace(workers, '')
          .match(/\b\w+(?= ?= ?class\b)/g) ?? [],
    );
    const count = (names: string[], name: string): number => names.filter((other) => other === name).length;
    expect(defined).toContain('RpcError');
    expect(errorClasses.filter((name) => count(defined, name) > count(errorClasses, name))).toEqual([]);
  });

  it("contain AWS's SDK only in a file of its own, which is read on first use", () => {
    const programs = ['member.cjs', 'client.cjs', 'server.cjs', 'lib/aws-sdk.cjs'].concat(
      readdirSync(join(repoRoot, 'dist/cli')).map((name) => `cli/${name}`),
    );
    const withSdk = programs.filter((name) => name.endsWith('.cjs') && read(`dist/${name}`).includes('smithy.api#'));
    expect(withSdk).toEqual(['lib/aws-sdk.cjs']);
  });

  it('contain the versions that package.json pins', () => {
    const { dependencies, devDependencies } = JSON.parse(read('package.json'));
    const { 'fs-native-extensions': _native, ...pinned } = dependencies;
    pinned['@grpc/grpc-js'] = devDependencies['@grpc/grpc-js'];
    const bundled = JSON.parse(read('dist/sbom.cdx.json')).components.map(({ name, version }) => [name, version]);
    expect(bundled).toEqual(expect.arrayContaining(Object.entries(pinned)));
  });
});

it('the built program decodes a Kubernetes object with the schema in dist/lib', async () => {
  const member = await startMember({ listen: true });
  onTestFinished(() => member.close());
  await member.client.put('k', 'k8s\0\n\x0f\n\x02v1\x12\x09ConfigMap\x12\x05\n\x03\n\x01n');
  const args = ['get', 'k', '--decode=auto', `--endpoints=${member.endpoints.join()}`];
  const { stdout } = await runProcess(process.execPath, [join(repoRoot, 'bin/tsetcd'), ...args]);
  expect(stdout).toContain('metadata:\n  name: "n"\n');
});
