/**
 * An external merge sort of index entries by key. Entries that do not fit in memory are spilled to temporary files as
 * sorted parts, which are then merged in one pass. So each entry is written once, whatever the size of the index.
 */
import { crc32 } from 'node:zlib';
import { type Disk, DiskError, type DiskFile } from '../../../base/disk.ts';
import { StoreCorruptError } from '../../backend.ts';
import { tryUnlink } from '../../files.ts';
import {
  commonKeyPrefixBytes,
  compareEntryKeys,
  copyEntryBytes,
  allocateEntryBuffer,
  indexEntryBytes,
  type KeyIndexEntry,
  entryKeyOffset,
  entryKeySortPrefix,
  entryMainRevision,
  IndexEntryBatch,
  type SortedEntryRun,
  entrySubRevision,
  toDataView,
} from '../row-batch.ts';
import type { RowRecordReader } from './row-reader.ts';

/** Memory for entries, in bytes. Holds a million keys of typical length. */
const batchBytesDefault = 64 * 1024 * 1024;
/** Number of bytes that are read or written at a time; one buffer of this size for each file. */
const blockBytes = 128 * 1024;

export interface IndexSorterOptions {
  readonly disk: Disk;
  /** Directory for temporary files. Startup removes any that a crash left behind. */
  readonly dir: string;
  readonly batchBytes?: number | undefined;
  /** Name prefix of the temporary files. */
  readonly prefix?: string;
}

/** A temporary file with entries in order. */
export interface SortedRunFile {
  readonly path: string;
  readonly blocks: readonly Block[];
  /** The length of the prefix shared by all keys in the file. */
  readonly commonBytes: number;
}

export class IndexEntrySorter {
  readonly #options: IndexSorterOptions;
  readonly #batchBytes: number;
  #batch: IndexEntryBatch;
  /** The error that prevented a sorted batch from being written to a temporary file. */
  #spillError: DiskError | undefined;
  /** The sorted runs so far, in memory or in temporary files. */
  readonly #runs: SortedEntryRun[] = [];
  #lastMain = 0;

  constructor(options: IndexSorterOptions) {
    this.#options = options;
    this.#batchBytes = options.batchBytes ?? batchBytesDefault;
    this.#batch = new IndexEntryBatch(this.#batchBytes);
  }

  /**
   * Adds an entry, and copies its key. Entries should arrive in revision order: a revision lower than the previous one
   * starts a new sorted run.
   */
  add(entry: KeyIndexEntry): void {
    this.#prepare(entry.key.length, entry.main);
    this.#batch.add(entry);
  }

  /** Like `add`, for a row record. */
  addRow(row: RowRecordReader): void {
    this.#prepare(row.keyEnd - row.keyAt, row.main);
    this.#batch.addRow(row);
  }

  /** Starts a new sorted run if the next entry does not fit in the current batch, or has a lower revision. */
  #prepare(keyBytes: number, main: number): void {
    if (!this.#batch.isEmpty && (main < this.#lastMain || !this.#batch.hasSpace(keyBytes))) this.#endPart();
    this.#lastMain = main;
  }

  /**
   * Visits all entries in key order, newest version first: `take` receives a run positioned at the entry. The sorter is
   * empty afterwards.
   * @throws StoreCorruptError if a temporary file cannot be read
   */
  each(take: (entry: SortedEntryRun, isSameKey: boolean) => void): void {
    try {
      if (!this.#batch.isEmpty) {
        this.#batch.sort();
        this.#runs.push(this.#batch);
      }
      this.#merge(take);
    } finally {
      this.close();
    }
  }

