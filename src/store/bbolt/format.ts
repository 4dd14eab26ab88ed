/**
 * The bbolt file format, version 2, as far as etcd uses it. All numbers are little-endian. Files
 * written here have pages of 4096 bytes.
 *
 *   page      0 id u64 | 8 flags u16 | 10 count u16 | 12 overflow u32 (further pages of this run)
 *             16 elements, then their keys and values
 *   leaf      0 flags u32 (1: the value is a bucket) | 4 pos u32 (of the key, from this element on)
 *             8 ksize u32 | 12 vsize u32; the value follows the key
 *   branch    0 pos u32 | 4 ksize u32 | 8 page u64; the key is the first one of the child
 *   bucket    0 root page u64, 0 for an inline bucket | 8 sequence u64
 *             16 an inline bucket's leaf page
 *   meta      at offset 16 of pages 0 and 1:
 *             0 magic u32 | 4 version u32 | 8 page size u32 | 12 flags u32 | 16 root page u64
 *             24 sequence u64 | 32 freelist page u64 | 40 pages in use u64 | 48 transaction id u64
 *             56 checksum u64: FNV-1a of the 56 bytes before
 *
 * The valid meta page with the higher transaction id counts. If all bits of the freelist page
 * number are set, no freelist is stored, and all pages without a reference are free. That is what
 * etcd does on Linux.
 */
export const boltPageBytes = 4096;
export const boltPageHeaderBytes = 16;
export const boltElementHeaderBytes = 16;
export const boltBucketHeaderBytes = 16;
export const boltMetaBytes = 64;

export const BoltPageFlag = { branch: 0x01, leaf: 0x02, meta: 0x04, freelist: 0x10 } as const;
export const boltBucketLeafFlag = 0x01;

const magic = 0xed0cdaed;
const version = 2;
const checksumAt = 56;
/** Marks a file whose freelist is not stored. */
const noFreelist = 0xffffffffffffffffn;

export interface BoltMeta {
  readonly pageBytes: number;
  readonly root: number;
  /** Number of the first page after those in use. */
  readonly pages: number;
  readonly txid: bigint;
}

export function writeBoltPageHeader(
  b: Buffer,
  at: number,
  page: { readonly id: number; readonly flags: number; readonly count: number; readonly overflow: number },
): void {
  writeU64(b, at, page.id);
  b.writeUInt16LE(page.flags, at + 8);
  b.writeUInt16LE(page.count, at + 10);
  b.writeUInt32LE(page.overflow, at + 12);
}

/** Encodes a whole meta page. */
export function encodeBoltMetaPage(id: number, meta: BoltMeta): Buffer {
  const b = Buffer.alloc(meta.pageBytes);
  writeBoltPageHeader(b, 0, { id, flags: BoltPageFlag.meta, count: 0, overflow: 0 });
  const at = boltPageHeaderBytes;
  b.writeUInt32LE(magic, at);
  b.writeUInt32LE(version, at + 4);
  b.writeUInt32LE(meta.pageBytes, at + 8);
  writeU64(b, at + 16, meta.root);
  b.writeBigUInt64LE(noFreelist, at + 32);
  writeU64(b, at + 40, meta.pages);
  b.writeBigUInt64LE(meta.txid, at + 48);
  b.writeBigUInt64LE(fnv1a64(b, at, at + checksumAt), at + checksumAt);
  return b;
}

/** Why bytes are not a meta page. */
export type BoltMetaProblem = 'not a bbolt file' | 'unknown version' | 'wrong checksum';

/**
 * Reads the meta fields at `at`, which follow the page header. Values beyond 2^53 are inexact, and fail later checks.
 */
export function decodeBoltMeta(b: Buffer, at: number): BoltMeta | BoltMetaProblem {
  if (at + boltMetaBytes > b.length || b.readUInt32LE(at) !== magic) return 'not a bbolt file';
  if (b.readUInt32LE(at + 4) !== version) return 'unknown version';
  if (b.readBigUInt64LE(at + checksumAt) !== fnv1a64(b, at, at + checksumAt)) return 'wrong checksum';
  return {
    pageBytes: b.readUInt32LE(at + 8),
    root: readU64(b, at + 16),
    pages: readU64(b, at + 40),
    txid: b.readBigUInt64LE(at + 48),
  };
}

export function writeU64(b: Buffer, at: number, value: number): void {
  b.writeUInt32LE(value % 0x100000000, at);
  b.writeUInt32LE(Math.floor(value / 0x100000000), at + 4);
}

/** Reads a little-endian u64. Inexact beyond 2^53, which no real page number reaches. */
export function readU64(b: Buffer, at: number): number {
  return b.readUInt32LE(at) + b.readUInt32LE(at + 4) * 0x100000000;
}

/** 64-bit FNV-1a. Slow, so use it only for a few dozen bytes. */
export function fnv1a64(b: Uint8Array, from: number, to: number): bigint {
  let hash = 0xcbf29ce484222325n;
  for (let i = from; i < to; i++) hash = BigInt.asUintN(64, (hash ^ BigInt(b[i] as number)) * 0x100000001b3n);
  return hash;
}
