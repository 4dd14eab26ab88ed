/**
 * Takes this member's own raft snapshots. Each is written in the order of rule D-7: backend commit, file, commit index,
 * WAL record, release of old segments.
 */
import type { Clock } from '../../base/clock.ts';
import { invariant } from '../../base/invariant.ts';
import type { Log } from '../../base/log.ts';
import type { Entry, MemberId, Snapshot } from '../../raft/types.ts';
import type { Backend } from '../../store/backend.ts';
import type { DurableRaftLog, RaftSnapshotFiles } from './raft-storage.ts';
import type { CatchUpLogRetention } from './log-retention.ts';
import type { AppliedPosition } from './applied-position.ts';

/**
 * Bytes of applied entries after which a raft snapshot is taken, however few the entries are, since
 * a restart replays everything after the snapshot.
 */
const snapshotEveryBytes = 16 * 1024 * 1024;
/** Maximum number of entries for which `keepsLog` can postpone a raft snapshot, since startup reads all of them. */
const retainedEntriesMax = 1_000_000;

export interface RaftSnapshotterOptions {
  readonly log: DurableRaftLog;
  readonly snapshots: RaftSnapshotFiles;
  readonly backend: () => Backend;
  readonly clock: Clock;
  readonly logger: Log;
  readonly memberId: MemberId;
  readonly snapshotCount: number;
  /** Index of the newest raft snapshot on disk. */
  readonly snapshotIndex: number;
  /**
   * Postpones raft snapshots for as long as it returns true for every applied entry. Used after `cluster rescue`, when
   * the next startup needs to read entries that a snapshot would discard.
   */
  readonly keepsLog?: ((entry: Entry) => boolean) | undefined;
}

/** What `RaftSnapshotter` needs from the ready loop. */
export interface RaftSnapshotterHost {
  readonly applied: AppliedPosition;
  readonly retention: CatchUpLogRetention;
  snapshotOf(index: number, term: number): Snapshot;
  isStopped(): boolean;
  /** Writes the current commit index to the WAL, unless it is already there. */
  flushCommit(): void;
}

export class RaftSnapshotter {
  readonly #options: RaftSnapshotterOptions;
  readonly #host: RaftSnapshotterHost;
  readonly #applied: AppliedPosition;
  #snapshotIndex: number;
  #snapshotRequested = false;
  #saving = false;
  #keepsLogAfter: RaftSnapshotterOptions['keepsLog'];
  /** Total bytes of applied entries at the newest snapshot. */
  #snapshotAtBytes = 0;

  constructor(options: RaftSnapshotterOptions, host: RaftSnapshotterHost) {
    this.#options = options;
    this.#host = host;
    this.#applied = host.applied;
    this.#snapshotIndex = options.snapshotIndex;
    this.#keepsLogAfter = options.keepsLog;
  }

  /** Index of the newest raft snapshot on disk. */
  get snapshotIndex(): number {
    return this.#snapshotIndex;
  }

  get isDue(): boolean {
    return (
      !this.#saving &&
      (this.#keepsLogAfter === undefined || this.#applied.index - this.#snapshotIndex > retainedEntriesMax) &&
      (this.#snapshotRequested ||
        this.#applied.index - this.#snapshotIndex > this.#options.snapshotCount ||
        this.#applied.bytes - this.#snapshotAtBytes > snapshotEveryBytes)
    );
  }

  entryApplied(entry: Entry): void {
    if (this.#keepsLogAfter?.(entry) === false) this.#keepsLogAfter = undefined;
  }

  /** Called when a received snapshot was installed, which is now the newest. */
  snapshotInstalled(index: number): void {
    this.#snapshotIndex = index;
  }

  /** If a snapshot is being written, makes another one due after it. */
  repeatIfSaving(): void {
    this.#snapshotRequested = this.#saving;
  }

  /** Saves a snapshot at the applied index. Only one is written at a time; applying continues meanwhile. */
  save(): void {
    if (this.#saving || this.#applied.index <= this.#snapshotIndex) return;
    this.#saving = true;
    this.#snapshotRequested = false;
    this.#snapshotAtBytes = this.#applied.bytes;
    const { backend, snapshots, log, logger, memberId } = this.#options;
    const index = this.#applied.index;
    const snapshot = this.#host.snapshotOf(index, this.#applied.term);
    logger.info('triggering snapshot', {
      'local-member-id': memberId,
      'local-member-applied-index': index,
      'local-member-snapshot-index': this.#snapshotIndex,
      'local-member-snapshot-count': this.#options.snapshotCount,
      'snapshot-forced': false,
    });
    backend().commit(() => {
      if (this.#host.isStopped()) return;
      const durable = backend().durableIndex;
      invariant(durable >= index, 'a raft snapshot stands on a durable backend', { durable, index });
      snapshots.save(snapshot, () => {
        // Write the commit index before the snapshot record, since startup ignores snapshots above the log's commit
        // index.
        this.#host.flushCommit();
        log.saveSnapshot(snapshot, () => {
          snapshots.recorded(index);
          this.#snapshotIndex = Math.max(this.#snapshotIndex, index);
          this.#saving = false;
          logger.info('saved snapshot to disk', { 'snapshot-index': index });
          // Release old WAL segments, except those that lagging members need. The entries kept for those members may
          // take up at most as much space as is still free on the disk.
          const sinceBytes = this.#applied.bytes - (log.freeBytes?.() ?? 0);
          log.release(Math.min(index, this.#host.retention.neededAfter(this.#options.clock.mono(), sinceBytes)));
        });
      });
    });
  }
}
