/**
 * Bulk-loads an empty index. Rows arrive in revision order and are inserted in key order. Appending a key needs no
 * search and moves no cells, and each page is written once.
 */
import type { KeyIndex } from '../../index/key-index.ts';
import { indexCellFlag, inlineKeyBytesMax, leafCellHeaderBytes, payloadLengthOffset } from '../../index/page-format.ts';
import { versionFieldBytes, versionPayloadBytesMax, basePayloadBytes } from '../../index/version-cell.ts';
import {
  entryCellOffset,
  copyEntryBytes,
  allocateEntryBuffer,
  indexEntryBytes,
  decodeIndexEntry,
  type KeyIndexEntry,
  entryMainRevision,
  type SortedEntryRun,
  entrySubRevision,
} from '../row-batch.ts';
import type { RowRecordReader } from '../recovery/row-reader.ts';
import { IndexEntrySorter, type IndexSorterOptions, type SortedRunFile } from '../recovery/row-sort.ts';

/** Bytes of cells added per batch: a few pages. */
const stagedBytes = 64 * 1024;
const cellBytesMax = leafCellHeaderBytes + inlineKeyBytesMax + versionPayloadBytesMax;
const cellBytesMin = leafCellHeaderBytes + 12;

/** Identifies rows that are no longer needed. */
export interface DeadRowFilter {
  isDead(main: number, sub: number): boolean;
  /** Called for each dead row. */
  leftOut(segment: number, offset: number, size: number): void;
}

export class IndexBulkLoader {
  readonly #index: KeyIndex;
  readonly #rows: IndexEntrySorter;
  /** The next batch of cells for the index. */
  readonly #cells = allocateEntryBuffer(stagedBytes + cellBytesMax);
  readonly #sizes = new Uint16Array(Math.ceil(stagedBytes / cellBytesMin) + 1);
  #staged = 0;
  #bytes = 0;

  constructor(index: KeyIndex, options: IndexSorterOptions) {
    this.#index = index;
    this.#rows = new IndexEntrySorter(options);
  }

  /** Adds a row, which takes effect with `finish`. Its key is copied. */
  add(row: KeyIndexEntry): void {
    this.#rows.add(row);
  }

  /** Like `add`, for a row record of the log. */
  addRow(row: RowRecordReader): void {
    this.#rows.addRow(row);
  }

  /** Adds the rows from sorted temporary files that a worker thread has written. */
  addSorted(files: readonly SortedRunFile[]): void {
    this.#rows.addFiles(files);
  }

  /**
   * Adds all rows except the dead ones to the index.
   * @returns the number of rows added
   * @throws IndexPageError, StoreCorruptError
   */
  finish(dead?: DeadRowFilter): number {
    let count = 0;
    let isNewest = true;
    this.#rows.each((row, isSameKey) => {
      if (!isSameKey) isNewest = true;
      if (dead?.isDead(entryMainRevision(row.view, row.at), entrySubRevision(row.view, row.at)) === true) {
        const { segment, offset, size } = decodeIndexEntry(row);
        dead.leftOut(segment, offset, size);
        return;
      }
      if (row.view.getUint32(row.at, true) <= inlineKeyBytesMax) this.#stage(row, isNewest);
      else this.#loadLong(decodeIndexEntry(row), isNewest);
      isNewest = false;
      count++;
    });
    this.#flush();
    return count;
  }

  #stage(row: SortedEntryRun, isNewest: boolean): void {
    const { bytes, view, at } = row;
    if (this.#bytes >= stagedBytes) this.#flush();
    const [from, to] = [at + entryCellOffset, this.#bytes];
    const flags = bytes[from] as number;
    let size = indexEntryBytes(view, at) - entryCellOffset;
    const cells = this.#cells.bytes;
    copyEntryBytes(row, from, this.#cells, to, size);
    if (isNewest) cells[to] = flags | indexCellFlag.newest;
    else {
      // Only a key's newest version stores the version count, so drop it from older ones.
      cells[to] = flags & ~indexCellFlag.counted;
      const payloadBytes = view.getUint16(from + payloadLengthOffset, true);
      if (payloadBytes > basePayloadBytes(flags)) {
        cells.writeUInt16LE(payloadBytes - versionFieldBytes, to + payloadLengthOffset);
        size -= versionFieldBytes;
      }
    }
    this.#sizes[this.#staged++] = size;
    this.#bytes += size;
  }

  #loadLong(
    { key, main, sub, tombstone, segment, offset, size, lease, version, createRevision }: KeyIndexEntry,
    isNewest: boolean,
  ): void {
    this.#flush();
    this.#index.load(key, main, sub, tombstone, isNewest, segment, offset, size, lease, version, createRevision);
  }

  #flush(): void {
    if (this.#staged > 0) this.#index.loadCells(this.#cells.bytes, this.#sizes, this.#staged);
    this.#staged = 0;
    this.#bytes = 0;
  }

  /** Frees memory and temporary files. */
  close(): void {
    this.#rows.close();
  }
}
