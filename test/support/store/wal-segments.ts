import type { Disk } from '../../../src/base/disk.ts';

/** The names of the segments that an open WAL still uses, oldest first. It holds a lock on exactly these. */
export function listLockedSegments(disk: Disk, dir: string): string[] {
  const isLocked = (name: string): boolean => {
    const file = disk.open(`${dir}/${name}`, { write: true });
    const isFree = file.lock();
    file.close();
    return !isFree;
  };
  return disk
    .list(dir)
    .filter((name) => name.endsWith('.wal') && isLocked(name))
    .sort();
}
