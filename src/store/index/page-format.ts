/**
 * The format of the index files. The index maps each version of a key to its row in the revision log. It consists of
 * B+trees, whose entries are called cells. Everything in the files can be rebuilt from the revision log. All numbers
 * are little-endian.
 *
 * `index.pages` is an array of slots with 4096 bytes each. Pages have logical numbers; the page
 * table (in `index.ckpt`) contains the slot and the CRC-32 of each page. (`zlib.crc32` over all
 * 4096 bytes is native, and three times as fast as CRC-32C in JavaScript.) A page that has changed
 * since the last checkpoint is written to a slot that this checkpoint does not use. So the
 * checkpoint stays valid until the next one is durable.
 *
 * Page header, 16 bytes:
 *
 *   0 u32  page number, to detect misdirected writes
 *   4 u8   type: 1 leaf, 2 branch, 3 overflow, 4 bitmap
 *   5 u8   0
 *   6 u16  leaf, branch: number of cells; overflow: number of used bytes
 *   8 u16  leaf, branch: start of the cell area (4096 when empty)
 *          overflow, u32: in the first page of a chain, how many more cells refer to it
 *  10 u16  leaf, branch: bytes of dead cells in the cell area
 *  12 u32  leaf, branch: number of leading bytes that all keys of the page share (without the first
 *          cell of a branch); overflow: next page of the chain, 0 = last
 *
 * Leaf and branch: a slot array follows the header, in the order of the cells; cells fill the page
 * from its end. A slot contains the u16 offset of the cell and a u32 "head": the next four bytes of
 * the key after the shared ones, big-endian, with zeros after its end. A search mostly compares
 * heads, which are adjacent, and reads few cells, which are not: most of its time is spent waiting
 * for memory.
 *
 * Cell order: keys ascending, and revisions descending within a key, so the newest version comes
 * first.
 *
 * Leaf cell:
 *
 *   0 u8   flags: 1 tombstone, 2 newest version of its key in this tree, 4 long key, 8 long
 *          payload, 16 payload has a lease id, 32 the version count is known, 64 an older key tree
 *          has the key, and not as a tombstone; only together with 2
 *   1 u16  number of inline key bytes: all of a short key, 400 of a long one, or 64 when the cell
 *          shares its overflow pages with another version
 *   3 u16, 5 u32  main revision, high and low part; 9 u32: sub revision (0 in trees without
 *                 revisions)
 *  13 u16  number of payload bytes
 *  15      inline key; for a long key followed by: u32 key length, u32 first overflow page of the
 *          whole key payload; a long payload is: u32 length, u32 first overflow page
 *
 * Branch cell:
 *
 *   0 u8   flags: 4 long key;  1 u16  number of inline key bytes;  3, 5, 9  revision, as above
 *  13 u32  child page;  17 u32  number of cells below the child that are the newest version and no
 *                               tombstone, less the number of cells with flag 64; modulo 2^32
 *  21      inline key, of a long one always 400 bytes
 *
 * The child contains the cells from the branch cell's key and revision up to those of the next
 * branch cell. The first branch cell has no lower bound.
 *
 * Payload of the key tree: u32 segment, u32 offset and u32 size of the row in the revision log (where it was first
 * written), [8 bytes lease], [u32 version, u16 and u32 create revision, high and low part]. Only the newest version of
 * a key has the last field, which saves the next put from reading the row. If flag 32 is set but the field is absent,
 * the row created its key, so its version is 1. The field needs no layout version of its own: a release that does not
 * know it reads everything else correctly, and never sets the flag.
 *
 * A large index has several key trees (`run.ts`), and a Bloom filter for most of them (`key-filter.ts`).
 *
 * Lease tree: key = lease id (8 bytes, big-endian) + key, no payload. Bucket tree: key = bucket
 * number (1 byte) + key, payload = value.
 *
 * Bitmap page: bits from byte 16 on. Each page describes one region of a log file. Bit i is set when the row that
 * starts in the i-th 32 bytes of that region is dead (removed by a compaction). The Bloom filters of key trees consist
 * of pages of this type as well.
 */
