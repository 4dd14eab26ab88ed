/** Deletes old WAL segments and raft snapshots, and keeps the newest few. */
import type { Clock } from '../../base/clock.ts';
import { DiskError } from '../../base/disk.ts';
import { formatDuration } from '../../base/duration.ts';
import type { Log } from '../../base/log.ts';
import type { ServerConfig } from '../config/config.ts';
import type { Snapshotter } from '../snap/snapshotter.ts';
import type { WAL } from '../wal/wal.ts';

const purgeIntervalMs = 30_000;

export interface FilePurgeOptions {
  readonly config: Pick<ServerConfig, 'maxWals' | 'maxSnapshots'>;
  readonly clock: Clock;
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
  // Listing a directory needs a file descriptor, and the process may be temporarily out of them.
  const attempt = (purge: () => void): void => {
    try {
      purge();
    } catch (error) {
      if (!(error instanceof DiskError)) throw error;
      log.warn('failed to purge files; trying again later', { interval, error: error.message });
    }
  };
  const timer = clock.every(purgeIntervalMs, () => {
    attempt(() => snapshotter.purge(config.maxSnapshots));
    attempt(() => wal.purge(config.maxWals));
  });
  return { stop: () => timer.cancel() };
}
