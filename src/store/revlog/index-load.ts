/**
 * Fills an empty index. Rows come in the order of revisions, and are added in the order of keys.
 * Adding a key after the last one needs no search and moves no cells, and each page is written once.
 */
import type { KeyIndex } from '../index/key-index.ts';
import { cellFlag, inlineKeyMax, leafCellHeader, payloadBytesAt } from '../index/page-format.ts';
import { countBytes, payloadMax, shortPayload } from '../index/version-cell.ts';
import { cellInEntry, copyFrom, entriesOf, entryBytes, entryOf, type IndexEntry, mainOf, type RowRun, subOf } from './row-batch.ts';
import type { RowReader } from './row-reader.ts';
import { RowSort, type RowSortPlace, type SortedFile } from './row-sort.ts';

/** Size of the cells that are added at a time: some pages. */
const stagedBytes = 64 * 1024;
const cellBytesMax = leafCellHeader + inlineKeyMax + payloadMax;
const cellBytesMin = leafCellHeader + 12;

/** Decides about a row that is not needed any more. */
export interface DeadFilter {
  isDead(main: number, sub: number): boolean;
  /** Called for each dead row. */
  leftOut(segment: number, offset: number, size: number): void;
}

export class IndexLoad {
  readonly #index: KeyIndex;
  readonly #rows: RowSort;
  /** Cells that the index gets next. */
  readonly #cells = entriesOf(stagedBytes + cellBytesMax);
  readonly #sizes = new Uint16Array(Math.ceil(stagedBytes / cellBytesMin) + 1);
  #staged = 0;
  #bytes = 0;

  constructor(index: KeyIndex, place: RowSortPlace) {
    this.#index = index;
    this.#rows = new RowSort(place);
  }

  /** Adds a row, which takes effect with `finish`. Its key is copied. */
  add(row: IndexEntry): void {
    this.#rows.add(row);
  }

  /** The same for a row of the log. */
  addRow(row: RowReader): void {
    this.#rows.addRow(row);
  }

  /** Adds the rows in files that another thread has written. */
  addSorted(files: readonly SortedFile[]): void {
    this.#rows.addFiles(files);
  }

  /**
   * Adds all rows to the index, without the dead ones.
   * @returns their number. @throws IndexPageError, CorruptError
   */
  finish(dead?: DeadFilter): number {
    let count = 0;
    let isNewest = true;
    this.#rows.each((row, isSameKey) => {
      if (!isSameKey) isNewest = true;
      if (dead?.isDead(mainOf(row.view, row.at), subOf(row.view, row.at)) === true) {
        const { segment, offset, size } = entryOf(row);
        dead.leftOut(segment, offset, size);
        return;
      }
      if (row.view.getUint32(row.at, true) <= inlineKeyMax) this.#stage(row, isNewest);
      else this.#loadLong(entryOf(row), isNewest);
      isNewest = false;
      count++;
    });
    this.#flush();
    return count;
  }

  #stage(row: RowRun, isNewest: boolean): void {
    const { bytes, view, at } = row;
    if (this.#bytes >= stagedBytes) this.#flush();
    const [from, to] = [at + cellInEntry, this.#bytes];
    const flags = bytes[from] as number;
    let size = entryBytes(view, at) - cellInEntry;
    const cells = this.#cells.bytes;
    copyFrom(row, from, this.#cells, to, size);
    if (isNewest) cells[to] = flags | cellFlag.newest;
    else {
      // Only the newest version has its version count.
      cells[to] = flags & ~cellFlag.counted;
      const payloadBytes = view.getUint16(from + payloadBytesAt, true);
      if (payloadBytes > shortPayload(flags)) {
        cells.writeUInt16LE(payloadBytes - countBytes, to + payloadBytesAt);
        size -= countBytes;
      }
    }
    this.#sizes[this.#staged++] = size;
    this.#bytes += size;
  }

  #loadLong({ key, main, sub, tombstone, segment, offset, size, lease, version, createRevision }: IndexEntry, isNewest: boolean): void {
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
