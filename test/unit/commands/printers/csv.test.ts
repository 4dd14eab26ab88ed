// Tests that CSV cells are escaped so that spreadsheets do not run them as formulas, and that no bytes are lost.
import { expect, it } from 'vitest';
import { formatCsvCell } from '../../../../src/commands/printers/csv.ts';
import { random } from '../../../support/random.ts';

/** Decodes a cell by the rules that `formatCsvCell` documents, and returns its bytes in hex. */
function bytesOf(cell: string): string {
  const text = cell.startsWith('"') ? cell.slice(1, -1).replaceAll('""', '"') : cell;
  if (text.startsWith("'")) return Buffer.from(text.slice(1)).toString('hex');
  return (text.startsWith('base64:') ? Buffer.from(text.slice(7), 'base64') : Buffer.from(text)).toString('hex');
}

it.each(['=1+1', ' =1', '+cmd|x', '-2+3', '@SUM(A1)', '\t=1', '\uff1d1', '"=1', '\r\n=1'])(
  'formatCsvCell escapes %j so that spreadsheets do not run it as a formula',
  (text) => {
    expect(formatCsvCell(Buffer.from(text))).toMatch(/^"?'/);
  },
);

it('formatCsvCell does not escape numbers, even with a sign', () => {
  expect(['-5', '+1.5', '12'].map((text) => formatCsvCell(Buffer.from(text)))).toEqual(['-5', '+1.5', '12']);
});

it('formatCsvCell round-trips random mixes of special characters and bytes', () => {
  const next = random(7);
  const pieces = ['=', "'", '"', ',', ';', '\n', '\r', ' ', 'a', 'ü', '-', '1', 'base64:', '\0', '\xff', '\t', '@'];
  for (let i = 0; i < 3000; i++) {
    const text = Array.from({ length: Math.floor(next() * 5) }, () => pieces[Math.floor(next() * pieces.length)]).join(
      '',
    );
    const bytes = Buffer.from(text, i % 2 === 0 ? 'utf8' : 'latin1');
    expect(bytesOf(formatCsvCell(bytes)), JSON.stringify(text)).toBe(bytes.toString('hex'));
  }
});
