/**
 * The storage backend: the revision log and its index.
 *
 * A write updates the in-memory end of the log and the index together. A commit is triggered by a timer, by the number
 * of rows, or on request. It appends a commit record, and a disk thread then writes and syncs everything. Only one
 * commit runs at a time. Index checkpoints, full copies (images) of the buckets other than `key`, and segment rewrites
 * run in the background, between commits.
 */
import { asBuffer, copyBytes, equalBytes } from '../../base/bytes.ts';
import { invariant } from '../../base/invariant.ts';
import type { ConfState } from '../../raft/types.ts';
import type {
  RowToAppend,
  Backend,
  BackendOptions,
  BackendView,
  BucketName,
  StoreCorruptError,
  VersionCursorOptions,
  KeyRange,
  NewestVersion,
  OldRevisionScan,
  Revision,
  RowScan,
  RowScanOptions,
  BucketValueVisitor,
  StoreFiles,
  StoredVersion,
  VersionCursor,
  KeyIndexPosition,
} from '../backend.ts';
import { bucketNumberToName, bucketNameToNumber } from '../bucket-numbers.ts';
import { framedRowBytes, type RangeRowCollector } from '../range-row-collector.ts';
import type { VersionList } from '../version-list.ts';
import { firstKeyIndexPosition, type IndexVersionWithKey, type KeyIndex } from '../index/key-index.ts';
import type { IndexVersion } from '../index/version-cell.ts';
import { IndexPageError } from '../index/page-format.ts';
import { boltRowElementBytes, boltBucketEntryBytes } from './bolt-size.ts';
import { StoreBuildWriter } from './build-writer.ts';
import type { LogCommitter } from './log-committer.ts';
import { Defragmentation } from './rewrite/defragmentation.ts';
import type { LogCommitState } from './log-state.ts';
import { SegmentCheck } from './repair/segment-check.ts';
import type { RowRepairResult } from './repair/segment-repair.ts';
import { encodeConfStateJson, decodeMetaIndex, encodeMetaIndex, parseConfStateJson } from './meta.ts';
import { BackendFormatError } from './format-error.ts';
import {
  encodeBucketChange,
  encodeRowRecord,
  parseSegmentName,
  recordHeaderBytes,
  revisionKeyBytes,
  rowRecordBytesMin,
  rowRecordBytes,
} from './format.ts';
import { damagedRowError, type LogSegmentFile } from './log-file.ts';
import { LogBackendView, withCommitMetaKeys } from './log-view.ts';
import { IndexBulkLoader } from './checkpoint/index-bulk-loader.ts';
import { LogScan, type LogSnapshot } from './recovery/log-scan.ts';
import type { SegmentStore } from './log-store.ts';
import { openOldRows } from './old-rows.ts';
import type { TornTail } from './recovery/replay.ts';
import { commitAndPinFiles } from './store-files.ts';
import { StoreComponents } from './store-components.ts';
import type { LogBackendOptions } from './log-backend-options.ts';

export { BackendFormatError };

/**
 * The defaults: etcd's batch settings, and segments of 64 MiB. With this `checkpointBytes`, replaying the log written
 * since the last index checkpoint takes about 0.5 s on the reference machine.
 */
export const defaultBackendOptions: BackendOptions = {
  batchIntervalMs: 100,
  batchOps: 10_000,
  segmentBytes: 64 * 1024 * 1024,
  cacheBytes: 96 * 1024 * 1024,
  checkpointBytes: 24 * 1024 * 1024,
};

/**
 * Up to this many dirty index pages (1 MiB) stay in memory when the member is idle: a checkpoint just to free them is
 * not worthwhile.
 */
const dirtyPagesKept = 256;
/** Polling interval while waiting for the background work of a store that is being replaced. */
const idlePollMs = 5;

/**
 * Opens or creates the store in a directory. A corrupt index is rebuilt from the log.
 * @throws StoreCorruptError, DiskError, BackendFormatError
 */
export function openBackend(options: LogBackendOptions): LogBackend {
  try {
    return new LogBackend(options);
  } catch (error) {
    if (!(error instanceof IndexPageError)) throw error;
    return new LogBackend(options, { lostIndex: error.message });
  }
}

