/**
 * Writes the changes of a line to pieces. A piece is complete after some seconds, or when it is
 * large.
 */
import type { Clock, Timer } from '../../base/clock.ts';
import { BackupError, describeStorageError } from '../backup-error.ts';
import type { BackupEncryptor } from '../crypto/encryption.ts';
import { type Manifest, readBackupCatalog } from '../catalog.ts';
import type { BackupStorage } from '../storage/storage.ts';
import { groupSegmentsByChain } from './chain.ts';
import { chainStateFileName, type BackupChainState, parseChainState, buildChainState } from './chain-state.ts';
import { compressSegmentRecords, encodeSegmentFile, formatSegmentName, type ParsedSegmentName } from './segment.ts';
import {
  type ChangedRow,
  type LateChangesRecord,
  type SegmentRecord,
  SegmentRecordType,
  SegmentRecordWriter,
} from './segment-records.ts';
import { backupRevision } from '../restore/chain-path.ts';
import type { ChainTailChecksums } from './tail-checksums.ts';
import { sleep } from '../../base/sleep.ts';

/**
 * A piece contains the changes of this many ms. If the run is killed, the place lacks at most
 * these, plus those of the piece that is being written.
 */
const segmentMs = 4000;
/** The same for a piece that begins with changes made while no run watched: they are old already. */
const lateSegmentMs = 1000;
/** Uncompressed. */
const segmentBytesMax = 8 * 1024 * 1024;
/** The buffer of a piece has room for this many times the bytes of the last piece. */
const bufferGrowthFactor = 1.25;
/**
 * After this many pieces, or this many uncompressed bytes, a run merges its pieces into one.
 * Without this, there would be 20,000 a day, and a restore from a bucket needs a request for each.
 * The pieces stay in memory until then.
 */
const mergeSegmentsMax = 200;
const mergeBytesMax = 32 * 1024 * 1024;
const concurrentRemovalsMax = 16;
/** The file of a line lists at most this many bases, so that it stays small. */
const basesMax = 100;
/** Limit for changes that the place has not stored yet. When it is reached, the watch pauses. */
export const unstoredChangeBytesMax = 64 * 1024 * 1024;
/**
 * Pause after a failed write, ms. It doubles after each failure. The maximum is short: when the place
 * is there again, all changes since its failure are still only in this process.
 */
const retryMs = 1000;
const retryMsMax = 5000;

/**
 * If the newest changes are missing, the disk of the place may not be mounted, or may be an older
 * copy. The run waits for it this long, and then begins anew in the place as it is, ms.
 */
const replacedMsMax = 300_000;

/**
 * The place lacks the newest changes, which it had before. Changes that were written to it now would
 * not continue what it has, and be missing in the place that has the earlier ones.
 */
class StorageReplaced extends BackupError {}

/** The parts of `BackupChainState` that the recorder keeps up to date. */
export type ChainClusterState = { -readonly [K in 'idle' | 'access' | 'compaction']: BackupChainState[K] };

export interface SegmentWriterOptions {
  readonly clock: Clock;
  readonly place: BackupStorage;
  /**
   * Used for all pieces of a run, each with a nonce of its own, since deriving a key from a
   * passphrase takes a second. Undefined = no encryption.
   */
  readonly seal: BackupEncryptor | undefined;
  readonly line: string;
  readonly clusterId: string;
  readonly tail: ChainTailChecksums;
  /** The newest file of a line that the run continues. */
  readonly newest?: string | undefined;
  readonly facts: ChainClusterState;
  /** Names of the bases that the line already has. */
  readonly bases: readonly string[];
  /**
   * Returns records that belong to the changes but did not arrive with them: the TTLs of leases, and compactions.
   */
  beside(): Promise<readonly SegmentRecord[]>;
  /** Called when the place refuses a piece. Not called again until it has accepted one. */
  failed(error: unknown): void;
  /** Called when the place has accepted a piece after `failed`, with the last revision that it has. */
  recovered?(revision: number): void;
  /** Called when the place has accepted a piece, or the line's state (with 0 `bytes`). */
  stored?(stored: { readonly revision: number; readonly untilMs: number; readonly bytes: number }): void;
  /** Called when merged pieces cannot be removed. Not called again until some were. */
  onRemoveFailed?(why: string): void;
  /** Called when nothing more is written, since another place is there now. `end` throws then. */
  replaced?(): void;
}

