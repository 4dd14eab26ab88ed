/** Deletes old WAL segments and raft snapshots, and keeps the newest few. It lists them on another thread, in case the file system hangs. */
import type { Clock } from '../../base/clock.ts';
import { type Disk, DiskError, periodicThreadName } from '../../base/disk.ts';
import { formatDuration } from '../../base/duration.ts';
import type { Log } from '../../base/log.ts';
import type { ServerConfig } from '../config/config.ts';
import type { Snapshotter } from '../snap/snapshotter.ts';
import type { WAL } from '../wal/wal.ts';

const purgeIntervalMs = 30_000;

export interface FilePurgeOptions {
  readonly config: Pick<ServerConfig, 'maxWals' | 'maxSnapshots'>;
  readonly clock: Clock;
  readonly disk: Disk;
  readonly log: Log;
  readonly wal: WAL;
  readonly snapshotter: Snapshotter;
  readonly walDir: string;
  readonly snapDir: string;
}

export function startWalAndSnapshotPurge(options: FilePurgeOptions): { stop(): void } {
  const { config, clock, log, wal, snapshotter } = options;
  const interval = formatDuration(purgeIntervalMs);
  if (config.maxSnapshots > 0) {
    log.info('started to purge file', { dir: options.snapDir, suffix: 'snap.db', max: config.maxSnapshots, interval });
    log.info('started to purge file', { dir: options.snapDir, suffix: 'snap', max: config.maxSnapshots, interval });
  }
  if (config.maxWals > 0)
    log.info('started to purge file', { dir: options.walDir, suffix: 'wal', max: config.maxWals, interval });
  const thread = options.disk.thread(periodicThreadName);
  let isStopped = false;
  // Listing a directory needs a file descriptor, and the process may be temporarily out of them.
  const warn = (error: unknown): void => {
    if (!(error instanceof DiskError)) throw error;
    log.warn('failed to purge files; trying again later', { interval, error: error.message });
  };
  const list = (path: string, purge: (names: readonly string[]) => void): void => {
    let listed: readonly string[] = [];
    thread.submit([{ kind: 'list', path, onResult: (names) => (listed = names) }], (failure) => {
      if (isStopped) return;
      if (failure !== undefined) return warn(failure);
      try {
        purge(listed);
      } catch (error) {
        warn(error);
      }
    });
  };
  const timer = clock.every(purgeIntervalMs, () => {
    if (thread.pending > 0) return;
    list(options.snapDir, (names) => snapshotter.purge(config.maxSnapshots, names));
    list(options.walDir, (names) => wal.purge(config.maxWals, names));
  });
  return {
    stop() {
      isStopped = true;
      timer.cancel();
      thread.close();
    },
  };
}
