/**
 * Writes the changes of a backup chain to change segments. A segment is closed after a few seconds or at a size limit.
 */
import type { Clock, Timer } from '../../base/clock.ts';
import { BackupError, describeStorageError } from '../backup-error.ts';
import type { BackupEncryptor } from '../crypto/encryption.ts';
import { backupChainId, type Manifest, readBackupCatalog } from '../catalog.ts';
import type { BackupStorage } from '../storage/storage.ts';
import { groupSegmentsByChain } from './chain.ts';
import {
  chainStateFileName,
  type BackupChainState,
  formatChainState,
  parseChainState,
  buildChainState,
} from './chain-state.ts';
import {
  compressSegmentRecords,
  encodeSegmentFile,
  formatSegmentName,
  type ParsedSegmentName,
  parseSegmentFile,
} from './segment.ts';
import {
  type ChangedRow,
  type LateChangesRecord,
  type SegmentRecord,
  SegmentRecordType,
  SegmentRecordWriter,
} from './segment-records.ts';
import { backupRevision } from '../restore/chain-path.ts';
import type { ReplicationLag } from './replication-lag.ts';
import type { ChainTailChecksums } from './tail-checksums.ts';
import { sleep } from '../../base/sleep.ts';
import { readWholeStorageFile } from '../restore/replayed-store.ts';
import { createOnce, StorageRefusedError } from '../storage/storage-errors.ts';

/**
 * Time span of one segment, ms. If the backup job is killed, it loses at most the changes of this span, plus those in
 * the segment being written.
 */
const segmentMs = 4000;
/**
 * Time span of a segment that starts with changes made while no backup job was running, ms. It is shorter because those
 * changes are already overdue.
 */
const lateSegmentMs = 1000;
/** Size limit of a change segment, before compression. */
const segmentBytesMax = 8 * 1024 * 1024;
/** A new segment's buffer is this multiple of the previous segment's size. */
const bufferGrowthFactor = 1.25;
/**
 * After this many segments or uncompressed bytes, the writer merges its segments into one. Otherwise there would be
 * 20,000 segments per day, and a restore from a bucket needs one request for each. The segments stay in memory until
 * they are merged.
 */
const mergeSegmentsMax = 200;
const mergeBytesMax = 32 * 1024 * 1024;
const concurrentRemovalsMax = 16;
/** The chain state file lists at most this many base backups, to keep it small. */
const basesMax = 100;
/** Limit on changes that are not stored yet. When it is reached, the watch pauses. */
export const unstoredChangeBytesMax = 64 * 1024 * 1024;
/**
 * Delay after a failed write, ms. It doubles after each failure. The maximum is short because all changes since the
 * storage failed exist only in this process until the retry.
 */
const retryMs = 1000;
const retryMsMax = 5000;

/**
 * How long to wait for the last written files to reappear in the storage, ms. Its disk may be unmounted, or replaced by
 * an older copy. After this time, the backup job starts over from the files that the storage has.
 */
const replacedMsMax = 300_000;

/**
 * The files written last have disappeared from the storage, so it was probably unmounted or replaced. Writing more
 * would leave a gap in this storage, and the original storage would lack the new changes.
 */
class StorageReplaced extends BackupError {}

/** The storage answers, but refuses to replace the chain state file. Segments may still be stored. */
export class ChainStateRefusedError extends BackupError {}

/** The parts of `BackupChainState` that the recorder keeps up to date. */
export type ChainClusterState = {
  -readonly [K in 'nonRevisionEntries' | 'authRevision' | 'compaction']: BackupChainState[K];
};

/** The storage has all changes up to this revision and time. */
export interface StoredChanges {
  readonly revision: number;
  readonly untilMs: number;
  /** The size of the new segment; 0 if only the chain state was written. */
  readonly bytes: number;
  /** When the last change of the new segment arrived. */
  readonly arrivedMs?: number;
}

export interface SegmentWriterOptions {
  readonly clock: Clock;
  readonly storage: BackupStorage;
  /**
   * Encrypts the segments; undefined for no encryption. All segments of a backup job share one encryptor, since
   * deriving a key from a passphrase takes a second. Each segment has its own nonce.
   */
  readonly seal: BackupEncryptor | undefined;
  readonly chainId: string;
  readonly clusterId: string;
  readonly tail: ChainTailChecksums;
  readonly lag: Pick<ReplicationLag, 'coveredMs'>;
  /** When an existing chain is resumed: the name of its newest file. */
  readonly newest?: string | undefined;
  readonly facts: ChainClusterState;
  /** Names of the chain's existing base backups. */
  readonly bases: readonly string[];
  /** Returns extra records to store in a segment, for what a watch does not report: lease TTLs and compactions. */
  beside(): Promise<readonly SegmentRecord[]>;
  /** Called when writing a segment fails. Not called again until a write has succeeded. */
  failed(error: unknown): void;
  /** Called when a write succeeds after `failed`, with the last stored revision. */
  recovered?(revision: number): void;
  /** Called after a segment or the chain state was stored. */
  stored?(stored: StoredChanges): void;
  /** Called when merged segments cannot be removed. Not called again until a removal has succeeded. */
  onRemoveFailed?(why: string): void;
  /** Called when writing stops because the storage was replaced. `end` then throws. */
  replaced?(): void;
}

