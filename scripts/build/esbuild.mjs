// The esbuild settings and generated modules that all bundles share.
import { build as esbuild } from 'esbuild';
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { manifest, readBuildVersion, top } from '../lib/project.mjs';
import { pagePlugin } from './page.mjs';

export const src = join(top, 'src');

export const common = {
  absWorkingDir: top,
  bundle: true,
  platform: 'node',
  target: 'node20',
  legalComments: 'none',
  // Stops the `ws` package from looking for optional native modules, which a bundle cannot load.
  define: { 'process.env.WS_NO_BUFFER_UTIL': 'true', 'process.env.WS_NO_UTF_8_VALIDATE': 'true' },
  logLevel: 'warning',
};

export const commonJs = {
  ...common,
  format: 'cjs',
  outExtension: { '.js': '.cjs' },
  minifyWhitespace: true,
  minifySyntax: true,
  supported: { 'dynamic-import': false },
  define: { ...common.define, 'import.meta.url': '__bundleUrl' },
};
export const bundleUrl = "const __bundleUrl=require('node:url').pathToFileURL(__filename).href;";

/** Every file that went into a bundle. */
export const bundledFiles = new Set();

/** The code of each worker by name, once `buildWorkers` has run. */
const workerSources = {};

/** Replaces the two source files whose content is known only during a build. */
const generatedModules = {
  name: 'generated-modules',
  setup(b) {
    b.onLoad({ filter: /[/\\]host[/\\]worker-sources\.ts$/ }, () => ({
      contents: `export const embeddedWorkerSources=${JSON.stringify(workerSources)};export const workerFileUrl=(name)=>{throw new Error('no worker '+name)}`,
    }));
    b.onLoad({ filter: /[/\\]base[/\\]release\.ts$/ }, () => ({
      contents: `export const releaseVersion='${manifest.version}',buildVersion='${readBuildVersion()}'`,
    }));
  },
};

export async function build(options) {
  const plugins = [...(options.plugins ?? []), generatedModules, pagePlugin((file) => bundledFiles.add(file))];
  const result = await esbuild({ ...options, plugins, metafile: true });
  for (const file of Object.keys(result.metafile.inputs)) bundledFiles.add(file);
  return result;
}

/**
 * Builds the worker threads: those in `host/workers`, and those in `workers`, which need server modules. The bundles
 * built afterwards embed their code.
 */
export async function buildWorkers(out) {
  const folders = ['host/workers', 'workers'].map((d) => join(src, d));
  await build({
    ...commonJs,
    entryPoints: folders.flatMap((d) => readdirSync(d).map((f) => ({ in: join(d, f), out: f.replace(/\.ts$/, '') }))),
    outdir: join(out, 'workers'),
    banner: { js: bundleUrl },
  });
  for (const file of readdirSync(join(out, 'workers')))
    workerSources[file.replace(/\.cjs$/, '')] = readFileSync(join(out, 'workers', file), 'utf8');
}
