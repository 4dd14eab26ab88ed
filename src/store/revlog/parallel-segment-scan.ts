/**
 * Shares the finished segments with other threads when the whole log is read: they get them in turn.
 * If one ends before its work, the first thread does that too.
 */
import type { LogSegmentFile } from './log-file.ts';
import type { SortedRunFile } from './recovery/row-sort.ts';
import type { SegmentScanWorker, SegmentScanResult } from './segment-rows.ts';

/** With fewer finished segments, starting a thread takes longer than it saves. */
const segmentsMin = 4;
/** Number of its own segments by which a thread may be ahead. What it has read of them is in memory. */
const aheadMax = 3;
/**
 * Number of threads, the first one included. The system does not read ahead past its page cache, so
 * some threads wait for the disk then, while others work.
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
   * @param files  the finished ones, in the order in which they are then asked for
   * @param start  starts a thread. @returns undefined without one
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

  /** Waits for what another thread has read of a file. @returns undefined if the caller has to read it */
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
   * Call this after the last file. @returns the files with the rows that other threads have read;
   * `lost`: what the caller has to read again, because its thread has ended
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

  /** Undefined for a file of the first thread. */
  #shareOf(number: number): WorkerShare | undefined {
    return this.#shares[(number % (this.#shares.length + 1)) - 1];
  }
}
