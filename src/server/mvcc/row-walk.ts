/**
 * Reads the rows of a range at one revision over any number of event-loop turns. If a snapshot from the leader replaces
 * the store meanwhile, the walk resumes in the new store after its last key: both stores have the same rows at that
 * revision.
 */
import type { Backend, KeyRange, VersionCursor } from '../../store/backend.ts';
import { keyAfter } from '../../base/bytes.ts';
import type { RangeRowCollector } from '../../store/range-row-collector.ts';
import { acquireVersionList, releaseVersionList } from '../../store/version-list.ts';
import { CompactedError } from './errors.ts';
import { readKeyRow } from './key-row.ts';

export interface RangeWalkStore {
  readonly backend: Backend;
  readonly compactRev: number;
  /**
   * Converts the store's error for a corrupt row to the error that the reader gets.
   * @throws `error` itself if it is not about corruption, or if the member must stop because of the corrupt row
   */
  refusal(error: unknown): Error;
}

export class ResumableRangeWalk {
  readonly #store: RangeWalkStore;
  readonly #range: KeyRange;
  readonly #rev: number;
  #backend: Backend;
  #cursor: VersionCursor | undefined;
  /** The first key that has not been read yet. */
  #from: Uint8Array;

  constructor(store: RangeWalkStore, range: KeyRange, rev: number) {
    this.#store = store;
    this.#range = range;
    this.#rev = rev;
    this.#from = range.key;
    this.#backend = store.backend;
  }

  /**
   * Returns the next row as `mvccpb.KeyValue` bytes. Returns undefined at the end of the range, and also after skipping
   * many keys that are not visible at the revision; `isPaused` distinguishes the two.
   * @param keysOnly  as in `RangeQuery`
   * @throws CompactedError, CorruptRowError
   */
  next(keysOnly = false): Uint8Array | undefined {
    const cursor = this.#checkedCursor();
    if (!cursor.next()) return undefined;
    this.#from = keyAfter(cursor.key);
    try {
      return keysOnly ? readKeyRow(this.#backend, cursor.key, cursor.version) : this.#backend.read(cursor.version);
    } catch (error) {
      throw this.#store.refusal(error);
    }
  }

  /**
   * Appends up to `rowsMax` rows to a response; fewer at the end, or when the walk pauses.
   * @returns false at the end. @throws like `next`
   */
  gather(into: RangeRowCollector, rowsMax: number): boolean {
    const cursor = this.#checkedCursor();
    const list = acquireVersionList();
    try {
      cursor.fill(list, rowsMax);
      if (list.count === 0) return this.isPaused;
      this.#from = keyAfter(cursor.key);
      this.#backend.gather(list, 0, into, Infinity);
      return true;
    } catch (error) {
      throw this.#store.refusal(error);
    } finally {
      releaseVersionList(list);
    }
  }

  /** Whether the last read paused before the end. Resume it in a later event-loop turn. */
  get isPaused(): boolean {
    return this.#cursor?.isPaused === true;
  }

  /** The lowest key that may follow the rows read so far. */
  get nextKey(): Uint8Array {
    return this.#from;
  }

  /**
   * Makes the walk continue at `key`, which is the `nextKey` of another walk.
   * @throws CompactedError if the walk's revision has been compacted
   */
  skipTo(key: Uint8Array): void {
    this.#check();
    this.#from = key;
    this.#cursor = undefined;
  }

  #check(): void {
    if (this.#rev < this.#store.compactRev) throw new CompactedError();
  }

  #checkedCursor(): VersionCursor {
    this.#check();
    const { backend } = this.#store;
    if (backend !== this.#backend) this.#cursor = undefined;
    this.#backend = backend;
    return (this.#cursor ??= backend.cursor({ key: this.#from, end: this.#range.end }, this.#rev, { pauses: true }));
  }
}
