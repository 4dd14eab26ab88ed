/**
 * The index of the revision log (the segment files that hold the store's rows). It consists of B+trees that share one
 * page store: one maps keys to their versions, one maps leases to keys, and one holds the buckets other than `key`.
 * When the index is much larger than its cache, `levels.ts` splits the key tree into several.
 *
 * The index stores where each row was first written (segment and offset). Rewriting a segment moves rows without
 * updating the index; the log then finds them by their revision.
 */
import { compareBytes, emptyBytes, equalBytes } from '../../base/bytes.ts';
import { invariant } from '../../base/invariant.ts';
import type {
  BucketName,
  VersionCursorOptions,
  KeyRange,
  KeyVersion,
  NewestVersion,
  Revision,
  BucketValueVisitor,
  VersionCursor,
  KeyIndexPosition,
} from '../backend.ts';
import { bucketNameToNumber } from '../bucket-numbers.ts';
import { KeyRangeCursor, SingleKeyCursor } from './cursors.ts';
import { KeyIndexLevels } from './levels.ts';
import { MergedCellCursor } from './merged-cells.ts';
import {
  indexCellFlag,
  inlineKeyLengthOffset,
  leafCellHeaderBytes,
  mainRevisionSentinel,
  subRevisionSentinel,
} from './page-format.ts';
import type { IndexPageStore } from './page-store.ts';
import type { IndexRunState } from './run.ts';
import { removeSupersededVersions } from './superseded-versions.ts';
import { IndexBTree } from './tree.ts';
import { liveKeyDelta } from './cell-codec.ts';
import { verifyIndexLevels } from './verify-levels.ts';
import {
  versionFieldBytes,
  type IndexVersion,
  readCellLease,
  readCellNewestVersion,
  versionPayloadBytesMax,
  basePayloadBytes,
  readCellVersion,
  versionCellFlags,
  writeVersionPayload,
} from './version-cell.ts';

export type IndexVersionWithKey = KeyVersion<IndexVersion>;

/** A version that will be removed. */
interface VersionCell {
  readonly tree: IndexBTree;
  readonly version: IndexVersion;
  readonly flags: number;
  /** Whether it is the newest version of its key in all trees. */
  readonly isNewest: boolean;
}

export const firstKeyIndexPosition: KeyIndexPosition = {
  key: emptyBytes,
  main: mainRevisionSentinel,
  sub: subRevisionSentinel,
};

/** Root pages of the trees; 0 to create an empty tree. */
export interface IndexRoots {
  /** The newest key tree. */
  readonly keys: number;
  readonly leases: number;
  readonly buckets: number;
  /** All key trees, if there are several. */
  readonly runs?: readonly IndexRunState[] | undefined;
}

export class KeyIndex {
  readonly #levels: KeyIndexLevels;
  /** The newest key tree. It receives all new versions. */
  #keys: IndexBTree;
  readonly #leases: IndexBTree;
  readonly #buckets: IndexBTree;
  readonly #payload = Buffer.alloc(versionPayloadBytesMax);
  readonly #payloadView = new DataView(this.#payload.buffer, this.#payload.byteOffset, this.#payload.length);

  /** Incremented on each change to the key trees, which invalidates positions that span several trees. */
  #changes = 0;
  readonly #merged = new MergedCellCursor();
  /**
   * The cursor that last used the shared `#merged`, and the value of `#changes` at that time. If the trees have not
   * changed since, `#merged` is still at that cursor's last key, so the cursor can continue without a new seek.
   */
  #mergedFor: VersionCursor | undefined;
  #mergedAt = -1;

  /** @param runBytes  for tests: the size at which a new key tree is started; see `KeyIndexLevels` */
  constructor(store: IndexPageStore, roots: IndexRoots, runBytes?: number) {
    this.#levels = new KeyIndexLevels(store, roots.keys, roots.runs, runBytes);
    this.#keys = this.#levels.youngest;
    this.#leases = new IndexBTree(store, roots.leases);
    this.#buckets = new IndexBTree(store, roots.buckets);
  }

  get keyTree(): IndexBTree {
    return this.#keys;
  }

