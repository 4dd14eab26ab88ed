/**
 * Stores the pages of the index in a file, with a page cache outside the JS heap and copy-on-write checkpoints. A frame
 * is a page buffer in the cache; a slot is a page-sized position in the file.
 *
 * A frame is clean (may be evicted), dirty (must be in the next checkpoint), pending (belongs to the running
 * checkpoint, and is not copied to a write buffer yet) or held (copied, but not yet written to the file). A pending
 * page is copied before it changes. A checkpoint therefore shows the state of one moment, although it is written
 * incrementally.
 */
import { crc32 } from 'node:zlib';
import { type Disk, DiskError, type DiskFile, type DiskOp } from '../../base/disk.ts';
import { invariant } from '../../base/invariant.ts';
import {
  IndexRebuildNeededError,
  IndexPageError,
  indexPageBytes,
  indexPageLayout,
  indexPageType,
} from './page-format.ts';

/** The number of cache frames (page buffers) allocated at a time: 1 MiB. Memory is allocated on demand. */
const chunkFrames = 256;
const chunkShift = 8;
/** Number of pages per staging buffer, and so the longest single write of a checkpoint: 512 KiB. */
const stagingPages = 128;
/**
 * Number of staging buffers kept for reuse: 2 MiB, enough for a fast disk. A slow disk needs more, which are freed
 * afterwards.
 */
const pooledStagingMax = 4;
/**
 * The maximum number of cached pages examined to find one to evict. If nearly all are dirty, the cache grows instead of
 * being scanned completely each time.
 */
const sweepMax = 512;
/**
 * The number of pages that one checkpoint relocates from the end of a mostly empty index file to its start, so that the
 * file can shrink. This takes about 2 ms.
 */
const movedPagesMax = 256;
/** The file is truncated only if it has more free slots than this (1 MiB). */
const freeSlotsKept = 256;
/** A checkpoint writes up to this many newly allocated pages in allocation order, to keep them adjacent on disk. */
const orderedNewPagesMax = 64 * 1024;
/** Smallest cache: with fewer frames one tree operation could need all of them. */
const framesMin = 64;

/**
 * An index of up to 2 MiB is read completely when the store opens, and stays in memory, so later corruption of its file
 * has no effect.
 */
const smallPages = 512;

const clean = 0;
const dirty = 1;
const pending = 2;
const held = 4;

/**
 * The page table that a checkpoint stores: the file position and checksum of each index page. The arrays belong to
 * whoever receives this object.
 */
export interface IndexPageTable {
  /** All page numbers in use are below this; number 0 is never used. */
  readonly pageCount: number;
  /** For each page number, its slot in the file plus 1; 0 if the page number is unused. */
  readonly slots: Uint32Array;
  readonly crcs: Uint32Array;
  readonly slotCount: number;
  /** The oldest format version (a value of `indexPageLayout`) that can represent all pages. */
  readonly layout: number;
}

interface RunningCheckpoint {
  readonly frames: Int32Array;
  next: number;
  /** The number of this checkpoint's pages that have been written to the file. */
  written: number;
  readonly table: { pageCount: number; slots: Uint32Array; crcs: Uint32Array; layout: number };
  /** The file slots that become free once this checkpoint is durable. */
  readonly released: number[];
  ops: DiskOp[];
  opsBytes: number;
}

interface PageProblem {
  readonly what: string;
  readonly reason: string;
  readonly cause?: unknown;
}

export class IndexPageStore {
  /** The frames' memory. Frame f is in `chunks[f >> 8]`, at offset `(f & 255) << 12`. */
  readonly chunks: Buffer[] = [];
  readonly views: DataView[] = [];
  readonly #file: DiskFile;
  readonly #framesMax: number;
  /**
   * Whether the cache may write dirty pages to the file outside a checkpoint, to free memory. True while the index is
   * being built or rebuilt, when there is no checkpoint on disk that such a write could overwrite.
   */
  spill: boolean;
  /**
   * Converts a corrupt-page error into the error that is thrown to the caller that needed the page. Undefined while the
   * store is opening.
   */
  onCorruption: ((error: IndexPageError) => Error) | undefined;
  /** The format version that the pages require (see `IndexPageTable.layout`). Never decreases. */
  layout: number = indexPageLayout.plain;
  /** A running count of the times that a page became dirty. Further changes to a dirty page are not counted. */
  changedPages = 0;
  /** Whether the file contains a checkpoint that is durable. */
  isCheckpointed = false;
  #pins = 0;
  /** File slots that are kept only for a reader of an earlier checkpoint (see `pin`). They are freed after `unpin`. */
  #pinnedSlots: number[] = [];

