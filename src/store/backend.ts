/**
 * The interface of the revision log and its index, through which mvcc and the other replicated
 * state use the disk.
 *
 * Only one event loop writes. All changes of a raft entry happen in one turn, or in several turns
 * that `openEntry` joins, followed by `setConsistentIndex`. A commit (every 100 ms or 10,000 rows,
 * outside the event loop) makes everything up to the end of an entry durable in one record (rule
 * D-4). Reads see uncommitted changes at once.
 */
import type { RangeRowCollector } from './range-row-collector.ts';
import type { VersionList } from './version-list.ts';
import type { DiskFile } from '../base/disk.ts';
import type { ConfState } from '../raft/types.ts';

/** etcd's buckets besides `key`, in etcd's spelling. */
export type BucketName =
  'alarm' | 'auth' | 'authRoles' | 'authUsers' | 'cluster' | 'lease' | 'members' | 'members_removed' | 'meta';
/** In etcd's order. Their numbers on disk are in `bucket-numbers.ts`. */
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
   * Where the row is stored; only the backend can interpret it. Valid in the turn in which it was
   * looked up, and longer only if no compaction can remove the row.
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
   * Number of writes since the key was created. 0 = unknown: then read this and `createRevision`
   * from the row.
   */
  readonly version: number;
  readonly createRevision: number;
}

/**
 * Keys in `[key, end)`. `end` undefined = only this key; an empty `end` = no upper bound (callers
 * convert etcd's `\0` to that).
 */
export interface KeyRange {
  readonly key: Uint8Array;
  readonly end: Uint8Array | undefined;
}

/**
 * Iterates over the versions visible at one revision, in the order of keys. If the index changes
 * between two calls, the cursor searches its place again.
 */
export interface VersionCursor {
  /** Returns false at the end, or when it pauses. */
  next(): boolean;
  /**
   * Whether the last call ended because it paused, not because of the end. See
   * `VersionCursorOptions.pauses`.
   */
  readonly isPaused?: boolean;
  /** The key with which `next` continues after it has paused. */
  readonly pausedAt?: Uint8Array | undefined;
  /** A view that is valid until the next call. */
  readonly key: Uint8Array;
  readonly version: StoredVersion;
  /**
   * Replaces the list's content by the next versions: as many as fit, but at most `max`. Fewer only
   * at the end, or when it pauses. Afterwards, `key` is that of the last version, except at the end;
   * `version` is not set.
   */
  fill(list: VersionList, max: number): void;
}

export interface VersionCursorOptions {
  /**
   * Allows a call to pause. Millions of keys in sequence may be deleted, or younger than the
   * revision, and passing over them takes seconds. With this option, a call that has passed over a
   * thousand ends and sets `isPaused`; the caller continues later.
   */
  readonly pauses?: boolean;
}

/** A row of etcd's `key` bucket. */
export interface RevisionRow extends Revision {
  readonly tombstone: boolean;
  /**
   * `mvccpb.KeyValue` bytes; for a tombstone, they contain only the key. They never change, and are
   * valid as long as they are referenced.
   */
  readonly value: Uint8Array;
}

/** Size and kind of a row. */
export interface RowSize {
  tombstone: boolean;
  /** Size of the value. */
  bytes: number;
}

/**
 * Reads rows in the order of revisions; the caller decides when to pause. Segment files in use are
 * kept until `close`.
 */
export interface RowScan {
  /**
   * Returns the next row; undefined at the end. Reads ahead in blocks. A corrupt row throws
   * `StoreCorruptError`.
   */
  next(): RevisionRow | undefined;
  /**
   * Skips the next row and stores its size in `into`; returns false at the end. Does not verify the
   * checksum, since the caller reads the row later.
   */
  measure?(into: RowSize): boolean;
  /**
   * Whether the last call returned no row because it paused, not because of the end. See
   * `RowScanOptions.pauses`.
   */
  readonly isPaused?: boolean;
  close(): void;
}

export interface RowScanOptions {
  /**
   * Allows `next` to pause. A compaction may leave millions of dead rows in sequence, and skipping
   * them takes seconds. With this option, a call that has skipped some thousands, or a megabyte,
   * returns undefined and sets `isPaused`; the caller continues later.
   */
  readonly pauses?: boolean;
  /**
   * Called for each damaged record, in order; the scan then continues with the next intact one.
   * Without this option, `next` throws `StoreCorruptError` at a damaged row, even when it is called
   * again.
   */
  readonly onCorrupt?: (error: StoreCorruptError) => void;
}

export type RevisionVisitor = (main: number, sub: number) => void;

