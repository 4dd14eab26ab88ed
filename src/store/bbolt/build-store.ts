/**
 * Creates a store directory from a bbolt file. Used for a received snapshot, either in time slices on the event loop or
 * in a separate thread.
 */
import type { Clock } from '../../base/clock.ts';
import type { Disk } from '../../base/disk.ts';
import type { Log } from '../../base/log.ts';
import type { BackendOptions } from '../backend.ts';
import { buildBackend } from '../revlog/build-backend.ts';
import { defaultBackendOptions } from '../revlog/log-backend.ts';
import { BoltReader } from './bolt-reader.ts';
import { BoltStore } from './bolt-store.ts';
import { importBolt } from './import-bolt.ts';

export interface BuildStoreFromBoltOptions {
  readonly disk: Disk;
  readonly clock: Clock;
  readonly log: Log;
  /** The bbolt file, and the directory to create. */
  readonly from: string;
  readonly to: string;
  /** Length of a time slice in ms, for a dedicated thread. Omitted on the event loop. */
  readonly sliceMs?: number;
  readonly memory?: Pick<BackendOptions, 'cacheBytes' | 'bufferBytes'> | undefined;
}

export async function buildStoreFromBolt({
  disk,
  clock,
  log,
  from,
  to,
  sliceMs,
  memory,
}: BuildStoreFromBoltOptions): Promise<void> {
  const file = disk.open(from, { write: false });
  try {
    const builder = buildBackend(
      { ...defaultBackendOptions, ...memory, disk, clock, log, dir: to },
      { inSlices: sliceMs === undefined },
    );
    await importBolt(new BoltStore(new BoltReader(file)), builder, {
      clock,
      ...(sliceMs === undefined ? {} : { sliceMs }),
    });
    await builder.finish();
  } finally {
    file.close();
  }
}
