/**
 * Replaces a file so that a reader, or a start after a crash, finds either all of the old content or all of the new:
 * write a temporary file, sync it, rename it, sync the directory.
 */
import { dirname } from 'node:path';
import type { Disk, DiskFile, DiskOp, FileOpenOptions } from './disk.ts';

/** The `Disk` methods that `replaceFile` needs. */
export interface ReplaceFileDisk extends Pick<Disk, 'rename' | 'syncDir'> {
  open(path: string, options: FileOpenOptions): Pick<DiskFile, 'write' | 'sync' | 'close'>;
}

export interface ReplaceFileOptions {
  /**
   * The path of the temporary file, which must be in the same directory. Default: `PATH.tmp`. It may be left behind
   * after a failure.
   */
  readonly temporary?: string;
  /** False skips both syncs: after a power failure the file may be old, empty or missing. */
  readonly durable?: boolean;
}

/**
 * Synchronous. `path` must not be open: Windows would refuse the rename.
 * @throws errors of the disk
 */
export function replaceFile(
  disk: ReplaceFileDisk,
  path: string,
  bytes: Uint8Array,
  { temporary = `${path}.tmp`, durable = true }: ReplaceFileOptions = {},
): void {
  const file = disk.open(temporary, { write: true, create: true, truncate: true });
  try {
    file.write(bytes, 0);
    if (durable) file.sync();
  } finally {
    file.close();
  }
  disk.rename(temporary, path);
  if (durable) disk.syncDir(dirname(path));
}

/**
 * Returns the steps of `replaceFile` as a job for a disk thread. `temporary` must be open and empty; the caller closes
 * it.
 */
export function replaceFileOps(temporary: DiskFile, path: string, bytes: Uint8Array): DiskOp[] {
  return [
    { kind: 'write', file: temporary, bytes, position: 0 },
    { kind: 'sync', file: temporary },
    { kind: 'rename', from: temporary.path, to: path },
    { kind: 'syncDir', path: dirname(path) },
  ];
}
