/**
 * Reads finished segments for a new index in another thread, while the first one reads others. The
 * rows go to sorted files. All other records, and what is damaged, are left to the first thread.
 */
import { headerRecordBytes, isRow, type SegmentHeader } from './format.ts';
import { LogFile, walkRecords } from './log-file.ts';
import { isReplacing } from './log-state.ts';
import { RowCopier } from './row-copier.ts';
import { RowReader } from './row-reader.ts';
import { RowSort, type RowSortPlace, type SortedFile } from './row-sort.ts';

/** Largest size of the records of one segment that are passed on. The first thread reads what follows. */
const othersMax = 4 * 1024 * 1024;
/** Size of the entries in the memory of each thread; see `RowSort`. */
export const sharedBatchBytes = 32 * 1024 * 1024;

export interface SegmentJob {
  readonly path: string;
  readonly header: SegmentHeader;
  /** End of the records. */
  readonly end: number;
  /** See `uncachedBytesMin`. */
  readonly uncached: boolean;
}

/** What a segment contains up to an offset. */
export interface SegmentRows {
  /** The first thread reads on from here; the end of the segment if all is read. */
  readonly readTo: number;
  readonly rows: number;
  /** The last row; 0 without rows. */
  readonly lastMain: number;
  readonly lastSub: number;
  /** Main revision of the first row that replaces or deletes another one; 0 if there is none. */
  readonly firstReplacing: number;
  /** Copies of the records that are no rows, one behind the other. */
  readonly others: Uint8Array;
  /** Their offsets in the segment. */
  readonly offsets: readonly number[];
}

/** Such a thread, as the first one sees it. Answers come in the order of the jobs. */
export interface SegmentHelper {
  /** `undefined` asks for the sorted files. */
  post(job: SegmentJob | undefined): void;
  /** Waits for the next answer. @returns undefined if the thread has ended: all its rows are lost */
  take(): SegmentRows | readonly SortedFile[] | undefined;
  close(): void;
}

export class SegmentReading {
  readonly #place: RowSortPlace;
  #sort: RowSort | undefined;
  readonly #copier = RowCopier.make();

  constructor(place: RowSortPlace) {
    this.#place = place;
  }

  /** Answers one job. @throws DiskError */
  answer(job: SegmentJob | undefined): SegmentRows | readonly SortedFile[] {
    if (job === undefined) return this.#sort === undefined ? [] : this.#sort.toFiles();
    // No other thread reads this segment, so the names of the temporary files are unique.
    this.#sort ??= new RowSort({ batchBytes: sharedBatchBytes, ...this.#place, prefix: `index-sort-from-${job.header.first}` });
    return this.#read(job, this.#sort);
  }

  #read({ path, header, end, uncached }: SegmentJob, sort: RowSort): SegmentRows {
    const file = new LogFile(path, this.#place.disk.open(path, { write: false }), header);
    const row = new RowReader();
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
      if (!isRow(type)) {
        othersBytes += size;
        if (othersBytes > othersMax) stopAt(offset);
        else {
          others.push(Buffer.from(b.subarray(at, at + size)));
          offsets.push(offset);
        }
        return;
      }
      const { main, sub, tombstone, version } = row.readRow(b, at, header.first, offset);
      sort.addRow(row);
      if (firstReplacing === 0 && isReplacing(tombstone, version)) firstReplacing = main;
      rows++;
      lastMain = main;
      lastSub = sub;
    };
    const walk = (): void => walkRecords(file, headerRecordBytes, end, true, take, (_b, _at, offset) => stopAt(offset), this.#copier);
    try {
      if (uncached) file.uncached(walk);
      else walk();
    } finally {
      file.file.close();
    }
    return { readTo, rows, lastMain, lastSub, firstReplacing, others: Buffer.concat(others), offsets };
  }
}