export class LogBackend implements Backend {
  prefixCounters: NonNullable<Backend['prefixCounters']> = [];
  readonly #parts: StoreComponents;
  // Direct references to the store components that are used most often.
  readonly #index: KeyIndex;
  readonly #log: SegmentStore;
  readonly #state: LogCommitState;
  readonly #commits: LogCommitter;

  readonly #defragmentation: Defragmentation;
  readonly #views = new Set<LogBackendView>();
  /** The value of `putLazily` that is not written yet. There is at most one, so that a commit stays short. */
  #lazy: { readonly bucket: BucketName; readonly key: Uint8Array; readonly encode: () => Uint8Array } | undefined;
  readonly #build: StoreBuildWriter | undefined;
  /** Bulk-loads rows into the index while the store is being built. */
  readonly #load: IndexBulkLoader | undefined;

  /**
   * @param how.build  the store is being built: see `buildBackend`
   * @param how.lostIndex  the reason for rebuilding an existing index
   * @throws IndexPageError when the index is corrupt, and everything that `openBackend` throws
   */
  constructor(
    options: LogBackendOptions,
    how: { readonly build?: 'at once' | 'in slices'; readonly lostIndex?: string } = {},
  ) {
    const parts = new StoreComponents(options, how.build !== undefined, how.lostIndex);
    this.#parts = parts;
    this.#index = parts.index;
    this.#log = parts.log;
    this.#state = parts.state;
    this.#commits = parts.commits;
    this.#commits.beforeCommit = () => this.#writeLazy();
    this.#defragmentation = new Defragmentation(parts);
    if (parts.isBuild) this.#build = new StoreBuildWriter(parts);
    if (how.build === 'at once')
      this.#load = new IndexBulkLoader(parts.index, {
        disk: parts.disk,
        dir: parts.dir,
        batchBytes: options.bufferBytes,
      });
  }

  /** Rows that were found corrupt when the store was opened; only with `toleratesCorruption`. */
  get corruptAtOpen(): readonly StoreCorruptError[] {
    return this.#parts.replayed.corruptions;
  }

  /** The newest revision that may have lost a row to that corruption, without a trace in the index; 0 if none has. */
  get revisionLostAtOpen(): number {
    return this.#parts.replayed.losses.revisionMax;
  }

  /** Buckets that have lost entries to that corruption, or may be outdated. */
  get incompleteAtOpen(): readonly BucketName[] {
    return this.#parts.replayed.incomplete;
  }

  /**
   * The end of the log that was cut off as a torn write when the store was opened. It may instead have been a corrupt
   * last commit, since after a crash the two look the same.
   */
  get tornAtOpen(): TornTail | undefined {
    return this.#parts.replayed.torn;
  }

  /** The segment that is being written. */
  get lastSegment(): Pick<LogSegmentFile, 'path' | 'file'> {
    return this.#log.tail;
  }

  /** Whether the directory holds segments, but none of this store's. @throws DiskError */
  isDirTakenOver(): boolean {
    const { disk, dir } = this.#parts;
    const names = disk.stat(dir) === undefined ? [] : disk.list(dir).filter((n) => parseSegmentName(n) !== undefined);
    const paths = new Set(names.map((name) => `${dir}/${name}`));
    const isInPlace = ({ path, file }: LogSegmentFile): boolean =>
      paths.has(path) && file.comparePath?.(path) !== 'different';
    return paths.size > 0 && !this.#log.files.some(isInPlace);
  }

  // Raft position.

  get consistentIndex(): number {
    return this.#state.consistentIndex;
  }
  get consistentTerm(): number {
    return this.#state.consistentTerm;
  }
  get confState(): ConfState | undefined {
    return this.#state.confState;
  }
  get lastMain(): number {
    return this.#state.lastMain;
  }
  get singleUpTo(): number {
    return this.#state.firstReplacing === 0 ? this.#state.lastMain : this.#state.firstReplacing - 1;
  }
  get durableIndex(): number {
    return this.#state.durableIndex;
  }

  openEntry(): void {
    this.#parts.isEntryOpen = true;
    this.#commits.maybeWriteEarly();
  }

  /**
   * The number of rows written so far by the raft entry that is being applied. They all share its main revision, and
   * none of them is compacted.
   */
  get #openRows(): number {
    return this.#parts.isEntryOpen && this.#state.lastMain > this.#state.wholeMain ? this.#state.lastSub + 1 : 0;
  }

  setConsistentIndex(index: number, term: number): void {
    this.#state.wholeMain = this.#state.lastMain;
    if (this.#parts.isEntryOpen) {
      this.#parts.isEntryOpen = false;
      // A commit may have been postponed until this raft entry was completely applied.
      this.#commits.defer();
    }
    this.#state.consistentIndex = index;
    this.#state.consistentTerm = term;
    this.#commits.entryEnded();
  }

  setConfState(confState: ConfState): void {
    this.#state.confState = confState;
    this.#commits.touch();
  }

  // Keys.

  latest(key: Uint8Array): NewestVersion | undefined {
    return this.#index.latest(key);
  }

  visible(key: Uint8Array, rev: number): StoredVersion | undefined {
    return this.#index.visible(key, rev);
  }

  versionsUpTo(
    rev: number,
    position: KeyIndexPosition | undefined,
    max: number,
    found: IndexVersionWithKey[],
  ): KeyIndexPosition | undefined {
    return this.#index.versionsOf({ from: 0, to: rev }, position ?? firstKeyIndexPosition, max, found);
  }

  cursor(range: KeyRange, rev: number, options?: VersionCursorOptions): VersionCursor {
    return this.#index.cursor(range, rev, options);
  }

  countLatest(range: KeyRange): number {
    return this.#index.countLatest(range);
  }

  read(version: StoredVersion): Uint8Array {
    const { segment, position, size, main, sub } = version as IndexVersion;
    return this.#log.readRow(segment, position, size, main, sub);
  }

  gather(list: VersionList, from: number, into: RangeRowCollector, bytesMax: number): number {
    return this.#log.gatherRows(list, from, into, bytesMax);
  }

  measure(list: VersionList, from: number): number {
    let sum = 0;
    for (let i = from; i < list.count; i++) {
      const size = list.size[i] as number;
      // Records of the minimum size may include padding, so their value's size cannot be derived from the record size.
      const bytes =
        size > rowRecordBytesMin
          ? size - recordHeaderBytes - revisionKeyBytes
          : this.#log.readRow(
              list.segment[i] as number,
              list.position[i] as number,
              size,
              list.main[i] as number,
              list.sub[i] as number,
            ).length;
      sum += framedRowBytes(bytes);
    }
    return sum;
  }

  append({ main, sub, tombstone, key, kv, lease, version = 0, createRevision = 0 }: RowToAppend): void {
    const isNewer = main > this.#state.lastMain || (main === this.#state.lastMain && sub > this.#state.lastSub);
    if (!isNewer) invariant(false, 'revisions go up', { main, sub });
    const size = rowRecordBytes(tombstone, kv.length);
    const log = this.#log;
    const tail = log.tail;
    const offset = tail.end;
    const at = log.reserve(size);
    const chunk = log.chunk;
    invariant(chunk !== undefined, 'a reserved record has a chunk');
    encodeRowRecord(chunk.bytes, at, size, main, sub, tombstone, kv);
    tail.noteRow(main, sub, offset, size);
    this.#state.lastMain = main;
    this.#state.lastSub = sub;
    this.#state.liveRows++;
    if (!tombstone) for (const counter of this.prefixCounters) counter.rowChanged(key, main, sub, size);
    this.#state.noteVersion(main, tombstone, version);
    this.#state.size.addRow(boltRowElementBytes(size));
    this.#commits.addRow(size);
    if (this.#load === undefined)
      this.#index.append(key, main, sub, tombstone, tail.first, offset, size, lease, version, createRevision);
    else
      this.#load.add({ key, main, sub, tombstone, segment: tail.first, offset, size, lease, version, createRevision });
    this.#build?.maybeFlush();
  }

  leaseKeys(lease: bigint, max?: number, from?: Uint8Array): Uint8Array[] {
    return this.#index.leaseKeys(lease, max, from);
  }

  leaseOf(key: Uint8Array): bigint {
    return this.#index.leaseOf(key);
  }

  // Rows.

  scan(from: number, to: number, options?: RowScanOptions): RowScan {
    return new LogScan(this.#log, this.#snapshot(), from, to, options);
  }

  kill(key: Uint8Array, revision: Revision): void {
    this.#markKilled(key, this.#index.kill(key, revision));
  }

  killOlder(key: Uint8Array, revision: Revision): number {
    const versions = this.#index.killOlder(key, revision);
    this.#markKilled(key, versions);
    return versions.length;
  }

  #markKilled(key: Uint8Array, versions: readonly IndexVersion[]): void {
    for (const v of versions) {
      this.#commits.addKill(v.main, v.sub);
      this.#state.liveRows--;
      this.#state.size.removeRow(boltRowElementBytes(v.size));
      this.#parts.dead.mark(v);
      if (!v.tombstone) for (const counter of this.prefixCounters) counter.rowChanged(key, v.main, v.sub, -v.size);
    }
  }

  oldRows(below: number): Promise<OldRevisionScan | undefined> {
    return openOldRows(this.#parts, below);
  }

  /**
   * Returns a row's on-disk record, so that another member can repair its corrupt copy. Returns undefined if this
   * member does not have the row.
   * @throws StoreCorruptError if this member's copy is corrupt, too
   */
  rowCopy(revision: Revision): Uint8Array | undefined {
    const { main, sub } = revision;
    const file = this.#log.fileOfRevision(main, sub);
    const damaged = file?.damage?.find(revision);
    if (file !== undefined && damaged !== undefined) {
      const copy = this.#log.copyOf(file, damaged);
      if (copy === undefined) throw damagedRowError(file, damaged);
      return copy;
    }
    const found = this.#log.findRevision(main, sub)?.row;
    return found && Uint8Array.from(found.bytes.subarray(found.at, found.at + found.size));
  }

  /** Replaces a corrupt row with another member's copy: for readers at once, and on the disk soon. */
  repairRow(error: StoreCorruptError, copy: Uint8Array, done: (result: RowRepairResult) => void): void {
    done(this.#parts.repairs.takeCopy(error, asBuffer(copy)));
  }

  /** See `SegmentRepair.lostRows`. */
  lostRows(error: StoreCorruptError): readonly StoreCorruptError[] | undefined {
    return this.#parts.repairs.lostRows(error);
  }

  /** See `SegmentRepair.isObsolete`. */
  isObsoleteRow(error: StoreCorruptError, compactRev: number): boolean {
    return this.#parts.repairs.isObsolete(error, compactRev);
  }

  /** Examines, in the background, the segments that were corrupt when the store was last open. */
  resumeRepairs(): void {
    this.#parts.repairs.resume();
  }

  /** Lists live rows that are known to be corrupt, and have no copy yet. */
  missingRows(): readonly StoreCorruptError[] {
    return this.#parts.repairs.missingRows();
  }

  /** The number of live rows that are known to be corrupt on the disk. */
  get unrepairedRows(): number {
    return this.#parts.repairs.unrepairedRows;
  }

  /** One check for each current segment, oldest first. They keep no file from being removed. */
  segmentChecks(): SegmentCheck[] {
    return this.#log.files.map((file) => new SegmentCheck(this.#parts, file));
  }

  // Buckets other than `key` (leases, auth, members, …).

  get(bucket: BucketName, key: Uint8Array): Uint8Array | undefined {
    if (bucket === 'meta') {
      const own = this.#metaEntry(Buffer.from(key).latin1Slice());
      if (own !== false) return own;
    }
    this.#writeLazy(bucket);
    return this.#index.get(bucket, key);
  }

  put(bucket: BucketName, key: Uint8Array, value: Uint8Array): void {
    if (bucket === 'meta' && this.#setMeta(Buffer.from(key).latin1Slice(), value)) return;
    this.#writeLazy(bucket);
    this.#change(bucketNameToNumber(bucket), copyBytes(key), copyBytes(value));
  }

  putLazily(bucket: Exclude<BucketName, 'meta'>, key: Uint8Array, encode: () => Uint8Array): void {
    if (this.#lazy?.bucket !== bucket || !equalBytes(this.#lazy.key, key)) this.#writeLazy();
    this.#lazy = { bucket, key: copyBytes(key), encode };
    this.#commits.touch();
    // An open view must learn the former value before it reads.
    if (this.#views.size > 0) this.#writeLazy();
  }

  delete(bucket: BucketName, key: Uint8Array): void {
    this.#writeLazy(bucket);
    this.#change(bucketNameToNumber(bucket), copyBytes(key), undefined);
  }

  eachValue(
    bucket: Exclude<BucketName, 'meta'>,
    from: Uint8Array,
    max: number,
    show: BucketValueVisitor,
  ): Uint8Array | undefined {
    this.#writeLazy(bucket);
    return this.#index.eachValue(bucket, from, max, show);
  }

  entries(bucket: BucketName): [Uint8Array, Uint8Array][] {
    this.#writeLazy(bucket);
    const list = this.#index.entries(bucket);
    return bucket === 'meta' ? withCommitMetaKeys(list, this) : list;
  }

  /**
   * Returns about `bytesMax` of a bucket's entries, starting at the key `from`. Not for the `meta` bucket. `next` is
   * the key at which to continue; undefined at the end of the bucket.
   */
  entriesFrom(
    bucket: BucketName,
    from: Uint8Array,
    bytesMax: number,
  ): { entries: [Uint8Array, Uint8Array][]; next: Uint8Array | undefined } {
    this.#writeLazy(bucket);
    return this.#index.entriesFrom(bucket, from, bytesMax);
  }

  // Durability.

  commit(done: () => void): void {
    this.#commits.next(done);
  }

  view(): BackendView {
    this.#writeLazy();
    const snapshot = this.#snapshot();
    const to = this.#parts.isEntryOpen ? this.#state.wholeMain + 1 : Infinity;
    const v = new LogBackendView(
      this,
      (options) => new LogScan(this.#log, snapshot.share(), options?.from ?? 0, to, options),
      snapshot,
      this.#state.liveRows - this.#openRows,
      () => this.#views.delete(v),
    );
    this.#views.add(v);
    return v;
  }

  files(fixed: (index: number, term: number) => void): Promise<StoreFiles> {
    return commitAndPinFiles(this.#parts, fixed);
  }

  defragment(): Promise<void> {
    return this.#defragmentation.run();
  }

  get openReads(): number {
    return this.#log.snapshots.size;
  }
  get sizeBytes(): number {
    return this.#state.size.sizeBytes;
  }
  get sizeInUseBytes(): number {
    return this.#state.size.inUseBytes;
  }
  get diskBytes(): number {
    let sum = this.#parts.pages.fileBytes + this.#log.retiredBytes;
    for (const f of this.#log.files) sum += f.end;
    return sum;
  }
  /** Bytes that are not durable yet, plus index pages above the cache limit that are waiting to be written. */
  get unwrittenBytes(): number {
    return this.#commits.unwrittenBytes;
  }
  get isBehind(): boolean {
    return this.#commits.isBehind;
  }
  get isBusy(): boolean {
    return this.#commits.isBusy;
  }
  onCaughtUp(callback: () => void): void {
    this.#commits.onCaughtUp(callback);
  }

  /** The number of live (not compacted) rows. */
  get rowCount(): number {
    return this.#state.liveRows;
  }
  /** Statistics for metrics and tests. */
  get stats(): {
    segments: number;
    indexPages: number;
    indexFrames: number;
    deadBytes: number;
    heldBytes: number;
    checkpointing: boolean;
    rewriting: boolean;
    /** Number of files that are being removed or written in the background. */
    bulkJobs: number;
  } {
    const { log, pages, checkpoints, rewrites, housekeeping } = this.#parts;
    return {
      segments: log.files.length,
      indexPages: pages.livePages,
      indexFrames: pages.frames,
      deadBytes: log.files.reduce((sum, f) => sum + f.deadBytes, 0),
      heldBytes: log.retiredBytes,
      checkpointing: checkpoints.isInProgress,
      rewriting: rewrites.isInProgress,
      bulkJobs: housekeeping.pending,
    };
  }

  /**
   * Frees memory while the member is idle: discards everything that can be reread from disk. Checkpoints the index
   * first, so that its pages can be discarded.
   *
   * @returns the number of freed bytes
   */
  async releaseMemory(): Promise<number> {
    const { pages, housekeeping, checkpoints } = this.#parts;
    if (pages.dirtyPages > dirtyPagesKept && !housekeeping.isBackingOff && !this.#parts.isClosed)
      await checkpoints.next(false).catch(() => undefined);
    return this.#parts.isClosed ? 0 : this.#log.pruneChunks(0) + (pages.isSmall ? 0 : pages.release());
  }

  async close(): Promise<void> {
    const parts = this.#parts;
    if (parts.isClosed) return;
    await this.#defragmentation.ended;
    parts.rewrites.isStopping = true;
    await parts.rewrites.ended;
    parts.isClosed = true;
    // Skip the final commit if a raft entry is only partly applied. The raft log still has that entry.
    if (parts.failure === undefined && !parts.isEntryOpen) {
      parts.isClosing = true;
      await this.#commits.committed().catch(() => undefined);
      await parts.checkpoints.next(false).catch(() => undefined);
    }
    parts.isClosing = false;
    parts.dispose();
  }

  /**
   * Prepares this store for replacement: ends any defragmentation, file transfer and scan of old rows, and starts no
   * further checkpoint or rewrite. Commits and reads continue. Resolves in an event loop turn in which no file in the
   * directory is being created, renamed or removed, since the file names belong to the new store afterwards.
   */
  retire(): Promise<void> {
    this.#parts.isRetired = true;
    // Windows does not rename a directory that contains an open file.
    for (const holder of this.#parts.fileHolders) holder.release();
    return new Promise((resolve) => {
      const check = (): void =>
        this.commit(() => {
          const { checkpointing, rewriting, bulkJobs } = this.stats;
          if (checkpointing || rewriting || bulkJobs > 0) this.#parts.clock.after(idlePollMs, check);
          else resolve();
        });
      check();
    });
  }

  /**
   * Closes files and threads without writing anything else, like a crash. For a store that was
   * replaced.
   */
  abandon(): void {
    if (this.#parts.isClosed) return;
    this.#parts.isClosed = true;
    this.#load?.close();
    this.#parts.dispose();
    // The replacement store has no compacted rows to free, so report a running defragmentation as complete.
    this.#defragmentation.giveUp();
  }

  // Buckets other than `key` (leases, auth, members, …).

  /** Writes the pending value of `putLazily`; with `bucket`, only if it belongs there. */
  #writeLazy(bucket = this.#lazy?.bucket): void {
    const lazy = this.#lazy;
    if (lazy === undefined || lazy.bucket !== bucket) return;
    this.#lazy = undefined;
    this.#change(bucketNameToNumber(bucket), lazy.key, lazy.encode());
  }

  #change(bucket: number, key: Uint8Array, value: Uint8Array | undefined): void {
    const former = this.#index.get(bucketNumberToName(bucket), key);
    if (former === undefined && value === undefined) return;
    this.#commits.addChange(encodeBucketChange(bucket, key, value));
    this.#index.set(bucket, key, value);
    for (const v of this.#views) v.keepEntry(bucket, key, former);
    const cost = (x: Uint8Array | undefined): number => (x === undefined ? 0 : boltBucketEntryBytes(key, x));
    this.#state.size.changeEntry(bucket, cost(value) - cost(former));
  }

  #metaEntry(key: string): Uint8Array | undefined | false {
    if (key === 'consistent_index')
      return this.#state.consistentIndex > 0 ? encodeMetaIndex(this.#state.consistentIndex) : undefined;
    if (key === 'term') return this.#state.consistentTerm > 0 ? encodeMetaIndex(this.#state.consistentTerm) : undefined;
    if (key === 'confState')
      return this.#state.confState === undefined ? undefined : encodeConfStateJson(this.#state.confState);
    return false;
  }

  #setMeta(key: string, value: Uint8Array): boolean {
    if (key === 'consistent_index') this.#state.consistentIndex = decodeMetaIndex(value);
    else if (key === 'term') this.#state.consistentTerm = decodeMetaIndex(value);
    else if (key === 'confState') this.#state.confState = parseConfStateJson(value);
    else return false;
    this.#commits.touch();
    return true;
  }

  #snapshot(): LogSnapshot {
    return this.#log.snapshot(this.#parts.clock.mono());
  }

  /** Ends a build: makes everything durable, including the index, and closes the store. */
  finishBuild(): void {
    invariant(this.#build !== undefined, 'only a build ends so');
    this.#load?.finish();
    this.#build.finish();
    this.abandon();
  }
}
