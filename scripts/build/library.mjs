// Builds the package's entry points as ES modules and as CommonJS. They load their dependencies from node_modules.
// Code that several entry points use goes into shared chunks, so that there is one copy of each class.
import { transform } from 'esbuild';
import { copyFileSync, mkdirSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { manifest, top } from '../lib/project.mjs';
import { build, common, src } from './esbuild.mjs';

/** `ws` stays bundled: Bun replaces the installed package by its own, which lacks the frame parser. */
const external = Object.keys(manifest.dependencies).filter((name) => name !== 'ws');

export async function buildLibrary(out) {
  const library = {
    ...common,
    format: 'esm',
    entryPoints: {
      client: join(src, 'client/index.ts'),
      server: join(src, 'server/embed.ts'),
      testing: join(src, 'testing/index.ts'),
    },
    external,
    outdir: out,
    splitting: true,
    chunkNames: 'chunks/[name]-[hash]',
    // `ws` loads Node's modules with `require`, so define it. `createRequire` is avoided because webpack intercepts it
    // and then cannot resolve `process`.
    banner: { js: 'const require=(name)=>process.getBuiltinModule(name);' },
    inject: [join(top, 'scripts/real-timers.mjs')],
    define: { ...common.define, 'process.nextTick': '__nextTick' },
    write: false,
  };
  mkdirSync(join(out, 'chunks'));
  await buildLoaders(out);
  for (const file of (await build(library)).outputFiles) writeFileSync(file.path, withLoaders(file, out));

  // esbuild supports code splitting only for ES modules, so each output file is converted to CommonJS separately.
  const required = await build({
    ...library,
    define: { ...library.define, 'import.meta.url': '__file' },
    outExtension: { '.js': '.cjs' },
  });
  for (const file of required.outputFiles) {
    const { code } = await transform(withLoaders(file, out), {
      format: 'cjs',
      platform: 'node',
      target: common.target,
      minifyWhitespace: true,
      supported: { 'dynamic-import': false },
      // `__filename` is undefined if this file is later bundled into an ES module.
      banner: "const __file=typeof __filename==='undefined'?undefined:__filename;",
    });
    writeFileSync(file.path, code);
  }
}

/** Writes the two files that make the dependencies work in users' bundles and under their fake timers. */
async function buildLoaders(out) {
  copyFileSync(join(import.meta.dirname, 'provide-require.cjs'), join(out, 'provide-require.cjs'));
  const entryPoints = [join(import.meta.dirname, 'load-grpc-js.cjs')];
  await build({ ...common, external, entryPoints, outfile: join(out, 'load-grpc-js.cjs') });
}

/** The text of an output file, with its imports of those two files. */
function withLoaders({ path, text }, out) {
  const isEntryPoint = dirname(path) === out;
  const code = text.replaceAll('from "@grpc/grpc-js"', `from "${isEntryPoint ? '.' : '..'}/load-grpc-js.cjs"`);
  return isEntryPoint ? `import "./provide-require.cjs";\n${code}` : code;
}
