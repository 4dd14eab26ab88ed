/**
 * The data directory: its layout, its permissions, the lock against a second process, and checks of
 * its content.
 */
import { parse } from 'node:path';
import { ErrorWithReason } from '../../base/error-with-reason.ts';
import { DiskError, type Disk, type DiskFile, type DiskLock } from '../../base/disk.ts';
import type { Log } from '../../base/log.ts';
import type { ServerConfig } from '../config/config.ts';
import { makeDirsDurably, withForwardSlashes } from '../../store/files.ts';

const dirMode = 0o700;
/** Names that etcd and this program create directly in the data directory. */
const knownNames = new Set(['member', 'fixtures']);
/**
 * A marker file that stays in `member` until an offline tool has finished writing the directory. The tool holds a lock
 * on it while it runs.
 */
export const incompleteMarkerFile = 'incomplete';
/** An empty file that stays in `member` from `backup restore` until the first start (`flagged-members.ts`). */
export const restoredMarkerFile = 'restored';

export interface DataDirPaths {
  readonly dataDir: string;
  readonly memberDir: string;
  readonly snapDir: string;
  /** The directory of the store, tsetcd's equivalent of etcd's backend database. */
  readonly backendDir: string;
  /** etcd's bbolt file, or the placeholder for it (`database-file.ts`). */
  readonly databaseFile: string;
  readonly walDir: string;
}

/**
 * Data that this program must not touch: corrupt, from another member or program, or written by a newer version. Exit
 * code 20.
 */
export class UnusableDataError extends ErrorWithReason {
  readonly code = 'data-refused';
}

/** Another process has locked the directory. This is an ordinary startup error: exit code 1. */
export class DataDirLockedError extends ErrorWithReason {
  readonly code = 'data-dir-busy';
}

/** Removes separators at the end, except that of a root directory. */
export function stripTrailingSlashes(path: string): string {
  return path.slice(0, Math.max(withForwardSlashes(path).replace(/\/+$/, '').length, parse(path).root.length));
}

/**
 * Computes the paths of a member's files and directories. None ends with a slash, so appending a suffix to a
 * directory's path yields a sibling of that directory.
 */
export function resolveDataDirPaths(config: Pick<ServerConfig, 'dataDir' | 'walDir'>): DataDirPaths {
  const dataDir = stripTrailingSlashes(config.dataDir);
  const memberDir = `${dataDir}/member`;
  const snapDir = `${memberDir}/snap`;
  return {
    dataDir,
    memberDir,
    snapDir,
    backendDir: `${snapDir}/db.store`,
    databaseFile: `${snapDir}/db`,
    walDir: config.walDir === '' ? `${memberDir}/wal` : stripTrailingSlashes(config.walDir),
  };
}

/**
 * Creates the directories and takes the lock (rule D-14). The kernel releases the lock when the process exits, so a
 * restart after kill -9 works.
 * @throws DataDirLockedError, UnusableDataError, DiskError
 */
export function openDataDir(disk: Disk, paths: DataDirPaths, log: Log): DiskLock {
  makeDir(disk, paths.dataDir, log);
  for (const name of disk.list(paths.dataDir)) {
    if (name === 'proxy')
      throw new UnusableDataError(
        `invalid datadir: ${paths.dataDir}/proxy belongs to a v2 proxy, which is no longer supported`,
      );
    if (!knownNames.has(name))
      log.warn('found invalid file under data directory', { filename: name, 'data-dir': paths.dataDir });
  }
  makeDir(disk, paths.memberDir, log);
  const lock = tryLockDataDir(disk, paths);
  if (lock === undefined)
    throw new DataDirLockedError(`the data directory ${paths.dataDir} is in use by another process`, {
      reason: 'dataDirInUse',
    });
  try {
    const incomplete = detectIncompleteDataDir(disk, paths);
    if (incomplete === 'being written')
      throw new DataDirLockedError(
        `a restore or a conversion into ${paths.dataDir} is running: start the member after it has finished`,
      );
    if (incomplete === 'left') {
      throw new UnusableDataError(
        `${paths.dataDir} is incomplete: a restore or a conversion into it did not finish; remove the directory and try again`,
      );
    }
    makeDir(disk, paths.snapDir, log);
  } catch (error) {
    lock.release();
    throw error;
  }
  return lock;
}

