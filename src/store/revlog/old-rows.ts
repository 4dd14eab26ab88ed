/**
 * Lists the rows that a finished compaction left below its revision. A thread reads a checkpoint of the
 * index in the order of its file. That is several times as fast as a cursor, which reads page by page
 * on the event loop, merges the key trees, and pushes other pages out of the cache.
 */
import type { Timer } from '../../base/clock.ts';
import type { DiskThread } from '../../base/disk.ts';
import type { OldRows, TakeRevision } from '../backend.ts';
import { Cell } from '../index/cell.ts';
import { cellFlag, countAt, pageBytes, pageHeader, pageType, slotBytes, typeAt } from '../index/page-format.ts';
import { blockPages, type HeldCheckpoint, holdCheckpoint, isSoundBlock, pagesBySlot } from './held-checkpoint.ts';
import type { StoreParts } from './store-parts.ts';

/** Longest time for which a reader keeps the index from using its old pages again, ms. */
export const heldMsMax = 10 * 60_000;

type Parts = Pick<StoreParts, 'disk' | 'dir' | 'clock' | 'pages' | 'checkpoints' | 'isDisposed'>;

/** Undefined if the index cannot be written or read now. */
export async function openOldRows(parts: Parts, below: number): Promise<OldRows | undefined> {
  if (parts.isDisposed) return undefined;
  const written = await parts.checkpoints.next(false).catch(() => undefined);
  const held = written === undefined || parts.isDisposed ? undefined : holdCheckpoint(parts.disk, parts.dir, parts.pages);
  held?.descriptor.close();
  return held === undefined ? undefined : new IndexedRows(parts, held, below);
}

class IndexedRows extends Cell implements OldRows {
  readonly #parts: Parts;
  readonly #held: HeldCheckpoint;
  readonly #below: number;
  readonly #pageIn: Uint32Array;
  readonly #thread: DiskThread;
  readonly #limit: Timer;
  /** The first slot that was not read. */
  #slot = 0;
  #released = false;

  constructor(parts: Parts, held: HeldCheckpoint, below: number) {
    super();
    this.#parts = parts;
    this.#held = held;
    this.#below = below;
    this.#pageIn = pagesBySlot(held.table);
    this.#thread = parts.disk.thread('old-rows');
    this.#limit = parts.clock.after(heldMsMax, () => this.release());
    this.bytes = Buffer.allocUnsafeSlow(blockPages * pageBytes);
    this.view = new DataView(this.bytes.buffer, this.bytes.byteOffset, this.bytes.length);
  }

  async next(take: TakeRevision): ReturnType<OldRows['next']> {
    while (this.#pageIn[this.#slot] === 0) this.#slot++;
    const pages = this.#pageIn.subarray(this.#slot, this.#slot + blockPages);
    if (pages.length === 0) return 'end';
    const block = this.bytes.subarray(0, pages.length * pageBytes);
    if (this.#released) return 'expired';
    if (!(await this.#read(block)) || !isSoundBlock(block, pages, this.#held.table)) return 'failed';
    this.#slot += pages.length;
    const isLeaf = (i: number): boolean => pages[i] !== 0 && block[i * pageBytes + typeAt] === pageType.leaf;
    for (let i = 0; i < pages.length; i++) if (isLeaf(i) && !this.#list(i * pageBytes, take)) return 'failed';
    return 'more';
  }

  release(): void {
    if (this.#released) return;
    this.#released = true;
    this.#limit.cancel();
    this.#thread.close();
    this.#held.pagesFile.close();
    this.#parts.pages.unpin();
  }

  #read(into: Buffer): Promise<boolean> {
    const read = { kind: 'read', file: this.#held.pagesFile, into, position: this.#slot * pageBytes } as const;
    return new Promise((resolve) => this.#thread.submit([read], (error) => resolve(error === undefined)));
  }

  /** @returns false if the leaf shows a row that the compaction should have removed */
  #list(page: number, take: TakeRevision): boolean {
    const { view } = this;
    const end = page + pageHeader + slotBytes * view.getUint16(page + countAt, true);
    /** Whether the key has another row below the revision: a newer one, or one in an older tree. */
    let hasOther = false;
    for (let slot = page + pageHeader; slot < end; slot += slotBytes) {
      this.cell = page + view.getUint16(slot, true);
      const { flags, main } = this;
      // The trees of leases and small buckets have no revisions.
      if (main === 0) return true;
      if (flags & cellFlag.newest) hasOther = (flags & cellFlag.olderLive) !== 0;
      if (main >= this.#below) continue;
      if (hasOther || flags & cellFlag.tombstone) return false;
      hasOther = true;
      take(main, this.sub);
    }
    return true;
  }
}
