/**
 * In-memory index entries that can be sorted by key. All versions of a key are adjacent, newest first.
 *
 * Entry format: u32 key size, then a cell of the key tree (`page-format.ts`), without the `newest` flag. A long key is
 * stored in full.
 */
import {
  indexCellFlag,
  inlineKeyLengthOffset,
  leafCellHeaderBytes,
  mainRevHighOffset,
  mainRevLowOffset,
  payloadLengthOffset,
  subRevOffset,
} from '../index/page-format.ts';
import type { RowRecordReader } from './recovery/row-reader.ts';
import {
  versionPayloadBytesMax,
  basePayloadBytes,
  versionCellFlags,
  writeVersionPayload,
} from '../index/version-cell.ts';

/** Offset of the cell in an entry. */
export const entryCellOffset = 4;
/** Offset of the key in an entry. */
export const entryKeyOffset = entryCellOffset + leafCellHeaderBytes;
const two32 = 4294967296;

/** Entries that are read one after the other, in the order of keys. */
export interface SortedEntryRun {
  /** The buffer with the current entry. Valid until the next entry is read. */
  readonly bytes: Buffer;
  /** View of the same bytes. */
  readonly view: DataView;
  readonly at: number;
  /** Length of the prefix shared by all keys of the run. */
  readonly commonBytes: number;
  /** Goes to the next entry. @returns false at the end */
  next(): boolean;
  close(): void;
}

export interface KeyIndexEntry {
  readonly key: Uint8Array;
  readonly main: number;
  readonly sub: number;
  readonly tombstone: boolean;
  readonly segment: number;
  readonly offset: number;
  readonly size: number;
  readonly lease: bigint;
  readonly version: number;
  readonly createRevision: number;
}

/** Maximum entries in a batch: the sort stores their indexes in 24 bits. */
const rowsMax = 0xffffff;
const two24 = 0x1000000;
/** Number of key bytes used in each sorting step. */
const sortStepBytes = 3;
/** Fewer keys than this are compared one by one. */
const fewKeys = 24;
/**
 * Keys that are still tied after this many steps are compared in full. Keys that are prefixes of each other, such as
 * deep paths, would otherwise need a step for every few bytes.
 */
const stepsMax = 16;
const bytesMin = 64 * 1024;
const fetchedRows = 32;
const cacheLineBytes = 64;
/** Below this size, a loop copies faster than a native call. */
const shortCopy = 96;
/** Below this size in bytes, a loop that copies four bytes at a time is faster than a native call. */
const wordCopy = 256;

