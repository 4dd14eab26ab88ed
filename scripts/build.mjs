// Bundles src/ into dist/: the program, the package's entry points and the workers.
// `--types` also writes the package's type declarations.
// `--missing` builds only if dist/ is missing or out of date, as in a fresh clone.
import { build as esbuild, transform } from 'esbuild';
import { execFileSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import {
  cpSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { dirname, join, relative, sep } from 'node:path';
import { fileURLToPath } from 'node:url';
import { pagePlugin, pageText } from './build/page.mjs';
import { withPlainMembers } from './plain-members.mjs';

const top = join(dirname(fileURLToPath(import.meta.url)), '..');
const src = join(top, 'src');
const dist = join(top, 'dist');
const stamp = '.built';
/**
 * Staging directory. A build writes here and then replaces the files in `dist/` one by one, so that a running member or
 * command never finds a file missing.
 */
const next = join(dist, `.next-${process.pid}`);

/** Source code of each worker by name. Bundles embed this in place of `src/host/worker-sources.ts`. */
const embeddedWorkerSources = {};
const workersPlugin = {
  name: 'worker-sources',
  setup(b) {
    b.onLoad({ filter: /[/\\]host[/\\]worker-sources\.ts$/ }, () => ({
      contents: `export const embeddedWorkerSources=${JSON.stringify(embeddedWorkerSources)};export const workerFileUrl=(name)=>{throw new Error('no worker '+name)}`,
      loader: 'js',
    }));
  },
};

/** Every file that went into a bundle. */
const bundled = new Set();
async function build(options) {
  const plugins = [...(options.plugins ?? []), workersPlugin, pagePlugin((file) => bundled.add(file))];
  const result = await esbuild({ ...options, plugins, metafile: true });
  for (const file of Object.keys(result.metafile.inputs)) bundled.add(file);
  return result;
}

/** The latest modification time of any file under a path, in ms. */
function newest(path) {
  const s = statSync(path);
  if (!s.isDirectory()) return s.mtimeMs;
  return Math.max(s.mtimeMs, ...readdirSync(path).map((n) => newest(join(path, n))));
}

/** Whether dist/ is at least as new as all of its sources. */
export function isBuilt() {
  if (!existsSync(join(dist, stamp))) return false;
  // A published package has no sources, so its dist/ cannot be out of date.
  if (!existsSync(src)) return true;
  const built = statSync(join(dist, stamp)).mtimeMs;
  return (
    built > newest(src) &&
    built > statSync(fileURLToPath(import.meta.url)).mtimeMs &&
    built > newest(join(top, 'bin')) &&
    built > statSync(join(top, 'package.json')).mtimeMs
  );
}

/** Stops the `ws` package from looking for optional native modules, which a bundle cannot load. */
const withoutWsAddons = { 'process.env.WS_NO_BUFFER_UTIL': 'true', 'process.env.WS_NO_UTF_8_VALIDATE': 'true' };

const common = {
  absWorkingDir: top,
  bundle: true,
  platform: 'node',
  target: 'node20',
  legalComments: 'none',
  // Packages with native code, or that locate their own files at run time, cannot be bundled.
  external: ['fs-native-extensions'],
  logLevel: 'warning',
};
const commonJs = {
  ...common,
  format: 'cjs',
  minifyWhitespace: true,
  minifySyntax: true,
  supported: { 'dynamic-import': false },
  define: { ...withoutWsAddons, 'import.meta.url': '__bundleUrl' },
};
const bundleUrl = "const __bundleUrl=require('node:url').pathToFileURL(__filename).href;";

/**
 * Builds the worker threads: those in `host/workers`, and those in `workers`, which need server modules. The bundles
 * built afterwards embed their code.
 */
async function buildWorkers() {
  const folders = ['host/workers', 'workers'].map((d) => join(src, d));
  await build({
    ...commonJs,
    entryPoints: folders.flatMap((d) => readdirSync(d).map((f) => ({ in: join(d, f), out: f.replace(/\.ts$/, '') }))),
    outdir: join(next, 'workers'),
    outExtension: { '.js': '.cjs' },
    banner: { js: bundleUrl },
  });
  for (const file of readdirSync(join(next, 'workers')))
    embeddedWorkerSources[file.replace(/\.cjs$/, '')] = readFileSync(join(next, 'workers', file), 'utf8');
}

/**
 * Builds the package's entry points as ES modules and as CommonJS. Code used by several entry points goes into shared
 * chunks, so that `instanceof` works when one entry point creates an object and another exports its class.
 */
async function buildLibrary() {
  const library = {
    ...common,
    format: 'esm',
    entryPoints: {
      client: join(src, 'client/index.ts'),
      server: join(src, 'server/embed.ts'),
      testing: join(src, 'testing/index.ts'),
    },
    outdir: next,
    splitting: true,
    chunkNames: 'chunks/[name]-[hash]',
    // CommonJS dependencies load Node's modules with `require`, so define it. `createRequire` is avoided because
    // webpack intercepts it and then cannot resolve `process`.
    banner: { js: 'const require=(name)=>process.getBuiltinModule(name);' },
    inject: [join(top, 'scripts/real-timers.mjs')],
    define: { ...withoutWsAddons, 'process.nextTick': '__nextTick' },
  };
  await build(library);
  // esbuild supports code splitting only for ES modules, so each output file is converted to CommonJS separately.
  const required = await build({
    ...library,
    define: { ...library.define, 'import.meta.url': '__file' },
    outExtension: { '.js': '.cjs' },
    write: false,
  });
  for (const { path, text } of required.outputFiles) {
    const { code } = await transform(text, {
      format: 'cjs',
      platform: 'node',
      target: common.target,
      minifyWhitespace: true,
      supported: { 'dynamic-import': false },
      // `__filename` is undefined if this file is later bundled into an ES module.
      banner: "const __file=typeof __filename==='undefined'?undefined:__filename;",
    });
    writeFileSync(path, code);
  }
}

export async function buildAll({ types = false } = {}) {
  try {
    await write(types);
    publish(types);
  } finally {
    rmSync(next, { recursive: true, force: true });
  }
}

/** How long chunks of earlier builds are kept, since a process started from such a build may still load them. */
const formerChunksMs = 24 * 60 * 60_000;

/**
 * Moves the new files into dist/, then removes files that this build did not write. Chunks are moved first, because the
 * entry points import them. Type declarations are kept until a build generates new ones.
 */
function publish(types) {
  const made = filesBelow(next).sort((a, b) => b.split('/').length - a.split('/').length);
  for (const file of made) {
    mkdirSync(dirname(join(dist, file)), { recursive: true });
    renameSync(join(next, file), join(dist, file));
  }
  const current = new Set(made);
  const former = filesBelow(dist).filter(
    (f) => !current.has(f) && !f.startsWith('.next-') && (types || !f.startsWith('types/')),
  );
  const kept = former.filter(
    (f) => f.startsWith('chunks/') && statSync(join(dist, f)).mtimeMs > Date.now() - formerChunksMs,
  );
  for (const file of former) if (!kept.includes(file)) rmSync(join(dist, file), { force: true });
  // The npm package must contain only the chunks of the current build.
  writeFileSync(join(dist, '.npmignore'), ['/.next-*', ...kept.map((f) => `/${f}`), ''].join('\n'));
  writeFileSync(join(dist, stamp), '');
}

const filesBelow = (folder) =>
  readdirSync(folder, { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile())
    .map((entry) => relative(folder, join(entry.parentPath, entry.name)).replaceAll(sep, '/'));

async function write(types) {
  mkdirSync(next, { recursive: true });
  await buildWorkers();
  await buildLibrary();
  // Start-up dominates the running time of a command, and matters for a member too. So each is bundled into one
  // CommonJS file, with a V8 code cache next to it. Code that few commands need goes into separate bundles.
  /** Parts of `src` that few commands need, keyed by the name of their bundle in dist/lib. */
  const parts = {
    offline: 'commands/util/offline.ts',
    backups: 'backup/backups.ts',
    decode: 'decode/values.ts',
    certificates: 'ops/certificates.ts',
    proxy: 'commands/proxy/run.ts',
    serve: 'commands/ui/serve.ts',
    websocket: 'wire/websocket-frames.ts',
  };
  const manual = 'commands/man.ts';
  const partOf = new Map(Object.entries({ ...parts, man: manual }).map(([name, file]) => [join(src, file), name]));
  // Backup errors are recognised with `instanceof`, so their class must be in only one bundle.
  partOf.set(join(src, 'backup/backup-error.ts'), 'backups');
  const apart = {
    name: 'apart',
    setup(b) {
      b.onResolve({ filter: /^(yaml|ora|cli-table3|selfsigned|protobufjs)$/ }, ({ path }) => ({
        path: `./lib/${path}.cjs`,
        external: true,
      }));
      // Commander loads this module only to run subcommands as separate programs, which tsetcd never does. Loading it
      // would slow down the start of every command.
      b.onLoad({ filter: /[/\\]commander[/\\]lib[/\\]command\.js$/ }, ({ path }) => ({
        contents: readFileSync(path, 'utf8').replace("require('node:child_process')", 'undefined'),
      }));
      b.onResolve({ filter: /\/page\.html$/ }, () => ({ path: './lib/page.cjs', external: true }));
      b.onResolve({ filter: /^\./ }, ({ path, resolveDir }) => {
        const name = partOf.get(join(resolveDir, path));
        return name === undefined ? undefined : { path: `./lib/${name}.cjs`, external: true };
      });
    },
  };
  await build({
    ...commonJs,
    entryPoints: ['yaml', 'ora', 'cli-table3', 'selfsigned', 'protobufjs'],
    outdir: join(next, 'lib'),
    outExtension: { '.js': '.cjs' },
    // For a module converted from ESM, `require` must return the default export, as the requiring bundle expects.
    footer: {
      js: "if(module.exports.__esModule&&typeof module.exports.default==='function')module.exports=module.exports.default;",
    },
  });
  await build({
    ...commonJs,
    entryPoints: Object.fromEntries(Object.entries(parts).map(([name, file]) => [name, join(src, file)])),
    outdir: join(next, 'lib'),
    outExtension: { '.js': '.cjs' },
    banner: { js: bundleUrl },
  });
  writeFileSync(join(next, 'lib/page.cjs'), `module.exports=${JSON.stringify(await pageText())}`);
  // This bundle has a second copy of the command tree, which it only inspects and never runs.
  await build({
    ...commonJs,
    plugins: [apart],
    entryPoints: [join(src, manual)],
    outdir: join(next, 'lib'),
    outExtension: { '.js': '.cjs' },
    banner: { js: bundleUrl },
  });
  const firstLines = { js: `'use strict';${bundleUrl}` };
  // Avoid `performance`: Node loads it on first use, which takes longer than a command's whole RPC.
  const clock = { js: `${firstLines.js}const __now=()=>{const [s,ns]=process.hrtime();return s*1e3+ns/1e6};` };
  for (const [name, entry] of Object.entries({ cli: 'control', frequent: 'frequent' }))
    await bundle(name, {
      ...commonJs,
      plugins: [apart],
      entryPoints: [join(src, `commands/${entry}.ts`)],
      define: { ...commonJs.define, 'performance.now': '__now' },
      banner: clock,
    });
  const member = {
    ...commonJs,
    plugins: [apart],
    entryPoints: [join(src, 'main.ts')],
    // Cache the `performance` global: it is a getter, and each put reads the clock ten times.
    define: { ...commonJs.define, 'performance.now': '__performance.now' },
    banner: { js: `${firstLines.js}const __performance=performance;` },
    // Keep the lines intact, since a member's log refers to them.
    minifyWhitespace: false,
    minifySyntax: false,
  };
  await bundle('member', member);
  licences();
  if (types) declarations();
}

/** Writes one CommonJS bundle, and the V8 code cache produced by a first run of it. */
async function bundle(name, options) {
  const file = join(next, `${name}.cjs`);
  const { outputFiles } = await build({ ...options, write: false, outfile: file });
  // Bundles are read as Latin-1, which is faster. esbuild escapes non-ASCII characters in strings, but not in regular
  // expressions or comments, so escape the rest here.
  const text = withPlainMembers(outputFiles[0].text).replace(
    /[^\0-\x7f]/g,
    (c) => `\\u${c.charCodeAt(0).toString(16).padStart(4, '0')}`,
  );
  // The first line is a hash of the content, since V8 alone would accept the code cache of any bundle of the same
  // length.
  writeFileSync(file, `//${createHash('sha256').update(text).digest('hex').slice(0, 32)}\n${text}`);
  execFileSync(process.execPath, [join(top, 'scripts/code-cache.cjs'), file], {
    stdio: ['ignore', 'ignore', 'inherit'],
  });
}

/** The licence texts of all bundled packages, which those licences require us to include. */
function licences() {
  const folders = new Set(
    [...bundled].map((file) => /^(.*node_modules\/(?:@[^/]+\/)?[^/]+)\//.exec(file)?.[1]).filter(Boolean),
  );
  const parts = [...folders].sort().map((folder) => {
    const { name, version, license } = JSON.parse(readFileSync(join(top, folder, 'package.json'), 'utf8'));
    const files = readdirSync(join(top, folder)).filter((f) => /^(licen[cs]e|copying|notice)/i.test(f));
    const text = files.map((f) => readFileSync(join(top, folder, f), 'utf8').trim()).join('\n\n');
    return `${name} ${version}, ${license}\n\n${text}\n`;
  });
  writeFileSync(
    join(next, 'LICENSES.txt'),
    `tsetcd contains these packages.\n\n${parts.join(`\n${'-'.repeat(80)}\n\n`)}`,
  );
}

/** Writes type declarations for the package's entry points and only the files that they import. */
function declarations() {
  const out = join(next, 'types');
  const compiler = join(top, 'node_modules/typescript-native/bin/tsc');
  execFileSync(process.execPath, [compiler, '-p', join(top, 'tsconfig.build.json'), '--outDir', out], {
    stdio: 'inherit',
  });
  const reached = new Set();
  const visit = (file) => {
    if (reached.has(file)) return;
    reached.add(file);
    // tsc keeps `.ts` extensions in import paths, which a project without `allowImportingTsExtensions` may reject.
    const text = readFileSync(file, 'utf8').replace(
      /(\bfrom |\bimport\()(['"])(\.\.?\/[^'"]+)\.ts\2/g,
      (_all, before, quote, path) => {
        visit(join(dirname(file), `${path}.d.ts`));
        return `${before}${quote}${path}.js${quote}`;
      },
    );
    writeFileSync(file, text);
  };
  for (const entry of ['client/index.d.ts', 'server/embed.d.ts', 'testing/index.d.ts']) visit(join(out, entry));
  for (const name of readdirSync(out, { recursive: true, encoding: 'utf8' }))
    if (name.endsWith('.d.ts') && !reached.has(join(out, name))) rmSync(join(out, name));
  // A second copy for CommonJS projects, since TypeScript takes a declaration file's module format from the nearest
  // package.json.
  for (const name of readdirSync(out)) cpSync(join(out, name), join(out, 'cjs', name), { recursive: true });
  writeFileSync(join(out, 'cjs/package.json'), '{ "type": "commonjs" }\n');
}

if (process.argv[1] === fileURLToPath(import.meta.url)) {
  // npm runs `prepare` when installing from a git URL, where nothing is built yet, but also in a clone on every `npx
  // tsetcd`. So `--missing` builds only if needed, which keeps the files that a running member may still load.
  if (!process.argv.includes('--missing')) await buildAll({ types: process.argv.includes('--types') });
  else if (!isBuilt()) await buildAll({ types: !existsSync(dist) });
}
