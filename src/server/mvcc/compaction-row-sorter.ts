/**
 * Reorders the rows of a compaction: they are added in revision order, and removed in key order. Neighbouring keys
 * share index pages. In a store that is larger than its cache, each page is then read and written once, not once per
 * key.
 */
import type { Revision, RevisionRow } from '../../store/backend.ts';
import { readRowKeyAsLatin1 } from './key-value.ts';

/** Maximum number of buffered rows, and of bytes in their keys: about 16 MB in total. */
const rowsMax = 128 * 1024;
const keyBytesMax = 8 * 1024 * 1024;
/** Number of rows sorted at a time, which takes less than 1 ms. */
const runRows = 1024;

export interface CompactionRow extends Revision {
  /** A latin1 string, which sorts in byte order. */
  readonly key: string;
  readonly tombstone: boolean;
}

/** A sorted run of rows. The rows before index `at` have been consumed. */
interface Run {
  readonly rows: readonly CompactionRow[];
  at: number;
}

export class CompactionRowSorter {
  /** Rows that were added but are not sorted yet. */
  #added: CompactionRow[] = [];
  /** The sorted runs, ordered by each run's next row. */
  readonly #runs: Run[] = [];
  #rows = 0;
  #keyBytes = 0;

  get isFull(): boolean {
    return this.#rows >= rowsMax || this.#keyBytes >= keyBytesMax;
  }

  add({ main, sub, tombstone, value }: RevisionRow): void {
    const key = readRowKeyAsLatin1(value);
    this.#added.push({ main, sub, tombstone, key });
    this.#rows++;
    this.#keyBytes += key.length;
    if (this.#added.length === runRows) this.#sort();
  }

  /** The row with the lowest key; the oldest one if the key has several. It is not removed until `shift`. */
  get first(): CompactionRow | undefined {
    if (this.#added.length > 0) this.#sort();
    const [run] = this.#runs;
    return run?.rows[run.at];
  }

  shift(): void {
    const run = this.#runs.shift();
    if (run === undefined) return;
    this.#rows--;
    this.#keyBytes -= headOf(run).key.length;
    run.at++;
    if (run.at < run.rows.length) this.#insert(run);
  }

  #sort(): void {
    this.#insert({ rows: this.#added.sort(compareRows), at: 0 });
    this.#added = [];
  }

  #insert(run: Run): void {
    const head = headOf(run);
    let [low, high] = [0, this.#runs.length];
    while (low < high) {
      const middle = (low + high) >> 1;
      if (compareRows(headOf(this.#runs[middle] as Run), head) < 0) low = middle + 1;
      else high = middle;
    }
    this.#runs.splice(low, 0, run);
  }
}

const headOf = ({ rows, at }: Run): CompactionRow => rows[at] as CompactionRow;

function compareRows(a: CompactionRow, b: CompactionRow): number {
  if (a.key !== b.key) return a.key < b.key ? -1 : 1;
  return a.main - b.main || a.sub - b.sub;
}
