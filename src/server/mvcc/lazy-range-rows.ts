/**
 * The unread rows of a large range. They are read while the response is being sent, so that only a small part of it is
 * in memory.
 */
import { invariant } from '../../base/invariant.ts';
import type { TimeSliceBudget } from '../../base/slicing/time-slices.ts';
import { type Backend, StoreCorruptError } from '../../store/backend.ts';
import { RangeRowCollector } from '../../store/range-row-collector.ts';
import type { RevisionPin, ReadRevisionPins } from './revision-pins.ts';
import { CursorRowReader, type RowSizeTotals } from './row-reader.ts';
import type { ReportCorruptRow } from './errors.ts';

export interface LazyRangeRowsOptions {
  readonly backend: Backend;
  readonly pins: ReadRevisionPins;
  readonly key: Uint8Array;
  /** Exclusive; an empty key means no upper bound. */
  readonly end: Uint8Array;
  readonly rev: number;
  readonly measured: RowSizeTotals;
  /** Whether a raft snapshot has replaced the store since the range read began. */
  readonly isReplaced: () => boolean;
  readonly reportCorruptRow: ReportCorruptRow;
}

export class LazyRangeRows {
  readonly #options: LazyRangeRowsOptions;
  readonly #reader: CursorRowReader;
  readonly #gather = new RangeRowCollector();
  readonly #pin: RevisionPin;
  #rows: number;
  #bytes: number;
  #closed = false;

  /** Pins the revision, so that no compaction deletes these rows until `close` is called. */
  constructor(options: LazyRangeRowsOptions) {
    const { backend, pins, key, end, rev, measured } = options;
    this.#options = options;
    this.#reader = new CursorRowReader(backend, backend.cursor({ key, end }, rev, { pauses: true }));
    this.#pin = pins.pin(rev);
    this.#rows = measured.rows;
    this.#bytes = measured.bytes;
  }

  /** The total number of rows that this reader returns. */
  get rows(): number {
    return this.#rows;
  }

  get bytes(): number {
    return this.#bytes;
  }

  get finished(): boolean {
    return this.#gather.count === this.#rows;
  }

  /**
   * Whether a compaction is waiting for this reader, which should then finish soon. `onAwaited` is called once when the
   * compaction starts waiting.
   */
  get isAwaited(): boolean {
    return this.#options.pins.isAwaited(this.#pin);
  }

  get isReplaced(): boolean {
    return this.#options.isReplaced();
  }

  set onAwaited(fn: () => void) {
    this.#pin.onAwaited = fn;
  }

  /** Leaves out the last row. Call this before the first read. */
  dropLast(): void {
    this.#rows--;
    this.#bytes -= this.#options.measured.lastBytes;
  }

  /** Reads rows until the budget is over. @returns undefined if the store was replaced or a row is corrupt */
  read(budget: TimeSliceBudget): Uint8Array[] | undefined {
    if (this.isReplaced) return undefined;
    const gather = this.#gather;
    while (!this.finished) {
      let found: boolean;
      try {
        found = this.#reader.read(gather, this.#rows - gather.count);
      } catch (error) {
        if (!(error instanceof StoreCorruptError)) throw error;
        this.#options.reportCorruptRow(error);
        return undefined;
      }
      invariant(found, 'rows that were measured are there', { left: this.#rows - gather.count });
      if (budget.isOver()) break;
    }
    invariant(!this.finished || gather.bytes === this.#bytes, 'rows are as long as they were measured', {
      bytes: gather.bytes,
    });
    return gather.take();
  }

  close(): void {
    if (this.#closed) return;
    this.#closed = true;
    this.#reader.close();
    this.#options.pins.release(this.#pin);
  }
}
