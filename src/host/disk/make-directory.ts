/** Creates a directory and its parents, with a useful error if that fails. */
import { existsSync, mkdirSync } from 'node:fs';
import { dirname } from 'node:path';

/**
 * @returns the first directory that was created; undefined if all existed
 * @throws the system's error with the real cause. Node's recursive `mkdir` alone would report a read-only file system
 * as "no such file or directory".
 */
export function makeDirectory(path: string, mode: number): string | undefined {
  try {
    return mkdirSync(path, { recursive: true, mode });
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'ENOENT') throw error;
    let first = path;
    while (first !== dirname(first) && !existsSync(dirname(first))) first = dirname(first);
    mkdirSync(first, { mode });
    throw error;
  }
}
