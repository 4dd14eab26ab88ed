/**
 * Counts the bytes of entries that are committed, but not applied yet.
 *
 * Raft returns only a limited number of committed entries at a time; the rest wait in its log. So entries are counted
 * when they are written to the WAL, and their index shows whether they are committed. Entries that a new leader
 * replaced skew the count, so it is reset whenever the whole log is applied.
 */
import { Queue } from '../../base/queue.ts';
import type { Entry } from '../../raft/types.ts';

export class ApplyBacklog {
  /**
   * The batches written to the WAL that are not fully committed yet. Each has the index of its last entry, and the
   * running total of bytes logged up to that entry.
   */
  readonly #logged = new Queue<{ readonly index: number; readonly bytes: number }>();
  #loggedBytes = 0;
  #committedBytes = 0;
  #appliedBytes = 0;

  /** Call this when entries go to the WAL. */
  log(entries: readonly Entry[]): void {
    const last = entries.at(-1);
    if (last === undefined) return;
    for (const entry of entries) this.#loggedBytes += entry.Data.length;
    this.#logged.push({ index: last.Index, bytes: this.#loggedBytes });
  }

  /** Call this when an entry was applied. */
  applied(entry: Entry, lastIndex: number): void {
    this.#appliedBytes += entry.Data.length;
    if (entry.Index === lastIndex) this.reset();
  }

  /** Resets the count; call this when no entry is waiting to be applied. */
  reset(): void {
    this.#logged.takeAll();
    this.#loggedBytes = this.#committedBytes = this.#appliedBytes = 0;
  }

  /** Bytes of the entries that wait to be applied, given raft's commit index. */
  bytes(commit: number): number {
    for (let head = this.#logged.head; head !== undefined && head.index <= commit; head = this.#logged.head) {
      this.#committedBytes = head.bytes;
      this.#logged.shift();
    }
    return Math.max(0, this.#committedBytes - this.#appliedBytes);
  }
}
