/** Holds the entries of a history until they are printed. */
import { copyMessage } from '../../base/bytes.ts';
import { type HistoryEntry, RevisionSummarizer, WriteTracker } from './entries.ts';

/** Without a limit, entries are taken once there are this many, or their values have this size. */
const entriesMax = 1000;
const bytesMax = 4 * 1024 * 1024;

export interface EntrySelection {
  readonly onlyDeletions: boolean;
  readonly summarizes: boolean;
  /** Keeps only this many entries, the newest ones; 0 for all. */
  readonly limit: number;
}

export class EntryBuffer {
  readonly #selection: EntrySelection;
  readonly #summarizer = new RevisionSummarizer((entry) => this.#keep(entry));
  #writes = new WriteTracker();
  #entries: HistoryEntry[] = [];
  #bytes = 0;

  constructor(selection: EntrySelection) {
    this.#selection = selection;
  }

  /** Returns true if it is time to call `take`. */
  add(change: HistoryEntry): boolean {
    const { onlyDeletions, summarizes, limit } = this.#selection;
    const entry = this.#writes.annotate(change);
    if (onlyDeletions && !change.deleted) return false;
    if (summarizes) this.#summarizer.add(entry);
    else this.#keep(entry);
    return limit === 0 && (this.#entries.length >= entriesMax || this.#bytes >= bytesMax);
  }

  take(): HistoryEntry[] {
    this.#bytes = 0;
    return this.#entries.splice(0).slice(-this.#selection.limit);
  }

  /** Like `take`, after the last change. */
  finish(): HistoryEntry[] {
    this.#summarizer.endRevision();
    this.#writes = new WriteTracker();
    return this.take();
  }

  #keep(entry: HistoryEntry): void {
    const { kv } = entry;
    const { limit } = this.#selection;
    this.#entries.push({ ...entry, kv: copyMessage(kv) });
    this.#bytes += kv.value.length;
    if (limit > 0 && this.#entries.length > limit + limit / 16) this.#entries = this.#entries.slice(-limit);
  }
}
