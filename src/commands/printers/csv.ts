/**
 * `-w csv`: a header line, then one line per item. Cells can be read back exactly: a leading apostrophe marks text, and
 * `base64:` marks bytes that are not text. An apostrophe also precedes everything that a spreadsheet would treat as a
 * formula.
 */
import { isUtf8 } from 'node:buffer';
import { utf8Text } from '../../base/bytes.ts';
import { BufferedStdout } from '../process/output.ts';
import { type TableCell, defaultColumns, createValueCellFormatter } from './columns.ts';
import { wholeRangePrinter, type OutputFormat, type RangeSink } from './response-kinds.ts';
import { type RowPrinter, createListFormat } from './lists.ts';
import type { PrintOptions } from './print-options.ts';
import { formatPaddedHexId } from '../../base/text/hex-id.ts';

/**
 * Matches cells that need a leading apostrophe, including those that a spreadsheet would treat as a formula.
 * Spreadsheets ignore spaces before the formula sign, and some also accept the full-width signs of East Asian
 * keyboards.
 */
const escaped = /^(?:'|base64:|[\s'"\ufeff]*[=+\-@\uff1d\uff0b\uff0d\uff20])/;
const number = /^[-+]?\d+(?:\.\d+)?$/;

export function formatCsvCell(cell: TableCell): string {
  if (typeof cell !== 'string' && (!isUtf8(cell) || cell.includes(0)))
    return `base64:${Buffer.from(cell).toString('base64')}`;
  const text = typeof cell === 'string' ? cell : utf8Text(cell);
  const safe = escaped.test(text) && !number.test(text) ? `'${text}` : text;
  // Also quote cells with a semicolon or tab, which separate cells in some countries' spreadsheets.
  return /[",;\t\r\n]|^\s|\s$/.test(safe) ? `"${safe.replaceAll('"', '""')}"` : safe;
}

export function csvFormat(options: PrintOptions): OutputFormat {
  const write = (out: BufferedStdout, cells: readonly TableCell[]): void =>
    out.text(`${cells.map(formatCsvCell).join(',')}\n`);
  const columns = options.pairColumns ?? defaultColumns;
  const names = columns.map(({ name }) => name);
  const shown = createValueCellFormatter(options.decode);
  const range = (): RangeSink => {
    const out = new BufferedStdout();
    write(out, names);
    return {
      pairs: (kvs) => {
        for (const kv of kvs) {
          write(
            out,
            columns.map(({ cell }) => cell(kv, shown)),
          );
        }
      },
      end: () => out.flush(),
    };
  };
  const list: RowPrinter = (header, rows, isContinued = false) => {
    const out = new BufferedStdout();
    for (const row of isContinued ? rows : [header, ...rows]) write(out, row);
    out.flush();
  };
  let begun = false;
  return {
    ...createListFormat(list, { ...options, exact: true }),
    timeToLive: ({ response: r }) => {
      const lease = [formatPaddedHexId(r.ID), String(r.grantedTTL), String(r.TTL)];
      list(
        ['lease', 'granted', 'remaining', 'key'],
        r.keys.length === 0 ? [[...lease, '']] : r.keys.map((key) => [...lease, key]),
      );
    },
    range,
    get: wholeRangePrinter(range),
    watch: ({ events }) => {
      const out = new BufferedStdout();
      if (!begun) write(out, ['event', ...names]);
      begun = true;
      for (const { type, kv } of events)
        if (kv !== undefined)
          write(out, [type === 1 ? 'DELETE' : 'PUT', ...columns.map(({ cell }) => cell(kv, shown))]);
      out.flush();
    },
  };
}
