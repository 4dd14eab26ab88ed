/**
 * Background disk work: rewrites, checkpoints, new segments, removals. A failure is logged and the work is retried
 * later, since no data depends on it. Only a failed commit stops the member.
 */
import type { Timer } from '../../../base/clock.ts';
import type { DiskError, DiskThread } from '../../../base/disk.ts';
import type { LogSegmentFile } from '../log-file.ts';
import type { StoreContext } from '../store-context.ts';
import { BackgroundPace } from './background-pace.ts';

/** Pause after a failure, before the next attempt. */
const pauseMs = 30 * 1000;
/** Interval between two log lines about the same failure. */
const logIntervalMs = 10 * 60 * 1000;

export class DiskHousekeeping {
  readonly #parts: StoreContext;
  readonly #pace = new BackgroundPace();
  #thread: DiskThread | undefined;
  #pause: Timer | undefined;
  /** Time of the last log line about each failure. */
  readonly #loggedAtMs = new Map<string, number>();
  /** Files that could not be removed. */
  readonly #unremoved: string[] = [];

  constructor(parts: StoreContext) {
    this.#parts = parts;
  }

  /**
   * The disk thread for background work. It is separate from the commit thread, so that commits do not wait behind it.
   */
  get thread(): DiskThread {
    return (this.#thread ??= this.#parts.disk.thread('revlog-bulk'));
  }

  /** Number of pending jobs. */
  get pending(): number {
    return this.#thread?.pending ?? 0;
  }

  get isBackingOff(): boolean {
    return this.#pause !== undefined;
  }

  /** Call this with the duration of each commit's syncs. */
  noteCommit(syncMs: number): void {
    this.#pace.noteCommit(syncMs);
  }

  /** The bytes that background work writes between two syncs. See `BackgroundPace`. */
  get pieceBytes(): number {
    const { commits, rewrites, isClosed, isRetired } = this.#parts;
    // Applying waits for the disk soon after the commits are busy. All work shares one thread, so all of it must hurry.
    return this.#pace.choosePieceBytes(commits.isBusy || rewrites.isUrgent || isClosed || isRetired);
  }

  rest(event: string, what: string, error: DiskError): void {
    const { clock, options, failure, isDisposed, fail } = this.#parts;
    if (failure !== undefined || isDisposed) return;
    if (error.op === 'thread') return fail(error);
    const now = clock.mono();
    if (now - (this.#loggedAtMs.get(what) ?? -Infinity) >= logIntervalMs) {
      this.#loggedAtMs.set(what, now);
      options.log.warn(what, {
        event,
        path: error.path,
        op: error.op,
        code: error.code,
        'retry-every': `${pauseMs / 1000}s`,
      });
    }
    this.#pause ??= clock.after(pauseMs, () => {
      this.#pause = undefined;
      for (const path of this.#unremoved.splice(0)) this.remove(path);
      this.#parts.rewrites.maybeBegin();
    });
  }

  /**
   * Removes a file in the background. Does nothing if the store is closed, since the path may belong to a newer store
   * by now. Files left behind are removed at the next start.
   */
  remove(path: string): void {
    if (this.#parts.isDisposed) return;
    this.thread.submit(
      [
        { kind: 'unlink', path },
        { kind: 'syncDir', path: this.#parts.dir },
      ],
      (error) => {
        if (error === undefined || error.code === 'ENOENT') return;
        this.#unremoved.push(path);
        this.rest('segmentNotRemoved', 'a replaced log segment has not been removed yet', error);
      },
    );
  }

  /** Removes a replaced segment that no reader uses any more. */
  removeFile({ file, path }: LogSegmentFile): void {
    // Close the file first, so that its blocks are freed by the unlink on the disk thread rather than by a close on the
    // event loop. Freeing them takes milliseconds.
    file.close();
    this.remove(path);
  }

  cancel(): void {
    this.#pause?.cancel();
  }

  close(): void {
    this.#thread?.close();
  }
}
