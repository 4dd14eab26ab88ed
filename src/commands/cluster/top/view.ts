/** Formats the output of `top` as lines of text. */
import { humanBytes } from '../../../base/text/human-bytes.ts';
import { quoteIfUnprintable, argumentToBytes } from '../../../base/text/quote.ts';
import type { HotKeyCount } from '../../../ops/top/hot-keys.ts';
import type { ClusterLoad, MemberLoad } from '../../../ops/top/load-sampler.ts';
import { formatClientTable } from '../client-table.ts';
import { formatDenialLines } from '../denial-lines.ts';

export interface TopViewData {
  readonly load: ClusterLoad;
  readonly changes: HotKeysSummary;
}

export interface HotKeysSummary {
  /** Why changes cannot be watched. */
  readonly refused?: string | undefined;
  /** The length of the period in which the changes of keys and prefixes were counted, in seconds. */
  readonly seconds: number;
  readonly keys: readonly HotKeyCount[];
  readonly folders: readonly HotKeyCount[];
}

const nameOf = (m: MemberLoad): string => (m.name === '' ? m.id : quoteIfUnprintable(argumentToBytes(m.name)));

const columns: readonly (readonly [head: string, cell: (m: MemberLoad) => string])[] = [
  ['member', nameOf],
  ['role', (m) => m.role],
  ['get/s', (m) => rate(m.requests?.get)],
  ['put/s', (m) => rate(m.requests?.put)],
  ['del/s', (m) => rate(m.requests?.delete)],
  ['txn/s', (m) => rate(m.requests?.txn)],
  ['lease/s', (m) => rate(m.requests?.lease)],
  ['other/s', (m) => rate(m.requests?.other)],
  ['read', (m) => time(m.readMs)],
  ['write', (m) => time(m.writeMs)],
  ['sync', (m) => time(m.syncMs)],
  ['watchers', (m) => count(m.watchers)],
  ['events/s', (m) => rate(m.eventsPerSecond)],
  ['size', (m) => (m.dbBytes === undefined ? '-' : humanBytes(m.dbBytes))],
  ['lag', (m) => count(m.lag)],
];
/** The number of leading columns that hold text and are left-aligned. The remaining ones are right-aligned. */
const textColumnCount = 2;
/** Columns that are omitted on a narrow terminal, the least important first. */
const optionalColumns = ['other/s', 'lease/s', 'events/s', 'watchers', 'lag', 'txn/s', 'del/s'];

const count = (n: number | undefined): string => (n === undefined ? '-' : String(n));
const rate = (n: number | undefined): string =>
  n === undefined ? '-' : n > 0 && n < 9.95 ? n.toFixed(1) : String(Math.round(n));
const time = (ms: number | undefined): string =>
  ms === undefined ? '-' : `${ms < 9.95 ? ms.toFixed(1) : Math.round(ms)}ms`;

export interface TerminalSize {
  /** Number of available lines. */
  readonly rows: number;
  /** Width of a line in characters. */
  readonly columns: number;
}

export function renderTopLines({ load, changes }: TopViewData, { rows, columns: width }: TerminalSize): string[] {
  const leases = load.leases === undefined ? [] : [`leases: ${load.leases}`];
  const known = [`members: ${load.members.length}`, `revision: ${load.revision}`];
  const unknown = ['members: hidden by a gRPC proxy (pass their URLs with --endpoints)'];
  const head = [...(load.members.length === 0 ? unknown : known), ...leases].join('  ');
  let lines = tableLines(load.members, columns);
  for (let without = 1; without <= optionalColumns.length && (lines[0]?.length ?? 0) > width; without++)
    lines = tableLines(
      load.members,
      columns.filter(([name]) => !optionalColumns.slice(0, without).includes(name)),
    );
  const down = load.members.flatMap((m) =>
    m.away === undefined
      ? []
      : [
          `${nameOf(m)} ${m.role === 'away' ? 'is down' : m.isStalled === true ? 'is stalled' : 'is cut off'}: ${quoteIfUnprintable(argumentToBytes(m.away))}`,
        ],
  );
  const above = [head, '', ...lines, ...down];
  // Denials, and then clients, get at most half of the lines that are left.
  const halfOfRest = (): number => Math.max(0, Math.floor((rows - above.length - 5) / 2));
  if (load.denials !== undefined) above.push('', ...formatDenialLines(load.denials, halfOfRest()));
  above.push(...formatClientTable(load.clients?.slice(0, halfOfRest()) ?? []), '');
  return [...above, ...changeLines(changes, rows - above.length)];
}

function tableLines(members: readonly MemberLoad[], shown: typeof columns): string[] {
  const table = [shown.map(([name]) => name), ...members.map((m) => shown.map(([, cell]) => cell(m)))];
  const widths = shown.map((_, i) => Math.max(...table.map((row) => (row[i] ?? '').length)));
  return table.map((row) =>
    row
      .map((cell, i) => (i < textColumnCount ? cell.padEnd(widths[i] ?? 0) : cell.padStart(widths[i] ?? 0)))
      .join('  '),
  );
}

function changeLines({ refused, seconds, keys, folders }: HotKeysSummary, rows: number): string[] {
  if (refused !== undefined) return [`changes cannot be watched: ${quoteIfUnprintable(argumentToBytes(refused))}`];
  const formatLine = ({ name, changes }: HotKeyCount): string =>
    `${rate(changes / seconds).padStart(9)}  ${quoteIfUnprintable(name)}`;
  const half = Math.max(1, Math.floor((rows - 3) / 2));
  const below = folders.slice(0, half).map(formatLine);
  const single = keys.slice(0, Math.max(1, rows - 3 - below.length)).map(formatLine);
  if (single.length === 0) return ['no key changes'];
  return [...(below.length === 0 ? [] : ['changes/s  below', ...below, '']), 'changes/s  key', ...single];
}
