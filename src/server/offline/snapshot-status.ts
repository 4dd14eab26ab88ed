/** `snapshot status`: statistics about a snapshot file. */
import { utf8Text } from '../../base/bytes.ts';
import { crc32c } from '../../base/crc32c.ts';
import { yieldToEventLoop } from '../../base/slicing/time-slices.ts';
import { readKeyValueFields } from '../../store/revlog/format.ts';
import { hashRow } from '../mvcc/hash.ts';
import { withOfflineToolErrors } from './errors.ts';
import { PerKeyNumberArray, KeyInternTable } from './key-table.ts';
import { openReadOnlyStore } from './store.ts';
import type { OfflineToolContext } from './tool-context.ts';

export interface SnapshotStatus {
  /** CRC-32C over bucket names, keys and values. */
  readonly hash: number;
  /** Revision of the newest row; 0 if there are no rows. */
  readonly revision: number;
  /** Number of keys that exist at the newest revision. */
  readonly totalKey: number;
  /** Bytes of used pages. */
  readonly totalSize: number;
  /** Storage version, such as `3.7.0`; empty when the store has none (etcd 3.5 and older). */
  readonly version: string;
}

/** Rows handled between two turns of the event loop. */
const rowsPerTurn = 10_000;

/** Reads a snapshot file, a database file or a data directory. @throws OfflineToolError */
export function readSnapshotStatus(tool: OfflineToolContext, path: string): Promise<SnapshotStatus> {
  return withOfflineToolErrors(async () => {
    const store = await openReadOnlyStore(tool, path);
    try {
      const keys = new KeyInternTable();
      const live = new PerKeyNumberArray();
      let totalKey = 0;
      let hash = 0;
      let revision = 0;
      for (const bucket of store.buckets) {
        hash = crc32c(hash, Buffer.from(bucket, 'latin1'));
        if (bucket !== 'key') {
          for (const [key, value] of store.walkAny(bucket)) hash = crc32c(crc32c(hash, key), value);
          continue;
        }
        const rows = store.rows();
        let count = 0;
        for (let row = rows.next(); row !== undefined; row = rows.next()) {
          hash = hashRow(hash, row, rows);
          revision = row.main;
          const n = keys.add(readKeyValueFields(row.value).key);
          const now = row.tombstone ? 0 : 1;
          totalKey += now - live.get(n);
          live.set(n, now);
          if (++count % rowsPerTurn === 0) await yieldToEventLoop(tool.clock);
        }
        rows.close();
      }
      return {
        hash,
        revision,
        totalKey,
        totalSize: store.sizeBytes,
        version: readStorageVersion(store.entries('meta')),
      };
    } finally {
      store.close();
    }
  });
}

/** Empty when the store has no version. */
export function readStorageVersion(meta: readonly [Uint8Array, Uint8Array][]): string {
  const entry = meta.find(([key]) => utf8Text(key) === 'storageVersion');
  return entry === undefined ? '' : utf8Text(entry[1]);
}
