/**
 * The interface of the revision log and its index, through which mvcc and the other replicated state access the disk. A
 * "row" is one stored revision of a key: a record of etcd's `key` bucket.
 *
 * Only one event loop writes. All changes of a raft entry happen in one event loop turn, or in several turns joined by
 * `openEntry`, followed by `setConsistentIndex`. A commit (every 100 ms or 10,000 rows, off the event loop) makes
 * everything up to the end of an entry durable in one record (rule D-4). Reads see uncommitted changes immediately.
 */
import { ErrorWithReason } from '../base/error-with-reason.ts';
import type { RangeRowCollector } from './range-row-collector.ts';
import type { VersionList } from './version-list.ts';
import type { DiskFile } from '../base/disk.ts';
import type { ConfState } from '../raft/types.ts';

/** etcd's buckets besides `key`, in etcd's spelling. */
export type BucketName =
  | 'alarm'
  | 'auth'
  | 'authRoles'
  | 'authUsers'
  | 'cluster'
  | 'lease'
  | 'members'
  | 'members_removed'
  | 'meta';
/** The bucket names, in etcd's order. Their on-disk numbers are defined in `bucket-numbers.ts`. */
export const bucketNames: readonly BucketName[] = [
  'alarm',
  'auth',
  'authRoles',
  'authUsers',
  'cluster',
  'lease',
  'members',
  'members_removed',
  'meta',
];

/** A position in the store's history. `sub` counts the writes of one transaction from 0. */
export interface Revision {
  readonly main: number;
  readonly sub: number;
}

/** One stored version of a key. */
export interface StoredVersion extends Revision {
  readonly tombstone: boolean;
  /**
   * The row's storage location; opaque outside the backend. Valid in the event loop turn in which it was looked up, and
   * afterwards only if no compaction can remove the row.
   */
  readonly position: number;
}

/** A version and its key. */
export interface KeyVersion<V extends StoredVersion = StoredVersion> {
  readonly key: Uint8Array;
  readonly version: V;
}

/** A position in the index, which is sorted by key, with the newest version of each key first. */
export interface KeyIndexPosition extends Revision {
  readonly key: Uint8Array;
}

/** A key's newest version, with the fields that the next version depends on. */
export interface NewestVersion extends StoredVersion {
  /**
   * The number of writes since the key was created. 0 means that the index does not know it; `version` and
   * `createRevision` must then be read from the stored row.
   */
  readonly version: number;
  readonly createRevision: number;
}

/** A version with those fields of its row that the index knows. */
export type CursorVersion = StoredVersion & Partial<NewestVersion>;

/**
 * Keys in `[key, end)`. `end` undefined = only this key; an empty `end` = no upper bound (callers
 * convert etcd's `\0` to that).
 */
export interface KeyRange {
  readonly key: Uint8Array;
  readonly end: Uint8Array | undefined;
}

/**
 * Iterates in key order over the versions visible at one revision. If the index changes between two calls, the cursor
 * seeks to its position again.
 */
export interface VersionCursor {
  /** Advances to the next key. Returns false at the end, or if the cursor has paused (see `isPaused`). */
  next(): boolean;
  /** Whether the last call paused instead of reaching the end. See `VersionCursorOptions.pauses`. */
  readonly isPaused?: boolean;
  /** The key at which `next` resumes after a pause. */
  readonly pausedAt?: Uint8Array | undefined;
  /** The current key, as a buffer view that is valid only until the next call. */
  readonly key: Uint8Array;
  readonly version: CursorVersion;
  /**
   * Replaces the list's content with the next versions: as many as fit, up to `max`. Yields fewer only at the end or on
   * a pause. Afterwards `key` is the last version's key, except at the end; `version` is not set.
   */
  fill(list: VersionList, max: number): void;
}

export interface VersionCursorOptions {
  /**
   * Allows a call to pause. Millions of consecutive keys may be deleted or newer than the revision, and skipping them
   * takes seconds. With this option, a call that has skipped a thousand keys returns and sets `isPaused`; the caller
   * resumes later.
   */
  readonly pauses?: boolean;
}

