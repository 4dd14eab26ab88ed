/**
 * Reads a bbolt file page by page, without trusting its content. Invalid content causes a
 * `BoltFormatError` with the file and page, but never a crash, an endless loop, or an entry that violates
 * the format. The format has no checksums for values; in a saved snapshot, the SHA-256 at its end
 * covers them.
 */
import { ErrorWithReason } from '../../base/error-with-reason.ts';
import { compareBytes } from '../../base/bytes.ts';
import { DiskError, type DiskFile } from '../../base/disk.ts';
import {
  boltBucketHeaderBytes,
  boltBucketLeafFlag,
  decodeBoltMeta,
  boltElementHeaderBytes,
  type BoltMeta,
  boltMetaBytes,
  BoltPageFlag,
  boltPageHeaderBytes,
  readU64,
  type BoltMetaProblem,
} from './format.ts';

/** The possible page sizes: bbolt uses the operating system's page size. */
const pageBytesMin = 1024;
const pageBytesMax = 64 * 1024;
/** Largest element that is read: far above any request limit in use, but small enough to fit in memory. */
const runBytesMax = 256 * 1024 * 1024;
/** Maximum read-ahead in bytes while pages are sequential in the file. */
const readAheadBytesMax = 256 * 1024;
/** Maximum depth of a tree: with at least two children per page, no file can have more levels. */
const depthMax = 64;

/** The file is corrupt, or not a bbolt file. */
export class BoltFormatError extends ErrorWithReason {
  readonly code = 'bolt-file';
  readonly path: string;
  readonly page: number | undefined;
  /** The file is not a bbolt file at all, as opposed to a corrupt one. */
  readonly isOtherFormat: boolean;

  constructor(options: {
    readonly path: string;
    readonly page?: number;
    readonly what: string;
    readonly reason?: string;
  }) {
    super(`${options.path}: ${options.page === undefined ? '' : `page ${options.page}: `}${options.what}`, {
      reason: options.reason,
    });
    this.path = options.path;
    this.page = options.page;
    this.isOtherFormat = options.page === undefined && options.what === ('not a bbolt file' satisfies BoltMetaProblem);
  }
}

/** Entries of one bucket in key order. */
export interface BoltCursor {
  /** Returns false at the end. @throws BoltFormatError */
  next(): boolean;
  /** Key and value are views; their memory is never changed. */
  readonly key: Uint8Array;
  readonly value: Uint8Array;
  /**
   * The underlying buffer, with the key at `keyAt` and the value directly after it. Lets callers avoid creating views.
   */
  readonly bytes: Buffer;
  readonly keyAt: number;
  readonly keyBytes: number;
  readonly valueBytes: number;
  /** Whether the entry continues on a further page, where the next entry's key follows it. */
  readonly endsBeforeKeyOnLaterPage: boolean;
  /** Skips a corrupt entry, so that the following keys need not sort after its key. Needs `onCorruption`. */
  reject(): void;
}

type Root = { readonly page: number } | { readonly inline: Buffer };

export interface BoltReaderOptions {
  /** Length of the database, if something else follows it in the file, such as a digest. */
  readonly bytes?: number | undefined;
  /**
   * Called for corrupt pages and entries, which are then skipped. Without this callback, they abort the traversal with
   * an error.
   */
  readonly onCorruption?: ((error: BoltFormatError) => void) | undefined;
}

export class BoltReader {
  readonly path: string;
  readonly onCorruption: BoltReaderOptions['onCorruption'];
  readonly meta: BoltMeta;
  readonly #file: DiskFile;
  readonly #buckets = new Map<string, Root>();
  #window: Buffer = Buffer.alloc(0);
  #windowAt = 0;
  #ahead = 0;

