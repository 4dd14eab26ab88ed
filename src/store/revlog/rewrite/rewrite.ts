/**
 * A rewrite merges one or more adjacent segments into one file, omitting the rows that were dead (removed by a
 * compaction) at an index checkpoint. The log records such removals, called kills, in kill records. A corrupt range is
 * replaced by the copies of its live rows (`repair/segment-repair.ts`), and the result is then compared with the index.
 *
 * The order of steps, and what a crash leaves:
 *   1. The index checkpoint that records the dead rows is durable. So no replay encounters the kill
 *      record of a row that no longer exists.
 *   2. Live rows are copied to a temporary file, which the next start removes.
 *   3. From here to the end of step 5, no checkpoint begins. So rows that die meanwhile are replayed
 *      after any checkpoint that predates the new file.
 *   4. A commit makes the kills since step 1 durable. Only then may the footer contain them.
 *   5. The footer with these rows is written; then sync, rename, sync of the directory. The new file
 *      is now in effect.
 *   6. The old files are removed when their last reader has finished. Until then they stay on disk,
 *      obsolete.
 */
import { failpoint } from '../../../base/failpoint.ts';
import type { DiskOp } from '../../../base/disk.ts';
import { runSteps, TimeSlice } from '../../../base/slicing/time-slices.ts';
import { type Revision, StoreCorruptError } from '../../backend.ts';
import {
  type LogPosition,
  forEachKilledRevision,
  encodeSegmentHeader,
  encodeKillRecord,
  isRowRecordType,
  killEntryBytes,
  recordHeaderBytes,
  isRecordIntact,
  revlogRecordType,
  rowMainRevision,
  rowSubRevision,
  formatSegmentName,
  writeKillEntry,
} from '../format.ts';
import { damagedRowError, LogSegmentFile, RowDirectory } from '../log-file.ts';
import { noSpaceError } from '../no-space-error.ts';
import { type LogSnapshot, SnapshotExpiredError } from '../recovery/log-scan.ts';
import { findIntactRecordsEnd } from '../recovery/record-verifier.ts';
import { RowInventory } from '../repair/row-inventory.ts';
import type { DamagedRow } from '../repair/segment-damage.ts';
import type { StoreContext } from '../store-context.ts';
import { rewriteMarginBytes, rewriteSpaceBytes } from './rewrite-groups.ts';
import { findRewriteMismatch } from './verify-rewrite.ts';

/** Bytes read and copied in one slice: less than 1 ms with checksums. */
const sliceBytes = 256 * 1024;
/**
 * The number of rows compacted during the rewrite that are marked as dead in the new file before yielding to the event
 * loop: about 1 ms of work.
 */
const sliceKills = 250;
/** Maximum time for which the check of a repair blocks the event loop, ms. */
const verifySliceMs = 1;
/** Maximum number of bytes that wait to be written. */
const inFlightBytesMax = 4 * 1024 * 1024;

export interface SegmentRewriteJob {
  /** The adjacent segment files to merge, oldest first. */
  readonly files: readonly LogSegmentFile[];
  /** The snapshot taken at the checkpoint, which records the rows that were dead then. */
  readonly snapshot: LogSnapshot;
  readonly deadAsOf: LogPosition;
}

/**
 * Runs one rewrite. A failure leaves the store unchanged, and removes the new file.
 * @throws DiskError, StoreCorruptError, SnapshotExpiredError
 */
export function rewriteSegments(parts: StoreContext, job: SegmentRewriteJob): Promise<LogSegmentFile> {
  return new Promise((resolve, reject) => new SegmentRewrite(parts, job, resolve, reject));
}

class SegmentRewrite {
  readonly #parts: StoreContext;
  readonly #job: SegmentRewriteJob;
  readonly #resolve: (file: LogSegmentFile) => void;
  readonly #reject: (error: unknown) => void;
  readonly #out: LogSegmentFile;
  readonly #finalName: string;
  readonly #in = Buffer.allocUnsafeSlow(sliceBytes);
  /** Unused output buffers. Their memory is shared with the disk thread, so no copy is needed. */
  readonly #free: Buffer[] = [];
  #source = 0;
  #offset = 0;
  /** The remaining rows of the corrupt range that is being replaced, last first. */
  #damaged: DamagedRow[] = [];
  /** Set for a repair: the rows of the new file, and their comparison with the index once it has begun. */
  readonly #copied: RowInventory | undefined;
  #verification: Generator<void, Revision | undefined> | undefined;
  #inFlight = 0;
  #unsyncedBytes = 0;
  /** The size of the new file when the free space was last checked. */
  #spaceCheckedAt = 0;
  #scheduled = false;
  #ended = false;
  /** How many of the revisions compacted during the rewrite are already marked as dead in the new file. */
  #marked = 0;
  readonly #marks: { readonly offset: number; readonly size: number }[] = [];

