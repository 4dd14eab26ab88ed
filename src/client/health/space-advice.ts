/** What the commands and the console say about compacting, and about a full database. */
import type { PrefixUsage } from '../../api/gen/tsetcdpb.ts';
import { humanBytes } from '../../base/text/human-bytes.ts';
import { quoteIfUnprintable } from '../../base/text/quote.ts';

/** Time for a member to read its whole index, ms: enough for about ten million revisions. */
export const indexScanMs = 20_000;

export const compactionWarning =
  'compacting ends the undo of earlier changes and deletions: only a backup can restore them afterwards';

/** @param largest  empty if unknown: etcd has no such report, and only root may see it */
export function describeLargestPrefixes(largest: readonly PrefixUsage[]): string {
  if (largest.length === 0) return '`tsetcd du` shows the largest prefixes';
  const sizes = largest.map(({ prefix, usedBytes }) => `${quoteIfUnprintable(prefix)} (${humanBytes(usedBytes)})`);
  return `Largest prefixes, including history: ${sizes.join(', ')}`;
}
