// Splits the command line at its dynamic imports. A chunk exports one function, which takes the `require` to use and
// returns the chunk's exports. So `linkChunks` in bin/load.cjs can load all of them with their code caches.
import { transform } from 'esbuild';
import { basename, join, relative } from 'node:path';
import { build, bundleUrl, commonJs, src } from './esbuild.mjs';

/** What nearly every command needs. */
const core = 'commands/control.ts';

/** esbuild makes a chunk for each set of entry points that share code. If all import the core, it stays one chunk. */
const undividedCore = {
  name: 'undivided-core',
  setup(b) {
    b.onResolve({ filter: /\.ts$/ }, ({ kind, path, resolveDir }) =>
      kind === 'import-statement'
        ? undefined
        : { namespace: 'entry', path: relative(src, join(resolveDir, path)).replaceAll('\\', '/') },
    );
    b.onLoad({ filter: /./, namespace: 'entry' }, ({ path }) => ({
      contents: `import './${core}';export * from './${path}';`,
      resolveDir: src,
    }));
  },
};

/** Node loads `performance` on first use, which takes longer than a command's whole RPC. */
const now = 'const __now=()=>{const [s,ns]=process.hrtime();return s*1e3+ns/1e6};';

/** Returns the `name` and `code` of each chunk. The entry point is main.cjs. */
export async function buildCliChunks(plugins) {
  const { outputFiles } = await build({
    ...commonJs,
    format: 'esm',
    splitting: true,
    supported: {},
    define: { ...commonJs.define, 'performance.now': '__now' },
    entryPoints: { main: './src/commands/control.ts' },
    outdir: 'cli',
    plugins: [...plugins, undividedCore],
    write: false,
  });
  return Promise.all(
    outputFiles.map(async ({ path, text }) => ({ name: basename(path), code: await convertChunk(text) })),
  );
}

/**
 * esbuild's own conversion to CommonJS would put a getter in front of each name that chunks share. Plain copies are
 * faster, and equivalent as long as the source has no `export let`, which test/tidy.test.ts checks.
 */
async function convertChunk(text) {
  const [imports] = /^(?:import(?:\{[^}]*\}from)?"\.\/[^"]+";)*/.exec(text);
  const [exports, names = ''] = /export\{([^{}]*)\};\s*$/.exec(text) ?? [''];
  const requires = imports.replace(
    /import(?:\{([^}]*)\}from)?("[^"]+");/g,
    (_, list = '', file) => `const{${list.replaceAll(' as ', ':')}}=require(${file});`,
  );
  const body = `${requires}${text.slice(imports.length, text.length - exports.length)};__exports={${names.replace(/([\w$]+) as ([\w$]+)/g, '$2:$1')}}`;
  const { format, target, supported } = commonJs;
  const { code } = await transform(body, { format, target, supported, minifyWhitespace: true });
  const prelude = (code.includes('__bundleUrl') ? bundleUrl : '') + (code.includes('__now') ? now : '');
  return `'use strict';module.exports=(function(require){let __exports;${prelude}${code}return __exports})`;
}
