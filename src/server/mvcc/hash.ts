/**
 * Hashes of the history. They are equal to etcd's byte for byte, since the members of a mixed
 * cluster compare them and raise CORRUPT when they differ.
 *
 * HashKV(rev) is CRC-32C over `key` and then, for each row of the `key` bucket in revision order,
 * revision key and value, where
 * - rows above `rev` are left out;
 * - rows at or below the compacted revision are left out unless they are in the keep set: what
 *   remains of each key at `rev`;
 * - an empty keep set leaves nothing out;
 * - a tombstone exactly at the compacted revision is left out (older members delete it, newer ones
 *   keep it).
 *
 * Whether the keep set is empty is known only when one of its rows is met. Until then two hashes
 * are computed, one for each case.
 *
 * A compaction hashes the rows it visits in the same way, but its keep set includes tombstones
 * exactly at the revision. So if all keys are deleted, and the last of them at `rev` itself, a
 * member that has compacted there returns another hash, for the same compacted revision, than one
 * that has not yet:
 *
 *     put a (2) · compact 2 · delete a (3)      HashKV(3), compacted to 2: "key" + row 2 + tombstone 3     (keep set empty: row 2 counts)
 *     … compact 3                               HashKV(3), compacted to 2: "key" + tombstone 3             (tombstone kept: row 2 is left out)
 *
 * etcd has the same two hashes (seen in 3.7.1), and clients get them. Members must not compare
 * them; `toPeerKvHash` prevents that.
 */
import { emptyBytes, utf8Bytes } from '../../base/bytes.ts';
import { crc32c } from '../../base/crc32c.ts';
import type { TimeSlice, TimeSlicedTask } from '../../base/slicing/time-slices.ts';
import type { Backend, BackendView, BucketName, RevisionRow, RowScan } from '../../store/backend.ts';
import { bucketNames } from '../../store/backend.ts';
import { revisionKeyBytes, tombstoneKeyBytes, writeRevisionKey } from '../../store/bbolt/revision-key.ts';
import { readRowKey } from './key-value.ts';
import type { HashResult } from './types.ts';
import { VisibleRevisions } from './visible-revisions.ts';

/** Number of hashes of past compactions that are kept for comparison with peers, as in etcd. */
export const compactionHashesMax = 10;

/** Number of bytes hashed between clock checks in buckets other than `key`: about 1 ms. */
const entriesBytesMax = 32 * 1024;

const scratchKey = Buffer.alloc(tombstoneKeyBytes);

/**
 * Adds a row to a running hash, with its key and value encoded as in etcd's database file.
 * @param scan  the scan that has just returned the row
 */
export function hashRow(crc: number, row: RevisionRow, scan?: RowScan): number {
  if (scan?.hashLastRow !== undefined) return scan.hashLastRow(crc);
  writeRevisionKey(scratchKey, row.main, row.sub);
  return crc32c(crc32c(crc, scratchKey, 0, row.tombstone ? tombstoneKeyBytes : revisionKeyBytes), row.value);
}

export class KvHasher {
  readonly #rev: number;
  readonly #compactRev: number;
  /** The hash that omits rows outside the keep set (the rows that a compaction at this revision would keep). */
  #strict: number;
  /**
   * The hash over all rows. It is the result if a compaction at this revision would keep no rows (an empty keep set).
   */
  #lax: number;
  #keepSeen = false;
  #bare = true;

  constructor(options: { rev: number; compactRev: number }) {
    this.#rev = options.rev;
    this.#compactRev = options.compactRev;
    this.#strict = this.#lax = crc32c(0, utf8Bytes('key'));
  }

  /**
   * Whether `add` needs to know if a row of this revision is in the keep set, the rows that a compaction would keep.
   */
  needsKeep(main: number): boolean {
    return !this.#keepSeen || main <= this.#compactRev;
  }

  /**
   * Whether the result would currently be the hash over all rows. That is the case until `add` sees a row that a
   * compaction at this revision would keep.
   */
  get lax(): boolean {
    return !this.#keepSeen;
  }

  /**
   * Adds a row to the hash; call this in revision order. `kept`: whether a compaction would keep the row; ignored when
   * `needsKeep` returns false. `scan`: as in `hashRow`.
   */
  add(row: RevisionRow, kept: boolean, scan?: RowScan): void {
    if (row.main > this.#rev) return;
    const droppable = row.main <= this.#compactRev;
    const out = row.tombstone && row.main === this.#compactRev;
    if (!this.#keepSeen) {
      if (!out) this.#lax = hashRow(this.#lax, row, scan);
      this.#keepSeen = kept;
    }
    if (kept && !row.tombstone) this.#bare = false;
    if (!out && (!droppable || kept)) this.#strict = hashRow(this.#strict, row, scan);
  }

  result(): HashResult {
    return {
      hash: this.#keepSeen ? this.#strict : this.#lax,
      hashRevision: this.#rev,
      compactRevision: this.#compactRev,
      bare: this.#bare,
    };
  }
}

/** Whether this row is the version of its key that is visible at `rev`. */
export function isRowVisibleAtRevision(backend: Backend, row: RevisionRow, rev: number): boolean {
  if (row.tombstone) return false;
  const version = backend.visible(readRowKey(row.value), rev);
  return version !== undefined && version.main === row.main && version.sub === row.sub;
}

/** Computes HashKV at a revision, in slices. */
export class HashKvTask implements TimeSlicedTask {
  readonly #backend: Backend;
  readonly #rev: number;
  readonly #compactRev: number;
  readonly #hasher: KvHasher;
  readonly #done: (hash: HashResult) => void;
  readonly #scan: RowScan;
  /** For the rows that a compaction has kept, which are most of an old store. */
  readonly #visible: VisibleRevisions | undefined;