  /**
   * For cursors over several key trees: seeks to the first cell at or after (`key`, revision `from`); `from` = −1 means
   * after the key. Continues from the cursor's last version if possible.
   */
  enterMerged(cursor: VersionCursor, key: Uint8Array, from: number): MergedCellCursor {
    const cells = this.#merged;
    const isThere = this.#mergedFor === cursor && this.#mergedAt === this.#changes;
    // Clear the owner of `#merged` until `leaveMerged`, so that the position is not reused after an error.
    this.#mergedFor = undefined;
    if (isThere) cells.nextKey();
    else cells.seek(this.#levels.trees, key, from, subRevisionSentinel);
    return cells;
  }

  leaveMerged(cursor: VersionCursor): void {
    this.#mergedFor = cursor;
    this.#mergedAt = this.#changes;
  }

  get roots(): IndexRoots {
    const { states } = this.#levels;
    const roots = { keys: this.#keys.root, leases: this.#leases.root, buckets: this.#buckets.root };
    return states === undefined ? roots : { ...roots, runs: states };
  }

  /** Whether there are several key trees, which are then merged on reading. */
  get hasRuns(): boolean {
    return !this.#levels.isSingle;
  }

  /**
   * Finds the newest version of a key at or before a revision.
   * @returns the tree that contains it, positioned at that version
   */
  #search(key: Uint8Array, main: number, sub: number): IndexBTree | undefined {
    if (this.hasRuns) return this.#levels.search(key, main, sub, 0);
    const t = this.#keys;
    return t.seek(key, main, sub) && t.compareKey(key) === 0 ? t : undefined;
  }

  /** Like `#search`, for exactly this version. */
  #searchExactly(key: Uint8Array, { main, sub }: Revision): IndexBTree | undefined {
    const t = this.#search(key, main, sub);
    return t !== undefined && t.main === main && t.sub === sub ? t : undefined;
  }

