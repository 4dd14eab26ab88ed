// Bundles src/ into dist/: the program, the package's entry points and the workers.
// `--types` also writes the package's type declarations.
// `--missing` builds only if dist/ is missing or out of date, as in a fresh clone.
import { existsSync, mkdirSync, readdirSync, readFileSync, renameSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { dirname, join, relative, sep } from 'node:path';
import { fileURLToPath } from 'node:url';
import { stop } from 'esbuild';
import { writeDeclarations } from './build/declarations.mjs';
import { buildWorkers, bundledFiles, src } from './build/esbuild.mjs';
import { writeInventory } from './build/inventory.mjs';
import { buildLibrary } from './build/library.mjs';
import { buildPrograms } from './build/programs.mjs';
import { readBuildVersion, top } from './lib/project.mjs';

const dist = join(top, 'dist');
const stamp = '.built';
/**
 * Staging directory. A build writes here and then replaces the files in `dist/` one by one, so that a running member or
 * command never finds a file missing.
 */
const next = join(dist, `.next-${process.pid}`);

/** The latest modification time of any file under a path, in ms. */
function newest(path) {
  const s = statSync(path);
  if (!s.isDirectory()) return s.mtimeMs;
  return Math.max(s.mtimeMs, ...readdirSync(path).map((n) => newest(join(path, n))));
}

/** Whether dist/ is at least as new as all of its sources, and names the current commit. */
export function isBuilt() {
  if (!existsSync(join(dist, stamp))) return false;
  // A published package has no sources, so its dist/ cannot be out of date.
  if (!existsSync(src)) return true;
  const built = statSync(join(dist, stamp)).mtimeMs;
  return (
    ['src', 'bin', 'scripts', 'package.json'].every((name) => built > newest(join(top, name))) &&
    readFileSync(join(dist, stamp), 'utf8') === readBuildVersion()
  );
}

export async function buildAll({ types = false } = {}) {
  try {
    mkdirSync(next, { recursive: true });
    await buildWorkers(next);
    await buildLibrary(next);
    await buildPrograms(next);
    writeInventory(next, bundledFiles);
    if (types) writeDeclarations(join(next, 'types'));
    publish(types);
  } finally {
    rmSync(next, { recursive: true, force: true });
  }
}

export async function buildIfStale() {
  if (isBuilt()) return;
  console.error('Building; this takes half a minute or so.');
  await buildAll();
  // esbuild's child process holds 100 MB and would otherwise live as long as this process.
  await stop();
}

/** Builds only the worker threads, which are all that tests of the sources load from dist/. */
export async function buildWorkersIfStale() {
  if (!isBuilt()) await buildWorkers(dist);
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
  writeFileSync(join(dist, stamp), readBuildVersion());
}

const filesBelow = (folder) =>
  readdirSync(folder, { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile())
    .map((entry) => relative(folder, join(entry.parentPath, entry.name)).replaceAll(sep, '/'));

if (process.argv[1] === fileURLToPath(import.meta.url)) {
  // npm runs `prepare` when installing from a git URL, where nothing is built yet, but also in a clone on every `npx
  // tsetcd`. So `--missing` builds only if needed, which keeps the files that a running member may still load.
  if (!process.argv.includes('--missing')) await buildAll({ types: process.argv.includes('--types') });
  else if (!isBuilt()) await buildAll({ types: !existsSync(dist) });
}
