// Builds the package's entry points as ES modules and as CommonJS. They contain their dependencies, so that they work
// in any bundler, under fake timers, and beside any version of grpc-js. package.json lists the main ones for audits.
// grpc-js is among the development dependencies: pnpm refuses the install script of its protobufjs, and Yarn 1 cannot
// install a package with `bundleDependencies` from a git URL.
// Code that several entry points use goes into shared chunks, so that there is one copy of each class.
import { transform } from 'esbuild';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { top } from '../lib/project.mjs';
import { build, common, src } from './esbuild.mjs';

export async function buildLibrary(out) {
  const library = {
    ...common,
    format: 'esm',
    entryPoints: {
      client: join(src, 'client/index.ts'),
      server: join(src, 'server/embed.ts'),
      testing: join(src, 'testing/index.ts'),
    },
    outdir: out,
    splitting: true,
    // An older Node must be able to load the library, or it could not say which version is needed.
    supported: { using: false },
    // Names and lines stay, for users' stack traces.
    minifySyntax: true,
    chunkNames: 'chunks/[name]-[hash]',
    // CommonJS dependencies load Node's modules with `require`, so define it. `createRequire` is avoided because
    // webpack intercepts it and then cannot resolve `process`.
    banner: { js: 'const require=(name)=>process.getBuiltinModule(name);' },
    inject: [join(top, 'scripts/real-timers.mjs')],
    define: { ...common.define, 'process.nextTick': '__nextTick' },
  };
  await build(library);

  // esbuild supports code splitting only for ES modules, so each output file is converted to CommonJS separately.
  const required = await build({
    ...library,
    define: { ...library.define, 'import.meta.url': '__file' },
    outExtension: { '.js': '.cjs' },
    write: false,
  });
  for (const file of required.outputFiles) {
    const { code } = await transform(file.text, {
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
