/**
 * Decides how much background work goes to the disk at a time. A sync of the write-ahead log waits for all that the
 * device has been given, so rewrites and index checkpoints hand it small pieces.
 *
 * Each piece costs a sync. Where syncs are slow, because of the disk or of heavy writes, pieces grow with the time that
 * the log's commits take. Space is then freed as fast as it is written, and a piece still delays a write by no more than
 * a commit does. Background work never pauses.
 */
import { syncEveryBytes } from '../../files.ts';

const pieceBytesMin = 1024 * 1024;
/** The size of a piece per ms of a commit's sync: about what a slow SSD writes in that time. */
const pieceBytesPerMs = 128 * 1024;
/** The fastest of this many commits counts, so that one that waited for a piece does not enlarge the next piece. */
const commitsKept = 8;

export class BackgroundPace {
  readonly #commitSyncsMs: number[] = [];

  noteCommit(syncMs: number): void {
    if (this.#commitSyncsMs.push(syncMs) > commitsKept) this.#commitSyncsMs.shift();
  }

  /**
   * The bytes to write between two syncs.
   * @param isUrgent  something waits for the work, so it must finish as soon as possible
   */
  choosePieceBytes(isUrgent: boolean): number {
    if (isUrgent) return syncEveryBytes;
    // Before the first commit, the minimum is Infinity.
    const bytes = Math.min(...this.#commitSyncsMs) * pieceBytesPerMs;
    return Math.min(Math.max(bytes, pieceBytesMin), syncEveryBytes);
  }
}
