/** Reads how much memory the process may use. */
import { totalmem } from 'node:os';

/** The limit of the container or service (its cgroup), or else the machine's memory, in bytes. */
export function readMemoryLimitBytes(): number {
  // Without a limit, Node reports 0, undefined or about 2^64, depending on its version.
  const limits = [process.constrainedMemory(), totalmem()];
  return Math.min(...limits.filter((bytes) => bytes > 0));
}
