/**
 * Compares an open file with the file that a path leads to. Both are read at the same time, since a file's device and
 * inode numbers need not last, as on FUSE and overlay file systems.
 */
import * as fs from 'node:fs';
import { isAbsolute, join } from 'node:path';
import type { PathComparison } from '../../base/disk.ts';

/** Inode numbers have 64 bits. */
const exact = { bigint: true } as const;

/** @param startDir  the working directory in which a relative `path` was given; `process.chdir` may have changed it */
export function comparePath(fd: number, path: string, startDir: string | undefined): PathComparison {
  const found = compareOnce(fd, path);
  if (found === 'same' || startDir === undefined || isAbsolute(path)) return found;
  const fromStartDir = compareOnce(fd, join(startDir, path));
  return fromStartDir === 'same' || fromStartDir === 'unknown' ? fromStartDir : found;
}

function compareOnce(fd: number, path: string): PathComparison {
  let named: fs.BigIntStats;
  try {
    named = fs.statSync(path, exact);
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException;
    return code === 'ENOENT' || code === 'ENOTDIR' ? 'absent' : 'unknown';
  }
  try {
    return isSameFile(named, fs.fstatSync(fd, exact)) ? 'same' : 'different';
  } catch {
    return 'unknown';
  }
}

/** Reads on libuv's threads. False after any error. */
export function isAtPath(fd: number, path: string): Promise<boolean> {
  return new Promise((resolve) =>
    fs.stat(path, exact, (statError, named) => {
      if (statError) resolve(false);
      else fs.fstat(fd, exact, (error, open) => resolve(!error && isSameFile(named, open)));
    }),
  );
}

const isSameFile = (a: fs.BigIntStats, b: fs.BigIntStats): boolean => a.dev === b.dev && a.ino === b.ino;

/** Undefined if the working directory has been deleted. */
export function readWorkingDir(): string | undefined {
  try {
    return process.cwd();
  } catch {
    return undefined;
  }
}

/** Whether an open file has no name left. False if the file system does not answer. */
export function isDeleted(fd: number): boolean {
  try {
    return fs.fstatSync(fd).nlink === 0;
  } catch {
    return false;
  }
}
