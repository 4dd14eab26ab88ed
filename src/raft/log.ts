/**
 * The member's in-memory log after its last snapshot, and the indexes that divide it:
 *
 *      snapshotIndex     applied  applying    committed        stable     written     last
 *   ─────────┼──────────────┼────────┼────────────┼──────────────┼──────────┼──────────┤
 *    in the snapshot        │  to be applied      │    to be committed  being written not yet in
 *                      in the state machine                               to the WAL    a Ready
 *
 *   applied ≤ applying ≤ min(committed, stable)   (rule D-3)        stable ≤ written ≤ last          committed ≤ last
 *
 * `stable` is exact: entries up to it are the same in the WAL and in memory. Several writes may be in progress. When a
 * conflict replaces the tail of the log, each pending write is truncated to its entries that are still valid. So a late
 * acknowledgement of replaced entries changes nothing, even if the same entry later returns to the same index (the ABA
 * problem; 5@1 is index 5, term 1):
 *
 *   write 1 carries 5@1 · a new leader replaces it: write 2 carries 5@2 · a third brings 5@1 back: write 3 carries 5@1
 *   write 1 done → nothing (cut to 4)     write 2 done → nothing (cut to 4)     write 3 done → stable = 5
 */
import { invariant } from '../base/invariant.ts';
import { isConfChangeEntry } from './confchange/codec.ts';
import { entryOverheadBytes } from './message.ts';
import type { Entry, Snapshot } from './types.ts';

/** A WAL write in progress: the part of one Ready that must be persisted. */
interface PendingWrite {
  readonly token: number;
  /** The last entry that is durable when this write is done. */
  last: number;
  /** The commit index in this write's HardState, or in the last one written if this write has none. */
  readonly commit: number;
  /** The index of the snapshot in this write; 0 if it has none. */
  readonly snapshotIndex: number;
}

/** Committed entries that were passed to the state machine, but are not applied yet. */
interface ApplyBatch {
  readonly last: number;
  readonly bytes: number;
}

export interface RaftLogInitialState {
  readonly entries: readonly Entry[];
  readonly snapshotIndex: number;
  readonly snapshotTerm: number;
  readonly committed: number;
  readonly applied: number;
  /** Maximum number of bytes in committed entries that were passed to the state machine, but are not applied yet. */
  readonly maxCommittedBytes: number;
}

export class RaftLog {
  #entries: Entry[];
  #snapshotIndex: number;
  #snapshotTerm: number;
  #committed: number;
  #applied: number;
  #applying: number;
  #stable: number;
  #durableCommit: number;
  #written: number;
  readonly #writes: PendingWrite[] = [];
  readonly #batches: ApplyBatch[] = [];
  #batchBytes = 0;
  readonly #batchBytesMax: number;
  /** A received snapshot that is not durable yet. */
  #snapshot: Snapshot | undefined = undefined;
  #snapshotWritten = false;

  constructor(start: RaftLogInitialState) {
    this.#entries = [...start.entries];
    this.#snapshotIndex = start.snapshotIndex;
    this.#snapshotTerm = start.snapshotTerm;
    this.#committed = start.committed;
    this.#applied = start.applied;
    this.#applying = start.applied;
    this.#stable = start.snapshotIndex + start.entries.length;
    this.#written = this.#stable;
    this.#durableCommit = start.committed;
    this.#batchBytesMax = start.maxCommittedBytes;
  }

  get firstIndex(): number {
    return this.#snapshotIndex + 1;
  }

  get lastIndex(): number {
    return this.#snapshotIndex + this.#entries.length;
  }

  get lastTerm(): number {
    return this.#entries.length === 0 ? this.#snapshotTerm : this.#at(this.lastIndex).Term;
  }

  get snapshotIndex(): number {
    return this.#snapshotIndex;
  }

  get committed(): number {
    return this.#committed;
  }

  get applied(): number {
    return this.#applied;
  }

  /** The last index up to which the in-memory entries are known to match the WAL. */
  get stable(): number {
    return this.#stable;
  }

  /** The commit index known to be on disk: a restart recovers at least this one. */
  get durableCommit(): number {
    return this.#durableCommit;
  }

