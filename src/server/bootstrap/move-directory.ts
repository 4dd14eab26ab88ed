/**
 * Renames directories, even where the file system cannot: overlayfs refuses to rename a directory from an image layer
 * (EXDEV). The tree is then copied, and the old one removed.
 *
 * Removing a tree is not atomic. The directory therefore first gets a marker file, which is removed last, so that after
 * a crash the remains are not mistaken for a complete directory.
 */
import { type Disk, DiskError } from '../../base/disk.ts';
import { parentDirPath } from '../../store/files.ts';
import { copyTreeDurably } from './copy-tree.ts';

const removalMarkerFile = 'removing';

/**
 * Renames a directory. `to` must not exist, and must have the same parent as `from`. Even after a crash, at least one
 * of `from` and `to` holds the complete content. The result is durable when this returns.
 * @throws DiskError
 */
export function moveDirectory(disk: Disk, from: string, to: string): void {
  const parent = parentDirPath(to);
  try {
    disk.rename(from, to);
  } catch (error) {
    if (!isCrossDeviceError(error)) throw error;
    const copy = `${to}.copy`;
    disk.removeTree(copy);
    try {
      copyTreeDurably(disk, from, copy);
      disk.rename(copy, to);
    } catch (failed) {
      disk.removeTree(copy);
      throw failed;
    }
    disk.syncDir(parent);
    removeDirectory(disk, from);
  }
  disk.syncDir(parent);
}

/**
 * Removes a tree. If a crash interrupts it, `isPartlyRemovedDir` recognises the remains. @throws DiskError
 */
export function removeDirectory(disk: Disk, path: string): void {
  if (disk.stat(path) === undefined) return;
  disk.open(`${path}/${removalMarkerFile}`, { write: true, create: true }).close();
  disk.syncDir(path);
  for (const name of disk.list(path)) if (name !== removalMarkerFile) disk.removeTree(`${path}/${name}`);
  disk.syncDir(path);
  disk.removeTree(path);
}

/** Whether a directory contains only the remains of an interrupted removal. */
export function isPartlyRemovedDir(disk: Disk, path: string): boolean {
  const names = disk.list(path);
  return names.length === 0 || names.includes(removalMarkerFile);
}

/** Whether a rename failed because the directory came from another layer or file system. */
export function isCrossDeviceError(error: unknown): boolean {
  return error instanceof DiskError && error.code === 'EXDEV';
}
