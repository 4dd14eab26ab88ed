// Runs drills in several processes at once, for they wait most of the time. They run as one bundle: to load the sources file by file takes longer than ten drills.
import { build } from 'esbuild';
import { fork } from 'node:child_process';
import { mkdirSync, readFileSync, rmSync } from 'node:fs';
import { availableParallelism } from 'node:os';
import { join, relative } from 'node:path';

const top = join(import.meta.dirname, '../../../..');
/** From here the sources find `dist/workers` and `.cache` as they do from their own folders. */
const folder = join(top, 'dist/drill');
/** Each is busy for a fifth of its time. */
const processesPerCore = 3;
/** To start a process takes as long as some drills. */
const drillsPerProcess = 4;
/** A process that is silent for this long is ended, ms: longer than all that `program.ts` allows for a drill that has to be run three times. */
const silentMsMax = 50 * 60_000;

/** Puts other texts into sources while they are bundled. `changes`: file, text, what replaces it; each text must be there once. */
const changing = (changes) => ({
  name: 'changes',
  setup(b) {
    const files = new Set(changes.map(([file]) => file));
    b.onLoad({ filter: /\.ts$/ }, ({ path }) => {
      const file = relative(top, path);
      if (!files.has(file)) return undefined;
      let contents = readFileSync(path, 'utf8');
      for (const [, was, now] of changes.filter(([f]) => f === file)) {
        if (contents.split(was).length !== 2) throw new Error(`${file} has not exactly one place with: ${was}`);
        contents = contents.replace(was, () => now);
      }
      return { contents, loader: 'ts' };
    });
  },
});

const page = {
  name: 'page',
  setup(b) {
    b.onResolve({ filter: /\/page\.html$/ }, () => ({ path: 'page.html', namespace: 'page' }));
    b.onLoad({ filter: /.*/, namespace: 'page' }, () => ({ contents: '', loader: 'text' }));
  },
};

async function bundle(changes) {
  mkdirSync(folder, { recursive: true });
  const outfile = join(folder, `drill-${process.pid}-${Date.now()}.mjs`);
  await build({
    entryPoints: [join(import.meta.dirname, 'program.ts')],
    outfile,
    absWorkingDir: top,
    bundle: true,
    platform: 'node',
    target: 'node20',
    format: 'esm',
    external: ['fs-native-extensions'],
    banner: {
      js: "import { createRequire as requireFrom } from 'node:module'; const require = requireFrom(import.meta.url);",
    },
    logLevel: 'silent',
    plugins: [changing(changes), page],
  });
  return outfile;
}

/**
 * Runs `count` drills from seed `first` on, and calls `onResult` with each, in the order in which they end. `stop`: whether a result is the last that is wanted.
 * `commands`: what the operators type, by the names in `operator.ts`; all when undefined.
 */
export async function drills({ count, first = 1, commands, stop = () => false, changes = [], onResult }) {
  const program = await bundle(changes);
  const env = { ...process.env, ...(commands === undefined ? {} : { TSETCD_DRILL_COMMANDS: commands }) };
  const processes = Number(process.env.TSETCD_DRILL_PROCESSES ?? availableParallelism() * processesPerCore);
  let next = first;
  const one = () =>
    new Promise((resolve, reject) => {
      const child = fork(program, { env, execArgv: process.execArgv.filter((a) => a.startsWith('--cpu-prof')) });
      let seed;
      let isStuck = false;
      let limit;
      const give = () => {
        clearTimeout(limit);
        limit = setTimeout(() => child.kill('SIGKILL'), silentMsMax);
        if (next < first + count) child.send({ seed: (seed = next++) });
        else child.disconnect();
      };
      child.on('message', (result) => {
        if (result.seed !== undefined) onResult(result);
        if (result.seed !== undefined && stop(result)) next = first + count;
        seed = undefined;
        isStuck = result.isStuck === true;
        if (!isStuck) give();
      });
      child.once('error', reject);
      child.once('exit', (code, signal) => {
        clearTimeout(limit);
        if (seed === undefined) return resolve(isStuck && next < first + count ? one() : undefined);
        // The process of a member has ended as well: nothing may do that.
        const result = { seed, steps: [], fault: `the process of the drill has ended: ${signal ?? `exit ${code}`}` };
        onResult(result);
        if (stop(result)) next = first + count;
        resolve(next < first + count ? one() : undefined);
      });
    });
  try {
    await Promise.all(Array.from({ length: Math.min(processes, Math.ceil(count / drillsPerProcess)) }, one));
  } finally {
    rmSync(program, { force: true });
  }
}
