import { KV } from '../../api/gen/methods.ts';
import { etcdHistoryRevisionsMax, isHistoryCostly, type KeyChange, readKeyHistory } from '../../bulk/key-history.ts';
import { badArgsError } from '../process/exit.ts';
import { writeStderr, writeStdout } from '../process/output.ts';
import { withBackupFlags } from '../backup/backup-flags.ts';
import type { CommandInvocation } from '../cli/invocation.ts';
import { defineCommand, type FlagsOf, longRead } from '../cli/spec.ts';
import { outputFlags } from '../cli/flags/output-flags.ts';
import { type PrintableChange, createChangeSink, usesDefaultFormat, changeJsonStyle } from '../printers/changes.ts';
import { formatDecodedLine } from '../printers/decoded.ts';
import { type JsonStyle, formatMessageJson } from '../printers/json.ts';
import { quoteIfUnprintable, argumentToBytes } from '../../base/text/quote.ts';
import { type RevisionInfoMap, timeAndUserColumns, formatIsoTime, RevisionInfoFetcher } from '../kv/revision-info.ts';
import type { PrintOptions } from '../printers/print-options.ts';
import { formatPaddedHexId } from '../../base/text/hex-id.ts';

/** A value on one line, decoded if that was asked for. */
function valueText(value: Uint8Array, { decode }: PrintOptions): string {
  const decoded = decode?.(value);
  return quoteIfUnprintable(decoded === undefined ? value : argumentToBytes(formatDecodedLine(decoded)));
}

function simpleText(steps: readonly KeyChange[], known: RevisionInfoMap, options: PrintOptions): string {
  const columns = timeAndUserColumns(steps, known);
  const rows = steps.map(({ kv, deleted }) => [
    String(kv.modRevision),
    deleted ? 'delete' : 'put',
    deleted ? '' : `version ${kv.version}`,
    ...columns(kv),
    deleted ? '' : `${valueText(kv.value, options)}${kv.lease === 0n ? '' : ` (lease ${formatPaddedHexId(kv.lease)})`}`,
  ]);
  if (options.headings === true && rows[0] !== undefined)
    rows.unshift([...['REVISION', 'CHANGE', 'VERSION', 'TIME', 'USER'].slice(0, rows[0].length - 1), 'VALUE']);
  const widths = (rows[0] ?? [])
    .slice(0, -1)
    .map((_, i) => rows.reduce((most, row) => Math.max(most, row[i]?.length ?? 0), 0));
  const padded = (cell: string, i: number): string =>
    i === 0 ? cell.padStart(widths[i] ?? 0) : cell.padEnd(widths[i] ?? 0);
  return rows.map((row) => `${row.map(padded).join('  ').trimEnd()}\n`).join('');
}

async function gridText(steps: readonly KeyChange[], known: RevisionInfoMap, options: PrintOptions): Promise<string> {
  const { renderBoxTable } = await import('../printers/box-table.ts');
  const columns = timeAndUserColumns(steps, known);
  const rows = steps.map(({ kv, deleted }) => [
    String(kv.modRevision),
    deleted ? 'delete' : 'put',
    deleted ? '' : String(kv.version),
    deleted ? '' : valueText(kv.value, options),
    kv.lease === 0n ? '' : formatPaddedHexId(kv.lease),
    ...columns(kv),
  ]);
  const more = ['time', 'user'].slice(0, (rows[0]?.length ?? 5) - 5);
  return renderBoxTable(['revision', 'change', 'version', 'value', 'lease', ...more], rows, { align: 'left' });
}

/** @param hasTimes  whether rows include the time and user columns */
function asChange(
  { kv, deleted }: KeyChange,
  known: RevisionInfoMap,
  style: JsonStyle,
  hasTimes: boolean,
): PrintableChange {
  const type = deleted ? 'DELETE' : 'PUT';
  const written = known.get(kv.modRevision);
  const time = written?.time === undefined ? '' : formatIsoTime(written.time);
  const more =
    written === undefined ? '' : `${time === '' ? '' : `,"time":"${time}"`},"user":${JSON.stringify(written.user)}`;
  return {
    json: () => `{"type":"${type}","kv":${formatMessageJson('mvccpb.KeyValue', kv, style)}${more}}`,
    rows: [{ cells: hasTimes ? [type, time, written?.user ?? ''] : [type], kv }],
  };
}

interface KeyHistoryResult {
  readonly steps: readonly KeyChange[];
  readonly known: RevisionInfoMap;
}

/**
 * The default `--limit`, which avoids overloading an etcd server that has a long history. Undefined if a flag specifies
 * what to read.
 */
async function defaultLimit(inv: CommandInvocation<HistoryFlags>, key: Uint8Array): Promise<number | undefined> {
  if (inv.flags.given('limit') || inv.flags.given('from-rev')) return undefined;
  const { header } = await inv.call(KV.range, { key, countOnly: true });
  return (await isHistoryCostly(await inv.client(), key, header?.revision ?? 0, inv.commandTimeoutMs))
    ? etcdHistoryRevisionsMax
    : undefined;
}

