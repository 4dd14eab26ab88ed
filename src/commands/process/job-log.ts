/** The standard error of a command whose job matters more than its log: it never blocks, and drops what does not fit. */
import { fstatSync } from 'node:fs';
import { reopenNonBlocking } from '../../host/platform/shared-streams.ts';
import { needsConsoleApi, writeStandardStream } from '../../host/platform/terminal.ts';
import { WriteQueue } from './write-queue.ts';

/** Messages are dropped while this many bytes wait for the reader. */
const backlogBytesMax = 1024 * 1024;
/** How long a command that has finished waits for the reader of its log, ms. */
const flushMs = 500;

export class JobLog {
  /** A descriptor on which a write never waits for a reader, if there is one. */
  readonly #directFd = fstatSync(2).isFile() || needsConsoleApi(2) ? 2 : reopenNonBlocking(2);
  readonly #queue = new WriteQueue(this.#directFd ?? 2, 'records', () => {});

  write(bytes: Uint8Array): void {
    let written = 0;
    try {
      // A direct write keeps the order with the output of a child process.
      if (this.#directFd !== undefined && this.#queue.bytes === 0)
        written = writeStandardStream(this.#directFd, bytes, 0);
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'EAGAIN') return;
    }
    if (this.#queue.bytes < backlogBytesMax) this.#queue.push(bytes.subarray(written));
  }

  /** Returns whether everything is written. */
  async flush(timeoutMs = flushMs): Promise<boolean> {
    await this.#queue.waitUntilAtMost(0, timeoutMs);
    return this.#queue.bytes === 0;
  }
}
