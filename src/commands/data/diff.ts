import type { KeyValue } from '../../api/gen/mvccpb.ts';
import { Client } from '../../client/client.ts';
import { type KeyValueDiff, diffKeyValues, type SortedKeyValues } from '../../bulk/key-value-diff.ts';
import type { DecodedValue } from '../../decode/values.ts';
import { secondConnectionOptions } from '../cli/connection/client-options.ts';
import { outputFlags } from '../cli/flags/output-flags.ts';
import { type PrintableChange, createChangeSink, usesDefaultFormat, changeJsonStyle } from '../printers/changes.ts';
import { badArgsError, ExitCode } from '../process/exit.ts';
import type { CommandInvocation } from '../cli/invocation.ts';
import { BufferedStdout, writeStderr } from '../process/output.ts';
import { startProgressIndicator, formatKeyCount } from '../cli/terminal/progress.ts';
import { rpcErrorToCommandError } from '../cli/errors/rpc-failure.ts';
import { defineCommand, type FlagsOf, type FlagSpec, longRead } from '../cli/spec.ts';
import { prefixRange } from '../kv/key-range.ts';
import { readRangeInParts } from '../kv/range-parts.ts';
import { type JsonStyle, formatMessageJson } from '../printers/json.ts';
import { quoteIfUnprintable, argumentToBytes } from '../../base/text/quote.ts';
import { createNeighbourCheck } from '../cli/warnings/prefix-warnings.ts';
import { adviseFullKeys } from '../cli/warnings/namespace-warning.ts';

/** One side of the comparison: the keys with a prefix, at a revision, in a cluster. */
export interface DiffSide {
  readonly client: Client;
  readonly prefix: Uint8Array;
  /** The revision to read; 0 for the latest. */
  readonly revision: number;
  /** If true, `prefix` is a single key rather than a prefix. */
  readonly one?: boolean;
}

export const readDiffSideKeyValues = (inv: CommandInvocation, side: DiffSide): SortedKeyValues => ({
  prefix: side.prefix,
  pairs: scanKeyValues(inv, side),
});

async function* scanKeyValues(inv: CommandInvocation, side: DiffSide): AsyncGenerator<KeyValue, undefined> {
  const range = side.one === true ? { key: side.prefix } : prefixRange(side.prefix);
  const request = { ...range, revision: side.revision };
  for await (const { kvs } of readRangeInParts({ client: side.client, timeoutMs: inv.commandTimeoutMs }, request))
    yield* kvs;
  return undefined;
}

export function diffKeyRanges(
  inv: CommandInvocation,
  left: DiffSide,
  right: DiffSide,
  wanted?: { readonly same: boolean },
): AsyncGenerator<KeyValueDiff | undefined, void> {
  return diffKeyValues(readDiffSideKeyValues(inv, left), readDiffSideKeyValues(inv, right), wanted);
}

const signs: Readonly<Record<KeyValueDiff['change'], string>> = { added: '+', removed: '-', changed: '~', same: '=' };

type Show = (value: Uint8Array) => DecodedValue | undefined;

/**
 * Formats one differing key: a line with `+`, `-` or `~` and the key, then the old and new values unless `keysOnly` is
 * set.
 */
function formatDifference(d: KeyValueDiff, keysOnly: boolean, byLine: LineDiffer | undefined): string {
  const head = `${signs[d.change]} ${quoteIfUnprintable(d.key)}\n`;
  if (keysOnly) return head;
  const lines = byLine?.(d);
  if (lines !== undefined) return head + lines.map((line) => `    ${line}\n`).join('');
  const value = (sign: string, kv: KeyValue | undefined): string =>
    kv === undefined ? '' : `    ${sign} ${quoteIfUnprintable(kv.value)}\n`;
  return head + value('-', d.old) + value('+', d.new);
}

/** Returns the line diff of a key's two values; undefined if a value cannot be decoded. */
type LineDiffer = (d: KeyValueDiff) => readonly string[] | undefined;

async function decodedLines(show: Show): Promise<LineDiffer> {
  const { diffValueLines } = await import('./line-diff.ts');
  return (d) => {
    const toText = (kv: KeyValue): string | undefined => (kv.value.length === 0 ? '' : show(kv.value)?.text());
    const [before, after] = [d.old && toText(d.old), d.new && toText(d.new)];
    if ((d.old !== undefined && before === undefined) || (d.new !== undefined && after === undefined)) return undefined;
    return before === after
      ? ['  the values differ only in bytes that are not decoded']
      : diffValueLines(before, after);
  };
}

/**
 * Whether two values with different bytes have the same decoded content. Only JSON, YAML, MessagePack and text can
 * count as equal, since decoding other formats may hide a difference.
 */
function sameContent({ old, new: other }: KeyValueDiff, show: Show): boolean {
  if (old === undefined || other === undefined) return false;
  const [a, b] = [show(old.value), show(other.value)];
  return (
    a !== undefined &&
    b !== undefined &&
    a.form === b.form &&
    ['json', 'yaml', 'msgpack', 'text'].includes(a.form) &&
    a.json() === b.json()
  );
}

function asChange(d: KeyValueDiff, style: JsonStyle): PrintableChange {
  const pairs = (['old', 'new'] as const).flatMap((side) => (d[side] === undefined ? [] : [{ side, kv: d[side] }]));
  return {
    json: () =>
      `{"change":"${d.change}"${pairs.map(({ side, kv }) => `,"${side}":${formatMessageJson('mvccpb.KeyValue', kv, style)}`).join('')}}`,
    rows: pairs.map(({ side, kv }) => ({ cells: [d.change, side], kv })),
  };
}

