/**
 * Computes the HashKV of a stopped member's store: the same number as `endpoint hashkv` of the
 * running member.
 */
import { utf8Text } from '../../base/bytes.ts';
import { isNewestRowAt, indexNewestRowsAt } from './newest-rows.ts';
import { KvHasher } from '../mvcc/hash.ts';
import type { HashResult } from '../mvcc/types.ts';
import { parseRevisionKey } from '../../store/bbolt/revision-key.ts';
import { withOfflineToolErrors, OfflineToolError } from './errors.ts';
import { openReadOnlyStore, type ReadOnlyStore } from './store.ts';
import type { OfflineToolContext } from './tool-context.ts';
import { bareErrorText, errors } from '../../api/status.ts';
import { yieldToEventLoop } from '../../base/slicing/time-slices.ts';

/** Rows handled between two turns of the event loop. */
const rowsPerTurn = 10_000;

/**
 * @param path  a snapshot file, a database file or a data directory; it is not changed
 * @param rev   0 for the newest revision
 * @throws OfflineToolError
 */
export function computeOfflineHashKv(tool: OfflineToolContext, path: string, rev: number): Promise<HashResult> {
  return withOfflineToolErrors(async () => {
    const store = await openReadOnlyStore(tool, path);
    try {
      return await hashStore(tool, store, rev);
    } finally {
      store.close();
    }
  });
}

async function hashStore(tool: OfflineToolContext, store: ReadOnlyStore, requested: number): Promise<HashResult> {
  const compactRev = readCompactedRevision(store);
  // Also find each key's newest row at the compacted revision. A compaction keeps these rows, even if it was
  // interrupted and is resumed later.
  const first = await indexNewestRowsAt(tool, store, [requested === 0 ? Infinity : requested, compactRev]);
  const current = Math.max(1, first.lastMain);
  if (requested > current) throw new OfflineToolError(bareErrorText(errors.futureRev));
  if (requested > 0 && requested < compactRev) throw new OfflineToolError(bareErrorText(errors.compacted));
  const rev = requested === 0 ? current : requested;
  const hasher = new KvHasher({ rev, compactRev });
  const rows = store.rows();
  let count = 0;
  for (let row = rows.next(); row !== undefined && row.main <= rev; row = rows.next()) {
    const kept = isNewestRowAt(first, 0, row);
    if (kept || !hasher.lax || row.main > compactRev || isNewestRowAt(first, 1, row)) hasher.add(row, kept, rows);
    if (++count % rowsPerTurn === 0) await yieldToEventLoop(tool.clock);
  }
  rows.close();
  return hasher.result();
}

/**
 * Reads the compacted revision; −1 before any compaction. An unfinished compaction counts, since it will be completed.
 */
export function readCompactedRevision(store: Pick<ReadOnlyStore, 'entries'>): number {
  let compacted = -1;
  for (const [key, value] of store.entries('meta')) {
    const name = utf8Text(key);
    if (name !== 'scheduledCompactRev' && name !== 'finishedCompactRev') continue;
    compacted = Math.max(compacted, parseRevisionKey(value)?.main ?? -1);
  }
  return compacted;
}
