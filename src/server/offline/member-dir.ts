/**
 * Opens the data directory of a stopped member: finds its store, and locks the directory while a
 * tool uses it.
 */
import { withForwardSlashes } from '../../store/files.ts';
import { resolveDataDirPaths, type DataDirPaths, detectIncompleteDataDir } from '../bootstrap/data-dir.ts';
import { resolveDatabasePath } from '../bootstrap/database-file.ts';
import { listWalSegments } from '../wal/replay.ts';
import { OfflineToolError } from './errors.ts';
import { acquireDataDirLock, lockUnlessReadOnly } from './store.ts';
import type { OfflineToolContext } from './tool-context.ts';
import { sleep } from '../../base/sleep.ts';

export interface LockedMemberDir {
  readonly paths: DataDirPaths;
  /** etcd's store is a bbolt file, tsetcd's a directory. */
  readonly kind: 'etcd' | 'tsetcd';
  /** The path of etcd's bbolt file or of tsetcd's store directory. */
  readonly database: string;
  release(): void;
}

/** Delay between attempts to lock the WAL of an etcd member. */
const lockRetryMs = 50;

/**
 * Finds the store in a stopped member's data directory, and locks the directory.
 * @param walDir  the WAL directory; empty if the WAL is inside the data directory
 * @param options  set `reads` if the caller will change nothing; a read-only file system is then accepted
 * @throws OfflineToolError, DiskError
 */
export async function openMemberDir(
  tool: OfflineToolContext,
  dataDir: string,
  walDir: string,
  options: { readonly reads?: boolean } = {},
): Promise<LockedMemberDir> {
  const { disk } = tool;
  const paths = resolveDataDirPaths({ dataDir, walDir });
  const database = resolveDatabasePath(disk, paths.databaseFile);
  const stat = disk.stat(database);
  if (stat === undefined)
    throw new OfflineToolError(`stat ${paths.databaseFile}: no such file or directory`, {
      hint: dataDirHint(tool, paths.dataDir),
    });
  const incomplete = detectIncompleteDataDir(disk, paths);
  if (incomplete === 'being written')
    throw new OfflineToolError(`a restore or a conversion into ${paths.dataDir} is running`);
  if (incomplete === 'left')
    throw new OfflineToolError(`${paths.dataDir} is incomplete: a restore or a conversion into it did not finish`);
  const take = (): Promise<() => void> => (stat.isDirectory ? lockMember(tool, paths) : lockWal(tool, paths));
  const release = options.reads === true ? await lockUnlessReadOnly(tool, paths.dataDir, take) : await take();
  // Start over if the database path has changed. This happens when a member shuts down and exports its store to a bbolt
  // file while this tool waits for the lock.
  if (resolveDatabasePath(disk, paths.databaseFile) !== database) {
    release?.();
    return openMemberDir(tool, dataDir, walDir, options);
  }
  return { paths, database, kind: stat.isDirectory ? 'tsetcd' : 'etcd', release: release ?? (() => undefined) };
}

/** A hint for a path that is not a data directory; it is often a path inside one. */
function dataDirHint({ disk }: OfflineToolContext, given: string): string {
  const [inside, outer = '.'] =
    /^(?:(.+)\/)?member(?:\/snap(?:\/db(?:\.store)?)?|\/wal)?$/.exec(withForwardSlashes(given)) ?? [];
  return inside !== undefined &&
    disk.stat(resolveDataDirPaths({ dataDir: outer, walDir: '' }).databaseFile) !== undefined
    ? `give the data directory itself: ${outer}`
    : "give the member's --data-dir, which contains the directory `member`";
}

async function lockMember(tool: OfflineToolContext, paths: DataDirPaths): Promise<() => void> {
  const lock = await acquireDataDirLock(tool, paths, paths.databaseFile);
  return () => lock.release();
}

/**
 * Takes the file locks that a running etcd holds on its WAL segments.
 * @throws OfflineToolError if they are not released in time
 */
export async function lockWal(tool: OfflineToolContext, paths: DataDirPaths): Promise<() => void> {
  const { clock, disk, lockTimeoutMs } = tool;
  const last = disk.stat(paths.walDir) === undefined ? undefined : listWalSegments(disk, paths.walDir).pop();
  if (last === undefined) return () => undefined;
  const file = disk.open(`${paths.walDir}/${last.name}`, { write: true });
  const start = clock.mono();
  while (!file.lock()) {
    if (lockTimeoutMs > 0 && clock.mono() - start >= lockTimeoutMs) {
      file.close();
      throw new OfflineToolError(`failed to lock ${paths.databaseFile}: timeout`, {
        hint: 'etcd is using this data directory: stop it first',
        reason: 'dataDirInUse',
      });
    }
    await sleep(clock, lockRetryMs);
  }
  return () => file.close();
}
