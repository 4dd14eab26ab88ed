/** Selects the output format, and prints answers in it. */
import type { Decoded } from '../../decode/values.ts';
import type { Column } from './columns.ts';
import { CommandError, ExitCode } from '../process/exit.ts';
import { fieldsFormat } from './fields.ts';
import { jsonFormat } from './json.ts';
import type { Format, Kind, Kinds, RangeSink, Shows, RangeHead } from './kinds.ts';
import { protobufFormat } from './protobuf.ts';
import { simpleFormat } from './simple.ts';

export interface PrintOptions {
  readonly hex: boolean;
  /** Values without their keys. */
  readonly valueOnly: boolean;
  /** Prints valid UTF-8 as text in JSON. */
  readonly utf8: boolean;
  /** The terminal's width, to which tables are fitted; undefined: any width. */
  readonly columns?: number | undefined;
  /** Prints a table that may be longer than the terminal. */
  readonly page: (text: string) => void;
  /** Decodes the value of a key; returns undefined to show it unchanged. */
  readonly decode?: ((value: Uint8Array) => Decoded | undefined) | undefined;
  /** The selected columns, for formats that have columns. */
  readonly pairColumns?: readonly Column[] | undefined;
}

export interface Printer {
  readonly format: string;
  readonly options: PrintOptions;
  supports(kind: Kind): boolean;
  /** @throws CommandError when the format does not support this kind of answer */
  print<K extends Kind>(kind: K, value: Kinds[K]): void;
  /** Like `print` for a `get`, with pairs that arrive in parts. @throws CommandError */
  range(head: RangeHead): RangeSink;
}

type MakeFormat = (options: PrintOptions) => Format;

/** etcdctl's formats. The most common ones are always loaded, tables only when needed. */
const formats: Readonly<Record<string, () => MakeFormat | Promise<MakeFormat>>> = {
  simple: () => simpleFormat,
  json: () => jsonFormat,
  fields: () => fieldsFormat,
  protobuf: () => protobufFormat,
  table: async () => (await import('./table.ts')).tableFormat,
};

/** Formats that only tsetcd has; they are refused under etcd's names. */
const ownFormats: Readonly<Record<string, () => Promise<MakeFormat>>> = {
  csv: async () => (await import('./csv.ts')).csvFormat,
  grid: async () => (await import('./own-formats.ts')).gridFormat,
  jsonl: async () => (await import('./own-formats.ts')).jsonLinesFormat,
  yaml: async () => (await import('./yaml.ts')).yamlFormat,
};

/** Adds decoding to formats that print values as bytes; the others do it themselves. */
async function decoding(format: string, table: Format, { decode, hex, pairColumns }: PrintOptions): Promise<Format> {
  if (decode === undefined) return table;
  if (format === 'protobuf' || (format === 'simple' && hex))
    throw new CommandError(ExitCode.BadFeature, `decoded values cannot be shown ${hex ? 'with --hex' : 'as protobuf'}`);
  if ((format !== 'simple' && format !== 'fields') || pairColumns !== undefined) return table;
  const { lineOf, withDecoded } = await import('./decoded.ts');
  return withDecoded(table, decode, format === 'simple' ? (d) => d.text() : lineOf);
}

async function loadFormat(format: string, { pairColumns }: PrintOptions, own: boolean): Promise<MakeFormat> {
  if (pairColumns !== undefined && format === 'simple') return (await import('./own-formats.ts')).columnLinesFormat;
  if (pairColumns !== undefined && format !== 'csv' && format !== 'grid')
    throw new CommandError(ExitCode.BadFeature, `${format.replace(/=[^]*/, '')} has no columns: --columns goes with simple, csv and grid`);
  const [, kind, expression] = (own && /^(jsonpath|template|go-template)=([^]*)$/.exec(format)) || [];
  if (kind !== undefined && expression !== undefined) {
    const { renderedFormat } = await import('./rendering.ts');
    const rendering =
      kind === 'jsonpath' ? (await import('./jsonpath.ts')).jsonPath(expression) : (await import('./template.ts')).goTemplate(expression);
    return (its) => renderedFormat(its, rendering);
  }
  const load = Object.hasOwn(formats, format) ? formats[format] : own && Object.hasOwn(ownFormats, format) ? ownFormats[format] : undefined;
  if (load === undefined) throw new CommandError(ExitCode.BadFeature, 'unsupported output format');
  return load();
}

/** @throws CommandError for an unknown format */
export async function makePrinter(format: string, options: PrintOptions, own: boolean): Promise<Printer> {
  const table = await decoding(format, (await loadFormat(format, options, own))(options), options);
  // Scripts may depend on etcdctl's exact message, so add the hint only on a terminal.
  const hint = own && format === 'table' && process.stderr.isTTY === true ? ': -w grid is a table that fits the terminal' : '';
  const refused = (): CommandError => new CommandError(ExitCode.BadFeature, `${format} not supported as output format${hint}`);
  return {
    format,
    options,
    supports: (kind) => table[kind] !== undefined,
    print(kind, value) {
      const show = (table as Shows)[kind];
      if (show === undefined) throw refused();
      show(value);
    },
    range(head) {
      if (table.range === undefined) throw refused();
      return table.range(head);
    },
  };
}
