/** The interface of the MVCC store for apply, services and maintenance. */
import type { WriteTxn } from './write-txn.ts';
import type { Watcher } from './watcher.ts';
import type { WatchHub } from './watch-hub.ts';
import type { Histogram } from '../../base/metrics.ts';
import type { RangeRowCollector } from '../../store/range-row-collector.ts';
import type { ResumableRangeWalk } from './row-walk.ts';
import type { LazyRangeRows } from './lazy-range-rows.ts';
import type { Backend, StoreCorruptError, KeyRange } from '../../store/backend.ts';

export class CompactedError extends Error {
  readonly code = 'compacted';
}
export class FutureRevisionError extends Error {
  readonly code = 'future-revision';
}
/** Thrown when a row that the answer needs is damaged. The member continues without the row. */
export class CorruptRowError extends Error {
  readonly code: 'damaged-row' | 'awaited-row' = 'damaged-row';
}
/** Like `CorruptRowError`, but the member is fetching the row from another one: try again soon. */
export class RowRepairPendingError extends CorruptRowError {
  override readonly code = 'awaited-row';
}
/** Pause before work that waits for a damaged row is tried again, ms. */
export const rowRepairRetryMs = 20;
/**
 * Reports a damaged row that a reader met. Returns true when the row is being fetched from another
 * member. `isNeeded`: the caller must not go on without the row, because others would decide
 * otherwise or an event would be missing.
 *
 * @throws RowRepairPendingError when the row is needed and being fetched; the same error when the member
 * has to stop
 */
export type ReportCorruptRow = (error: StoreCorruptError, isNeeded?: boolean) => boolean | undefined;
/** Why a range or hash could not be read. */
export type MvccReadError = CompactedError | FutureRevisionError | CorruptRowError;

export interface RangeQuery extends KeyRange {
  /** ≤ 0 = the current revision. */
  readonly rev: number;
  /** 0 = no limit. */
  readonly limit: number;
  readonly countOnly: boolean;
  /**
   * Allows the store to return rows in `encoded`, ready to be sent, instead of `kvs`, and most rows
   * of a long answer in `unread`. For answers of `rangeSliced` that need neither sorting nor
   * filtering.
   */
  readonly gather?: boolean;
}

/** The query for the newest version of one key. */
export function latestKeyQuery(key: Uint8Array): RangeQuery {
  return { key, end: undefined, rev: 0, limit: 0, countOnly: false };
}

/** The numbers of a key's newest version; all 0 for a missing key. */
export interface KeyVersionInfo {
  readonly version: number;
  readonly createRevision: number;
  readonly modRevision: number;
}

export interface RangeResult {
  /** `mvccpb.KeyValue` bytes in key order. Must not be changed. */
  readonly kvs: Uint8Array[];
  /** Set instead of `kvs` if the query had `gather` and the store read more than one row. */
  readonly encoded?: RangeRowCollector;
  /** The rows after those in `encoded`, which are not read yet. The caller must close this. */
  readonly unread?: LazyRangeRows;
  /** Number of all keys in the range at that revision, regardless of the limit. */
  readonly count: number;
  /** The store's revision when the range was read, not the requested one. */
  readonly rev: number;
}

export interface DeleteRangeResult {
  readonly deleted: number;
  /** The store's revision after the deletion. */
  readonly rev: number;
  /** Where the rest of the range begins; undefined if it has no more keys. */
  readonly next: Uint8Array | undefined;
}

export interface HashResult {
  readonly hash: number;
  readonly hashRevision: number;
  readonly compactRevision: number;
  /**
   * True if no key is visible at `hashRevision`. The hash then also depends on compactions after
   * `compactRevision`; see `hash.ts`.
   */
  readonly bare: boolean;
}

export interface MvccStore {
  readonly currentRev: number;
  /** Whether a compaction is still deleting rows. */
  readonly compacting: boolean;
  /** −1 before any compaction. */
  readonly compactRev: number;
  /**
   * Reads a range in one turn, for apply and for small reads. @throws CompactedError,
   * FutureRevisionError
   */
  range(query: RangeQuery): RangeResult;
  /**
   * Reads a range in slices of about 2 ms, for services. `done` runs in this turn if the range is
   * small. When `signal.cancelled` becomes true, the read ends without a result. The revision is
   * fixed at the start; later compactions do not affect the read.
   */
  rangeSliced(
    query: RangeQuery,
    signal: { readonly cancelled: boolean },
    done: (error: MvccReadError | undefined, result: RangeResult | undefined) => void,
  ): void;
  /** Reads a range row by row over any number of turns, at a revision other than 0. */
  walk(range: KeyRange, rev: number): ResumableRangeWalk;
  write(): WriteTxn;
  /** Call this at the end of each turn that leaves a write transaction open. */
  pauseWrite(): void;
  /**
   * Sets the compacted revision at once, and starts deleting rows in slices. `done` runs when the
   * last row is deleted and the finished mark is committed. @throws CompactedError when rev ≤
   * compacted, FutureRevisionError when rev > current
   */
  compact(rev: number, done: (hash: HashResult | undefined) => void): void;
  /** Computes HashKV in slices; rev 0 = current. */
  hashByRev(rev: number, done: (error: MvccReadError | undefined, result: HashResult | undefined) => void): void;
  /** The hashes of the last compactions, at most 10, for comparison with peers. */
  compactionHashes(): readonly HashResult[];
  /** Computes the hash of the whole backend (Maintenance.Hash), in slices. */
  hash(done: (hash: number) => void): void;
  readonly watchers: WatchHub;
  readonly compactionPauses: { readonly rows: Histogram; readonly index: Histogram };
  readonly stats: MvccStats;
  readonly damaged: ReportCorruptRow;
  /**
   * Call this after the backend's content was replaced by a received snapshot. Watchers become
   * unsynced, and continue at their own revisions. `backend`: the new backend, if it is another
   * object. With very many watchers this takes several turns; nothing may be written until `done`
   * runs.
   */
  restore(backend?: Backend, done?: () => void): void;
  close(): void;
}

export interface WatchOptions extends KeyRange {
  /** The first wanted revision; 0 = from now on. */
  readonly startRev: number;
  readonly filterPut: boolean;
  readonly filterDelete: boolean;
  readonly prevKv: boolean;
}

/**
 * One delivery to a watcher: events of whole revisions, a progress notification, or the end of the
 * watcher because of a compaction.
 */
export interface WatchDelivery {
  readonly watcher: Watcher;
  readonly events: readonly WatchEvent[];
  /** The store's revision at the time of this delivery, for `header.revision`. */
  readonly rev: number;
  /** ≠ 0: the watcher is cancelled, since its next revision is compacted. */
  readonly compactRev: number;
}

/**
 * One event. Both rows are in their stored encoding, so that a response can be built without
 * decoding them.
 */
export interface WatchEvent {
  readonly type: 'put' | 'delete';
  /** `mvccpb.KeyValue` bytes; for a delete, only key and mod_revision. */
  readonly kv: Uint8Array;
  readonly modRev: number;
  /** Set if it was requested and is not compacted. */
  readonly prevKv: Uint8Array | undefined;
}

/** Counters for metrics, since the start of the process. */
export interface MvccStats {
  puts: number;
  deletes: number;
  ranges: number;
  /**
   * Number of transactions with more than one read or write. The code that runs them counts them.
   */
  txns: number;
  /** Number of bytes in the keys and values of puts. */
  putBytes: number;
  /** Number of events delivered to watchers. */
  events: number;
  /** Number of rows that compactions deleted. */
  compactedRows: number;
}
