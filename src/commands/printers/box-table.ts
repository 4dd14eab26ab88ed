/**
 * Tables with box characters. By default as in etcd's tools: a centred header in capitals, and
 * cells aligned to the right.
 */
import Table from 'cli-table3';
import { escapesControlChars } from '../process/output.ts';
import { escapeTextForTerminal } from '../../base/text/quote.ts';
import { type TableCells, transposeTable, wrapTable } from './table-layout.ts';

/** The library takes about 0.2 ms for a row, which is noticed only in longer tables. */
const shortRowsMax = 50;
/** The most rows that the library draws at once, since its time grows with their square. */
const partRowsMax = 1000;

type Row = readonly string[];

export interface BoxTableStyle {
  /** Alignment of the cells. */
  readonly align: 'left' | 'right';
  /** The terminal's width, to which the table is fitted; by default, any width. */
  readonly columns?: number | undefined;
  /** Whether the rows are few and wide, such as members, and may become columns. Their words then stay whole. */
  readonly mayTranspose?: boolean;
}

/** Renders a table. One that is too wide for the terminal is wrapped or transposed, or else each row gets its own. */
export function renderBoxTable(
  header: readonly string[],
  rows: readonly Row[],
  { align, columns = 0, mayTranspose = false }: BoxTableStyle = { align: 'right' },
): string {
  // Escape before the widths are measured.
  const shown = escapesControlChars(1) ? escapeTextForTerminal : (cell: string): string => cell;
  const titles = header.map((title) => shown(title.toUpperCase()));
  // As in etcd's tables, spaces at the ends of cells are removed.
  const cells = rows.map((row) => row.map((cell) => shown(align === 'right' ? cell.trim() : cell)));
  const draw = ([head = [], ...body]: TableCells): string =>
    `${(body.length > shortRowsMax ? drawLongTable : drawTable)(head, body, align).join('\n')}\n`;
  const whole = [titles, ...cells];
  // A terminal without a size has no columns.
  if (columns === 0) return draw(whole);
  const layouts = mayTranspose && rows.length > 0 ? [whole, transposeTable(whole)] : [whole];
  const fitted = layouts.flatMap((layout) =>
    [wrapTable(layout, columns, !mayTranspose)].filter((table) => table !== undefined),
  );
  const unwrapped = fitted.find((table) => layouts.includes(table));
  if (unwrapped !== undefined) return draw(unwrapped);
  const [shortest] = fitted.map(draw).sort((a, b) => a.split('\n').length - b.split('\n').length);
  if (shortest !== undefined) return shortest;
  const records = (rows.length === 0 ? [[]] : cells).map((row) => transposeTable([titles, row]));
  return records
    .map((record) => draw(wrapTable(record, columns, false) ?? wrapTable(record, columns, true) ?? record))
    .join('');
}

/** Returns the lines of a table. */
function drawTable(titles: Row, rows: readonly Row[], align: BoxTableStyle['align']): string[] {
  const table = new Table({
    head: titles.map((content) => ({ content, hAlign: 'center' })) as unknown as string[],
    colAligns: titles.map(() => align),
    style: { head: [], border: [], compact: true, 'padding-left': 1, 'padding-right': 1 },
  });
  for (const row of rows) table.push([...row]);
  return table.toString().split('\n');
}

/** Whether each cell is one line whose width is its length. */
const isPlain = (row: Row): boolean => row.every((cell) => !/[^ -~]/.test(cell));

/** Like `drawTable`, but pads the plain rows itself. The library draws the frame and the other rows. */
function drawLongTable(titles: Row, rows: readonly Row[], align: BoxTableStyle['align']): string[] {
  const [plain, others] = [rows.filter(isPlain), rows.filter((row) => !isPlain(row))];
  let widths = titles.map((_, i) => plain.reduce((most, row) => Math.max(most, row[i]?.length ?? 0), 0));
  // A last, blank row passes the widths so far to the library, and the top border returns them.
  const drawPart = (part: readonly Row[]): string[] => {
    const lines = drawTable(titles, [...part, widths.map((width) => ' '.repeat(width))], align);
    widths = (lines[0] ?? '')
      .slice(1, -1)
      .split('┬')
      .map(({ length }) => length - 2);
    return lines;
  };
  const parts = Array.from({ length: Math.ceil(others.length / partRowsMax) }, (_, i) =>
    others.slice(i * partRowsMax, (i + 1) * partRowsMax),
  );
  // All other parts are measured before the first one is drawn.
  for (const part of parts.slice(1)) drawPart(part);
  const drawn = parts.map(drawPart);
  const frame = drawPart([]);
  const lines = frame.slice(0, -2);
  const otherLines = drawn.flatMap((part) => part.slice(lines.length, -2)).values();
  const pad = (cell: string, i: number): string => cell[align === 'left' ? 'padEnd' : 'padStart'](widths[i] ?? 0);
  for (const row of rows) {
    if (isPlain(row)) lines.push(`│ ${row.map(pad).join(' │ ')} │`);
    else for (let n = countLines(row); n > 0; n--) lines.push(otherLines.next().value ?? '');
  }
  return lines.concat(frame.slice(-1));
}

const countLines = (row: Row): number => Math.max(...row.map((cell) => cell.split('\n').length));
