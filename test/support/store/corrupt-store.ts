/**
 * Silently corrupts a stopped member's data: checksums, the key index and the consistent index stay valid. Only a
 * comparison with other members can detect such corruption, which a disk, a bug or an operator could cause.
 */
import { silentLog } from '../../../src/base/log.ts';
import { KeyValue } from '../../../src/api/gen/mvccpb.ts';
import { RealClock } from '../../../src/host/real-clock.ts';
import { RealDisk } from '../../../src/host/disk/real-disk.ts';
import { installConvertedStore } from '../../../src/server/bootstrap/database-file.ts';
import { openReadOnlyStore } from '../../../src/server/offline/store.ts';
import type { OfflineToolContext } from '../../../src/server/offline/tool-context.ts';
import { bucketNames } from '../../../src/store/backend.ts';
import { buildBackend } from '../../../src/store/revlog/build-backend.ts';
import { defaultBackendOptions } from '../../../src/store/revlog/log-backend.ts';

/**
 * Replaces each stored value of `key`. A value of the same length is the hardest to detect. Returns
 * the number of replaced values.
 */
export async function corruptStore(dataDir: string, key: string, value: string): Promise<number> {
  const [disk, clock] = [new RealDisk(), new RealClock()];
  const tool: OfflineToolContext = { disk, clock, log: silentLog, storageLog: silentLog, lockTimeoutMs: 5000 };
  const dir = `${dataDir}/member/snap/db`;
  const built = `${dataDir}/member/snap/db-corrupt`;
  const store = await openReadOnlyStore(tool, dir);
  let changed = 0;
  try {
    const builder = buildBackend({ ...defaultBackendOptions, disk, clock, log: silentLog, dir: built });
    for (const bucket of bucketNames) for (const [k, v] of store.walk(bucket)) builder.addEntry(bucket, k, v);
    const rows = store.rows();
    for (let row = rows.next(); row !== undefined; row = rows.next()) {
      const kv = row.tombstone ? undefined : KeyValue.decode(row.value);
      if (kv === undefined || Buffer.from(kv.key).toString() !== key) builder.addRow(row);
      else {
        builder.addRow({ ...row, value: KeyValue.encode({ ...kv, value: Buffer.from(value) }) });
        changed++;
      }
    }
    rows.close();
    await builder.finish();
  } finally {
    store.close();
  }
  installConvertedStore(disk, `${dataDir}/member/snap`, built);
  return changed;
}
