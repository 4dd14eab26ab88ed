/**
 * Lets a member start on a database that etcd or one of its tools wrote (`member/snap/db`), by converting that file to
 * a tsetcd store in place. The store keeps its position in the raft log. The WAL and raft snapshot files need no
 * conversion, since both programs use the same format.
 */
import { DataDirLockedError, type DataDirPaths, UnusableDataError } from '../bootstrap/data-dir.ts';
import { installConvertedStore } from '../bootstrap/database-file.ts';
import { BoltFormatError } from '../../store/bbolt/bolt-reader.ts';
import { OfflineToolError } from './errors.ts';
import { lockWal } from './member-dir.ts';
import { buildStoreFromEtcdDb, readRaftState } from './migrate-data-dir.ts';
import type { OfflineToolContext } from './tool-context.ts';

/**
 * Replaces the store by the content of etcd's bbolt file. The caller must hold the data directory's lock.
 * @throws DataDirLockedError, UnusableDataError, DiskError
 */
export async function convertEtcdDatabaseInPlace(tool: OfflineToolContext, paths: DataDirPaths): Promise<void> {
  let release: () => void;
  try {
    release = await lockWal(tool, paths);
  } catch (error) {
    if (error instanceof OfflineToolError)
      throw new DataDirLockedError(`the data directory ${paths.dataDir} is in use by etcd`, {
        cause: error,
        reason: 'dataDirInUseByEtcd',
      });
    throw error;
  }
  const built = `${paths.snapDir}/tmp-db-adopted`;
  try {
    tool.disk.removeTree(built);
    await buildStoreFromEtcdDb(tool, paths, readRaftState(tool, paths), built);
    installConvertedStore(tool.disk, paths.snapDir, built);
  } catch (error) {
    tool.disk.removeTree(built);
    if (!(error instanceof OfflineToolError || error instanceof BoltFormatError)) throw error;
    throw new UnusableDataError(`${paths.databaseFile} is a bbolt file that cannot be imported: ${error.message}`, {
      cause: error,
    });
  } finally {
    release();
  }
}