/** A row of etcd's `key` bucket. */
export interface RevisionRow extends Revision {
  readonly tombstone: boolean;
  /**
   * The encoded `mvccpb.KeyValue`; for a tombstone, it contains only the key. The bytes never change, and stay valid
   * for as long as they are referenced.
   */
  readonly value: Uint8Array;
}

/** Size and kind of a row. */
export interface RowSize {
  tombstone: boolean;
  /** Size of the value. */
  bytes: number;
}

/** Reads rows in revision order; the caller decides when to pause. Segment files in use are kept until `close`. */
export interface RowScan {
  /**
   * Returns the next row; undefined at the end. Reads ahead in blocks. A corrupt row throws
   * `StoreCorruptError`.
   */
  next(): RevisionRow | undefined;
  /**
   * Continues a CRC-32C over the row that `next` has just returned: its key and its value, as in etcd's database file.
   * The result is derived from the row's verified checksum, so the bytes are not read again.
   */
  hashLastRow?(seed: number): number;
  /**
   * Skips the next row and stores its size in `into`; returns false at the end. Does not verify the
   * checksum, since the caller reads the row later.
   */
  measure?(into: RowSize): boolean;
  /**
   * Whether the last call returned no row because it paused instead of reaching the end. See `RowScanOptions.pauses`.
   */
  readonly isPaused?: boolean;
  close(): void;
}

export interface RowScanOptions {
  /**
   * Allows `next` to pause. A compaction may leave millions of consecutive removed rows in the files, and skipping them
   * takes seconds. With this option, a call that has skipped a few thousand rows, or a megabyte, returns undefined and
   * sets `isPaused`; the caller resumes later.
   */
  readonly pauses?: boolean;
  /** Makes a row's value valid only until the next call, so that the scan can reuse its buffer. */
  readonly lent?: boolean;
  /**
   * Called for each corrupt record, in order; the scan then continues with the next intact one. Without this option,
   * `next` throws `StoreCorruptError` at a corrupt row, and again on every later call.
   */
  readonly onCorrupt?: (error: StoreCorruptError) => void;
}

export type RevisionVisitor = (main: number, sub: number) => void;

/** Lists the revisions of the old rows that a compaction has kept, in no particular order, without reading the rows. */
export interface OldRevisionScan {
  /**
   * Passes the next batch of revisions to `take`, which is about a millisecond of work. The scan is unusable after two
   * of the results: `expired` (it was open for too long) and `failed` (the index is unreadable, or has a row that the
   * compaction should have removed).
   */
  next(take: RevisionVisitor): Promise<'more' | 'end' | 'expired' | 'failed'>;
  release(): void;
}

/** Receives a value in `bytes[from, to)`, which is valid only during the call. */
export type BucketValueVisitor = (bytes: Uint8Array, from: number, to: number) => void;

export interface RowToAppend extends Revision {
  readonly tombstone: boolean;
  readonly key: Uint8Array;
  /** Copied, so the caller may reuse it. */
  readonly kv: Uint8Array;
  readonly lease: bigint;
  readonly version?: number;
  readonly createRevision?: number;
}

export interface Backend {
  /** The index of the last raft entry applied to this store. */
  readonly consistentIndex: number;
  readonly consistentTerm: number;
  readonly confState: ConfState | undefined;
  /** Main revision of the newest row; 1 for an empty store. */
  readonly lastMain: number;
  /**
   * A revision up to which there is nothing to compact: no key has more than one version, and there are no tombstones.
   * It is a lower bound; the same may hold for later revisions.
   */
  readonly singleUpTo: number;
  /** Raft index up to which the content is durable. */
  readonly durableIndex: number;