export interface LockedPaths extends Pick<DataDirPaths, 'memberDir' | 'backendDir'> {
  /** Undefined if the caller has locked the WAL itself. */
  readonly walDir: string | undefined;
}

/**
 * Takes the lock of a data directory; undefined if another process uses the directory. That process may hold a lock file
 * that has been deleted as "stale", so the segments that it would be writing are tested too.
 * @throws DiskError
 */
export function tryLockDataDir(disk: Disk, paths: LockedPaths): DiskLock | undefined {
  const path = `${paths.memberDir}/lock`;
  // A refused attempt leaves no new lock file, which tools that only read would take for the member's.
  if (disk.stat(path) === undefined && hasLockedSegment(disk, paths)) return undefined;
  const lock = disk.lock(path);
  if (lock === undefined || !hasLockedSegment(disk, paths)) return lock;
  lock.release();
  return undefined;
}

/** Whether a process holds the last segment of the WAL or of the store. False if that cannot be tested. */
export function hasLockedSegment(disk: Disk, { walDir, backendDir }: LockedPaths): boolean {
  // Without a store, the directory may be etcd's, which has its own errors.
  if (disk.stat(backendDir) === undefined) return false;
  return (walDir !== undefined && isLastFileLocked(disk, walDir, '.wal')) || isLastFileLocked(disk, backendDir, '.seg');
}

function isLastFileLocked(disk: Disk, dir: string, suffix: string): boolean {
  let file: DiskFile | undefined;
  try {
    const name = disk.list(dir).findLast((one) => one.endsWith(suffix));
    if (name !== undefined) file = disk.open(`${dir}/${name}`, { write: true });
    return file?.lock() === false;
  } catch (error) {
    // Tools that only read also work on systems without file locks.
    if (!(error instanceof DiskError) && (error as { code?: unknown }).code !== 'ERR_UNSUPPORTED_PLATFORM') throw error;
    return false;
  } finally {
    file?.close();
  }
}

/**
 * Checks whether an offline tool is still writing the data directory (`being written`), or has exited before finishing
 * it (`left`). Returns undefined if the directory is complete.
 */
export function detectIncompleteDataDir(
  disk: Disk,
  { memberDir }: Pick<DataDirPaths, 'memberDir'>,
): 'being written' | 'left' | undefined {
  const path = `${memberDir}/${incompleteMarkerFile}`;
  if (disk.stat(path) === undefined) return undefined;
  let mark: DiskFile;
  try {
    mark = disk.open(path, { write: true });
  } catch (error) {
    if (!(error instanceof DiskError)) throw error;
    return error.code === 'ENOENT' ? undefined : 'left';
  }
  try {
    return mark.lock() ? 'left' : 'being written';
  } finally {
    mark.close();
  }
}

function makeDir(disk: Disk, path: string, log: Log): void {
  const stat = disk.stat(path);
  if (stat === undefined) {
    makeDirsDurably(disk, path, dirMode);
    return;
  }
  if (!stat.isDirectory) throw new DiskError({ code: 'ENOTDIR', path, op: 'mkdir' });
  if ((stat.mode & 0o777) !== dirMode) {
    log.warn('check file permission', {
      error: `directory ${JSON.stringify(path)} exist, but the permission is "${formatFileMode(stat.mode)}". The recommended permission is "-rwx------" to prevent possible unprivileged access to the data`,
    });
  }
}

function formatFileMode(mode: number): string {
  const bits = 'rwxrwxrwx';
  let out = 'd';
  for (let i = 0; i < 9; i++) out += (mode >> (8 - i)) & 1 ? bits[i] : '-';
  return out;
}
