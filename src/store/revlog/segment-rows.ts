/**
 * Reads finished segments in a worker thread during an index rebuild, while the calling thread reads others. The rows
 * go to sorted files. All other records, and anything corrupt, are left to the calling thread.
 */
import { headerRecordBytes, isRowRecordType, type SegmentHeader } from './format.ts';
import { LogSegmentFile, walkSegmentRecords } from './log-file.ts';
import { replacesOlderVersion } from './log-state.ts';
import { WasmRowCopier } from './row-copier.ts';
import { RowRecordReader } from './recovery/row-reader.ts';
import { IndexEntrySorter, type IndexSorterOptions, type SortedRunFile } from './recovery/row-sort.ts';

/** Maximum bytes of non-row records returned per segment. The calling thread reads the rest of the segment itself. */
const otherRecordsBytesMax = 4 * 1024 * 1024;
/** Memory for index entries per thread, in bytes; see `IndexEntrySorter`. */
export const workerSortBatchBytes = 32 * 1024 * 1024;

export interface SegmentScanJob {
  readonly path: string;
  readonly header: SegmentHeader;
  /** The file offset at which the segment's records end. */
  readonly end: number;
  /** Whether to bypass the OS page cache (see `uncachedBytesMin`). */
  readonly uncached: boolean;
}

/** What a worker found in a segment, up to the offset `readTo`. */
export interface SegmentScanResult {
  /**
   * The offset at which the worker stopped and the calling thread continues; the segment's end if it read everything.
   */
  readonly readTo: number;
  readonly rows: number;
  /** The revision of the last row; 0 if there are no rows. */
  readonly lastMain: number;
  readonly lastSub: number;
  /** Main revision of the first row that replaces or deletes another one; 0 if there is none. */
  readonly firstReplacing: number;
  /** Copies of the records that are not rows, concatenated. */
  readonly others: Uint8Array;
  /** The offset in the segment of each record in `others`. */
  readonly offsets: readonly number[];
}

/** The calling thread's handle to a worker. Results arrive in the order of the jobs. */
export interface SegmentScanWorker {
  /** Sends a job to the worker. `undefined` asks it to return its sorted temporary files. */
  post(job: SegmentScanJob | undefined): void;
  /**
   * Waits for the worker's next result.
   * @returns undefined if the worker has exited. The caller must then reread all rows that the worker had read
   */
  take(): SegmentScanResult | readonly SortedRunFile[] | undefined;
  close(): void;
}

export class SegmentScanner {
  readonly #options: IndexSorterOptions;
  #sort: IndexEntrySorter | undefined;
  readonly #copier = WasmRowCopier.make();

  constructor(options: IndexSorterOptions) {
    this.#options = options;
  }

  /**
   * Scans the job's segment. Without a job, returns the sorted temporary files with all rows scanned so far.
   * @throws DiskError
   */
  answer(job: SegmentScanJob | undefined): SegmentScanResult | readonly SortedRunFile[] {
    if (job === undefined) return this.#sort === undefined ? [] : this.#sort.toFiles();
    // Name the temporary files after this segment. No other thread reads it, so the names are unique.
    this.#sort ??= new IndexEntrySorter({
      batchBytes: workerSortBatchBytes,
      ...this.#options,
      prefix: `index-sort-from-${job.header.first}`,
    });
    return this.#read(job, this.#sort);
  }

  #read({ path, header, end, uncached }: SegmentScanJob, sort: IndexEntrySorter): SegmentScanResult {
    const file = new LogSegmentFile(path, this.#options.disk.open(path, { write: false }), header);
    const row = new RowRecordReader();
    const others: Buffer[] = [];
    const offsets: number[] = [];
    let othersBytes = 0;
    let readTo = end;
    let [rows, lastMain, lastSub, firstReplacing] = [0, 0, 0, 0];
    const stopAt = (offset: number): number => {
      readTo = Math.min(readTo, offset);
      return end;
    };
    const take = (b: Buffer, at: number, offset: number): void => {
      if (offset >= readTo) return;
      const type = b[at + 8] as number;
      const size = b.readUInt32LE(at + 4);
      if (!isRowRecordType(type)) {
        othersBytes += size;
        if (othersBytes > otherRecordsBytesMax) stopAt(offset);
        else {
          others.push(Buffer.from(b.subarray(at, at + size)));
          offsets.push(offset);
        }
        return;
      }
      const { main, sub, tombstone, version } = row.readRow(b, at, header.first, offset);
      sort.addRow(row);
      if (firstReplacing === 0 && replacesOlderVersion(tombstone, version)) firstReplacing = main;
      rows++;
      lastMain = main;
      lastSub = sub;
    };
    const walk = (): void =>
      walkSegmentRecords(file, headerRecordBytes, end, true, take, (_b, _at, offset) => stopAt(offset), this.#copier);
    try {
      if (uncached) file.uncached(walk);
      else walk();
    } finally {
      file.file.close();
    }
    return { readTo, rows, lastMain, lastSub, firstReplacing, others: Buffer.concat(others), offsets };
  }
}
