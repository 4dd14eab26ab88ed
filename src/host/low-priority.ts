import { setPriority } from 'node:os';

/** Lowers the priority of the calling thread. Linux only: on other systems, the call would affect the whole process. */
export function lowerThreadPriority(niceness: number): void {
  if (process.platform !== 'linux') return;
  try {
    setPriority(0, niceness);
  } catch {
    // Not allowed on this system: keep the normal priority.
  }
}