  /** Returns the term of the entry at `index`; undefined outside [firstIndex − 1, lastIndex]. */
  termAt(index: number): number | undefined {
    if (index === this.#snapshotIndex) return this.#snapshotTerm;
    return this.#entries[index - this.#snapshotIndex - 1]?.Term;
  }

  matches(index: number, term: number): boolean {
    return this.termAt(index) === term;
  }

  /**
   * Raft's up-to-date check: whether a log that ends with this entry has a later last term than ours, or the same last
   * term and at least the same length. Such a log contains everything that is committed here.
   */
  isUpToDate(lastTerm: number, lastIndex: number): boolean {
    const own = this.lastTerm;
    return lastTerm > own || (lastTerm === own && lastIndex >= this.lastIndex);
  }

  /**
   * The entries of [lo, hi) that exist, up to `maxBytes` of data and overhead, but at least one.
   */
  slice(lo: number, hi: number, maxBytes: number): Entry[] {
    const from = Math.max(lo, this.firstIndex) - this.#snapshotIndex - 1;
    const to = Math.min(hi - this.#snapshotIndex - 1, this.#entries.length);
    let bytes = 0;
    for (let i = from; i < to; i++) {
      bytes += (this.#entries[i]?.Data.length ?? 0) + entryOverheadBytes;
      if (bytes > maxBytes && i > from) return this.#entries.slice(from, i);
    }
    return to <= from ? [] : this.#entries.slice(from, to);
  }

  /** Index of the first configuration change in [lo, hi]; 0 if there is none. */
  firstChange(lo: number, hi: number): number {
    for (let i = lo; i <= hi; i++) if (isConfChangeEntry(this.#at(i))) return i;
    return 0;
  }

  /** Appends one entry. */
  push(type: number, term: number, data: Uint8Array): void {
    this.#entries.push({ Type: type, Term: term, Index: this.lastIndex + 1, Data: data });
  }

  /**
   * Appends entries from the leader, replacing any conflicting ones. The caller has checked that the entry before the
   * first one matches in both logs.
   *
   * @param entries  contiguous, first index ≤ lastIndex + 1, and not in conflict with a committed entry. They are
   * retained, not copied
   */
  merge(entries: readonly Entry[]): void {
    let at = 0;
    for (; at < entries.length; at++) {
      const entry = entries[at];
      if (entry === undefined || !this.matches(entry.Index, entry.Term)) break;
    }
    const first = entries[at];
    if (first === undefined) return;
    invariant(first.Index <= this.lastIndex + 1, 'entries go on from the log without a gap', {
      first: first.Index,
      last: this.lastIndex,
    });
    if (first.Index <= this.lastIndex) this.#truncateFrom(first.Index);
    for (; at < entries.length; at++) {
      const entry = entries[at];
      if (entry !== undefined) this.#entries.push(entry);
    }
  }

  /**
   * Finds the highest index at or below `index` whose term is at most `term`. Beyond that index, this log cannot match
   * a log whose entry at `index` has `term`. The returned term is 0 if the index precedes our first entry.
   */
  lastWithTermUpTo(index: number, term: number): { readonly index: number; readonly term: number } {
    for (let i = Math.min(index, this.lastIndex); i > 0; i--) {
      const own = this.termAt(i);
      if (own === undefined) return { index: i, term: 0 };
      if (own <= term) return { index: i, term: own };
    }
    return { index: 0, term: 0 };
  }

  commitTo(index: number): void {
    if (index <= this.#committed) return;
    invariant(index <= this.lastIndex, 'only what is in the log is committed', { index, last: this.lastIndex });
    this.#committed = index;
  }

  // --- to the WAL --------------------------------------------------------------------------------

  /** Entries that were not passed to the WAL yet. The caller keeps them; they never change. */
  unwritten(): Entry[] {
    if (this.#written === this.lastIndex) return [];
    return this.#entries.slice(this.#written - this.#snapshotIndex);
  }

  get hasUnwritten(): boolean {
    return this.#written < this.lastIndex || this.hasUnwrittenSnapshot;
  }

  get hasUnwrittenSnapshot(): boolean {
    return this.#snapshot !== undefined && !this.#snapshotWritten;
  }

  /** A received snapshot that is not durable yet. */
  get pendingSnapshot(): Snapshot | undefined {
    return this.#snapshot;
  }

  /** Records that a WAL write of `unwritten()` and `pendingSnapshot` has started, identified by `token`. */
  beginWrite(token: number): void {
    const snapshotIndex = this.hasUnwrittenSnapshot ? (this.#snapshot?.metadata?.index ?? 0) : 0;
    this.#snapshotWritten = this.#snapshot !== undefined;
    this.#written = this.lastIndex;
    // A write that changes nothing needs no record. While the disk hangs, one would accumulate for each heartbeat.
    const newest = this.#writes.at(-1);
    if (newest?.last === this.lastIndex && newest.commit === this.#committed && snapshotIndex === 0) return;
    this.#writes.push({ token, last: this.lastIndex, commit: this.#committed, snapshotIndex });
  }

  /** Call this when the writes up to this token are durable. */
  endWrite(token: number): void {
    for (let write = this.#writes[0]; write !== undefined && write.token <= token; write = this.#writes[0]) {
      this.#writes.shift();
      if (write.last > this.#stable) this.#stable = write.last;
      this.#durableCommit = write.commit;
      if (write.snapshotIndex === 0) continue;
      if (this.#snapshot?.metadata?.index === write.snapshotIndex) this.#snapshot = undefined;
      this.#applying = Math.max(this.#applying, write.snapshotIndex);
    }
  }

  // --- to the state machine ----------------------------------------------------------------------

  /**
   * Whether there are committed entries to apply.
   * @param limit  entries above this index are ignored, even if they are committed
   */
  hasCommitted(limit: number): boolean {
    return (
      this.#applying < Math.min(limit, this.#committed, this.#stable) &&
      this.#snapshot === undefined &&
      this.#batchBytes < this.#batchBytesMax
    );
  }

  /** Returns the next entries to apply, which are committed and durable, and marks them as being applied. */
  takeCommitted(limit: number): Entry[] {
    if (!this.hasCommitted(limit)) return [];
    const end = Math.min(limit, this.#committed, this.#stable);
    const entries = this.slice(this.#applying + 1, end + 1, this.#batchBytesMax - this.#batchBytes);
    const last = entries[entries.length - 1];
    invariant(
      last !== undefined && entries[0]?.Index === this.#applying + 1,
      'what is to be applied next is in the log',
      {
        next: this.#applying + 1,
      },
    );
    let bytes = 0;
    for (const entry of entries) bytes += entry.Data.length + entryOverheadBytes;
    this.#batches.push({ last: last.Index, bytes });
    this.#batchBytes += bytes;
    this.#applying = last.Index;
    return entries;
  }

  appliedTo(index: number): void {
    if (index <= this.#applied) return;
    invariant(index <= this.#applying, 'only what was handed out is applied', { index, handed: this.#applying });
    this.#applied = index;
    for (let batch = this.#batches[0]; batch !== undefined && batch.last <= index; batch = this.#batches[0]) {
      this.#batches.shift();
      this.#batchBytes -= batch.bytes;
    }
  }

  /** Removes entries up to `index` from memory. */
  compactTo(index: number): void {
    if (index <= this.#snapshotIndex) return;
    invariant(index <= this.#applied, 'only what is applied is dropped', { index, applied: this.#applied });
    const term = this.#at(index).Term;
    this.#entries.splice(0, index - this.#snapshotIndex);
    this.#snapshotIndex = index;
    this.#snapshotTerm = term;
  }

  /** Replaces the whole log by a snapshot that is newer than the commit index. */
  restore(snapshot: Snapshot, index: number, term: number): void {
    invariant(index > this.#committed, 'a snapshot moves the commit index forward', {
      index,
      committed: this.#committed,
    });
    // Entries after the commit index may conflict with those in the snapshot, so none of them
    // counts as stable any more.
    this.#truncateFrom(this.#committed + 1);
    this.#entries = [];
    this.#snapshotIndex = index;
    this.#snapshotTerm = term;
    this.#committed = index;
    this.#written = index;
    this.#snapshot = snapshot;
    this.#snapshotWritten = false;
  }

  #truncateFrom(index: number): void {
    invariant(index > this.#committed, 'a committed entry is never replaced', { index, committed: this.#committed });
    if (index > this.#snapshotIndex)
      this.#entries.length = Math.min(this.#entries.length, index - this.#snapshotIndex - 1);
    const last = index - 1;
    if (this.#stable > last) this.#stable = last;
    if (this.#written > last) this.#written = last;
    for (const write of this.#writes) if (write.last > last) write.last = last;
  }

  #at(index: number): Entry {
    const entry = this.#entries[index - this.#snapshotIndex - 1];
    invariant(entry !== undefined, 'the entry is in the log', { index, first: this.firstIndex, last: this.lastIndex });
    return entry;
  }
}
