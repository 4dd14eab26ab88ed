/**
 * Allocates a sparse segment ahead of small writes. Otherwise every few syncs would have to allocate
 * a block, which takes them twice as long, or longer if the file system has a journal.
 */
import type { DiskFile } from '../../base/disk.ts';

/** Zeros that one write takes along: they take about a millisecond, and last for hundreds of entries. */
const zerosBytes = 256 * 1024;
/** Short-lived logs get none. */
const firstBytes = 32 * 1024;
/** A longer write allocates blocks of its own anyway, and zeros would double what is written. */
const smallBytesMax = 4096;
/** On a fuller disk, zeros could take the room that the records of a compaction need. */
const freeBytesMin = 64 * 1024 * 1024;

export interface WalZeroFillerOptions {
  readonly file: DiskFile;
  /** Where the records end. Only zeros follow, up to `segmentBytes`. */
  readonly position: number;
  readonly segmentBytes: number;
  readonly freeBytes: () => number;
}

export class WalZeroFiller {
  readonly #options: WalZeroFillerOptions;
  /** A write that ends before this position gets no zeros. */
  #upTo: number;

  constructor(options: WalZeroFillerOptions) {
    this.#options = options;
    this.#upTo = options.file.hasHoles?.() === true ? options.position + firstBytes : Infinity;
  }

  /** What to write for these records: themselves, and from time to time zeros behind them. */
  pad(file: DiskFile, records: Uint8Array, position: number): Uint8Array {
    const end = position + records.length;
    if (end <= this.#upTo || records.length > smallBytesMax || file !== this.#options.file) return records;
    this.#upTo = Math.min(end + zerosBytes, this.#options.segmentBytes);
    if (this.#upTo <= end || this.#options.freeBytes() < freeBytesMin) return records;
    const bytes = new Uint8Array(this.#upTo - position);
    bytes.set(records);
    return bytes;
  }
}
