/**
 * Determines the state in which a member starts: either a new log with the configuration of a new cluster (rule D-11),
 * or the state in its snapshot, log and backend, which must agree with each other (rules D-6, F-6, F-12).
 */
import { BootstrapError, type BootstrapResult, type BootstrapOptions } from './bootstrap-options.ts';
import { bootstrapNewCluster, computeNewClusterState } from './new-cluster.ts';
import { joinExistingCluster, findBootstrappedPeers, refuseAlreadyBootstrapped } from './existing-cluster.ts';
import { bootstrapFromDataDir } from './restart.ts';
import { Metadata } from '../../api/gen/etcdserverpb.ts';
import type { Disk } from '../../base/disk.ts';
import { recordForceFlag } from '../fencing/force-flag.ts';
import { Markers } from '../fencing/markers.ts';
import { forgetRemoval } from '../fencing/removal.ts';
import { Snapshotter } from '../snap/snapshotter.ts';
import { clearLostEntriesMarker } from '../wal/lost-entries.ts';
import { WAL, type WalOptions } from '../wal/wal.ts';
import { findWalMismatch } from './choose-database.ts';
import type { DataDirPaths } from './data-dir.ts';

export { BootstrapError, type BootstrapResult };
export { checkInitialCluster } from './new-cluster.ts';

/** Whether the directory belongs to a member that has started before. */
export function isDataDirInitialized(disk: Disk, paths: DataDirPaths): boolean {
  return WAL.exists(disk, paths.walDir);
}

/** @throws BootstrapError, UnusableDataError, WalError, SnapshotFileError, DiskError */
export async function bootstrap(options: BootstrapOptions): Promise<BootstrapResult> {
  const { disk, paths, log } = options;
  if (options.config.skipFencing)
    log.warn(
      '--unsafe-skip-fencing is set: this member does not check that it and its peers have the same history. Remove the flag after this start',
    );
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
  if (!isDataDirInitialized(disk, paths)) return freshStart(options, walOptions, snapshotter);
  // The store is empty, but `--wal-dir` contains a log. Only warn, since a member that was killed during its first
  // start leaves the same state.
  if (options.config.walDir !== '' && options.backend.consistentIndex === 0)
    log.warn(
      'the data directory is empty, but --wal-dir contains a log: continuing as the member that wrote it. To start as a new member, use two empty directories',
      { 'data-dir': paths.dataDir, 'wal-dir': paths.walDir },
    );
  if (options.config.skipFencing) clearLostEntriesMarker(disk, paths.walDir);
  return bootstrapFromDataDir(options, walOptions, snapshotter);
}

async function freshStart(
  options: BootstrapOptions,
  walOptions: WalOptions,
  snapshotter: Snapshotter,
): Promise<BootstrapResult> {
  const { config, backend, paths } = options;
  const position = { path: paths.backendDir, index: backend.consistentIndex, term: backend.consistentTerm };
  const mismatch = findWalMismatch(position, undefined, paths.walDir);
  if (mismatch !== undefined) throw mismatch;
  // The marker remains if only the log and the store of a removed member were deleted.
  forgetRemoval(options.disk, paths, options.log);
  recordForceFlag(new Markers(options.disk, paths.memberDir, options.log), config.forceNewCluster, []);
  if (config.initialClusterState === 'existing') return joinExistingCluster(options, walOptions, snapshotter);
  const first = await computeNewClusterState(options);
  await refuseAlreadyBootstrapped(options, first);
  const others = await findBootstrappedPeers(options, first);
  const wal = WAL.create(walOptions, Metadata.encode({ NodeID: first.memberId, ClusterID: first.clusterId }));
  return bootstrapNewCluster(options, { first, others, wal, snapshotter });
}
