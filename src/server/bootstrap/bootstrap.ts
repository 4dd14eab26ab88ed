/**
 * Determines the state in which a member starts: either a new log with the configuration of a new
 * cluster (D-11), or the state in its snapshot, log and backend, which must agree with each other
 * (D-6, F-6, F-12).
 */
import { BootstrapError, type Bootstrapped, type BootstrapOptions } from './bootstrap-options.ts';
import { begin, founding } from './founding.ts';
import { join, othersWithData, refuseSecondStart } from './joining.ts';
import { restart } from './restart.ts';
import { Metadata } from '../../api/gen/etcdserverpb.ts';
import type { Disk } from '../../base/disk.ts';
import { Snapshotter } from '../snap/snapshotter.ts';
import { WAL, type WalOptions } from '../wal/wal.ts';
import { type DataPaths, DataRefused } from './data-dir.ts';

export { BootstrapError, type Bootstrapped };
export { checkInitialCluster } from './founding.ts';

/** Whether the directory belongs to a member that has started before. */
export function isInitialized(disk: Disk, paths: DataPaths): boolean {
  return WAL.exists(disk, paths.walDir);
}

/** @throws BootstrapError, DataRefused, WalError, SnapshotError, DiskError */
export async function bootstrap(options: BootstrapOptions): Promise<Bootstrapped> {
  const { disk, paths, log } = options;
  const snapshotter = new Snapshotter({ disk, dir: paths.snapDir, log, encoding: options.snapshotEncoding });
  snapshotter.removeOrphans();
  const walOptions: WalOptions = {
    disk,
    clock: options.clock,
    dir: paths.walDir,
    log,
    onFatal: options.onDiskError,
    observer: options.walObserver,
    ...(options.walSegmentBytes === undefined ? {} : { segmentBytes: options.walSegmentBytes }),
  };
  if (!isInitialized(disk, paths)) return freshStart(options, walOptions, snapshotter);
  // No refusal: a member that was killed during its first start looks the same.
  if (options.config.walDir !== '' && options.backend.consistentIndex === 0)
    log.warn(
      'the data directory is empty, but --wal-dir contains a log: going on as the member that wrote it. To start as a new member, empty both directories',
      { 'data-dir': paths.dataDir, 'wal-dir': paths.walDir },
    );
  return restart(options, walOptions, snapshotter);
}

async function freshStart(options: BootstrapOptions, walOptions: WalOptions, snapshotter: Snapshotter): Promise<Bootstrapped> {
  const { config, backend, paths } = options;
  if (backend.consistentIndex > 0) {
    throw new DataRefused(
      `${paths.backendDir} holds data up to raft index ${backend.consistentIndex}, but there is no WAL in ${paths.walDir}: acknowledged writes would be lost; ` +
        'restore the WAL, or remove this member from the cluster and add it again with an empty data directory',
    );
  }
  if (config.initialClusterState === 'existing') return join(options, walOptions, snapshotter);
  const first = await founding(options);
  await refuseSecondStart(options, first);
  const others = await othersWithData(options, first);
  const wal = WAL.create(walOptions, Metadata.encode({ NodeID: first.memberId, ClusterID: first.clusterId }));
  return begin(options, { first, others, wal, snapshotter });
}
