// Module hooks that let Node load TypeScript by itself. Types become blanks, so lines and columns in stack traces stay exact.
// Vitest's module runner would put a getter in front of every import, which makes the store and the simulator several times slower.
import { createHash } from 'node:crypto';
import { existsSync, mkdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { fileURLToPath } from 'node:url';

const cache = fileURLToPath(new URL('../../node_modules/.cache/tsetcd-stripped/', import.meta.url));
/** The build makes the console's page (`scripts/build/page.mjs`). Tests of what serves it use this one. */
export const pageModule = `export default '<title>console</title>'`;

export function resolve(specifier, context, next) {
  // Node's resolver would check the file system again for each of the thousands of imports.
  if (/^\.\.?\/.*\.ts$/.test(specifier)) return { url: new URL(specifier, context.parentURL).href, shortCircuit: true };
  if (!specifier.endsWith('/page.html')) return next(specifier, context);
  return { url: `data:text/javascript,${encodeURIComponent(pageModule)}`, shortCircuit: true };
}

export function load(url, context, next) {
  if (!url.startsWith('file:') || !url.endsWith('.ts')) return next(url, context);
  return { format: 'module', source: stripTypes(fileURLToPath(url)), shortCircuit: true };
}

/** Cached by content: loading the TypeScript parser takes longer than most test files. */
function stripTypes(file) {
  const source = readFileSync(file, 'utf8');
  const cached = cache + createHash('sha1').update(source).digest('hex');
  if (existsSync(cached)) return readFileSync(cached, 'utf8');
  const { default: blankTypes } = createRequire(import.meta.url)('ts-blank-space');
  const stripped = blankTypes(source, (node) => {
    throw new SyntaxError(`${file}: syntax that cannot be erased: ${source.slice(node.pos, node.end).trim()}`);
  });
  mkdirSync(cache, { recursive: true });
  writeFileSync(`${cached}.${process.pid}`, stripped);
  try {
    renameSync(`${cached}.${process.pid}`, cached);
  } catch (error) {
    // Another process was faster, and Windows does not replace a file while that process reads it.
    if (!existsSync(cached)) throw error;
  }
  return stripped;
}