  #searchNewest(key: Uint8Array): IndexBTree | undefined {
    return this.#search(key, mainRevisionSentinel, subRevisionSentinel);
  }

  latest(key: Uint8Array): (IndexVersion & NewestVersion) | undefined {
    const t = this.#searchNewest(key);
    if (this.hasRuns && t !== this.#keys) this.#levels.former.set(key, t);
    return t === undefined ? undefined : readCellNewestVersion(t);
  }

  visible(key: Uint8Array, rev: number): IndexVersion | undefined {
    const t = this.#search(key, Math.min(rev, mainRevisionSentinel), subRevisionSentinel);
    return t === undefined || (t.flags & indexCellFlag.tombstone) !== 0 ? undefined : readCellVersion(t);
  }

  /** Finds exactly this version of a key. */
  find(key: Uint8Array, revision: Revision): IndexVersion | undefined {
    const t = this.#searchExactly(key, revision);
    return t === undefined ? undefined : readCellVersion(t);
  }

  /**
   * Finds the versions with main revisions in [from, to]. Examines at most `max` versions in total, starting at the
   * given position.
   * @returns the position at which to continue; undefined at the end
   */
  versionsOf(
    mains: { readonly from: number; readonly to: number },
    position: KeyIndexPosition,
    max: number,
    found: IndexVersionWithKey[],
  ): KeyIndexPosition | undefined {
    const cells = this.#merged;
    this.#mergedFor = undefined;
    let left = max;
    for (
      let more = cells.seek(this.#levels.trees, position.key, position.main, position.sub);
      more;
      more = cells.step()
    ) {
      const t = cells.current;
      if (left-- === 0) return { key: t.key(), main: t.main, sub: t.sub };
      if (t.main >= mains.from && t.main <= mains.to) found.push({ key: t.key(), version: readCellVersion(t) });
    }
    return undefined;
  }

  countLatest(range: KeyRange): number {
    const { key, end } = range;
    if (end === undefined) {
      const t = this.#searchNewest(key);
      return t === undefined || (t.flags & indexCellFlag.tombstone) !== 0 ? 0 : 1;
    }
    if (end.length > 0 && compareBytes(key, end) >= 0) return 0;
    let sum = 0;
    for (const { tree } of this.#levels.runs) {
      sum += end.length === 0 ? tree.total() : tree.rank(end);
      if (key.length > 0) sum -= tree.rank(key);
    }
    // The key counts of the trees are kept modulo 2^32, so reduce their sum in the same way.
    return sum >>> 0;
  }

  cursor(range: KeyRange, rev: number, { pauses = false }: VersionCursorOptions = {}): VersionCursor {
    const at = Math.min(rev, mainRevisionSentinel);
    return range.end === undefined
      ? new SingleKeyCursor(this, range.key, at)
      : new KeyRangeCursor(this, range, at, pauses);
  }

  /**
   * Adds the newest version of a key. Revisions of a key must increase.
   *
   * @param segment, offset  position of the row
   * @param size  size of its record
   * @param lease  0n = none
   * @param version, createRevision  as in the row; 0 = unknown
   */
  append(
    key: Uint8Array,
    main: number,
    sub: number,
    tombstone: boolean,
    segment: number,
    offset: number,
    size: number,
    lease: bigint,
    version = 0,
    createRevision = 0,
  ): void {
    this.#beforeAdding(key);
    const t = this.#keys;
    /**
     * The superseded version's contribution to the live key count, which is subtracted when the new version is
     * inserted. Stays 0 if that version is on another page, whose count is adjusted directly.
     */
    let counted = 0;
    let formerLease = 0n;
    let olderLive = 0;
    let isNew = false;
    if (t.reuseSeekForInsert(key, main, sub) || t.seekInsert(key, main, sub)) {
      if (t.compareKey(key) === 0) {
        const flags = t.flags;
        invariant((flags & indexCellFlag.newest) !== 0 && isOlder(t, main, sub), 'revisions of a key go up', { main });
        if (flags & indexCellFlag.lease) formerLease = readCellLease(t);
        olderLive = flags & indexCellFlag.olderLive;
        counted = liveKeyDelta(flags);
        this.#supersede(t, flags, 0);
      } else isNew = true;
    } else if (t.step() && t.compareKey(key) === 0) {
      // The key's previous newest version is the first cell of the next page. This happens when a log replay has
      // removed all newer versions from this page.
      const flags = t.flags;
      invariant((flags & indexCellFlag.newest) !== 0 && isOlder(t, main, sub), 'revisions of a key go up', { main });
      if (flags & indexCellFlag.lease) formerLease = readCellLease(t);
      olderLive = flags & indexCellFlag.olderLive;
      this.#supersede(t, flags, -liveKeyDelta(flags));
      t.seekInsert(key, main, sub);
    } else {
      isNew = true;
      t.seekInsert(key, main, sub);
    }
    if (isNew && this.hasRuns) {
      const { former } = this.#levels;
      if (!former.isOf(key)) {
        former.set(key, this.#levels.search(key, mainRevisionSentinel, subRevisionSentinel, 1));
        t.seekInsert(key, main, sub);
      }
      invariant(isOlder(former.revision, main, sub), 'revisions of a key go up', { main });
      formerLease = former.lease;
      if (former.isLive) olderLive = indexCellFlag.olderLive;
    }

    const now = tombstone ? 0n : lease;
    const flags = indexCellFlag.newest | olderLive | versionCellFlags(tombstone, now, version);
    const payloadBytes = writeVersionPayload(
      this.#payloadView,
      0,
      main,
      segment,
      offset,
      size,
      now,
      version,
      createRevision,
    );
    t.insertHere(key, main, sub, flags, this.#payload, payloadBytes, liveKeyDelta(flags) - counted);
    if (isNew) this.#levels.keyAdded(key);
    if (formerLease !== now) {
      if (formerLease !== 0n) this.#detach(formerLease, key);
      if (now !== 0n) this.#leases.insert(leaseKey(now, key), 0, 0, indexCellFlag.newest, emptyBytes);
    }
  }

  /** Call this before adding a version. If the key tree that receives new versions is full, starts a new tree. */
  #beforeAdding(key: Uint8Array): void {
    this.#changes++;
    this.#levels.maintainLevels(key.length);
    this.#keys = this.#levels.youngest;
  }

  /**
   * Marks the current cell as no longer the key's newest version. Also drops its `version` and `createRevision` fields,
   * which only the newest version needs.
   */
  #supersede(t: IndexBTree, flags: number, delta: number): void {
    const isLong = (flags & indexCellFlag.counted) !== 0 && t.payloadBytes > basePayloadBytes(flags);
    const clearedFlags = indexCellFlag.newest | indexCellFlag.olderLive | (isLong ? indexCellFlag.counted : 0);
    t.setFlags(flags & ~clearedFlags, delta);
    if (isLong) t.shortenPayload(versionFieldBytes);
  }

  /** A copy of the greatest key; undefined if there is none. */
  lastKey(): Buffer | undefined {
    let last: Buffer | undefined;
    for (const { tree } of this.#levels.runs) {
      const key = tree.lastKey();
      if (key !== undefined && (last === undefined || compareBytes(last, key) < 0)) last = key;
    }
    return last;
  }

  /**
   * Adds a version while bulk-loading the index. Unlike `append`, it requires the versions in index order: keys
   * ascending, and the newest version of each key first.
   */
  load(
    key: Uint8Array,
    main: number,
    sub: number,
    tombstone: boolean,
    newest: boolean,
    segment: number,
    offset: number,
    size: number,
    lease: bigint,
    version = 0,
    createRevision = 0,
  ): void {
    // Start a new tree only at a key's newest version, which is loaded first, so that all versions of a key end up in
    // the same tree.
    if (newest) this.#beforeAdding(key);
    const now = tombstone ? 0n : lease;
    const count = newest ? version : 0;
    const flags = (newest ? indexCellFlag.newest : 0) | versionCellFlags(tombstone, now, count);
    const payloadBytes = writeVersionPayload(
      this.#payloadView,
      0,
      main,
      segment,
      offset,
      size,
      now,
      count,
      createRevision,
    );
    this.#keys.insertLast(key, main, sub, flags, this.#payload, payloadBytes);
    if (newest) this.#levels.keyAdded(key);
    if (newest && now !== 0n) this.#leases.insert(leaseKey(now, key), 0, 0, indexCellFlag.newest, emptyBytes);
  }

  /**
   * Like `load`, for a batch of versions with short keys.
   *
   * @param cells  encoded cells, concatenated
   * @param sizes  sizes of the first `count` cells
   */
  loadCells(cells: Buffer, sizes: ArrayLike<number>, count: number): void {
    this.#changes++;
    const newest: number[] = [];
    for (let i = 0, at = 0; i < count; at += sizes[i++] as number)
      if ((cells[at] as number) & indexCellFlag.newest) newest.push(at);
    // Start a new tree only if the batch begins with a new key, so that all versions of a key end up in the same tree.
    if (newest[0] === 0) {
      for (const at of newest) this.#levels.maintainLevels(cells.readUInt16LE(at + inlineKeyLengthOffset));
      this.#keys = this.#levels.youngest;
    }
    this.#keys.appendCells(cells, sizes, count);
    for (const at of newest) {
      const hasLease = ((cells[at] as number) & indexCellFlag.lease) !== 0;
      if (!hasLease && !this.hasRuns) continue;
      const payload = at + leafCellHeaderBytes + cells.readUInt16LE(at + inlineKeyLengthOffset);
      const key = cells.subarray(at + leafCellHeaderBytes, payload);
      this.#levels.keyAdded(key);
      if (hasLease)
        this.#leases.insert(leaseKey(cells.readBigInt64BE(payload + 12), key), 0, 0, indexCellFlag.newest, emptyBytes);
    }
  }

  /**
   * Removes a superseded version or a tombstone. If the tombstone is the key's newest version, all older versions are
   * removed too; otherwise the key would appear to exist again.
   * @returns the removed versions; empty if the version does not exist
   */
  kill(key: Uint8Array, revision: Revision): IndexVersion[] {
    const position = this.#locate(key, revision);
    if (position === undefined) return [];
    const { version, isNewest } = position;
    invariant(!isNewest || version.tombstone, 'the newest version of a key stays', {
      main: revision.main,
      sub: revision.sub,
    });
    const killed = [version];
    if (!isNewest) this.#remove(position, key);
    else {
      position.tree.removeHere();
      for (let t = this.#searchNewest(key); t !== undefined; t = this.#searchNewest(key)) {
        killed.push(readCellVersion(t));
        t.removeHere();
      }
    }
    if (this.hasRuns) this.#levels.dropEmpty();
    return killed;
  }

  /** See `removeSupersededVersions`. */
  killOlder(key: Uint8Array, revision: Revision): IndexVersion[] {
    this.#changes++;
    this.#levels.former.forget();
    return removeSupersededVersions(this.#levels, key, revision);
  }

  /**
   * Removes exactly this version, even if it is the newest. Used during log replay, where a segment rewrite may have
   * removed the neighbouring versions. The newest remaining version becomes the current one, with its own lease.
   * @returns undefined if the version does not exist
   */
  forget(key: Uint8Array, revision: Revision): IndexVersion | undefined {
    const position = this.#locate(key, revision);
    if (position === undefined) return undefined;
    const { tree, version, isNewest } = position;
    const lease = isNewest && (tree.flags & indexCellFlag.lease) !== 0 ? readCellLease(tree) : 0n;
    this.#remove(position, key);
    if (lease !== 0n) this.#detach(lease, key);
    const next = isNewest ? this.leaseOf(key) : 0n;
    if (next !== 0n) this.#leases.insert(leaseKey(next, key), 0, 0, indexCellFlag.newest, emptyBytes);
    if (this.hasRuns) this.#levels.dropEmpty();
    return version;
  }

  /** Finds a version for removal, and leaves its tree positioned at that version. */
  #locate(key: Uint8Array, revision: Revision): VersionCell | undefined {
    const tree = this.#searchExactly(key, revision);
    if (tree === undefined) return undefined;
    this.#changes++;
    this.#levels.former.forget();
    const version = readCellVersion(tree);
    const { flags } = tree;
    let isNewest = (flags & indexCellFlag.newest) !== 0;
    if (isNewest && this.hasRuns && this.#searchNewest(key) !== tree) {
      isNewest = false;
      tree.seek(key, revision.main, revision.sub);
    }
    return { tree, version, flags, isNewest };
  }

  /** Removes a version. If it was the key's newest in its tree, the next older version there becomes the newest. */
  #remove({ tree, flags }: VersionCell, key: Uint8Array): void {
    tree.removeHere();
    if (flags & indexCellFlag.newest) this.#levels.newestRemoved(tree, key, (flags & indexCellFlag.olderLive) !== 0);
  }

  leaseOf(key: Uint8Array): bigint {
    const t = this.#searchNewest(key);
    return t === undefined || (t.flags & indexCellFlag.lease) === 0 ? 0n : readCellLease(t);
  }

  leaseKeys(lease: bigint, max = Infinity, from: Uint8Array = emptyBytes): Uint8Array[] {
    const prefix = leaseKey(lease, from);
    const keys: Uint8Array[] = [];
    const t = this.#leases;
    if (!t.seek(prefix, mainRevisionSentinel, subRevisionSentinel)) return keys;
    do {
      const k = t.key();
      if (k.compare(prefix, 0, 8, 0, 8) !== 0) break;
      keys.push(k.subarray(8));
    } while (keys.length < max && t.step());
    return keys;
  }

  // Buckets other than `key` (leases, auth, members, …).

  get(bucket: BucketName, key: Uint8Array): Uint8Array | undefined {
    const t = this.#buckets;
    const k = encodeBucketTreeKey(bucketNameToNumber(bucket), key);
    return t.seek(k, 0, 0) && t.compareKey(k) === 0 ? t.value() : undefined;
  }

  /** Stores a value, or removes it (undefined). Returns the previous one. */
  set(bucket: number, key: Uint8Array, value: Uint8Array | undefined): Uint8Array | undefined {
    const t = this.#buckets;
    const k = encodeBucketTreeKey(bucket, key);
    let former: Uint8Array | undefined;
    if (t.seek(k, 0, 0) && t.compareKey(k) === 0) {
      former = t.value();
      t.removeHere();
    }
    if (value !== undefined) t.insert(k, 0, 0, indexCellFlag.newest, value);
    return former;
  }

  /**
   * Passes up to `max` values of a bucket to `show`, in order, beginning with the key `from`.
   * @returns the key with which to continue; undefined at the end
   */
  eachValue(bucket: BucketName, from: Uint8Array, max: number, show: BucketValueVisitor): Uint8Array | undefined {
    const number = bucketNameToNumber(bucket);
    const end = Buffer.from([number + 1]);
    const t = this.#buckets;
    let left = max;
    for (let more = t.seek(encodeBucketTreeKey(number, from), 0, 0); more && t.compareKey(end) < 0; more = t.step()) {
      if (left-- === 0) return t.key().subarray(1);
      t.visitValue(show);
    }
    return undefined;
  }

  entries(bucket: BucketName): [Uint8Array, Uint8Array][] {
    const out: [Uint8Array, Uint8Array][] = [];
    const number = bucketNameToNumber(bucket);
    const t = this.#buckets;
    if (!t.seek(encodeBucketTreeKey(number, emptyBytes), 0, 0)) return out;
    do {
      const k = t.key();
      if (k[0] !== number) break;
      out.push([k.subarray(1), t.value()]);
    } while (t.step());
    return out;
  }

  /**
   * Entries of one bucket in order, beginning with `from`, until their size reaches `bytesMax`.
   * `next`: the key with which to continue; undefined at the end.
   */
  entriesFrom(
    bucket: BucketName,
    from: Uint8Array,
    bytesMax: number,
  ): { entries: [Uint8Array, Uint8Array][]; next: Uint8Array | undefined } {
    const entries: [Uint8Array, Uint8Array][] = [];
    const number = bucketNameToNumber(bucket);
    const t = this.#buckets;
    let bytes = 0;
    for (let more = t.seek(encodeBucketTreeKey(number, from), 0, 0); more; more = t.step()) {
      const key = t.key();
      if (key[0] !== number) break;
      if (bytes >= bytesMax) return { entries, next: key.subarray(1) };
      const value = t.value();
      entries.push([key.subarray(1), value]);
      bytes += key.length + value.length + 16;
    }
    return { entries, next: undefined };
  }

  /**
   * Entries of all buckets in order, beginning with `from` (bucket number and key), until their
   * size reaches `bytesMax`.
   * @returns where the next call continues; undefined at the end
   */
  bucketSlice(
    from: Uint8Array,
    bytesMax: number,
  ): { entries: [Uint8Array, Uint8Array][]; next: Uint8Array | undefined } {
    const entries: [Uint8Array, Uint8Array][] = [];
    const t = this.#buckets;
    let bytes = 0;
    for (let more = t.seek(from, 0, 0); more; more = t.step()) {
      const key = t.key();
      if (bytes >= bytesMax) return { entries, next: key };
      const value = t.value();
      entries.push([key, value]);
      bytes += key.length + value.length + 16;
    }
    return { entries, next: undefined };
  }

  /**
   * Replaces the entries in [from, to) of the bucket tree by `entries`; `to` undefined = no end.
   */
  replaceBuckets(from: Uint8Array, to: Uint8Array | undefined, entries: readonly [Uint8Array, Uint8Array][]): void {
    const t = this.#buckets;
    // Both lists are sorted and mostly equal: change only the differences.
    const missing: (readonly [Uint8Array, Uint8Array])[] = [];
    let i = 0;
    let more = t.seek(from, 0, 0);
    while (more && (to === undefined || t.compareKey(to) < 0)) {
      let order = 1;
      while (i < entries.length && (order = t.compareKey((entries[i] as readonly [Uint8Array, Uint8Array])[0])) > 0)
        missing.push(entries[i++] as readonly [Uint8Array, Uint8Array]);
      const wanted = entries[i];
      if (wanted !== undefined && order === 0 && equalBytes(t.value(), wanted[1])) {
        i++;
        more = t.step();
        continue;
      }
      const key = t.key();
      t.removeHere();
      more = t.seek(key, 0, 0);
    }
    for (; i < entries.length; i++) missing.push(entries[i] as readonly [Uint8Array, Uint8Array]);
    for (const [key, value] of missing) t.insert(key, 0, 0, indexCellFlag.newest, value);
  }

  /** Checks order, counts and the links between the trees. Slow. Calls `each` for every version. */
  verify(each?: (key: Uint8Array, version: IndexVersion) => void): void {
    let leased = 0;
    const leases: [bigint, Uint8Array][] = [];
    verifyIndexLevels(this.#levels.runs, (key, t, isNewest) => {
      if (isNewest && t.flags & indexCellFlag.lease) {
        leased++;
        leases.push([readCellLease(t), key]);
      }
      each?.(key, readCellVersion(t));
    });
    let entries = 0;
    this.#leases.verify(() => entries++);
    invariant(entries === leased, 'leased keys are entered once', { entries, leased });
    for (const [lease, key] of leases) {
      const k = leaseKey(lease, key);
      invariant(
        this.#leases.seek(k, 0, 0) && this.#leases.compareKey(k) === 0,
        'a leased key is entered under its lease',
        { lease },
      );
    }
    this.#buckets.verify();
  }

  #detach(lease: bigint, key: Uint8Array): void {
    const k = leaseKey(lease, key);
    const found = this.#leases.seek(k, 0, 0) && this.#leases.compareKey(k) === 0;
    invariant(found, 'a leased key is entered under its lease', { lease });
    this.#leases.removeHere();
  }
}

export function encodeBucketTreeKey(bucket: number, key: Uint8Array): Uint8Array {
  const k = Buffer.allocUnsafe(key.length + 1);
  k[0] = bucket;
  k.set(key, 1);
  return k;
}

function leaseKey(lease: bigint, key: Uint8Array): Uint8Array {
  const k = Buffer.allocUnsafe(8 + key.length);
  k.writeBigUInt64BE(BigInt.asUintN(64, lease), 0);
  k.set(key, 8);
  return k;
}

/** Whether the revision of a cell is less than another one. */
function isOlder(a: Revision, main: number, sub: number): boolean {
  return a.main < main || (a.main === main && a.sub < sub);
}
