/** Writes to a standard stream in the background, so that a slow reader does not stop the event loop. */
import { write } from 'node:fs';
import { abortBlockedCalls } from '../../host/platform/shared-streams.ts';

/** Pause before a full non-blocking pipe is tried again, ms. */
const retryMs = 10;
/** Smaller items are joined to about this size, since each write costs a round trip to a thread. */
const joinedBytes = 64 * 1024;

/** The caller limits the queue, by `bytes`. */
export class WriteQueue {
  /** The number of bytes that are not written yet. */
  bytes = 0;
  readonly #fd: number;
  readonly #onError: (error: Error) => void;
  readonly #abort = (): void => abortBlockedCalls(this.#fd);
  #items: Uint8Array[] = [];
  #wake: (() => void)[] = [];

  /** @param onError  called when a write has failed, after which the queue is empty */
  constructor(fd: number, onError: (error: Error) => void) {
    this.#fd = fd;
    this.#onError = onError;
  }

  /** The caller must not change the bytes afterwards. */
  push(bytes: Uint8Array): void {
    if (bytes.length === 0) return;
    this.#items.push(bytes);
    this.bytes += bytes.length;
    if (this.bytes > bytes.length) return;
    process.on('exit', this.#abort);
    this.#write(this.#take());
  }

  /** Resolves when at most `bytes` are left, or after the time limit. */
  async waitUntilAtMost(bytes: number, timeoutMs = Infinity): Promise<void> {
    let isLate = false;
    const timer = timeoutMs === Infinity ? undefined : setTimeout(() => ((isLate = true), this.#notify()), timeoutMs);
    const isOver = (): boolean => isLate || this.bytes <= bytes;
    while (!isOver()) await new Promise<void>((resolve) => this.#wake.push(resolve));
    clearTimeout(timer);
  }

  #take(): Uint8Array {
    let [count, size] = [0, 0];
    while (count < this.#items.length && size < joinedBytes) size += (this.#items[count++] as Uint8Array).length;
    const items = this.#items.splice(0, count);
    return count === 1 ? (items[0] as Uint8Array) : Buffer.concat(items);
  }

  #write(bytes: Uint8Array): void {
    write(this.#fd, bytes, (error, written) => {
      if (error?.code === 'EAGAIN') return void setTimeout(() => this.#write(bytes), retryMs);
      if (error === null) this.bytes -= written;
      else [this.bytes, this.#items] = [0, []];
      if (this.bytes === 0) process.off('exit', this.#abort);
      else this.#write(written < bytes.length ? bytes.subarray(written) : this.#take());
      if (error !== null) this.#onError(error);
      this.#notify();
    });
  }

  #notify(): void {
    for (const wake of this.#wake.splice(0)) wake();
  }
}
