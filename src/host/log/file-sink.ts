/**
 * Writes a log to a file through libuv's pool, one write at a time. Lines that a full or slow disk does not accept are
 * dropped and counted: `losses` is notified immediately, and the count is written to the file once it is writable
 * again. A partially written line is completed first, so that log lines never run together.
 */
import { closeSync, fstatSync, mkdirSync, openSync, readSync, statSync, write, writeSync } from 'node:fs';
import { dirname } from 'node:path';
import { formatDroppedLinesNotice, parseDroppedLineCount, type LogLossCause } from './log-loss.ts';
import type { RotatingLogFile } from './rotating-log-file.ts';
import type { LogSink } from './log-sink.ts';

/** Maximum number of lines per write to a rotating file. */
const linesPerWriteMax = 10_000;
/** How long `flush` waits for a pending write when the process exits, ms. */
const flushMs = 500;
const lineEnd = 0x0a;

export interface LogLossObserver {
  /** Called for the first dropped line since the last successful write. */
  began(why: string): void;
  /** Called when the file can be written again, with the number of missing lines. */
  ended(dropped: number): void;
  /** Called when the file was deleted externally and a new one is created. */
  deleted(): void;
}

export interface FileLogSinkOptions {
  /**
   * The path of a file that this sink has opened and will close; undefined for a standard stream.
   */
  readonly path?: string | undefined;
  readonly rotated?: RotatingLogFile | undefined;
  /** Maximum number of bytes that wait for the disk. */
  readonly heldBytesMax: number;
  readonly losses?: LogLossObserver | undefined;
}

export class FileLogSink implements LogSink {
  #fd: number;
  readonly #options: FileLogSinkOptions;
  #lines: string[] = [];
  #heldBytes = 0;
  /** The number of dropped lines not yet reported in the log file, and the reason why they were dropped. */
  #dropped = 0;
  #dropCause: LogLossCause = { event: 'logWriteFailed', why: '' };
  /** Number of lines dropped since the last successful write. */
  #missing = 0;
  droppedLines = 0;
  /** The unwritten remainder of the file's last line. */
  #rest: Buffer | undefined;
  #writing = false;
  /** Size of the file after the pending write. */
  #sizeAfter = 0;
  #closed = false;

  constructor(fd: number, options: FileLogSinkOptions) {
    this.#fd = fd;
    this.#options = options;
    // The file ends mid-line: the previous process was killed, or the disk was full.
    if (options.path !== undefined && endsWithinLine(options.path)) this.#rest = Buffer.of(lineEnd);
  }

