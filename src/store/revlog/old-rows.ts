/**
 * Lists the rows that survived a finished compaction although they are older than its revision. It scans the pages of
 * an index checkpoint, which a disk thread reads in file order. That is several times faster than using a cursor, which
 * reads page by page on the event loop, merges the key trees, and evicts other pages from the cache.
 */
import type { Timer } from '../../base/clock.ts';
import type { DiskThread } from '../../base/disk.ts';
import type { OldRevisionScan, RevisionVisitor } from '../backend.ts';
import { LeafCellView } from '../index/cell.ts';
import {
  indexCellFlag,
  cellCountOffset,
  indexPageBytes,
  indexPageHeaderBytes,
  indexPageType,
  cellSlotBytes,
  pageTypeOffset,
} from '../index/page-format.ts';
import {
  pagesPerReadBlock,
  type PinnedCheckpoint,
  pinCheckpoint,
  isPageBlockIntact,
  mapSlotsToPages,
} from './checkpoint/pinned-checkpoint.ts';
import type { StoreComponents } from './store-components.ts';

/** The longest time, in ms, that a reader may pin an index checkpoint, which keeps its file slots from being reused. */
export const pinnedMsMax = 10 * 60_000;

type OldRowsDependencies = Pick<
  StoreComponents,
  'disk' | 'dir' | 'clock' | 'pages' | 'checkpoints' | 'fileHolders' | 'isDisposed' | 'isRetired'
>;

/**
 * Starts listing the rows below a compacted revision. Undefined if the index cannot be checkpointed or read at the
 * moment.
 */
export async function openOldRows(parts: OldRowsDependencies, below: number): Promise<OldRevisionScan | undefined> {
  const isClosed = (): boolean => parts.isDisposed || parts.isRetired;
  if (isClosed()) return undefined;
  const written = await parts.checkpoints.next(false).catch(() => undefined);
  const held = written === undefined || isClosed() ? undefined : pinCheckpoint(parts.disk, parts.dir, parts.pages);
  return held === undefined ? undefined : new IndexedRows(parts, held, below);
}

class IndexedRows extends LeafCellView implements OldRevisionScan {
  readonly #parts: OldRowsDependencies;
  readonly #pinned: PinnedCheckpoint;
  readonly #below: number;
  readonly #pageIn: Uint32Array;
  readonly #thread: DiskThread;
  readonly #limit: Timer;
  /** The next slot of the index file to read. */
  #slot = 0;
  #released = false;

  constructor(parts: OldRowsDependencies, held: PinnedCheckpoint, below: number) {
    super();
    this.#parts = parts;
    parts.fileHolders.add(this);
    this.#pinned = held;
    this.#below = below;
    this.#pageIn = mapSlotsToPages(held.table);
    this.#thread = parts.disk.thread('old-rows');
    this.#limit = parts.clock.after(pinnedMsMax, () => this.release());
    this.bytes = Buffer.allocUnsafeSlow(pagesPerReadBlock * indexPageBytes);
    this.view = new DataView(this.bytes.buffer, this.bytes.byteOffset, this.bytes.length);
  }

  async next(take: RevisionVisitor): ReturnType<OldRevisionScan['next']> {
    while (this.#pageIn[this.#slot] === 0) this.#slot++;
    const pages = this.#pageIn.subarray(this.#slot, this.#slot + pagesPerReadBlock);
    if (pages.length === 0) return 'end';
    const block = this.bytes.subarray(0, pages.length * indexPageBytes);
    if (this.#released) return 'expired';
    if (!(await this.#read(block)) || !isPageBlockIntact(block, pages, this.#pinned.table)) return 'failed';
    this.#slot += pages.length;
    const isLeaf = (i: number): boolean =>
      pages[i] !== 0 && block[i * indexPageBytes + pageTypeOffset] === indexPageType.leaf;
    for (let i = 0; i < pages.length; i++) if (isLeaf(i) && !this.#list(i * indexPageBytes, take)) return 'failed';
    return 'more';
  }

  release(): void {
    if (this.#released) return;
    this.#released = true;
    this.#parts.fileHolders.delete(this);
    this.#limit.cancel();
    this.#thread.close();
    this.#pinned.pagesFile.close();
    this.#parts.pages.unpin();
  }

  #read(into: Buffer): Promise<boolean> {
    const read = { kind: 'read', file: this.#pinned.pagesFile, into, position: this.#slot * indexPageBytes } as const;
    return new Promise((resolve) => this.#thread.submit([read], (error) => resolve(error === undefined)));
  }

  /**
   * Passes each revision in a leaf page that is below the compaction revision to `take`.
   * @returns false if the page has a row that the compaction should have removed
   */
  #list(page: number, take: RevisionVisitor): boolean {
    const { view } = this;
    const end = page + indexPageHeaderBytes + cellSlotBytes * view.getUint16(page + cellCountOffset, true);
    /** Whether the current key has another row below the compaction revision: a newer one, or one in an older tree. */
    let hasOther = false;
    for (let slot = page + indexPageHeaderBytes; slot < end; slot += cellSlotBytes) {
      this.cell = page + view.getUint16(slot, true);
      const { flags, main } = this;
      // Skip the pages of the lease and bucket trees, whose cells have revision 0.
      if (main === 0) return true;
      if (flags & indexCellFlag.newest) hasOther = (flags & indexCellFlag.olderLive) !== 0;
      if (main >= this.#below) continue;
      if (hasOther || flags & indexCellFlag.tombstone) return false;
      hasOther = true;
      take(main, this.sub);
    }
    return true;
  }
}
