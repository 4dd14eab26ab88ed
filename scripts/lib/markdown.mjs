// Wraps Markdown prose with oxfmt. On its own, oxfmt would also pad every table cell to the width of its column, so
// that one changed cell changes every row.
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { format } from 'oxfmt';
import { top } from './project.mjs';

const { printWidth } = JSON.parse(readFileSync(join(top, '.oxfmtrc.json'), 'utf8'));
const options = { printWidth, proseWrap: 'always', embeddedLanguageFormatting: 'off' };
/** Matches fenced code too, so that a table inside it is skipped. */
const fenceOrTable = /^ *```[^]*?^ *```$|^( *\|.*\n *\|[-:| ]+\|(?:\n *\|.*)*)/gm;

function unpadTable(table) {
  const [titles, rule, ...rows] = table.split('\n');
  const unpad = (row) => row.replace(/(?<=\S) +\|/g, ' |').replace(/\| +/g, '| ');
  return [unpad(titles), rule.replace(/ (:?)-+(:?) /g, '$1---$2'), ...rows.map(unpad)].join('\n');
}

export async function formatMarkdown(page, text) {
  const { code, errors } = await format(page, text, options);
  if (errors.length > 0) throw new Error(`cannot format ${page}: ${errors[0].message}`);
  return code.replace(fenceOrTable, (match, table) => (table === undefined ? match : unpadTable(table)));
}
