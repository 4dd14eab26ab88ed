/** Recognizes files on local disks, and their reserved space. */
import { fstatSync, readFileSync, type StatsFs, statfsSync } from 'node:fs';
import { isLinux } from './os.ts';

const ext4 = 0xef53;
/** Free blocks that ext4 keeps for itself, even from root. */
const ext4OwnBlocksMax = 4096;

/**
 * Linux's magic numbers for the file systems of local disks. ZFS is left out: it limits dirty data itself, and would
 * write synced data twice.
 */
const localFileSystemTypes: readonly number[] = Object.values({
  ext4,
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

/** The free blocks that this process can fill. On ext4, root can also use those that are reserved for it. */
export function countUsableBlocks({ type, bavail, bfree }: StatsFs): number {
  return isLinux && type === ext4 && isMachineRoot() ? Math.max(bavail, bfree - ext4OwnBlocksMax) : bavail;
}

/** The root of a user namespace is an ordinary user to the file system. */
function isMachineRoot(): boolean {
  try {
    return process.geteuid?.() === 0 && /^\s*0\s+0\s/.test(readFileSync('/proc/self/uid_map', 'latin1'));
  } catch {
    return false;
  }
}
