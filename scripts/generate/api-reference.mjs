// `npm run docs`: generates docs/api/*.md from the types and doc comments of the package's entry points. Fails if an
// export has no comment, or is not listed in api-reference/contents.mjs. With --check it writes nothing, and also fails
// if a page is out of date.
import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { formatMarkdown } from '../lib/markdown.mjs';
import { contents } from './api-reference/contents.mjs';
import { Reference } from './api-reference/reference.mjs';

const top = join(dirname(fileURLToPath(import.meta.url)), '../..');
const reference = new Reference(top, contents);
const check = process.argv.includes('--check');
const wrong = [];
for (const { page, text: unwrapped } of reference.pages()) {
  const text = await formatMarkdown(page, unwrapped);
  const path = join(top, 'docs/api', page);
  if (existsSync(path) && readFileSync(path, 'utf8') === text) continue;
  if (check) wrong.push(`docs/api/${page} is not up to date: run npm run docs`);
  mkdirSync(dirname(path), { recursive: true });
  if (!check) writeFileSync(path, text);
}
wrong.push(...reference.problems);
for (const line of wrong) console.error(line);
process.exitCode = wrong.length > 0 ? 1 : 0;
