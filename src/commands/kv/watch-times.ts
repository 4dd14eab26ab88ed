/** `watch --times`: prints each event with its time and user. */
import type { WatchResponse } from '../../api/gen/etcdserverpb.ts';
import { argumentToBytes, quoteIfUnprintable } from '../../base/text/quote.ts';
import type { RevisionTimeAndUser } from '../../client/revision-metadata.ts';
import { changeJsonStyle } from '../printers/changes.ts';
import type { Printer } from '../printers/printer.ts';
import { writeStdout } from '../process/output.ts';
import { emptyBytes } from '../../base/bytes.ts';
import { formatChangeJson } from './change-json.ts';
import { formatIsoTime, type RevisionInfoFetcher } from './revision-info.ts';

/** Number of events whose times are fetched in one request, so that the output keeps up with the writes. */
const timeLookupBatchSize = 100;

export async function printWithTimes(
  printer: Printer,
  asker: RevisionInfoFetcher,
  response: WatchResponse,
): Promise<void> {
  const style = changeJsonStyle(printer);
  for (let i = 0; i < response.events.length; i += timeLookupBatchSize) {
    const events = response.events.slice(i, i + timeLookupBatchSize);
    const keys = new Map(events.map(({ kv }) => [kv?.modRevision ?? 0, kv?.key ?? emptyBytes]));
    const known = await asker.lookUp((revision) => keys.get(revision) ?? emptyBytes, [...keys.keys()]);
    for (const event of events) {
      const { kv, prevKv, type } = event;
      if (kv === undefined) continue;
      const written = known.get(kv.modRevision);
      if (printer.format === 'simple') {
        writeStdout(formatTimeLine(kv.modRevision, written));
        printer.print('watch', { ...response, events: [event] });
      } else printer.print('document', formatChangeJson({ kv, deleted: type === 1, written }, style, prevKv));
    }
  }
}

function formatTimeLine(revision: number, written: RevisionTimeAndUser | undefined): string {
  const time = written?.time === undefined ? 'time unknown' : formatIsoTime(written.time);
  const user = written?.user ?? '';
  return `# revision ${revision}, ${time}${user === '' ? '' : `, ${quoteIfUnprintable(argumentToBytes(user))}`}\n`;
}
