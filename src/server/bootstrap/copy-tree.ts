/** Copies files and directories durably. */
import type { Disk } from '../../base/disk.ts';

/** Bytes copied at a time. */
const copyChunkBytes = 1024 * 1024;

/**
 * Copies a file. Afterwards its content is durable, but its directory entry may not be yet.
 * @throws DiskError
 */
export function copyFileDurably(disk: Disk, from: string, to: string, mode = 0o600): void {
  const source = disk.open(from, { write: false });
  const target = disk.open(to, { write: true, create: true, truncate: true, mode });
  try {
    const size = source.size();
    const buffer = Buffer.alloc(copyChunkBytes);
    const zeros = Buffer.alloc(copyChunkBytes);
    for (let at = 0; ;) {
      const n = source.read(buffer, at);
      if (n === 0) break;
      const chunk = buffer.subarray(0, n);
      // Skip the zero-filled tail of a WAL segment, so that the copy is sparse.
      if (!chunk.equals(zeros.subarray(0, n))) target.write(chunk, at);
      at += n;
    }
    if (target.size() < size) target.truncate(size);
    target.sync();
  } finally {
    source.close();
    target.close();
  }
}

/**
 * Copies a file, or a directory with its content; does nothing if `from` does not exist. Afterwards the content is
 * durable, but the directory entry of `to` may not be yet.
 * @throws DiskError
 */
export function copyTreeDurably(disk: Disk, from: string, to: string): void {
  const stat = disk.stat(from);
  if (stat === undefined) return;
  if (!stat.isDirectory) {
    copyFileDurably(disk, from, to, stat.mode & 0o777);
    return;
  }
  disk.mkdir(to, stat.mode & 0o777);
  for (const name of disk.list(from)) copyTreeDurably(disk, `${from}/${name}`, `${to}/${name}`);
  disk.syncDir(to);
}
