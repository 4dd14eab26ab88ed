/** Backups in a directory, local or mounted from another machine. */
import { randomBytes } from 'node:crypto';
import { closeSync, mkdirSync, openSync, readdirSync, readSync, type Stats, statSync, unlinkSync } from 'node:fs';
import { open } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import type { Disk, DiskFile } from '../../base/disk.ts';
import { writeFileAtomically } from '../../host/disk/atomic-write.ts';
import { renamePath, syncDirectoryIfSupported } from '../../host/platform/file-system.ts';
import { BackupError, describeStorageError } from '../backup-error.ts';
import { backupFilePrefix } from '../catalog.ts';
import {
  partialFileSuffix,
  smallFileBytesMax,
  type BackupStorage,
  type StagedFile,
  type StorageFileInfo,
} from './storage.ts';

/**
 * Matches names such as `s3:BUCKET`, which some programs accept. No local directory is created with such a name, since
 * the user would believe that the backups are in a bucket.
 */
const urlSchemePattern = /^[a-z][a-z0-9+.-]+:/i;

export class DirectoryStorage implements BackupStorage {
  readonly name: string;
  readonly #dir: string;
  readonly #disk: Disk;

  /** @param make  creates the directory if its parent exists and its name does not begin like a URL */
  constructor(dir: string, disk: Disk, make: boolean) {
    this.name = dir;
    this.#dir = resolve(dir);
    this.#disk = disk;
    const stat = statSync(this.#dir, { throwIfNoEntry: false });
    if (stat === undefined && make && !urlSchemePattern.test(dir)) mkdirSync(this.#dir, { mode: 0o700 });
    else this.#check();
  }

  /** @throws BackupError if the directory does not exist */
  #check(): void {
    const stat = statSync(this.#dir, { throwIfNoEntry: false });
    if (stat?.isDirectory() !== true)
      throw new BackupError(
        `${this.name} is ${stat === undefined ? 'not there' : 'no folder'}`,
        'a backup location is a directory or s3://BUCKET/PREFIX',
        { reason: stat === undefined ? 'backupLocationNotFound' : 'backupLocationNotDirectory' },
      );
  }

  async list(): Promise<StorageFileInfo[]> {
    // The directory's disk may have been unmounted.
    this.#check();
    return readdirSync(this.#dir).flatMap((name) =>
      name.startsWith(backupFilePrefix) ? (this.#stat(name) ?? []) : [],
    );
  }

  async stat(name: string): Promise<StorageFileInfo | undefined> {
    return this.#stat(name);
  }

  #stat(name: string): StorageFileInfo | undefined {
    let stat: Stats | undefined;
    try {
      stat = statSync(join(this.#dir, name), { throwIfNoEntry: false });
    } catch (error) {
      // A symlink loop, or a link into an inaccessible directory. Report it and continue with the other files.
      return { name, bytes: 0, changedMs: Infinity, fault: describeStorageError(error) };
    }
    // A copied file may have the modification time of the original, but its change time is new.
    return stat?.isFile() === true
      ? { name, bytes: stat.size, changedMs: Math.max(stat.mtimeMs, stat.ctimeMs) }
      : undefined;
  }

  async read(name: string): Promise<Uint8Array | undefined> {
    let fd: number;
    try {
      fd = openSync(join(this.#dir, name), 'r');
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code === 'ENOENT') return undefined;
      throw error;
    }
    try {
      const bytes = Buffer.alloc(smallFileBytesMax + 1);
      let n = 0;
      for (let more = -1; more !== 0 && n < bytes.length; n += more) more = readSync(fd, bytes, n, bytes.length - n, n);
      if (n > smallFileBytesMax)
        throw new BackupError(`${join(this.name, name)} is too large to be a backup manifest`, undefined, {
          reason: 'manifestTooLarge',
        });
      return bytes.subarray(0, n);
    } finally {
      closeSync(fd);
    }
  }

  async write(name: string, bytes: Uint8Array): Promise<void> {
    const file = join(this.#dir, name);
    // Use a random temporary name, since two machines that back up the same cluster may write the same change segment
    // concurrently.
    const part = `${file}.${randomBytes(4).toString('hex')}${partialFileSuffix}`;
    try {
      writeFileAtomically(file, bytes, { temporary: part });
    } catch (error) {
      // Add the path, since Node includes it only in errors from opening a file.
      throw Object.assign(error as NodeJS.ErrnoException, { path: file });
    }
  }

  async remove(name: string): Promise<void> {
    try {
      // Avoid `rmSync`, which misleadingly reports "not a directory" if the file belongs to another user.
      unlinkSync(join(this.#dir, name));
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'ENOENT') throw error;
    }
    syncDirectoryIfSupported(this.#dir);
  }

  async stage(name: string): Promise<StagedFile> {
    const path = join(this.#dir, name);
    const file = this.#disk.open(path + partialFileSuffix, { write: true, create: true, exclusive: true });
    file.syncAsWritten?.();
    return {
      file,
      keep: async () => {
        // Syncing gigabytes is slow. Do it off the event loop, so that this backup job keeps writing its heartbeat.
        const again = await open(path + partialFileSuffix, 'r+');
        await again.datasync().finally(() => again.close());
        file.sync();
        file.close();
        renamePath(path + partialFileSuffix, path);
        syncDirectoryIfSupported(this.#dir);
      },
      abandon: async () => {
        file.close();
        await this.remove(name + partialFileSuffix);
        await this.remove(name);
      },
    };
  }

  async open(name: string): Promise<DiskFile> {
    return this.#disk.open(join(this.#dir, name), { write: false });
  }
}
