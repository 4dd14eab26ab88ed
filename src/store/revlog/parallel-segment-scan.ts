/**
 * Distributes the finished segments round-robin between the calling thread and worker threads when the whole log is
 * read. If a worker exits early, the calling thread does its share.
 */
import type { LogSegmentFile } from './log-file.ts';
import type { SortedRunFile } from './recovery/row-sort.ts';
import type { SegmentScanWorker, SegmentScanResult } from './segment-rows.ts';

/** With fewer finished segments, starting a thread takes longer than it saves. */
const segmentsMin = 4;
/** The number of segments that each worker may scan ahead of the calling thread. The results are held in memory. */
const aheadMax = 3;
/**
 * Number of threads, including the calling one. Uncached reads get no kernel read-ahead, so more threads are used: some
 * work while others wait for the disk.
 */
const threadCount = { cached: 2, uncached: 4 };

/** The part of a file that another thread has read. */
export interface ScannedSegmentRange {
  readonly file: LogSegmentFile;
  readonly to: number;
}

interface WorkerShare {
  readonly helper: SegmentScanWorker;
  readonly read: ScannedSegmentRange[];
  hasEnded: boolean;
}

export class ParallelSegmentScan {
  readonly #files: readonly LogSegmentFile[];
  readonly #uncached: boolean;
  readonly #shares: readonly WorkerShare[];
  #posted = 0;

  /**
   * @param files  the finished segments, in the order in which their results will be requested
   * @param start  starts a worker thread
   * @returns undefined if no worker is used
   */
  static begin(
    files: readonly LogSegmentFile[],
    uncached: boolean,
    start: (() => SegmentScanWorker) | undefined,
  ): ParallelSegmentScan | undefined {
    return start === undefined || files.length < segmentsMin
      ? undefined
      : new ParallelSegmentScan(files, uncached, start);
  }

  private constructor(files: readonly LogSegmentFile[], uncached: boolean, start: () => SegmentScanWorker) {
    this.#files = files;
    this.#uncached = uncached;
    const threads = uncached ? threadCount.uncached : threadCount.cached;
    this.#shares = Array.from({ length: threads - 1 }, () => ({ helper: start(), read: [], hasEnded: false }));
  }

  /**
   * Waits for a worker thread's result for the file with this index.
   * @returns undefined if the caller has to read the file itself
   */
  takeScanResult(number: number): SegmentScanResult | undefined {
    const postTo = Math.min(this.#files.length, number + aheadMax * (this.#shares.length + 1));
    for (; this.#posted < postTo; this.#posted++) {
      const { path, header, end } = this.#files[this.#posted] as LogSegmentFile;
      this.#shareOf(this.#posted)?.helper.post({ path, header, end, uncached: this.#uncached });
    }
    const share = this.#shareOf(number);
    if (share === undefined || share.hasEnded) return undefined;
    const rows = share.helper.take() as SegmentScanResult | undefined;
    if (rows === undefined) share.hasEnded = true;
    else share.read.push({ file: this.#files[number] as LogSegmentFile, to: rows.readTo });
    return rows;
  }

  /**
   * Call this after the last file.
   * @returns `sorted`: the files with the rows that the workers read; `lost`: the ranges that the caller has to read
   * again, because their worker exited
   */
  finish(): { readonly sorted: readonly SortedRunFile[]; readonly lost: readonly ScannedSegmentRange[] } {
    for (const { helper } of this.#shares) helper.post(undefined);
    const sorted: SortedRunFile[] = [];
    const lost: ScannedSegmentRange[] = [];
    for (const { helper, read, hasEnded } of this.#shares) {
      const files = hasEnded ? undefined : (helper.take() as readonly SortedRunFile[] | undefined);
      if (files === undefined) lost.push(...read);
      else sorted.push(...files);
    }
    return { sorted, lost };
  }

  close(): void {
    for (const { helper } of this.#shares) helper.close();
  }

  /** Returns the worker that is assigned the file with this index; undefined if the calling thread reads it. */
  #shareOf(number: number): WorkerShare | undefined {
    return this.#shares[(number % (this.#shares.length + 1)) - 1];
  }
}
