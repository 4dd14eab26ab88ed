/**
 * Corrupt ranges of the log that contain no row that is still needed, for example an old commit record. Scans skip
 * them.
 */
import type { LogSegmentFile } from '../log-file.ts';

/** Maximum number of ranges that are remembered. Others are examined again when a scan reaches them. */
const rangesMax = 10_000;

export class SkippableCorruptRanges {
  readonly #ranges = new Set<string>();

  /**
   * Whether exactly this range is known to be skippable. A range that has grown since `add` does not match, since it
   * may now contain rows.
   */
  has(file: LogSegmentFile, from: number, to: number): boolean {
    return this.#ranges.size > 0 && this.#ranges.has(`${file.path}:${from}:${to}`);
  }

  add(file: LogSegmentFile, from: number, to: number): void {
    if (this.#ranges.size >= rangesMax) this.#ranges.clear();
    this.#ranges.add(`${file.path}:${from}:${to}`);
  }
}
