/** Writes to a standard stream in the background, so that a slow reader does not stop the event loop. */
import { write, writeSync } from 'node:fs';
import type { RecordStream } from '../../host/platform/record-stream.ts';
import { abortBlockedCalls } from '../../host/platform/shared-streams.ts';
import { Queue } from '../../base/queue.ts';

/** Pause before a full non-blocking pipe is tried again, ms. */
const retryMs = 10;
/**
 * Items are joined up to this size, since each write costs a round trip to a thread. Linux does not mix a write of up to
 * 4,096 bytes (PIPE_BUF) with those of other processes, so `records` keeps items whole in a shared pipe. A larger item
 * gets one write of its own, which stays whole while the pipe has room.
 */
export const joinedBytesMax = { bulk: 64 * 1024, records: 4096 } as const;
/** After this many bytes, one write goes through a thread, so that a long backlog does not hold the event loop. */
const directBytesMax = 1024 * 1024;
/** Memory that a waiting item takes in addition to its bytes. It dominates in a backlog of small watch events. */
const itemBytes = 200;
export type WriteMode = keyof typeof joinedBytesMax;

/** The caller limits the queue, by `bytes`. */
export class WriteQueue {
  /** The number of bytes that are not written yet. */
  bytes = 0;
  readonly #fd: number;
  readonly #onError: (error: Error) => void;
  readonly #abort = (): void => abortBlockedCalls(this.#fd);
  readonly #joinedBytesMax: number;
  readonly #nonBlockingFd: number | undefined;
  #items = new Queue<Uint8Array>();
  #wake: (() => void)[] = [];

  /** @param onError  called when a write has failed, after which the queue is empty */
  constructor(fd: number, mode: WriteMode, onError: (error: Error) => void, stream: RecordStream = {}) {
    this.#fd = fd;
    this.#joinedBytesMax = stream.atomicBytes ?? joinedBytesMax[mode];
    this.#nonBlockingFd = stream.nonBlockingFd;
    this.#onError = onError;
  }

  /** The caller must not change the bytes afterwards. */
  push(bytes: Uint8Array): void {
    if (bytes.length === 0) return;
    this.#items.push(bytes);
    this.bytes += bytes.length;
    if (this.bytes > bytes.length) return;
    if (this.#nonBlockingFd === undefined) this.#writeItems();
    // The caller's further items can then be joined with this one.
    else queueMicrotask(() => this.#writeItems());
  }

  /** Resolves when what is left takes at most `bytes` of memory, or after the time limit. */
  async waitUntilAtMost(bytes: number, timeoutMs = Infinity): Promise<void> {
    let isLate = false;
    const timer = timeoutMs === Infinity ? undefined : setTimeout(() => ((isLate = true), this.#notify()), timeoutMs);
    const isOver = (): boolean => isLate || this.bytes + this.#items.length * itemBytes <= bytes;
    while (!isOver()) await new Promise<void>((resolve) => this.#wake.push(resolve));
    clearTimeout(timer);
  }

  #take(): Uint8Array {
    const items: Uint8Array[] = [];
    let size = 0;
    for (let next = this.#items.head; next !== undefined; next = this.#items.head) {
      size += next.length;
      if (items.length > 0 && size > this.#joinedBytesMax) break;
      items.push(next);
      this.#items.shift();
    }
    return items.length === 1 ? (items[0] as Uint8Array) : Buffer.concat(items);
  }

  /** Writes directly while the stream has room, and otherwise lets a thread wait for the reader. */
  #writeItems(): void {
    const bytesBefore = this.bytes;
    while (this.bytes > 0) {
      const bytes = this.#take();
      const written = bytesBefore - this.bytes < directBytesMax ? this.#writeDirectly(bytes) : 0;
      this.bytes -= written;
      if (written === bytes.length) continue;
      this.#write(bytes.subarray(written));
      break;
    }
    this.#notify();
  }

  #writeDirectly(bytes: Uint8Array): number {
    try {
      return this.#nonBlockingFd === undefined ? 0 : writeSync(this.#nonBlockingFd, bytes);
    } catch {
      // Unless the pipe is only full, the thread's write gets the same error, and reports it.
      return 0;
    }
  }

  #write(bytes: Uint8Array): void {
    process.on('exit', this.#abort);
    write(this.#fd, bytes, (error, written) => {
      process.off('exit', this.#abort);
      if (error?.code === 'EAGAIN') return void setTimeout(() => this.#write(bytes), retryMs);
      if (error === null) this.bytes -= written;
      else [this.bytes, this.#items] = [0, new Queue()];
      if (error !== null) this.#onError(error);
      else if (written < bytes.length) this.#write(bytes.subarray(written));
      else this.#writeItems();
      this.#notify();
    });
  }

  #notify(): void {
    for (const wake of this.#wake.splice(0)) wake();
  }
}
