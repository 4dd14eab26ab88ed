import type { Clock } from '../../base/clock.ts';
import type { Disk, DiskError } from '../../base/disk.ts';
import type { Log } from '../../base/log.ts';
import type { BackendOptions, StoreCorruptError } from '../backend.ts';
import type { IndexRebuildNeededError } from '../index/page-format.ts';
import type { SegmentScanWorker } from './segment-rows.ts';

export interface LogBackendOptions extends BackendOptions {
  readonly disk: Disk;
  /** The store's directory, `member/snap/db.store`; created if it does not exist. */
  readonly dir: string;
  readonly clock: Clock;
  readonly log: Log;
  /** Verifies the whole index on open, at checkpoints and on close. Slow. */
  readonly verify?: boolean;
  /**
   * Called after a disk write or sync has failed and the error was logged. No further write can become durable, so the
   * member must stop (rule F-1 in `docs/internals/rules.md`).
   */
  readonly onError?: (error: DiskError) => void;
  /**
   * Called when the index is found corrupt while the store is in use. The member must stop, and rebuilds the index at
   * its next start.
   */
  readonly onIndexLost?: (error: IndexRebuildNeededError) => void;
  /**
   * Opens the store even if the log is corrupt. If the revision and key of a corrupt row are still readable, the row is
   * in the index, and reading it throws `StoreCorruptError`. Rows that cannot be identified are missing.
   * `LogBackend.corruptAtOpen` lists all of them. Without this option, opening a corrupt log throws an error.
   */
  readonly toleratesCorruption?: boolean;
  /**
   * With `toleratesCorruption`: lets the store open even if a rewritten segment file is truncated, and is called with
   * that error. There is no way to tell which rows were lost.
   */
  readonly onTruncated?: ((error: StoreCorruptError) => void) | undefined;
  /** Notes corrupt segments in the directory, so that `LogBackend.resumeRepairs` finds them after a restart. */
  readonly notesCorruption?: boolean;
  /** Locks the last segment, which shows other processes that the store is in use even if `member/lock` is deleted. */
  readonly locksLastSegment?: boolean;
  /** Called when a corrupt segment has been examined, so that `LogBackend.missingRows` may list new rows. */
  readonly onExamined?: () => void;
  /** Whether other members may supply copies of corrupt rows. A defragmentation then waits briefly for them. */
  readonly hasPeers?: () => boolean;
  /** Called when a rewrite has replaced a corrupt segment, with the number of corrupt live rows that it had. */
  readonly onRepaired?: (rows: number) => void;
  /** Starts a helper thread for scanning the whole log when the index has to be rebuilt. */
  readonly startSegmentHelper?: () => SegmentScanWorker;
  /** Maximum number of finished segments with an open descriptor; default: `openSegmentsMin`. */
  readonly openSegmentsMax?: number;
  /** Overrides the store size from which index rebuilds bypass the OS page cache. */
  readonly uncachedBytesMin?: number;
}
