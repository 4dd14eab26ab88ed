/**
 * Formats that etcdctl does not have: `grid` (tables for all lists) and `jsonl` (one JSON line per
 * item).
 */
import type { KeyValue } from '../../api/gen/mvccpb.ts';
import { Collected, stdout } from '../process/output.ts';
import { printable } from '../text/quote.ts';
import { box } from './box.ts';
import { type Cell, usualColumns, valueCells } from './columns.ts';
import { jsonTexts, messageJson, styleOf } from './json.ts';
import { hex16 } from './simple.ts';
import { type DrawRows, lists } from './lists.ts';
import { tableFormat } from './table.ts';
import { atOnce, type Format, type RangeSink } from './kinds.ts';
import type { PrintOptions } from './printer.ts';

/**
 * Maximum number of rows in a table; longer lists become several tables, since all cells must be
 * known to compute a column's width.
 */
const tableRowsMax = 1000;
/**
 * Characters of tables that are collected for the pager, so that it usually shows all of them at
 * once.
 */
const textMax = 8 * 1024 * 1024;

const cellText = (cell: Cell): string => (typeof cell === 'string' ? cell : printable(cell));

export function gridFormat(options: PrintOptions): Format {
  const grid = (header: readonly string[], rows: readonly (readonly Cell[])[]): void =>
    options.page(
      box(
        header,
        rows.map((row) => row.map(cellText)),
        { align: 'left' },
      ),
    );
  const columns = options.pairColumns ?? usualColumns;
  const titles = columns.map(({ title }) => title);
  const shown = valueCells(options.decode);
  const range = (): RangeSink => {
    let rows: string[][] = [];
    let text = '';
    let drawn = false;
    const draw = (): void => {
      text += box(titles, rows, { align: 'left' });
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
        for (const kv of kvs) if (rows.push(columns.map(({ cell }) => cellText(cell(kv, shown)))) === tableRowsMax) draw();
      },
      end: () => {
        if (rows.length > 0 || !drawn) draw();
        show();
      },
    };
  };
  return {
    ...lists(grid, { ...options, exact: false }),
    ...tableFormat(options),
    range,
    get: atOnce(range),
    timeToLive: ({ response: r }) =>
      grid(['lease', 'granted', 'remaining', 'keys'], [[hex16(r.ID), `${r.grantedTTL}s`, `${r.TTL}s`, r.keys.map(printable).join('\n')]]),
  };
}

/**
 * `--columns` without a format: one line per key, with tabs between the cells. Cells that contain
 * tabs or line ends are quoted.
 */
export function columnLinesFormat({ pairColumns = usualColumns, decode }: PrintOptions): Format {
  const shown = valueCells(decode);
  const line = (kv: KeyValue, before = ''): string => `${before}${pairColumns.map(({ cell }) => cellText(cell(kv, shown))).join('\t')}\n`;
  const range = (): RangeSink => {
    const out = new Collected();
    return {
      pairs: (kvs) => {
        for (const kv of kvs) out.text(line(kv));
      },
      end: () => out.flush(),
    };
  };
  const watch: Format['watch'] = ({ events }) =>
    stdout(events.map(({ type, kv }) => (kv === undefined ? '' : line(kv, type === 1 ? 'DELETE\t' : 'PUT\t'))).join(''));
  const draw: DrawRows = (_header, rows) => stdout(rows.map((row) => `${row.map(cellText).join('\t')}\n`).join(''));
  return { ...lists(draw, { decode, pairColumns, exact: true }), range, get: atOnce(range), watch };
}

export function jsonLinesFormat(options: PrintOptions): Format {
  const style = styleOf(options);
  const lines = (items: Iterable<string>): void => {
    const out = new Collected();
    for (const item of items) out.text(`${item}\n`);
    out.flush();
  };
  const range = (): RangeSink => ({
    pairs: (kvs) => lines(kvs.map((kv) => messageJson('mvccpb.KeyValue', kv, style))),
    end: () => undefined,
  });
  return {
    ...jsonTexts(style, (json) => lines([json])),
    range,
    get: atOnce(range),
    watch: (r) => lines(r.events.map((e) => messageJson('mvccpb.Event', e, style))),
    leases: (r) => lines(r.leases.map((l) => `{"id":${l.ID}}`)),
    memberList: (r) => lines(r.members.map((m) => messageJson('etcdserverpb.Member', m, style))),
    alarm: (r) => lines(r.alarms.map((a) => messageJson('etcdserverpb.AlarmMember', a, style))),
    roleList: (r) => lines(r.roles.map((name) => JSON.stringify(name))),
    userList: (r) => lines(r.users.map((name) => JSON.stringify(name))),
  };
}
