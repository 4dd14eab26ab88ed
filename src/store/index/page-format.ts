/**
 * The format of the index files. Everything in them can be rebuilt from the revision log. All
 * numbers are little-endian.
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
 * Payload of the key tree: u32 segment, u32 offset and u32 size of the row in the revision log
 * (where it was first written), [8 bytes lease], [u32 version, u16 and u32 create revision, high
 * and low part]. With flag 32 but without the last field, the row created its key, so its version
 * is 1. Only the newest version of a key has the last field, so that the next put need not read the
 * row. A program that does not know this field reads everything else correctly, and does not set
 * the flag, so this is not a separate layout.
 *
 * A large index has several key trees (`run.ts`), and a filter for most of them (`key-filter.ts`).
 *
 * Lease tree: key = lease id (8 bytes, big-endian) + key, no payload. Bucket tree: key = bucket
 * number (1 byte) + key, payload = value.
 *
 * Bitmap page: bits from byte 16 on. Bit i is set when the row that starts in the i-th 32 bytes of
 * a stretch of a log file is dead. Filters of key trees consist of pages of this type as well.
 */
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

/** The offsets of a cell's fields. Each of the last three exists only in leaf cells or only in branch cells. */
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
 * The number of bytes of a long key that a cell stores inline if it shares the key's overflow pages with another
 * version. This keeps the size of a version independent of the key length. A page with such cells has a common prefix
 * of at most `sharedPrefixMax` bytes, because each slot stores the four key bytes that follow the prefix.
 */
export const sharedKeyInlineBytes = 64;
export const sharedPrefixMax = sharedKeyInlineBytes - 4;
export const inlinePayloadBytesMax = 512;

/**
 * The page layout versions; the number is the last digit of the checkpoint's magic. Each layout is a superset of the
 * previous one. A release that does not know a layout rebuilds the index, so a store uses the first layout until it has
 * long keys shared between versions, or several key trees. Layout 5 had different filters; such an index is rebuilt.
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
export class IndexPageError extends Error {
  readonly code = 'index-page';
  readonly path: string;
  readonly offset: number;

  constructor(options: { path: string; offset: number; what: string; cause?: unknown }) {
    super(`${options.path}: offset ${options.offset}: ${options.what}`, { cause: options.cause });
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
