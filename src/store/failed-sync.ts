/**
 * Handles a failed sync across a restart.
 *
 * When the system cannot write a page, it reports that once, to the sync that waits for it, and
 * then treats the page as clean. A restarted process reads the page from memory, syncs the file
 * without an error, and acknowledges writes that are not on the disk. The next power failure loses
 * them (rule F-1 after a restart).
 *
 * Therefore the WAL and the store leave a mark in their directory before the member stops. A start
 * that finds the mark copies all files that may not be on the disk, syncs and renames the copies,
 * and only then removes the mark:
 *
 *   sync fails ─▶ markFailedSync ─▶ the process ends ─▶ next start: failedSyncSeen? ─▶ writeAnew … ─▶ clearFailedSync
 *
 * If the disk has no space for a copy, the same bytes are written over themselves, so that the
 * member can start and free space by a compaction.
 *
 * The mark needs no sync and no name of a machine or boot: a process that sees the failed pages in
 * memory sees the mark there, too. After a power failure, on another machine or in a copy, reads
 * return what is on the disk, and a leftover mark only costs a needless copy. A disk that accepts
 * no new file (read-only after the error) does not let a member start either, until it is mounted
 * again, which drops the failed pages.
 */
import { utf8Bytes } from '../base/bytes.ts';
import { DiskError, type Disk, type DiskFile } from '../base/disk.ts';
import type { Log } from '../base/log.ts';
import { copyFileBytes, parentDirPath, tryUnlink } from './files.ts';

/** File name of the mark. */
export const failedSyncMarkerName = 'failed-sync';

/**
 * Whether `error` means that a sync failed or may have failed (a broken disk thread). After other
 * errors memory and disk agree.
 */
export function isFailedSyncError(error: unknown): error is DiskError {
  return error instanceof DiskError && (error.op === 'sync' || error.op === 'syncDir' || error.op === 'thread');
}

/**
 * Leaves the mark in `dir` if `error` is a failed sync. Call it before the member stops. Never
 * throws.
 */
export function writeFailedSyncMarker(
  place: { readonly disk: Disk; readonly dir: string; readonly log: Log },
  error: unknown,
): void {
  if (!isFailedSyncError(error)) return;
  const { disk, dir, log } = place;
  const path = `${dir}/${failedSyncMarkerName}`;
  let marked = false;
  try {
    // An empty file is enough, for which a full disk still has space.
    const file = disk.open(path, { write: true, create: true });
    marked = true;
    try {
      file.write(
        utf8Bytes(`${error.message}\nThe next start writes anew what the disk may not have, and removes this file.\n`),
        0,
      );
    } finally {
      file.close();
    }
  } catch (refused) {
    if (marked) return;
    log.error(
      'failed to mark a failed sync: remount the file system, or restart the machine, before this member starts again',
      {
        path,
        error: refused instanceof Error ? refused.message : String(refused),
      },
    );
  }
}

/** Whether a sync failed in `dir` since its files were last known to be on the disk. */
export function hasFailedSyncMarker(disk: Disk, dir: string): boolean {
  return disk.stat(`${dir}/${failedSyncMarkerName}`) !== undefined;
}

/** Removes the mark durably, after all files of `dir` were written again. @throws DiskError */
export function clearFailedSyncMarker(disk: Disk, dir: string): void {
  disk.unlink(`${dir}/${failedSyncMarkerName}`);
  disk.syncDir(dir);
}

/** A file whose pages may not be on the disk. */
export interface PossiblyUnsyncedFile {
  readonly path: string;
  /** Temporary name of the copy, in the same directory. An existing file is removed. */
  readonly temporary: string;
  /** Length of the valid content. */
  readonly bytes: number;
  /** Length of the new file; zeros follow the content. */
  readonly length: number;
}

/**
 * Makes a file durable whose pages may not be on the disk. It is replaced by a copy, which occupies
 * other blocks, and is written and synced before it gets the name. If the disk has no space for a
 * copy, the same bytes are written over themselves, so that the system treats the pages as changed.
 * Synchronous, since only the start calls it.
 *
 * @param from  the open file. Closed if another one is returned; possibly closed if this throws
 * @returns the file to use. A new one is open for writing and locked, and its `path` is still the
 * temporary name
 * @throws DiskError when neither can be synced
 */
export function rewriteFileDurably(
  place: { readonly disk: Disk; readonly log: Log },
  from: DiskFile,
  to: PossiblyUnsyncedFile,
): DiskFile {
  const { disk, log } = place;
  let copy: DiskFile;
  try {
    copy = copyTo(disk, from, to);
  } catch (error) {
    if (!(error instanceof DiskError)) throw error;
    log.warn('no space for a copy; rewriting the file in place', { path: to.path, error: error.message });
    rewriteInPlace(disk, from, to);
    return from;
  }
  // Windows does not replace an open file.
  from.close();
  try {
    disk.rename(to.temporary, to.path);
    disk.syncDir(parentDirPath(to.path));
  } catch (error) {
    copy.close();
    throw error;
  }
  return copy;
}

function copyTo(disk: Disk, from: DiskFile, to: PossiblyUnsyncedFile): DiskFile {
  if (disk.stat(to.temporary) !== undefined) disk.unlink(to.temporary);
  const file = disk.open(to.temporary, { write: true, create: true, exclusive: true });
  try {
    file.lock();
    file.truncate(to.length);
    copyFileBytes(from, file, to.bytes);
    file.sync();
    return file;
  } catch (error) {
    file.close();
    tryUnlink(disk, to.temporary);
    throw error;
  }
}

/**
 * Writes the same bytes again. After a power failure each sector has either its old or its new
 * content.
 */
function rewriteInPlace(disk: Disk, from: DiskFile, to: PossiblyUnsyncedFile): void {
  // `from` may be open only for reading, so open the file again.
  const file = disk.open(to.path, { write: true });
  try {
    // The zeros after the content may also be only in memory. Cut them off and extend the file
    // again, which takes no space.
    file.truncate(to.bytes);
    file.truncate(to.length);
    copyFileBytes(from, file, to.bytes);
    file.sync();
  } finally {
    file.close();
  }
}
