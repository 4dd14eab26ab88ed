// `node scripts/format-markdown.mjs [--check]`, part of `npm run format` and `npm run lint`
// Formats all pages. With --check, it writes nothing, and fails if a page is not formatted.
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { flagsOf } from './lib/flags.mjs';
import { formatMarkdown } from './lib/markdown.mjs';
import { top } from './lib/project.mjs';

const { check } = flagsOf(import.meta.filename, { check: { type: 'boolean' } });

const filesIn = (dir) => readdirSync(join(top, dir), { recursive: true }).map((file) => join(dir, file));
for (const page of [...readdirSync(top), ...['docs', 'scripts', 'src'].flatMap(filesIn)]) {
  if (!page.endsWith('.md')) continue;
  const text = readFileSync(join(top, page), 'utf8');
  const formatted = await formatMarkdown(page, text);
  if (formatted === text) continue;
  if (check) {
    console.error(`${page} is not formatted: run npm run format`);
    process.exitCode = 1;
  } else writeFileSync(join(top, page), formatted);
}
