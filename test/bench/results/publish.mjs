// `node test/bench/results/publish.mjs FILE…` replaces the tables of BENCHMARKS.md with the results that
// `npm run bench -- --json FILE` has saved. For a workload in several files, the last one counts. A table that lacks a
// row stays as it is.
import { readFileSync, writeFileSync } from 'node:fs';
import { formatTables } from './tables.mjs';

const page = new URL('../../../BENCHMARKS.md', import.meta.url);
const results = Object.assign({}, ...process.argv.slice(2).map((file) => JSON.parse(readFileSync(file, 'utf8'))));
const paragraphs = readFileSync(page, 'utf8').split('\n\n');
for (const { lines, missing } of formatTables(results)) {
  const [head] = lines;
  const at = paragraphs.findIndex((paragraph) => paragraph.startsWith(`${head}\n`));
  if (at >= 0 && missing.length === 0) {
    paragraphs[at] = lines.join('\n');
    console.log(`replaced: ${head}`);
  } else {
    console.error(
      `not replaced: ${head}\n  ${at < 0 ? 'the page has no such table' : `no results for: ${missing.join('; ')}`}`,
    );
    process.exitCode = 1;
  }
}
writeFileSync(page, paragraphs.join('\n\n'));