/** A change segment that has been stored. */
interface StoredSegment extends ParsedSegmentName {
  /** The records as `compressSegmentRecords` returns them, and their uncompressed size. */
  readonly packed: Buffer;
  readonly contentBytes: number;
  readonly note: BackupChainState;
}

interface PendingSegment {
  readonly from: number;
  to: number;
  timeMs: number;
  readonly records: SegmentRecordWriter;
}

export class SegmentWriter {
  readonly facts: ChainClusterState;
  /** The revision of the first change that this writer stores. */
  readonly firstRevision: number;
  readonly #options: SegmentWriterOptions;
  /** Checksums of the base backups that this writer has added, by name. */
  #sums: Readonly<Record<string, string>> = {};
  #part: PendingSegment | undefined;
  #late: LateChangesRecord | undefined;
  /** The changes up to this revision may have been made long before they arrived. */
  #lateRevision = 0;
  #timer: Timer | undefined;
  /** Number of segments that are being written or are queued. */
  #unwritten = 0;
  /** The current segment is to be closed as soon as all earlier ones are stored. */
  #isDue = false;
  #waitingBytes = 0;
  #lastSegmentBytes = 0;
  #writing: Promise<void> = Promise.resolve();
  #hasFailed = false;
  /** Aborting this stops the retries: each segment gets only one more write attempt. */
  readonly #hurry = new AbortController();
  #written: number;
  /** The chain state in the last stored segment. */
  #note: BackupChainState | undefined;
  #together: StoredSegment[] = [];
  /** The latest merge. Only one runs at a time, since each keeps its segments in memory. */
  #merging: Promise<void> = Promise.resolve();
  #canRemove = true;
  /** A file that must exist in the storage: the last segment, or the chain state file if there is no segment yet. */
  #newest: string | undefined;

  constructor(options: SegmentWriterOptions) {
    this.#options = options;
    this.facts = options.facts;
    this.firstRevision = options.tail.last + 1;
    this.#written = options.tail.last;
    this.#newest = options.newest;
  }

  /** Whether the last attempt to write a segment failed. */
  get isFailing(): boolean {
    return this.#hasFailed;
  }

  /** The storage has all changes up to this revision. */
  get storedRevision(): number {
    return this.#written;
  }

  addBase({ name, sha256 }: Manifest): void {
    this.#sums = Object.fromEntries([...Object.entries(this.#sums), [name, sha256] as const].slice(-basesMax));
  }

  /** The limit for waiting changes is reached: do not add more. */
  get isFull(): boolean {
    return this.#waitingBytes >= unstoredChangeBytesMax;
  }

  /**
   * Records that the cluster was not watched after `sinceMs`, so the changes up to revision `until` may have been made
   * at any time since then.
   */
  addLate(sinceMs: number, until: number): void {
    // If the record of the previous call is still unwritten because no change has arrived, keep its earlier start time.
    this.#late = { type: SegmentRecordType.late, sinceMs: Math.min(sinceMs, this.#late?.sinceMs ?? Infinity), until };
    this.#lateRevision = Math.max(this.#lateRevision, until);
  }

