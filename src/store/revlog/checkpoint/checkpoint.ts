/**
 * Reads and writes index checkpoints. A checkpoint is described by one small file, which records each page's slot (its
 * position in the page file) and the last log commit that the index includes.
 *
 * `index.ckpt` is replaced as a whole (temporary file, sync, rename, sync of the directory):
 *
 *   0  8 bytes "TSINDEX" and the digit of the page layout: 3, or 4 after versions have shared long
 *      keys, or 6 after the index has had several key trees
 *   8 u32  CRC-32 (zlib's, which is native) of everything that follows
 *  12 u32  size of the whole file
 *  16 u32  size of a JSON text, then the text (`CheckpointState`)
 *     u32  page count, then for each page number u32 slot + 1 (0 = free number), then for each u32
 *          CRC-32
 *     the directory of the last segment, as in a footer
 *
 * A program that does not know the layout rebuilds the index from the log.
 */
import { crc32 } from 'node:zlib';
import { failpoint } from '../../../base/failpoint.ts';
import { type Disk, type DiskFile, type DiskOp, type DiskThread, DiskError } from '../../../base/disk.ts';
import type { Clock } from '../../../base/clock.ts';
import { replaceFile, replaceFileOps } from '../../../base/replace-file.ts';
import { tryUnlink } from '../../files.ts';
import type { IndexRoots } from '../../index/key-index.ts';
import { indexPageBytes, indexPageLayout } from '../../index/page-format.ts';
import type { IndexPageStore, IndexPageTable } from '../../index/page-store.ts';
import type { LogPosition } from '../format.ts';
import { directoryEntryBytes, RowDirectory } from '../log-file.ts';

const magic = 'TSINDEX';
const layouts: readonly number[] = Object.values(indexPageLayout);
export const checkpointFileName = 'index.ckpt';

/** A segment file as it was at the checkpoint. */
export interface CheckpointSegment {
  readonly first: number;
  readonly last: number;
  readonly generation: number;
  readonly deadBytes: number;
  readonly bitmaps: readonly number[];
  /**
   * The revisions of compacted rows that could not be marked in the segment's dead-row bitmap (see
   * `UnmarkedDeadRows.revisions`); absent if there are none. Earlier releases ignore this field.
   */
  readonly unplacedDead?: readonly number[];
}

/** Row statistics of the last segment, which has no trailer yet. */
export interface TailSegmentStats {
  readonly rows: number;
  readonly rowBytes: number;
  readonly firstMain: number;
  readonly firstSub: number;
  readonly lastMain: number;
  readonly lastSub: number;
}

export interface CheckpointState {
  /**
   * The last log commit that the checkpointed index includes: its number, and the positions at which its record starts
   * and ends.
   */
  readonly commit: number;
  readonly at: LogPosition;
  readonly end: LogPosition;
  readonly pagesName: string;
  readonly slotCount: number;
  readonly roots: IndexRoots;
  readonly files: readonly CheckpointSegment[];
  readonly tail: TailSegmentStats;
  /** See `LogCommitState.firstReplacing`. Checkpoints of earlier releases do not have it. */
  readonly firstReplacing?: number;
}

export interface LoadedCheckpoint {
  readonly state: CheckpointState;
  readonly table: IndexPageTable;
  readonly directory: RowDirectory;
}

export function encodeCheckpoint(
  state: Omit<CheckpointState, 'slotCount'>,
  table: IndexPageTable,
  directory: Buffer,
): Buffer {
  const text = Buffer.from(JSON.stringify({ ...state, slotCount: table.slotCount }), 'utf8');
  const n = table.pageCount;
  const b = Buffer.allocUnsafeSlow(16 + 4 + text.length + 4 + 8 * n + directory.length);
  b.latin1Write(`${magic}${table.layout}`, 0);
  b.writeUInt32LE(b.length, 12);
  let o = b.writeUInt32LE(text.length, 16);
  o += text.copy(b, o);
  o = b.writeUInt32LE(n, o);
  o += Buffer.from(table.slots.buffer, table.slots.byteOffset, 4 * n).copy(b, o);
  o += Buffer.from(table.crcs.buffer, table.crcs.byteOffset, 4 * n).copy(b, o);
  directory.copy(b, o);
  b.writeUInt32LE(crc32(b.subarray(12)), 8);
  return b;
}

/** Estimates the size of `index.ckpt`. Its JSON text lists each segment, with the pages of its dead-row bitmap. */
export function estimateCheckpointFileBytes(counts: {
  readonly pages: number;
  readonly segments: number;
  readonly directoryEntries: number;
}): number {
  return indexPageBytes + 8 * counts.pages + 512 * counts.segments + directoryEntryBytes * counts.directoryEntries;
}

/**
 * Whether there is a checkpoint in a format that this release can read. Reads only its first bytes, so it may still be
 * corrupt.
 */