/** Lists revisions of rows, in no order, without reading the rows. */
export interface OldRevisionScan {
  /**
   * Passes the next ones to `take`: about a millisecond of work. The list is of no use after
   * `expired`: it was held for too long; or `failed`: the index cannot be read, or has a row that the
   * compaction should have removed.
   */
  next(take: RevisionVisitor): Promise<'more' | 'end' | 'expired' | 'failed'>;
  release(): void;
}

/** Receives a value in `bytes[from, to)`, which is valid only during the call. */
export type BucketValueVisitor = (bytes: Uint8Array, from: number, to: number) => void;

export interface RowToAppend extends Revision {
  readonly tombstone: boolean;
  readonly key: Uint8Array;
  readonly kv: Uint8Array;
  readonly lease: bigint;
  readonly version?: number;
  readonly createRevision?: number;
}

export interface Backend {
  /** The position in the raft log up to which entries are applied to this content. */
  readonly consistentIndex: number;
  readonly consistentTerm: number;
  readonly confState: ConfState | undefined;
  /** Main revision of the newest row; 1 for an empty store. */
  readonly lastMain: number;
  /**
   * Up to this revision no key has more than one version, and none is a tombstone. It may be lower
   * than necessary.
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
   * Adds the versions with `main` ≤ `rev` to `found`, tombstones too. Looks at `max` versions from a
   * place on; undefined = the first. @returns the place at which to continue; undefined at the end
   */
  versionsUpTo(
    rev: number,
    place: KeyIndexPosition | undefined,
    max: number,
    found: KeyVersion[],
  ): KeyIndexPosition | undefined;
  cursor(range: KeyRange, rev: number, options?: VersionCursorOptions): VersionCursor;
  /** The number of keys that are visible at the newest revision. O(log n). */
  countLatest(range: KeyRange): number;
  /**
   * The row of a version: `mvccpb.KeyValue` bytes, not to be changed. @throws StoreCorruptError when its
   * checksum is wrong (rule F-8).
   */
  read(version: StoredVersion): Uint8Array;
  /**
   * Appends the rows of a list's versions to an answer, beginning with number `from`. Stops when
   * `bytesMax` are exceeded.
   * @returns the number of the first version that was not read
   */
  gather(list: VersionList, from: number, into: RangeRowCollector, bytesMax: number): number;
  /**
   * The size in an answer of the rows in a list, beginning with number `from`. Does not read them.
   */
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

  // Rows in the order of revisions, without dead ones.
  /**
   * Reads the rows with `from` ≤ main < `to` as they are now; later calls of `kill` do not affect
   * this scan.
   */
  scan(from: number, to: number, options?: RowScanOptions): RowScan;
  /**
   * Removes an old version from the index, and marks its row as dead. Not allowed for a key's
   * newest version, unless that is a tombstone.
   */
  kill(key: Uint8Array, revision: Revision): void;
  /**
   * The rows below the revision of a finished compaction, as of the turn in which this resolves or a
   * little earlier. Undefined if they cannot be listed this way now.
   */
  oldRows?(below: number): Promise<OldRevisionScan | undefined>;

  // Small buckets.
  get(bucket: BucketName, key: Uint8Array): Uint8Array | undefined;
  put(bucket: BucketName, key: Uint8Array, value: Uint8Array): void;
  delete(bucket: BucketName, key: Uint8Array): void;
  /**
   * Passes up to `max` values of a bucket to `show`, in the order of keys, beginning with `from`.
   * Some may be passed twice.
   * @returns the key with which to continue; undefined at the end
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
   * Call this at the end of each turn that leaves an entry unfinished. Until `setConsistentIndex`,
   * there is no commit (rule D-4), and new views do not contain the entry's rows.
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
   * Whether too many bytes wait for the disk. Then apply no further entry until `onCaughtUp` calls
   * back. Never true within an entry, nor because the disk is full, so that a compaction can still
   * be applied.
   */
  readonly isBehind: boolean;
  /**
   * Whether much waits for the disk. Then background work that changes the store should pause, so
   * that apply never has to wait.
   */
  readonly isBusy: boolean;
  /**
   * Calls `callback` once, in a later turn, when the store has caught up. Also when it was closed
   * or has failed, so that no caller waits forever.
   */
  onCaughtUp(callback: () => void): void;

