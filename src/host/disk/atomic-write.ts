import { chmodSync, renameSync, rmSync, writeFileSync } from 'node:fs';

/**
 * Writes a small file atomically, with its final permissions from the beginning. Replaces a link of
 * that name rather than follow it.
 * @throws the system's error
 */
export function writeFileAtomically(path: string, text: string, mode = 0o600): void {
  const temporary = `${path}.${process.pid}.tmp`;
  try {
    // A process that had the same number may have left one.
    rmSync(temporary, { force: true });
    writeFileSync(temporary, text, { flag: 'wx', mode, flush: true });
    chmodSync(temporary, mode);
    renameSync(temporary, path);
  } catch (error) {
    // It may contain a part of a key, and takes space on a full disk.
    rmSync(temporary, { force: true });
    throw error;
  }
}
