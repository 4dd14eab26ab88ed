/**
 * A compact list of the rows that were read from a segment, to compare them with the index. A checksum shows that a
 * record is whole; only the index can show that it belongs to this store, and that no row is absent.
 */
import { crc32c } from '../../../base/crc32c.ts';
import { invariant } from '../../../base/invariant.ts';
import type { Revision } from '../../backend.ts';
import { firstKeyIndexPosition, type IndexVersionWithKey, type KeyIndex } from '../../index/key-index.ts';
import { KeyValueReader, rowMainRevision, rowSubRevision, rowValueEnd, rowValueStart } from '../format.ts';
import type { LogSegmentFile } from '../log-file.ts';

/** The index entries of one step, which takes less than 1 ms. */
const versionsPerStep = 500;
/** The list grows by this many rows, so that it is never copied. */
const rowsPerChunk = 4096;
const field = { main: 0, sub: 1, offset: 2, digest: 3 } as const;
const fieldCount = 4;
/** Replaces the digest of a row that is accounted for. */
const confirmed = -1;

const keyValue = new KeyValueReader();

/** A checksum of the size and key of the intact row at `b[at]`. */
export function digestRow(b: Buffer, at: number): number {
  keyValue.read(b, rowValueStart(b, at), rowValueEnd(b, at));
  return crc32c(b.readUInt32LE(at + 4), b, keyValue.keyAt, keyValue.keyEnd) >>> 0;
}

/** What `digestRow` returns for a row with this size and key. */
export function digestVersion(size: number, key: Uint8Array): number {
  return crc32c(size, key) >>> 0;
}

export class RowInventory {
  readonly #chunks: Float64Array[] = [];
  #count = 0;

  get count(): number {
    return this.#count;
  }

  /** Whether a revision is later than all rows so far. */
  isNext(main: number, sub: number): boolean {
    return this.#count === 0 || this.#compare(this.#count - 1, main, sub) < 0;
  }

  /** Adds the intact row at `b[at]`, which is at `offset` in its file. */
  add(b: Buffer, at: number, offset: number): void {
    const [main, sub] = [rowMainRevision(b, at), rowSubRevision(b, at)];
    if (!this.isNext(main, sub)) invariant(false, 'the rows of a segment ascend', { main, sub });
    const i = this.#count++;
    if (i === this.#chunks.length * rowsPerChunk) this.#chunks.push(new Float64Array(rowsPerChunk * fieldCount));
    this.#set(i, field.main, main);
    this.#set(i, field.sub, sub);
    this.#set(i, field.offset, offset);
    this.#set(i, field.digest, digestRow(b, at));
  }

  /** Keeps only the first `count` rows. */
  truncate(count: number): void {
    invariant(count <= this.#count, 'a list is not truncated beyond its end', { count });
    this.#count = count;
  }

  /** The number of rows before a revision, which is also the index of its row. */
  rank({ main, sub }: Revision): number {
    let [lo, hi] = [0, this.#count];
    while (lo < hi) {
      const mid = (lo + hi) >>> 1;
      if (this.#compare(mid, main, sub) < 0) lo = mid + 1;
      else hi = mid;
    }
    return lo;
  }

  /** The index of the row with a revision; −1 if there is none. */
  indexOf(revision: Revision): number {
    const i = this.rank(revision);
    return i < this.#count && this.#compare(i, revision.main, revision.sub) === 0 ? i : -1;
  }

  /** Whether row `i` has the size and key that the index gives it. */
  matches(i: number, { key, version }: IndexVersionWithKey): boolean {
    return this.#get(i, field.digest) === digestVersion(version.size, key);
  }

  confirm(i: number): void {
    this.#set(i, field.digest, confirmed);
  }

  isConfirmed(i: number): boolean {
    return this.#get(i, field.digest) === confirmed;
  }

  revision(i: number): Revision {
    return { main: this.#get(i, field.main), sub: this.#get(i, field.sub) };
  }

  offset(i: number): number {
    return this.#get(i, field.offset);
  }

  #compare(i: number, main: number, sub: number): number {
    return this.#get(i, field.main) - main || this.#get(i, field.sub) - sub;
  }

  #get(i: number, which: number): number {
    return this.#chunks[Math.floor(i / rowsPerChunk)]?.[(i % rowsPerChunk) * fieldCount + which] as number;
  }

  #set(i: number, which: number, value: number): void {
    (this.#chunks[Math.floor(i / rowsPerChunk)] as Float64Array)[(i % rowsPerChunk) * fieldCount + which] = value;
  }
}

/**
 * Passes on the live rows of adjacent files, as the index has them. It is sorted by key, so that takes one pass over all
 * of it. Yields after each step. A row that a compaction removes meanwhile may be left out.
 */
export function* visitIndexedRows(
  index: Pick<KeyIndex, 'versionsOf'>,
  files: readonly LogSegmentFile[],
  visit: (row: IndexVersionWithKey) => void,
): Generator<void, void> {
  const [first, last] = [files[0]?.first ?? 0, files.at(-1)?.last ?? 0];
  // Without its trailer, a file's revisions are only estimated.
  const mains = files.some((f) => f.isRecounted)
    ? { from: 0, to: Infinity }
    : { from: files.find((f) => f.rows > 0)?.firstMain ?? 0, to: files.findLast((f) => f.rows > 0)?.lastMain ?? -1 };
  let position: typeof firstKeyIndexPosition | undefined = firstKeyIndexPosition;
  while (position !== undefined) {
    const found: IndexVersionWithKey[] = [];
    position = index.versionsOf(mains, position, versionsPerStep, found);
    for (const row of found) if (row.version.segment >= first && row.version.segment <= last) visit(row);
    yield;
  }
}
