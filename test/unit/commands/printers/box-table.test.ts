// Tests how tables are fitted to the width of the terminal, and that long tables look like short ones.
import Table from 'cli-table3';
import { expect, it } from 'vitest';
import { displayWidth } from '../../../../src/base/text/display-width.ts';
import { renderBoxTable } from '../../../../src/commands/printers/box-table.ts';

const header = ['endpoint', 'id', 'is learner', 'errors'];
const rows = [
  ['127.0.0.1:2379', '8e9e05c52164694d', 'false', ''],
  ['127.0.0.1:22379', '91bc3c398fb3c146', 'false', ''],
];
const width = (text: string): number => Math.max(...text.split('\n').map((l) => l.length));

const fit = (titles, cells, columns, mayTranspose = false) =>
  renderBoxTable(titles, cells, { align: 'left', columns, mayTranspose });
/** The text of each column, without the line breaks of wrapped cells. */
const readColumns = (text) =>
  text
    .split('\n')
    .filter((line) => line.startsWith('│'))
    .map((line) => line.split('│').slice(1, -1))
    .reduce((all, cells) => cells.map((cell, i) => (all[i] ?? '') + cell.replaceAll(' ', '')), []);

it('renderBoxTable leaves a table unchanged if it fits the terminal', () => {
  expect(fit(header, rows, 200, true)).toBe(renderBoxTable(header, rows, { align: 'left' }));
});

it.each([54, 59, 70])('renderBoxTable wraps cells to fit %d columns, and loses no character', (columns) => {
  const wide = [...rows, ['語'.repeat(30), 'a b,c '.repeat(9), '', '']];
  const text = fit(header, wide, columns);
  expect(Math.max(...text.split('\n').map(displayWidth))).toBeLessThanOrEqual(columns);
  expect(readColumns(text)).toEqual(readColumns(renderBoxTable(header, wide, { align: 'left' })));
});

it('renderBoxTable transposes a table with too many columns, or else gives each row its own', () => {
  const many = ['endpoint', ...Array.from({ length: 9 }, (_, i) => `column ${i}`), 'errors'];
  const long = ['a', 'b'].map((name) => [name, ...Array.from({ length: 9 }, () => 'some value'), '']);
  for (const columns of [60, 36]) {
    const turned = fit(many, long, columns, true);
    expect(width(turned)).toBeLessThanOrEqual(columns);
    expect(turned).toMatch(/ENDPOINT.* a .* b [^]*ERRORS/);
  }
  const apart = fit(many, long, 30, true);
  expect(width(apart)).toBeLessThanOrEqual(30);
  expect(apart.match(/ENDPOINT/g)).toHaveLength(2);
});

it.each([60, 80, 100])('renderBoxTable keeps IDs and URLs whole in %d columns', (columns) => {
  const members = [1, 2, 3].map((n) => [
    `8e9e05c52164694${n}`,
    `https://member-${n}.example:2380`,
    `https://m${n}:2379`,
  ]);
  const text = fit(['ID', 'peer addrs', 'client addrs'], members, columns, true);
  expect(width(text)).toBeLessThanOrEqual(columns);
  for (const word of members.flat()) expect(text).toContain(word);
  expect(fit(['value', 'lease'], [['x'.repeat(200), members[0][0]]], 32)).toContain(members[0][0]);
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
