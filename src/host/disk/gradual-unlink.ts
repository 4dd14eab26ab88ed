/**
 * Deletes a large file without stalling the disk. Freeing 64 MiB at once delays other files' syncs by up to 100 ms on a
 * file system that discards freed blocks. So the file loses its name first, and is then shortened in steps.
 */
import * as fs from 'node:fs/promises';
import { dirname } from 'node:path';
import { promisify } from 'node:util';
import { syncDirectoryAsync, unlinkFileAsync } from '../platform/file-system.ts';
import { isWindows } from '../platform/os.ts';

/** Bytes freed at a time. */
const stepBytes = 4 * 1024 * 1024;

/** Like `unlinkFileAsync`. No reader may have the file open. */
export function unlinkGradually(path: string, done: (error: NodeJS.ErrnoException | null) => void): void {
  // On Windows, the name of an open file stays in use.
  if (isWindows) return unlinkFileAsync(path, done);
  fs.open(path, 'r+').then(
    (file) => unlinkFileAsync(path, (error) => void shrinkAndClose(file, dirname(path)).then(() => done(error))),
    () => unlinkFileAsync(path, done),
  );
}

/** Never fails, since closing the file frees whatever is left. */
async function shrinkAndClose(file: fs.FileHandle, dir: string): Promise<void> {
  try {
    const { nlink, size } = await file.stat();
    // The file still has a name if the unlink failed, or if somebody keeps a hard link as a backup.
    if (nlink > 0 || size <= stepBytes) return;
    // Otherwise a crash could bring back the name, with a part of the content.
    await promisify(syncDirectoryAsync)(dir);
    for (let bytes = size - stepBytes; bytes > 0; bytes -= stepBytes) await file.truncate(bytes);
  } catch {
    // The rest is freed at once.
  } finally {
    await file.close().catch(() => undefined);
  }
}