  // Keys.
  /** The newest version of a key, which may be a tombstone. */
  latest(key: Uint8Array): NewestVersion | undefined;
  /**
   * The newest version with `main` ≤ `rev`; undefined if there is none, or if it is a tombstone.
   */
  visible(key: Uint8Array, rev: number): StoredVersion | undefined;
  /**
   * Collects one page of the key versions whose main revision is at most `rev`, including tombstones, into `found`.
   * Examines up to `max` index entries, starting at `position` (undefined = the start of the index).
   * @returns the position at which to continue; undefined at the end
   */
  versionsUpTo(
    rev: number,
    position: KeyIndexPosition | undefined,
    max: number,
    found: KeyVersion[],
  ): KeyIndexPosition | undefined;
  cursor(range: KeyRange, rev: number, options?: VersionCursorOptions): VersionCursor;
  /** The number of keys that are visible at the newest revision. O(log n). */
  countLatest(range: KeyRange): number;
  /**
   * The row of a version: `mvccpb.KeyValue` bytes, which must not be modified.
   * @throws StoreCorruptError on a checksum mismatch (rule F-8)
   */
  read(version: StoredVersion): Uint8Array;
  /**
   * Appends the rows of the listed versions to a response, starting at list index `from`. Stops once `bytesMax` is
   * exceeded.
   * @returns the index of the first version that was not read
   */
  gather(list: VersionList, from: number, into: RangeRowCollector, bytesMax: number): number;
  /** The encoded response size of the listed rows, starting at list index `from`. Does not read the rows. */
  measure(list: VersionList, from: number): number;
  /**
   * Appends a row; revisions must increase. `kv` is kept, not copied. `lease` (0n = none) is the
   * lease of the new version: the index detaches the key from its old lease and attaches it to this
   * one. `version` and `createRevision` are those of the row; if they are missing, `latest` does
   * not return them.
   */
  append(row: RowToAppend): void;
  /**
   * The keys attached to a lease, sorted: the first `max` of them, beginning with `from`. By
   * default, all.
   */
  leaseKeys(lease: bigint, max?: number, from?: Uint8Array): Uint8Array[];
  leaseOf(key: Uint8Array): bigint;
  /** Notified of each row that is appended or removed; see `PrefixCounter`. */
  prefixCounters?: readonly { rowChanged(key: Uint8Array, main: number, sub: number, bytes: number): void }[];

  // Live rows in revision order.
  /** Reads the rows with `from` ≤ main < `to` as of now; later calls to `kill` do not affect this scan. */
  scan(from: number, to: number, options?: RowScanOptions): RowScan;
  /**
   * Removes an old version from the index, and marks its row as dead, so that its disk space can be reclaimed. Not
   * allowed for a key's newest version, unless that is a tombstone.
   */
  kill(key: Uint8Array, revision: Revision): void;
  /**
   * Like `kill` for each version that precedes this one, back to the key's previous tombstone, which stays.
   * @returns the number of removed versions
   */
  killOlder(key: Uint8Array, revision: Revision): number;
  /**
   * Lists the revisions of the rows that survived a finished compaction and are older than revision `below`. The list
   * reflects the store at the time when the promise resolves, or slightly earlier. Resolves with undefined if the list
   * cannot currently be built from the index alone.
   */
  oldRows?(below: number): Promise<OldRevisionScan | undefined>;

  // Small buckets.
  get(bucket: BucketName, key: Uint8Array): Uint8Array | undefined;
  put(bucket: BucketName, key: Uint8Array, value: Uint8Array): void;
  /**
   * Like `put`, for a large value that changes often. `encode` is called before the value is read or committed, and not
   * at all if another call replaces it before. Only the store's size lags meanwhile.
   */
  putLazily(bucket: Exclude<BucketName, 'meta'>, key: Uint8Array, encode: () => Uint8Array): void;
  delete(bucket: BucketName, key: Uint8Array): void;
  /**
   * Passes up to `max` values of a bucket to `show`, in key order, starting at `from`. Some may be passed twice.
   * @returns the key at which to continue; undefined at the end
   */
  eachValue(
    bucket: Exclude<BucketName, 'meta'>,
    from: Uint8Array,
    max: number,
    show: BucketValueVisitor,
  ): Uint8Array | undefined;
  entries(bucket: BucketName): [Uint8Array, Uint8Array][];

