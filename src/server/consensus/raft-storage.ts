/**
 * The interfaces through which consensus writes to disk: the raft log and raft's snapshot files.
 * `server.ts` provides both.
 */
import type { Entry, HardState, Snapshot } from '../../raft/types.ts';

export interface DurableRaftLog {
  /**
   * Appends entries (contiguous; an overlap replaces the tail) and then the hard state, as one batch. `done` runs when
   * the batch is durable, or with `sync` false when it is written, always in order of the calls. Batches that arrive
   * during a sync share the next one. A failure never reaches `done`: the member stops (rule F-1).
   */
  save(entries: readonly Entry[], hardState: HardState | undefined, sync: boolean, done: () => void): void;
  /**
   * Records a snapshot's position in the log, and syncs it. The snapshot's file must already be
   * durable.
   */
  saveSnapshot(snapshot: Snapshot, done: () => void): void;
  /**
   * Opens a reader for the committed entries on disk, starting at index `from` (at 1 if `from` is 0). This method is
   * absent if the log cannot be read back.
   */
  history?(from: number): WalEntryReader;
  /** Free disk space for WAL segments, in bytes. */
  freeBytes?(): number;
  /** Removes segments that contain only entries up to `index`. */
  release(index: number): void;
  /**
   * Call this when a message from the leader shows that this log has lost acknowledged entries, up to `index`. The
   * member stops, and refuses to start again (rule F-6).
   */
  lost(index: number): void;
}

/** Reads the on-disk log sequentially, starting at an index. */
export interface WalEntryReader {
  /**
   * The next entries; undefined at the end of the log, or if the following entries are not contiguous with the last one
   * returned. @throws Error if they cannot be read
   */
  next(): Promise<readonly Entry[] | undefined>;
  close(): void;
}

export interface RaftSnapshotFiles {
  /**
   * Writes the file of a raft snapshot atomically, and calls `done` when it is durable. The file is written under a
   * temporary name, synced and renamed; then its directory is synced.
   */
  save(snapshot: Snapshot, done: () => void): void;
  /**
   * Call this when the WAL record of the snapshot at `index` is durable. From then on a restart uses that snapshot, so
   * older files may be removed.
   */
  recorded(index: number): void;
}
