// Writes docs/api/*.md from the types of the package's entries and their comments, which editors show as well: `npm run docs`. It names what has no
// comment. With --check it writes nothing, and names pages that are not up to date.
import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { Reference } from './api-reference/reference.mjs';

const top = join(dirname(fileURLToPath(import.meta.url)), '..');
const reference = new Reference(top, [
  { name: 'tsetcd', file: 'src/client/index.ts', page: 'client.md' },
  { name: 'tsetcd/server', file: 'src/server/embed.ts', page: 'server.md' },
  { name: 'tsetcd/testing', file: 'src/testing/index.ts', page: 'testing.md' },
]);
const check = process.argv.includes('--check');
const wrong = [];
for (const { page, text } of reference.pages()) {
  const path = join(top, 'docs/api', page);
  if (existsSync(path) && readFileSync(path, 'utf8') === text) continue;
  if (check) wrong.push(`docs/api/${page} is not up to date: run npm run docs`);
  mkdirSync(dirname(path), { recursive: true });
  if (!check) writeFileSync(path, text);
}
wrong.push(...reference.missing.map((what) => `${what} has no comment`));
for (const line of wrong) console.error(line);
process.exitCode = wrong.length > 0 ? 1 : 0;
