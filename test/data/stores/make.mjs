// Writes the stored samples: node test/data/stores/make.mjs CHECKOUT
// CHECKOUT is a built checkout (npm ci, npm run build) of the commit whose storage format is to be preserved. Its
// server runs the workload with small segments, so that a small store goes through the same rewrites, crashes and
// images as a large one. Its storage code then dumps the expected contents of each directory.
import { build } from 'esbuild';
import { execFileSync, spawnSync } from 'node:child_process';
import { cpSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';

const checkout = resolve(process.argv[2] ?? '');
const here = import.meta.dirname;
const commit = execFileSync('git', ['-C', checkout, 'rev-parse', '--short=7', 'HEAD'], { encoding: 'utf8' }).trim();
// The bundle must be in dist/ to find its worker scripts.
const program = join(checkout, 'dist/stored-samples.mjs');
await build({
  entryPoints: [join(here, 'workload.mjs')],
  outfile: program,
  bundle: true,
  platform: 'node',
  format: 'esm',
  alias: { program: join(checkout, 'src') },
  external: ['fs-native-extensions'],
  banner: { js: "import { createRequire as __sampleRequire } from 'node:module';const require = __sampleRequire(import.meta.url);" },
});
try {
  for (const end of ['stopped', 'killed']) {
    const top = mkdtempSync(join(tmpdir(), 'samples-'));
    const data = join(top, 'data');
    const run = spawnSync(process.execPath, [program, 'run', data, end], { stdio: ['ignore', 'pipe', 'inherit'], encoding: 'utf8' });
    if (end === 'stopped' ? run.status !== 0 : run.signal !== 'SIGKILL') throw new Error(`the member ended with ${run.status ?? run.signal}`);
    // Opening a store modifies it, so dump a copy.
    cpSync(data, join(top, 'copy'), { recursive: true });
    const store = execFileSync(process.execPath, [program, 'dump', join(top, 'copy')], { encoding: 'utf8', maxBuffer: 1 << 28 });
    const name = join(here, `format-1-${end}`);
    execFileSync('tar', ['--sort=name', '--owner=0', '--group=0', '--numeric-owner', '-C', data, '-cf', `${top}/all.tar`, 'member']);
    writeFileSync(`${name}.tar.gz`, execFileSync('gzip', ['-9n', '-c', `${top}/all.tar`], { maxBuffer: 1 << 28 }));
    const holds = { commit, end, ...JSON.parse(run.stdout), store: JSON.parse(store) };
    writeFileSync(`${name}.json`, `${JSON.stringify(holds, undefined, 1)}\n`);
    rmSync(top, { recursive: true });
    console.log(`${name}: ${readFileSync(`${name}.tar.gz`).length} bytes`);
  }
} finally {
  rmSync(program, { force: true });
}
