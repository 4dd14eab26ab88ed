/**
 * Writes a store as the file that `snapshot save` would have made of it, with the digest at the
 * end.
 */
import { createHash } from 'node:crypto';
import type { Clock } from '../../base/clock.ts';
import { readSnapshotFileLayout } from '../../server/offline/snapshot-file.ts';
import { BoltReader } from '../../store/bbolt/bolt-reader.ts';
import { BoltSnapshot } from '../../store/bbolt/bolt-snapshot.ts';
import { BoltStore, type StoreContent } from '../../store/bbolt/bolt-store.ts';
import { type DecryptedBackup, mergeBackupContent } from '../backup-file.ts';

/** Opens a backup as a store. */
export const openSnapshotAsStore = (file: DecryptedBackup): StoreContent =>
  mergeBackupContent(file, new BoltStore(new BoltReader(file, { bytes: readSnapshotFileLayout(file).databaseBytes })));

export async function writeStoreAsSnapshot(
  content: StoreContent,
  clock: Clock,
  write: (bytes: Uint8Array) => void,
): Promise<void> {
  const view = { rows: () => content.rows(), entries: content.entries.bind(content), release: () => undefined };
  const snapshot = new BoltSnapshot({ view, clock });
  const hash = createHash('sha256');
  try {
    for (let chunk = await snapshot.next(); chunk !== undefined; chunk = await snapshot.next()) {
      hash.update(chunk);
      write(chunk);
    }
    write(hash.digest());
  } finally {
    snapshot.close();
  }
}
