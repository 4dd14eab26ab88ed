/**
 * The text file at `member/snap/db` while that is not a current bbolt export of the store. Start
 * scripts test for a file there to learn whether a member has data, and etcd refuses this one as an
 * invalid database. An empty or missing file would not do: etcd initializes it.
 */
import type { Disk, DiskFile } from '../../base/disk.ts';
import { replaceFile } from '../../base/replace-file.ts';

/**
 * The first line of the placeholder file. It identifies the file and is part of the on-disk format; the remaining lines
 * are for human readers.
 */
const signature = Buffer.from('tsetcd placeholder 1\n');
const explanation = `
This file is not a database. The member's data is in the directory db.store beside it.

To back up a running member:  tsetcd snapshot save FILE
To copy a stopped member:     copy its whole data directory
To run etcd on this data:     tsetcd util migrate-to-etcd --data-dir DIR --to NEW
`;

/** @throws DiskError */
export function isPlaceholderFile(file: DiskFile): boolean {
  const head = Buffer.alloc(signature.length);
  return file.read(head, 0) === head.length && head.equals(signature);
}

/** Whether `path` is the placeholder file; false if it is missing or a directory. @throws DiskError */
export function isPlaceholderPath(disk: Disk, path: string): boolean {
  if (disk.stat(path)?.isDirectory !== false) return false;
  const file = disk.open(path, { write: false });
  try {
    return isPlaceholderFile(file);
  } finally {
    file.close();
  }
}

/** Atomically replaces `db` by the placeholder, which is durable when this returns. @throws DiskError */
export function writePlaceholder(disk: Disk, snapDir: string): void {
  // Both etcd and this program remove files named `db.tmp*` when they start.
  const temporary = `${snapDir}/db.tmp.placeholder`;
  replaceFile(disk, `${snapDir}/db`, Buffer.concat([signature, Buffer.from(explanation)]), { temporary });
}