  write(line: string): void {
    if (this.#closed) return;
    if (this.#heldBytes + line.length > this.#options.heldBytesMax) {
      this.#drop(1, { event: 'logFileTooSlow', why: 'writes to the log file are too slow' });
      return;
    }
    if (this.#lines.length === 0) this.#reportLoss();
    this.#hold(line);
    if (!this.#writing) this.#pump();
  }

  #hold(line: string): void {
    this.#lines.push(line);
    this.#heldBytes += line.length;
  }

  #drop(count: number, cause: LogLossCause): void {
    if (this.#missing === 0) this.#options.losses?.began(cause.why);
    this.#missing += count;
    this.droppedLines += count;
    this.#dropped += count;
    this.#dropCause = cause;
  }

  #reportLoss(): void {
    if (this.#dropped === 0) return;
    this.#hold(formatDroppedLinesNotice(this.#dropCause, this.#dropped));
    this.#dropped = 0;
  }

  #pump(): void {
    if (this.#lines.length === 0) return;
    const failure = this.#followPath();
    if (failure !== undefined) {
      this.#handleWriteFailure(Buffer.alloc(0), false, failure);
      return;
    }
    const rest = this.#rest;
    if (rest !== undefined) {
      this.#rest = undefined;
      this.#send(rest, true);
      return;
    }
    this.#reportLoss();
    this.#send(this.#options.rotated === undefined ? this.#takeAll() : this.#takeForFile(this.#options.rotated), false);
  }

  /**
   * Opens the path again if the file was deleted or renamed, as by logrotate. If that fails, a renamed file stays in
   * use; for a deleted one, whose further lines would be lost, the reason is returned.
   */
  #followPath(): string | undefined {
    const { path, losses } = this.#options;
    if (path === undefined) return undefined;
    const { nlink, ino } = fstatSync(this.#fd);
    if (inodeAt(path) === ino) return undefined;
    const isDeleted = nlink === 0;
    // A renamed file first gets the lines that were begun in it.
    if (!isDeleted && (this.#writing || this.#rest !== undefined)) return undefined;
    try {
      mkdirSync(dirname(path), { recursive: true, mode: 0o700 });
      const next = openSync(path, 'a', 0o600);
      closeSync(this.#fd);
      this.#fd = next;
    } catch (error) {
      return isDeleted ? (error as Error).message : undefined;
    }
    this.#rest = undefined;
    if (isDeleted) losses?.deleted();
    return undefined;
  }

  #takeAll(): Buffer {
    const bytes = Buffer.from(this.#lines.join(''), 'utf8');
    this.#lines = [];
    this.#heldBytes = 0;
    return bytes;
  }

  /** Takes as many lines as fit in the file, rotating a full file first. */
  #takeForFile(rotated: RotatingLogFile): Buffer {
    let availableBytes = rotated.bytesMax - fstatSync(this.#fd).size;
    if (Buffer.byteLength(this.#lines[0] ?? '') > availableBytes && availableBytes < rotated.bytesMax) {
      const next = rotated.replace();
      if (next !== undefined) {
        closeSync(this.#fd);
        this.#fd = next;
        availableBytes = rotated.bytesMax;
      }
    }
    let count = 0;
    do availableBytes -= Buffer.byteLength(this.#lines[count++] ?? '');
    while (
      count < this.#lines.length &&
      count < linesPerWriteMax &&
      Buffer.byteLength(this.#lines[count] ?? '') <= availableBytes
    );
    const taken = this.#lines.splice(0, count).join('');
    this.#heldBytes -= taken.length;
    return Buffer.from(taken, 'utf8');
  }

  /** @param isRest  the bytes begin in the middle of a line */
  #send(bytes: Buffer, isRest: boolean): void {
    this.#writing = true;
    this.#sizeAfter = fstatSync(this.#fd).size + bytes.length;
    this.#writeFrom(bytes, 0, isRest);
  }

  #writeFrom(bytes: Buffer, at: number, isRest: boolean): void {
    write(this.#fd, bytes, at, bytes.length - at, null, (error, n) => {
      if (error === null && at + n < bytes.length) {
        this.#writeFrom(bytes, at + n, isRest);
        return;
      }
      this.#writing = false;
      if (error !== null)
        this.#handleWriteFailure(bytes.subarray(at), at === 0 ? isRest : bytes[at - 1] !== lineEnd, error.message);
      else if (!isRest) this.#took();
      if (this.#closed) this.#leave();
      else this.#pump();
    });
  }

  /**
   * Handles a failed write; `bytes` is the unwritten part. The member must keep running, so these lines and all queued
   * ones are dropped.
   */
  #handleWriteFailure(bytes: Buffer, withinLine: boolean, why: string): void {
    const cut = withinLine ? bytes.indexOf(lineEnd) + 1 : 0;
    // Keep the rest of the partly written line. Copy it, so that the buffer of the whole batch can be freed.
    if (withinLine) this.#rest = Buffer.from(bytes.subarray(0, cut));
    const lost = [...bytes.subarray(cut).toString('utf8').split('\n').slice(0, -1), ...this.#lines];
    this.#lines = [];
    this.#heldBytes = 0;
    const reported = lost.map(parseDroppedLineCount).filter((count) => count > 0);
    if (lost.length > reported.length) this.#drop(lost.length - reported.length, { event: 'logWriteFailed', why });
    // Some of the lost lines were themselves reports of dropped lines. Add their counts back, so that they are reported
    // again.
    for (const count of reported) this.#dropped += count;
  }

  #took(): void {
    if (this.#missing === 0 || this.#dropped > 0) return;
    this.#options.losses?.ended(this.#missing);
    this.#missing = 0;
  }

  flush(): void {
    if (this.#closed) return;
    // A pending write is still running on another thread. Wait a limited time for it to finish.
    const end = Date.now() + flushMs;
    while (this.#writing && fstatSync(this.#fd).size < this.#sizeAfter && Date.now() < end) sleepBlocking(1);
    this.#reportLoss();
    if (this.#lines.length === 0 || this.#followPath() !== undefined) return;
    const bytes = Buffer.concat([this.#rest ?? Buffer.alloc(0), this.#takeAll()]);
    this.#rest = undefined;
    try {
      writeSync(this.#fd, bytes);
    } catch {
      // The process is exiting, so there is nowhere to report this.
    }
  }

  close(): void {
    if (this.#closed) return;
    this.flush();
    this.#closed = true;
    // A pending write still needs the file.
    if (!this.#writing) this.#leave();
  }

  #leave(): void {
    if (this.#options.path !== undefined) closeSync(this.#fd);
  }
}

function inodeAt(path: string): number | undefined {
  try {
    return statSync(path).ino;
  } catch {
    return undefined;
  }
}

function endsWithinLine(path: string): boolean {
  let fd: number | undefined;
  try {
    const stat = statSync(path);
    if (!stat.isFile() || stat.size === 0) return false;
    fd = openSync(path, 'r');
    const last = Buffer.alloc(1);
    return readSync(fd, last, 0, 1, stat.size - 1) === 1 && last[0] !== lineEnd;
  } catch {
    // The file can be written, but not read.
    return false;
  } finally {
    if (fd !== undefined) closeSync(fd);
  }
}

/** Blocks this thread; only for use at process exit. */
export function sleepBlocking(ms: number): void {
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms);
}
