/**
 * Syncs a large file piece by piece while it is being written. Otherwise the kernel collects up to gigabytes of dirty
 * pages, and a member on the same disk waits a second for its WAL while they are flushed.
 *
 * A thread syncs one piece while the caller produces the next. The caller then waits for that sync, so at most two
 * pieces are dirty. Where even the fastest sync is slow, the pieces grow, so that the syncs do not limit the rate.
 */
import { getSystemErrorName } from 'node:util';
import type { Worker } from 'node:worker_threads';
import { isOnLocalDisk } from '../platform/local-disk.ts';
import { startWorkerThread } from '../start-worker.ts';
import { canStartOptionalThread } from './optional-thread.ts';
import { runQueuedSync, syncSlotBytes, SyncSlotField, SyncSlotState } from './sync-slot.ts';

/** The fewest bytes written between two syncs: 10 to 20 ms of work for a cloud disk. */
export const syncPieceBytes = 2 * 1024 * 1024;
/** The size of a piece per ms of the fastest sync. That allows 200 MB/s, which is more than the commands produce. */
const pieceBytesPerMs = 200_000;
const pieceBytesMax = 256 * 1024 * 1024;
/** Pieces grow only after this many syncs, since a single one may have waited for another program's writes. */
const smallSyncsMin = 3;

export class IncrementalSync {
  // All files share one thread, which exists from the first sync until the last file is closed.
  static #thread: SyncThread | undefined;
  static #openFiles = 0;

  readonly #fd: number;
  #unsyncedBytes = 0;
  #failure: Error | undefined;

  /** Returns undefined unless `fd` is a file on a local disk. Elsewhere, a sync may fail, or upload the whole file. */
  static begin(fd: number): IncrementalSync | undefined {
    return isOnLocalDisk(fd) ? new IncrementalSync(fd) : undefined;
  }

  private constructor(fd: number) {
    this.#fd = fd;
    IncrementalSync.#openFiles++;
  }

  /** Call this after each write. @throws the system's error if an earlier sync has failed */
  noteWritten(bytes: number): void {
    this.#unsyncedBytes += bytes;
    if (!this.#isPieceFull()) return;
    this.wait();
    // That sync may have shown that the disk is slow.
    if (!this.#isPieceFull()) return;
    this.#unsyncedBytes = 0;
    (IncrementalSync.#thread ??= new SyncThread()).start(this.#fd, (error) => (this.#failure = error));
  }

  #isPieceFull(): boolean {
    const bytes = (IncrementalSync.#thread?.latencyMs ?? 0) * pieceBytesPerMs;
    return this.#unsyncedBytes >= Math.min(Math.max(bytes, syncPieceBytes), pieceBytesMax);
  }

  /**
   * Waits for the running sync. Call this before the file's final sync, which would succeed after a failed one: the
   * kernel reports lost data only once.
   * @throws the system's error if any sync has failed
   */
  wait(): void {
    IncrementalSync.#thread?.wait();
    if (this.#failure !== undefined) throw this.#failure;
  }

  /** Call this once, before the descriptor is closed. */
  close(): void {
    IncrementalSync.#thread?.wait();
    if (--IncrementalSync.#openFiles > 0) return;
    IncrementalSync.#thread?.close();
    IncrementalSync.#thread = undefined;
  }
}

class SyncThread {
  readonly #slot = new Int32Array(new SharedArrayBuffer(syncSlotBytes));
  readonly #worker = tryStartWorker(this.#slot);
  /** Set from the start of a sync until its result has been read. */
  #onFailure: ((error: Error) => void) | undefined;
  #syncs = 0;
  #fastestMs = Infinity;

  /** The time that every sync takes, as far as it is known. */
  get latencyMs(): number {
    return this.#syncs < smallSyncsMin ? 0 : this.#fastestMs;
  }

  /** Starts a sync. The previous one must have been waited for. */
  start(fd: number, onFailure: (error: Error) => void): void {
    this.#onFailure = onFailure;
    Atomics.store(this.#slot, SyncSlotField.fd, fd);
    Atomics.store(this.#slot, SyncSlotField.state, SyncSlotState.queued);
    Atomics.notify(this.#slot, SyncSlotField.state);
  }

  wait(): void {
    const onFailure = this.#onFailure;
    if (onFailure === undefined) return;
    this.#onFailure = undefined;
    const slot = this.#slot;
    // The worker may still be starting, or may have failed to start.
    runQueuedSync(slot);
    while (Atomics.load(slot, SyncSlotField.state) !== SyncSlotState.idle)
      Atomics.wait(slot, SyncSlotField.state, SyncSlotState.running);
    this.#syncs++;
    this.#fastestMs = Math.min(this.#fastestMs, Atomics.load(slot, SyncSlotField.ms));
    const errno = Atomics.load(slot, SyncSlotField.errno);
    if (errno === 0) return;
    const code = getSystemErrorName(errno);
    onFailure(Object.assign(new Error(`${code}: fdatasync failed`), { code, errno, syscall: 'fdatasync' }));
  }

  close(): void {
    void this.#worker?.terminate();
  }
}

/** Without a worker, the writer does each sync itself when it would wait for it. */
function tryStartWorker(slot: Int32Array): Worker | undefined {
  if (!canStartOptionalThread()) return undefined;
  try {
    const worker = startWorkerThread('sync', { workerData: slot });
    worker.on('error', () => undefined).unref();
    return worker;
  } catch {
    return undefined;
  }
}
