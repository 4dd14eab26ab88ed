// Bundles src/ into dist/: the program, the package entries and the workers. `--types` also writes declarations for the package,
// `--missing` does what a fresh clone needs, once.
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
import { pagePlugin, pageText } from './build-page.mjs';
import { withPlainMembers } from './plain-members.mjs';

const top = join(dirname(fileURLToPath(import.meta.url)), '..');
const src = join(top, 'src');
const dist = join(top, 'dist');
const stamp = '.built';
/** A build writes here and then replaces the files of `dist/` one by one: a running member or command always finds all of them. */
const next = join(dist, `.next-${process.pid}`);

/** Texts of the workers by name, which the bundles carry in place of `src/host/worker-sources.ts`. */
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

/** Newest modification below a folder, in ms. */
function newest(path) {
  const s = statSync(path);
  if (!s.isDirectory()) return s.mtimeMs;
  return Math.max(s.mtimeMs, ...readdirSync(path).map((n) => newest(join(path, n))));
}

/** True when dist/ is at least as new as everything it is made from. */
export function isBuilt() {
  if (!existsSync(join(dist, stamp))) return false;
  // A published package has no sources: what is in dist/ is all there is.
  if (!existsSync(src)) return true;
  const built = statSync(join(dist, stamp)).mtimeMs;
  return (
    built > newest(src) &&
    built > statSync(fileURLToPath(import.meta.url)).mtimeMs &&
    built > newest(join(top, 'bin')) &&
    built > statSync(join(top, 'package.json')).mtimeMs
  );
}

/** `ws` would look for optional native modules, which a bundle cannot load. */
const withoutWsAddons = { 'process.env.WS_NO_BUFFER_UTIL': 'true', 'process.env.WS_NO_UTF_8_VALIDATE': 'true' };

const common = {
  absWorkingDir: top,
  bundle: true,
  platform: 'node',
  target: 'node20',
  legalComments: 'none',
  // Native code, and what finds its own files at run time, stays outside the bundle.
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

/** Those of the process, and those that need the server's modules. Every later bundle carries their texts. */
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
 * The package entries, as ES modules and as CommonJS. What several entries need lies in files that they share: `instanceof` holds for what one
 * makes and the other exports.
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
    // CommonJS dependencies ask for Node's modules by `require`. Not by `createRequire`: webpack takes that for its own, and finds no `process`.
    banner: { js: 'const require=(name)=>process.getBuiltinModule(name);' },
    inject: [join(top, 'scripts/real-timers.mjs')],
    define: { ...withoutWsAddons, 'process.nextTick': '__nextTick' },
  };
  await build(library);
  // esbuild splits ES modules alone: each file becomes CommonJS by itself.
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
      // A bundle of ES modules has no file name.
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

/** How long chunks of earlier builds stay: a program that runs on one of those builds may still load them. */
const formerChunksMs = 24 * 60 * 60_000;

/**
 * Moves the new files to their places, then removes what this build did not write. Chunks go first, because the entries name them. Declarations stay
 * until a build makes new ones.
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
  // A package has the current chunks alone.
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
  // Start-up is most of the running time of a command, and a good part of a member's: one CommonJS file each, and the code that V8 makes of it
  // kept beside it. What few commands want lies in files of its own.
  /** Parts of `src` that few commands want, by the name of their bundle in dist/lib. */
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
  // Its errors are told apart by their class, which must not exist twice.
  partOf.set(join(src, 'backup/backup-error.ts'), 'backups');
  const apart = {
    name: 'apart',
    setup(b) {
      b.onResolve({ filter: /^(yaml|ora|cli-table3|selfsigned)$/ }, ({ path }) => ({
        path: `./lib/${path}.cjs`,
        external: true,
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
    entryPoints: ['yaml', 'ora', 'cli-table3', 'selfsigned'],
    outdir: join(next, 'lib'),
    outExtension: { '.js': '.cjs' },
    // What was an ES module gives its default export when it is required, as the bundle that requires it expects.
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
  // It has the tree of commands in it once more, to read and not to run.
  await build({
    ...commonJs,
    plugins: [apart],
    entryPoints: [join(src, manual)],
    outdir: join(next, 'lib'),
    outExtension: { '.js': '.cjs' },
    banner: { js: bundleUrl },
  });
  const firstLines = { js: `'use strict';${bundleUrl}` };
  // `performance` is loaded when it is first used, which takes longer than a command's whole call.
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
    // The global is a getter, and a put reads the clock ten times.
    define: { ...commonJs.define, 'performance.now': '__performance.now' },
    banner: { js: `${firstLines.js}const __performance=performance;` },
    // As its lines stand, since a member's log names them.
    minifyWhitespace: false,
    minifySyntax: false,
  };
  await bundle('member', member);
  licences();
  if (types) declarations();
}

/** One CommonJS file, and the compiled code that its first uses leave. */
async function bundle(name, options) {
  const file = join(next, `${name}.cjs`);
  const { outputFiles } = await build({ ...options, write: false, outfile: file });
  // Read as Latin-1, which is quicker. esbuild escapes what is beyond ASCII in texts, but neither in regular expressions nor in comments.
  const text = withPlainMembers(outputFiles[0].text).replace(
    /[^\0-\x7f]/g,
    (c) => `\\u${c.charCodeAt(0).toString(16).padStart(4, '0')}`,
  );
  // Its first line names its content: V8 itself would take code of another bundle of the same length.
  writeFileSync(file, `//${createHash('sha256').update(text).digest('hex').slice(0, 32)}\n${text}`);
  execFileSync(process.execPath, [join(top, 'scripts/code-cache.cjs'), file], {
    stdio: ['ignore', 'ignore', 'inherit'],
  });
}

/** The terms of everything that was bundled, as those terms ask. */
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

/** Declarations of the package entries and of what they refer to, and of nothing else. */
function declarations() {
  const out = join(next, 'types');
  const compiler = join(top, 'node_modules/typescript/bin/tsc');
  execFileSync(process.execPath, [compiler, '-p', join(top, 'tsconfig.build.json'), '--outDir', out], {
    stdio: 'inherit',
  });
  const reached = new Set();
  const visit = (file) => {
    if (reached.has(file)) return;
    reached.add(file);
    // The compiler leaves the sources' `.ts` in them, which a project without `allowImportingTsExtensions` need not take.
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
  // The same once more for projects that require the package: a compiler takes the kind of a declaration from the nearest package.json.
  for (const name of readdirSync(out)) cpSync(join(out, name), join(out, 'cjs', name), { recursive: true });
  writeFileSync(join(out, 'cjs/package.json'), '{ "type": "commonjs" }\n');
}

if (process.argv[1] === fileURLToPath(import.meta.url)) {
  // npm prepares an install from a git URL, which has nothing built, and also a clone each time that `npx tsetcd` runs in it: that one only gets
  // what is missing, and keeps the files that a running member may still load.
  if (!process.argv.includes('--missing')) await buildAll({ types: process.argv.includes('--types') });
  else if (!isBuilt()) await buildAll({ types: !existsSync(dist) });
}
