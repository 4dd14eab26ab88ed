/**
 * Replaces the store by the database that came with a raft snapshot (D-8).
 *
 *   <index>.snap.db   the received database: a bbolt file, or a directory that is a store already.
 *                     It remains until the new store is durable
 *   tmp-db-<index>    the store that is built from a file; a start removes it
 *   db.store          the store. Two renames in one turn replace the old one by the new one
 *
 * After a crash between the two renames there is no store. The newest raft snapshot is then ahead
 * of the store, so the next start builds it from the received database again.
 *
 * The old store serves reads until it is replaced, so no reader meets a closed store.
 */
import { buildStoreFromBolt } from '../../store/bbolt/build-store.ts';
import type { Clock } from '../../base/clock.ts';
import type { Disk } from '../../base/disk.ts';
import { formatDuration } from '../../base/duration.ts';
import { failpoint } from '../../base/failpoint.ts';
import { invariant } from '../../base/invariant.ts';
import type { Log } from '../../base/log.ts';
import type { SnapshotMetadata } from '../../raft/types.ts';
import { confStateOfMembers, readStoredMembers } from '../membership/conf-state.ts';
import { removeDirInBackground, type SubmitDiskJob } from '../../store/files.ts';
import { type LogBackend } from '../../store/revlog/log-backend.ts';
import { hex16 } from '../wal/format.ts';
import { isCrossDeviceError, removeDirectory } from './move-directory.ts';

export interface ReceivedDatabaseOptions {
  readonly disk: Disk;
  readonly clock: Clock;
  readonly log: Log;
  /** The received database: a bbolt file or a store's directory. */
  readonly path: string;
  readonly snapDir: string;
  readonly backendDir: string;
  readonly metadata: SnapshotMetadata;
  /** The current store, which the received database replaces. */
  readonly former: LogBackend;
  readonly open: () => LogBackend;
  /**
   * Builds a store from a bbolt file in a worker thread. If absent, the store is built on the event loop, in time
   * slices.
   */
  readonly build?: ((from: string, to: string) => Promise<void>) | undefined;
  /** Whether the current store is being closed, in which case it is not replaced. */
  readonly isClosing?: () => boolean;
}

/**
 * Replaces the store by the received database, and calls `swapped` with the new store at the moment of the swap.
 * Resolves when the new store is durable; never resolves if the current store is closed first.
 * @throws BoltFormatError, DiskError
 */
export async function installReceivedDatabase(
  options: ReceivedDatabaseOptions,
  swapped: (next: LogBackend) => void,
): Promise<void> {
  const { disk, clock, log, path, snapDir, backendDir, metadata, former } = options;
  const start = clock.mono();
  const isStore = disk.stat(path)?.isDirectory === true;
  const built = isStore ? path : `${snapDir}/tmp-db-${hex16(metadata.index)}`;
  const outgoing = `${snapDir}/tmp-db-former`;
  if (!isStore) {
    disk.removeTree(built);
    if (options.build !== undefined) await options.build(path, built);
    else await buildStoreFromBolt({ disk, clock, log, from: path, to: built });
    log.info('imported the received database', { path, took: formatDuration(clock.mono() - start) });
  }

  await former.retire();
  // A store that is being closed still writes files by path, so a new store must not take over its directory. The next
  // start installs the received database instead.
  if (options.isClosing?.() === true) return new Promise(() => undefined);
  failpoint('applyBeforeOpenSnapshot');
  // This also fails, while the current store still serves, if the member's files have been taken away.
  disk.removeTree(outgoing);
  former.abandon();
  try {
    disk.rename(backendDir, outgoing);
  } catch (error) {
    if (!isCrossDeviceError(error)) throw error;
    removeDirectory(disk, backendDir);
  }
  disk.rename(built, backendDir);
  disk.syncDir(snapDir);
  const next = options.open();
  invariant(
    next.consistentIndex >= metadata.index || next.consistentIndex === 0,
    'a received database reaches its snapshot',
    {
      database: next.consistentIndex,
      snapshot: metadata.index,
    },
  );
  if (next.consistentIndex < metadata.index) next.setConsistentIndex(metadata.index, metadata.term);
  if (metadata.confState !== undefined) {
    // If the database is newer than its raft snapshot, derive the ConfState from its members. Its stored ConfState may
    // be outdated: after a restore, etcd does not update it until the next configuration change.
    const members = next.consistentIndex > metadata.index ? readStoredMembers(next) : [];
    next.setConfState(members.length === 0 ? metadata.confState : confStateOfMembers(members));
  }
  swapped(next);
  // The store must be durable before the received database may be removed.
  const durable = new Promise<void>((resolve) => next.commit(resolve));
  await Promise.all([durable, removeOldStore(disk, outgoing, `${snapDir}/tmp-removed-db`)]);
}

function removeOldStore(disk: Disk, dir: string, aside: string): Promise<void> {
  const thread = disk.thread('snapshot');
  const submit: SubmitDiskJob = (ops, done) => {
    thread.submit(ops, done);
    return true;
  };
  return new Promise<void>((done) => removeDirInBackground({ disk, dir, aside, submit, done })).finally(() =>
    thread.close(),
  );
}
