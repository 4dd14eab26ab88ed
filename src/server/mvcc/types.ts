/** The queries, results and events of the MVCC store. */
import type { RangeRowCollector } from '../../store/range-row-collector.ts';
import type { LazyRangeRows } from './lazy-range-rows.ts';
import type { KeyRange } from '../../store/backend.ts';

export interface RangeQuery extends KeyRange {
  /** The revision to read; 0 or less means the current revision. */
  readonly rev: number;
  /** Maximum number of rows; 0 for no limit. */
  readonly limit: number;
  readonly countOnly: boolean;
  /** Returns the rows without value and lease. A value is read only if the index lacks the other fields. */
  readonly keysOnly?: boolean | undefined;
  /**
   * Allows the store to return the rows already encoded for the response, in the result's `encoded` instead of `kvs`.
   * Most rows of a large response are then read lazily, through `unread`. Use it only with `rangeSliced`, when the
   * result needs neither sorting nor filtering.
   */
  readonly gather?: boolean;
  /**
   * With a `limit`: also stops after the row with which `kvs` reaches this many bytes. The rest of the range is not
   * scanned, so `count` may be Infinity.
   */
  readonly bytesMax?: number;
  /** Chooses and orders the rows of the result, so that the others need not be kept. Not used for a single key. */
  readonly select?: RowSelector | undefined;
  /** Rows for which this returns true are not read. They are returned with only the key and the index's fields. */
  readonly isUnwanted?: IndexedRowTest | undefined;
}

/** Judges a row by the fields that the index has. `version` and `createRevision` are 0 if it lacks them. */
export type IndexedRowTest = (row: KeyVersionInfo) => boolean;

/** A page of a `RowPageSource` ends when it reaches either size. */
export const rowPageLimits = { limit: 64, bytesMax: 256 * 1024 } as const;

/**
 * Reads a range in key order, from its start or from a key, always at the same revision. A page may be empty, and is
 * read only when it is requested.
 */
export type RowPageSource = (
  options?: Pick<RangeQuery, 'isUnwanted'> & { readonly from?: Uint8Array },
) => Iterable<readonly Uint8Array[]>;

export type SelectedRows = Pick<RangeResult, 'kvs' | 'count'>;

/** Yields wherever the work may pause. */
export type RowSelector = (readPages: RowPageSource) => Generator<undefined, SelectedRows, undefined>;

/** The query for the newest version of one key. */
export function latestKeyQuery(key: Uint8Array): RangeQuery {
  return { key, end: undefined, rev: 0, limit: 0, countOnly: false };
}

/** Version, create revision and mod revision of a key's newest version; all 0 for a missing key. */
export interface KeyVersionInfo {
  readonly version: number;
  readonly createRevision: number;
  readonly modRevision: number;
}

export interface RangeResult {
  /** `mvccpb.KeyValue` bytes in key order. Must not be changed. */
  readonly kvs: Uint8Array[];
  /** True if `kvs` is instead the result of the query's `select`, in its order. */
  readonly isSelected?: boolean;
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
  /** The key at which the deletion must resume; undefined if the range has no more keys. */
  readonly next: Uint8Array | undefined;
}

export interface HashResult {
  readonly hash: number;
  readonly hashRevision: number;
  readonly compactRevision: number;
  /**
   * True if no key exists at `hashRevision`. Such a hash must not be compared between members, since it also depends on
   * compactions after `compactRevision`; see `hash.ts`.
   */
  readonly bare: boolean;
}

export interface WatchOptions extends KeyRange {
  /** The first wanted revision; 0 = from now on. */
  readonly startRev: number;
  readonly filterPut: boolean;
  readonly filterDelete: boolean;
  readonly prevKv: boolean;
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
  /** The key's previous version, if the watcher requested it and it is not compacted. */
  readonly prevKv: Uint8Array | undefined;
}

/** Counters for metrics, since the start of the process. */
export interface MvccStats {
  puts: number;
  deletes: number;
  ranges: number;
  /** Number of transactions with more than one read or write. Incremented by the code that executes them. */
  txns: number;
  /** Number of bytes in the keys and values of puts. */
  putBytes: number;
  /** Number of events delivered to watchers. */
  events: number;
  /** Number of rows that compactions deleted. */
  compactedRows: number;
}