  // Durability.
  /**
   * Call this at the end of each event loop turn that leaves a raft entry partly applied. Until the next
   * `setConsistentIndex`, the store does not commit (rule D-4), and `view()` excludes the entry's rows.
   */
  openEntry(): void;
  /**
   * Call this once at the end of each applied entry. The meta keys consistent_index, term and
   * confState are derived from it.
   */
  setConsistentIndex(index: number, term: number): void;
  setConfState(confState: ConfState): void;
  /** Commits all changes made so far, and calls `done` when they are durable. */
  commit(done: () => void): void;
  /**
   * Backpressure: whether too many bytes are waiting to be written. If so, apply no further entry until `onCaughtUp`
   * calls back. Never true within an entry, nor because the disk is full, so that a compaction can still be applied.
   */
  readonly isBehind: boolean;
  /**
   * Whether the write backlog is large. If so, background work that changes the store should pause, so that apply never
   * has to wait.
   */
  readonly isBusy: boolean;
  /**
   * Calls `callback` once, asynchronously, when the store has caught up. Also calls it if the store is closed or fails,
   * so that no caller waits forever.
   */
  onCaughtUp(callback: () => void): void;

  /**
   * A consistent view of the whole store, for snapshots and hashes. It keeps segment files on the
   * disk until it is released.
   */
  view(): BackendView;
  /**
   * Returns the store's files as of the next commit, for sending them to another member. Calls `fixed` with that
   * commit's raft index and term at the moment when the commit's content is determined, so that the caller can capture
   * other state that matches it.
   * @throws StoreClosedError, DiskError
   */
  files?(fixed: (index: number, term: number) => void): Promise<StoreFiles>;
  /**
   * Rewrites every segment file that contains rows removed by compaction, incrementally, while the store is in use.
   * Resolves when the space has been freed.
   */
  defragment(): Promise<void>;
  /**
   * The database size that etcd's Status would report for the same content: the size of a bbolt file with etcd's ten
   * buckets, at its peak since the last defragmentation.
   */
  readonly sizeBytes: number;
  /** Number of results of `scan()` and `view()` that are still open. */
  readonly openReads: number;
  readonly sizeInUseBytes: number;
  /** Disk space of all files, in bytes. */
  readonly diskBytes: number;

  /** Commits, writes a checkpoint of the index, and closes the store. */
  close(): Promise<void>;
}

export interface BackendView {
  readonly consistentIndex: number;
  readonly consistentTerm: number;
  readonly confState: ConfState | undefined;
  /** Reads the view's rows, starting at revision `from`. */
  rows(options?: RowScanOptions & { readonly from?: number }): RowScan;
  readonly rowCount: number;
  /**
   * The entries of a bucket, sorted by key. Includes the meta keys consistent_index, term and
   * confState in etcd's encoding.
   */
  entries(bucket: BucketName): [Uint8Array, Uint8Array][];
  /**
   * Paginated `entries`, for buckets that may be large: returns entries starting at the key `from` until their size
   * reaches `bytesMax`. `next` is the key at which to continue; undefined at the end. A page may be empty before the
   * end.
   */
  entriesFrom?(
    bucket: BucketName,
    from: Uint8Array,
    bytesMax: number,
  ): { readonly entries: [Uint8Array, Uint8Array][]; readonly next: Uint8Array | undefined };
  release(): void;
}

/** Size and checksum of a file. */
export interface FileSizeAndCrc {
  readonly bytes: number;
  readonly crc: number;
}

/**
 * Either an open file, of which only the first `bytes` belong to the store, or the complete content of a small file.
 */
export type OpenedStoreFile = { readonly file: DiskFile; readonly bytes: number } | Uint8Array;

/** One of the files that a store consists of. */
export interface StoreFile {
  readonly name: string;
  /** Approximate file size; up to one percent too low. */
  readonly bytesAbout: number;
  /**
   * The index layout version, if this is an index file. A receiver that does not know the layout skips all index files
   * and builds its own index.
   */
  readonly indexLayout?: number;
  /**
   * The file's size and checksum, set by the caller once it has read the whole file. A later transfer uses them to skip
   * a file that the receiver already has. Ignored for index files and for the last segment file, which is still
   * growing.
   */
  sum: FileSizeAndCrc | undefined;
  /**
   * Opens the file for reading. It is closed by the reader, or at the latest by `StoreFiles.release`.
   * @throws StoreClosedError, DiskError
   */
  open(): OpenedStoreFile;
  /** Releases this file early, if it is no longer needed while the others still are. */
  release?(): void;
}

