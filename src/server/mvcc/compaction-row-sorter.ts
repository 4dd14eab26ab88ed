/**
 * Reorders the rows of a compaction: they are added in revision order, and removed in key order. Neighbouring keys
 * share index pages. In a store that is larger than its cache, each page is then read and written once, not once per
 * key.
 */
import type { Revision, RevisionRow } from '../../store/backend.ts';
import { readRowKeyAsLatin1 } from './key-value.ts';

/** Maximum number of buffered rows, and of their bytes. Each time they are reached costs a pass over the index. */
const rowsMax = 512 * 1024;
const bytesMax = 32 * 1024 * 1024;
/** Maximum number of rows that are sorted at a time, and of their bytes. That takes less than 1 ms. */
const runRowsMax = 1024;
const runBytesMax = 256 * 1024;
/** An encoded row: f64 main, u32 sub, u32 key bytes, u8 tombstone, and then the key. */
const rowHeaderBytes = 17;

export interface CompactionRow extends Revision {
  /** A latin1 string, which sorts in byte order. */
  readonly key: string;
  readonly tombstone: boolean;
}

/** Sorted rows. They are encoded, since the garbage collector would have to visit so many objects again and again. */
class Run {
  readonly #bytes: Buffer;
  readonly #view: DataView;
  #at = 0;
  /** The lowest row that has not been consumed. */
  readonly head = { main: 0, sub: 0, tombstone: false, key: '' };

  constructor(rows: CompactionRow[], bytes: number) {
    this.#bytes = Buffer.allocUnsafeSlow(bytes);
    this.#view = new DataView(this.#bytes.buffer, this.#bytes.byteOffset, bytes);
    let at = 0;
    for (const { main, sub, key, tombstone } of rows.sort(compareRows)) {
      this.#view.setFloat64(at, main, true);
      this.#view.setUint32(at + 8, sub, true);
      this.#view.setUint32(at + 12, key.length, true);
      this.#bytes[at + 16] = Number(tombstone);
      at += rowHeaderBytes + this.#bytes.latin1Write(key, at + rowHeaderBytes);
    }
    this.advance();
  }

  /** Consumes the head. Returns false if it was the last row. */
  advance(): boolean {
    if (this.#at === this.#bytes.length) return false;
    const { head } = this;
    const at = this.#at;
    this.#at += rowHeaderBytes + this.#view.getUint32(at + 12, true);
    head.main = this.#view.getFloat64(at, true);
    head.sub = this.#view.getUint32(at + 8, true);
    head.tombstone = this.#bytes[at + 16] === 1;
    head.key = this.#bytes.latin1Slice(at + rowHeaderBytes, this.#at);
    return true;
  }
}

export class CompactionRowSorter {
  /** Rows that were added but are not sorted yet, and their encoded size. */
  #added: CompactionRow[] = [];
  #addedBytes = 0;
  /** The runs, as a binary heap with the lowest head first. */
  readonly #runs: Run[] = [];
  #rows = 0;
  #bytes = 0;

  get isFull(): boolean {
    return this.#rows >= rowsMax || this.#bytes >= bytesMax;
  }

  add({ main, sub, tombstone, value }: RevisionRow): void {
    const key = readRowKeyAsLatin1(value);
    this.#added.push({ main, sub, tombstone, key });
    this.#addedBytes += rowHeaderBytes + key.length;
    this.#rows++;
    this.#bytes += rowHeaderBytes + key.length;
    if (this.#added.length === runRowsMax || this.#addedBytes >= runBytesMax) this.#sort();
  }

  /** The row with the lowest key; the oldest one if the key has several. It is valid until `shift`. */
  get first(): CompactionRow | undefined {
    if (this.#added.length > 0) this.#sort();
    return this.#runs[0]?.head;
  }

  shift(): void {
    const run = this.#runs[0];
    if (run === undefined) return;
    this.#rows--;
    this.#bytes -= rowHeaderBytes + run.head.key.length;
    const next = run.advance() ? run : (this.#runs.pop() as Run);
    if (this.#runs.length > 0) this.#replaceFirst(next);
  }

  #sort(): void {
    this.#siftUp(new Run(this.#added, this.#addedBytes), this.#runs.length);
    this.#added = [];
    this.#addedBytes = 0;
  }

  /** Replaces the first run of the heap. Its new head usually belongs near the bottom, so the search begins there. */
  #replaceFirst(run: Run): void {
    const runs = this.#runs;
    let at = 0;
    for (let child = 1; child < runs.length; at = child, child = 2 * at + 1) {
      if (child + 1 < runs.length && isLower(runs[child + 1] as Run, runs[child] as Run)) child++;
      runs[at] = runs[child] as Run;
    }
    this.#siftUp(run, at);
  }

  /** Puts a run into the free position `from` of the heap, or above it. */
  #siftUp(run: Run, from: number): void {
    const runs = this.#runs;
    let at = from;
    for (; at > 0 && isLower(run, runs[(at - 1) >> 1] as Run); at = (at - 1) >> 1)
      runs[at] = runs[(at - 1) >> 1] as Run;
    runs[at] = run;
  }
}

const isLower = (a: Run, b: Run): boolean => compareRows(a.head, b.head) < 0;

function compareRows(a: CompactionRow, b: CompactionRow): number {
  if (a.key < b.key) return -1;
  if (a.key !== b.key) return 1;
  return a.main - b.main || a.sub - b.sub;
}
