/**
 * Removes a large file without holding up the syncs of other files. A file system that discards freed blocks makes them
 * wait until a whole file is freed, which takes up to 40 ms for 64 MiB. So the file is unlinked while it is open, and
 * then truncated in pieces, unless anybody still has it open, such as a backup program.
 */
import { constants, promises } from 'node:fs';
import type { FileHandle } from 'node:fs/promises';
import { dirname } from 'node:path';
import { promisify } from 'node:util';
import { isSoleDescriptor } from '../platform/file-lease.ts';
import { syncDirectoryAsync, unlinkFileAsync } from '../platform/file-system.ts';
import { isLinux } from '../platform/os.ts';

/** Bytes freed at a time. Smaller pieces delay a member that waits for a removal. */
const pieceBytes = 4 * 1024 * 1024;
/** A smaller file is freed at once. */
const gradualBytesMin = 2 * pieceBytes;

/** @throws the error of `unlink` */
export async function unlinkGradually(path: string): Promise<void> {
  const file = isLinux ? await openIfLarge(path).catch(() => undefined) : undefined;
  try {
    await promisify(unlinkFileAsync)(path);
    // After an error, closing the file frees the rest.
    if (file !== undefined) await freeIfUnused(file, dirname(path)).catch(() => undefined);
  } finally {
    await file?.close().catch(() => undefined);
  }
}

async function openIfLarge(path: string): Promise<FileHandle | undefined> {
  const stats = await promises.lstat(path);
  const isLarge = stats.isFile() && stats.nlink === 1 && stats.size >= gradualBytesMin;
  return isLarge ? promises.open(path, constants.O_WRONLY | constants.O_NOFOLLOW) : undefined;
}

async function freeIfUnused(file: FileHandle, dir: string): Promise<void> {
  // Otherwise a power failure could bring the name back, with a part of the content.
  await promisify(syncDirectoryAsync)(dir);
  // A file without a name can get neither a new link nor a new reader.
  const { nlink, size } = await file.stat();
  if (nlink !== 0 || !isSoleDescriptor(file.fd)) return;
  for (let bytes = size - pieceBytes; bytes > 0; bytes -= pieceBytes) await file.truncate(bytes);
}
