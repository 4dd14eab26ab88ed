/**
 * Formats that etcdctl does not have: `grid` (tables for all lists, also for `table` under the name tsetcd) and `jsonl` (one JSON line per
 * item).
 */
import type { KeyValue } from '../../api/gen/mvccpb.ts';
import { BufferedStdout, writeStdout } from '../process/output.ts';
import { quoteIfUnprintable } from '../../base/text/quote.ts';
import { renderBoxTable } from './box-table.ts';
import { type TableCell, defaultColumns, createValueCellFormatter } from './columns.ts';
import { createJsonLineFormat, formatMessageJson, jsonStyleFromOptions } from './json.ts';
import { type RowPrinter, createListFormat } from './lists.ts';
import { tableFormat } from './table.ts';
import { wholeRangePrinter, type OutputFormat, type RangeSink } from './response-kinds.ts';
import type { PrintOptions } from './print-options.ts';
import { formatPaddedHexId } from '../../base/text/hex-id.ts';

/**
 * Maximum number of rows in a table; longer lists become several tables, since all cells must be
 * known to compute a column's width.
 */
const tableRowsMax = 1000;
/**
 * Maximum number of characters of table output collected for the pager. It is large so that the pager usually gets all
 * tables at once.
 */
const textMax = 8 * 1024 * 1024;

const cellText = (cell: TableCell): string => (typeof cell === 'string' ? cell : quoteIfUnprintable(cell));

export function gridFormat(options: PrintOptions): OutputFormat {
  const style = { align: 'left', columns: options.columns } as const;
  const grid = (header: readonly string[], rows: readonly (readonly TableCell[])[]): void =>
    options.page(
      renderBoxTable(
        header,
        rows.map((row) => row.map(cellText)),
        style,
      ),
    );
  const columns = options.pairColumns ?? defaultColumns;
  const titles = columns.map(({ title }) => title);
  const shown = createValueCellFormatter(options.decode);
  const range = (): RangeSink => {
    let rows: string[][] = [];
    let text = '';
    let drawn = false;
    const draw = (): void => {
      text += renderBoxTable(titles, rows, style);
      rows = [];
      drawn = true;
      if (text.length >= textMax) show();
    };
    const show = (): void => {
      if (text !== '') options.page(text);
      text = '';
    };
    return {
      pairs: (kvs) => {
        for (const kv of kvs)
          if (rows.push(columns.map(({ cell }) => cellText(cell(kv, shown)))) === tableRowsMax) draw();
      },
      end: () => {
        if (rows.length > 0 || !drawn) draw();
        show();
      },
    };
  };
  return {
    ...createListFormat(grid, { ...options, exact: false }),
    ...tableFormat(options),
    range,
    get: wholeRangePrinter(range),
    timeToLive: ({ response: r }) =>
      grid(
        ['lease', 'granted', 'remaining', 'keys'],
        [[formatPaddedHexId(r.ID), `${r.grantedTTL}s`, `${r.TTL}s`, r.keys.map(quoteIfUnprintable).join('\n')]],
      ),
  };
}

/**
 * `--columns` without a format: one line per key, with tabs between the cells. Cells that contain
 * tabs or line ends are quoted.
 */
export function columnLinesFormat({ pairColumns = defaultColumns, decode }: PrintOptions): OutputFormat {
  const shown = createValueCellFormatter(decode);
  const line = (kv: KeyValue, before = ''): string =>
    `${before}${pairColumns.map(({ cell }) => cellText(cell(kv, shown))).join('\t')}\n`;
  const range = (): RangeSink => {
    const out = new BufferedStdout();
    return {
      pairs: (kvs) => {
        for (const kv of kvs) out.text(line(kv));
      },
      end: () => out.flush(),
    };
  };
  const watch: OutputFormat['watch'] = ({ events }) =>
    writeStdout(
      events.map(({ type, kv }) => (kv === undefined ? '' : line(kv, type === 1 ? 'DELETE\t' : 'PUT\t'))).join(''),
    );
  const draw: RowPrinter = (_header, rows) =>
    writeStdout(rows.map((row) => `${row.map(cellText).join('\t')}\n`).join(''));
  return {
    ...createListFormat(draw, { decode, pairColumns, exact: true }),
    range,
    get: wholeRangePrinter(range),
    watch,
  };
}

export function jsonLinesFormat(options: PrintOptions): OutputFormat {
  const style = jsonStyleFromOptions(options);
  const lines = (items: Iterable<string>): void => {
    const out = new BufferedStdout();
    for (const item of items) out.text(`${item}\n`);
    out.flush();
  };
  const range = (): RangeSink => ({
    pairs: (kvs) => lines(kvs.map((kv) => formatMessageJson('mvccpb.KeyValue', kv, style))),
    end: () => undefined,
  });
  return {
    ...createJsonLineFormat(style, (json) => lines([json])),
    range,
    get: wholeRangePrinter(range),
    watch: (r) => lines(r.events.map((e) => formatMessageJson('mvccpb.Event', e, style))),
    leases: (r) => lines(r.leases.map((l) => `{"id":${l.ID}}`)),
    memberList: (r) => lines(r.members.map((m) => formatMessageJson('etcdserverpb.Member', m, style))),
    alarm: (r) => lines(r.alarms.map((a) => formatMessageJson('etcdserverpb.AlarmMember', a, style))),
    roleList: (r) => lines(r.roles.map((name) => JSON.stringify(name))),
    userList: (r) => lines(r.users.map((name) => JSON.stringify(name))),
  };
}
