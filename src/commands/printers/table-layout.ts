/** Fits a table to a terminal's width by wrapping its cells. No column or character is left out. */
import { displayWidth } from '../../base/text/display-width.ts';

/** The titles, and then the rows. */
export type TableCells = readonly (readonly string[])[];

/** A column with long words is not wrapped to less than this, since it could not be read. */
const wrappedWidthMin = 8;
/** Words up to this length, such as IDs, are never broken, so that they can be copied. */
const idLength = 16;
/** Each column has a border and two spaces, and the table has a final border. */
const frameWidth = (columnCount: number): number => 3 * columnCount + 1;

/** The width of the widest part of any cell, for each column. */
const measureColumns = (table: TableCells, separator: RegExp): number[] =>
  (table[0] ?? []).map((_, i) =>
    table
      .flatMap((row) => (row[i] ?? '').split(separator))
      .reduce((most, part) => Math.max(most, displayWidth(part)), 0),
  );

/**
 * Wraps the widest columns, as little as needed. Undefined if the table cannot fit.
 * @param breaksWords  whether a long word, such as a value or a URL, may be broken
 */
export function wrapTable(table: TableCells, terminalWidth: number, breaksWords: boolean): TableCells | undefined {
  const widths = measureColumns(table, /\n/);
  const fits = (columns: readonly number[]): boolean =>
    columns.reduce((sum, width) => sum + width, frameWidth(columns.length)) <= terminalWidth;
  if (fits(widths)) return table;
  const narrowest = measureColumns(table, /[\n ]|(?<=,)/).map((word) => (breaksWords && word > idLength ? 0 : word));
  for (let share = terminalWidth; share >= wrappedWidthMin; share--) {
    const wrapped = widths.map((width, i) => Math.max(narrowest[i] ?? 0, Math.min(width, share)));
    if (fits(wrapped)) return table.map((row) => row.map((cell, i) => wrapCell(cell, wrapped[i] ?? 0)));
  }
  return undefined;
}

function wrapCell(cell: string, width: number): string {
  return cell
    .split('\n')
    .flatMap((line) => (displayWidth(line) <= width ? line : wrapLine(line, width)))
    .join('\n');
}

/** Breaks after a space or a comma if there is one. */
function wrapLine(text: string, width: number): string[] {
  const lines: string[] = [];
  let [line, used] = ['', 0];
  for (const character of text) {
    const more = character < '\x7f' ? 1 : displayWidth(character);
    while (used + more > width) {
      const end = Math.max(line.lastIndexOf(' '), line.lastIndexOf(',')) + 1 || line.length;
      lines.push(line.slice(0, end));
      line = line.slice(end);
      used = displayWidth(line);
    }
    line += character;
    used += more;
  }
  return [...lines, line];
}

/** Turns the titles into the first column. */
export const transposeTable = (table: TableCells): TableCells =>
  (table[0] ?? []).map((_, i) => table.map((row) => row[i] ?? ''));
