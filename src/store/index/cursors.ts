/** Cursors over the versions of keys that were visible at one revision. */
import { copyBytes, emptyBytes } from '../../base/bytes.ts';
import type { KeyRange, VersionCursor } from '../backend.ts';
import { type VersionList, versionBatchMax } from '../version-list.ts';
import type { IndexLeafReader } from './leaf-reader.ts';
import type { KeyScanBudget, MergedCellCursor } from './merged-cells.ts';
import { indexCellFlag, mainRevisionSentinel, subRevisionSentinel } from './page-format.ts';
import type { IndexBTree } from './tree.ts';
import { type IndexVersion, readCellNewestVersion } from './version-cell.ts';

/**
 * The number of versions of one key that a cursor steps over before it searches the tree instead. A search costs about
 * as much as ten steps.
 */
const stepsMax = 10;

/** Keys that a pausable cursor examines per call: about 0.2 ms, or 2 ms if their pages have to be read from disk. */
const keysPerCallMax = 1024;

const noVersion: IndexVersion = { main: 0, sub: 0, tombstone: false, segment: 0, position: 0, size: 0 };

/** What cursors need from `KeyIndex`. */
export interface CursorSource {
  readonly keyTree: IndexBTree;
  readonly hasRuns: boolean;
  enterMerged(cursor: VersionCursor, key: Uint8Array, from: number): MergedCellCursor;
  leaveMerged(cursor: VersionCursor): void;
  visible(key: Uint8Array, rev: number): IndexVersion | undefined;
}

export class SingleKeyCursor implements VersionCursor {
  readonly #index: CursorSource;
  readonly #rev: number;
  #done = false;
  readonly key: Uint8Array;
  version: IndexVersion = noVersion;

  constructor(index: CursorSource, key: Uint8Array, rev: number) {
    this.#index = index;
    this.key = copyBytes(key);
    this.#rev = rev;
  }

  next(): boolean {
    if (this.#done) return false;
    this.#done = true;
    const v = this.#index.visible(this.key, this.#rev);
    if (v === undefined) return false;
    this.version = v;
    return true;
  }

  fill(list: VersionList, max: number): void {
    list.count = 0;
    if (max <= 0 || !this.next()) return;
    const { main, sub, position, size, segment } = this.version;
    list.add(main, sub, position, size, segment);
  }
}

export class KeyRangeCursor implements VersionCursor {
  readonly #index: CursorSource;
  #tree: IndexBTree;
  readonly #end: Uint8Array;
  readonly #rev: number;
  #key: Buffer;
  #keyBytes: number;
  version: IndexVersion = noVersion;
  /** The next search starts at the newest version of `#key` at or below this revision; −1 = after all its versions. */
  #from = mainRevisionSentinel;
  #leaf = 0;
  #cell = 0;
  /** The tree's `mutations` counter when the cursor was positioned; −1 if the position is unknown. */
  #mutations = -1;
  readonly #path = new Int32Array(32);
  #depth = 0;
  #done = false;
  readonly #scanBudgetMax: number;
  readonly #scanBudget: KeyScanBudget = { left: 0 };
  isPaused = false;
  /** The key at which a paused cursor resumes; undefined = after the last returned version. */
  pausedAt: Buffer | undefined;
  /** A leaf page whose keys are all within the range; −1 = none known. */
  #leafInside = -1;

  constructor(index: CursorSource, range: KeyRange, rev: number, pauses: boolean) {
    this.#index = index;
    this.#scanBudgetMax = pauses ? keysPerCallMax : Infinity;
    this.#tree = index.keyTree;
    this.#key = Buffer.allocUnsafe(Math.max(64, range.key.length));
    this.#key.set(range.key);
    this.#keyBytes = range.key.length;
    this.#end = range.end === undefined ? emptyBytes : copyBytes(range.end);
    this.#rev = rev;
  }

  get key(): Uint8Array {
    return this.#key.subarray(0, this.#keyBytes);
  }

  next(): boolean {
    this.#begin();
    if (this.#done) return false;
    if (this.#index.hasRuns) return this.#nextMerged();
    if (!this.#visible(this.#enter())) {
      this.#endOrPause(this.#tree);
      return false;
    }
    this.version = readCellNewestVersion(this.#tree);
    this.#leave();
    return true;
  }

  /**
   * Fills the list with the next versions. Safe to retry after an error, since the cursor's state changes only in the
   * last step.
   */
  fill(list: VersionList, max: number): void {
    list.count = 0;
    this.#begin();
    if (this.#done || max <= 0) return;
    const wanted = Math.min(max, versionBatchMax);
    if (this.#index.hasRuns) {
      this.#fillMerged(list, wanted);
      return;
    }
    for (let isAtKey = this.#visible(this.#enter()); isAtKey; isAtKey = this.#visible(this.#nextKey())) {
      const t = this.#tree;
      const p = t.payload;
      const v = t.view;
      list.add(t.main, t.sub, v.getUint32(p + 4, true), v.getUint32(p + 8, true), v.getUint32(p, true));
      if (list.count === wanted) {
        this.#leave();
        return;
      }
    }
    this.#endFill(list, this.#tree);
  }

  #begin(): void {
    this.#scanBudget.left = this.#scanBudgetMax;
    this.isPaused = false;
  }

  /**
   * Handles a search that found no version: pauses the cursor if it has skipped too many keys, and otherwise ends it.
   * `at` is positioned at the next key, if there is one.
   */
  #endOrPause(at: IndexBTree | IndexLeafReader): void {
    this.isPaused = this.#scanBudget.left < 0;
    this.#done = !this.isPaused;
    if (!this.isPaused) return;
    this.pausedAt = at.key();
    this.#mutations = -1;
  }

  /**
   * Ends or pauses `fill` after it found fewer versions than requested. `at` is positioned at the next key, if there is
   * one.
   */
  #endFill(list: VersionList, at: IndexBTree | IndexLeafReader): void {
    if (this.#scanBudget.left >= 0 || list.count === 0) {
      this.#endOrPause(at);
      return;
    }
    // After `fill`, `key` must be the key of the last listed version, but the cursor has moved past it. Repeat the fill
    // with the exact count, so that it stops on that key.
    this.fill(list, list.count);
    this.isPaused = true;
  }

  // Variants for an index with several key trees.

  #enterMerged(): MergedCellCursor {
    const at = this.pausedAt;
    return at === undefined
      ? this.#index.enterMerged(this, this.key, this.#from)
      : this.#index.enterMerged(this, at, mainRevisionSentinel);
  }

