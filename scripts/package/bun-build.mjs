// `bun bun-build.mjs FILE`: the step of compile.mjs that runs under Bun, and writes the executable.
import { build } from 'bun';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { commanderPlugin, define, listWorkers, releasePlugin } from '../build/shared-inputs.mjs';
import { top } from '../lib/project.mjs';

const workers = listWorkers();

/** Starts workers from entry points inside the executable. Embedded as text, they would not be compiled. */
const workersPlugin = {
  name: 'workers',
  setup(b) {
    const files = Object.fromEntries(workers.map(({ name, path }) => [name, `/$bunfs/root/${path.slice(0, -3)}.js`]));
    b.onLoad({ filter: /\/host\/worker-sources\.ts$/ }, () => ({
      loader: 'js',
      contents: `export const embeddedWorkerSources={},workerFileUrl=(name)=>(${JSON.stringify(files)})[name]`,
    }));
  },
};

const pagePlugin = {
  name: 'page',
  setup(b) {
    b.onResolve({ filter: /\/page\.html$/ }, () => ({ path: join(top, 'dist/lib/page.cjs') }));
  },
};

/** Bun resolves the name `ws` to its own imitation, which has no frame parser, before any plugin is asked. */
const wsPlugin = {
  name: 'ws',
  setup(b) {
    b.onLoad({ filter: /\/wire\/http\/websocket-frames\.ts$/ }, ({ path }) => {
      const source = readFileSync(path, 'utf8').replace("from 'ws'", "from '../../../node_modules/ws/wrapper.mjs'");
      return { loader: 'ts', contents: `// @ts-nocheck\n${source}` };
    });
  },
};

await build({
  root: top,
  entrypoints: ['scripts/package/compiled-entry.mjs', ...workers.map(({ path }) => path)].map((path) =>
    join(top, path),
  ),
  target: 'bun',
  format: 'esm',
  define: { ...define, TSETCD_COMPILED: 'true' },
  plugins: [releasePlugin, commanderPlugin, workersPlugin, pagePlugin, wsPlugin],
  compile: {
    outfile: process.argv[2],
    aot: true,
    // Files in the user's working directory must not configure the program.
    autoloadDotenv: false,
    autoloadBunfig: false,
    autoloadTsconfig: false,
    autoloadPackageJson: false,
  },
});
