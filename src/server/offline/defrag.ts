/** `defrag`: frees the space of deleted data, in the data directory of a stopped member. */
import { DiskError } from '../../base/disk.ts';
import { formatDuration } from '../../base/duration.ts';
import { type Backend, StoreCorruptError } from '../../store/backend.ts';
import { BoltReader } from '../../store/bbolt/bolt-reader.ts';
import { BoltStore } from '../../store/bbolt/bolt-store.ts';
import { defaultBackendOptions, openBackend } from '../../store/revlog/log-backend.ts';
import type { DataDirPaths } from '../bootstrap/data-dir.ts';
import { findDatabaseFiles } from '../bootstrap/database-file.ts';
import { toOfflineToolError, formatDiskError, OfflineToolError } from './errors.ts';
import { openMemberDir } from './member-dir.ts';
import { acquireDataDirLock } from './store.ts';
import type { OfflineToolContext } from './tool-context.ts';
import { writeStoreAsBoltFile } from './write-bolt.ts';

export interface OfflineDefragResult {
  readonly bytesBefore: number;
  readonly bytesAfter: number;
}

/** @throws OfflineToolError */
export async function defragDataDir(tool: OfflineToolContext, dataDir: string): Promise<OfflineDefragResult> {
  try {
    const dir = await openMemberDir(tool, dataDir, '');
    try {
      const path = dir.database;
      const start = tool.clock.mono();
      const done =
        dir.kind === 'tsetcd' ? await defragRevisionLog(tool, path) : await defragBesideBolt(tool, dir.paths);
      tool.log.info('finished defragmenting directory', {
        path,
        'current-db-size-bytes-diff': done.bytesAfter - done.bytesBefore,
        'current-db-size-bytes': done.bytesAfter,
        took: formatDuration(tool.clock.mono() - start),
      });
      return done;
    } finally {
      dir.release();
    }
  } catch (error) {
    const why = toOfflineToolError(error);
    if (!(why instanceof OfflineToolError)) throw error;
    const text = error instanceof DiskError ? formatDiskError(error) : why.message;
    throw new OfflineToolError(`Failed to defragment etcd data[${dataDir}] (${text})`, {
      cause: error,
      ...(why.hint === undefined ? {} : { hint: why.hint }),
    });
  }
}

/**
 * Rewriting a bbolt file makes the next start import it, and that format has no checksums. So if the file is only an
 * export, which is compact anyway, the store is defragmented instead.
 */
async function defragBesideBolt(tool: OfflineToolContext, paths: DataDirPaths): Promise<OfflineDefragResult> {
  const { kind, storeDir } = findDatabaseFiles(tool.disk, paths.snapDir);
  if (kind !== 'store' || storeDir === undefined) return defragBolt(tool, paths.databaseFile);
  // This tool holds the WAL's lock already.
  const lock = await acquireDataDirLock(tool, { ...paths, walDir: undefined }, paths.databaseFile);
  try {
    return await defragRevisionLog(tool, storeDir, readAllRows);
  } catch (error) {
    if (!(error instanceof StoreCorruptError)) throw error;
    tool.storageLog.warn('db.store is corrupt; the next start imports the bbolt file', { error: error.message });
    return await defragBolt(tool, paths.databaseFile);
  } finally {
    lock.release();
  }
}

/** A defragmentation reads only the segments with dead rows. @throws StoreCorruptError */
function readAllRows(backend: Backend): void {
  const scan = backend.scan(0, Number.MAX_SAFE_INTEGER, { lent: true });
  try {
    while (scan.next() !== undefined);
  } finally {
    scan.close();
  }
}

async function defragRevisionLog(
  tool: OfflineToolContext,
  dir: string,
  check?: (backend: Backend) => void,
): Promise<OfflineDefragResult> {
  const { disk, clock, storageLog: log } = tool;
  const backend = openBackend({ ...defaultBackendOptions, disk, clock, log, dir });
  const bytesBefore = backend.diskBytes;
  try {
    check?.(backend);
    await backend.defragment();
  } catch (error) {
    backend.abandon();
    throw error;
  }
  const bytesAfter = backend.diskBytes;
  await backend.close();
  return { bytesBefore, bytesAfter };
}

async function defragBolt(tool: OfflineToolContext, path: string): Promise<OfflineDefragResult> {
  const file = tool.disk.open(path, { write: false });
  try {
    const store = new BoltStore(new BoltReader(file));
    const unknown = store.unknownBuckets;
    if (unknown.length > 0)
      throw new OfflineToolError(`buckets unknown to etcd: ${unknown.join(', ')}`, { reason: 'unknownBuckets' });
    return { bytesBefore: file.size(), bytesAfter: await writeStoreAsBoltFile(tool, store, path, { replaced: file }) };
  } finally {
    file.close();
  }
}
