/**
 * File operations that differ between systems. Errors are the system's.
 *
 * Three rules of Windows cannot be hidden here, so all code follows them on every system:
 * - no file is renamed over one that is open;
 * - no directory is renamed while a file in it is open;
 * - the name of a deleted file, and its directory, may stay in use until the file is closed.
 */
import * as fs from 'node:fs';
import { isWindows } from './os.ts';

type Done = (error: NodeJS.ErrnoException | null) => void;

/**
 * The flags for opening a directory in order to sync it. Windows (which has no `O_DIRECTORY`) can flush only a handle
 * with write access, while other systems refuse to open a directory for writing.
 */
const directorySyncFlags = 'O_DIRECTORY' in fs.constants ? 'r' : 'r+';

/**
 * Whether a failed directory sync can be ignored. Windows lets users create a directory in `C:\`, but not open `C:\`
 * for writing. NTFS journals all directory changes in order, so the next sync inside the new directory also makes its
 * creation durable.
 */
const isUnsyncableParent = (error: unknown): boolean => isWindows && errorCode(error) === 'EPERM';

/** Makes a directory's entries durable. */
export function syncDirectory(path: string): void {
  let fd: number;
  try {
    fd = fs.openSync(path, directorySyncFlags);
  } catch (error) {
    if (isUnsyncableParent(error)) return;
    throw error;
  }
  try {
    fs.fsyncSync(fd);
  } finally {
    fs.closeSync(fd);
  }
}

/** Like `syncDirectory`, on libuv's pool. */
export function syncDirectoryAsync(path: string, done: Done): void {
  fs.open(path, directorySyncFlags, (failed, fd) => {
    if (failed !== null) done(isUnsyncableParent(failed) ? null : failed);
    else fs.fsync(fd, (error) => fs.close(fd, () => done(error)));
  });
}

/**
 * How often a rename or delete is attempted on Windows, and the delay between attempts. Virus scanners and indexers
 * briefly open new files, which cannot be renamed or deleted during that time.
 */
const attemptsMax = 20;
const retryDelayMs = 25;
/** The error codes on Windows when another program, such as a virus scanner, has the file open. */
const inUseCodes = { rename: ['EPERM', 'EACCES', 'EBUSY'], remove: ['EBUSY', 'ENOTEMPTY'] };
type Change = keyof typeof inUseCodes;

function shouldRetry(change: Change, error: unknown, attempt: number): boolean {
  return isWindows && attempt < attemptsMax && inUseCodes[change].includes(errorCode(error));
}

function retryWhileInUse(change: Change, act: () => void): void {
  for (let attempt = 1; ; attempt++) {
    try {
      return act();
    } catch (error) {
      if (!shouldRetry(change, error, attempt)) throw error;
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, retryDelayMs);
    }
  }
}

function retryWhileInUseAsync(change: Change, act: (done: Done) => void, done: Done, attempt = 1): void {
  act((error) => {
    if (error === null || !shouldRetry(change, error, attempt)) done(error);
    else setTimeout(() => retryWhileInUseAsync(change, act, done, attempt + 1), retryDelayMs);
  });
}

/** Renames a file or directory. Replaces a file or an empty directory, as POSIX does. */
export function renamePath(from: string, to: string): void {
  if (isWindows && isDirectory(to) && isDirectory(from)) retryWhileInUse('remove', () => fs.rmdirSync(to));
  retryWhileInUse('rename', () => fs.renameSync(from, to));
}

/** Like `renamePath`, on libuv's pool. `to` must not be a directory. */
export function renamePathAsync(from: string, to: string, done: Done): void {
  retryWhileInUseAsync('rename', (renamed) => fs.rename(from, to, renamed), done);
}

/** Deletes a file, which must exist. */
export function unlinkFile(path: string): void {
  retryWhileInUse('remove', () => fs.unlinkSync(path));
}

/** Like `unlinkFile`, on libuv's pool. */
export function unlinkFileAsync(path: string, done: Done): void {
  retryWhileInUseAsync('remove', (removed) => fs.unlink(path, removed), done);
}

/** Deletes a file, or a directory with its content. Does nothing if the path does not exist. */
export function removePath(path: string): void {
  retryWhileInUse('remove', () => fs.rmSync(path, { recursive: true, force: true }));
}

/** Whether opening a file may have failed only because it was deleted and another process still has it open. */
export function isDeletePendingError(error: unknown): boolean {
  return isWindows && errorCode(error) === 'EPERM';
}

/**
 * The permission bits of a file. Windows has access lists instead, and Node shows every writable file as 0666: there,
 * the bits say nothing about other users.
 */
export function permissionBits(stats: fs.Stats): number {
  if (!isWindows) return stats.mode & 0o7777;
  return stats.isDirectory() ? 0o700 : stats.mode & 0o600;
}

const isDirectory = (path: string): boolean => fs.lstatSync(path, { throwIfNoEntry: false })?.isDirectory() === true;
const errorCode = (error: unknown): string => (error as NodeJS.ErrnoException).code ?? '';

/**
 * Gives an open file the mode of another one, and on Linux its ACL. With an ACL, the mode's group bits are the ACL's
 * mask, so the mode alone would grant them to the group. Node cannot read ACLs, but GNU cp can.
 */
export function copyPermissions(from: string, mode: number, fd: number): void {
  if (process.platform === 'linux' && (mode & 0o077) !== 0) {
    const { spawnSync } = process.getBuiltinModule('node:child_process');
    const args = ['--attributes-only', '--preserve=mode', '--', from, '/proc/self/fd/3'];
    spawnSync('cp', args, { stdio: ['ignore', 'ignore', 'ignore', fd] });
  }
  fs.fchmodSync(fd, mode & 0o7777);
}

/**
 * Syncs a directory chosen by the user, if its file system supports that. Some network file systems neither support nor
 * need it.
 */
export function syncDirectoryIfSupported(path: string): void {
  try {
    syncDirectory(path);
  } catch (error) {
    // EACCES: the user may write to the directory, but not read it.
    if (!['EINVAL', 'ENOTSUP', 'EBADF', 'EACCES'].includes((error as NodeJS.ErrnoException).code ?? '')) throw error;
  }
}
