/** The project setups in which the package must work. A setup that worked with any release stays in this table. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { repoRoot } from '../../support/member.ts';

export interface Setup {
  /**
   * The npm package of a package manager to use instead of npm. `script` must then install `$TARBALL` or `$GIT_URL`.
   */
  readonly manager?: string;
  /** Additional packages for npm to install. */
  readonly packages?: string;
  readonly files: Readonly<Record<string, string>>;
  /** Shell commands, which must succeed and print "fine". */
  readonly script: string;
  /** If true, this setup runs by default. The other setups run only with TSETCD_FULL=1. */
  readonly isQuick?: boolean;
}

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
const faked = (fake: string, real: string): string =>
  `test('a member under fake timers', async () => { ${fake}; expect(await work()).toBe('fine'); ${real}; }, 30000);\n`;

const main = { 'main.mjs': imports + work + say };
/** The test program under sinon's fake timers. A real timer fails the process if a call hangs. */
const underSinon = `import sinon from 'sinon';\n${imports}${work}
setTimeout(() => process.exit(1), 60000).unref();
sinon.useFakeTimers({ toFake: ['setTimeout', 'setInterval', 'setImmediate', 'Date', 'performance'] });\n${say}`;
const esbuild = (format: 'esm' | 'cjs', out: string): string =>
  `esbuild main.mjs --bundle --platform=node --format=${format} --outfile=${out}; node ${out}`;
/** Makes other package managers use npm's registry. */
const registry = '"$(npm config get registry)"';

const resolverProgram = `import grpc from '@grpc/grpc-js';
import { connect, registerGrpcResolver, registerService } from 'tsetcd';
import { startMember } from 'tsetcd/server';
const member = await startMember({ listen: true });
const client = connect(member.endpoints);
await registerService(client, 'kv', member.endpoints[0].replace('http://', ''));
registerGrpcResolver(grpc, client);
const own = new grpc.Client('etcd:///kv', grpc.credentials.createInsecure());
own.makeUnaryRequest('/etcdserverpb.Maintenance/Status', (b) => b, (b) => b, Buffer.alloc(0), (error) => {
  console.log(error ?? 'fine');
  process.exit();
});`;

const overridden = (version: string): Setup => ({
  files: {
    ...main,
    'package.json': JSON.stringify({
      dependencies: { '@grpc/grpc-js': version },
      overrides: { '@grpc/grpc-js': version },
    }),
  },
  script: 'node main.mjs',
});

const typed = `${imports}export const client: import('tsetcd').Client = connect();\nvoid [startMember, EtcdError, rpc];\n`;
const compile = (module: string, resolution: string, files: string): string =>
  `tsc --strict --noEmit --target es2022 --lib es2023 --types node --module ${module} --moduleResolution ${resolution} ${files}`;

