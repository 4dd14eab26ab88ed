/**
 * A file that appears under its name only when it is complete: it is written as `FILE.part`, then
 * renamed. A standard stream is written directly, and gets no messages for the rest of the command.
 */
import { closeSync, fchmodSync, fstatSync, fsyncSync, lstatSync, openSync, rmSync, statSync, writeSync } from 'node:fs';
import { IncrementalSync } from '../../host/disk/incremental-sync.ts';
import { renamePath } from '../../host/platform/file-system.ts';
import { findStandardStreams, resolveAtomicWriteTarget } from './atomic-write-target.ts';
import { pauseForFullPipe, reserveStreamsForData } from './output.ts';

/** Thrown if another process has started writing the same file. That process may still succeed. */
export class ConcurrentFileWriteError extends Error {}

export class AtomicFileWriter {
  /** The path that is written until `finish`. */
  readonly path: string;
  /** The final path; undefined for a pipe or device, which is written directly. */
  readonly #name: string | undefined;
  readonly #fd: number;
  readonly #ino: bigint;
  readonly #isStream: boolean;
  readonly #incrementalSync: IncrementalSync | undefined;
  #open = true;

  /** @throws the system's error */
  constructor(given: string) {
    const streams = findStandardStreams(given);
    reserveStreamsForData(streams);
    // A socket cannot be opened by name, and a rename would discard what a redirected file already holds. But a file that
    // is given by its own name is replaced as usual.
    const [stream] = streams.filter(() => !lstatSync(given).isFile());
    this.#isStream = stream !== undefined;
    this.#name = this.#isStream ? undefined : resolveAtomicWriteTarget(given);
    this.path = this.#name === undefined ? given : `${this.#name}.part`;
    // Delete an existing `.part` file instead of reusing it, so that another process that still has it open cannot
    // write into our file.
    if (this.#name !== undefined) rmSync(this.path, { force: true, recursive: true });
    this.#fd = stream ?? openSync(this.path, this.#name === undefined ? 'w' : 'wx', 0o600);
    this.#ino = fstatSync(this.#fd, { bigint: true }).ino;
    if (this.#isStream) restrictToOwner(this.#fd);
    this.#incrementalSync = IncrementalSync.begin(this.#fd);
  }

  /** @throws the system's error */
  write(bytes: Uint8Array): void {
    for (let at = 0; at < bytes.length;)
      try {
        at += writeSync(this.#fd, bytes, at);
      } catch (error) {
        if ((error as NodeJS.ErrnoException).code !== 'EAGAIN') throw error;
        pauseForFullPipe();
      }
    this.#incrementalSync?.noteWritten(bytes.length);
  }

  /**
   * Syncs the file, and renames it to its final name.
   * @throws ConcurrentFileWriteError if another process has started writing the same file
   * @throws the system's error if a file operation fails
   */
  finish(): void {
    this.#incrementalSync?.wait();
    if (fstatSync(this.#fd).isFile()) fsyncSync(this.#fd);
    if (this.#name === undefined) return this.#close();
    if (!this.#isOurs(this.path)) throw new ConcurrentFileWriteError();
    // Another process may replace the part file at any moment, so first move it to a name unique to this process.
    const own = `${this.path}.${process.pid}`;
    renamePath(this.path, own);
    try {
      if (!this.#isOurs(own)) throw new ConcurrentFileWriteError();
      renamePath(own, this.#name);
    } catch (error) {
      renamePath(own, this.path);
      throw error;
    }
    this.#close();
  }

  /** Deletes what was written, unless another process has taken over the path. */
  abandon(): void {
    if (this.#open && this.#name !== undefined && this.#isOurs(this.path)) rmSync(this.path, { force: true });
    this.#close();
  }

  /**
   * Whether the path still names the file that this writer opened. Call it while the file is open, since the inode
   * number may be reused afterwards.
   */
  #isOurs(path: string): boolean {
    return statSync(path, { bigint: true, throwIfNoEntry: false })?.ino === this.#ino;
  }

  #close(): void {
    if (this.#open) this.#incrementalSync?.close();
    if (this.#open && !this.#isStream) closeSync(this.#fd);
    this.#open = false;
  }
}

/** Gives a file that the shell has created the mode of one that is created here, since it may hold secrets. */
function restrictToOwner(fd: number): void {
  try {
    if (fstatSync(fd).isFile()) fchmodSync(fd, 0o600);
  } catch {
    // The file belongs to another user, or its file system has no modes.
  }
}
