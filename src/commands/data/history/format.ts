/** Formats one change, for the history of a key and of a prefix. */
import { formatPaddedHexId } from '../../../base/text/hex-id.ts';
import { argumentToBytes, quoteIfUnprintable } from '../../../base/text/quote.ts';
import type { KeyValue } from '../../../api/gen/mvccpb.ts';
import type { HistoryEntry } from '../../../bulk/history/entries.ts';
import { formatChangeJson } from '../../kv/change-json.ts';
import { formatIsoTime } from '../../kv/revision-info.ts';
import type { PrintableChange } from '../../printers/changes.ts';
import { formatDecodedLine } from '../../printers/decoded.ts';
import type { JsonStyle } from '../../printers/json.ts';
import type { PrintOptions } from '../../printers/print-options.ts';

export const formatLeaseSuffix = ({ lease }: KeyValue): string =>
  lease === 0n ? '' : ` (lease ${formatPaddedHexId(lease)})`;

/** A value on one line, decoded if that was asked for. */
export function valueText(value: Uint8Array, { decode }: PrintOptions): string {
  const decoded = decode?.(value);
  return quoteIfUnprintable(decoded === undefined ? value : argumentToBytes(formatDecodedLine(decoded)));
}

/** @param hasTimes  whether rows include the time and user columns */
export function asChange({ kv, deleted, written }: HistoryEntry, style: JsonStyle, hasTimes: boolean): PrintableChange {
  const type = deleted ? 'DELETE' : 'PUT';
  const time = written?.time === undefined ? '' : formatIsoTime(written.time);
  return {
    json: () => formatChangeJson({ kv, deleted, written }, style),
    rows: [{ cells: hasTimes ? [type, time, written?.user ?? ''] : [type], kv }],
  };
}