/** A piece that the place has stored. */
interface StoredSegment extends ParsedSegmentName {
  /** Its records, as `pack` returns them, and how many bytes they have otherwise. */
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
  /** The first change that this writer stores. */
  readonly firstRevision: number;
  readonly #options: SegmentWriterOptions;
  /** The bases that this writer has added, and their checksums. */
  #sums: Readonly<Record<string, string>> = {};
  #part: PendingSegment | undefined;
  #late: LateChangesRecord | undefined;
  #timer: Timer | undefined;
  /** Pieces that are being written, or wait for it. */
  #unwritten = 0;
  /** The current piece is complete as soon as the place has stored all earlier ones. */
  #isDue = false;
  #waitingBytes = 0;
  #lastSegmentBytes = 0;
  #writing: Promise<void> = Promise.resolve();
  #hasFailed = false;
  /** Aborted when each piece is to be tried only once more. */
  readonly #hurry = new AbortController();
  /** The place has all changes up to this revision. */
  #written: number;
  /** The state in the last stored piece. */
  #note: BackupChainState | undefined;
  #together: StoredSegment[] = [];
  /** The last merge. Only one at a time, since each keeps its pieces in memory. */
  #merging: Promise<void> = Promise.resolve();
  #canRemove = true;
  /** A file that the place must have: the last piece, or the line's file before there is one. */
  #newest: string | undefined;

  constructor(options: SegmentWriterOptions) {
    this.#options = options;
    this.facts = options.facts;
    this.firstRevision = options.tail.last + 1;
    this.#written = options.tail.last;
    this.#newest = options.newest;
  }

  /** The place has refused the last piece. */
  get isFailing(): boolean {
    return this.#hasFailed;
  }

  addBase({ name, sha256 }: Manifest): void {
    this.#sums = Object.fromEntries([...Object.entries(this.#sums), [name, sha256] as const].slice(-basesMax));
  }

  /** The limit for waiting changes is reached: do not add more. */
  get isFull(): boolean {
    return this.#waitingBytes >= unstoredChangeBytesMax;
  }

