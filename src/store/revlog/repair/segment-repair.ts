/**
 * Repairs the segments of an open store. Every corruption takes the same steps, whoever finds it:
 *
 *   1. The segment is examined, which lists its corrupt ranges and their live rows (`examine-segment.ts`).
 *   2. The member supplies copies of those rows, from its peers. Readers use them at once (`segment-damage.ts`).
 *   3. When no live row lacks a copy, the segment is rewritten into a new file (`rewrite/rewrite.ts`).
 *   4. That file replaces the old one only if it has exactly the live rows (`rewrite/verify-rewrite.ts`).
 *
 * A range without live rows skips step 2. Nothing is written to the old file, whose sectors may stay unreadable. A
 * note beside it makes the next start continue the repair (`corruption-notes.ts`).
 */
import type { Timer } from '../../../base/clock.ts';
import { DiskError } from '../../../base/disk.ts';
import { runSteps, TimeSlice } from '../../../base/slicing/time-slices.ts';
import type { StoreCorruptError } from '../../backend.ts';
import { IndexRebuildNeededError } from '../../index/page-format.ts';
import { isRowRecordOf } from '../format.ts';
import { damagedRowError, type LogSegmentFile } from '../log-file.ts';
import type { StoreContext } from '../store-context.ts';
import { readCorruptionNotes, removeCorruptionNote, writeCorruptionNote } from './corruption-notes.ts';
import { examineSegment } from './examine-segment.ts';
import { compareRevisions, type DamagedRange, type DamagedRow, SegmentDamage } from './segment-damage.ts';

/** Maximum time for which an examination blocks the event loop, ms. */
const sliceMs = 1;
/** Maximum size of the copies that wait for a rewrite: four segments. */
const copiesBytesMax = 256 * 1024 * 1024;
/** Maximum number of rows that one call lists. */
const listedRowsMax = 1000;
/** Delay before a file that could not be read is examined again, ms. */
const retryMs = 30 * 1000;

/**
 * The outcome of a row repair. `unfit`: the copy is not the corrupt row. `gone`: the row's file no longer exists.
 * `failed`: the copy cannot be used now.
 */
export type RowRepairResult = 'repaired' | 'unfit' | 'gone' | 'failed';

export class SegmentRepair {
  readonly #parts: StoreContext;
  /** The files to examine, in order; the first one is being examined. */
  readonly #queue: LogSegmentFile[] = [];
  #retry: Timer | undefined;

  constructor(parts: StoreContext) {
    this.#parts = parts;
  }

  isExamining(file: LogSegmentFile): boolean {
    return this.#queue.includes(file);
  }

  /** See `SegmentDamage.unrepairedRows`. */
  get unrepairedRows(): number {
    return this.#parts.log.files.reduce((sum, { damage }) => sum + (damage?.unrepairedRows ?? 0), 0);
  }

