/** Prints the changes that `history` and `diff` find, in the formats that all commands share. */
import type { KeyValue } from '../../api/gen/mvccpb.ts';
import { copyMessage } from '../../base/bytes.ts';
import { CommandError, ExitCode } from '../process/exit.ts';
import { type TableCell, defaultColumns, createValueCellFormatter } from './columns.ts';
import { type JsonStyle, jsonStyleFromOptions } from './json.ts';
import type { Printer } from './printer.ts';

/** Number of rows buffered per table, since column widths can be computed only when all rows are known. */
const rowsAtOnce = 1000;

export interface PrintableChange {
  /** The change as one line of JSON. */
  json(): string;
  /** The change's table rows: the cells for `titles`, followed by the columns of a key-value pair. */
  readonly rows: readonly { readonly cells: readonly string[]; readonly kv: KeyValue }[];
}

export interface ChangeSink {
  add(change: PrintableChange): void;
  end(): void;
}

/** Whether the command prints its own human-readable text because no format or columns were chosen. */
export const usesDefaultFormat = ({ format, options }: Printer): boolean =>
  format === 'simple' && options.pairColumns === undefined;

/**
 * The JSON style for printing changes. As for `get`, `--jsonpath` and `--template` always see keys and values as text.
 */
export const changeJsonStyle = ({ format, options }: Printer): JsonStyle =>
  jsonStyleFromOptions({ ...options, utf8: options.utf8 || format.includes('=') });

/** @throws CommandError if the format cannot show changes */
export function createChangeSink(printer: Printer, titles: readonly string[]): ChangeSink {
  const { format, options } = printer;
  if (printer.supports('document'))
    return { add: (change) => printer.print('document', change.json()), end: () => undefined };
  if (!printer.supports('rows'))
    throw new CommandError(ExitCode.BadFeature, `${format} not supported as output format`);
  const columns = options.pairColumns ?? defaultColumns;
  const header = [...titles, ...columns.map(({ name, title }) => (format === 'csv' ? name : title))];
  const shown = createValueCellFormatter(options.decode);
  const rows: TableCell[][] = [];
  let isContinued = false;
  const flush = (): void => {
    if (rows.length > 0 || !isContinued) printer.print('rows', { header, rows: rows.splice(0), isContinued });
    isContinued = true;
  };
  return {
    add(change) {
      for (const { cells, kv } of change.rows)
        rows.push([...cells, ...columns.map(({ cell }) => copyMessage(cell(kv, shown)))]);
      if (rows.length >= rowsAtOnce) flush();
    },
    end: flush,
  };
}
