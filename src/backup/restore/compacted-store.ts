/** A store without the history before a revision, as a compaction leaves it. */
import { utf8Bytes, utf8Text } from '../../base/bytes.ts';
import type { BucketName, RevisionRow, RowScan } from '../../store/backend.ts';
import type { StoreContent } from '../../store/bbolt/bolt-store.ts';
import { parseRevisionKey, encodeRevisionKey } from '../../store/bbolt/revision-key.ts';
import { readKeyValueFields } from '../../store/revlog/format.ts';

const compactionKeys: readonly string[] = ['finishedCompactRev', 'scheduledCompactRev'];
/** A `Map` holds at most 16 million entries, so the keys are spread over several. */
const shardCount = 64;

/** Returns the store itself if it is compacted that far already. Reads the rows up to the revision twice. */
export function compactStoreContent(store: StoreContent, revision: number): StoreContent {
  const meta = [...store.walk('meta')];
  const isCompaction = ([key]: [Uint8Array, Uint8Array]): boolean => compactionKeys.includes(utf8Text(key));
  if (revision <= Math.max(1, ...meta.filter(isCompaction).map(([, value]) => parseRevisionKey(value)?.main ?? 0)))
    return store;
  const compactedMeta = [
    ...meta.filter((entry) => !isCompaction(entry)),
    ...compactionKeys.map((key): [Uint8Array, Uint8Array] => [utf8Bytes(key), encodeRevisionKey(revision, 0)]),
  ].sort(([a], [b]) => Buffer.compare(a, b));
  const entries = (bucket: BucketName): [Uint8Array, Uint8Array][] =>
    bucket === 'meta' ? compactedMeta : store.entries(bucket);
  let survivors: Float64Array | undefined;
  return {
    path: store.path,
    entries,
    walk: (bucket) => (bucket === 'meta' ? compactedMeta.values() : store.walk(bucket)),
    rows: () => keepRows(store.rows(), revision, (survivors ??= findSurvivors(store.rows(), revision))),
  };
}

/**
 * The positions, in ascending order, of the last row of each key up to the revision. Like etcd, it
 * keeps a tombstone only at the revision itself, where a watch may still begin.
 */
function findSurvivors(rows: RowScan, revision: number): Float64Array {
  const shards = Array.from({ length: shardCount }, () => new Map<string, number>());
  for (let row = rows.next(), position = 0; row !== undefined && row.main <= revision; row = rows.next(), position++) {
    const { key } = readKeyValueFields(row.value);
    const shard = shards[key.reduce((sum, byte) => sum + byte, 0) % shardCount] as Map<string, number>;
    const name = Buffer.from(key).toString('latin1');
    if (row.tombstone && row.main < revision) shard.delete(name);
    else shard.set(name, position);
  }
  rows.close();
  return Float64Array.from(shards.flatMap((shard) => [...shard.values()])).sort();
}

function keepRows(rows: RowScan, revision: number, survivors: Float64Array): RowScan {
  let [position, kept] = [0, 0];
  const next = (): RevisionRow | undefined => {
    let row = rows.next();
    while (row !== undefined && row.main <= revision && position++ !== survivors[kept]) row = rows.next();
    kept++;
    return row;
  };
  return { next, close: () => rows.close() };
}
