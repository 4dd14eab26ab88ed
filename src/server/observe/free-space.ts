/** Samples free disk space on another thread, so that a scrape of the metrics never waits for a hung file system. */
import type { Clock } from '../../base/clock.ts';
import { type Disk, type DiskOp, periodicThreadName } from '../../base/disk.ts';

const sampleIntervalMs = 1000;

export interface FreeSpaceSampler {
  /** The latest sample; NaN if it has failed. */
  readonly read: () => number;
  stop(): void;
}

/** @param dirs  the directories that the member writes to; it exits if the disk of any of them is full */
export function startFreeSpaceSampler(
  disk: Disk,
  clock: Pick<Clock, 'every'>,
  dirs: readonly string[],
): FreeSpaceSampler {
  const thread = disk.thread(periodicThreadName);
  let freeBytes = NaN;
  const sample = (): void => {
    if (thread.pending > 0) return;
    const found: number[] = [];
    const ops = dirs.map((path): DiskOp => ({ kind: 'freeBytes', path, onResult: (bytes) => found.push(bytes) }));
    thread.submit(ops, (error) => (freeBytes = error === undefined ? Math.min(...found) : NaN));
  };
  sample();
  const timer = clock.every(sampleIntervalMs, sample);
  return {
    read: () => freeBytes,
    stop() {
      timer.cancel();
      thread.close();
    },
  };
}