/**
 * The whole store at one position in the raft log, as files that another member can use unchanged.
 * They stay on the disk until `release`, or until another store is about to replace this one.
 */
export interface StoreFiles {
  readonly consistentIndex: number;
  readonly consistentTerm: number;
  readonly confState: ConfState | undefined;
  /** Version of the files' format. */
  readonly format: number;
  readonly files: readonly StoreFile[];
  release(): void;
}

/** Builds a backend directory from rows and bucket entries, for a restore, a migration or a received snapshot. */
export interface BackendBuilder {
  /** Adds a row; call this in the order of revisions. */
  addRow(row: RevisionRow): void;
  addEntry(bucket: BucketName, key: Uint8Array, value: Uint8Array): void;
  /** Makes everything durable, including the index. */
  finish(): Promise<void>;
}

/**
 * A key in the `meta` bucket, written when the first corrupt row is found. It distinguishes a CORRUPT alarm for one
 * member's corrupt rows from an alarm for members that have diverged. etcd ignores it. Its value is a decimal
 * revision up to which the history may have gaps that the index does not show; 1 if it has none.
 */
export const corruptRowsMetaKey = 'tsetcdDamagedRows';

/**
 * The store was closed during a read, usually because a snapshot from the leader replaced it. No data is corrupt; read
 * from the current store instead.
 */
export class StoreClosedError extends Error {
  readonly code = 'store-closed';

  constructor() {
    super('the store was replaced by a snapshot from the leader, or closed, while it was read; try again');
  }
}

/** Stored bytes do not match their checksum. */
export class StoreCorruptError extends ErrorWithReason {
  readonly code = 'corrupt';
  readonly path: string;
  readonly offset: number;
  readonly what: string;
  /** Revision and key of the corrupt row, if they are known or still readable. */
  readonly revision: Revision | undefined;
  readonly key: Uint8Array | undefined;
  /** Size of the corrupt record in bytes, if the index has it. */
  readonly size: number | undefined;
  /**
   * The length of the corrupt byte range, if it may hold other records besides the named row; Infinity if the end of
   * the range is unknown.
   */
  readonly lostBytes: number | undefined;
  /**
   * Whether a scan ran into corrupt bytes whose rows the store has not determined yet. `revision` and `key` are then
   * only what those bytes show. A later scan reports each lost row, or none.
   */
  readonly isUnexamined: boolean;

  constructor(options: {
    path: string;
    offset: number;
    what: string;
    reason?: string;
    revision?: Revision | undefined;
    key?: Uint8Array | undefined;
    size?: number;
    lostBytes?: number | undefined;
    isUnexamined?: boolean;
  }) {
    super(`${options.path}: offset ${options.offset}: ${options.what}`, { reason: options.reason });
    this.path = options.path;
    this.offset = options.offset;
    this.what = options.what;
    this.revision = options.revision;
    this.key = options.key;
    this.size = options.size;
    this.lostBytes = options.lostBytes;
    this.isUnexamined = options.isUnexamined ?? false;
  }
}

export interface BackendOptions {
  /** Time after which changes are committed; etcd's --backend-batch-interval. */
  readonly batchIntervalMs: number;
  /** Number of changes that triggers an immediate commit; etcd's --backend-batch-limit. */
  readonly batchOps: number;
  /** Size at which a log segment is closed. */
  readonly segmentBytes: number;
  /** Memory for index pages and recent rows. */
  readonly cacheBytes: number;
  /** Memory for rows that wait for the disk, and for rows that are sorted to build an index; 64 MiB by default. */
  readonly bufferBytes?: number | undefined;
  /** Log bytes after which the index is checkpointed, so that a restart reads little. */
  readonly checkpointBytes: number;
  /**
   * For tests: the size at which the index starts a new key tree, as in an LSM tree (see `index/run.ts`). By default,
   * the index has several key trees only when it is much larger than its cache.
   */
  readonly indexRunBytes?: number;
  /** Time after which an unused result of `scan()` or `view()` is closed automatically, ms; an hour by default. */
  readonly heldMsMax?: number;
  /** Called just before a commit is passed to the disk thread `revlog`. Must not throw. */
  readonly onCommit?: (() => void) | undefined;
}