  /**
   * Finds the newest valid meta page and the buckets. The caller closes the file.
   *
   * @throws BoltFormatError, DiskError
   */
  constructor(file: DiskFile, options: BoltReaderOptions = {}) {
    this.path = file.path;
    this.onCorruption = options.onCorruption;
    this.#file = file;
    this.meta = readMeta(file, options.bytes ?? file.size());
    const cursor = new TreeCursor(this, { page: this.meta.root }, true);
    while (cursor.next()) {
      const { page, value } = cursor;
      if (value.length < boltBucketHeaderBytes)
        throw new BoltFormatError({
          path: this.path,
          page,
          what: 'a bucket without a header',
          reason: 'bucketHeaderMissing',
        });
      const b = Buffer.from(value.buffer, value.byteOffset, value.length);
      const root = readU64(b, 0);
      this.#buckets.set(
        Buffer.from(cursor.key).toString('latin1'),
        root === 0 ? { inline: Buffer.from(b.subarray(boltBucketHeaderBytes)) } : { page: root },
      );
    }
  }

  /** Names in byte order, as latin1 strings. */
  get buckets(): string[] {
    return [...this.#buckets.keys()];
  }

  /** The size that etcd reports: the total size of the pages in use. */
  get sizeBytes(): number {
    return this.meta.pages * this.meta.pageBytes;
  }

  /** Undefined when there is no such bucket. */
  cursor(bucket: string): BoltCursor | undefined {
    const root = this.#buckets.get(bucket);
    return root === undefined ? undefined : new TreeCursor(this, root, false);
  }

  /**
   * Reads page `id` with its overflow pages, and checks its header. @throws BoltFormatError, DiskError
   */
  run(id: number): Buffer {
    const { pageBytes, pages } = this.meta;
    if (id < 2 || id >= pages)
      throw new BoltFormatError({
        path: this.path,
        page: id,
        what: `outside the file's ${pages} pages`,
        reason: 'pageOutOfRange',
      });
    const page = this.#read(id * pageBytes, pageBytes);
    if (readU64(page, 0) !== id)
      throw new BoltFormatError({
        path: this.path,
        page: id,
        what: `has the page ID ${readU64(page, 0)}`,
        reason: 'pageIdMismatch',
      });
    const overflow = page.readUInt32LE(12);
    if (overflow === 0) return page;
    if (id + overflow >= pages || (overflow + 1) * pageBytes > runBytesMax)
      throw new BoltFormatError({
        path: this.path,
        page: id,
        what: `runs over ${overflow} more pages, beyond the file's ${pages}`,
        reason: 'pageOverflowOutOfRange',
      });
    return this.#read(id * pageBytes, (overflow + 1) * pageBytes);
  }

  #read(at: number, bytes: number): Buffer {
    const from = at - this.#windowAt;
    if (from >= 0 && from + bytes <= this.#window.length) return this.#window.subarray(from, from + bytes);
    // Increase the read-ahead while pages are sequential in the file; otherwise read single pages.
    const follows = from >= 0 && from <= this.#window.length + 4 * this.meta.pageBytes;
    this.#ahead = follows ? Math.min(Math.max(2 * this.#ahead, 4 * this.meta.pageBytes), readAheadBytesMax) : 0;
    const end = Math.min(at + Math.max(bytes, this.#ahead), this.sizeBytes);
    const window = Buffer.allocUnsafeSlow(end - at);
    const n = this.#file.read(window, at);
    if (n !== window.length)
      throw new BoltFormatError({ path: this.path, what: `the file ends at ${at + n}, within its pages` });
    this.#window = window;
    this.#windowAt = at;
    return window.subarray(0, bytes);
  }
}

function readMeta(file: DiskFile, bytes: number): BoltMeta {
  const { path } = file;
  const found: BoltMeta[] = [];
  let problem = 'not a bbolt file';
  const tryReadMeta = (at: number): BoltMeta | undefined => {
    const b = Buffer.alloc(boltPageHeaderBytes + boltMetaBytes);
    if (at + b.length > bytes || file.read(b, at) !== b.length) return undefined;
    const meta = decodeBoltMeta(b, boltPageHeaderBytes);
    if (typeof meta === 'string') {
      if (meta !== 'not a bbolt file') problem = meta;
      return undefined;
    }
    const { pageBytes } = meta;
    if (pageBytes < pageBytesMin || pageBytes > pageBytesMax || (pageBytes & (pageBytes - 1)) !== 0) {
      problem = `a page size of ${pageBytes}`;
      return undefined;
    }
    found.push(meta);
    return meta;
  };
  const first = tryReadMeta(0);
  if (first !== undefined) tryReadMeta(first.pageBytes);
  // The second meta page follows the first page, so its offset depends on the page size. If the first meta page is
  // corrupt, try all sizes.
  else for (let size = pageBytesMin; size <= pageBytesMax && found.length === 0; size *= 2) tryReadMeta(size);
  const meta = found.sort((a, b) => (a.txid < b.txid ? 1 : a.txid > b.txid ? -1 : 0))[0];
  if (meta === undefined) throw new BoltFormatError({ path, what: problem, reason: 'noValidMetaPage' });
  if (!Number.isSafeInteger(meta.pages) || meta.pages < 3 || meta.root < 2 || meta.root >= meta.pages)
    throw new BoltFormatError({
      path,
      what: `the meta page has an invalid root page (${meta.root}) or page count (${meta.pages})`,
    });
  if (meta.pages * meta.pageBytes > bytes)
    throw new BoltFormatError({
      path,
      what: `the file is truncated: ${bytes} bytes for ${meta.pages} pages of ${meta.pageBytes}`,
    });
  return meta;
}

interface Frame {
  readonly id: number;
  readonly run: Buffer;
  readonly leaf: boolean;
  readonly count: number;
  index: number;
}

/** Walks a tree from its root, leaves from left to right. */
class TreeCursor implements BoltCursor {
  readonly #reader: BoltReader;
  readonly #stack: Frame[] = [];
  /** Whether this tree's values are nested buckets rather than plain values. */
  readonly #ofBuckets: boolean;
  /**
   * One bit per visited page. A page appears only once in a valid tree; a repeated page could make the traversal
   * endless.
   */
  readonly #seen: Uint8Array;
  bytes: Buffer = Buffer.alloc(0);
  keyAt = 0;
  /** The length of the current key; −1 before the first entry. */
  #keyBytes = -1;
  valueBytes = 0;
  /** The key before the current one, if corruption is skipped. */
  #previous: [bytes: Buffer, keyAt: number, keyBytes: number] = [this.bytes, 0, -1];

  constructor(reader: BoltReader, root: Root, ofBuckets: boolean) {
    this.#reader = reader;
    this.#ofBuckets = ofBuckets;
    this.#seen = new Uint8Array('inline' in root ? 0 : Math.ceil(reader.meta.pages / 8));
    try {
      if ('inline' in root) this.#push(0, root.inline, true);
      else this.#visit(root.page);
    } catch (error) {
      this.#reportOrThrow(error);
      this.#stack.length = 0;
    }
  }

  get keyBytes(): number {
    return Math.max(0, this.#keyBytes);
  }
  get key(): Uint8Array {
    return this.bytes.subarray(this.keyAt, this.keyAt + this.keyBytes);
  }
  get value(): Uint8Array {
    const at = this.keyAt + this.keyBytes;
    return this.bytes.subarray(at, at + this.valueBytes);
  }
  get endsBeforeKeyOnLaterPage(): boolean {
    const { index, count } = this.#stack[this.#stack.length - 1] as Frame;
    const { pageBytes } = this.#reader.meta;
    return index < count && (this.keyAt % pageBytes) + this.keyBytes + this.valueBytes > pageBytes;
  }
  /** The page of the current entry, for messages. */
  get page(): number {
    return this.#stack[this.#stack.length - 1]?.id ?? 0;
  }

  next(): boolean {
    for (;;) {
      const frame = this.#stack[this.#stack.length - 1];
      if (frame === undefined) return false;
      if (frame.index >= frame.count) {
        this.#stack.pop();
        continue;
      }
      const at = boltPageHeaderBytes + boltElementHeaderBytes * frame.index++;
      const depth = this.#stack.length;
      try {
        if (frame.leaf) {
          this.#take(frame, at);
          return true;
        }
        this.#descend(frame, at);
      } catch (error) {
        this.#reportOrThrow(error);
        this.#stack.length = depth;
      }
    }
  }

  reject(): void {
    const [bytes, keyAt, keyBytes] = this.#previous;
    this.bytes = bytes;
    this.keyAt = keyAt;
    this.#keyBytes = keyBytes;
  }

  /** Reports the error, or throws it if corruption should abort the traversal. */
  #reportOrThrow(error: unknown): void {
    const { onCorruption, path } = this.#reader;
    if (onCorruption === undefined) throw error;
    if (error instanceof BoltFormatError) onCorruption(error);
    else if (error instanceof DiskError) onCorruption(new BoltFormatError({ path, what: error.message }));
    else throw error;
  }

  #take(frame: Frame, at: number): void {
    const { run, id } = frame;
    const flags = run.readUInt32LE(at);
    const start = at + run.readUInt32LE(at + 4);
    const keyBytes = run.readUInt32LE(at + 8);
    const valueBytes = run.readUInt32LE(at + 12);
    if (
      start < boltPageHeaderBytes + boltElementHeaderBytes * frame.count ||
      start + keyBytes + valueBytes > run.length
    )
      this.#fail(id, 'entryBeyondPage', 'an entry extends beyond its page');
    if (flags !== (this.#ofBuckets ? boltBucketLeafFlag : 0))
      this.#fail(id, 'unexpectedEntryKind', `an entry of kind ${flags} out of place`);
    if (
      !this.#isBelow(run, start, keyBytes) ||
      (this.#reader.onCorruption !== undefined && this.#isOutOfOrder(frame, start, keyBytes))
    )
      this.#fail(id, 'keysOutOfOrder', 'keys out of order');
    if (this.#reader.onCorruption !== undefined) this.#previous = [this.bytes, this.keyAt, this.#keyBytes];
    this.bytes = run;
    this.keyAt = start;
    this.#keyBytes = keyBytes;
    this.valueBytes = valueBytes;
  }

  /**
   * Detects a corrupt key that sorts too high. Returns true if the page's next key lies between the previous key and
   * this one. If such a key were accepted, all the valid keys after it would look out of order and be skipped.
   */
  #isOutOfOrder({ run, index, count }: Frame, start: number, keyBytes: number): boolean {
    if (index >= count) return false;
    const at = boltPageHeaderBytes + boltElementHeaderBytes * index;
    const from = at + run.readUInt32LE(at + 4);
    const bytes = run.readUInt32LE(at + 8);
    if (from + bytes > run.length || !this.#isBelow(run, from, bytes)) return false;
    return compareBytes(run.subarray(from, from + bytes), run.subarray(start, start + keyBytes)) <= 0;
  }

  /** Whether the key of the last accepted entry sorts before the key in `b[at, at + bytes)`. */
  #isBelow(b: Buffer, at: number, bytes: number): boolean {
    const mine = this.#keyBytes;
    if (mine < 0) return true;
    const { bytes: a, keyAt } = this;
    const n = mine < bytes ? mine : bytes;
    for (let i = 0; i < n; i++) {
      const d = (a[keyAt + i] as number) - (b[at + i] as number);
      if (d !== 0) return d < 0;
    }
    return mine < bytes;
  }

  #descend(frame: Frame, at: number): void {
    const { run, id } = frame;
    const start = at + run.readUInt32LE(at);
    const keyBytes = run.readUInt32LE(at + 4);
    if (start < boltPageHeaderBytes + boltElementHeaderBytes * frame.count || start + keyBytes > run.length)
      this.#fail(id, 'entryBeyondPage', 'an entry extends beyond its page');
    if (!this.#isBelow(run, start, keyBytes)) this.#fail(id, 'keysOutOfOrder', 'keys out of order');
    const key = run.subarray(start, start + keyBytes);
    this.#visit(readU64(run, at + 8));
    const child = this.#stack[this.#stack.length - 1] as Frame;
    const first = child.count === 0 ? undefined : firstKey(child);
    if (first === undefined || compareBytes(first, key) < 0)
      this.#fail(child.id, 'keyBelowSeparator', "keys are lower than the parent page's separator key");
  }

  #visit(page: number): void {
    const run = this.#reader.run(page);
    const pages = run.length / this.#reader.meta.pageBytes;
    for (let i = page; i < page + pages; i++) {
      const bit = 1 << (i & 7);
      if (((this.#seen[i >>> 3] as number) & bit) !== 0) this.#fail(i, 'pageReferencedTwice', 'is referenced twice');
      this.#seen[i >>> 3] = (this.#seen[i >>> 3] as number) | bit;
    }
    this.#push(page, run, false);
  }

  #push(id: number, run: Buffer, inline: boolean): void {
    if (run.length < boltPageHeaderBytes) this.#fail(id, 'inlineBucketTooShort', 'an inline bucket that is too short');
    const flags = run.readUInt16LE(8);
    const count = run.readUInt16LE(10);
    const leaf = flags === BoltPageFlag.leaf;
    if (!leaf && (flags !== BoltPageFlag.branch || inline))
      this.#fail(id, 'unexpectedPageKind', `neither leaf nor branch (flags ${flags})`);
    if (boltPageHeaderBytes + boltElementHeaderBytes * count > run.length)
      this.#fail(id, 'tooManyEntries', `${count} entries, more than fit`);
    if (!leaf && count === 0) this.#fail(id, 'emptyBranch', 'a branch without children');
    if (this.#stack.length >= depthMax) this.#fail(id, 'treeTooDeep', 'the tree is too deep');
    this.#stack.push({ id, run, leaf, count, index: 0 });
  }

  #fail(page: number, reason: string, what: string): never {
    throw new BoltFormatError({ path: this.#reader.path, page, what, reason });
  }
}

/** The first key of a page; undefined if it extends beyond the page. */
function firstKey(frame: Frame): Uint8Array | undefined {
  const { run, leaf } = frame;
  const start = boltPageHeaderBytes + run.readUInt32LE(boltPageHeaderBytes + (leaf ? 4 : 0));
  const end = start + run.readUInt32LE(boltPageHeaderBytes + (leaf ? 8 : 4));
  return end > run.length ? undefined : run.subarray(start, end);
}
