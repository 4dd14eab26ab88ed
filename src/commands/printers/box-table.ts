/**
 * Tables with box characters. By default as in etcd's tools: a centred header in capitals, and
 * cells aligned to the right.
 */
import Table from 'cli-table3';
import { escapesControlChars } from '../process/output.ts';
import { escapeTextForTerminal } from '../../base/text/quote.ts';

export interface BoxTableStyle {
  /** Alignment of the cells. */
  readonly align: 'left' | 'right';
  /** Whether the header is in capitals; default true. */
  readonly capitals?: boolean;
}

/**
 * Renders a table to fit a terminal that is `columns` characters wide. If the table is too wide, tries these steps in
 * order: drop the columns that are all empty or `false`; transpose the table; give each row its own table.
 */
export function renderFittedBoxTable(
  header: readonly string[],
  rows: readonly (readonly string[])[],
  columns = Infinity,
): string {
  const whole = renderBoxTable(header, rows);
  const fits = (text: string): boolean => text.indexOf('\n') <= columns;
  if (fits(whole) || rows.length === 0) return whole;
  const informative = header.map((_, i) => i).filter((i) => rows.some((row) => row[i] !== '' && row[i] !== 'false'));
  const kept = (row: readonly string[]): string[] => informative.map((i) => row[i] ?? '');
  const narrow = renderBoxTable(kept(header), rows.map(kept));
  if (fits(narrow)) return narrow;
  const turned = (some: readonly (readonly string[])[]): string => {
    const [[corner = '', ...names] = [], ...lines] = informative.map((i) => [
      (header[i] ?? '').toUpperCase(),
      ...some.map((row) => row[i] ?? ''),
    ]);
    return renderBoxTable([corner, ...names], lines, { align: 'right', capitals: false });
  };
  const all = turned(rows);
  return fits(all) ? all : rows.map((row) => turned([row])).join('');
}

export function renderBoxTable(
  header: readonly string[],
  rows: readonly (readonly string[])[],
  style: BoxTableStyle = { align: 'right' },
): string {
  // Escape before the widths are measured.
  const shown = escapesControlChars(1) ? escapeTextForTerminal : (cell: string): string => cell;
  const table = new Table({
    head: header.map((h) => ({
      content: shown(style.capitals === false ? h : h.toUpperCase()),
      hAlign: 'center',
    })) as unknown as string[],
    colAligns: header.map(() => style.align),
    style: { head: [], border: [], compact: true, 'padding-left': 1, 'padding-right': 1 },
  });
  // As in etcd's tables, spaces at the ends of cells are removed.
  for (const row of rows) table.push(row.map((c) => shown(style.align === 'right' ? c.trim() : c)));
  return `${table.toString()}\n`;
}
