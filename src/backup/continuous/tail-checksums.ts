/**
 * Checksums of the newest revisions of a backup chain. A backup job that reconnects, or resumes the chain of an earlier
 * backup job, first compares these revisions. If their content differs, the cluster was restored or re-created in the
 * meantime and has reused the revisions for other changes.
 */
import { crc32c } from '../../base/crc32c.ts';
import type { ChangedRow } from './segment-records.ts';

/**
 * Number of recent revisions whose checksums are kept. It must not be too small: if a client keeps writing the same
 * value to the same key, many revisions differ only in the key's version.
 */
export const tailChecksumsMax = 64;
const plainChecksumDigits = 8;
/**
 * If the segments are encrypted, only eight bits of each checksum are stored, so that they cannot be used to test
 * guesses of a value.
 */
const encryptedChecksumDigits = 2;
/**
 * If a revision's rows are smaller than this many bytes, they are kept in memory and their checksum is computed on
 * demand, since few checksums are ever needed.
 */
const rowBytesKept = 4096;

function computeChecksum(rows: readonly ChangedRow[]): number {
  let sum = rows.length;
  for (const { tombstone, value } of rows) sum = crc32c(sum + Number(tombstone), value);
  return sum;
}

/**
 * A checksum, or the small rows from which it is computed when needed. Checksums read from storage are strings and may
 * be truncated.
 */
type LazyChecksum = number | string | readonly ChangedRow[];

function formatChecksum(sum: LazyChecksum): string {
  if (typeof sum === 'string') return sum;
  return (typeof sum === 'number' ? sum : computeChecksum(sum)).toString(16).padStart(plainChecksumDigits, '0');
}

export class ChainTailChecksums {
  /** The newest revision. For a new chain, the revision before its first change. */
  #last: number;
  /**
   * Checksums of consecutive revisions, ending with the newest. Holds up to twice as many as are used, to avoid
   * shifting the array on every addition.
   */
  #sums: LazyChecksum[];

  constructor(last: number, sums: readonly string[] = []) {
    this.#last = last;
    this.#sums = [...sums];
  }

  get last(): number {
    return this.#last;
  }

  get isEmpty(): boolean {
    return this.#sums.length === 0;
  }

  /** The oldest revision with a known checksum; if there are none, the newest revision. */
  get first(): number {
    return this.#sums.length === 0 ? this.#last : this.#last - Math.min(this.#sums.length, tailChecksumsMax) + 1;
  }

  /** Adds the next revision. */
  add(rows: readonly ChangedRow[]): void {
    this.#last++;
    let bytes = 0;
    for (const { value } of rows) bytes += value.length;
    this.#sums.push(bytes > rowBytesKept ? computeChecksum(rows) : rows);
    if (this.#sums.length >= 2 * tailChecksumsMax) this.#sums = this.#sums.slice(-tailChecksumsMax);
  }

  /**
   * Whether a revision has the same content as before. Returns true if the revision is too old to
   * compare.
   */
  matchesRevision(main: number, rows: readonly ChangedRow[]): boolean {
    const known = main < this.first ? undefined : this.#sums.at(main - this.#last - 1);
    return known === undefined || formatChecksum(rows).startsWith(formatChecksum(known));
  }

  sums(sealed: boolean): string[] {
    const texts = this.#sums.slice(-tailChecksumsMax).map(formatChecksum);
    return sealed ? texts.map((sum) => sum.slice(0, encryptedChecksumDigits)) : texts;
  }
}
