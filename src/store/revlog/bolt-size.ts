/**
 * Computes the size that etcd's Status would report for its bbolt file with the same content. Users set quotas by this
 * size, so it must be close to etcd's. It is not this store's real size on disk.
 *
 * bbolt keeps rows in leaf pages of 4096 bytes, filled to 90 % by appending. An element takes 16 bytes in addition to
 * key and value. A page contains at least two elements, so large ones are stored in pairs, in leaves of several
 * consecutive pages. A commit writes new copies of the changed pages before it frees the old ones. Until it is
 * defragmented, the file is therefore as large as the highest number of pages in use at any commit. This model was
 * compared with etcd 3.7.1.
 */
import { bucketCount, recordHeaderBytes } from './format.ts';

const pageSize = 4096;
/** The number of bytes of elements in a filled bbolt leaf page of the `key` bucket (about 90 % of the page). */
const filledPageBytes = 3690;
/** bbolt stores elements larger than this two at a time, in a run of consecutive pages. */
const pairedElementBytesMin = 1835;
/** bbolt stores buckets smaller than this (a quarter of a page) inline in the root page. */
const inlineMax = 1000;
/** Two meta pages, the root page with the buckets, and the freelist. */
const basePages = 4;
/** A run of this many consecutive pages or more is assumed not to fit in the gaps left by freed pages. */
const longRun = 16;
/** Pages that every commit writes: those from the root to the leaf, and the freelist. */
const commitPages = 2;

/** The page space that a row uses: a filled page divided by the number of whole elements that fit in it. */
export function boltRowPageBytes(elementBytes: number): number {
  if (elementBytes <= pairedElementBytesMin) return filledPageBytes / Math.floor((filledPageBytes - 20) / elementBytes);
  return (Math.ceil((2 * elementBytes + 16) / pageSize) * filledPageBytes) / 2;
}

/** The number of bytes that an entry of a bucket other than `key` takes in bbolt. */
export function boltBucketEntryBytes(key: Uint8Array, value: Uint8Array): number {
  return 16 + key.length + value.length;
}

/** Bytes that a row takes in bbolt: element header, revision key and value. */
export function boltRowElementBytes(recordBytes: number): number {
  return recordBytes - recordHeaderBytes + 16;
}

export class BoltSizeEstimator {
  #rows: number;
  readonly buckets: number[];
  #highWater: number;
  /**
   * Models the last leaf of bbolt's `key` bucket, which every commit that adds rows rewrites: the total size and the
   * number of its elements, and the sizes of the last two.
   */
  #tailBytes = 0;
  #tailCount = 0;
  #last = 0;
  #secondLast = 0;
  /** The number of pages that this bbolt commit would write for multi-page leaves, excluding the last leaf. */
  #freshRuns = 0;
  #fresh = false;
  #inUseBefore: number;

  constructor(rows: number, buckets: readonly number[], highWater: number) {
    this.#rows = rows;
    // A bucket that was never written is missing here, so add it as empty.
    this.buckets = Array.from({ length: bucketCount }, (_, i) => buckets[i] ?? 0);
    this.#highWater = Math.max(highWater, basePages + commitPages);
    this.#inUseBefore = this.pagesInUse;
  }

  get rows(): number {
    return this.#rows;
  }
  get highWater(): number {
    return this.#highWater;
  }

  addRow(elementBytes: number): void {
    this.#rows += boltRowPageBytes(elementBytes);
    this.#fresh = true;
    this.#tailBytes += elementBytes;
    this.#tailCount++;
    if (this.#tailCount >= 4 && this.#tailBytes > pageSize) {
      // Model a bbolt leaf split: the last two elements move to a new last leaf.
      const left = this.#last + elementBytes;
      const pages = Math.ceil((this.#tailBytes - left) / pageSize);
      if (pages > 1) this.#freshRuns += pages;
      this.#tailBytes = left;
      this.#tailCount = 2;
    }
    this.#secondLast = this.#last;
    this.#last = elementBytes;
  }

  removeRow(elementBytes: number): void {
    this.#rows -= boltRowPageBytes(elementBytes);
  }

  /** Call this when an entry of a bucket other than `key` was added (positive `bytes`) or removed (negative). */
  changeEntry(bucket: number, bytes: number): void {
    this.buckets[bucket] = (this.buckets[bucket] ?? 0) + bytes;
  }

  get pagesInUse(): number {
    let pages = basePages + bucketPages(this.#rows);
    for (const bytes of this.buckets) pages += bucketPages(bytes);
    return pages;
  }

  /** Updates the estimated size of the bbolt file for one commit. */
  commit(): void {
    const inUse = this.pagesInUse;
    if (this.#fresh) {
      const tail = Math.ceil(this.#tailBytes / pageSize);
      const runs = this.#freshRuns + (tail > 1 ? tail : 0);
      // bbolt needs consecutive free pages for a multi-page leaf, and pages freed by earlier commits are not reusable
      // immediately. Without enough free pages, the file grows by the leaf's size.
      const free = this.#highWater - this.#inUseBefore;
      if (free < (runs < longRun ? runs : 2 * runs))
        this.#highWater = Math.max(this.#highWater, this.#inUseBefore) + runs;
    }
    this.#highWater = Math.max(this.#highWater, inUse + commitPages);
    this.#fresh = false;
    this.#freshRuns = 0;
    this.#inUseBefore = inUse;
  }

  /**
   * Shrinks the estimate as a defragmentation would shrink the bbolt file: to the pages in use, plus the free pages
   * that the next commit needs.
   */
  defragment(): void {
    this.#inUseBefore = this.pagesInUse;
    this.#highWater = this.#inUseBefore + commitPages;
    const tail =
      this.#last > pairedElementBytesMin || this.#secondLast > pairedElementBytesMin
        ? this.#last + this.#secondLast
        : 0;
    this.#tailBytes = Math.min(tail, this.#rows);
    this.#tailCount = Math.min(2, this.#tailCount);
  }

  get sizeBytes(): number {
    return Math.max(this.#highWater, this.pagesInUse + commitPages) * pageSize;
  }
  get inUseBytes(): number {
    return this.pagesInUse * pageSize;
  }
}

function bucketPages(bytes: number): number {
  if (bytes <= inlineMax) return 0;
  const leaves = Math.ceil(bytes / filledPageBytes);
  return leaves + (leaves > 1 ? Math.ceil(leaves / 110) : 0);
}