  #nextMerged(): boolean {
    const cells = this.#enterMerged();
    if (!cells.toVisible(this.#rev, this.#end, this.#scanBudget)) {
      this.#endOrPause(cells.current);
      return false;
    }
    this.version = readCellNewestVersion(cells.current);
    this.#leaveMerged(cells);
    return true;
  }

  #fillMerged(list: VersionList, wanted: number): void {
    const cells = this.#enterMerged();
    while (cells.toVisible(this.#rev, this.#end, this.#scanBudget)) {
      const t = cells.current;
      const p = t.payload;
      const v = t.view;
      list.add(t.main, t.sub, v.getUint32(p + 4, true), v.getUint32(p + 8, true), v.getUint32(p, true));
      if (list.count === wanted) {
        this.#leaveMerged(cells);
        return;
      }
      cells.nextKey();
    }
    this.#endFill(list, cells.current);
  }

  #leaveMerged(cells: MergedCellCursor): void {
    this.#setKey(cells.current);
    this.#mutations = -1;
    this.#index.leaveMerged(this);
  }

  /** Goes to the cell after the last returned key, or to the first cell of the range. */
  #enter(): boolean {
    const t = this.#index.keyTree;
    this.#leafInside = -1;
    if (this.#mutations === t.mutations && this.#tree === t) {
      t.restorePath(this.#path, this.#depth);
      t.resume(this.#leaf, this.#cell);
      return this.#nextKey();
    }
    this.#tree = t;
    this.#mutations = -1;
    return this.pausedAt === undefined
      ? t.seek(this.key, this.#from, subRevisionSentinel)
      : t.seek(this.pausedAt, mainRevisionSentinel, subRevisionSentinel);
  }

  /**
   * Advances to the next version that is visible at the cursor's revision; returns false if it finds none. Pass `there`
   * = false if the tree is already past its last cell.
   */
  #visible(isAtKey: boolean): boolean {
    const t = this.#tree;
    for (;;) {
      if (!isAtKey || !this.#isInside(t) || this.#scanBudget.left-- === 0) return false;
      // Go to the version that was visible at the revision, or to the next key, whose versions are
      // then checked in turn.
      if (t.main > this.#rev) isAtKey = this.#olderVersion();
      else if ((t.flags & indexCellFlag.tombstone) !== 0) isAtKey = this.#nextKey();
      else return true;
    }
  }

  #isInside(t: IndexBTree): boolean {
    if (this.#end.length === 0 || this.#leafInside === t.leaf) return true;
    if (t.leafIsBefore(this.#end)) {
      this.#leafInside = t.leaf;
      return true;
    }
    return t.compareKey(this.#end) < 0;
  }

  /** Sets the key after which the next search starts. */
  #setKey(t: IndexBTree | IndexLeafReader): void {
    this.#keyBytes = t.keyBytes;
    if (this.#keyBytes > this.#key.length) this.#key = Buffer.allocUnsafe(this.#keyBytes * 2);
    t.copyKey(this.#key);
    this.#from = -1;
    this.pausedAt = undefined;
  }

  #leave(): void {
    const t = this.#tree;
    this.#setKey(t);
    this.#leaf = t.leaf;
    this.#cell = t.index;
    this.#mutations = t.mutations;
    this.#depth = t.savePath(this.#path);
  }

  /**
   * Goes from a version that is too new to the first one that is old enough, or to the next key.
   */
  #olderVersion(): boolean {
    const t = this.#tree;
    for (let i = 0; i < stepsMax; i++) {
      if (!t.step()) return false;
      if (t.flags & indexCellFlag.newest || t.main <= this.#rev) return true;
    }
    return t.seek(t.key(), this.#rev, subRevisionSentinel);
  }

  /** Goes from any version of a key to the newest version of the next key. */
  #nextKey(): boolean {
    const t = this.#tree;
    for (let i = 0; i < stepsMax; i++) {
      if (!t.step()) return false;
      if (t.flags & indexCellFlag.newest) return true;
    }
    return t.seek(t.key(), -1, 0);
  }
}
