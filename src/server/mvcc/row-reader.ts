/** Reads rows from a cursor into a response, in steps. */
import type { Backend, VersionCursor } from '../../store/backend.ts';
import type { RangeRowCollector } from '../../store/range-row-collector.ts';
import { acquireVersionList, releaseVersionList } from '../../store/version-list.ts';

/** Number of bytes read between clock checks: well below 1 ms. */
const stepBytes = 64 * 1024;

export class CursorRowReader {
  readonly #backend: Backend;
  readonly #cursor: VersionCursor;
  readonly #list = acquireVersionList();
  #at = 0;

  constructor(backend: Backend, cursor: VersionCursor) {
    this.#backend = backend;
    this.#cursor = cursor;
  }

  /** Whether all rows taken from the cursor have been read. */
  get isBatchDrained(): boolean {
    return this.#at === this.#list.count;
  }

  /** The key of the last row taken from the cursor. It is not a copy, and is valid only until the cursor advances. */
  get key(): Uint8Array {
    return this.#cursor.key;
  }

  /** Reads up to `rowsMax` rows, possibly none. @returns false at the end of the cursor */
  read(into: RangeRowCollector, rowsMax: number): boolean {
    if (this.isBatchDrained && !this.#fill(rowsMax)) return false;
    this.#at = this.#backend.gather(this.#list, this.#at, into, stepBytes);
    return true;
  }

  /** Skips some rows, and adds their sizes to `into`. @returns false at the end of the cursor */
  measure(into: RowSizeTotals, rowsMax: number): boolean {
    if (!this.#fill(rowsMax)) return false;
    const { count } = this.#list;
    if (count === 0) return true;
    this.#at = count;
    into.rows += count;
    into.bytes += this.#backend.measure(this.#list, 0);
    into.lastBytes = this.#backend.measure(this.#list, count - 1);
    return true;
  }

  /** Call this when no more rows are needed. */
  close(): void {
    releaseVersionList(this.#list);
  }

  #fill(rowsMax: number): boolean {
    this.#cursor.fill(this.#list, rowsMax);
    this.#at = 0;
    return this.#list.count > 0 || this.#cursor.isPaused === true;
  }
}

/** Encoded sizes of the rows in a response. */
export interface RowSizeTotals {
  rows: number;
  bytes: number;
  /** Encoded size of the last row. */
  lastBytes: number;
}
