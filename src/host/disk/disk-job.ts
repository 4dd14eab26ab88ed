/** Disk jobs, and the handles through which they are submitted. Shared by `SharedDiskThread` and `PooledDiskThread`. */
import { getSystemErrorName } from 'node:util';
import type { DiskError, DiskFile, DiskOp, DiskThread } from '../../base/disk.ts';
import { invariant } from '../../base/invariant.ts';

type JobDone = (error: DiskError | undefined, syncMs: number) => void;

/** An open file, with the additional members that a disk thread needs to do I/O on it. */
export interface DiskThreadFile extends DiskFile {
  readonly fd: number;
  /** A descriptor that bypasses the page cache, if the system supports that. */
  uncachedFd(): number | undefined;
  /** Keeps the descriptor open until a matching `releaseFd` call. Calls are reference-counted. */
  retainFd(): void;
  releaseFd(): void;
}

export interface DiskJob {
  readonly ops: readonly DiskOp[];
  readonly done: JobDone;
  readonly owner: DiskThreadHandle;
  /**
   * `next` is the index of the first operation that is not fully submitted; `written` is the number of its bytes
   * already submitted.
   */
  next: number;
  written: number;
  error: DiskError | undefined;
  syncMs: number;
}

/** The interface of a disk thread, as used by a `DiskThreadHandle`. */
export interface DiskJobQueue {
  readonly name: string;
  submit(job: DiskJob, brief: boolean): void;
  /** Called when a handle is closed. */
  release(): void;
}

/** A handle through which one caller submits jobs to a disk thread. Several handles may share one thread. */
export class DiskThreadHandle implements DiskThread {
  readonly #thread: DiskJobQueue;
  #closed = false;
  pending = 0;

  constructor(thread: DiskJobQueue) {
    this.#thread = thread;
  }

  submit(ops: readonly DiskOp[], done: JobDone, brief = false): void {
    invariant(!this.#closed, 'a job goes to an open thread', { thread: this.#thread.name });
    this.pending++;
    this.#thread.submit({ ops, done, owner: this, next: 0, written: 0, error: undefined, syncMs: 0 }, brief);
  }

  close(): void {
    if (this.#closed) return;
    this.#closed = true;
    this.#thread.release();
  }
}

export function errnoName(errno: number): string {
  const name = getSystemErrorName(errno);
  return /^E[A-Z0-9]+$/.test(name) ? name : 'EIO';
}

/** Returns the operation name and the file path to report when a disk operation fails. */
export function diskOpErrorContext(op: DiskOp): { op: string; path: string } {
  if ('file' in op) return { op: op.kind, path: op.file.path };
  return { op: op.kind, path: op.kind === 'rename' ? op.from : op.path };
}
