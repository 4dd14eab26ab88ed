/**
 * The index of the revision log. It consists of trees in one page store: from keys to versions, from
 * leases to keys, and the small buckets. There is one key tree until the index is much larger than
 * its cache; `levels.ts` then has several.
 *
 * It stores where each row was first written (segment and offset). A rewrite moves rows without
 * changing the index; the log then finds them by their revision.
 */
import { compareBytes, emptyBytes, equalBytes } from '../../base/bytes.ts';
import { invariant } from '../../base/invariant.ts';
import type {
  BucketName,
  CursorOptions,
  KeyRange,
  KeyVersion,
  NewestVersion,
  Revision,
  ShowValue,
  VersionCursor,
  VersionPlace,
} from '../backend.ts';
import { bucketNumber } from '../bucket-numbers.ts';
import { ForwardCursor, PointCursor } from './cursors.ts';
import { Levels } from './levels.ts';
import { MergedCells } from './merged-cells.ts';
import { cellFlag, inlineAt, leafCellHeader, revisionMax, subMax } from './page-format.ts';
import type { PageStore } from './page-store.ts';
import type { RunState } from './run.ts';
import { Tree, weight } from './tree.ts';
import { verifyLevels } from './verify-levels.ts';
import {
  countBytes,
  type IndexVersion,
  leaseAt,
  newestAt,
  payloadMax,
  shortPayload,
  versionAt,
  versionFlags,
  writePayload,
} from './version-cell.ts';

export type KeyedVersion = KeyVersion<IndexVersion>;

/** A version that will be removed. */
interface VersionCell {
  readonly tree: Tree;
  readonly version: IndexVersion;
  readonly flags: number;
  /** Whether it is the newest version of its key in all trees. */
  readonly isNewest: boolean;
}

export const firstVersion: VersionPlace = { key: emptyBytes, main: revisionMax, sub: subMax };

/** Root pages of the trees; 0 to create an empty tree. */
export interface IndexRoots {
  /** The youngest key tree. */
  readonly keys: number;
  readonly leases: number;
  readonly buckets: number;
  /** All key trees, if there are several. */
  readonly runs?: readonly RunState[] | undefined;
}

export class KeyIndex {
  readonly #levels: Levels;
  /** The youngest key tree. It has all new versions. */
  #keys: Tree;
  readonly #leases: Tree;
  readonly #buckets: Tree;
  readonly #payload = Buffer.alloc(payloadMax);
  readonly #payloadView = new DataView(this.#payload.buffer, this.#payload.byteOffset, this.#payload.length);

  /**
   * Incremented by each change of the key trees, which makes positions in several trees invalid.
   */
  #changes = 0;
  readonly #merged = new MergedCells();
  /** The cursor that has left `#merged` at its last key, and `#changes` at that time. */
  #mergedFor: VersionCursor | undefined;
  #mergedAt = -1;

  /** @param runBytes  see `Levels` */
  constructor(store: PageStore, roots: IndexRoots, runBytes?: number) {
    this.#levels = new Levels(store, roots.keys, roots.runs, runBytes);
    this.#keys = this.#levels.youngest;
    this.#leases = new Tree(store, roots.leases);
    this.#buckets = new Tree(store, roots.buckets);
  }

  get keyTree(): Tree {
    return this.#keys;
  }

