/**
 * One file of a store that is being received. Incoming data is buffered, written in large chunks, and synced every few
 * megabytes: syncing a whole file would keep the disk busy for 0.1 s and stall the WAL.
 */
import type { DiskError, DiskFile, DiskOp } from '../../../base/disk.ts';
import { type SubmitDiskJob, syncEveryBytes } from '../../../store/files.ts';

/**
 * Bytes written at a time. Waking a disk thread for every 64 KB received would cost more than copying them. Copying
 * also lets the garbage collector free each network chunk in the young generation.
 */
export const incomingFileChunkBytes = 1024 * 1024;

export interface IncomingStoreFileOptions {
  readonly file: DiskFile;
  /** Separate threads for writes and syncs, so that the next chunk is written during a sync. */
  readonly write: SubmitDiskJob;
  readonly sync: SubmitDiskJob;
  /** Whether to keep the file out of the operating system's page cache. */
  readonly uncached: boolean;
  /** Buffers of `incomingFileChunkBytes` that can be used again. */
  readonly spareBuffers: Buffer[];
  /** Called with the number of bytes that have become durable, or once with an error. */
  readonly onSynced: (error: DiskError | undefined, bytes: number) => void;
}

export class IncomingStoreFile {
  readonly #options: IncomingStoreFileOptions;
  #chunk: Buffer | undefined;
  #chunkUsed = 0;
  #unsyncedBytes = 0;
  #isFinishing = false;
  #failed = false;
  bytes = 0;

  constructor(options: IncomingStoreFileOptions) {
    this.#options = options;
  }

  write(chunk: Uint8Array): void {
    for (let at = 0; at < chunk.length;) {
      const buffer = (this.#chunk ??=
        this.#options.spareBuffers.pop() ?? Buffer.allocUnsafeSlow(incomingFileChunkBytes));
      const part = chunk.subarray(at, at + incomingFileChunkBytes - this.#chunkUsed);
      buffer.set(part, this.#chunkUsed);
      this.#chunkUsed += part.length;
      this.bytes += part.length;
      at += part.length;
      if (this.#chunkUsed === incomingFileChunkBytes)
        this.#flush(() => {
          if (this.#unsyncedBytes >= syncEveryBytes) this.#sync();
        });
    }
  }

  /** Writes and syncs the rest, and renames the file to `path`. `done` is not called after an error. */
  finish(path: string, done: () => void): void {
    const { file } = this.#options;
    this.#isFinishing = true;
    const rename = (): void =>
      this.#run(this.#options.sync, [{ kind: 'rename', from: file.path, to: path }], () => {
        file.close();
        done();
      });
    this.#flush(() => this.#sync(rename));
  }

  /** Deletes the file. */
  drop(): void {
    const { file, write } = this.#options;
    this.#failed = true;
    const close = (): void => file.close();
    // Close the file after the queued writes, but before the unlink, which then frees its blocks off the event loop.
    if (write([], close)) write([{ kind: 'unlink', path: file.path }], () => undefined);
    else close();
  }

  /** Writes the current chunk. */
  #flush(then: () => void): void {
    const { file, write, spareBuffers, uncached } = this.#options;
    const buffer = this.#chunk;
    const bytes = this.#chunkUsed;
    this.#chunk = undefined;
    this.#chunkUsed = 0;
    const ops: DiskOp[] =
      buffer === undefined
        ? []
        : [{ kind: 'write', file, bytes: buffer.subarray(0, bytes), position: this.bytes - bytes, uncached }];
    this.#run(write, ops, () => {
      if (buffer !== undefined) spareBuffers.push(buffer);
      this.#unsyncedBytes += bytes;
      then();
    });
  }

  #sync(then?: () => void): void {
    const bytes = this.#unsyncedBytes;
    this.#unsyncedBytes = 0;
    this.#run(this.#options.sync, [{ kind: 'sync', file: this.#options.file }], () => {
      this.#options.onSynced(undefined, bytes);
      then?.();
    });
  }

  /**
   * Calls `then` unless this operation or an earlier one failed: after a failed sync, the next one
   * may succeed although data is lost.
   */
  #run(submit: SubmitDiskJob, ops: readonly DiskOp[], then: () => void): void {
    const isTaken = submit(ops, (error) => {
      if (this.#failed) return;
      if (error === undefined) return then();
      this.#failed = true;
      if (this.#isFinishing) this.drop();
      this.#options.onSynced(error, 0);
    });
    if (!isTaken) this.#options.file.close();
  }
}