  /** Examines the segments that an earlier run has noted as corrupt. */
  resume(): void {
    for (const file of readCorruptionNotes(this.#parts)) {
      file.damage ??= new SegmentDamage('noted');
      this.examine(file);
    }
  }

  /**
   * Whether the row of a read error is known to need no repair: its file is gone or intact, or a compaction has removed
   * the row, or the one at `compactRev` will.
   */
  isObsolete({ path, revision }: StoreCorruptError, compactRev: number): boolean {
    const file = this.#fileAt(path);
    if (file?.damage === undefined) return true;
    const row = revision && file.damage.find(revision);
    if (row?.key === undefined) return revision !== undefined && !this.isExamining(file) && file.damage.hasRanges;
    if (row.killedAt !== Infinity) return true;
    if (row.main >= compactRev) return false;
    const kept = this.#parts.index.visible(row.key, compactRev);
    return kept === undefined || compareRevisions(kept, row) !== 0;
  }

  /** Lists live rows that have no copy, in all segments. */
  missingRows(): StoreCorruptError[] {
    return this.#parts.log.files.flatMap((file) => this.#missing(file, file.damage?.missingRows ?? []));
  }

  /**
   * Lists the live rows without a copy that a read error is about, and starts an examination if the corruption is new.
   * @returns undefined if they are not known yet
   */
  lostRows(error: StoreCorruptError): readonly StoreCorruptError[] | undefined {
    const file = this.#fileAt(error.path);
    if (file === undefined) return [];
    const { damage } = file;
    if (error.isUnexamined || error.revision === undefined) {
      const range = damage?.rangeAt(error.offset);
      if (range !== undefined) return this.#missing(file, range.rows);
      // Examine once per error. If that finds nothing here, the read failed only once.
      if (!this.#explained.has(error)) this.examine(file);
      this.#explained.add(error);
      return this.isExamining(file) ? undefined : [];
    }
    if (damage?.find(error.revision)?.key === undefined) this.examine(file);
    return [error];
  }
  readonly #explained = new WeakSet<StoreCorruptError>();

  /** Takes another member's copy of a corrupt row. */
  takeCopy({ path, offset, revision, size }: StoreCorruptError, copy: Buffer): RowRepairResult {
    const { log, rewrites } = this.#parts;
    const file = this.#fileAt(path);
    if (file === undefined) return 'gone';
    if (revision === undefined || !isRowRecordOf(copy, revision) || (size ?? copy.length) !== copy.length)
      return 'unfit';
    if (log.files.reduce((sum, f) => sum + (f.damage?.copiedBytes ?? 0), 0) > copiesBytesMax) return 'failed';
    const damage = (file.damage ??= new SegmentDamage());
    const row = damage.find(revision) ?? damage.add({ ...revision, size: copy.length, position: offset });
    if (row.size !== copy.length) return 'unfit';
    damage.setCopy(row, Buffer.from(copy), 'peer');
    if (!damage.hasRanges) this.examine(file);
    if (damage.isRepairable) rewrites.maybeBegin();
    return 'repaired';
  }

  /** Examines a file in the background, unless that is already pending. */
  examine(file: LogSegmentFile): void {
    if (this.isExamining(file)) return;
    file.damage ??= new SegmentDamage();
    writeCorruptionNote(this.#parts, file);
    if (this.#queue.push(file) === 1) this.#examineNext();
  }

  #examineNext(): void {
    const { clock, log, index, state } = this.#parts;
    const [file] = this.#queue;
    if (file === undefined) return;
    const damage = (file.damage ??= new SegmentDamage());
    const steps = examineSegment({ log, index, file, damage, end: state.durableBytesOf(file) });
    const slice = (): void => {
      if (this.#parts.isClosed || this.#parts.failure !== undefined) return void this.#queue.splice(0);
      if (!file.retired && !this.#runSlice(file, damage, steps)) return clock.defer(slice);
      this.#queue.shift();
      this.#examineNext();
      this.#parts.rewrites.maybeBegin();
      this.#parts.options.onExamined?.();
    };
    clock.defer(slice);
  }

  /** @returns true when the examination has ended */
  #runSlice(file: LogSegmentFile, damage: SegmentDamage, steps: Generator<void, DamagedRange[]>): boolean {
    const { clock, options } = this.#parts;
    try {
      const step = runSteps(steps, new TimeSlice(clock, sliceMs));
      if (step.done !== true) return false;
      this.#record(file, damage, step.value);
    } catch (error) {
      // The store has already reported a lost index.
      if (error instanceof IndexRebuildNeededError) return true;
      if (!(error instanceof DiskError)) throw error;
      if (damage.state !== 'unreadable') options.log.error('a log segment cannot be read', { path: file.path, error });
      damage.markUnreadable();
      this.#retry ??= clock.after(retryMs, () => this.#examineUnreadable());
    }
    return true;
  }

  /** Repeats the examinations that failed. No read would, once the corrupt rows have their copies. */
  #examineUnreadable(): void {
    this.#retry = undefined;
    if (this.#parts.isClosed || this.#parts.isRetired) return;
    for (const file of this.#parts.log.files) if (file.damage?.state === 'unreadable') this.examine(file);
  }

  #record(file: LogSegmentFile, damage: SegmentDamage, ranges: readonly DamagedRange[]): void {
    const { log, options } = this.#parts;
    const added = ranges.filter(({ from, to }) => (damage.rangeAt(from)?.to ?? 0) < to);
    damage.setRanges(ranges, file.kills);
    if (ranges.length > 0) file.isRewriteDue = true;
    else if (damage.unrepairedRows === 0) {
      file.damage = undefined;
      removeCorruptionNote(this.#parts, file);
    }
    const [first] = added;
    if (first === undefined) return;
    options.log.warn('a log segment is corrupt: check the disk', {
      event: 'segmentCorrupt',
      path: file.path,
      offset: first.from,
      bytes: added.reduce((sum, { from, to }) => sum + to - from, 0),
      'live-records': damage.corruptRows,
    });
    // Bytes that were not live rows may have recorded the compaction of rows in earlier files. An index rebuild would
    // revive those rows, so drop them too.
    if (added.some(({ from, to, rows }) => rows.reduce((sum, { size }) => sum + size, 0) < to - from))
      for (const earlier of log.files)
        if (earlier.last < file.first && earlier.deadBytes > 0) earlier.isRewriteDue = true;
  }

  #missing(file: LogSegmentFile, rows: Iterable<DamagedRow>): StoreCorruptError[] {
    const missing: StoreCorruptError[] = [];
    for (const row of rows) {
      if (missing.length === listedRowsMax) break;
      if (row.killedAt === Infinity && row.copy === undefined) missing.push(damagedRowError(file, row));
    }
    return missing;
  }

  #fileAt(path: string): LogSegmentFile | undefined {
    const { log, isClosed, isRetired } = this.#parts;
    return isClosed || isRetired ? undefined : log.files.find((f) => f.path === path);
  }
}