async function readHistoryFromCluster(
  inv: CommandInvocation<HistoryFlags>,
  key: Uint8Array,
  limit: number,
): Promise<KeyHistoryResult> {
  const found = await readKeyHistory(await inv.client(), key, {
    fromRevision: inv.flags.int('from-rev'),
    toRevision: inv.flags.int('to-rev'),
    limit: limit > 0 ? limit : await defaultLimit(inv, key),
    timeoutMs: inv.commandTimeoutMs,
  });
  const steps = limit > 0 ? found.changes.slice(-limit) : found.changes;
  if (limit <= 0 && found.more)
    writeStderr(
      `only the newest ${steps.length} changes are shown: reading more blocks writes on etcd; --limit=0 reads all\n`,
    );
  if (found.compacted > 0 && process.stderr.isTTY === true)
    writeStderr(
      `(changes up to revision ${found.compacted} are compacted; use \`--from\` to read them from a continuous backup)\n`,
    );
  const revisions = steps.map(({ kv }) => kv.modRevision);
  const asker = new RevisionInfoFetcher(inv);
  return { steps, known: await asker.lookUp(key, revisions) };
}

async function readHistoryFromBackups(
  inv: CommandInvocation<HistoryFlags>,
  key: Uint8Array,
  limit: number,
): Promise<KeyHistoryResult> {
  const { readKeyHistoryFromBackups } = await import('../backup/backup-key-history.ts');
  const { changes, known } = await readKeyHistoryFromBackups(inv, Buffer.concat([inv.namespace, key]));
  const [first, last] = [inv.flags.int('from-rev'), inv.flags.int('to-rev') || Infinity];
  const steps = changes
    .filter(({ kv }) => kv.modRevision >= first && kv.modRevision <= last)
    .map((change) => ({ ...change, kv: { ...change.kv, key } }));
  return { steps: limit > 0 ? steps.slice(-limit) : steps, known };
}

const historyFlags = withBackupFlags([
  {
    name: 'backup',
    type: 'string',
    value: 'NAME',
    usage:
      'with --from: read the backups that are related to this one; name an older backup to see changes from before a cluster restore',
  },
  { name: 'from-rev', type: 'int', usage: 'start at this revision' },
  { name: 'limit', type: 'int', usage: 'show only this many of the newest changes; 0 shows all' },
  {
    name: 'times',
    type: 'bool',
    usage: 'show the time and user of each change, even if the output is not a terminal',
  },
  { name: 'to-rev', type: 'int', usage: 'end at this revision; 0 for the newest' },
  ...outputFlags,
]);
type HistoryFlags = FlagsOf<typeof historyFlags>;

export const historyCommand = defineCommand({
  name: 'history',
  args: '<key>',
  group: 'Key-value commands',
  tsetcdOnly: true,
  summary: 'Show the history of a key',
  longWork: longRead,
  namespace: 'applied',
  about: [
    'Shows each change to a key since the last compaction, oldest first: revision, put or delete, version and value. The version that was current at the compaction is included.',
    "On a terminal, or with --times, it also shows the time (UTC) and user of each change. Only tsetcd members record these. A deletion has no user if the key's lease expired or was revoked by root.",
    `From etcd, at most the newest ${etcdHistoryRevisionsMax} changes are read unless --limit or --from-rev is given.`,
    'With --from it reads backups instead of the cluster, so it also shows compacted changes. Times are then those recorded by `backup run --continuous`, even for etcd.',
    'With `-w jsonl` each change is one line of JSON; `-w yaml`, --jsonpath and --template work on each of these. `-w grid`, `-w csv` and --columns print a row per change.',
  ],
  examples: [
    { command: 'history config/app', about: 'the whole history' },
    { command: 'history config/app --from=/mnt/backups', about: 'also what was compacted, from a continuous backup' },
    { command: 'history config/app --from-rev=1000 -w jsonl --utf8', about: 'as JSON lines, from revision 1000 on' },
  ],
  flags: historyFlags,
  complete: ['keys'],
  async run(inv) {
    const [keyText] = inv.args;
    if (inv.args.length !== 1 || keyText === undefined || keyText === '')
      throw badArgsError('history command needs one key');
    for (const flag of ['backup', 'cluster-id'] as const)
      if (inv.flags.given(flag) && !inv.flags.given('from'))
        throw badArgsError(`--${flag} needs --from, the backup location`);
    const printer = await inv.printer();
    const { format, options } = printer;
    const isGrid = format === 'grid' && options.pairColumns === undefined;
    const hasTimes = inv.flags.bool('times');
    const sink =
      usesDefaultFormat(printer) || isGrid
        ? undefined
        : createChangeSink(printer, hasTimes ? ['event', 'time', 'user'] : ['event']);
    const limit = inv.flags.int('limit');
    const key = argumentToBytes(keyText);
    const found = inv.flags.given('from')
      ? await readHistoryFromBackups(inv, key, limit)
      : await readHistoryFromCluster(inv, key, limit);
    const { steps } = found;
    // Show times only on a terminal, in JSON-based formats, or with `--times` or `--from`. Other output keeps the
    // columns of earlier releases, since scripts may parse it.
    const showsTimes =
      printer.supports('document') || inv.flags.given('from') || hasTimes || process.stdout.isTTY === true;
    const known: RevisionInfoMap = showsTimes ? found.known : new Map();
    if (steps.length > 0 && showsTimes && known.size === 0 && sink === undefined)
      writeStderr(
        inv.flags.given('from')
          ? '(the time of this change is unknown: no continuous backup ran then, or the cluster was restored since)\n'
          : '(the time of this change is unknown: etcd does not record times, and tsetcd has none for restored data or for periods in which a clock was wrong)\n',
      );
    if (sink === undefined)
      return isGrid ? inv.page(await gridText(steps, known, options)) : writeStdout(simpleText(steps, known, options));
    const style = changeJsonStyle(printer);
    for (const step of steps) sink.add(asChange(step, known, style, hasTimes));
    sink.end();
  },
});
