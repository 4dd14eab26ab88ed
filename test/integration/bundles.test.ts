// What the build makes of the sources: bundles that are read as Latin-1.
import { execFileSync } from 'node:child_process';
import { existsSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { build } from 'esbuild';
import { describe, expect, it, onTestFinished } from 'vitest';
import { clientRootCommand } from '../../src/commands/client-commands.ts';
import { frequentRootCommand } from '../../src/commands/frequent-commands.ts';
import { run as runProcess, scratch, repoRoot } from '../support/member.ts';
import { startMember } from '../../src/server/embed.ts';

describe('the bundles', () => {
  it.each(['cli.cjs', 'frequent.cjs', 'member.cjs'])('are ASCII: %s', (name) => {
    expect(/[^\0-\x7f].{0,40}/.exec(readFileSync(join(repoRoot, 'dist', name), 'latin1'))?.[0]).toBeUndefined();
  });

  // Another Node than the one that built keeps what it compiles by itself.
  const built = existsSync(join(repoRoot, 'dist', `cli-${process.version}-${process.arch}.cache`));
  it.runIf(built).each(['cli.cjs', 'frequent.cjs', 'member.cjs'])(
    'ship with a code cache that V8 accepts: %s',
    (name) => {
      const file = JSON.stringify(join(repoRoot, 'dist', name));
      const check = `const { cacheFile, compile } = require('./bin/load.cjs');
process.stdout.write(String(compile(${file}, require('node:fs').readFileSync(cacheFile(${file}))).cachedDataRejected))`;
      expect(execFileSync(process.execPath, ['-e', check], { cwd: repoRoot, encoding: 'utf8' })).toBe('false');
    },
  );

  const { frequent, toolFor } = createRequire(import.meta.url)(join(repoRoot, 'bin/load.cjs')) as {
    frequent: readonly string[];
    toolFor: (program: string, args: readonly string[]) => string;
  };

  it('include a separate bundle with exactly the frequently used commands', () => {
    expect(frequentRootCommand.commands?.map((c) => c.name)).toEqual(frequent);
    expect(clientRootCommand.commands).toEqual(expect.arrayContaining([...(frequentRootCommand.commands ?? [])]));
  });

  it.each([
    ['frequent.cjs', 'tsetcd', 'put a b'],
    ['frequent.cjs', 'etcdctl', '--endpoints=x:1 --user=member get a'],
    ['frequent.cjs', 'tsetcd', 'lease --help'],
    ['cli.cjs', 'tsetcd', '--user put member list'],
    ['cli.cjs', 'tsetcd', '--debug put a b'],
    ['cli.cjs', 'tsetcd', '__complete put'],
    ['cli.cjs', 'tsetcd', 'version'],
    ['cli.cjs', 'tsetcd', ''],
    ['cli.cjs', 'etcdutl', 'get'],
  ])('are selected by the command name: %s for %s %s', (bundle, program, line) => {
    expect(toolFor(program, line.split(' ').filter(Boolean))).toBe(bundle);
  });

  it('accept non-ASCII arguments such as 1µs', () => {
    const args = ['server', '--check-config', '--warning-unary-request-duration=1µs'];
    expect(execFileSync(process.execPath, [join(repoRoot, 'bin/tsetcd'), ...args], { encoding: 'utf8' })).toContain(
      'warning-unary-request-duration',
    );
  });
});

// Whoever requires the package, or has it in a bundle of their own: without the files beside it.
describe('the built library', () => {
  it('has no destructuring assignments in shared chunks, which break under Next.js', () => {
    const chunks = join(repoRoot, 'dist/chunks');
    // Chunks of earlier builds stay for a day.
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
      // Elsewhere: nothing of this project is beside it but what it is run in.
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
  // Other classes may share their name with one in a package.
  const errorClasses = readdirSync(join(repoRoot, 'src'), { recursive: true, encoding: 'utf8' })
    .filter((file) => file.endsWith('.ts'))
    .flatMap((file) => read('src', file).match(/(?<=^export class )\w*Error\w*/gm) ?? []);

  it.each([
    ...['cli.cjs', 'frequent.cjs', 'member.cjs'].map((name) => ({ name, files: [name, ...list('lib', '.cjs')] })),
    { name: 'the imported library', files: library('.js') },
    { name: 'the required library', files: library('.cjs') },
  ])('define each error class once: $name', ({ files }) => {
    // A worker is a program of its own, which the others embed as a string.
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

  it('contain the versions that package.json pins', () => {
    const { 'fs-native-extensions': _native, ...pinned } = JSON.parse(read('package.json')).dependencies;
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
  expect(stdout).toContain('metadata:\n  name: n\n');
});
