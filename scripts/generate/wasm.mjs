// Assembles the WebAssembly text files under src/ into TypeScript modules: NAME.wat → NAME-wasm.ts in the same
// directory. A line `;; include PATH` stands for the text of another file.
// `node scripts/generate/wasm.mjs --check` writes nothing and fails if the files on disk differ.
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { formatTypeScript } from './format.mjs';
import wabtOf from 'wabt';

const top = join(fileURLToPath(import.meta.url), '../../..');
const src = join(top, 'src');
const wabt = await wabtOf();

const sourceOf = (file) =>
  readFileSync(file, 'utf8').replace(/^ *;; include (\S+)$/gm, (_, path) => sourceOf(join(file, '..', path)));

/** Returns the TypeScript module for one .wat file. */
async function moduleOf(file) {
  const text = wabt.parseWat(basename(file), sourceOf(file));
  const { buffer } = text.toBinary({});
  text.destroy();
  const name = basename(file, '.wat').replace(/-(.)/g, (_, c) => c.toUpperCase());
  const code =
    `/** Made by scripts/generate/wasm.mjs from ${basename(file)}: do not edit. */\n` +
    `export const ${name}Wasm = '${Buffer.from(buffer).toString('base64')}';\n`;
  return formatTypeScript(code);
}

let differs = false;
for (const path of readdirSync(src, { recursive: true }).sort()) {
  if (!path.endsWith('.wat')) continue;
  const target = join(src, path.replace(/\.wat$/, '-wasm.ts'));
  const made = await moduleOf(join(src, path));
  if (process.argv.includes('--check')) {
    let there = '';
    try {
      there = readFileSync(target, 'utf8');
    } catch {
      // The file has not been generated yet.
    }
    if (there !== made) {
      differs = true;
      console.error(`${target} is not what ${path} gives: run npm run generate`);
    }
  } else writeFileSync(target, made);
}
process.exitCode = differs ? 1 : 0;