  /**
   * Writes all entries to temporary files, which the caller then owns.
   * @throws DiskError if a file cannot be written. The files already written are then removed
   */
  toFiles(): readonly SortedRunFile[] {
    if (!this.#batch.isEmpty) this.#endPart();
    if (this.#spillError !== undefined) {
      this.close();
      throw this.#spillError;
    }
    const files = this.#runs.filter((run) => run instanceof FileRun);
    this.#runs.length = 0;
    return files.map((run) => run.handOver());
  }

  /** Adds the entries in files written by another sorter. The files are removed afterwards. */
  addFiles(files: readonly SortedRunFile[]): void {
    for (const file of files) this.#runs.push(new FileRun(this.#options.disk, file));
  }

  /** Frees memory and temporary files. */
  close(): void {
    for (const run of this.#runs) run.close();
    this.#runs.length = 0;
    this.#batch = new IndexEntryBatch(this.#batchBytes);
  }

  /** Writes the sorted batch to a file. If that fails, the batch stays in memory. */
  #endPart(): void {
    const batch = this.#batch;
    batch.sort();
    try {
      this.#runs.push(new FileRun(this.#options.disk, writeSorted(this.#options, this.#runs.length, batch)));
      batch.clear();
    } catch (error) {
      if (!(error instanceof DiskError)) throw error;
      this.#spillError = error;
      batch.sort();
      this.#runs.push(batch);
      this.#batch = new IndexEntryBatch(this.#batchBytes);
    }
  }

  #merge(take: (entry: SortedEntryRun, isSameKey: boolean) => void): void {
    const runs = this.#runs.filter((run) => run.next());
    const common = commonKeyPrefixBytes(runs);
    const tournament = new Tournament(runs, common);
    const former = new PreviousKey(common);
    for (let run = tournament.first; run !== undefined; run = tournament.next()) take(run, former.isSameKey(run));
  }
}

/** The key of the last entry that was visited. */
class PreviousKey {
  readonly #common: number;
  /** A copy of the previous entry, up to the end of its key. */
  #entry = allocateEntryBuffer(256);
  #isEmpty = true;

  /** @param common  length of the prefix shared by all keys */
  constructor(common: number) {
    this.#common = common;
  }