  add(main: number, rows: readonly ChangedRow[]): void {
    const timeMs = this.#options.clock.wall();
    this.#part ??= this.#begin(main);
    const { records } = this.#part;
    const before = records.length;
    if (this.#late !== undefined) records.add(this.#late);
    this.#late = undefined;
    records.addRevision(main, timeMs, rows);
    this.#waitingBytes += records.length - before;
    this.#part.to = main;
    this.#part.timeMs = timeMs;
    if (records.length >= segmentBytesMax) this.#finishSegment();
  }

  #begin(from: number): PendingSegment {
    this.#timer = this.#options.clock.after(this.#late === undefined ? segmentMs : lateSegmentMs, () =>
      this.#finishDue(),
    );
    return {
      from,
      to: from,
      timeMs: 0,
      records: new SegmentRecordWriter(Math.ceil(this.#lastSegmentBytes * bufferGrowthFactor)),
    };
  }

  /**
   * Closes the segment unless an earlier one is still queued. Otherwise a weekend-long storage outage would queue
   * 40,000 small segments to be written one by one.
   */
  #finishDue(): void {
    this.#isDue = this.#unwritten > 0;
    if (!this.#isDue) this.#finishSegment();
  }

  #finishSegment(): void {
    this.#timer?.cancel();
    this.#isDue = false;
    const part = this.#part;
    this.#part = undefined;
    if (part === undefined) return;
    const bytes = part.records.length;
    this.#lastSegmentBytes = Math.min(bytes, segmentBytesMax);
    // Capture the chain state for this segment now, since more revisions may arrive before the segment is written.
    // The arrival of a late change proves nothing about that moment, since any number of others may be queued behind it.
    const note = this.#state(part.to > this.#lateRevision ? part.timeMs : this.#options.lag.coveredMs);
    this.#unwritten++;
    this.#writing = this.#writing.then(async () => {
      await this.#write(part, note);
      this.#unwritten--;
      if (this.#isDue) this.#finishDue();
      this.#waitingBytes -= bytes;
    });
    // `end` reports a failure.
    this.#writing.catch(() => undefined);
  }

  #state(timeMs: number): BackupChainState {
    const { clusterId, tail, seal } = this.#options;
    return buildChainState(tail, seal !== undefined, { clusterId, timeMs, ...this.facts });
  }

  /**
   * Writes the chain state file, recording that the chain has all changes up to `timeMs`. If changes are still queued,
   * writes the state of the last stored segment instead.
   * @param problem  why the recorder is not receiving newer changes
   * @throws storage errors
   */
  async cover(timeMs: number, problem?: string): Promise<void> {
    const { storage, chainId, tail, seal } = this.#options;
    const { bases, sums } = await this.#allBases();
    // Use the time of the last stored segment if it is later than `timeMs`, the time of the cluster's last response.
    const state = this.#written === tail.last ? this.#state(Math.max(timeMs, this.#note?.timeMs ?? 0)) : this.#note;
    if (state === undefined) return;
    await this.checkStorage();
    // Override the compaction, since `state` may come from a segment that predates the newest one.
    const fields = { ...state, ...seal?.note, compaction: this.facts.compaction, bases, sums, fault: problem };
    try {
      await storage.write(chainStateFileName(chainId), Buffer.from(`${formatChainState(fields)}\n`, 'utf8'));
    } catch (error) {
      if (!(error instanceof StorageRefusedError) || this.#newest === undefined) throw error;
      throw new ChainStateRefusedError(
        `the status of the continuous backup cannot be updated: ${error.message}`,
        'until this file may be replaced, `verify --max-age` and /readyz fail while the cluster is idle',
        { cause: error },
      );
    }
    this.#newest ??= chainStateFileName(chainId);
    this.#options.stored?.({ revision: state.revision, untilMs: state.timeMs, bytes: 0 });
  }

  /**
   * Checks that the storage still has the file written last.
   * @throws StorageReplaced; storage errors
   */
  async checkStorage(): Promise<void> {
    const { storage, chainId } = this.#options;
    if (this.#newest === undefined || (await storage.stat(this.#newest)) !== undefined) return;
    // Throws if the directory itself is missing.
    const files = await storage.list();
    // Another backup job may have pruned the file (`--keep`) after a later backup. That is fine if another segment or a
    // base backup of this chain reaches the last written revision.
    const covering =
      (groupSegmentsByChain(files).get(chainId) ?? []).find(({ to }) => to >= this.#written) ??
      (await readBackupCatalog(storage, files)).entries.find(
        (e) => backupChainId(e) === chainId && backupRevision(e) >= this.#written,
      );
    if (covering !== undefined) {
      // Check for this file from now on. Otherwise, on an idle cluster, each check would read the whole catalog again.
      this.#newest = covering.name;
      return;
    }
    throw new StorageReplaced(
      `${storage.name} does not have the newest changes that this job wrote to it`,
      `if its disk is not mounted, mount it; otherwise the job starts over from the stored files in ${replacedMsMax / 60_000} minutes`,
      { reason: 'storageReplaced' },
    );
  }

  /**
   * Returns the names and checksums of the chain's latest base backups, including those that another machine has added
   * to the chain state file.
   */
  async #allBases(): Promise<Required<Pick<BackupChainState, 'bases' | 'sums'>>> {
    const { storage, chainId, bases } = this.#options;
    let others: Pick<BackupChainState, 'bases' | 'sums'> = {};
    try {
      const stored = await storage.read(chainStateFileName(chainId));
      if (stored !== undefined) others = parseChainState(stored, chainStateFileName(chainId));
    } catch (error) {
      // Ignore an unreadable or corrupt state file, which will be overwritten. This call rethrows other errors.
      describeStorageError(error);
    }
    const names = [...new Set([...(others.bases ?? []), ...bases, ...Object.keys(this.#sums)])].sort().slice(-basesMax);
    const known = Object.entries({ ...others.sums, ...this.#sums }).filter(([name]) => names.includes(name));
    return { bases: names, sums: Object.fromEntries(known) };
  }

  /** Writes a segment to the storage, retrying until it succeeds. Stops retrying once `#hurry` is aborted. */
  async #write({ from, to, timeMs, records }: PendingSegment, note: BackupChainState): Promise<void> {
    const { clock, storage, chainId, seal, beside, failed } = this.#options;
    for (const record of await beside()) records.add(record);
    const content = records.take();
    const name = formatSegmentName({ chainId, from, to, timeMs });
    const contentBytes = content.length;
    const packed = await compressSegmentRecords(content);
    const bytes = encodeSegmentFile([packed], note, seal);
    const beganMs = clock.mono();
    for (let pauseMs = retryMs; ; pauseMs = Math.min(retryMsMax, pauseMs * 2))
      try {
        await this.checkStorage();
        await this.#storeSegment(name, bytes);
        this.#written = to;
        if (this.#hasFailed) this.#options.recovered?.(to);
        this.#options.stored?.({ revision: to, untilMs: note.timeMs, bytes: bytes.length, arrivedMs: timeMs });
        this.#hasFailed = false;
        this.#newest = name;
        this.#note = note;
        break;
      } catch (error) {
        if (this.#hurry.signal.aborted) throw error;
        if (!this.#hasFailed) failed(error);
        this.#hasFailed = true;
        if (error instanceof StorageReplaced && clock.mono() - beganMs > replacedMsMax) {
          this.#options.replaced?.();
          throw new BackupError(
            `${storage.name} still does not have the newest changes that this job wrote to it: starting over from the stored files`,
          );
        }
        await sleep(clock, pauseMs, this.#hurry.signal);
      }
    this.#together.push({ name, chainId, from, to, timeMs, packed, contentBytes, note });
    const togetherBytes = this.#together.reduce((sum, segment) => sum + segment.contentBytes, 0);
    if (this.#together.length < mergeSegmentsMax && togetherBytes < mergeBytesMax) return;
    await this.#merging;
    // New changes do not wait for the merge, which takes half a minute over a slow connection.
    this.#merging = this.#mergeSegments();
    // The next merge, or `end`, reports a failure.
    this.#merging.catch(() => undefined);
  }

  /** An intact segment of that name is as good as this one: another backup job has stored the same changes. */
  #storeSegment(name: string, bytes: Uint8Array): Promise<void> {
    const { storage } = this.#options;
    const isWritten = async (): Promise<boolean> => {
      // Throws unless the checksum matches.
      parseSegmentFile(await readWholeStorageFile(storage, name), name);
      return true;
    };
    return createOnce(storage, name, () => storage.write(name, bytes), isWritten);
  }

  /**
   * Writes the merged segment first, then removes the small ones. If the storage forbids removal, both remain, and a
   * restore still reads only the merged one.
   */
  async #mergeSegments(): Promise<void> {
    const { storage, chainId, seal } = this.#options;
    const segments = this.#together;
    this.#together = [];
    const [first, last] = [segments[0], segments.at(-1)];
    if (first === undefined || last === undefined || first === last) return;
    let isWritten = false;
    try {
      await this.checkStorage();
      const records = segments.map((segment) => segment.packed);
      const merged = formatSegmentName({ ...last, chainId, from: first.from });
      await this.#storeSegment(merged, encodeSegmentFile(records, last.note, seal));
      isWritten = true;
      if (segments.some(({ name }) => name === this.#newest)) this.#newest = merged;
      for (let i = 0; i < segments.length; i += concurrentRemovalsMax)
        await Promise.all(segments.slice(i, i + concurrentRemovalsMax).map(({ name }) => storage.remove(name)));
      this.#canRemove = true;
    } catch (error) {
      // `describeStorageError` rethrows anything that is not a storage error, such as a bug.
      const why = describeStorageError(error);
      if (!isWritten) return;
      if (this.#canRemove) this.#options.onRemoveFailed?.(why);
      this.#canRemove = false;
    }
  }

  /**
   * Writes the remaining changes.
   * @param stop  after this signal, each segment is tried only once
   * @throws if a segment cannot be stored
   */
  async end(stop: AbortSignal): Promise<void> {
    this.#finishSegment();
    const hurry = (): void => this.#hurry.abort();
    stop.addEventListener('abort', hurry);
    if (stop.aborted) hurry();
    try {
      await this.#writing;
      await this.#merging;
    } catch (error) {
      if (!this.#hurry.signal.aborted) throw error;
      throw new BackupError(
        `changes after revision ${this.#written} are missing in the backup: ${describeStorageError(error)}`,
        undefined,
        { reason: 'changesNotWritten' },
      );
    } finally {
      stop.removeEventListener('abort', hurry);
    }
  }
}
