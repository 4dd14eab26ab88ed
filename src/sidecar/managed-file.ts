/** A file that another program reads: new contents are staged, checked, renamed into place, and then reloaded. */
import { randomUUID } from 'node:crypto';
import * as fs from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { renamePath, syncDirectory } from '../host/platform/file-system.ts';
import type { Reporter } from './reporter.ts';

type Hook = (path: string) => Promise<void>;

export interface ManagedFileOptions {
  /** Rejects if the staged file is invalid. */
  readonly check: Hook | undefined;
  readonly reload: Hook | undefined;
  /** Whether the caller retries a failed update. */
  readonly isRetried: boolean;
  readonly reporter: Reporter;
}

export class ManagedFile {
  readonly #options: ManagedFileOptions;
  /** After a failed reload, it is unknown which contents the program uses. */
  #needsReload = false;

  constructor(options: ManagedFileOptions) {
    this.#options = options;
  }

  /**
   * Returns whether there was anything to do. A failed reload puts the old contents back, so the program can still be
   * restarted, and a later run sees that the change is outstanding.
   * @param path  not a symbolic link
   */
  async update(path: string, contents: Buffer): Promise<boolean> {
    const { check, reload, isRetried } = this.#options;
    const old = fs.existsSync(path) ? fs.readFileSync(path) : undefined;
    const differs = old?.equals(contents) !== true;
    if (!differs && !this.#needsReload) return false;
    if (differs) await this.#replace(path, contents, check);
    this.#needsReload = true;
    try {
      await reload?.(path);
    } catch (error) {
      if (old !== undefined && differs) await this.#replace(path, old);
      // Between retries a first file stays, since the program may need it to start at all.
      if (old === undefined && !isRetried) fs.rmSync(path, { force: true });
      throw error;
    }
    this.#needsReload = false;
    return true;
  }

  async #replace(path: string, contents: Buffer, check?: Hook): Promise<void> {
    // The name must not match a pattern such as `include *.conf`.
    const staged = join(dirname(path), `.${basename(path)}.${randomUUID()}.tmp`);
    try {
      createLike(staged, contents, fs.statSync(path, { throwIfNoEntry: false }));
      await check?.(staged);
      try {
        renamePath(staged, path);
      } catch (error) {
        if ((error as NodeJS.ErrnoException).code !== 'EBUSY') throw error;
        this.#options.reporter.warn(`${path} is a mount point; mount its directory to have it replaced atomically`);
        overwrite(path, contents);
      }
      syncDirectory(dirname(path));
    } finally {
      fs.rmSync(staged, { force: true });
    }
  }
}

/** Creates a file with the owner and mode of `model`. Nobody else can open it before it has them. */
function createLike(path: string, contents: Buffer, model: fs.Stats | undefined): void {
  const fd = fs.openSync(path, 'wx', model === undefined ? 0o666 : 0o600);
  try {
    if (model !== undefined) {
      const { uid, gid } = fs.fstatSync(fd);
      if (uid !== model.uid || gid !== model.gid) fs.fchownSync(fd, model.uid, model.gid);
      fs.fchmodSync(fd, model.mode & 0o7777);
    }
    fs.writeFileSync(fd, contents);
    fs.fsyncSync(fd);
  } catch (error) {
    throw Object.assign(error as Error, { path });
  } finally {
    fs.closeSync(fd);
  }
}

/** Truncates only after writing, so the file is never empty, and the old contents still fit if the disk is full. */
function overwrite(path: string, contents: Buffer): void {
  const write = (bytes: Buffer): void => {
    fs.writeFileSync(path, bytes, { flag: 'r+', flush: true });
    fs.truncateSync(path, bytes.length);
  };
  const old = fs.readFileSync(path);
  try {
    write(contents);
  } catch (error) {
    write(old);
    throw Object.assign(error as Error, { path });
  }
}
