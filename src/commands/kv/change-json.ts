/** One change with its time and user as JSON, for `history` and `watch --times`. */
import type { KeyValue } from '../../api/gen/mvccpb.ts';
import type { HistoryEntry } from '../../bulk/history/entries.ts';
import { formatMessageJson, type JsonStyle } from '../printers/json.ts';
import { formatIsoTime } from './revision-info.ts';

export function formatChangeJson(
  { kv, deleted, written }: HistoryEntry,
  style: JsonStyle,
  previous?: KeyValue,
): string {
  const fields = [
    `"type":"${deleted ? 'DELETE' : 'PUT'}"`,
    `"kv":${formatMessageJson('mvccpb.KeyValue', kv, style)}`,
    previous && `"prev_kv":${formatMessageJson('mvccpb.KeyValue', previous, style)}`,
    written?.time && `"time":"${formatIsoTime(written.time)}"`,
    written && `"user":${JSON.stringify(written.user)}`,
  ];
  return `{${fields.filter(Boolean).join()}}`;
}
