import { KV } from '../../api/gen/methods.ts';
import { etcdRevisionsMax, isHistoryCostly, type KeyChange, keyHistory } from '../../client/key-history.ts';
import { badArgs } from '../process/exit.ts';
import { stderr, stdout } from '../process/output.ts';
import { withBackupFlags } from '../backup/past-flags.ts';
import type { Invocation } from '../cli/invocation.ts';
import type { CommandSpec } from '../cli/spec.ts';
import { outputFlags } from '../cli/output-flags.ts';
import { type Change, changeSink, isPlain, jsonStyleOf } from '../printers/changes.ts';
import { lineOf } from '../printers/decoded.ts';
import { type JsonStyle, messageJson } from '../printers/json.ts';
import type { PrintOptions } from '../printers/printer.ts';
import { hex16 } from '../printers/simple.ts';
import { printable, toBytes } from '../text/quote.ts';
import { type Known, knownColumns, timeText, WrittenAsker } from '../kv/known-times.ts';

/** A value on one line, decoded if that was asked for. */
function valueText(value: Uint8Array, { decode }: PrintOptions): string {
  const decoded = decode?.(value);
  return printable(decoded === undefined ? value : toBytes(lineOf(decoded)));
}

function simpleText(steps: readonly KeyChange[], known: Known, options: PrintOptions): string {
  const columns = knownColumns(steps, known);
  const rows = steps.map(({ kv, deleted }) => [
    String(kv.modRevision),
    deleted ? 'delete' : 'put',
    deleted ? '' : `version ${kv.version}`,
    ...columns(kv),
    deleted ? '' : `${valueText(kv.value, options)}${kv.lease === 0n ? '' : ` (lease ${hex16(kv.lease)})`}`,
  ]);
  const widths = (rows[0] ?? []).slice(0, -1).map((_, i) => rows.reduce((most, row) => Math.max(most, row[i]?.length ?? 0), 0));
  const padded = (cell: string, i: number): string => (i === 0 ? cell.padStart(widths[i] ?? 0) : cell.padEnd(widths[i] ?? 0));
  return rows.map((row) => `${row.map(padded).join('  ').trimEnd()}\n`).join('');
}

async function gridText(steps: readonly KeyChange[], known: Known, options: PrintOptions): Promise<string> {
  const { box } = await import('../printers/box.ts');
  const columns = knownColumns(steps, known);
  const rows = steps.map(({ kv, deleted }) => [
    String(kv.modRevision),
    deleted ? 'delete' : 'put',
    deleted ? '' : String(kv.version),
    deleted ? '' : valueText(kv.value, options),
    kv.lease === 0n ? '' : hex16(kv.lease),
    ...columns(kv),
  ]);
  const more = ['time', 'user'].slice(0, (rows[0]?.length ?? 5) - 5);
  return box(['revision', 'change', 'version', 'value', 'lease', ...more], rows, { align: 'left' });
}

/** @param hasTimes  whether rows have the columns of time and user */
function asChange({ kv, deleted }: KeyChange, known: Known, style: JsonStyle, hasTimes: boolean): Change {
  const type = deleted ? 'DELETE' : 'PUT';
  const written = known.get(kv.modRevision);
  const time = written?.time === undefined ? '' : timeText(written.time);
  const more = written === undefined ? '' : `${time === '' ? '' : `,"time":"${time}"`},"user":${JSON.stringify(written.user)}`;
  return {
    json: () => `{"type":"${type}","kv":${messageJson('mvccpb.KeyValue', kv, style)}${more}}`,
    rows: [{ cells: hasTimes ? [type, time, written?.user ?? ''] : [type], kv }],
  };
}

interface Found {
  readonly steps: readonly KeyChange[];
  readonly known: Known;
}

/** The limit that protects an etcd with a long history, unless a flag says what to read. */
async function defaultLimit(inv: Invocation, key: Uint8Array): Promise<number | undefined> {
  if (inv.flags.given('limit') || inv.flags.given('from-rev')) return undefined;
  const { header } = await inv.call(KV.range, { key, countOnly: true });
  return (await isHistoryCostly(await inv.client(), key, header?.revision ?? 0, inv.commandTimeoutMs)) ? etcdRevisionsMax : undefined;
}

async function inCluster(inv: Invocation, key: Uint8Array, limit: number): Promise<Found> {
  const found = await keyHistory(await inv.client(), key, {
    fromRevision: inv.flags.int('from-rev'),
    toRevision: inv.flags.int('to-rev'),
    limit: limit > 0 ? limit : await defaultLimit(inv, key),
    timeoutMs: inv.commandTimeoutMs,
  });
  const steps = limit > 0 ? found.changes.slice(-limit) : found.changes;
  if (limit <= 0 && found.more)
    stderr(`only the newest ${steps.length} changes are shown: reading more blocks the writes of an etcd; --limit=0 reads all\n`);
  if (found.compacted > 0 && process.stderr.isTTY === true)
    stderr(`(changes up to revision ${found.compacted} are compacted; \`--from\` reads them in a continuous backup)\n`);
  const revisions = steps.map(({ kv }) => kv.modRevision);
  const asker = new WrittenAsker(inv);
  return { steps, known: await asker.ask(key, revisions).finally(() => asker.close()) };
}

