/** Formats the busiest clients for `top` and `doctor`. */
import type { ClientLoad } from '../../api/client-load.ts';
import { humanBytes } from '../../base/text/human-bytes.ts';
import { argumentToBytes, quoteIfUnprintable } from '../../base/text/quote.ts';

const heads = ['client', 'user', 'member', 'calls/s', 'bytes/s', 'scanned/s', 'watchers', 'user agent'];
const printable = (text: string): string => (text === '' ? '-' : quoteIfUnprintable(argumentToBytes(text)));

/** Returns an empty line and a table, or nothing if there are no clients. */
export function formatClientTable(clients: readonly ClientLoad[]): string[] {
  if (clients.length === 0) return [];
  const rows = clients.map((c) => [
    ...[c.address, c.user, c.member].map(printable),
    String(c.callsPerSecond),
    humanBytes(Math.round(c.bytesPerSecond)),
    String(Math.round(c.keysScannedPerSecond)),
    String(c.watchers),
    printable(c.userAgent),
  ]);
  const widths = heads.map((head, i) => Math.max(head.length, ...rows.map((row) => row[i]?.length ?? 0)));
  return [
    '',
    ...[heads, ...rows].map((row) =>
      row
        .map((cell, i) => cell.padEnd(widths[i] ?? 0))
        .join('  ')
        .trimEnd(),
    ),
  ];
}