  constructor(options: { backend: Backend; rev: number; compactRev: number; done: (hash: HashResult) => void }) {
    this.#backend = options.backend;
    this.#rev = options.rev;
    this.#compactRev = options.compactRev;
    this.#hasher = new KvHasher(options);
    this.#done = options.done;
    this.#scan = this.#backend.scan(0, Math.max(options.rev + 1, 0), { pauses: true, lent: true });
    if (options.compactRev > 0 && options.rev > 0)
      this.#visible = new VisibleRevisions(options.backend, options.rev, options.compactRev);
  }

  slice(budget: TimeSlice): boolean {
    if (this.#visible?.collect(budget) === false) return false;
    for (;;) {
      const row = this.#scan.next();
      if (row === undefined && this.#scan.isPaused !== true) break;
      if (row !== undefined) this.#add(row);
      if (budget.spend(row?.value.length)) return false;
    }
    this.#scan.close();
    this.#done(this.#hasher.result());
    return true;
  }

  #add(row: RevisionRow): void {
    const hasher = this.#hasher;
    const kept =
      hasher.needsKeep(row.main) && (this.#visible?.has(row) ?? isRowVisibleAtRevision(this.#backend, row, this.#rev));
    // Leave out rows that the running compaction is about to delete. Otherwise the hash would
    // depend on the compaction's progress.
    if (
      !kept &&
      hasher.lax &&
      row.main <= this.#compactRev &&
      !isRowVisibleAtRevision(this.#backend, row, this.#compactRev)
    )
      return;
    hasher.add(row, kept, this.#scan);
  }

  /** Closes the scan without a result. */
  abandon(): void {
    this.#scan.close();
  }
}

/** Meta keys that differ between members with equal content. */
const perMemberMetaKeys = new Set(['consistent_index', 'term', 'storageVersion']);

/**
 * Computes the hash of Maintenance.Hash: every bucket in name order, its name and then each key and
 * value in order.
 */
export class BackendHashTask implements TimeSlicedTask {
  readonly #view: BackendView;
  readonly #done: (hash: number) => void;
  readonly #buckets: ((typeof bucketNames)[number] | 'key')[] = [...bucketNames, 'key' as const].sort();
  #crc = 0;
  /** The bucket (other than `key`) that is being hashed, and the key at which to resume. */
  #entries: { readonly bucket: BucketName; readonly from: Uint8Array } | undefined;
  #rows: RowScan | undefined;

  constructor(options: { backend: Backend; done: (hash: number) => void }) {
    this.#done = options.done;
    this.#view = options.backend.view();
  }

  slice(budget: TimeSlice): boolean {
    for (;;) {
      if (this.#rows !== undefined && !this.#hashRows(this.#rows, budget)) return false;
      while (this.#entries !== undefined) {
        this.#hashEntries(this.#entries);
        if (budget.isOver()) return false;
      }
      const bucket = this.#buckets.shift();
      if (bucket === undefined) break;
      this.#crc = crc32c(this.#crc, utf8Bytes(bucket));
      if (bucket === 'key') this.#rows = this.#view.rows({ pauses: true });
      else this.#entries = { bucket, from: emptyBytes };
    }
    this.#view.release();
    this.#done(this.#crc);
    return true;
  }

  /**
   * Hashes the next batch of a bucket's entries. A bucket is not hashed at once, since there may be millions of leases.
   */
  #hashEntries({ bucket, from }: { readonly bucket: BucketName; readonly from: Uint8Array }): void {
    const view = this.#view;
    const { entries, next } = view.entriesFrom?.(bucket, from, entriesBytesMax) ?? {
      entries: view.entries(bucket),
      next: undefined,
    };
    for (const [key, value] of entries) {
      if (bucket === 'meta' && perMemberMetaKeys.has(Buffer.from(key).toString('latin1'))) continue;
      this.#crc = crc32c(crc32c(this.#crc, key), value);
    }
    this.#entries = next === undefined ? undefined : { bucket, from: next };
  }

  #hashRows(rows: RowScan, budget: TimeSlice): boolean {
    for (;;) {
      const row = rows.next();
      if (row === undefined && rows.isPaused !== true) break;
      if (row !== undefined) this.#crc = hashRow(this.#crc, row, rows);
      if (budget.spend(row?.value.length)) return false;
    }
    rows.close();
    this.#rows = undefined;
    return true;
  }

  /** Releases the view without a result. */
  abandon(): void {
    this.#rows?.close();
    this.#view.release();
  }
}

/** The newest hashes made by compactions, oldest first. */
export class CompactionHashCache {
  #hashes: HashResult[] = [];

  get all(): readonly HashResult[] {
    return this.#hashes;
  }

  store(hash: HashResult): void {
    this.#hashes = [...this.#hashes, hash].sort((a, b) => a.hashRevision - b.hashRevision).slice(-compactionHashesMax);
  }

  find(rev: number): HashResult | undefined {
    return this.#hashes.find((h) => h.hashRevision === rev);
  }
}
