import type { Disk } from '../../../src/base/disk.ts';

/** Lists the WAL segments that are locked, oldest first. An open WAL locks exactly the segments that it still uses. */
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
