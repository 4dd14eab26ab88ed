/**
 * Allocates the blocks of a sparse segment ahead of small writes. Otherwise every few syncs would have to allocate a
 * block, which makes them take twice as long, or longer on a journaling file system.
 */
import type { DiskFile } from '../../base/disk.ts';

/** Bytes of zeros appended to one write. They take about 1 ms to write, and allocate space for hundreds of entries. */
const zerosBytes = 256 * 1024;
/** Zero-filling starts only after this many bytes, so that short-lived logs skip it. */
const firstBytes = 32 * 1024;
/**
 * Only writes up to this size are followed by zeros. A larger write allocates its own blocks anyway, and zeros would
 * double the amount written.
 */
const smallBytesMax = 4096;
/**
 * No zeros are written if less disk space than this is free, since they could use up the space that a compaction's
 * records need.
 */
const freeBytesMin = 64 * 1024 * 1024;

export interface WalZeroFillerOptions {
  readonly file: DiskFile;
  /** Where the records end. Only zeros follow, up to `segmentBytes`. */
  readonly position: number;
  readonly isSparse: boolean;
  readonly segmentBytes: number;
  readonly freeBytes: () => number;
}

export class WalZeroFiller {
  readonly #options: WalZeroFillerOptions;
  /** Writes that end before this position are not followed by zeros. */
  #upTo: number;

  constructor(options: WalZeroFillerOptions) {
    this.#options = options;
    this.#upTo = options.isSparse ? options.position + firstBytes : Infinity;
  }

  /** Returns the bytes to write for these records: the records, occasionally followed by zeros. */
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
