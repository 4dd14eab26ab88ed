/**
 * Completes the index of a store that arrived from the leader, or builds it if none came with the
 * store.
 */
import type { Clock } from '../../base/clock.ts';
import type { Disk } from '../../base/disk.ts';
import { type Log, silentLog } from '../../base/log.ts';
import { StoreCorruptError } from '../../store/backend.ts';
import { hasCheckpoint } from '../../store/revlog/checkpoint/checkpoint.ts';
import { removeCorruptIndex } from '../../store/revlog/checkpoint/index-copy.ts';
import { defaultBackendOptions, openBackend } from '../../store/revlog/log-backend.ts';

export interface IndexReceivedStoreOptions {
  readonly disk: Disk;
  readonly clock: Clock;
  readonly log: Log;
  /** Builds the index on a separate thread. Without this, it is built on the event loop. */
  readonly buildIndex?: ((dir: string, log: Log) => Promise<void>) | undefined;
}

/** @throws StoreCorruptError, DiskError, StoreBuildError */
export async function indexReceivedStore(
  dir: string,
  { disk, clock, log, buildIndex }: IndexReceivedStoreOptions,
): Promise<void> {
  // Suppress the store's warnings, since a missing index is expected here.
  const progressLog: Log = { ...silentLog, info: (message, fields) => log.info(message, fields) };
  if (buildIndex !== undefined) await buildIndex(dir, progressLog);
  else {
    removeCorruptIndex(disk, dir);
    await openBackend({ ...defaultBackendOptions, disk, clock, log: progressLog, dir }).close();
  }
  // An index is written only if the store is not corrupt and the disk has enough space.
  if (!hasCheckpoint(disk, dir))
    throw new StoreCorruptError({
      path: dir,
      offset: 0,
      what: 'the received store is corrupt, or there is no space left for its index',
    });
}