  #frameOf = new Int32Array(1024).fill(-1);
  #slotOf = new Uint32Array(1024);
  #crcOf = new Uint32Array(1024);
  #pageCount = 1;
  #freePages: number[] = [];

  #pageOf = new Int32Array(0);
  #state = new Uint8Array(0);
  #recent = new Uint8Array(0);
  #stamp = new Uint32Array(0);
  /**
   * For each cache frame that holds a newly allocated page: that page's position in allocation order since the last
   * checkpoint.
   */
  #allocationOrder = new Uint32Array(0);
  #allocationCount = 0;
  #frames = 0;
  #freeFrames: number[] = [];
  #hand = 0;
  #op = 1;
  #dirtyCount = 0;

  #slotUsed = new Uint8Array(1024);
  #slotCount = 0;
  #slotsFree = 0;
  /** The length of the file, in slots: the highest slot count since the file was last truncated. */
  #slotsWritten = 0;
  #slotHand = 0;
  #releaseNext: number[] = [];

  #checkpoint: RunningCheckpoint | undefined;
  #staging: Buffer | undefined;
  /** The checkpoint's write (staging) buffers that were filled since the last `takeCheckpointOps`. */
  #stagingFull: Buffer[] = [];
  /**
   * For each of a checkpoint's write (staging) buffers, the cache frames whose pages were copied into it, in order. A
   * checkpoint copies a frame at most once.
   */
  readonly #stagedFrames = new Map<Buffer, number[]>();
  readonly #stagingFree: Buffer[] = [];
  #stagingUsed = 0;
  #runStart = 0;
  #runSlot = -1;

  private constructor(file: DiskFile, cacheBytes: number, spill: boolean) {
    this.#file = file;
    this.#framesMax = Math.max(framesMin, Math.floor(cacheBytes / indexPageBytes));
    this.spill = spill;
  }

  /**
   * Creates an empty store, and discards the file's old content. No checkpoint may refer to it any
   * more.
   */
  static create(options: { disk: Disk; path: string; cacheBytes: number }): IndexPageStore {
    const file = options.disk.open(options.path, { write: true, create: true, truncate: true });
    return new IndexPageStore(file, options.cacheBytes, true);
  }

  /**
   * Opens an existing index file with the page table of its last checkpoint.
   * @throws IndexPageError if the file cannot be opened, or the table is inconsistent
   */
  static open(options: { disk: Disk; path: string; cacheBytes: number; table: IndexPageTable }): IndexPageStore {
    const { path } = options;
    const { pageCount, slots, crcs, slotCount } = options.table;
    let file: DiskFile;
    try {
      file = options.disk.open(path, { write: true });
    } catch (error) {
      if (!(error instanceof DiskError)) throw error;
      throw new IndexPageError({
        path,
        offset: 0,
        what: `cannot be opened: ${error.code}`,
        reason: 'indexFileUnopenable',
        cause: error,
      });
    }
    const store = new IndexPageStore(file, options.cacheBytes, false);
    store.layout = options.table.layout;
    store.isCheckpointed = true;
    store.#growPages(pageCount);
    store.#pageCount = pageCount;
    store.#slotOf.set(slots);
    store.#crcOf.set(crcs);
    store.#slotCount = slotCount;
    store.#slotsWritten = slotCount;
    store.#slotUsed = new Uint8Array(Math.max(1024, slotCount * 2));
    let used = 0;
    for (let id = 1; id < pageCount; id++) {
      const slot = slots[id] as number;
      if (slot === 0) store.#freePages.push(id);
      else {
        if (slot > slotCount || store.#slotUsed[slot - 1] !== 0) {
          file.close();
          throw new IndexPageError({
            path,
            offset: (slot - 1) * indexPageBytes,
            what: `page ${id} overlaps another page`,
            reason: 'indexPagesOverlap',
          });
        }
        store.#slotUsed[slot - 1] = 1;
        used++;
      }
    }
    store.#slotsFree = slotCount - used;
    return store;
  }

