/**
 * Builds the missing index of a large store in a separate thread, before the store is opened. That takes about 11 s per
 * million rows. Meanwhile the event loop can write the log, handle signals, and notify the service manager that startup
 * is progressing. Smaller stores build their index while they are opened.
 */
import type { Timer } from '../../base/clock.ts';
import { type Disk, DiskError } from '../../base/disk.ts';
import { hasCheckpoint } from '../../store/revlog/checkpoint/checkpoint.ts';
import type { IndexReceivedStoreOptions } from './index-received-store.ts';

/**
 * Minimum size of the store's revision log, in bytes, for which building the index in a worker thread is worthwhile:
 * about a second of work.
 */
export const threadedIndexLogBytesMin = 64 * 1024 * 1024;
/** Interval between calls of `onLongStart`, ms. */
const startProgressIntervalMs = 20_000;

export interface MissingIndexOptions extends IndexReceivedStoreOptions {
  /** The store's directory; it may be missing. */
  readonly dir: string;
  /** Called at intervals until the index is built. */
  readonly onLongStart?: (() => void) | undefined;
}

export async function buildMissingIndex({
  disk,
  clock,
  log,
  dir,
  buildIndex,
  onLongStart,
}: MissingIndexOptions): Promise<void> {
  if (buildIndex === undefined || !isLargeWithoutIndex(disk, dir)) return;
  let timer: Timer | undefined;
  const report = (): void => {
    onLongStart?.();
    timer = clock.after(startProgressIntervalMs, report);
  };
  report();
  try {
    await buildIndex(dir, log);
  } catch (error) {
    // Only warn: opening the store will build the index again, and report any error that matters.
    log.warn('failed to build the index before opening the store', { path: dir, error });
  } finally {
    timer?.cancel();
  }
}

function isLargeWithoutIndex(disk: Disk, dir: string): boolean {
  try {
    if (disk.stat(dir)?.isDirectory !== true || hasCheckpoint(disk, dir)) return false;
    let bytes = 0;
    for (const name of disk.list(dir)) if (name.endsWith('.seg')) bytes += disk.stat(`${dir}/${name}`)?.bytes ?? 0;
    return bytes > threadedIndexLogBytesMin;
  } catch (error) {
    if (error instanceof DiskError) return false;
    throw error;
  }
}
