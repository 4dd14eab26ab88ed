/**
 * Checks whether a saved snapshot can be restored: verifies its digest, then restores it without
 * writing anything, so that memory use does not grow with the store.
 */
import type { DiskFile } from '../../base/disk.ts';
import type { BackendBuilder } from '../../store/backend.ts';
import { BoltReader } from '../../store/bbolt/bolt-reader.ts';
import { BoltStore, type StoreContent } from '../../store/bbolt/bolt-store.ts';
import { importBolt } from '../../store/bbolt/import-bolt.ts';
import { withOfflineToolErrors, OfflineToolError } from './errors.ts';
import { readSnapshotFileLayout, verifySnapshotDigest } from './snapshot-file.ts';
import type { OfflineToolContext } from './tool-context.ts';

export interface SnapshotCheckResult {
  /** Revision of the newest row; 0 if there are no rows. */
  readonly revision: number;
  /** Number of rows of all revisions, including tombstones. */
  readonly rows: number;
}

/**
 * How long the check runs before it yields to the event loop, ms. A long time slice is acceptable, since the process
 * has little else to do.
 */
const sliceMs = 50;

const nothing: Pick<BackendBuilder, 'addRow' | 'addEntry'> = { addRow: () => undefined, addEntry: () => undefined };

/**
 * Verifies the snapshot's digest and reads all its content, as a restore would.
 * @param see  receives every row and bucket entry
 * @param content  maps the snapshot's content to the content to check, as in `SnapshotRestoreOptions`
 * @throws OfflineToolError
 */
export function checkSnapshotRestorable(
  tool: OfflineToolContext,
  file: DiskFile,
  see: Pick<BackendBuilder, 'addRow' | 'addEntry'> = nothing,
  content = (snapshot: StoreContent): StoreContent => snapshot,
): Promise<SnapshotCheckResult> {
  return withOfflineToolErrors(async () => {
    const parts = readSnapshotFileLayout(file);
    if (parts.digest === undefined) throw new OfflineToolError(`${file.path} is truncated: its digest is missing`);
    await verifySnapshotDigest(tool, file, parts);
    const builder: BackendBuilder = {
      addRow: (row) => see.addRow(row),
      addEntry: (bucket, key, value) => see.addEntry(bucket, key, value),
      finish: () => Promise.resolve(),
    };
    const { rows, last } = await importBolt(
      content(new BoltStore(new BoltReader(file, { bytes: parts.databaseBytes }))),
      builder,
      {
        clock: tool.clock,
        sliceMs,
        progress: (bytes) => tool.progress?.({ what: 'verify', bytes, totalBytes: parts.databaseBytes }),
      },
    );
    return { revision: last?.main ?? 0, rows };
  });
}
