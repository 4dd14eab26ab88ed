/**
 * A Bloom filter, stored in bitmap pages, that rules out keys that are not in a tree, so that looking up a new key
 * reads no page of a large tree. All bits of a key are in one 64-byte block (one cache line).
 *
 * The filter of a large tree is partitioned by key range. A merge adds keys in order, so it changes one partition at a
 * time, and checkpoints do not write the whole filter repeatedly.
 *
 * The hash and the choice of bits are part of the index format: changing them requires a new `indexPageLayout`.
 */
import { compareBytes } from '../../base/bytes.ts';
import { inlineKeyBytesMax, indexPageBytes, indexPageType } from './page-format.ts';
import { cacheFrameOffset, cacheFrameChunk, type IndexPageStore } from './page-store.ts';

/**
 * Bloom filter sizing. With 12 bits per key and 7 hash functions, the false positive rate is 1 in 240; with 20 bits it
 * is 1 in 3,000. A filter gets 20 bits per key if it is small compared with the cache.
 */
const bitsPerKeyMin = 12;
const bitsPerKeyMax = 20;
const smallShare = 1 / 8;
const bitsSet = 7;
const blockBytes = 64;
/** The first block of a page holds the page header and no filter bits. */
const blocksPerPage = indexPageBytes / blockBytes - 1;
const bitsPerPage = blocksPerPage * blockBytes * 8;

/** The state of a filter in a checkpoint. */
export interface BloomFilterState {
  /** Bitmap pages, the same number for each partition; 0 for a page with no bits set. */
  readonly pages: readonly number[];
  /** The lower bound of each partition except the first, in base64. */
  readonly bounds: readonly string[];
  /** Number of keys that a partition is sized for. */
  readonly partKeys: number;
  /** Number of keys that were added. */
  readonly keys: number;
}

export class KeyBloomFilter {
  readonly #store: IndexPageStore;
  readonly #pages: number[];
  readonly #partKeys: number;
  readonly #partPages: number;
  readonly #bounds: string[] = [];
  /** The lower bounds of all partitions, concatenated, and the offsets at which they start and end. */
  #boundBytes: Buffer;
  readonly #boundsAt = [0];
  /** Number of keys that were added. */
  keys: number;

  constructor(store: IndexPageStore, { pages, bounds, partKeys, keys }: BloomFilterState) {
    this.#store = store;
    this.#pages = [...pages];
    this.#partKeys = partKeys;
    this.#partPages = pages.length / (bounds.length + 1);
    this.keys = keys;
    const decoded = bounds.map((bound) => Buffer.from(bound, 'base64'));
    this.#boundBytes = Buffer.concat(decoded);
    for (const bound of decoded) this.#addBound(bound);
  }

  /**
   * Creates an empty filter. With more than `keysMax` keys it stays correct, but has more false positives.
   *
   * @param partKeysMax  maximum number of keys per partition. May be less than `keysMax` only if the keys will be added
   * in order
   */
  static create(store: IndexPageStore, keysMax: number, partKeysMax = keysMax): KeyBloomFilter {
    const partKeys = keysMax <= partKeysMax ? keysMax : Math.ceil(keysMax / Math.ceil(keysMax / partKeysMax));
    const bitsPerKey = Math.max(bitsPerKeyMin, Math.min(bitsPerKeyMax, (store.cacheBytes * 8 * smallShare) / keysMax));
    const partPages = Math.max(1, Math.ceil((partKeys * bitsPerKey) / bitsPerPage));
    return new KeyBloomFilter(store, { pages: new Array<number>(partPages).fill(0), bounds: [], partKeys, keys: 0 });
  }