export function hasCheckpoint(disk: Disk, dir: string): boolean {
  const path = `${dir}/${checkpointFileName}`;
  if (disk.stat(path) === undefined) return false;
  const b = Buffer.alloc(magic.length + 1);
  const file = disk.open(path, { write: false });
  try {
    file.read(b, 0);
  } finally {
    file.close();
  }
  return layouts.some((layout) => b.latin1Slice() === `${magic}${layout}`);
}

export interface CheckpointLoadResult {
  readonly loaded: LoadedCheckpoint | undefined;
  readonly why: string;
  /** Identifies the cause that `why` describes. Absent if the checkpoint was loaded. */
  readonly reason?: string;
}

/**
 * Reads the index checkpoint file. If it is missing, unreadable, corrupt or in an unknown layout, `loaded` is undefined
 * and `why` gives the reason. Never throws, since the index can be rebuilt from the log.
 */
export function loadCheckpoint(disk: Disk, dir: string): CheckpointLoadResult {
  const path = `${dir}/${checkpointFileName}`;
  let b: Buffer;
  try {
    const stat = disk.stat(path);
    if (stat === undefined)
      return { loaded: undefined, why: 'there is no index checkpoint', reason: 'checkpointMissing' };
    b = Buffer.allocUnsafeSlow(stat.bytes);
    const file = disk.open(path, { write: false });
    try {
      b = b.subarray(0, file.read(b, 0));
    } finally {
      file.close();
    }
  } catch (error) {
    return {
      loaded: undefined,
      why: `the index checkpoint cannot be read (${error instanceof Error ? error.message : String(error)})`,
      reason: 'checkpointUnreadable',
    };
  }
  return decodeCheckpoint(b);
}

/** Like `loadCheckpoint`, given the file's content. The result does not alias `b`. */
export function decodeCheckpoint(b: Buffer): CheckpointLoadResult {
  const corrupt = { loaded: undefined, why: 'the index checkpoint is corrupt', reason: 'checkpointCorrupt' };
  if (b.length < 24 || b.latin1Slice(0, 7) !== magic || b.readUInt32LE(12) !== b.length) return corrupt;
  // Reject an unknown page layout before verifying the checksum. Even if such an index is intact, this release would
  // misread its pages.
  const layout = (b[7] as number) - 0x30;
  if (!layouts.includes(layout))
    return { loaded: undefined, why: 'the index checkpoint has a different layout', reason: 'checkpointLayoutUnknown' };
  if (crc32(b.subarray(12)) !== b.readUInt32LE(8)) return corrupt;
  const textBytes = b.readUInt32LE(16);
  const state = JSON.parse(b.utf8Slice(20, 20 + textBytes)) as CheckpointState;
  let o = 20 + textBytes;
  const pageCount = b.readUInt32LE(o);
  o += 4;
  const slots = new Uint32Array(pageCount);
  const crcs = new Uint32Array(pageCount);
  b.copy(Buffer.from(slots.buffer), 0, o, o + 4 * pageCount);
  b.copy(Buffer.from(crcs.buffer), 0, o + 4 * pageCount, o + 8 * pageCount);
  const directory = RowDirectory.decode(b, o + 8 * pageCount);
  return {
    loaded: { state, table: { pageCount, slots, crcs, slotCount: state.slotCount, layout }, directory },
    why: '',
  };
}

/** The number of pages that a checkpoint copies before it yields to the event loop: about 0.5 ms of work. */
const slicePages = 128;
/** The maximum number of bytes of index pages being written at a time. Limits the memory for their copies. */
const inFlightBytesMax = 4 * 1024 * 1024;

export interface CheckpointWriterOptions {
  readonly disk: Disk;
  readonly dir: string;
  readonly clock: Clock;
  readonly thread: DiskThread;
  readonly store: IndexPageStore;
  readonly state: Omit<CheckpointState, 'slotCount'>;
  /**
   * The encoded row directory (sparse revision-to-offset index) of the last segment, as of the start of the checkpoint.
   */
  readonly directory: Buffer;
  /** The bytes to write between two syncs. */
  readonly pieceBytes: () => number;
  /** Whether the last log commit that the checkpoint includes is durable. Call `resume` when this changes. */
  readonly commitDurable: () => boolean;
  /**
   * Called once when the checkpoint ends, unless it was cancelled. After an error, the page store remains usable, and
   * another checkpoint can be started.
   */
  readonly done: (error: DiskError | undefined) => void;
}

/** Writes one index checkpoint: first the dirty pages, in time slices, then the descriptor file `index.ckpt`. */
export class CheckpointWriter {
  readonly #run: CheckpointWriterOptions;
  #inFlight = 0;
  #unsyncedBytes = 0;
  #stepping = true;
  #scheduled = false;
  #finishing = false;
  cancelled = false;

  constructor(run: CheckpointWriterOptions) {
    this.#run = run;
    run.store.beginCheckpoint();
    this.#schedule();
  }