async function parseDiffSides(inv: CommandInvocation<DiffFlags>): Promise<readonly [DiffSide, DiffSide]> {
  const { flags, args } = inv;
  if (args.length > 2) throw badArgsError('diff command accepts at most two prefixes');
  const [prefix = '', otherPrefix = prefix] = args;
  const endpoints = flags.strings('other-endpoints');
  if (args.length < 2 && !flags.given('rev') && !flags.given('other-rev') && endpoints.length === 0)
    throw badArgsError(
      'nothing to compare with: give another prefix, a revision (--rev, --other-rev), or --other-endpoints',
      'nothingToCompare',
    );
  const client = await inv.client();
  const other =
    endpoints.length === 0
      ? client
      : inv.scope.own(new Client(secondConnectionOptions(await inv.clientOptions(), endpoints)));
  const revision = (name: 'rev' | 'other-rev'): number => {
    const value = flags.int(name);
    if (value < 0) throw badArgsError(`--${name} must be a revision, or 0 for the newest`, 'invalidRevision');
    return value;
  };
  return [
    { client, prefix: argumentToBytes(prefix), revision: revision('rev') },
    { client: other, prefix: argumentToBytes(otherPrefix), revision: revision('other-rev') },
  ];
}

const diffFlags = [
  { name: 'keys-only', type: 'bool', usage: 'print keys without their values' },
  {
    name: 'other-endpoints',
    type: 'strings',
    value: 'LIST',
    usage: 'endpoints of the cluster to compare with; the same credentials are used',
  },
  { name: 'other-rev', type: 'int', usage: 'revision of the second side; 0 for the newest' },
  { name: 'rev', type: 'int', usage: 'revision of the first side; 0 for the newest' },
  ...outputFlags,
] as const satisfies readonly FlagSpec[];
type DiffFlags = FlagsOf<typeof diffFlags>;

export const diffCommand = defineCommand({
  name: 'diff',
  args: '[prefix] [other_prefix]',
  group: 'Key-value commands',
  tsetcdOnly: true,
  summary: 'Compare prefixes, revisions or clusters',
  longWork: { ...longRead, startsOwnProgress: true },
  stdin: 'data',
  secondCluster: 'in-flag',
  namespace(use) {
    if (!use.hasFlag('other-endpoints')) return undefined;
    const [prefix = '', other = prefix] = use.args;
    return `--namespace does not apply to the cluster of --other-endpoints${adviseFullKeys(use, [prefix], [other])}`;
  },
  about: [
    'Compares the keys under a prefix, or all keys, with another prefix, revision or cluster. It prints `-` for keys only on the first side, `+` for keys only on the second, and `~` for keys whose values differ, followed by the values.',
    'Each side is streamed at a single revision, so its size is not limited. The exit status is 0 if the sides are equal, 1 if they differ, and higher if the comparison fails. As in every command, an unknown flag or a flag value of the wrong type also gives 1.',
    'With --decode, decoded values are compared and only the differing lines are shown, so JSON formatting is ignored.',
    'With `-w json` or `-w jsonl`, each difference is one line of JSON; `-w yaml`, --jsonpath and --template work on each of these. With `-w csv`, `-w grid` or --columns, each side of a difference is a row.',
  ],
  examples: [
    { command: 'diff config/ staging/', about: 'two prefixes' },
    { command: 'diff config/ --rev=1000', about: 'what changed below config/ since revision 1000' },
    {
      command: 'diff --other-endpoints=10.0.0.9:2379 --keys-only',
      about: 'names of the keys that differ from those of another cluster',
    },
  ],
  flags: diffFlags,
  complete: ['keys', 'keys'],
  async run(inv) {
    inv.readEnvironment();
    const printer = await inv.printer();
    const { decode } = printer.options;
    const byLine = decode && (await decodedLines(decode));
    const style = changeJsonStyle(printer);
    const sink = usesDefaultFormat(printer) ? undefined : createChangeSink(printer, ['change', 'side']);
    const [left, right] = await parseDiffSides(inv);
    const checkLeft = createNeighbourCheck(inv, left.prefix);
    const checkRight = inv.args.length < 2 ? checkLeft : createNeighbourCheck(inv, right.prefix);
    const keysOnly = inv.flags.bool('keys-only');
    const counts: Record<Exclude<KeyValueDiff['change'], 'same'>, number> = { added: 0, removed: 0, changed: 0 };
    const out = new BufferedStdout();
    const meter = await startProgressIndicator(inv, 'diff', formatKeyCount);
    let keys = 0;
    try {
      for await (const d of diffKeyRanges(inv, left, right)) {
        meter.update(++keys, 0);
        if (d === undefined || d.change === 'same' || (decode !== undefined && sameContent(d, decode))) continue;
        if (d.old !== undefined) checkLeft(d.old.key);
        if (d.new !== undefined) checkRight(d.new.key);
        counts[d.change]++;
        if (sink === undefined) out.text(formatDifference(d, keysOnly, byLine));
        else sink.add(asChange(d, style));
      }
      sink?.end();
    } catch (error) {
      throw rpcErrorToCommandError(error, ExitCode.BadConnection);
    } finally {
      meter.end();
      out.flush();
    }
    const differ = counts.added + counts.removed + counts.changed;
    if (differ === 0) return 0;
    if (process.stderr.isTTY === true)
      writeStderr(`${counts.added} added, ${counts.removed} removed, ${counts.changed} changed\n`);
    return ExitCode.Error;
  },
});
