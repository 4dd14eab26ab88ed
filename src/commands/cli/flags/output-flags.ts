/** The flags of every command that prints values: how they are decoded, and what is printed. */
import { makePrinter, type Printer } from '../../printers/printer.ts';
import { badArgsError } from '../../process/exit.ts';
import { decodeFlags, displayDecoderFromFlags } from './decode-flags.ts';
import type { ParsedFlags } from './flags.ts';
import type { FlagSpec, FlagsOf } from '../command-tree.ts';
import type { PrintOptions } from '../../printers/print-options.ts';
import type { GlobalFlags } from './globals.ts';

export const outputFlags = [
  ...decodeFlags,
  {
    name: 'columns',
    type: 'strings',
    value: 'LIST',
    usage: 'columns to print: key, value, version, createRevision, modRevision, lease, size; also with -w csv or table',
    tsetcdOnly: true,
    isOutputFlag: true,
    complete: ['key', 'value', 'version', 'createRevision', 'modRevision', 'lease', 'size'],
  },
  {
    name: 'jsonpath',
    type: 'string',
    value: 'EXPR',
    usage:
      'kubectl-style JSONPath to apply to the JSON response: {.kvs[*].key}, {range .kvs[*]}…{end}, [?(@.version>1)]; every command accepts -w jsonpath=EXPR',
    tsetcdOnly: true,
    isOutputFlag: true,
  },
  {
    name: 'template',
    type: 'string',
    value: 'TEXT',
    usage:
      'Go template to apply to the JSON response: {{range .kvs}}{{.key}}{{end}}, if, with, variables, printf, json and others; every command accepts -w template=TEXT',
    tsetcdOnly: true,
    isOutputFlag: true,
  },
] as const satisfies readonly FlagSpec[];

type OutputFlags = GlobalFlags & Partial<FlagsOf<typeof outputFlags>>;

/** Whether the command has the output flags, and one was given. */
export const hasOutputFlag = (flags: ParsedFlags<OutputFlags>): boolean =>
  flags.has('columns') && outputFlags.some(({ name }) => flags.given(name));

/** The printer for `--write-out` and the output flags. @throws CommandError */
export async function choosePrinter(flags: ParsedFlags<OutputFlags>, options: PrintOptions): Promise<Printer> {
  if (!hasOutputFlag(flags)) return makePrinter(flags.string('write-out'), options, flags.has('utf8'));
  const [rendering, another] = (['jsonpath', 'template'] as const).filter((name) => flags.given(name));
  if (another !== undefined) throw badArgsError('--jsonpath and --template cannot be given together');
  const format = rendering === undefined ? flags.string('write-out') : `${rendering}=${flags.string(rendering)}`;
  const columns = flags.strings('columns');
  const pairColumns =
    columns.length === 0 ? undefined : (await import('../../printers/columns.ts')).resolveColumns(columns);
  const decode = await displayDecoderFromFlags(flags);
  return makePrinter(format, { ...options, decode, pairColumns, utf8: options.utf8 || decode !== undefined }, true);
}