  /**
   * A consistent view of the whole store, for snapshots and hashes. It keeps segment files on the
   * disk until it is released.
   */
  view(): BackendView;
  /**
   * The files of the store as of the next commit. Calls `fixed` in the turn that decides what this
   * commit contains, with its position in the raft log, so that the caller can read what else
   * belongs to it.
   * @throws StoreClosedError, DiskError
   */
  files?(fixed: (index: number, term: number) => void): Promise<StoreFiles>;
  /**
   * Rewrites every segment file that has dead rows, in slices, while the store is in use. Resolves
   * when the space is free.
   */
  defragment(): Promise<void>;
  /**
   * The size that etcd's Status would report for this content: ten buckets in bbolt pages, at the
   * highest level since the last defragmentation.
   */
  readonly sizeBytes: number;
  /** Number of open scans and views. */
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
  /**
   * Reads the rows of the view, those of revision `from` and later. With `lent`, a row's value is
   * valid only until the next call, which avoids an allocation for each row.
   */
  rows(options?: RowScanOptions & { readonly lent?: boolean; readonly from?: number }): RowScan;
  readonly rowCount: number;
  /**
   * The entries of a bucket, sorted by key. Includes the meta keys consistent_index, term and
   * confState in etcd's encoding.
   */
  entries(bucket: BucketName): [Uint8Array, Uint8Array][];
  /**
   * Like `entries`, in slices, for buckets that may be large: entries from the key `from` on, until
   * their size reaches `bytesMax`. `next` is the key with which to continue; undefined at the end.
   * A slice may be empty before the end.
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

/** One of the files that a store consists of. */
export interface StoreFile {
  readonly name: string;
  /** Its size, up to one percent less. */
  readonly bytesAbout: number;
  /**
   * Layout of the index, if the file belongs to it. Those who do not know the layout leave all files
   * of the index out, and build their own.
   */
  readonly indexLayout?: number;
  /**
   * Set this after reading the whole file, so that it can be recognised later. Ignored for the last
   * file, which still grows, and for the index.
   */
  sum: FileSizeAndCrc | undefined;
  /**
   * Opens the file for reading. Only its first `bytes` belong to the store.
   * @throws StoreClosedError, DiskError
   */
  open(): { readonly file: DiskFile; readonly bytes: number };
  /** Call this when the file is no longer needed, if that is before the others. */
  release?(): void;
}

/**
 * The whole store at one position in the raft log, as files that another member can use unchanged.
 * They stay on the disk until `release`.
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

/**
 * Builds a backend directory from rows and bucket entries: restore, migration, a received snapshot.
 */
export interface BackendBuilder {
  /** Adds a row; call this in the order of revisions. */
  addRow(row: RevisionRow): void;
  addEntry(bucket: BucketName, key: Uint8Array, value: Uint8Array): void;
  /** Makes everything durable, including the index. */
  finish(): Promise<void>;
}

/**
 * An entry in the bucket `meta`, written with the first damaged row. It distinguishes a CORRUPT
 * alarm for damaged rows of a single member from one for members that differ. etcd ignores it.
 */
export const corruptRowsMetaKey = 'tsetcdDamagedRows';

/**
 * The store was closed during a read, usually because a snapshot from the leader replaced it. No
 * data is damaged; read from the current store instead.
 */
export class StoreClosedError extends Error {
  readonly code = 'store-closed';

  constructor() {
    super('the store was replaced by a snapshot from the leader, or closed, while it was read; try again');
  }
}

/** Stored bytes do not match their checksum. The member refuses to start, or stops. */
export class StoreCorruptError extends Error {
  readonly code = 'corrupt';
  readonly path: string;
  readonly offset: number;
  readonly what: string;
  /** Revision and key of the damaged row, if they are known or still readable. */
  readonly revision: Revision | undefined;
  readonly key: Uint8Array | undefined;
  /** Bytes of the damaged record, if the index knows them. */
  readonly size: number | undefined;
  /** Bytes of the corrupt range, if it may hold other records than the named row; Infinity if its end is lost. */
  readonly lostBytes: number | undefined;

  constructor(options: {
    path: string;
    offset: number;
    what: string;
    revision?: Revision | undefined;
    key?: Uint8Array | undefined;
    size?: number;
    lostBytes?: number | undefined;
  }) {
    super(`${options.path}: offset ${options.offset}: ${options.what}`);
    this.path = options.path;
    this.offset = options.offset;
    this.what = options.what;
    this.revision = options.revision;
    this.key = options.key;
    this.size = options.size;
    this.lostBytes = options.lostBytes;
  }
}

export interface BackendOptions {
  /** Time after which changes are committed; etcd's --backend-batch-interval. */
  readonly batchIntervalMs: number;
  /** Changes after which a commit starts at once; etcd's --backend-batch-limit. */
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
   * Size at which the youngest key tree of the index becomes a run. For tests: by default the index
   * has runs only when it is much larger than its cache.
   */
  readonly indexRunBytes?: number;
  /** Time after which an idle scan or view is closed; an hour by default. */
  readonly heldMsMax?: number;
  /** Called just before a commit is passed to the disk thread `revlog`. Must not throw. */
  readonly onCommit?: (() => void) | undefined;
}