  /**
   * For cursors over several key trees: goes to the cell at or after a key and a revision of it; −1
   * = after the key. Continues from the cursor's last version if possible.
   */
  enterMerged(cursor: VersionCursor, key: Uint8Array, from: number): MergedCells {
    const cells = this.#merged;
    const isThere = this.#mergedFor === cursor && this.#mergedAt === this.#changes;
    // Only valid again when the cursor has left it, in case an error ends the work before that.
    this.#mergedFor = undefined;
    if (isThere) cells.nextKey();
    else cells.seek(this.#levels.trees, key, from, subMax);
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

  /** Whether there are several key trees, which are then read side by side. */
  get hasRuns(): boolean {
    return !this.#levels.isSingle;
  }

  /**
   * Finds the newest version of a key at or before a revision. @returns the tree that has it, which
   * is at that version
   */
  #search(key: Uint8Array, main: number, sub: number): Tree | undefined {
    if (this.hasRuns) return this.#levels.search(key, main, sub, 0);
    const t = this.#keys;
    return t.seek(key, main, sub) && t.compareKey(key) === 0 ? t : undefined;
  }

  /** Like `#search`, for exactly this version. */
  #searchExactly(key: Uint8Array, { main, sub }: Revision): Tree | undefined {
    const t = this.#search(key, main, sub);
    return t !== undefined && t.main === main && t.sub === sub ? t : undefined;
  }