  /** Whether the run's current key equals the previous key. Remembers the current key for the next call. */
  isSameKey(run: SortedEntryRun): boolean {
    const { at } = run;
    if (!this.#isEmpty && compareEntryKeys(this.#entry, 0, run, at, this.#common) === 0) return true;
    const size = entryKeyOffset + run.view.getUint32(at, true);
    if (this.#entry.bytes.length < size) this.#entry = allocateEntryBuffer(size * 2);
    copyEntryBytes(run, at, this.#entry, 0, size);
    this.#isEmpty = false;
    return false;
  }
}

/** A tournament tree: finds the run with the smallest entry in log2(runs) comparisons. */
class Tournament {
  readonly #runs: readonly SortedEntryRun[];
  readonly #common: number;
  /**
   * For each sorted input, the start of its current key as a number (see `entryKeySortPrefix`); Infinity once the input
   * is exhausted.
   */
  readonly #starts: Float64Array;
  /**
   * A binary tree of run indexes, with its root at position 1. Each node holds the index of whichever of its two
   * children has the smaller entry.
   */
  readonly #tree: Int32Array;

  /**
   * @param runs  each positioned at its first entry
   * @param common  length of the prefix shared by all keys
   */
  constructor(runs: readonly SortedEntryRun[], common: number) {
    this.#runs = runs;
    this.#common = common;
    this.#starts = Float64Array.from(runs, (run) => entryKeySortPrefix(run, common));
    this.#tree = Int32Array.from({ length: 2 * runs.length }, (_, node) => node - runs.length);
    for (let node = runs.length - 1; node > 0; node--) this.#play(node);
  }

  /** The sorted input whose current entry is the smallest; undefined once all inputs are exhausted. */
  get first(): SortedEntryRun | undefined {
    const number = this.#tree[1] ?? 0;
    return this.#starts[number] === Infinity ? undefined : this.#runs[number];
  }

  /** Advances the input with the smallest entry, and returns the input that has the smallest entry afterwards. */
  next(): SortedEntryRun | undefined {
    const number = this.#tree[1] as number;
    const run = this.#runs[number] as SortedEntryRun;
    this.#starts[number] = run.next() ? entryKeySortPrefix(run, this.#common) : Infinity;
    for (let node = (number + this.#runs.length) >>> 1; node > 0; node >>>= 1) this.#play(node);
    return this.first;
  }

  #play(node: number): void {
    const a = this.#tree[2 * node] as number;
    const b = this.#tree[2 * node + 1] as number;
    this.#tree[node] = this.#isBefore(a, b) ? a : b;
  }

  #isBefore(a: number, b: number): boolean {
    const aStart = this.#starts[a] as number;
    const bStart = this.#starts[b] as number;
    if (aStart !== bStart || aStart === Infinity) return aStart < bStart;
    const x = this.#runs[a] as SortedEntryRun;
    const y = this.#runs[b] as SortedEntryRun;
    const compared =
      compareEntryKeys(x, x.at, y, y.at, this.#common) ||
      entryMainRevision(y.view, y.at) - entryMainRevision(x.view, x.at) ||
      entrySubRevision(y.view, y.at) - entrySubRevision(x.view, x.at);
    return compared < 0;
  }
}

interface Block {
  readonly offset: number;
  readonly bytes: number;
  readonly crc: number;
}

/**
 * Writes a sorted batch of index entries to a temporary file.
 * @throws DiskError if the file cannot be written
 */
function writeSorted(
  { disk, dir, prefix = 'index-sort' }: IndexSorterOptions,
  number: number,
  batch: IndexEntryBatch,
): SortedRunFile {
  const path = `${dir}/${prefix}-${number}.tmp`;
  const file = disk.open(path, { write: true, create: true, truncate: true });
  const blocks: Block[] = [];
  try {
    let offset = 0;
    let out = allocateEntryBuffer(blockBytes);
    let used = 0;
    const end = (): void => {
      const bytes = out.bytes.subarray(0, used);
      file.write(bytes, offset);
      blocks.push({ offset, bytes: used, crc: crc32(bytes) });
      offset += used;
      used = 0;
    };
    while (batch.next()) {
      const { view, at } = batch;
      const size = indexEntryBytes(view, at);
      if (used > 0 && used + size > out.bytes.length) end();
      if (size > out.bytes.length) out = allocateEntryBuffer(size);
      copyEntryBytes(batch, at, out, used, size);
      used += size;
    }
    end();
  } catch (error) {
    file.close();
    tryUnlink(disk, path);
    throw error;
  }
  file.close();
  return { path, blocks, commonBytes: batch.commonBytes };
}

/** A sorted part in a temporary file. */
class FileRun implements SortedEntryRun {
  readonly sorted: SortedRunFile;
  readonly #disk: Disk;
  readonly #file: DiskFile;
  #block = 0;
  #buffer = Buffer.alloc(0);
  bytes = this.#buffer;
  view = toDataView(this.bytes);
  at = 0;
  #next = 0;

  constructor(disk: Disk, sorted: SortedRunFile) {
    this.#disk = disk;
    this.sorted = sorted;
    this.#file = disk.open(sorted.path, { write: false });
  }

  get commonBytes(): number {
    return this.sorted.commonBytes;
  }

  next(): boolean {
    if (this.#next === this.bytes.length) {
      const block = this.sorted.blocks[this.#block++];
      if (block === undefined) return false;
      this.#read(block);
    }
    this.at = this.#next;
    this.#next += indexEntryBytes(this.view, this.at);
    return true;
  }

  #read({ offset, bytes, crc }: Block): void {
    if (this.#buffer.length < bytes) this.#buffer = Buffer.allocUnsafeSlow(Math.max(bytes, blockBytes));
    const b = this.#buffer.subarray(0, bytes);
    const { path } = this.#file;
    if (this.#file.read(b, offset) !== bytes || crc32(b) !== crc)
      throw new StoreCorruptError({
        path,
        offset,
        what: 'a temporary file of the index was not read as it was written; start again',
        reason: 'sortFileCorrupt',
      });
    this.bytes = b;
    this.view = toDataView(b);
    this.#next = 0;
  }

  /** Closes the temporary file without removing it, and returns its description to the new owner. */
  handOver(): SortedRunFile {
    this.#file.close();
    return this.sorted;
  }

  close(): void {
    this.#file.close();
    tryUnlink(this.#disk, this.#file.path);
  }
}
