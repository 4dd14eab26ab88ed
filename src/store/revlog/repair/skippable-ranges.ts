/**
 * Damaged places of the log that contain no row that is still needed, for example the record of an
 * old commit. Scans skip them.
 */
import type { LogSegmentFile } from '../log-file.ts';

/**
 * Maximum number of places that are remembered. Others are examined again when a scan meets them.
 */
const rangesMax = 10_000;

export class SkippableCorruptRanges {
  readonly #ranges = new Set<string>();

  /** If the place has grown since `add`, it may contain rows, so it counts as a different one. */
  has(file: LogSegmentFile, from: number, to: number): boolean {
    return this.#ranges.size > 0 && this.#ranges.has(`${file.path}:${from}:${to}`);
  }

  add(file: LogSegmentFile, from: number, to: number): void {
    if (this.#ranges.size >= rangesMax) this.#ranges.clear();
    this.#ranges.add(`${file.path}:${from}:${to}`);
  }
}