  constructor(
    parts: StoreContext,
    job: SegmentRewriteJob,
    resolve: (file: LogSegmentFile) => void,
    reject: (error: unknown) => void,
  ) {
    this.#parts = parts;
    this.#job = job;
    this.#resolve = resolve;
    this.#reject = reject;
    const { dir, disk } = parts;
    const { files, deadAsOf } = job;
    if (files.some((f) => f.damage !== undefined)) this.#copied = new RowInventory();
    const first = files[0] as LogSegmentFile;
    const last = files[files.length - 1] as LogSegmentFile;
    const generation = files.reduce((g, f) => Math.max(g, f.header.generation), 0) + 1;
    const header = {
      first: first.first,
      last: last.last,
      generation,
      before: first.header.before,
      commitsBefore: first.header.commitsBefore,
      deadAsOf,
    };
    this.#finalName = `${dir}/${formatSegmentName(header.first, header.last, generation)}`;
    const path = `${this.#finalName}.tmp`;
    this.#out = new LogSegmentFile(path, disk.open(path, { write: true, create: true, truncate: true }), header);
    this.#out.setDirectory(new RowDirectory());
    const head = encodeSegmentHeader(header);
    this.#write(head);
    this.#schedule();
  }

  #schedule(): void {
    if (this.#scheduled || this.#ended || this.#inFlight >= inFlightBytesMax) return;
    this.#scheduled = true;
    this.#parts.clock.defer(() => {
      this.#scheduled = false;
      if (this.#ended) return;
      try {
        this.#slice();
      } catch (error) {
        this.#fail(error);
      }
    });
  }

  #slice(): void {
    if (this.#job.snapshot.expired)
      throw new SnapshotExpiredError('the read view of the store expired while a log segment was being rewritten');
    const file = this.#job.files[this.#source];
    if (file === undefined) {
      if (this.#inFlight > 0) return;
      if (this.#verify()) this.#finish();
      else this.#schedule();
      return;
    }
    this.#checkSpace();
    if (this.#damaged.length > 0) this.#copyDamaged(file);
    else if (this.#offset >= file.end) {
      this.#source++;
      this.#offset = 0;
    } else {
      let b = this.#read(file, Math.min(sliceBytes, file.end - this.#offset));
      const firstBytes = b.length < recordHeaderBytes ? 0 : b.readUInt32LE(4);
      if (firstBytes > b.length && this.#offset + firstBytes <= file.end) b = this.#read(file, firstBytes);
      this.#copy(file, b);
    }
    this.#schedule();
  }

  /** @throws DiskError if concurrent writes have used up the margin, so that the copy would fill the disk */
  #checkSpace(): void {
    const { disk, dir, options } = this.#parts;
    if (this.#out.end - this.#spaceCheckedAt < sliceBytes) return;
    this.#spaceCheckedAt = this.#out.end;
    const free = disk.freeBytes(dir) - this.#inFlight;
    if (free >= rewriteMarginBytes(0, options.segmentBytes) / 2) return;
    const needed = rewriteSpaceBytes(this.#job.files, options.segmentBytes);
    throw noSpaceError('a rewrite', dir, { needed, free: free + this.#out.end });
  }

  /**
   * Continues the check of a repair for one time slice.
   * @returns true if the new file may replace the old ones
   * @throws StoreCorruptError if it may not
   */
  #verify(): boolean {
    if (this.#copied === undefined) return true;
    const { files } = this.#job;
    this.#verification ??= findRewriteMismatch(this.#parts, files, this.#copied);
    const { done, value } = runSteps(this.#verification, new TimeSlice(this.#parts.clock, verifySliceMs));
    if (done !== true || value === undefined) return done === true;
    throw new StoreCorruptError({
      path: (files.find((f) => f.mayHold(value.main)) ?? (files[0] as LogSegmentFile)).path,
      offset: 0,
      what: `the rewritten segment differs from the index at row ${value.main}.${value.sub}; the old file was kept`,
      reason: 'rewriteMismatch',
    });
  }

  /** Bytes that a truncated file has lost read as zeros. */
  #read(file: LogSegmentFile, bytes: number): Buffer {
    const b = bytes <= sliceBytes ? this.#in.subarray(0, bytes) : Buffer.allocUnsafeSlow(bytes);
    return b.fill(0, file.read(b, this.#offset));
  }

  /**
   * Copies the live rows of a block. A record that continues after the end of the block belongs to
   * the next one.
   */
  #copy(file: LogSegmentFile, b: Buffer): void {
    const out =
      (b.length <= sliceBytes ? this.#free.pop() : undefined) ?? Buffer.allocUnsafeSlow(Math.max(b.length, sliceBytes));
    let used = 0;
    let at = 0;
    let intactEnd = 0;
    const start = this.#offset;
    while (at === 0 || at + recordHeaderBytes <= b.length) {
      const size = at + recordHeaderBytes <= b.length ? b.readUInt32LE(at + 4) : 0;
      if (size >= recordHeaderBytes && at + size > b.length && start + at + size <= file.end && at > 0) break;
      const type = b[at + 8] as number;
      if (at >= intactEnd && size > 0) intactEnd = findIntactRecordsEnd(b, at);
      const isIntact = at < intactEnd || isRecordIntact(b, at, b.length);
      const isTrusted = isIntact && file.damage?.rangeAt(start + at) === undefined;
      if (!isTrusted || (isRowRecordType(type) && !this.#isInPlace(file, b, at))) {
        at = this.#enterDamage(file, start + at) - start;
        break;
      }
      if (isRowRecordType(type)) {
        if (!this.#job.snapshot.isDeadRow(file, start + at, b, at)) {
          b.copy(out, used, at, at + size);
          this.#noteRow(b, at, this.#out.end + used);
          used += size;
        }
      } else if (type === revlogRecordType.kills) {
        const kept = this.#keptKills(file, b, at);
        if (kept !== undefined) {
          // The filtered kill record fits in the buffer, since it is never larger than the original.
          kept.copy(out, used);
          used += kept.length;
        }
      }
      at += size;
    }
    this.#offset = start + at;
    failpoint('rewriteBeforeBatch');
    if (used > 0) this.#write(out.subarray(0, used), out);
    else this.#free.push(out);
  }

  #noteRow(b: Buffer, at: number, offset: number): void {
    this.#out.noteRow(rowMainRevision(b, at), rowSubRevision(b, at), offset, b.readUInt32LE(at + 4));
    this.#copied?.add(b, at, offset);
  }

  /** Whether an intact row belongs where it is, and was not left by a misdirected write. */
  #isInPlace(file: LogSegmentFile, b: Buffer, at: number): boolean {
    const main = rowMainRevision(b, at);
    return file.mayHold(main) && this.#isAfterCopied(main, rowSubRevision(b, at));
  }

  #isAfterCopied(main: number, sub: number): boolean {
    const { lastMain, lastSub } = this.#out;
    return main > lastMain || (main === lastMain && sub > lastSub);
  }

  /**
   * Queues the live rows of the corrupt range at `offset`.
   * @returns the offset after the range
   * @throws StoreCorruptError if the range has not been examined
   */
  #enterDamage(file: LogSegmentFile, offset: number): number {
    const known = this.#job.snapshot.damageAt(file, offset);
    // Without the check of a repair, corruption that was found after the rewrite began cannot be replaced.
    if (known === undefined || this.#copied === undefined)
      throw new StoreCorruptError({
        path: file.path,
        offset,
        what: 'record with a wrong checksum',
        isUnexamined: true,
      });
    this.#damaged = known.rows.filter(({ main, sub }) => this.#isAfterCopied(main, sub)).reverse();
    return known.to;
  }

  /** Writes the next copies of corrupt rows. @throws StoreCorruptError if a row has none */
  #copyDamaged(file: LogSegmentFile): void {
    const copies: Buffer[] = [];
    for (let used = 0; used < sliceBytes && this.#damaged.length > 0;) {
      const row = this.#damaged.pop() as DamagedRow;
      const copy = this.#parts.log.copyOf(file, row);
      if (copy === undefined) throw damagedRowError(file, row);
      this.#noteRow(copy, 0, this.#out.end + used);
      copies.push(copy);
      used += copy.length;
    }
    this.#write(Buffer.concat(copies));
  }

  /**
   * Filters a kill record (a list of compacted revisions), keeping the entries whose rows still exist in other files.
   * An index rebuild needs those entries.
   * @returns the filtered record; undefined if no entry remains
   */
  #keptKills(file: LogSegmentFile, b: Buffer, at: number): Buffer | undefined {
    const kept = Buffer.allocUnsafe(b.readUInt32LE(at + recordHeaderBytes) * killEntryBytes);
    let used = 0;
    forEachKilledRevision(b, at, (main, sub) => {
      const target = this.#parts.log.fileOfRevision(main, sub);
      if (target === undefined || this.#job.files.includes(target) || target.header.deadAsOf.segment > file.last)
        return;
      writeKillEntry(kept, used, main, sub);
      used += killEntryBytes;
    });
    return used === 0 ? undefined : encodeKillRecord(kept, used);
  }

  /** Appends bytes to the new file. `memory`, if given, is their buffer, which is recycled once they are written. */
  #write(bytes: Buffer, memory?: Buffer): void {
    const position = this.#out.end;
    this.#out.end += bytes.length;
    this.#inFlight += bytes.length;
    this.#unsyncedBytes += bytes.length;
    const ops: DiskOp[] = [{ kind: 'write', file: this.#out.file, bytes, position }];
    if (this.#unsyncedBytes >= this.#parts.housekeeping.pieceBytes) {
      ops.push({ kind: 'sync', file: this.#out.file });
      this.#unsyncedBytes = 0;
    }
    this.#parts.housekeeping.thread.submit(ops, (error) => {
      this.#inFlight -= bytes.length;
      if (memory?.length === sliceBytes) this.#free.push(memory);
      if (error !== undefined) this.#fail(error);
      else this.#schedule();
    });
  }

  /**
   * Called when all rows have been copied. Marks the rows that were compacted in the meantime as dead, in time slices,
   * and lists them in the footer once their kill records are durable.
   */
  #finish(): void {
    this.#ended = true;
    this.#parts.checkpoints.setSuspended(true);
    this.#out.sealed = true;
    // Commit, so that the log records of all compactions so far are durable before the footer lists their rows. The
    // records of later compactions come after every existing checkpoint, so a replay after a crash finds them.
    const kills = this.#kills.length;
    this.#parts.commits.committed().then(
      () => this.#guard(() => this.#catchUp(kills, () => this.#seal())),
      (error: unknown) => this.#fail(error),
    );
  }

  /** Writes the footer, renames the file, and swaps it in for the old files. */
  #seal(): void {
    const { dir, housekeeping } = this.#parts;
    const out = this.#out;
    const footer = out.finish(this.#marks.map((m) => m.offset));
    failpoint('rewriteBeforeSwap');
    housekeeping.thread.submit(
      [
        { kind: 'write', file: out.file, bytes: footer, position: out.end },
        { kind: 'sync', file: out.file },
        { kind: 'rename', from: out.path, to: this.#finalName },
        { kind: 'syncDir', path: dir },
      ],
      (error) => {
        // If only the sync of the directory failed, the file already has its final name.
        if (error === undefined || error.op === 'syncDir') out.path = this.#finalName;
        if (error !== undefined) {
          this.#fail(error);
          return;
        }
        failpoint('rewriteAfterSwap');
        this.#guard(() => this.#swap());
      },
    );
  }

  /**
   * Marks the last few rows that were compacted during the rewrite, and swaps in the new file in the same event loop
   * turn.
   */
  #swap(): void {
    if (this.#kills.length - this.#marked > 2 * sliceKills) {
      this.#catchUp(this.#kills.length, () => this.#swap());
      return;
    }
    this.#mark(this.#kills.length);
    this.#parts.log.finished(this.#out, this.#parts.readers);
    this.#parts.log.replace(this.#job.files, this.#out);
    this.#parts.checkpoints.setSuspended(false);
    this.#resolve(this.#out);
  }

  /**
   * The revisions compacted since the rewrite's checkpoint, as alternating main and sub values. The list keeps growing
   * during the rewrite.
   */
  get #kills(): readonly number[] {
    return this.#parts.log.killsSince ?? [];
  }

  /**
   * Marks the rows in the first `upTo` elements of `#kills` as dead in the new file, in time slices, then calls the
   * callback.
   */
  #catchUp(upTo: number, then: () => void): void {
    this.#mark(Math.min(upTo, this.#marked + 2 * sliceKills));
    if (this.#marked >= upTo) then();
    else this.#parts.clock.defer(() => this.#guard(() => this.#catchUp(upTo, then)));
  }

  #mark(upTo: number): void {
    const { log } = this.#parts;
    const out = this.#out;
    const kills = this.#kills;
    for (; this.#marked < upTo; this.#marked += 2) {
      const row = log.findIn(out, kills[this.#marked] as number, kills[this.#marked + 1] as number);
      if (row === undefined) continue;
      log.markDead(out, row.offset, row.size);
      this.#marks.push({ offset: row.offset, size: row.size });
    }
  }

  #guard(fn: () => void): void {
    try {
      fn();
    } catch (error) {
      this.#fail(error);
    }
  }

  #fail(error: unknown): void {
    if (this.#failed) return;
    this.#failed = true;
    this.#ended = true;
    const { log, housekeeping, dir } = this.#parts;
    const out = this.#out;
    const named = out.path === this.#finalName;
    log.freeBits(out);
    const over = (): void => {
      this.#parts.checkpoints.setSuspended(false);
      this.#reject(error);
    };
    try {
      const ops: DiskOp[] = [{ kind: 'unlink', path: out.path }];
      if (named) ops.push({ kind: 'syncDir', path: dir });
      housekeeping.thread.submit(ops, (refused) => {
        out.file.close();
        // A failure to remove the new file is fatal only if it already has its final name. The next start removes a
        // leftover temporary file.
        if (named && refused !== undefined) this.#parts.fail(refused);
        over();
      });
    } catch {
      // The cleanup could not be submitted, because the disk thread has failed too. Report only the original error.
      over();
    }
  }
  #failed = false;
}