  /**
   * Records that nobody watched the cluster after `sinceMs`. So the changes up to this revision may
   * have been made at any moment after that time.
   */
  addLate(sinceMs: number, until: number): void {
    // If no change has arrived since the last call, its earlier time is still valid.
    this.#late = { type: SegmentRecordType.late, sinceMs: Math.min(sinceMs, this.#late?.sinceMs ?? Infinity), until };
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
   * Completes the piece, unless an earlier one is still waiting. Otherwise, a place that is away for
   * a weekend would cause 40,000 small pieces, to be written one after another.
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
    // Create the state now, since `tail` changes with the next revision.
    const note = this.#state(part.timeMs);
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
   * Records that the line has all changes up to this time. If some are still waiting, records the
   * state of the last stored piece. @throws errors of the place
   * @param fault  see `BackupChainState`
   */
  async cover(timeMs: number, fault?: string): Promise<void> {
    const { place, line, tail, seal } = this.#options;
    const { bases, sums } = await this.#allBases();
    // The last change may be newer than the last answer of the cluster.
    const state = this.#written === tail.last ? this.#state(Math.max(timeMs, this.#note?.timeMs ?? 0)) : this.#note;
    if (state === undefined) return;
    await this.checkStorage();
    await place.write(
      chainStateFileName(line),
      Buffer.from(`${JSON.stringify({ ...state, ...seal?.note, bases, sums, fault })}\n`, 'utf8'),
    );
    this.#newest ??= chainStateFileName(line);
    this.#options.stored?.({ revision: state.revision, untilMs: state.timeMs, bytes: 0 });
  }

  /**
   * Checks that the place still has what was written last. @throws StorageReplaced; errors of the
   * place
   */
  async checkStorage(): Promise<void> {
    const { place, line } = this.#options;
    if (this.#newest === undefined || (await place.stat(this.#newest)) !== undefined) return;
    // If the folder itself is missing, this throws.
    const files = await place.list();
    // Another run may have removed the piece after a later backup (`--keep`).
    const covering =
      (groupSegmentsByChain(files).get(line) ?? []).find(({ to }) => to >= this.#written) ??
      (await readBackupCatalog(place, files)).entries.find(
        (e) => e.line === line && backupRevision(e) >= this.#written,
      );
    if (covering !== undefined) {
      // Without changes, the next check would read the whole catalogue again.
      this.#newest = covering.name;
      return;
    }
    throw new StorageReplaced(
      `${place.name} does not have the newest changes any more`,
      `if its disk is not mounted, mount it; otherwise the job starts over from the stored files in ${replacedMsMax / 60_000} minutes`,
    );
  }

  /** The last bases of this run, and those that another machine has added to the same line. */
  async #allBases(): Promise<Required<Pick<BackupChainState, 'bases' | 'sums'>>> {
    const { place, line, bases } = this.#options;
    let others: Pick<BackupChainState, 'bases' | 'sums'> = {};
    try {
      const there = await place.read(chainStateFileName(line));
      if (there !== undefined) others = parseChainState(there, chainStateFileName(line));
    } catch (error) {
      // If the file is damaged, it is replaced.
      describeStorageError(error);
    }
    const names = [...new Set([...(others.bases ?? []), ...bases, ...Object.keys(this.#sums)])].sort().slice(-basesMax);
    const known = Object.entries({ ...others.sums, ...this.#sums }).filter(([name]) => names.includes(name));
    return { bases: names, sums: Object.fromEntries(known) };
  }

  /** Retries until the place has stored the piece. After `end`, tries only once. */
  async #write({ from, to, timeMs, records }: PendingSegment, note: BackupChainState): Promise<void> {
    const { clock, place, line, seal, beside, failed } = this.#options;
    for (const record of await beside()) records.add(record);
    const content = records.take();
    const name = formatSegmentName({ line, from, to, timeMs });
    const contentBytes = content.length;
    const packed = await compressSegmentRecords(content);
    const bytes = encodeSegmentFile([packed], note, seal);
    const beganMs = clock.mono();
    for (let pauseMs = retryMs; ; pauseMs = Math.min(retryMsMax, pauseMs * 2))
      try {
        await this.checkStorage();
        await place.write(name, bytes);
        this.#written = to;
        if (this.#hasFailed) this.#options.recovered?.(to);
        this.#options.stored?.({ revision: to, untilMs: timeMs, bytes: bytes.length });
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
            `${place.name} still does not have the newest changes: starting over from the stored files`,
          );
        }
        await sleep(clock, pauseMs, this.#hurry.signal);
      }
    this.#together.push({ name, line, from, to, timeMs, packed, contentBytes, note });
    const togetherBytes = this.#together.reduce((sum, piece) => sum + piece.contentBytes, 0);
    if (this.#together.length < mergeSegmentsMax && togetherBytes < mergeBytesMax) return;
    await this.#merging;
    // New changes do not wait for it: over a slow connection, it takes half a minute.
    this.#merging = this.#mergeSegments();
    // The next merge, or `end`, reports a failure.
    this.#merging.catch(() => undefined);
  }

  /**
   * Writes the merged piece first, then removes the small ones. If the place does not allow
   * removing files, both remain, and a restore still needs only the merged one.
   */
  async #mergeSegments(): Promise<void> {
    const { place, line, seal } = this.#options;
    const pieces = this.#together;
    this.#together = [];
    const [first, last] = [pieces[0], pieces.at(-1)];
    if (first === undefined || last === undefined || first === last) return;
    let isWritten = false;
    try {
      await this.checkStorage();
      const records = pieces.map((piece) => piece.packed);
      const merged = formatSegmentName({ ...last, line, from: first.from });
      await place.write(merged, encodeSegmentFile(records, last.note, seal));
      isWritten = true;
      if (pieces.some(({ name }) => name === this.#newest)) this.#newest = merged;
      for (let i = 0; i < pieces.length; i += concurrentRemovalsMax)
        await Promise.all(pieces.slice(i, i + concurrentRemovalsMax).map(({ name }) => place.remove(name)));
      this.#canRemove = true;
    } catch (error) {
      // This call rethrows programming errors.
      const why = describeStorageError(error);
      if (!isWritten) return;
      if (this.#canRemove) this.#options.onRemoveFailed?.(why);
      this.#canRemove = false;
    }
  }

  /**
   * Writes the remaining changes. @param stop  after this signal, each piece is tried only once.
   * @throws if the place does not store a piece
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
      );
    } finally {
      stop.removeEventListener('abort', hurry);
    }
  }
}
