/**
 * Sets the owner of files that a command creates when run as root. A member often runs as a dedicated user, and cannot
 * open root-owned files in its data directory.
 */
import * as fs from 'node:fs';
import { dirname, join, relative, sep } from 'node:path';

const { O_CREAT, O_DIRECTORY, O_EXCL, O_NOFOLLOW, O_RDONLY } = fs.constants;

export class FileOwner {
  readonly #like: string;

  /**
   * @param like  new files get the same owner as this directory; while it does not exist, they get the owner of their
   * parent directory
   */
  constructor(like: string) {
    this.#like = like;
  }

  /** Opens a file, and sets its owner if this call creates it. */
  open(path: string, flags: number, mode: number): number {
    if (!isRoot() || (flags & O_CREAT) === 0) return fs.openSync(path, flags, mode);
    try {
      // Never chown an existing file: it may be a link to another user's file.
      const fd = fs.openSync(path, flags | O_EXCL, mode);
      this.#chown(fd, dirname(path));
      return fd;
    } catch (error) {
      if ((flags & O_EXCL) !== 0 || (error as NodeJS.ErrnoException).code !== 'EEXIST') throw error;
      return fs.openSync(path, flags, mode);
    }
  }

  /** Sets the owner of newly created directories: `path`, and its parents up to `first`. */
  chownDirectories(first: string, path: string): void {
    if (!isRoot()) return;
    const names = relative(first, path).split(sep);
    for (const [i] of ['', ...names].entries()) {
      const fd = fs.openSync(join(first, ...names.slice(0, i)), O_RDONLY | O_DIRECTORY | O_NOFOLLOW);
      this.#chown(fd, dirname(first));
      fs.closeSync(fd);
    }
  }

  #chown(fd: number, parent: string): void {
    try {
      const { uid, gid } = fs.statSync(this.#like, { throwIfNoEntry: false }) ?? fs.statSync(parent);
      if (uid !== 0) fs.fchownSync(fd, uid, gid);
    } catch {
      // Some file systems have no owners, or do not let root change them.
    }
  }
}

const isRoot = (): boolean => process.getuid?.() === 0;