  get state(): BloomFilterState {
    return { pages: [...this.#pages], bounds: [...this.#bounds], partKeys: this.#partKeys, keys: this.keys };
  }

  /** Whether the filter holds as many keys as its partitions were sized for. */
  get isFull(): boolean {
    return this.keys >= (this.#bounds.length + 1) * this.#partKeys;
  }

  /**
   * Starts a new partition for `next` and greater keys. `last` is the greatest key so far. The partition's lower bound
   * is a prefix of `next` of limited length; if that prefix does not sort after `last`, no partition is started.
   */
  divide(last: Uint8Array, next: Buffer): void {
    const bound = next.subarray(0, inlineKeyBytesMax);
    if (compareBytes(last, bound) >= 0) return;
    this.#boundBytes = Buffer.concat([this.#boundBytes, bound]);
    this.#addBound(bound);
    for (let i = 0; i < this.#partPages; i++) this.#pages.push(0);
  }

  /** Adds a key to the last partition. */
  add(hash: number): void {
    this.keys++;
    const store = this.#store;
    store.beginOp();
    const at = this.#bitPosition(this.#bounds.length, hash);
    if (this.#pages[at] === 0) this.#pages[at] = store.allocate(indexPageType.bitmap);
    const f = store.touch(this.#pages[at] as number);
    const b = store.chunks[cacheFrameChunk(f)] as Buffer;
    const block = cacheFrameOffset(f) + blockOffset(hash);
    for (let i = 0, dice = mix(hash) | 0; i < bitsSet; i++, dice = nextBitHash(dice)) {
      const byte = block + (dice >>> 26);
      b[byte] = (b[byte] as number) | (1 << ((dice >>> 23) & 7));
    }
  }

  /** Whether the tree may contain the key. False means that it certainly does not. */
  has(key: Uint8Array, hash: number): boolean {
    const page = this.pageForKey(key, hash);
    if (page === 0) return false;
    this.#store.beginOp();
    return hasBits(this.#store, this.#store.fetch(page), hash);
  }

  /** The page with the bits of a key; 0 if none of them is set. */
  pageForKey(key: Uint8Array, hash: number): number {
    return this.#pages[this.#bitPosition(this.#findPartition(key), hash)] as number;
  }

  /** Frees the filter partitions that lie entirely below `key`. Called when the tree no longer has keys below it. */
  freeBefore(key: Uint8Array): void {
    this.#freePages(this.#findPartition(key) * this.#partPages);
  }

  free(): void {
    this.#freePages(this.#pages.length);
  }

  #freePages(count: number): void {
    for (let i = 0; i < count; i++) if (this.#pages[i] !== 0) this.#store.free(this.#pages[i] as number);
    this.#pages.fill(0, 0, count);
  }

  #addBound(bound: Buffer): void {
    this.#bounds.push(bound.toString('base64'));
    this.#boundsAt.push((this.#boundsAt.at(-1) as number) + bound.length);
  }

  /**
   * Finds a key's partition by binary search over the partition bounds. Comparisons skip the prefix that the key is
   * known to share with both enclosing bounds.
   */
  #findPartition(key: Uint8Array): number {
    const b = this.#boundBytes;
    let low = 0;
    let high = this.#bounds.length;
    let sharedLow = 0;
    let sharedHigh = 0;
    while (low < high) {
      const middle = (low + high) >>> 1;
      const from = this.#boundsAt[middle] as number;
      const length = (this.#boundsAt[middle + 1] as number) - from;
      const both = Math.min(length, key.length);
      let i = Math.min(sharedLow, sharedHigh);
      while (i < both && b[from + i] === key[i]) i++;
      if (i < both ? (b[from + i] as number) < (key[i] as number) : length <= key.length) {
        low = middle + 1;
        sharedLow = i;
      } else {
        high = middle;
        sharedHigh = i;
      }
    }
    return low;
  }

  #bitPosition(part: number, hash: number): number {
    return part * this.#partPages + Math.floor((hash * this.#partPages) / 4294967296);
  }
}

/**
 * Looks up a key in the filters of several trees. Memory latency dominates, so each step is done for all filters before
 * the next step, which lets the CPU overlap the cache misses.
 */
export class BloomFilterBatchLookup {
  readonly #store: IndexPageStore;
  /**
   * Scratch space with one entry per tree. In successive steps it holds the number of the filter page, then that page's
   * cache frame, and finally 1 if the tree may contain the key.
   */
  readonly #positions: number[] = [];
  /** Keeps the compiler from optimising away the reads that only prefetch blocks. */
  loaded = 0;

  constructor(store: IndexPageStore) {
    this.#store = store;
  }

  /** @returns for each tree, 0 if it certainly does not have the key. Valid until the next call */
  mayContain(trees: readonly { readonly filter: KeyBloomFilter | undefined }[], key: Uint8Array): readonly number[] {
    const store = this.#store;
    const positions = this.#positions;
    const count = trees.length;
    const hash = murmurHashKey(key);
    const block = blockOffset(hash);
    store.beginOp();
    for (let i = 0; i < count; i++) positions[i] = trees[i]?.filter?.pageForKey(key, hash) ?? 0;
    for (let i = 0; i < count; i++) positions[i] = positions[i] === 0 ? -1 : store.fetch(positions[i] as number);
    let loaded = 0;
    for (let i = 0; i < count; i++) {
      const f = positions[i] as number;
      if (f >= 0) loaded |= (store.chunks[cacheFrameChunk(f)] as Buffer)[cacheFrameOffset(f) + block] as number;
    }
    this.loaded = loaded;
    for (let i = 0; i < count; i++) {
      const f = positions[i] as number;
      positions[i] = (f < 0 ? trees[i]?.filter === undefined : hasBits(store, f, hash)) ? 1 : 0;
    }
    return positions;
  }
}

/** Whether all of a key's Bloom filter bits are set in the filter page held by the given cache frame. */
function hasBits(store: IndexPageStore, frame: number, hash: number): boolean {
  const b = store.chunks[cacheFrameChunk(frame)] as Buffer;
  const block = cacheFrameOffset(frame) + blockOffset(hash);
  for (let i = 0, dice = mix(hash) | 0; i < bitsSet; i++, dice = nextBitHash(dice))
    if (((b[block + (dice >>> 26)] as number) & (1 << ((dice >>> 23) & 7))) === 0) return false;
  return true;
}

/** Offset of a key's block in its page. The page depends on the high bits of the hash. */
function blockOffset(hash: number): number {
  return (1 + (((hash & 0xffff) * blocksPerPage) >>> 16)) * blockBytes;
}

/** Derives the next hash for a key's Bloom filter bits. The top nine bits of each hash select one bit in the block. */
function nextBitHash(dice: number): number {
  return (Math.imul(dice, 0x2c9277b5) + 0x3c6ef35f) | 0;
}

/** MurmurHash3 (x86, 32 bits, seed 0) of a key, which is `b[from, to)`. */
export function murmurHashKey(b: Uint8Array, from = 0, to = b.length): number {
  let h = 0;
  let i = from;
  for (; i + 4 <= to; i += 4) {
    const word =
      (b[i] as number) | ((b[i + 1] as number) << 8) | ((b[i + 2] as number) << 16) | ((b[i + 3] as number) << 24);
    h ^= scramble(word);
    h = (Math.imul((h << 13) | (h >>> 19), 5) + 0xe6546b64) | 0;
  }
  let rest = 0;
  for (let shift = 0; i < to; i++, shift += 8) rest |= (b[i] as number) << shift;
  h ^= scramble(rest);
  return mix(h ^ (to - from));
}

function scramble(word: number): number {
  const k = Math.imul(word, 0xcc9e2d51);
  return Math.imul((k << 15) | (k >>> 17), 0x1b873593);
}

/** Avalanche step: makes each input bit affect all output bits. */
function mix(word: number): number {
  let h = word;
  h = Math.imul(h ^ (h >>> 16), 0x85ebca6b);
  h = Math.imul(h ^ (h >>> 13), 0xc2b2ae35);
  return (h ^ (h >>> 16)) >>> 0;
}
