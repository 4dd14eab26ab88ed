// Tests how tables are fitted to the width of the terminal, and that long tables look like short ones.
import Table from 'cli-table3';
import { expect, it } from 'vitest';
import { renderBoxTable, renderFittedBoxTable } from '../../../../src/commands/printers/box-table.ts';

const header = ['endpoint', 'id', 'is learner', 'errors'];
const rows = [
  ['127.0.0.1:2379', '8e9e05c52164694d', 'false', ''],
  ['127.0.0.1:22379', '91bc3c398fb3c146', 'false', ''],
];
const width = (text: string): number => Math.max(...text.split('\n').map((l) => l.length));

it('renderFittedBoxTable leaves a table unchanged if it fits or no width is given', () => {
  expect(renderFittedBoxTable(header, rows)).toBe(renderBoxTable(header, rows));
  expect(renderFittedBoxTable(header, rows, 200)).toBe(renderBoxTable(header, rows));
});

it('renderFittedBoxTable drops columns, transposes or splits a table that is too wide', () => {
  const narrow = renderFittedBoxTable(header, rows, 40);
  expect(narrow).toContain('ENDPOINT');
  expect(narrow).not.toContain('LEARNER');
  expect(width(narrow)).toBeLessThanOrEqual(40);
  const many = ['endpoint', ...Array.from({ length: 9 }, (_, i) => `column ${i}`)];
  const long = ['a', 'b'].map((name) => [name, ...Array.from({ length: 9 }, () => 'some value')]);
  const turned = renderFittedBoxTable(many, long, 60);
  expect(width(turned)).toBeLessThanOrEqual(60);
  expect(turned.split('\n').find((l) => l.includes('ENDPOINT'))).toMatch(/ a .* b /);
  const apart = renderFittedBoxTable(many, long, 30);
  expect(width(apart)).toBeLessThanOrEqual(30);
  expect(apart.match(/ENDPOINT/g)).toHaveLength(2);
});

const plainCells = ['', 'a', 'two words', '"quoted"', '-'.repeat(30)];
const otherCells = ['日本語', 'e\u0301', '👍🏽', 'one\ntwo lines\n.', '\u001b[31mred', '│┬', 'a\tb'];

it.each([
  { align: 'left', count: 200, cells: plainCells },
  { align: 'right', count: 200, cells: [...plainCells, ...otherCells] },
  { align: 'left', count: 1100, cells: otherCells },
] as const)('renderBoxTable draws $count rows, aligned $align, as the library does', ({ align, count, cells }) => {
  const long = Array.from({ length: count }, (_, i) => [cells[i % cells.length], cells[(i >> 2) % cells.length]]);
  long.push(['語'.repeat(20), ''], ['', 'x'.repeat(41)]);
  const table = new Table({
    head: ['KEY', 'VALUE'].map((content) => ({ content, hAlign: 'center' })),
    colAligns: [align, align],
    style: { head: [], border: [], compact: true },
  });
  table.push(...long);
  expect(renderBoxTable(['key', 'value'], long, { align })).toBe(`${table.toString()}\n`);
});
