/** Recognizes files on local disks. */
import { fstatSync, statfsSync } from 'node:fs';
import { isLinux } from './os.ts';

/**
 * Linux's magic numbers for the file systems of local disks. ZFS is left out: it limits dirty data itself, and would
 * write synced data twice.
 */
const localFileSystemTypes: readonly number[] = Object.values({
  ext4: 0xef53,
  xfs: 0x58465342,
  btrfs: 0x9123683e,
  f2fs: 0xf2f52010,
  bcachefs: 0xca451a4e,
  overlay: 0x794c7630,
});

/**
 * Whether `fd` is a regular file that is known to be on a local disk. Always false on other systems than Linux, whose
 * numbers for file system types are not fixed.
 */
export function isOnLocalDisk(fd: number): boolean {
  if (!isLinux) return false;
  try {
    return fstatSync(fd).isFile() && localFileSystemTypes.includes(statfsSync(`/proc/self/fd/${fd}`).type >>> 0);
  } catch {
    return false;
  }
}
