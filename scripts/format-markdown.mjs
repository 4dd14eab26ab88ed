// `node scripts/format-markdown.mjs [--check]`, part of `npm run format` and `npm run lint`
// Wraps Markdown prose with oxfmt. On its own, oxfmt would also pad every table cell to the width of its column, so
// that one changed cell changes every row. With --check, it writes nothing, and fails if a page is not formatted.
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { format } from 'oxfmt';
import { flagsOf } from './lib/flags.mjs';
import { top } from './lib/project.mjs';

const { check } = flagsOf(import.meta.filename, { check: { type: 'boolean' } });
const { printWidth } = JSON.parse(readFileSync(join(top, '.oxfmtrc.json'), 'utf8'));
const options = { printWidth, proseWrap: 'always', embeddedLanguageFormatting: 'off' };
const generatedPage = /^docs[\\/](api|commands)[\\/]/;
/** Matches fenced code too, so that a table inside it is skipped. */
const fenceOrTable = /^ *```[^]*?^ *```$|^( *\|.*\n *\|[-:| ]+\|(?:\n *\|.*)*)/gm;

function unpadTable(table) {
  const [titles, rule, ...rows] = table.split('\n');
  const unpad = (row) => row.replace(/(?<=\S) +\|/g, ' |').replace(/\| +/g, '| ');
  return [unpad(titles), rule.replace(/ (:?)-+(:?) /g, '$1---$2'), ...rows.map(unpad)].join('\n');
}

const filesIn = (dir) => readdirSync(join(top, dir), { recursive: true }).map((file) => join(dir, file));
for (const page of [...readdirSync(top), ...['docs', 'scripts', 'src'].flatMap(filesIn)]) {
  if (!page.endsWith('.md') || generatedPage.test(page)) continue;
  const text = readFileSync(join(top, page), 'utf8');
  const { code, errors } = await format(page, text, options);
  if (errors.length > 0) throw new Error(`cannot format ${page}: ${errors[0].message}`);
  const formatted = code.replace(fenceOrTable, (match, table) => (table === undefined ? match : unpadTable(table)));
  if (formatted === text) continue;
  if (check) {
    console.error(`${page} is not formatted: run npm run format`);
    process.exitCode = 1;
  } else writeFileSync(join(top, page), formatted);
}
