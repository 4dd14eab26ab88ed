/** Adapts the WAL and snapshot files to the interface of the consensus code. */
import type { Clock } from '../../base/clock.ts';
import type { RaftMachine } from '../../raft/machine.ts';
import type { DurableRaftLog, RaftSnapshotFiles } from '../consensus/raft-storage.ts';
import type { ServerMetrics } from '../observe/server-metrics.ts';
import type { Snapshotter } from '../snap/snapshotter.ts';
import type { WAL } from '../wal/wal.ts';
import type { MissingFilesGuard } from './data-file-guard.ts';
import { isCausedByMissingFiles } from './guarded-disk.ts';

export function durableLogFromWal(
  wal: WAL,
  raft: Pick<RaftMachine, 'isLone'>,
  onFatal: (error: Error) => void,
): DurableRaftLog {
  return {
    save: (entries, hardState, sync, done) => wal.save(entries, hardState, sync, done, raft.isLone),
    saveSnapshot: ({ metadata }, done) =>
      wal.saveSnapshot(
        { index: metadata?.index ?? 0, term: metadata?.term ?? 0, confState: metadata?.confState },
        done,
      ),
    history: (from) => wal.history(from),
    freeBytes: () => wal.freeBytes,
    release: (index) => wal.releaseTo(index),
    lost: (index) => onFatal(wal.lost(index)),
  };
}

export function createSnapshotFiles(
  snapshotter: Snapshotter,
  metrics: ServerMetrics,
  clock: Clock,
  onFatal: (error: Error) => void,
  files?: MissingFilesGuard,
): RaftSnapshotFiles {
  return {
    recorded: (index) => snapshotter.recorded(index),
    save: function save(snapshot, done) {
      const start = clock.mono();
      snapshotter.save(snapshot, (error, syncMs) => {
        if (error !== undefined) {
          if (files !== undefined && isCausedByMissingFiles(error, files)) files.postpone(() => save(snapshot, done));
          else onFatal(error);
          return;
        }
        metrics.snapshotFsync.observe(syncMs / 1000);
        metrics.snapshotSave.observe((clock.mono() - start) / 1000);
        done();
      });
    },
  };
}
