/**
 * The writes of one raft entry. Their rows have the same main revision, and watchers are notified
 * when the transaction ends.
 */
import { invariant } from '../../base/invariant.ts';
import { keyAfter } from '../../base/bytes.ts';
import { type Backend, StoreCorruptError, type KeyRange, type StoredVersion } from '../../store/backend.ts';
import { type KeyValueFields, readKeyValueFields } from '../../store/revlog/format.ts';
import { encodeKeyValue, encodeTombstone, readRowKey } from './key-value.ts';
import { isEmptyRange } from './range-scan.ts';
import type { DeleteRangeResult, KeyVersionInfo, MvccStats, RangeQuery, RangeResult } from './types.ts';
import { CorruptRowError, type ReportCorruptRow, RowRepairPendingError } from './errors.ts';

/** One written row, as watchers need it. */
export interface WrittenKeyChange {
  readonly tombstone: boolean;
  readonly key: Uint8Array;
  /** The stored row. */
  readonly kv: Uint8Array;
  readonly createRevision: number;
}

export interface WriteTxnStore {
  readonly backend: Backend;
  readonly stats: MvccStats;
  /** Reads a range with `rev` as the newest revision. `final` is true if nothing more will be written at `rev`. */
  rangeAt(query: RangeQuery, rev: number, final: boolean): RangeResult;
  readonly reportCorruptRow: ReportCorruptRow;
  /**
   * Receives a batch of changes while the transaction is still being written, and keeps only those of watched keys,
   * since a transaction may have millions.
   */
  gather(changes: readonly WrittenKeyChange[]): void;
  /**
   * Ends the transaction. `changes` are those not passed to `gather`; undefined if there were no
   * synced watchers.
   */
  txnEnded(rev: number, changes: readonly WrittenKeyChange[] | undefined): void;
}

/** Number of changes in a long transaction that are passed to the watch hub at a time. */
const changesPerBatch = 64;

/** Rows up to this size, which covers the default limit of a request, are encoded in one reused buffer. */
const rowBufferBytes = 2 * 1024 * 1024;
let rowBuffer: Buffer | undefined;

/** The result is valid until the next call. Only the pages that a row has touched take memory. */
function borrowRowBuffer(size: number): Uint8Array {
  if (size > rowBufferBytes) return Buffer.allocUnsafe(size);
  rowBuffer ??= Buffer.allocUnsafeSlow(rowBufferBytes);
  return new Uint8Array(rowBuffer.buffer, 0, size);
}

const missingKeyVersionInfo: KeyVersionInfo = { version: 0, createRevision: 0, modRevision: 0 };

export class WriteTxn {
  /** Main revision at the start; writes get `startRev + 1`. */
  readonly startRev: number;
  readonly #owner: WriteTxnStore;
  readonly #backend: Backend;
  #changes: WrittenKeyChange[] | undefined;
  /**
   * Set when a read after the first write hit a corrupt row. The transaction must not stop halfway, so all of it takes
   * effect, and the client gets this error.
   */
  corruptRow: CorruptRowError | undefined;
  #sub = 0;
  #ended = false;

  constructor(owner: WriteTxnStore, startRev: number, recordChanges: boolean) {
    this.startRev = startRev;
    this.#owner = owner;
    this.#backend = owner.backend;
    this.#changes = recordChanges ? [] : undefined;
  }

  /** Whether anything was written. */
  get changed(): boolean {
    return this.#sub !== 0;
  }

  /**
   * Reads a range, including the writes of this transaction.
   *
   * @throws CompactedError, FutureRevisionError; before the first write also CorruptRowError, or
   * RowRepairPendingError while the row is being fetched
   */
  range(query: RangeQuery): RangeResult {
    const changed = this.#sub !== 0;
    try {
      return this.#owner.rangeAt(query, changed ? this.startRev + 1 : this.startRev, !changed);
    } catch (error) {
      if (!(error instanceof CorruptRowError)) throw error;
      if (!changed) {
        // Report that the transaction cannot continue without the corrupt row, since its writes may depend on that row.
        this.#requireRow(error.cause as StoreCorruptError);
        throw error;
      }
      this.corruptRow = new CorruptRowError(error.message, { cause: error.cause });
      return { kvs: [], count: 0, rev: this.startRev + 1 };
    }
  }

  /**
   * Version, create revision and mod revision of a key, from the index; undefined if the row must be read to get them.
   */
  countsOf(key: Uint8Array): KeyVersionInfo | undefined {
    const newest = this.#backend.latest(key);
    const exists = newest !== undefined && !newest.tombstone;
    if (exists && newest.version === 0) return undefined;
    this.#owner.stats.ranges++;
    return exists
      ? { version: newest.version, createRevision: newest.createRevision, modRevision: newest.main }
      : missingKeyVersionInfo;
  }

