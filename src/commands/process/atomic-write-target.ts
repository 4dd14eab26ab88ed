/** Writes files atomically: under another name beside the final one, then renamed. */
import { existsSync, fstatSync, lstatSync, readlinkSync, realpathSync, statSync } from 'node:fs';
import { basename, dirname, isAbsolute, join, sep } from 'node:path';

/**
 * Resolves the directory of a path, if it exists. Unlike the system, `path.resolve` and the portable `realpathSync`
 * remove `link/..` as text, and so reach another directory.
 */
export function resolveParent(name: string): string {
  const parent = dirname(name);
  return existsSync(parent) ? join(realpathSync.native(parent), basename(name)) : name;
}

/** Resolves links, even if the target does not exist yet. */
function resolveSymlinks(name: string): string {
  const isLink = lstatSync(name, { throwIfNoEntry: false })?.isSymbolicLink() === true;
  if (!isLink) return name;
  const target = readlinkSync(name);
  return resolveSymlinks(resolveParent(isAbsolute(target) ? target : dirname(name) + sep + target));
}

/**
 * Returns the final path for an atomic write to `name`, following symbolic links. Returns undefined for a pipe or
 * device, which must be written directly: a rename would replace it with a regular file for the whole system.
 */
export function resolveAtomicWriteTarget(name: string): string | undefined {
  const stat = statSync(name, { throwIfNoEntry: false });
  if (stat === undefined) return resolveSymlinks(name);
  if (stat.isFile()) return realpathSync.native(name);
  return stat.isDirectory() ? name : undefined;
}

/** The descriptors of standard output and standard error, as far as they are the pipe, socket or file with this name. */
export function findStandardStreams(name: string): number[] {
  try {
    const target = statSync(name, { bigint: true });
    // Messages do no harm to /dev/null or a terminal. Windows has no inode numbers for pipes.
    if (target.isCharacterDevice() || target.ino === 0n) return [];
    return [1, 2].filter((fd) => {
      const { dev, ino } = fstatSync(fd, { bigint: true });
      return dev === target.dev && ino === target.ino;
    });
  } catch {
    // Opening the file reports the cause.
    return [];
  }
}
