/** Temporary data that no other user can read, and that disappears with the process. */
import { openSync, unlinkSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Disk, DiskFile } from '../../base/disk.ts';

/**
 * The file is created directly in the temp directory, since Windows could not remove a dedicated subdirectory while the
 * file is open.
 */
const temporaryPath = (name: string): string => join(tmpdir(), `tsetcd-${crypto.randomUUID()}-${name}`);

/** Creates a temporary file and unlinks it at once. Returns its descriptor, open for reading and writing. */
export function openAnonymousTempFile(): number {
  const path = temporaryPath('data');
  const fd = openSync(path, 'wx+', 0o600);
  unlinkSync(path);
  return fd;
}

/**
 * Like `openAnonymousTempFile`, but through a `Disk`. `name` is the suffix of the path shown in messages.
 * @throws DiskError
 */
export function openAnonymousDiskFile(disk: Disk, name: string): DiskFile {
  const path = temporaryPath(name);
  const file = disk.open(path, { write: true, create: true, exclusive: true });
  disk.unlink(path);
  return file;
}