  /** Writes a key. Returns its new revision. */
  put(key: Uint8Array, value: Uint8Array, lease: bigint): number {
    const backend = this.#backend;
    const main = this.startRev + 1;
    let createRevision = main;
    let version = 1;
    const previous = backend.latest(key);
    if (previous !== undefined && !previous.tombstone) {
      const known = previous.version > 0 ? previous : this.#readFields(previous);
      createRevision = known?.createRevision ?? main;
      // Use at least version 2, even if the previous row is corrupt: a compaction assumes that version 1 has no older
      // row.
      version = (known?.version ?? 1) + 1;
    }
    // The backend copies the row, so only watchers need one that lasts.
    const allocate = this.#changes === undefined ? borrowRowBuffer : Buffer.allocUnsafe;
    const kv = encodeKeyValue(key, createRevision, main, version, value, lease, allocate);
    backend.append({ main, sub: this.#sub++, tombstone: false, key, kv, lease, version, createRevision });
    const { stats } = this.#owner;
    stats.puts++;
    stats.putBytes += key.length + value.length;
    if (this.#changes !== undefined) this.#changed({ tombstone: false, key, kv, createRevision }, this.#changes);
    return main;
  }

  /**
   * Reads the previous version of a key, for a put.
   *
   * @returns undefined if that row is corrupt and this is the only member. The put then counts as the key's creation,
   * which repairs the key
   * @throws RowRepairPendingError if the row is being fetched and the transaction has not written yet, so that it can
   * be retried
   * @throws StoreCorruptError if the row is being fetched after the first write, or no peer has it; the member then
   * stops
   */
  #readFields(version: StoredVersion): KeyValueFields | undefined {
    try {
      return readKeyValueFields(this.#backend.read(version));
    } catch (error) {
      if (!(error instanceof StoreCorruptError)) throw error;
      if (this.#sub === 0) this.#requireRow(error);
      else if (this.#owner.reportCorruptRow(error) === 'repairing') throw error;
      return undefined;
    }
  }

  /**
   * Reports a corrupt row that this transaction depends on. Returns only on a single member.
   * @throws RowRepairPendingError while the row is being fetched; StoreCorruptError if no peer has it
   */
  #requireRow(error: StoreCorruptError): void {
    const outcome = this.#owner.reportCorruptRow(error, 'apply');
    if (typeof outcome === 'object') throw outcome.fatal;
    if (outcome === 'repairing') throw new RowRepairPendingError(error.message, { cause: error });
  }

  /**
   * Deletes at most `keysMax` keys of a range, in ascending order. With a finite `keysMax`, it may stop before reaching
   * that number; resume at the result's `next`.
   */
  deleteRange(range: KeyRange, keysMax = Infinity): DeleteRangeResult {
    const before = this.#sub;
    const next = range.end === undefined ? this.#deleteKey(range.key) : this.#deleteKeys(range, keysMax);
    const deleted = this.#sub - before;
    this.#owner.stats.deletes += deleted;
    return { deleted, rev: this.#sub !== 0 ? this.startRev + 1 : this.startRev, next };
  }

  #deleteKey(key: Uint8Array): undefined {
    const previous = this.#backend.latest(key);
    if (previous !== undefined && !previous.tombstone) this.#appendTombstone(encodeTombstone(key));
  }

  /** Deletes keys in ascending order. @returns the key at which to resume, if more keys may follow */
  #deleteKeys(range: KeyRange, keysMax: number): Uint8Array | undefined {
    if (isEmptyRange(range)) return undefined;
    const rows: Uint8Array[] = [];
    const cursor = this.#backend.cursor(range, this.startRev + 1, { pauses: keysMax < Infinity });
    // `cursor.key` is only a view, but `encodeTombstone` copies it.
    while (rows.length < keysMax && cursor.next()) rows.push(encodeTombstone(cursor.key));
    const rest = rows.length < keysMax && cursor.isPaused === true ? cursor.pausedAt : undefined;
    for (const row of rows) this.#appendTombstone(row);
    if (rest !== undefined) return rest;
    const last = rows.at(-1);
    return last === undefined || rows.length < keysMax ? undefined : keyAfter(readRowKey(last));
  }

  #appendTombstone(kv: Uint8Array): void {
    const key = readRowKey(kv);
    this.#backend.append({ main: this.startRev + 1, sub: this.#sub++, tombstone: true, key, kv, lease: 0n });
    if (this.#changes !== undefined) this.#changed({ tombstone: true, key, kv, createRevision: 0 }, this.#changes);
  }

  #changed(change: WrittenKeyChange, changes: WrittenKeyChange[]): void {
    changes.push(change);
    if (changes.length < changesPerBatch) return;
    this.#owner.gather(changes);
    this.#changes = [];
  }

  /**
   * Ends the transaction. If anything was written, the revision increases by one and watchers are
   * notified.
   */
  end(): void {
    invariant(!this.#ended, 'a txn ends once', { startRev: this.startRev });
    this.#ended = true;
    this.#owner.txnEnded(this.#sub !== 0 ? this.startRev + 1 : this.startRev, this.#changes);
  }
}