export const setups: Readonly<Record<string, Setup>> = {
  'npm, in less than 68 MB': {
    files: main,
    script: 'du -sm node_modules; test "$(du -sm node_modules | cut -f1)" -lt 68; node main.mjs',
  },
  pnpm: {
    manager: 'pnpm@12',
    files: main,
    script: `pnpm add --registry ${registry} "$TARBALL"; node main.mjs`,
    isQuick: true,
  },
  'Yarn 1': {
    manager: 'yarn@1',
    files: main,
    script: `YARN_REGISTRY=${registry} yarn add --cache-folder ../cache "$TARBALL"; node main.mjs`,
  },
  'Yarn Berry': {
    manager: '@yarnpkg/cli-dist@4',
    files: { ...main, 'yarn.lock': '' },
    script: `YARN_NPM_REGISTRY_SERVER=${registry} yarn add "tsetcd@file:$TARBALL"; yarn node main.mjs`,
  },
  Bun: { manager: 'bun', files: main, script: `bun add --registry ${registry} "$TARBALL"; bun main.mjs` },
  'npm from a git URL': { manager: 'npm@11', files: main, script: 'npm install "$GIT_URL"; node main.mjs' },
  'pnpm from a git URL': {
    manager: 'pnpm@12',
    files: main,
    script: `printf 'allowBuilds:\\n  "tsetcd@git+%s#%s": true\\n' "$GIT_URL" "$COMMIT" > pnpm-workspace.yaml
      pnpm add --registry ${registry} "$GIT_URL#$COMMIT"; node main.mjs`,
  },
  'Yarn 1 from a git URL': {
    manager: 'yarn@1',
    files: main,
    // With parallel downloads, Yarn 1 can corrupt its cache while it builds any git dependency.
    script: `YARN_REGISTRY=${registry} yarn add --cache-folder ../cache --network-concurrency 1 "$GIT_URL"; node main.mjs`,
  },
  'Yarn Berry from a git URL': {
    manager: '@yarnpkg/cli-dist@4',
    files: { ...main, 'yarn.lock': '' },
    script: `yarn config set approvedGitRepositories --json '["git://127.0.0.1:*/**"]'
      YARN_NPM_REGISTRY_SERVER=${registry} yarn add "tsetcd@$GIT_URL"; yarn node main.mjs`,
  },
  'Bun from a git URL': {
    manager: 'bun',
    files: main,
    script: `BUN_CONFIG_REGISTRY=${registry} bun add --trust "tsetcd@$GIT_URL"; bun main.mjs`,
  },
  Deno: {
    packages: 'deno',
    files: main,
    script: 'deno run -A node_modules/tsetcd/bin/tsetcd version >&2; deno run -A main.mjs',
  },
  'grpc-js overridden with 1.9': overridden('1.9'),
  'grpc-js overridden with 1.12': overridden('1.12'),
  "a resolver in the project's own grpc-js": {
    packages: '@grpc/grpc-js',
    files: { 'main.mjs': resolverProgram },
    script: 'node main.mjs',
  },
  'Rollup and only its resolver': {
    packages: 'rollup@4 @rollup/plugin-node-resolve',
    files: { ...main, 'out/package.json': '{ "type": "module" }' },
    script: 'rollup main.mjs -p node-resolve -f es -d out --silent; node out/main.js',
  },
  'esbuild for ES modules, without defining a global require': {
    packages: 'esbuild',
    files: { 'main.mjs': `${imports}${work}if (!('require' in globalThis)) ${say}` },
    script: esbuild('esm', 'out/main.mjs'),
  },
  'esbuild for CommonJS, under fake timers': {
    packages: 'esbuild sinon',
    files: { 'main.mjs': underSinon },
    script: esbuild('cjs', 'out/main.cjs'),
    isQuick: true,
  },
  webpack: {
    // Exclude webpack 5.114.5. Its minifier drops an assignment from TypeScript's output for `a?.b()`, which grpc-js
    // contains.
    packages: "'webpack@>=5 <5.114.5 || ^5.114.6' webpack-cli",
    files: main,
    script: 'webpack --mode=production --target=node --entry=./main.mjs --output-path=out; node out/main.js',
  },
  Vite: {
    packages: 'vite',
    files: { ...main, 'vite.config.mjs': 'export default { ssr: { noExternal: true } };' },
    script: 'vite build --ssr=main.mjs --outDir=out; node out/main.mjs',
  },
  ncc: {
    packages: '@vercel/ncc',
    files: { 'main.cjs': requires + work + say },
    script: 'ncc build main.cjs -o out; node out/index.cjs',
  },
  'Next.js': {
    packages: 'next react react-dom',
    files: {
      'app/layout.js': 'export default function Layout({ children }) { return <html><body>{children}</body></html>; }',
      'app/page.js': `${imports}${work}export default async function Page() { return <p>{await work()}</p>; }`,
    },
    // Next.js renders the page during the build.
    script: 'next build; cat .next/server/app/index.html',
  },
  'vitest under fake timers': {
    packages: 'vitest',
    files: {
      'a.test.mjs': `import { expect, test, vi } from 'vitest';\n${imports}${work}${faked('vi.useFakeTimers()', 'vi.useRealTimers()')}`,
    },
    script: 'vitest run; echo fine',
  },
  'jest under fake timers': {
    packages: 'jest',
    files: {
      'a.test.cjs': requires + work + faked('jest.useFakeTimers()', 'jest.useRealTimers()'),
      'b.test.cjs': readFileSync(join(repoRoot, 'examples/testing/jest.test.cjs'), 'utf8'),
    },
    script: "jest --testMatch '**/*.test.cjs'; echo fine",
    isQuick: true,
  },
  "sinon's fake timers": { packages: 'sinon', files: { 'main.mjs': underSinon }, script: 'node main.mjs' },
  'TypeScript 5 without skipLibCheck': {
    packages: 'typescript@5 @types/node@26',
    files: { 'main.ts': typed, 'main.mts': typed },
    script: [
      compile('commonjs', 'node10', 'main.ts'),
      compile('node16', 'node16', 'main.ts main.mts'),
      compile('nodenext', 'nodenext', 'main.ts main.mts'),
      compile('esnext', 'bundler', 'main.mts'),
      'echo fine',
    ].join('\n'),
  },
};
