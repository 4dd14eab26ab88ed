/**
 * Handles a failed sync across a restart.
 *
 * When the kernel cannot write a page, it reports the error once, to the sync that waits for it, and then marks the
 * page clean. A restarted process reads the page from the page cache, syncs the file without an error, and acknowledges
 * writes that are not on disk. The next power failure loses them (rule F-1 after a restart).
 *
 * The WAL and the store therefore leave a marker file in their directory before the member stops. If startup finds the
 * marker, it copies all files that may not be on disk, syncs and renames the copies, and only then removes the marker:
 *
 *   sync fails ─▶ writeFailedSyncMarker ─▶ the process exits
 *   next start: hasFailedSyncMarker? ─▶ rewriteFileDurably … ─▶ clearFailedSyncMarker
 *
 * If there is no space for a copy, the file is rewritten in place with the same bytes, so that the member can start and
 * free space by compacting.
 *
 * The marker needs no sync and no machine or boot id: a process that sees the failed pages in the page cache sees the
 * marker there, too. After a power failure, on another machine or in a copy, reads return what is on disk, and a stale
 * marker only costs a needless copy. A disk that accepts no new file (read-only after the error) also prevents the
 * member from starting until it is remounted, which drops the failed pages.
 */
import { utf8Bytes } from '../base/bytes.ts';
import { DiskError, type Disk, type DiskFile } from '../base/disk.ts';
import type { Log } from '../base/log.ts';
import { copyFileBytes, parentDirPath, tryUnlink } from './files.ts';

/** Name of the marker file. */
export const failedSyncMarkerName = 'failed-sync';

/**
 * Whether `error` means that a sync failed or may have failed (a broken disk thread). After other errors, the page
 * cache and the disk are consistent.
 */
export function isFailedSyncError(error: unknown): error is DiskError {
  return error instanceof DiskError && (error.op === 'sync' || error.op === 'syncDir' || error.op === 'thread');
}

/** Creates the marker file in `dir` if `error` is a failed sync. Call it before the member stops. Never throws. */
export function writeFailedSyncMarker(
  location: { readonly disk: Disk; readonly dir: string; readonly log: Log },
  error: unknown,
): void {
  if (!isFailedSyncError(error)) return;
  const { disk, dir, log } = location;
  const path = `${dir}/${failedSyncMarkerName}`;
  let marked = false;
  try {
    // An empty file is enough, and can be created even on a full disk.
    const file = disk.open(path, { write: true, create: true });
    marked = true;
    try {
      file.write(
        utf8Bytes(
          `${error.message}\nThe next start rewrites the data that may not have reached the disk, and removes this file.\n`,
        ),
        0,
      );
    } finally {
      file.close();
    }
  } catch (refused) {
    if (marked) return;
    log.error(
      'could not create the marker file that records a failed sync: remount the file system, or restart the machine, before this member starts again',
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

/** Removes the marker durably. Call it after all files in `dir` were rewritten. @throws DiskError */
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
 * Makes a file durable whose pages may not be on disk. It is replaced by a copy in other disk blocks, which is written
 * and synced before the rename. If there is no space for a copy, the file is rewritten in place with the same bytes, so
 * that the kernel marks the pages dirty. Synchronous, since it only runs at startup.
 *
 * @param from  the open file. Closed if another one is returned; possibly closed if this throws
 * @returns the file to use. A new one is open for writing and locked, and its `path` is still the temporary name
 * @throws DiskError when neither the copy nor the original can be synced
 */
export function rewriteFileDurably(
  location: { readonly disk: Disk; readonly log: Log },
  from: DiskFile,
  to: PossiblyUnsyncedFile,
): DiskFile {
  const { disk, log } = location;
  let copy: DiskFile;
  try {
    copy = copyTo(disk, from, to);
  } catch (error) {
    if (!(error instanceof DiskError)) throw error;
    log.warn('no space for a copy; rewriting the file in place', { path: to.path, error: error.message });
    rewriteInPlace(disk, from, to);
    return from;
  }
  // Windows cannot replace an open file.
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
    // The zero padding after the content may also exist only in the page cache. Recreate it by truncating and
    // re-extending the file, which takes no disk space.
    file.truncate(to.bytes);
    file.truncate(to.length);
    copyFileBytes(from, file, to.bytes);
    file.sync();
  } finally {
    file.close();
  }
}
