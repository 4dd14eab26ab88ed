/** Writes a store as a bbolt file; the file is synced when this resolves. */
import type { DiskFile } from '../../base/disk.ts';
import { BoltSnapshot } from '../../store/bbolt/bolt-snapshot.ts';
import type { StoreContent } from '../../store/bbolt/bolt-store.ts';
import { parentDirPath } from '../../store/files.ts';
import type { OfflineToolContext } from './tool-context.ts';

interface BoltFileOptions {
  /**
   * The open file at the target path, if the content is being read from it. It is closed just before it is replaced.
   */
  readonly replaced?: DiskFile;
  /** The file's last transaction id; 0 by default. */
  readonly transaction?: number;
}

/**
 * @throws DiskError, StoreCorruptError, BoltFormatError. An existing file under `path` is then unchanged.
 */
export async function writeStoreAsBoltFile(
  tool: OfflineToolContext,
  content: Pick<StoreContent, 'rows' | 'entries'>,
  path: string,
  { replaced, transaction }: BoltFileOptions = {},
): Promise<number> {
  const { disk, clock } = tool;
  const temporary = `${parentDirPath(path)}/db.tmp.new`;
  const snapshot = new BoltSnapshot({
    view: { rows: () => content.rows(), entries: (bucket) => content.entries(bucket), release: () => undefined },
    clock,
    transaction,
  });
  const file = disk.open(temporary, { write: true, create: true, truncate: true, mode: 0o600 });
  try {
    file.syncAsWritten?.();
    const totalBytes = await snapshot.totalBytes();
    let at = 0;
    for (let chunk = await snapshot.next(); chunk !== undefined; chunk = await snapshot.next()) {
      file.write(chunk, at);
      at += chunk.length;
      tool.progress?.({ what: 'copy', bytes: at, totalBytes });
    }
    file.sync();
    replaced?.close();
    disk.rename(temporary, path);
    disk.syncDir(parentDirPath(path));
    return totalBytes;
  } catch (error) {
    disk.unlink(temporary);
    throw error;
  } finally {
    snapshot.close();
    file.close();
  }
}
