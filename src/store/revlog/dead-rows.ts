/** Tracks which rows of the log are dead (removed by a compaction), and which segments are corrupt. */
import { invariant } from '../../base/invariant.ts';
import type { Log } from '../../base/log.ts';
import { StoreCorruptError } from '../backend.ts';
import type { IndexVersion } from '../index/version-cell.ts';
import type { LogSegmentFile } from './log-file.ts';
import type { SegmentStore } from './log-store.ts';
import { corruptRecordMatchesRow } from './repair/salvage.ts';
import { UnmarkedDeadRows } from './repair/unmarked-dead-rows.ts';

export class DeadRowTracker {
  readonly #log: SegmentStore;
  readonly #report: Log;
  /**
   * The segments in which a rewrite or a compaction found corruption, each with the offset of the corrupt record
   * (undefined if no row is known to begin there). These segments are not rewritten, so that their intact rows stay
   * readable.
   */
  readonly #corrupt = new Map<string, number | undefined>();

  constructor(log: SegmentStore, report: Log) {
    this.#log = log;
    this.#report = report;
  }

  isCorrupt(file: LogSegmentFile): boolean {
    return this.#corrupt.has(file.path);
  }

  /** Marks a segment as corrupt, so that it is not rewritten until the corrupt row is repaired or compacted. */
  markCorrupt({ path, offset }: StoreCorruptError): void {
    this.#corrupt.set(path, offset);
  }

  /** Allows the segment to be rewritten again. The next rewrite finds any further corruption in it. */
  markRepaired(path: string): void {
    this.#corrupt.delete(path);
  }

  /**
   * Forgets which segments are corrupt, so that rewrites try them again: a read error may have been transient.
   * @returns the paths of those segments
   */
  clearCorruptMarks(): Set<string> {
    const paths = new Set(this.#corrupt.keys());
    this.#corrupt.clear();
    return paths;
  }

  /** Marks as dead the row of a version that was just removed from the index. */
  mark(v: IndexVersion): void {
    const file = this.#log.fileOf(v.segment);
    invariant(file !== undefined, 'the segment of a row is there', { segment: v.segment });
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
    if (offset !== undefined) {
      this.#log.markDead(file, offset, v.size);
      if (this.#corrupt.get(file.path) === offset) this.#corrupt.delete(file.path);
    } else if ((file.unplacedDead ??= new UnmarkedDeadRows()).add(v.main, v.sub)) file.deadBytes += v.size;
    this.#log.killsSince?.push(v.main, v.sub);
  }

  /**
   * Logs corruption found while looking up a compacted row. That row is no longer needed, so the error is not thrown.
   * If the row cannot be identified, its segment is not rewritten for now.
   * @returns the error, which has the row's key if that is still readable
   */
  skipCorruptRow(error: unknown): StoreCorruptError {
    if (!(error instanceof StoreCorruptError)) throw error;
    const fields = { path: error.path, offset: error.offset, error: error.message };
    if (error.key !== undefined) this.#report.warn('a row that is no longer needed is corrupt: check the disk', fields);
    else {
      if (!this.#corrupt.has(error.path)) this.#report.error('a log segment is corrupt; it is not rewritten', fields);
      this.#corrupt.set(error.path, undefined);
    }
    return error;
  }
}
