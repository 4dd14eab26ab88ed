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
  /**
   * Checks the whole index when the store is opened, at checkpoints, and when it is closed, which
   * takes long.
   */
  readonly verify?: boolean;
  /**
   * Called after the disk has failed (rule F-1) and the error was logged. Nothing is durable any
   * more, and the member must stop.
   */
  readonly onError?: (error: DiskError) => void;
  /**
   * Called when the index is damaged while the store is in use: the member must stop, and its next
   * start rebuilds the index.
   */
  readonly onIndexLost?: (error: IndexRebuildNeededError) => void;
  /**
   * Opens the store although the log is damaged. If the revision and key of a damaged row are still
   * readable, the row is in the index, and reading it throws `StoreCorruptError`. Rows that cannot be
   * recognised are missing. `damagedAtOpen` lists all of them. Without this option, opening a
   * damaged log throws an error.
   */
  readonly opensDamaged?: boolean;
  /**
   * With `opensDamaged`: also opens the store if a rewritten segment has lost its end, and reports
   * that here. Nothing tells which rows were lost with it.
   */
  readonly onTruncated?: ((error: StoreCorruptError) => void) | undefined;
  /** Starts a thread that helps to read the whole log when the index has to be built anew. */
  readonly startSegmentHelper?: () => SegmentScanWorker;
  /** Maximum number of finished segments with an open descriptor; default: `openSegmentsMin`. */
  readonly openSegmentsMax?: number;
  /** Replaces the constant of this name. */
  readonly uncachedBytesMin?: number;
}
