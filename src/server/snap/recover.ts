/** Finds the snapshot for a restart, and reads the log after it, in one pass (rules F-6, F-7). */
import type { Snapshot } from '../../raft/types.ts';
import { WalError } from '../wal/errors.ts';
import type { WalReplay } from '../wal/replay.ts';
import { WAL, type OpenedWal, type WalOptions } from '../wal/wal.ts';
import type { Snapshotter } from './snapshotter.ts';

export interface RecoveredWal extends OpenedWal {
  /** The raft snapshot to restart from; undefined if there is none, and the WAL was read from its beginning. */
  readonly snapshot: Snapshot | undefined;
}

/**
 * Reads the log from the newest snapshot that is intact and recorded in the log. Without one, reads
 * it from its beginning.
 * @throws WalError  also when there is no usable snapshot, and the beginning of the log was removed
 */
export function openWalAtNewestSnapshot(
  options: WalOptions,
  snapshotter: Snapshotter,
  inspected?: WalReplay,
): RecoveredWal {
  for (const name of snapshotter.names()) {
    const snapshot = snapshotter.load(name);
    if (snapshot === undefined) continue;
    try {
      const opened = WAL.open(options, { index: name.index, term: name.term }, inspected);
      snapshotter.recorded(name.index);
      return { ...opened, snapshot };
    } catch (error) {
      if (!isSnapshotNotInWal(error)) throw error;
      options.log.warn('skipped a snapshot that is not recorded in the WAL', { name: name.name, error: error.message });
    }
  }
  return { ...WAL.open(options, { index: 0, term: 0 }, inspected), snapshot: undefined };
}

/** Whether reading the WAL from a snapshot failed because the WAL has no record of that snapshot. */
export function isSnapshotNotInWal(error: unknown): error is WalError {
  return (
    error instanceof WalError &&
    (error.code === 'snapshot-not-found' || error.code === 'snapshot-mismatch' || error.code === 'segment-not-found')
  );
}