export class IndexEntryBatch implements SortedEntryRun {
  readonly #bytesMax: number;
  bytes: Buffer<ArrayBuffer>;
  view: DataView;
  #used = 0;
  #starts = new Uint32Array(1024);
  #count = 0;
  /** Entry indexes in sorted order. */
  #order = new Uint32Array(0);
  /** The numeric sort keys. Each packs a few bytes of an entry's key together with the entry's index. */
  #words = new Float64Array(0);
  #next = 0;
  commonBytes = 0;
  /** Keeps the compiler from optimising away the reads in `#prefetch`. */
  fetched = 0;

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
    this.bytes = Buffer.allocUnsafeSlow(Math.min(bytesMin, bytesMax));
    this.view = toDataView(this.bytes);
  }

  get isEmpty(): boolean {
    return this.#count === 0;
  }

  /** Whether there is space for one more entry. An empty batch takes a key of any size. */
  hasSpace(keyBytes: number): boolean {
    return (
      this.#count === 0 ||
      (this.#used + entryKeyOffset + keyBytes + versionPayloadBytesMax <= this.#bytesMax && this.#count < rowsMax)
    );
  }

  /** Copies the entry, its key included. */
  add({ key, main, sub, tombstone, segment, offset, size, lease, version, createRevision }: KeyIndexEntry): void {
    this.#add(key, 0, key.length, main, sub, tombstone, segment, offset, size, lease, version, createRevision);
  }

  /** Like `add`, for a row record. */
  addRow(row: RowRecordReader): void {
    const { bytes, keyAt, keyEnd, main, sub, tombstone, segment, offset, size, lease, version, createRevision } = row;
    this.#add(bytes, keyAt, keyEnd, main, sub, tombstone, segment, offset, size, lease, version, createRevision);
  }

  #add(
    bytes: Uint8Array,
    keyAt: number,
    keyEnd: number,
    main: number,
    sub: number,
    tombstone: boolean,
    segment: number,
    offset: number,
    size: number,
    lease: bigint,
    version: number,
    createRevision: number,
  ): void {
    const keyBytes = keyEnd - keyAt;
    const payload = entryKeyOffset + keyBytes;
    const at = this.#reserve(payload + versionPayloadBytesMax);
    const view = this.view;
    const cell = at + entryCellOffset;
    const now = tombstone ? 0n : lease;
    const payloadBytes = writeVersionPayload(
      view,
      at + payload,
      main,
      segment,
      offset,
      size,
      now,
      version,
      createRevision,
    );
    view.setUint32(at, keyBytes, true);
    view.setUint8(cell, versionCellFlags(tombstone, now, version));
    // This 16-bit field may overflow for a long key. That is harmless, since the 32-bit key size written above is used
    // instead.
    view.setUint16(cell + inlineKeyLengthOffset, keyBytes, true);
    view.setUint16(cell + mainRevHighOffset, Math.floor(main / two32), true);
    view.setUint32(cell + mainRevLowOffset, main % two32, true);
    view.setUint32(cell + subRevOffset, sub, true);
    view.setUint16(cell + payloadLengthOffset, payloadBytes, true);
    if (keyBytes > shortCopy) this.bytes.set(bytes.subarray(keyAt, keyEnd), at + entryKeyOffset);
    else for (let to = at + entryKeyOffset, i = 0; i < keyBytes; i++) this.bytes[to + i] = bytes[keyAt + i] as number;
    this.#used = at + payload + payloadBytes;
  }

  /** @returns the offset of the space reserved for an entry of this size */
  #reserve(size: number): number {
    const at = this.#used;
    if (at + size > this.bytes.length) {
      const larger = Buffer.allocUnsafeSlow(Math.max(at + size, Math.min(this.bytes.length * 2, this.#bytesMax)));
      this.bytes.copy(larger, 0, 0, at);
      this.bytes = larger;
      this.view = toDataView(larger);
    }
    if (this.#count === this.#starts.length) {
      const starts = new Uint32Array(this.#count * 2);
      starts.set(this.#starts);
      this.#starts = starts;
    }
    this.#starts[this.#count++] = at;
    return at;
  }

  /** Sorts the entries. `next` then goes to the first one. */
  sort(): void {
    const count = this.#count;
    if (this.#order.length < count) {
      this.#order = new Uint32Array(count);
      this.#words = new Float64Array(count);
    }
    for (let i = 0; i < count; i++) this.#order[i] = count - 1 - i;
    this.commonBytes = this.#commonBytes(0, count, 0);
    this.#sortPart(0, count, this.commonBytes, stepsMax);
    this.#next = 0;
  }

  get at(): number {
    return this.#starts[this.#order[this.#next - 1] as number] as number;
  }

  next(): boolean {
    if (this.#next % fetchedRows === 0) this.#prefetch();
    return this.#next++ < this.#count;
  }

  /** Prefetches the next entries, which are scattered in memory, so that the CPU overlaps their cache misses. */
  #prefetch(): void {
    const { bytes } = this;
    const last = bytes.length - 1;
    let sum = 0;
    for (let i = this.#next; i < Math.min(this.#count, this.#next + fetchedRows); i++) {
      const at = this.#starts[this.#order[i] as number] as number;
      sum += (bytes[at] as number) + (bytes[Math.min(last, at + cacheLineBytes)] as number);
    }
    this.fetched = sum;
  }

  clear(): void {
    this.#used = 0;
    this.#count = 0;
  }

  close(): void {
    this.clear();
  }

  /** Sorts the entries in [from, to), whose keys are equal up to `depth`, in at most `steps` steps. */
  #sortPart(from: number, to: number, depth: number, steps: number): void {
    if (to - from < fewKeys) {
      this.#sortFew(from, to, depth);
      return;
    }
    if (steps === 0) {
      this.#order.subarray(from, to).sort((a, b) => this.#compare(a, b, depth));
      return;
    }
    const [order, words] = [this.#order, this.#words];
    const common = this.#commonBytes(from, to, depth);
    for (let i = from; i < to; i++) words[i] = this.#wordAt(order[i] as number, common);
    words.subarray(from, to).sort();
    for (let i = from; i < to; i++) order[i] = rowsMax - ((words[i] as number) % two24);
    for (let i = from; i < to;) {
      const word = Math.floor((words[i] as number) / two24);
      let end = i + 1;
      while (end < to && Math.floor((words[end] as number) / two24) === word) end++;
      // Sort a group of tied entries further only if their keys have more bytes. Keys that ended within this step are
      // equal, and are already ordered by their entry indexes.
      if (end - i > 1 && word % (sortStepBytes + 1) === sortStepBytes)
        this.#sortPart(i, end, common + sortStepBytes, steps - 1);
      i = end;
    }
  }

  /**
   * Builds an entry's numeric sort key. From most to least significant, it packs up to three key bytes starting at
   * `depth`, the number of those bytes, and the entry's index, inverted so that the newest entry sorts first.
   */
  #wordAt(row: number, depth: number): number {
    const bytes = this.bytes;
    const start = this.#starts[row] as number;
    const length = this.view.getUint32(start, true);
    const at = start + entryKeyOffset + depth;
    const left = Math.min(sortStepBytes, length - depth);
    const a = left > 0 ? (bytes[at] as number) : 0;
    const b = left > 1 ? (bytes[at + 1] as number) : 0;
    const c = left > 2 ? (bytes[at + 2] as number) : 0;
    return (((a << 16) | (b << 8) | c) * (sortStepBytes + 1) + left) * two24 + rowsMax - row;
  }

  /** Length of the prefix shared by all keys in [from, to). */
  #commonBytes(from: number, to: number, depth: number): number {
    const { view } = this;
    const first = this.#starts[this.#order[from] as number] as number;
    let end = Infinity;
    for (let i = from; i < to; i++)
      end = Math.min(end, view.getUint32(this.#starts[this.#order[i] as number] as number, true));
    for (let i = from + 1; i < to && end > depth; i++) {
      const start = this.#starts[this.#order[i] as number] as number;
      end = firstDifference(view, first + entryKeyOffset, view, start + entryKeyOffset, depth, end);
    }
    return end;
  }

  #sortFew(from: number, to: number, depth: number): void {
    const order = this.#order;
    for (let i = from + 1; i < to; i++) {
      const row = order[i] as number;
      let k = i;
      for (; k > from; k--) {
        const before = order[k - 1] as number;
        if (this.#compare(before, row, depth) < 0) break;
        order[k] = before;
      }
      order[k] = row;
    }
  }

  /** Compares two entries, whose keys are equal up to `depth`. The newer version of a key comes first. */
  #compare(a: number, b: number, depth: number): number {
    const starts = this.#starts;
    return compareEntryKeys(this, starts[a] as number, this, starts[b] as number, depth) || b - a;
  }
}

export type IndexEntryBuffer = Pick<SortedEntryRun, 'bytes' | 'view'>;

/** Compares the keys of two entries, which are equal up to `depth`. */
export function compareEntryKeys(
  a: IndexEntryBuffer,
  aAt: number,
  b: IndexEntryBuffer,
  bAt: number,
  depth: number,
): number {
  const aLength = a.view.getUint32(aAt, true);
  const bLength = b.view.getUint32(bAt, true);
  const end = aLength < bLength ? aLength : bLength;
  const i = firstDifference(a.view, aAt + entryKeyOffset, b.view, bAt + entryKeyOffset, depth, end);
  return i < end
    ? a.view.getUint8(aAt + entryKeyOffset + i) - b.view.getUint8(bAt + entryKeyOffset + i)
    : aLength - bLength;
}

/** The first offset in [from, to) at which two keys differ; `to` if there is none. */
function firstDifference(a: DataView, aAt: number, b: DataView, bAt: number, from: number, to: number): number {
  let i = from;
  while (i + 4 <= to && a.getInt32(aAt + i, true) === b.getInt32(bAt + i, true)) i += 4;
  while (i < to && a.getUint8(aAt + i) === b.getUint8(bAt + i)) i++;
  return i;
}

/**
 * Returns the six bytes of the current entry's key that follow the first `common` bytes, as a number that sorts like
 * those bytes.
 */
export function entryKeySortPrefix({ bytes, view, at }: SortedEntryRun, common: number): number {
  const from = at + entryKeyOffset + common;
  const left = view.getUint32(at, true) - common;
  if (left >= 6) return view.getUint16(from) * two32 + view.getUint32(from + 2);
  let start = 0;
  for (let i = 0; i < 6; i++) start = start * 256 + (i < left ? (bytes[from + i] as number) : 0);
  return start;
}

/** Number of bytes that all keys of these runs have in common. Each run is at its first entry. */
export function commonKeyPrefixBytes(runs: readonly SortedEntryRun[]): number {
  const [first] = runs;
  if (first === undefined) return 0;
  let common = first.commonBytes;
  for (const run of runs) {
    const end = Math.min(common, run.commonBytes);
    for (common = 0; common < end; common++)
      if (first.bytes[first.at + entryKeyOffset + common] !== run.bytes[run.at + entryKeyOffset + common]) break;
  }
  return common;
}

/** Copies a part of a run's entry to another buffer. For most entries, a loop is faster than a native call. */
export function copyEntryBytes(
  { bytes, view }: IndexEntryBuffer,
  at: number,
  to: IndexEntryBuffer,
  target: number,
  size: number,
): void {
  if (size > wordCopy) {
    bytes.copy(to.bytes, target, at, at + size);
    return;
  }
  let i = 0;
  for (; i + 4 <= size; i += 4) to.view.setInt32(target + i, view.getInt32(at + i, true), true);
  for (; i < size; i++) to.view.setUint8(target + i, view.getUint8(at + i));
}

/** A new buffer for entries. */
export function allocateEntryBuffer(size: number): IndexEntryBuffer {
  const bytes = Buffer.allocUnsafeSlow(size);
  return { bytes, view: toDataView(bytes) };
}

/** Size of the entry that begins at `at`. */
export function indexEntryBytes(view: DataView, at: number): number {
  return entryKeyOffset + view.getUint32(at, true) + view.getUint16(at + entryCellOffset + payloadLengthOffset, true);
}

/** Decodes the current entry of a sorted input. The returned key shares memory with the input's buffer. */
export function decodeIndexEntry({ bytes, view, at }: SortedEntryRun): KeyIndexEntry {
  const key = bytes.subarray(at + entryKeyOffset, at + entryKeyOffset + view.getUint32(at, true));
  const payload = at + entryKeyOffset + key.length;
  const flags = view.getUint8(at + entryCellOffset);
  const main = entryMainRevision(view, at);
  const isCounted = (flags & indexCellFlag.counted) !== 0;
  const counts =
    view.getUint16(at + entryCellOffset + payloadLengthOffset, true) > basePayloadBytes(flags)
      ? payload + basePayloadBytes(flags)
      : undefined;
  return {
    key,
    main,
    sub: entrySubRevision(view, at),
    tombstone: (flags & indexCellFlag.tombstone) !== 0,
    segment: view.getUint32(payload, true),
    offset: view.getUint32(payload + 4, true),
    size: view.getUint32(payload + 8, true),
    lease: flags & indexCellFlag.lease ? view.getBigInt64(payload + 12) : 0n,
    version: counts === undefined ? Number(isCounted) : view.getUint32(counts, true),
    createRevision:
      counts === undefined ? main : view.getUint16(counts + 4, true) * two32 + view.getUint32(counts + 6, true),
  };
}

/** The main revision of an entry. */
export function entryMainRevision(view: DataView, at: number): number {
  return (
    view.getUint16(at + entryCellOffset + mainRevHighOffset, true) * two32 +
    view.getUint32(at + entryCellOffset + mainRevLowOffset, true)
  );
}
export function entrySubRevision(view: DataView, at: number): number {
  return view.getUint32(at + entryCellOffset + subRevOffset, true);
}

export function toDataView(b: Buffer): DataView {
  return new DataView(b.buffer, b.byteOffset, b.length);
}