async function inBackups(inv: Invocation, key: Uint8Array, limit: number): Promise<Found> {
  const { keyPast } = await import('../backup/continuous/key-past.ts');
  const { changes, known } = await keyPast(inv, Buffer.concat([inv.namespace, key]));
  const [first, last] = [inv.flags.int('from-rev'), inv.flags.int('to-rev') || Infinity];
  const steps = changes
    .filter(({ kv }) => kv.modRevision >= first && kv.modRevision <= last)
    .map((change) => ({ ...change, kv: { ...change.kv, key } }));
  return { steps: limit > 0 ? steps.slice(-limit) : steps, known };
}

export const history: CommandSpec = {
  name: 'history',
  args: '<key>',
  group: 'Key-value commands',
  tsetcdOnly: true,
  summary: 'Show what a key was',
  about: [
    'Shows each change of a key that the store still has, the oldest first: revision, put or delete, version and value. What was compacted is gone; the pair as compaction left it is shown.',
    'On a terminal, or with --times, it also shows when (UTC) and as which user each was written. Members of tsetcd know that, an etcd does not. A deletion has no user if the lease of the key expired, or root revoked it.',
    `From an etcd, at most the newest ${etcdRevisionsMax} changes are read unless --limit or --from-rev is given.`,
    'With --from it reads backups instead of the cluster, and so goes behind compactions. Times are then those of `backup run --continuous`, for an etcd too.',
    'With `-w jsonl` each change is one line of JSON; `-w yaml`, --jsonpath and --template work on each of these. `-w grid`, `-w csv` and --columns print a row per change.',
  ],
  examples: [
    { command: 'history config/app', about: 'all that is known' },
    { command: 'history config/app --from=/mnt/backups', about: 'also what was compacted, from a continuous backup' },
    { command: 'history config/app --from-rev=1000 -w jsonl --utf8', about: 'as JSON lines, from revision 1000 on' },
  ],
  flags: withBackupFlags([
    {
      name: 'backup',
      type: 'string',
      value: 'NAME',
      usage: 'with --from: the history to which this backup belongs, such as that of a cluster before it was restored',
    },
    { name: 'from-rev', type: 'int', usage: 'begin at this revision' },
    { name: 'limit', type: 'int', usage: 'only the newest so many changes; 0 for all' },
    { name: 'times', type: 'bool', usage: 'show when and by whom, also where the output is no terminal' },
    { name: 'to-rev', type: 'int', usage: 'end at this revision; 0 for the newest' },
    ...outputFlags,
  ]),
  complete: ['keys'],
  async run(inv) {
    const [keyText] = inv.args;
    if (inv.args.length !== 1 || keyText === undefined || keyText === '') throw badArgs('history command needs one key');
    for (const flag of ['backup', 'cluster-id'])
      if (inv.flags.given(flag) && !inv.flags.given('from')) throw badArgs(`--${flag} needs --from, the place of the backups`);
    const printer = await inv.printer();
    const { format, options } = printer;
    const isGrid = format === 'grid' && options.pairColumns === undefined;
    const hasTimes = inv.flags.bool('times');
    const sink = isPlain(printer) || isGrid ? undefined : changeSink(printer, hasTimes ? ['event', 'time', 'user'] : ['event']);
    const limit = inv.flags.int('limit');
    const key = toBytes(keyText);
    const found = inv.flags.given('from') ? await inBackups(inv, key, limit) : await inCluster(inv, key, limit);
    const { steps } = found;
    // Without these flags, scripts get the same columns as in earlier versions.
    const showsTimes = printer.supports('document') || inv.flags.given('from') || hasTimes || process.stdout.isTTY === true;
    const known: Known = showsTimes ? found.known : new Map();
    if (steps.length > 0 && showsTimes && known.size === 0 && sink === undefined)
      stderr(
        inv.flags.given('from')
          ? '(when this was written is not known: no continuous backup ran then, or the cluster was restored since)\n'
          : '(no member knows when this was written: etcd does not store it, and tsetcd cannot tell it for restored data, or after a clock was wrong)\n',
      );
    if (sink === undefined) return isGrid ? inv.page(await gridText(steps, known, options)) : stdout(simpleText(steps, known, options));
    const style = jsonStyleOf(printer);
    for (const step of steps) sink.add(asChange(step, known, style, hasTimes));
    sink.end();
  },
};