import { ErrorWithReason } from '../../base/error-with-reason.ts';

export const indexPageBytes = 4096;
export const indexPageHeaderBytes = 16;
export const cellSlotBytes = 6;
export const overflowDataBytes = indexPageBytes - indexPageHeaderBytes;
/** Number of bits in one bitmap page. */
export const bitsPerBitmapPage = (indexPageBytes - indexPageHeaderBytes) * 8;

/** Fields of a page's header. */
export const pageTypeOffset = 4;
// Leaves and branches: number of cells, start of the cell area, its dead bytes, common prefix.
export const cellCountOffset = 6;
export const cellAreaOffset = 8;
export const deadBytesOffset = 10;
export const prefixLengthOffset = 12;
// Overflow pages: bytes used, number of additional cells that refer to the chain, next page number.
export const overflowUsedOffset = 6;
export const overflowRefCountOffset = 8;
export const overflowNextOffset = 12;

/**
 * The byte offsets of a cell's fields. Only leaf cells have a payload length; only branch cells have a child page and a
 * live key count.
 */
export const inlineKeyLengthOffset = 1;
export const mainRevHighOffset = 3;
export const mainRevLowOffset = 5;
export const subRevOffset = 9;
export const payloadLengthOffset = 13;
export const childPageOffset = 13;
export const liveCountOffset = 17;

export const indexPageType = { leaf: 1, branch: 2, overflow: 3, bitmap: 4 } as const;

export const indexCellFlag = {
  tombstone: 1,
  newest: 2,
  longKey: 4,
  longPayload: 8,
  lease: 16,
  counted: 32,
  olderLive: 64,
} as const;
export const leafCellHeaderBytes = 15;
export const branchCellHeaderBytes = 21;
/** Longer keys use overflow pages, so that at least eight cells fit in a page. */
export const inlineKeyBytesMax = 400;
/**
 * The number of bytes of a long key that a cell stores inline when it shares the key's overflow pages with another
 * version. The size of such a cell therefore does not depend on the key length.
 *
 * In a page with such cells, the recorded common key prefix is at most `sharedPrefixMax` bytes. That leaves four inline
 * bytes after the prefix, which the page's slot array needs for searches.
 */
export const sharedKeyInlineBytes = 64;
export const sharedPrefixMax = sharedKeyInlineBytes - 4;
export const inlinePayloadBytesMax = 512;

/**
 * The versions of the page layout, each a superset of the previous one. The version is stored as the last digit of the
 * checkpoint file's magic.
 *
 * A release that does not know a layout has to rebuild the index. To avoid that, a store stays on `plain` until
 * versions share a long key (`sharedKeys`) or it has several key trees (`runs`). Layout 5 had different Bloom filters;
 * an index in that layout is rebuilt.
 */
export const indexPageLayout = { plain: 3, sharedKeys: 4, runs: 6 } as const;

/**
 * A revision higher than any stored one. Versions are ordered newest first, so it sorts before all versions of a key.
 */
export const mainRevisionSentinel = 2 ** 48 - 1;
export const subRevisionSentinel = 0xffffffff;

/**
 * An index page differs from what was written, or cannot be read (`cause` then has the reason: EIO,
 * EACCES, EMFILE, …). The index must be rebuilt from the log; no data is lost.
 */
export class IndexPageError extends ErrorWithReason {
  readonly code = 'index-page';
  readonly path: string;
  readonly offset: number;

  constructor(options: { path: string; offset: number; what: string; reason?: string; cause?: unknown }) {
    super(`${options.path}: offset ${options.offset}: ${options.what}`, {
      cause: options.cause,
      reason: options.reason,
    });
    this.path = options.path;
    this.offset = options.offset;
  }
}

/** The index has to be rebuilt, which the next open does. No data is lost. */
export class IndexRebuildNeededError extends Error {
  readonly code = 'index-lost';
  readonly path: string;

  constructor(path: string, cause: IndexPageError) {
    super(`${path}: the index is invalid and will be rebuilt at the next start: ${cause.message}`, { cause });
    this.path = path;
  }
}
