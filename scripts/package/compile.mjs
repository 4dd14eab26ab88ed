// `npm run compile [-- --out DIR] [--archive DIR] [--bun FILE]`
// Compiles the whole program to machine code, as packages/compiled/tsetcd, with links named etcd, etcdctl and etcdutl.
// --archive also writes the release archive into DIR. --bun uses your own build of Bun instead of the pinned one.
import { execFileSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, renameSync, rmSync, symlinkSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { flagsOf, misuse } from '../lib/flags.mjs';
import { installDependencies } from '../lib/install-dependencies.mjs';
import { top } from '../lib/project.mjs';
import { canCompile, unpackBun } from './bun-binary.mjs';
import { linkNames, writeCompiledArchive } from './compiled-archive.mjs';

const flags = flagsOf(import.meta.filename, {
  out: { type: 'string', default: join(top, 'packages/compiled') },
  archive: { type: 'string' },
  bun: { type: 'string' },
});
if (!canCompile())
  misuse(
    import.meta.filename,
    'the compiled executable needs Linux with glibc, on x64 or arm64; use npm run build here',
  );

installDependencies();
console.error('Compiling; this takes a minute or two.');
// The ordinary build supplies the console's page and the list of bundled packages.
const { buildAll, isBuilt } = await import('../build.mjs');
if (!isBuilt()) await buildAll();

const out = resolve(flags.out);
const program = join(out, 'tsetcd');
mkdirSync(out, { recursive: true });
// A rename from here also replaces an executable that is running.
const staging = mkdtempSync(join(out, '.build-'));
try {
  const bun = flags.bun === undefined ? unpackBun(staging) : resolve(flags.bun);
  const staged = join(staging, 'tsetcd');
  execFileSync(bun, [join(import.meta.dirname, 'bun-build.mjs'), staged], { cwd: top, stdio: ['ignore', 2, 2] });
  for (const name of linkNames) symlinkSync('tsetcd', join(staging, name));
  for (const name of ['tsetcd', ...linkNames]) renameSync(join(staging, name), join(out, name));
  if (flags.archive !== undefined) writeCompiledArchive({ program, bun, dir: resolve(flags.archive) });
} finally {
  rmSync(staging, { recursive: true, force: true });
}
console.log(program);
