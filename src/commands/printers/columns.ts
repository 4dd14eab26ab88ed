/** The columns for keys in tables, CSV and lines. */
import type { KeyValue } from '../../api/gen/mvccpb.ts';
import type { DecodedValue } from '../../decode/values.ts';
import { badArgsError } from '../process/exit.ts';
import { formatDecodedLine } from './decoded.ts';
import { formatPaddedHexId } from '../../base/text/hex-id.ts';

/** User data as bytes, or text produced by tsetcd. */
export type TableCell = Uint8Array | string;

export interface KeyValueColumn {
  /** The name in `--columns` and CSV. */
  readonly name: string;
  /** The title in a table. */
  readonly title: string;
  cell(kv: KeyValue, shown: ValueCellFormatter): TableCell;
}

export type ValueCellFormatter = (value: Uint8Array) => TableCell;

const column = (name: string, title: string, cell: KeyValueColumn['cell']): KeyValueColumn => ({ name, title, cell });

const columns: readonly KeyValueColumn[] = [
  column('key', 'key', (kv) => kv.key),
  column('value', 'value', (kv, shown) => shown(kv.value)),
  column('version', 'version', (kv) => String(kv.version)),
  column('createRevision', 'create rev', (kv) => String(kv.createRevision)),
  column('modRevision', 'mod rev', (kv) => String(kv.modRevision)),
  column('lease', 'lease', (kv) => (kv.lease === 0n ? '' : formatPaddedHexId(kv.lease))),
  column('size', 'size', (kv) => String(kv.value.length)),
];

export const keyValueColumnNames = columns.map(({ name }) => name);
/** The default columns. */
export const defaultColumns = columns.slice(0, 6);

/**
 * Finds columns by name; `mod_revision` and `mod-revision` are accepted, too. @throws CommandError
 */
export function resolveColumns(names: readonly string[]): readonly KeyValueColumn[] {
  const plain = (name: string): string => name.toLowerCase().replace(/[-_ ]/g, '');
  return names.map((wanted) => {
    const found = columns.find(({ name }) => plain(name) === plain(wanted));
    if (found === undefined)
      throw badArgsError(
        `there is no column ${JSON.stringify(wanted)}: give some of ${keyValueColumnNames.join(', ')}`,
      );
    return found;
  });
}

/** Shows values unchanged, or decoded on one line. */
export function createValueCellFormatter(
  decode: ((value: Uint8Array) => DecodedValue | undefined) | undefined,
): ValueCellFormatter {
  return (value) => {
    const decoded = decode?.(value);
    return decoded === undefined ? value : Buffer.from(formatDecodedLine(decoded), 'utf8');
  };
}