  /** Continues the checkpoint if what it was waiting for (page writes, or the log commit) has completed. */
  resume(): void {
    if (this.cancelled) return;
    if (this.#stepping) this.#schedule();
    else if (this.#inFlight === 0 && !this.#finishing && this.#run.commitDurable()) this.#finish();
  }

  /** Abandons the checkpoint. Page writes that were already submitted may still complete, which is harmless. */
  cancel(): void {
    this.cancelled = true;
  }

  /**
   * Finishes the checkpoint synchronously on the calling thread. Used at the end of building a store.
   * @throws DiskError if a disk operation fails. The page store remains usable afterwards
   */
  runNow(): void {
    const { store, disk, dir } = this.#run;
    this.cancelled = true;
    const path = `${dir}/${checkpointFileName}`;
    try {
      for (let more = true; more;) {
        more = store.stepCheckpoint(slicePages);
        const { ops, buffers } = store.takeCheckpointOps();
        for (const op of ops) if (op.kind === 'write') op.file.write(op.bytes, op.position);
        store.giveBack(buffers);
      }
      store.file.sync();
      replaceFile(disk, path, encodeCheckpoint(this.#run.state, store.checkpointTable(), this.#run.directory));
    } catch (error) {
      if (error instanceof DiskError) {
        // Once the rename has begun, a restart may find the new checkpoint.
        store.abandonCheckpoint(error.op === 'rename' || error.op === 'syncDir');
        tryUnlink(disk, `${path}.tmp`);
      }
      throw error;
    }
    store.endCheckpoint();
    const rest = store.takeTruncation();
    try {
      rest?.file.truncate(rest.bytes);
    } catch (error) {
      // A failed truncation is harmless.
      if (!(error instanceof DiskError)) throw error;
    }
  }

  #schedule(): void {
    if (this.#scheduled || this.#inFlight >= inFlightBytesMax) return;
    this.#scheduled = true;
    this.#run.clock.defer(() => {
      this.#scheduled = false;
      if (!this.cancelled) this.#slice();
    });
  }

  #slice(): void {
    const { store } = this.#run;
    this.#stepping = store.stepCheckpoint(slicePages);
    const { ops, bytes, buffers } = store.takeCheckpointOps();
    if (ops.length > 0) {
      failpoint('checkpointBeforePages');
      this.#inFlight += bytes;
      this.#unsyncedBytes += bytes;
      if (this.#unsyncedBytes >= this.#run.pieceBytes()) {
        ops.push({ kind: 'sync', file: store.file });
        this.#unsyncedBytes = 0;
      }
      submitDiskOps(this.#run.thread, ops, (error) => {
        this.#inFlight -= bytes;
        if (error !== undefined) this.#fail(error, false);
        store.giveBack(buffers);
        this.resume();
      });
    }
    this.resume();
  }

  /** Abandons the checkpoint after an error. Its changes are included in the next checkpoint. */
  #fail(error: DiskError, named: boolean): void {
    if (this.cancelled) return;
    this.cancelled = true;
    const { dir, store, thread, done } = this.#run;
    store.abandonCheckpoint(named);
    // Remove the incomplete descriptor, since the disk may be full.
    thread.submit([{ kind: 'unlink', path: `${dir}/${checkpointFileName}.tmp` }], () => undefined);
    done(error);
  }

  #finish(): void {
    this.#finishing = true;
    failpoint('checkpointBeforePublish');
    const { disk, dir, store, thread } = this.#run;
    const path = `${dir}/${checkpointFileName}`;
    const bytes = encodeCheckpoint(this.#run.state, store.checkpointTable(), this.#run.directory);
    let file: DiskFile;
    try {
      file = disk.open(`${path}.tmp`, { write: true, create: true, truncate: true });
    } catch (error) {
      if (!(error instanceof DiskError)) throw error;
      this.#fail(error, false);
      return;
    }
    const ops: DiskOp[] = [{ kind: 'sync', file: store.file }, ...replaceFileOps(file, path, bytes)];
    thread.submit(ops, (error) => {
      file.close();
      if (this.cancelled) return;
      failpoint('checkpointAfterPublish');
      if (error !== undefined) {
        this.#fail(error, true);
        return;
      }
      store.endCheckpoint();
      const rest = store.takeTruncation();
      if (rest !== undefined) thread.submit([rest], () => undefined);
      this.#run.done(undefined);
    });
  }
}

/**
 * Maximum number of operations in one job. The queue of a disk thread is limited, and a job that
 * does not fit in it would wait forever.
 */
const jobOpsMax = 64;

/** Submits the operations in as few jobs as possible. Calls `done` once, with the first error and the syncs' time. */
export function submitDiskOps(
  thread: DiskThread,
  ops: readonly DiskOp[],
  done: (error: DiskError | undefined, syncMs: number) => void,
): void {
  let first: DiskError | undefined;
  let totalSyncMs = 0;
  for (let from = 0; ; from += jobOpsMax) {
    const last = from + jobOpsMax >= ops.length;
    thread.submit(last && from === 0 ? ops : ops.slice(from, from + jobOpsMax), (error, syncMs) => {
      first ??= error;
      totalSyncMs += syncMs;
      if (last) done(first, totalSyncMs);
    });
    if (last) return;
  }
}
