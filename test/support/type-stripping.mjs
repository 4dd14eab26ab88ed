// Module hooks that let Node load TypeScript by itself. Types become blanks, so lines and columns in stack traces stay exact.
// Vitest's module runner would put a getter in front of every import, which makes the store and the simulator several times slower.
import { createHash } from 'node:crypto';
import { existsSync, mkdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { fileURLToPath } from 'node:url';

const cache = fileURLToPath(new URL('../../node_modules/.cache/tsetcd-stripped/', import.meta.url));
/** A placeholder for the web console's HTML page, which only the build generates (`scripts/build/page.mjs`). */
export const pageModule = `export default '<title>console</title>'`;

export function resolve(specifier, context, next) {
  // Resolve relative imports directly, since Node's resolver would access the disk for each of thousands of imports.
  if (/^\.\.?\/.*\.ts$/.test(specifier)) return { url: new URL(specifier, context.parentURL).href, shortCircuit: true };
  if (!specifier.endsWith('/page.html')) return next(specifier, context);
  return { url: `data:text/javascript,${encodeURIComponent(pageModule)}`, shortCircuit: true };
}

export function load(url, context, next) {
  if (!url.startsWith('file:') || !url.endsWith('.ts')) return next(url, context);
  return { format: 'module', source: stripTypes(fileURLToPath(url)), shortCircuit: true };
}

/** Returns a file's source without types. Results are cached by content, since the TypeScript parser loads slowly. */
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
    // Ignore the error if another process has cached the file first: Windows cannot replace a file that is being read.
    if (!existsSync(cached)) throw error;
  }
  return stripped;
}
