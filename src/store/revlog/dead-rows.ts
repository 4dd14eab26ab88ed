/** Tracks which rows of the log are dead (removed by a compaction). */
import { invariant } from '../../base/invariant.ts';
import type { Log } from '../../base/log.ts';
import { StoreCorruptError } from '../backend.ts';
import type { IndexVersion } from '../index/version-cell.ts';
import type { SegmentStore } from './log-store.ts';
import { corruptRecordMatchesRow } from './repair/salvage.ts';
import { UnmarkedDeadRows } from './repair/unmarked-dead-rows.ts';

export class DeadRowTracker {
  readonly #log: SegmentStore;
  readonly #report: Log;
  /** The segments whose corruption has been logged. */
  readonly #reported = new Set<string>();

  constructor(log: SegmentStore, report: Log) {
    this.#log = log;
    this.#report = report;
  }

  /** Marks as dead the row of a version that was just removed from the index. */
  mark(v: IndexVersion): void {
    const file = this.#log.fileOf(v.segment);
    invariant(file !== undefined, 'the segment of a row is there', { segment: v.segment });
    file.kills++;
    file.damage?.markKilled(v, file.kills);
    let offset: number | undefined = v.position;
    if (!file.original) {
      try {
        offset = this.#log.findIn(file, v.main, v.sub)?.offset;
      } catch (error) {
        const corrupt = this.skipCorruptRow(error).offset;
        // The search hit a corrupt record. Mark it as dead only if it is certainly the removed row: if it is a live row
        // and becomes readable again, the mark would hide it.
        offset = corruptRecordMatchesRow((from, to) => this.#log.readByteRange(file, from, to), corrupt, file.end, v)
          ? corrupt
          : undefined;
      }
    }
    if (offset !== undefined) this.#log.markDead(file, offset, v.size);
    else if ((file.unplacedDead ??= new UnmarkedDeadRows()).add(v.main, v.sub)) file.deadBytes += v.size;
    this.#log.killsSince?.push(v.main, v.sub);
  }

  /**
   * Logs corruption found while looking up a compacted row. That row is no longer needed, so the error is not thrown.
   * @returns the error, which has the row's key if that is still readable
   */
  skipCorruptRow(error: unknown): StoreCorruptError {
    if (!(error instanceof StoreCorruptError)) throw error;
    const fields = { path: error.path, offset: error.offset, error: error.message };
    if (!this.#reported.has(error.path))
      this.#report.warn('a row that is no longer needed is corrupt: check the disk', fields);
    this.#reported.add(error.path);
    return error;
  }
}