  get file(): DiskFile {
    return this.#file;
  }
  get fileBytes(): number {
    return this.#slotCount * indexPageBytes;
  }
  /** Memory limit for pages, excluding those waiting to be written. */
  get cacheBytes(): number {
    return this.#framesMax * indexPageBytes;
  }
  get dirtyPages(): number {
    return this.#dirtyCount;
  }
  /**
   * With more dirty pages than this, a checkpoint should start early, so that an eighth of the
   * cache remains for clean pages.
   */
  get dirtyPagesMax(): number {
    return this.#framesMax - (this.#framesMax >> 3);
  }
  get livePages(): number {
    return this.#pageCount - 1 - this.#freePages.length;
  }
  get isSmall(): boolean {
    return this.livePages <= smallPages;
  }
  get pageCount(): number {
    return this.#pageCount;
  }
  get frames(): number {
    return this.#frames;
  }
  /** The number of bytes by which unwritten pages exceed the cache limit. Only writing them frees this memory. */
  get excessBytes(): number {
    const c = this.#checkpoint;
    const bound = this.#dirtyCount + (c === undefined ? 0 : c.frames.length - c.written);
    return Math.max(0, bound - this.#framesMax) * indexPageBytes;
  }

  /** Starts a tree operation. Pages fetched from now on stay in the cache until the next call. */
  beginOp(): void {
    this.#op = (this.#op + 1) >>> 0;
  }

  /**
   * Returns the cache frame that holds a page, and loads the page from the file if necessary.
   * @throws IndexPageError if the page is corrupt or unreadable
   */
  fetch(id: number): number {
    const f = this.#frameOf[id] as number;
    if (f >= 0) {
      if (this.#stamp[f] !== this.#op) {
        this.#stamp[f] = this.#op;
        this.#recent[f] = 1;
      }
      return f;
    }
    return this.#load(id);
  }

  /**
   * Reads all pages to detect corruption.
   * @throws IndexPageError if a page is corrupt or unreadable
   */
  readAll(): void {
    for (let id = 1; id < this.#pageCount; id++) {
      if (this.#slotOf[id] === 0) continue;
      this.beginOp();
      this.fetch(id);
    }
  }

  /** Like `fetch`, but also marks the page as dirty. Call this before changing a page. */
  touch(id: number): number {
    const f = this.fetch(id);
    const s = this.#state[f] as number;
    if ((s & dirty) === 0) {
      if (s & pending) this.#copyOut(f);
      this.#state[f] = (this.#state[f] as number) | dirty;
      this.#dirtyCount++;
      this.changedPages++;
    }
    return f;
  }

  /** Creates a new page filled with zeros, which is dirty. */
  allocate(type: number): number {
    const f = this.#takeFrame();
    let id = this.#freePages.pop();
    if (id === undefined) {
      id = this.#pageCount;
      this.#growPages(id + 1);
      this.#pageCount = id + 1;
    }
    this.#bind(f, id);
    this.#state[f] = dirty;
    this.#allocationOrder[f] = this.#allocationCount++;
    this.#dirtyCount++;
    const b = this.chunks[f >> chunkShift] as Buffer;
    const o = (f & (chunkFrames - 1)) * indexPageBytes;
    b.fill(0, o, o + indexPageBytes);
    const v = this.views[f >> chunkShift] as DataView;
    v.setUint32(o, id, true);
    v.setUint8(o + 4, type);
    if (type === indexPageType.leaf || type === indexPageType.branch) v.setUint16(o + 8, indexPageBytes, true);
    return id;
  }

  free(id: number): void {
    const f = this.#frameOf[id] as number;
    if (f >= 0) {
      const s = this.#state[f] as number;
      if (s & pending) this.#copyOut(f);
      if (s & dirty) this.#dirtyCount--;
      this.#state[f] = clean;
      this.#frameOf[id] = -1;
      this.#pageOf[f] = -1;
      this.#freeFrames.push(f);
    }
    const slot = this.#slotOf[id] as number;
    if (slot !== 0) {
      if (this.spill) this.#freeSlot(slot - 1);
      else this.#releaseNext.push(slot - 1);
    }
    this.#slotOf[id] = 0;
    this.#freePages.push(id);
  }

  // Checkpoints.

  /**
   * The number of bytes by which a checkpoint of the current content would extend the file. It fills free slots first,
   * but cannot reuse those of the pages that it replaces.
   * @throws DiskError
   */
  checkpointGrowthBytes(): number {
    const written = this.#dirtyCount + (this.#isMostlyEmpty ? movedPagesMax : 0);
    // Compare with the file's real size, since a failed checkpoint leaves free slots beyond its end.
    return Math.max(0, (this.#slotCount - this.#slotsFree + written) * indexPageBytes - this.#file.size());
  }

  get #isMostlyEmpty(): boolean {
    return this.#slotsFree >= this.#slotCount - this.#slotsFree + freeSlotsKept;
  }

  /** Begins a checkpoint of the current content. */
  beginCheckpoint(): void {
    invariant(this.#checkpoint === undefined, 'one checkpoint at a time');
    this.#moveFromEnd();
    const frames = this.#dirtyFrames();
    for (const f of frames) this.#state[f] = pending;
    this.#dirtyCount = 0;
    this.#allocationCount = 0;
    const pageCount = this.#pageCount;
    this.#checkpoint = {
      frames,
      next: 0,
      written: 0,
      table: {
        pageCount,
        slots: this.#slotOf.slice(0, pageCount),
        crcs: this.#crcOf.slice(0, pageCount),
        layout: this.layout,
      },
      released: this.#releaseNext,
      ops: [],
      opsBytes: 0,
    };
    this.#releaseNext = [];
    this.#slotHand = 0;
    this.spill = false;
  }

  /**
   * Lists the dirty frames in write order. New pages come first, in allocation order, so that the leaves of a merged
   * tree are adjacent in the file and benefit from the kernel's read-ahead.
   */
  #dirtyFrames(): Int32Array {
    const frames = new Int32Array(this.#dirtyCount);
    const byBirth = new Int32Array(Math.min(this.#allocationCount, orderedNewPagesMax)).fill(-1);
    let others = frames.length;
    for (let f = 0; f < this.#frames; f++) {
      if (((this.#state[f] as number) & dirty) === 0) continue;
      const birth = this.#allocationOrder[f] as number;
      if (this.#slotOf[this.#pageOf[f] as number] === 0 && byBirth[birth] === -1) byBirth[birth] = f;
      else frames[--others] = f;
    }
    let n = 0;
    for (const f of byBirth) if (f >= 0) frames[n++] = f;
    invariant(n === others, 'dirty pages are counted', { n, others, counted: this.#dirtyCount });
    return frames;
  }

  /** Copies up to `pages` of the running checkpoint's pages to write buffers. Returns false once none are left. */
  stepCheckpoint(pages: number): boolean {
    const c = this.#running();
    let left = pages;
    while (left > 0 && c.next < c.frames.length) {
      const f = c.frames[c.next++] as number;
      if ((this.#state[f] as number) & pending) {
        this.#copyOut(f);
        left--;
      }
    }
    return c.next < c.frames.length;
  }

  /**
   * Call this when the write buffers from `takeCheckpointOps` have been written. Their pages can then be read from the
   * file, and the buffers can be reused.
   */
  giveBack(buffers: readonly Buffer[]): void {
    for (const b of buffers) {
      const frames = this.#stagedFrames.get(b) ?? [];
      this.#stagedFrames.delete(b);
      for (const f of frames) this.#state[f] = (this.#state[f] as number) & ~held;
      if (this.#checkpoint !== undefined) this.#checkpoint.written += frames.length;
      if (this.#stagingFree.length < pooledStagingMax) this.#stagingFree.push(b);
    }
  }

  /**
   * Returns the pending write operations, their size in bytes, and their buffers. Pass the buffers
   * to `giveBack` when they are written.
   */
  takeCheckpointOps(): { ops: DiskOp[]; bytes: number; buffers: Buffer[] } {
    const c = this.#running();
    this.#endRun();
    if (this.#staging !== undefined) this.#stagingFull.push(this.#staging);
    this.#staging = undefined;
    const taken = { ops: c.ops, bytes: c.opsBytes, buffers: this.#stagingFull };
    this.#stagingFull = [];
    c.ops = [];
    c.opsBytes = 0;
    return taken;
  }

  /** Returns the page table to store in the checkpoint file. Call this after `stepCheckpoint` has returned false. */
  checkpointTable(): IndexPageTable {
    const c = this.#running();
    return { ...c.table, slotCount: this.#slotCount };
  }

  /**
   * Completes the checkpoint, and frees the file slots that only the previous checkpoint used. Call this once the new
   * checkpoint file is durable.
   */
  endCheckpoint(): void {
    const c = this.#running();
    this.isCheckpointed = true;
    if (this.#pins === 0) for (const slot of c.released) this.#freeSlot(slot);
    else for (const slot of c.released) this.#pinnedSlots.push(slot);
    this.#checkpoint = undefined;
    this.#shrink();
    for (; this.#slotCount > 0 && this.#slotUsed[this.#slotCount - 1] === 0; this.#slotCount--) this.#slotsFree--;
  }

  /** Prevents the pages of the last durable checkpoint, and of later ones, from being overwritten until `unpin`. */
  pin(): void {
    this.#pins++;
  }

  unpin(): void {
    if (--this.#pins > 0) return;
    for (const slot of this.#pinnedSlots) this.#freeSlot(slot);
    this.#pinnedSlots = [];
  }

  /**
   * Returns a disk operation that cuts the unused end off the file; undefined if too little is unused. The caller must
   * run the operation before any later write.
   */
  takeTruncation(): Extract<DiskOp, { kind: 'truncate' }> | undefined {
    if (this.#slotsWritten - this.#slotCount < freeSlotsKept) return undefined;
    this.#slotsWritten = this.#slotCount;
    return { kind: 'truncate', file: this.#file, bytes: this.fileBytes };
  }

  /**
   * Relocates pages from the end of a mostly empty file, so that the file can shrink. It marks them as dirty, which
   * makes the checkpoint write them to the lowest free slots.
   */
  #moveFromEnd(): void {
    if (!this.#isMostlyEmpty) return;
    const live = this.#slotCount - this.#slotsFree;
    let left = movedPagesMax;
    for (let id = 1; id < this.#pageCount && left > 0; id++) {
      if ((this.#slotOf[id] as number) <= live) continue;
      left--;
      this.beginOp();
      try {
        this.touch(id);
      } catch (error) {
        // The member stops, and rebuilds the index at its next start.
        if (!(error instanceof IndexRebuildNeededError)) throw error;
        return;
      }
    }
  }

  /**
   * Abandons the current checkpoint. Its pages become part of the next checkpoint, and the previous checkpoint's file
   * slots stay untouched. Writes already submitted may still complete, but do so before any later write.
   *
   * @param named  whether the checkpoint's descriptor file may already have been renamed to its final name. If so, this
   * checkpoint's slots are also kept until the next one is durable
   */
  abandonCheckpoint(named: boolean): void {
    const c = this.#running();
    for (const f of c.frames) {
      const s = this.#state[f] as number;
      if ((s & (pending | held)) === 0) continue;
      // This page may not have been written yet, so forget the file slot that the abandoned checkpoint assigned to it.
      const id = this.#pageOf[f] as number;
      const slot = this.#slotOf[id] as number;
      if (s & held && !named && slot !== 0) {
        this.#freeSlot(slot - 1);
        this.#slotOf[id] = 0;
      }
      if ((s & dirty) === 0) this.#dirtyCount++;
      this.#state[f] = dirty;
    }
    for (const slot of this.#releaseNext) c.released.push(slot);
    this.#releaseNext = c.released;
    const unused = this.#stagingFull;
    if (this.#staging !== undefined) unused.push(this.#staging);
    this.#staging = undefined;
    this.#stagingFull = [];
    this.#runSlot = -1;
    // From here on, staging buffers passed to `giveBack` no longer change the state of any cached page.
    this.#stagedFrames.clear();
    this.#checkpoint = undefined;
    this.giveBack(unused);
  }

  get checkpointing(): boolean {
    return this.#checkpoint !== undefined;
  }

  /**
   * Frees the memory of pages that can be read from the file again. Call it between two operations.
   * It does nothing during a checkpoint, which refers to pages by their frames.
   *
   * @returns the bytes that were freed
   */
  release(): number {
    if (this.#checkpoint !== undefined) return 0;
    const chunks = this.chunks.slice();
    const [pageOf, state] = [this.#pageOf, this.#state];
    const frames = this.#frames;
    this.#dropFrames();
    for (let f = 0; f < frames; f++) {
      const id = pageOf[f] as number;
      if (id < 0) continue;
      if (state[f] === clean) {
        this.#frameOf[id] = -1;
        continue;
      }
      const kept = this.#growFrames();
      const from = cacheFrameOffset(f);
      (chunks[cacheFrameChunk(f)] as Buffer).copy(
        this.chunks[cacheFrameChunk(kept)] as Buffer,
        cacheFrameOffset(kept),
        from,
        from + indexPageBytes,
      );
      this.#bind(kept, id);
      this.#state[kept] = state[f] as number;
    }
    this.#stagingFree.length = 0;
    return (chunks.length - this.chunks.length) * chunkFrames * indexPageBytes;
  }

  #dropFrames(): void {
    this.chunks.length = 0;
    this.views.length = 0;
    this.#frames = 0;
    this.#freeFrames = [];
    this.#hand = 0;
    this.#pageOf = new Int32Array(0);
    this.#state = new Uint8Array(0);
    this.#recent = new Uint8Array(0);
    this.#stamp = new Uint32Array(0);
    this.#allocationOrder = new Uint32Array(0);
  }

  /**
   * Discards all pages, so that a late reader gets an error rather than the content of another
   * store.
   */
  close(): void {
    this.#file.close();
    this.#frameOf.fill(-1);
    this.#slotOf.fill(0);
    this.#dropFrames();
  }

  /** Checks that the tables of frames, pages and slots are consistent. Slow. */
  verify(): void {
    let dirtyCount = 0;
    for (let f = 0; f < this.#frames; f++) {
      const id = this.#pageOf[f] as number;
      if (id >= 0) invariant(this.#frameOf[id] === f, 'frame and page point at each other', { f, id });
      if ((this.#state[f] as number) & dirty) dirtyCount++;
    }
    invariant(dirtyCount === this.#dirtyCount, 'dirty frames are counted', { dirtyCount, counted: this.#dirtyCount });
    const seen = new Set<number>();
    for (let id = 1; id < this.#pageCount; id++) {
      const slot = this.#slotOf[id] as number;
      if (slot === 0) continue;
      invariant(!seen.has(slot), 'each slot belongs to one page', { id, slot });
      invariant(this.#slotUsed[slot - 1] === 1, 'slots of pages are marked used', { id, slot });
      seen.add(slot);
    }
    let used = 0;
    for (let s = 0; s < this.#slotCount; s++) used += this.#slotUsed[s] as number;
    invariant(used === this.#slotCount - this.#slotsFree, 'free slots are counted', { used });
  }

  #running(): RunningCheckpoint {
    const c = this.#checkpoint;
    invariant(c !== undefined, 'a checkpoint runs');
    return c;
  }

  /** Copies a page that the running checkpoint still needs to a write buffer, and assigns it a new file slot. */
  #copyOut(f: number): void {
    const c = this.#running();
    const id = this.#pageOf[f] as number;
    const slot = this.#allocateSlot();
    const old = this.#slotOf[id] as number;
    if (old !== 0) c.released.push(old - 1);
    const b = this.chunks[f >> chunkShift] as Buffer;
    const o = (f & (chunkFrames - 1)) * indexPageBytes;
    if (this.#staging === undefined || this.#stagingUsed === stagingPages * indexPageBytes) {
      this.#endRun();
      if (this.#staging !== undefined) this.#stagingFull.push(this.#staging);
      this.#staging = this.#takeStaging();
      this.#stagedFrames.set(this.#staging, []);
      this.#stagingUsed = 0;
      this.#runStart = 0;
    } else if (slot !== this.#runSlot + (this.#stagingUsed - this.#runStart) / indexPageBytes) this.#endRun();
    if (this.#runSlot < 0) {
      this.#runSlot = slot;
      this.#runStart = this.#stagingUsed;
    }
    const at = this.#stagingUsed;
    b.copy(this.#staging, at, o, o + indexPageBytes);
    (this.#stagedFrames.get(this.#staging) as number[]).push(f);
    this.#stagingUsed = at + indexPageBytes;
    const crc = crc32(b.subarray(o, o + indexPageBytes));
    this.#slotOf[id] = slot + 1;
    this.#crcOf[id] = crc;
    c.table.slots[id] = slot + 1;
    c.table.crcs[id] = crc;
    this.#state[f] = held;
  }

  #takeStaging(): Buffer {
    return this.#stagingFree.pop() ?? Buffer.allocUnsafeSlow(stagingPages * indexPageBytes);
  }

  #endRun(): void {
    if (this.#runSlot < 0 || this.#staging === undefined) return;
    const c = this.#running();
    const bytes = this.#staging.subarray(this.#runStart, this.#stagingUsed);
    c.ops.push({ kind: 'write', file: this.#file, bytes, position: this.#runSlot * indexPageBytes });
    c.opsBytes += bytes.length;
    this.#runSlot = -1;
    this.#runStart = this.#stagingUsed;
  }

  #load(id: number): number {
    const slot = this.#slotOf[id] ?? 0;
    const offset = (slot - 1) * indexPageBytes;
    if (slot === 0 || id <= 0 || id >= this.#pageCount)
      throw this.#corruptionError(0, { what: `page ${id} is missing`, reason: 'indexPageMissing' });
    const f = this.#takeFrame();
    const b = this.chunks[f >> chunkShift] as Buffer;
    const o = (f & (chunkFrames - 1)) * indexPageBytes;
    const into = b.subarray(o, o + indexPageBytes);
    let problem: PageProblem | undefined;
    try {
      const n = this.#file.read(into, offset);
      if (n !== indexPageBytes)
        problem = { what: `page ${id}: the file ends before it does`, reason: 'indexPageTruncated' };
      else if (crc32(into) !== this.#crcOf[id] || into.readUInt32LE(0) !== id)
        problem = { what: `page ${id}: checksum mismatch`, reason: 'indexPageChecksumMismatch' };
    } catch (error) {
      if (!(error instanceof DiskError)) throw error;
      problem = { what: `page ${id} cannot be read: ${error.code}`, reason: 'indexPageUnreadable', cause: error };
    }
    if (problem !== undefined) {
      this.#freeFrames.push(f);
      throw this.#corruptionError(offset, problem);
    }
    this.#bind(f, id);
    this.#state[f] = clean;
    return f;
  }

  #corruptionError(offset: number, problem: PageProblem): Error {
    const error = new IndexPageError({ path: this.#file.path, offset, ...problem });
    return this.onCorruption?.(error) ?? error;
  }

  #bind(f: number, id: number): void {
    this.#frameOf[id] = f;
    this.#pageOf[f] = id;
    this.#stamp[f] = this.#op;
    // Most leaves of a large index are read for a single operation. Evict them before filter and branch pages, which
    // many operations read.
    this.#recent[f] = 0;
  }

  #takeFrame(): number {
    const free = this.#freeFrames.pop();
    if (free !== undefined) return free;
    if (this.#frames >= this.#framesMax) {
      const f = this.#evict();
      if (f >= 0) return f;
    }
    return this.#growFrames();
  }

  /**
   * Finds a cache frame to evict, by the second-chance (clock) algorithm.
   * @returns −1 if there is none; the cache then exceeds its limit until the next checkpoint
   */
  #evict(): number {
    for (let left = Math.min(this.#frames * 2, sweepMax); left > 0; left--) {
      const f = this.#hand;
      this.#hand = f + 1 === this.#frames ? 0 : f + 1;
      if ((this.#pageOf[f] as number) < 0 || this.#stamp[f] === this.#op) continue;
      const s = this.#state[f] as number;
      if (s !== clean && !(this.spill && s === dirty)) continue;
      if (this.#recent[f] === 1) {
        this.#recent[f] = 0;
        continue;
      }
      if (s === dirty && !this.#writeNow(f)) return -1;
      this.#frameOf[this.#pageOf[f] as number] = -1;
      this.#pageOf[f] = -1;
      return f;
    }
    return -1;
  }

  /**
   * Writes a dirty page to the file outside a checkpoint, so that it can be evicted.
   * @returns false if the write fails. The cache then exceeds its limit, and the next checkpoint reports the error
   */
  #writeNow(f: number): boolean {
    const id = this.#pageOf[f] as number;
    const old = this.#slotOf[id] as number;
    const slot = old !== 0 ? old - 1 : this.#allocateSlot();
    const b = this.chunks[f >> chunkShift] as Buffer;
    const o = (f & (chunkFrames - 1)) * indexPageBytes;
    const bytes = b.subarray(o, o + indexPageBytes);
    try {
      this.#file.write(bytes, slot * indexPageBytes);
    } catch (error) {
      if (!(error instanceof DiskError)) throw error;
      if (old === 0) this.#freeSlot(slot);
      this.spill = false;
      return false;
    }
    this.#slotOf[id] = slot + 1;
    this.#crcOf[id] = crc32(bytes);
    this.#state[f] = clean;
    this.#dirtyCount--;
    return true;
  }

  /** Shrinks the cache towards its limit by freeing its last memory chunks, as long as they hold only clean pages. */
  #shrink(): void {
    for (;;) {
      const first = (this.chunks.length - 1) * chunkFrames;
      if (first < this.#framesMax) return;
      for (let f = first; f < this.#frames; f++) if (this.#state[f] !== clean || this.#stamp[f] === this.#op) return;
      for (let f = first; f < this.#frames; f++) {
        const id = this.#pageOf[f] as number;
        if (id >= 0) this.#frameOf[id] = -1;
        this.#pageOf[f] = -1;
      }
      this.#freeFrames = this.#freeFrames.filter((f) => f < first);
      this.#frames = first;
      this.#hand = 0;
      this.chunks.pop();
      this.views.pop();
    }
  }

  #growFrames(): number {
    const f = this.#frames;
    if (f === this.#pageOf.length) {
      const size = f + chunkFrames;
      this.#pageOf = grow(this.#pageOf, new Int32Array(size).fill(-1));
      this.#state = grow(this.#state, new Uint8Array(size));
      this.#recent = grow(this.#recent, new Uint8Array(size));
      this.#stamp = grow(this.#stamp, new Uint32Array(size));
      this.#allocationOrder = grow(this.#allocationOrder, new Uint32Array(size));
    }
    if (f >> chunkShift === this.chunks.length) {
      const memory = new ArrayBuffer(chunkFrames * indexPageBytes);
      this.chunks.push(Buffer.from(memory));
      this.views.push(new DataView(memory));
    }
    this.#frames = f + 1;
    return f;
  }

  #growPages(count: number): void {
    if (count <= this.#frameOf.length) return;
    const size = Math.max(count, this.#frameOf.length * 2);
    this.#frameOf = grow(this.#frameOf, new Int32Array(size).fill(-1));
    this.#slotOf = grow(this.#slotOf, new Uint32Array(size));
    this.#crcOf = grow(this.#crcOf, new Uint32Array(size));
  }

  /** Takes the next free slot after the previous one, so that a checkpoint's pages are adjacent. */
  #allocateSlot(): number {
    if (this.#slotsFree > 0) {
      for (let s = this.#slotHand; s < this.#slotCount; s++)
        if (this.#slotUsed[s] === 0) {
          this.#slotUsed[s] = 1;
          this.#slotsFree--;
          this.#slotHand = s + 1;
          return s;
        }
      this.#slotHand = this.#slotCount;
    }
    const s = this.#slotCount++;
    if (this.#slotCount > this.#slotsWritten) this.#slotsWritten = this.#slotCount;
    if (s >= this.#slotUsed.length) this.#slotUsed = grow(this.#slotUsed, new Uint8Array(s * 2));
    this.#slotUsed[s] = 1;
    this.#slotHand = s + 1;
    return s;
  }

  #freeSlot(slot: number): void {
    this.#slotUsed[slot] = 0;
    this.#slotsFree++;
  }
}

function grow<T extends Int32Array | Uint32Array | Uint8Array>(from: T, to: T): T {
  to.set(from);
  return to;
}

/** Offset of a frame's memory in its chunk. */
export function cacheFrameOffset(f: number): number {
  return (f & (chunkFrames - 1)) * indexPageBytes;
}
export function cacheFrameChunk(f: number): number {
  return f >> chunkShift;
}