  #searchNewest(key: Uint8Array): Tree | undefined {
    return this.#search(key, revisionMax, subMax);
  }

  latest(key: Uint8Array): (IndexVersion & NewestVersion) | undefined {
    const t = this.#searchNewest(key);
    if (this.hasRuns && t !== this.#keys) this.#levels.former.set(key, t);
    return t === undefined ? undefined : newestAt(t);
  }

  visible(key: Uint8Array, rev: number): IndexVersion | undefined {
    const t = this.#search(key, Math.min(rev, revisionMax), subMax);
    return t === undefined || (t.flags & cellFlag.tombstone) !== 0 ? undefined : versionAt(t);
  }

  /** Finds exactly this version of a key. */
  find(key: Uint8Array, revision: Revision): IndexVersion | undefined {
    const t = this.#searchExactly(key, revision);
    return t === undefined ? undefined : versionAt(t);
  }

  /**
   * Finds the versions with main revisions in [from, to]. Looks at no more than `max` versions of
   * all keys, beginning at a place. @returns the place at which to continue; undefined at the end
   */
  versionsOf(
    mains: { readonly from: number; readonly to: number },
    place: VersionPlace,
    max: number,
    found: KeyedVersion[],
  ): VersionPlace | undefined {
    const cells = this.#merged;
    this.#mergedFor = undefined;
    let left = max;
    for (let more = cells.seek(this.#levels.trees, place.key, place.main, place.sub); more; more = cells.step()) {
      const t = cells.current;
      if (left-- === 0) return { key: t.key(), main: t.main, sub: t.sub };
      if (t.main >= mains.from && t.main <= mains.to) found.push({ key: t.key(), version: versionAt(t) });
    }
    return undefined;
  }

  countLatest(range: KeyRange): number {
    const { key, end } = range;
    if (end === undefined) {
      const t = this.#searchNewest(key);
      return t === undefined || (t.flags & cellFlag.tombstone) !== 0 ? 0 : 1;
    }
    if (end.length > 0 && compareBytes(key, end) >= 0) return 0;
    let sum = 0;
    for (const { tree } of this.#levels.runs) {
      sum += end.length === 0 ? tree.total() : tree.rank(end);
      if (key.length > 0) sum -= tree.rank(key);
    }
    // Each tree counts modulo 2^32.
    return sum >>> 0;
  }

  cursor(range: KeyRange, rev: number, { pauses = false }: CursorOptions = {}): VersionCursor {
    const at = Math.min(rev, revisionMax);
    return range.end === undefined ? new PointCursor(this, range.key, at) : new ForwardCursor(this, range, at, pauses);
  }

  /**
   * Adds the newest version of a key. Revisions of a key must increase.
   *
   * @param segment, offset  position of the row;  @param size  size of its record;  @param lease
   * 0n = none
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
    /** What the superseded cell counted, if its page does not know yet that it no longer does. */
    let counted = 0;
    let formerLease = 0n;
    let olderLive = 0;
    let isNew = false;
    if (t.stayForNewer(key, main, sub) || t.seekInsert(key, main, sub)) {
      if (t.compareKey(key) === 0) {
        const flags = t.flags;
        invariant((flags & cellFlag.newest) !== 0 && isOlder(t, main, sub), 'revisions of a key go up', { main });
        if (flags & cellFlag.lease) formerLease = leaseAt(t);
        olderLive = flags & cellFlag.olderLive;
        counted = weight(flags);
        this.#supersede(t, flags, 0);
      } else isNew = true;
    } else if (t.step() && t.compareKey(key) === 0) {
      // The previous newest version is the first cell of the next page, because a replay has
      // removed all newer ones from this page.
      const flags = t.flags;
      invariant((flags & cellFlag.newest) !== 0 && isOlder(t, main, sub), 'revisions of a key go up', { main });
      if (flags & cellFlag.lease) formerLease = leaseAt(t);
      olderLive = flags & cellFlag.olderLive;
      this.#supersede(t, flags, -weight(flags));
      t.seekInsert(key, main, sub);
    } else {
      isNew = true;
      t.seekInsert(key, main, sub);
    }
    if (isNew && this.hasRuns) {
      const { former } = this.#levels;
      if (!former.isOf(key)) {
        former.set(key, this.#levels.search(key, revisionMax, subMax, 1));
        t.seekInsert(key, main, sub);
      }
      invariant(isOlder(former.revision, main, sub), 'revisions of a key go up', { main });
      formerLease = former.lease;
      if (former.isLive) olderLive = cellFlag.olderLive;
    }

    const now = tombstone ? 0n : lease;
    const flags = cellFlag.newest | olderLive | versionFlags(tombstone, now, version);
    const payloadBytes = writePayload(this.#payloadView, 0, main, segment, offset, size, now, version, createRevision);
    t.insertHere(key, main, sub, flags, this.#payload, payloadBytes, weight(flags) - counted);
    if (isNew) this.#levels.keyAdded(key);
    if (formerLease !== now) {
      if (formerLease !== 0n) this.#detach(formerLease, key);
      if (now !== 0n) this.#leases.insert(leaseKey(now, key), 0, 0, cellFlag.newest, emptyBytes);
    }
  }

  /** Called before a version is added, since the youngest tree may have to be replaced. */
  #beforeAdding(key: Uint8Array): void {
    this.#changes++;
    this.#levels.tend(key.length);
    this.#keys = this.#levels.youngest;
  }

  /**
   * Marks the current cell as an older version and drops its version count, which only the newest
   * version needs.
   */
  #supersede(t: Tree, flags: number, delta: number): void {
    const isLong = (flags & cellFlag.counted) !== 0 && t.payloadBytes > shortPayload(flags);
    const gone = cellFlag.newest | cellFlag.olderLive | (isLong ? cellFlag.counted : 0);
    t.setFlags(flags & ~gone, delta);
    if (isLong) t.shortenPayload(countBytes);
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
   * Like `append`, but adds a cell after the last one: keys must increase, and the newest version
   * of each key comes first.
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
    // Versions of a key stay in one tree, since the newest comes first.
    if (newest) this.#beforeAdding(key);
    const now = tombstone ? 0n : lease;
    const count = newest ? version : 0;
    const flags = (newest ? cellFlag.newest : 0) | versionFlags(tombstone, now, count);
    const payloadBytes = writePayload(this.#payloadView, 0, main, segment, offset, size, now, count, createRevision);
    this.#keys.insertLast(key, main, sub, flags, this.#payload, payloadBytes);
    if (newest) this.#levels.keyAdded(key);
    if (newest && now !== 0n) this.#leases.insert(leaseKey(now, key), 0, 0, cellFlag.newest, emptyBytes);
  }

  /**
   * Like `load`, for many versions of short keys at a time.
   *
   * @param cells  encoded, one behind the other;  @param sizes  of the first `count` ones
   */
  loadCells(cells: Buffer, sizes: ArrayLike<number>, count: number): void {
    this.#changes++;
    const newest: number[] = [];
    for (let i = 0, at = 0; i < count; at += sizes[i++] as number) if ((cells[at] as number) & cellFlag.newest) newest.push(at);
    // Versions of a key stay in one tree.
    if (newest[0] === 0) {
      for (const at of newest) this.#levels.tend(cells.readUInt16LE(at + inlineAt));
      this.#keys = this.#levels.youngest;
    }
    this.#keys.appendCells(cells, sizes, count);
    for (const at of newest) {
      const hasLease = ((cells[at] as number) & cellFlag.lease) !== 0;
      if (!hasLease && !this.hasRuns) continue;
      const payload = at + leafCellHeader + cells.readUInt16LE(at + inlineAt);
      const key = cells.subarray(at + leafCellHeader, payload);
      this.#levels.keyAdded(key);
      if (hasLease) this.#leases.insert(leaseKey(cells.readBigInt64BE(payload + 12), key), 0, 0, cellFlag.newest, emptyBytes);
    }
  }

  /**
   * Removes a superseded version or a tombstone. With a tombstone that is the newest version, all
   * older versions are removed too, since the key would seem to exist again. @returns the removed
   * versions; empty if the version does not exist
   */
  kill(key: Uint8Array, revision: Revision): IndexVersion[] {
    const place = this.#locate(key, revision);
    if (place === undefined) return [];
    const { version, isNewest } = place;
    invariant(!isNewest || version.tombstone, 'the newest version of a key stays', { main: revision.main, sub: revision.sub });
    const killed = [version];
    if (!isNewest) this.#remove(place, key);
    else {
      place.tree.removeHere();
      for (let t = this.#searchNewest(key); t !== undefined; t = this.#searchNewest(key)) {
        killed.push(versionAt(t));
        t.removeHere();
      }
    }
    if (this.hasRuns) this.#levels.dropEmpty();
    return killed;
  }

  /**
   * Removes exactly this version, even if it is the newest. For a replay of the log, where a
   * rewrite may have removed the versions around it. The newest remaining version takes its place,
   * with its own lease. @returns undefined if the version does not exist
   */
  forget(key: Uint8Array, revision: Revision): IndexVersion | undefined {
    const place = this.#locate(key, revision);
    if (place === undefined) return undefined;
    const { tree, version, isNewest } = place;
    const lease = isNewest && (tree.flags & cellFlag.lease) !== 0 ? leaseAt(tree) : 0n;
    this.#remove(place, key);
    if (lease !== 0n) this.#detach(lease, key);
    const next = isNewest ? this.leaseOf(key) : 0n;
    if (next !== 0n) this.#leases.insert(leaseKey(next, key), 0, 0, cellFlag.newest, emptyBytes);
    if (this.hasRuns) this.#levels.dropEmpty();
    return version;
  }

  /** Finds a version in order to remove it: its tree is at the version. */
  #locate(key: Uint8Array, revision: Revision): VersionCell | undefined {
    const tree = this.#searchExactly(key, revision);
    if (tree === undefined) return undefined;
    this.#changes++;
    this.#levels.former.forget();
    const version = versionAt(tree);
    const { flags } = tree;
    let isNewest = (flags & cellFlag.newest) !== 0;
    if (isNewest && this.hasRuns && this.#searchNewest(key) !== tree) {
      isNewest = false;
      tree.seek(key, revision.main, revision.sub);
    }
    return { tree, version, flags, isNewest };
  }

  /** Removes a version. The next older one in its tree takes its place. */
  #remove({ tree, flags }: VersionCell, key: Uint8Array): void {
    tree.removeHere();
    if (flags & cellFlag.newest) this.#levels.newestRemoved(tree, key, (flags & cellFlag.olderLive) !== 0);
  }

  leaseOf(key: Uint8Array): bigint {
    const t = this.#searchNewest(key);
    return t === undefined || (t.flags & cellFlag.lease) === 0 ? 0n : leaseAt(t);
  }

  leaseKeys(lease: bigint, max = Infinity, from: Uint8Array = emptyBytes): Uint8Array[] {
    const prefix = leaseKey(lease, from);
    const keys: Uint8Array[] = [];
    const t = this.#leases;
    if (!t.seek(prefix, revisionMax, subMax)) return keys;
    do {
      const k = t.key();
      if (k.compare(prefix, 0, 8, 0, 8) !== 0) break;
      keys.push(k.subarray(8));
    } while (keys.length < max && t.step());
    return keys;
  }

  // Small buckets.

  get(bucket: BucketName, key: Uint8Array): Uint8Array | undefined {
    const t = this.#buckets;
    const k = bucketKey(bucketNumber(bucket), key);
    return t.seek(k, 0, 0) && t.compareKey(k) === 0 ? t.value() : undefined;
  }

  /** Stores a value, or removes it (undefined). Returns the previous one. */
  set(bucket: number, key: Uint8Array, value: Uint8Array | undefined): Uint8Array | undefined {
    const t = this.#buckets;
    const k = bucketKey(bucket, key);
    let former: Uint8Array | undefined;
    if (t.seek(k, 0, 0) && t.compareKey(k) === 0) {
      former = t.value();
      t.removeHere();
    }
    if (value !== undefined) t.insert(k, 0, 0, cellFlag.newest, value);
    return former;
  }

  /**
   * Passes up to `max` values of a bucket to `show`, in order, beginning with the key `from`.
   * @returns the key with which to continue; undefined at the end
   */
  eachValue(bucket: BucketName, from: Uint8Array, max: number, show: ShowValue): Uint8Array | undefined {
    const number = bucketNumber(bucket);
    const end = Buffer.from([number + 1]);
    const t = this.#buckets;
    let left = max;
    for (let more = t.seek(bucketKey(number, from), 0, 0); more && t.compareKey(end) < 0; more = t.step()) {
      if (left-- === 0) return t.key().subarray(1);
      t.lendValue(show);
    }
    return undefined;
  }

  entries(bucket: BucketName): [Uint8Array, Uint8Array][] {
    const out: [Uint8Array, Uint8Array][] = [];
    const number = bucketNumber(bucket);
    const t = this.#buckets;
    if (!t.seek(bucketKey(number, emptyBytes), 0, 0)) return out;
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
    const number = bucketNumber(bucket);
    const t = this.#buckets;
    let bytes = 0;
    for (let more = t.seek(bucketKey(number, from), 0, 0); more; more = t.step()) {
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
  bucketSlice(from: Uint8Array, bytesMax: number): { entries: [Uint8Array, Uint8Array][]; next: Uint8Array | undefined } {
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
    for (const [key, value] of missing) t.insert(key, 0, 0, cellFlag.newest, value);
  }

  /**
   * Checks order, counts and the links between the trees, which takes long. Calls `each` for every
   * version.
   */
  verify(each?: (key: Uint8Array, version: IndexVersion) => void): void {
    let leased = 0;
    const leases: [bigint, Uint8Array][] = [];
    verifyLevels(this.#levels.runs, (key, t, isNewest) => {
      if (isNewest && t.flags & cellFlag.lease) {
        leased++;
        leases.push([leaseAt(t), key]);
      }
      each?.(key, versionAt(t));
    });
    let entries = 0;
    this.#leases.verify(() => entries++);
    invariant(entries === leased, 'leased keys are entered once', { entries, leased });
    for (const [lease, key] of leases) {
      const k = leaseKey(lease, key);
      invariant(this.#leases.seek(k, 0, 0) && this.#leases.compareKey(k) === 0, 'a leased key is entered under its lease', { lease });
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

export function bucketKey(bucket: number, key: Uint8Array): Uint8Array {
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
