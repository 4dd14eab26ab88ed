/**
 * Lets a member start on a database that etcd or one of its tools wrote (`member/snap/db`), by converting that file to
 * a tsetcd store in place. The store keeps its position in the raft log. The WAL and raft snapshot files need no
 * conversion, since both programs use the same format.
 */
import { DiskError } from '../../base/disk.ts';
import { DataDirLockedError, type DataDirPaths, UnusableDataError } from '../bootstrap/data-dir.ts';
import { installConvertedStore, setAsideCorruptDatabase } from '../bootstrap/database-file.ts';
import { BoltFormatError } from '../../store/bbolt/bolt-reader.ts';
import { OfflineToolError } from './errors.ts';
import { lockWal } from './member-dir.ts';
import { buildStoreFromEtcdDb, readRaftState, refuseNewerEtcd } from './migrate-data-dir.ts';
import type { OfflineToolContext } from './tool-context.ts';

/**
 * Replaces etcd's bbolt database with a tsetcd store. The caller must hold the data directory's lock.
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
  try {
    await adopt(tool, paths);
  } finally {
    release();
  }
}

async function adopt(tool: OfflineToolContext, paths: DataDirPaths): Promise<void> {
  const { disk } = tool;
  const built = `${paths.snapDir}/tmp-db-adopted`;
  disk.removeTree(built);
  try {
    refuseNewerEtcd(tool, paths.databaseFile);
    const raft = readRaftState(tool, paths);
    await buildStoreFromEtcdDb(tool, paths, raft, built);
  } catch (error) {
    if (isUnreadable(error, paths.databaseFile)) {
      const aside = setAsideCorruptDatabase(disk, paths.snapDir);
      if (aside !== undefined) {
        tool.log.warn('the bbolt file exported at the last shutdown cannot be read; continuing with db.store', {
          path: paths.databaseFile,
          'set-aside': aside,
          error: (error as Error).message,
        });
        return;
      }
    }
    if (!(error instanceof OfflineToolError || error instanceof BoltFormatError)) throw error;
    const store = paths.backendDir;
    const remedy = disk.stat(store) === undefined ? '' : `; to continue with ${store}, remove the file`;
    throw new UnusableDataError(
      `${paths.databaseFile} is a bbolt file that cannot be imported: ${error.message}${remedy}`,
      { cause: error },
    );
  }
  installConvertedStore(disk, paths.snapDir, built);
}

/** Whether the file itself is the problem: corrupt, empty, in another format, or not readable by this process. */
function isUnreadable(error: unknown, path: string): boolean {
  return (error instanceof BoltFormatError || error instanceof DiskError) && error.path === path;
}
