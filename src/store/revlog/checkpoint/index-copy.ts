/**
 * Copies the index between members: exposes the last durable checkpoint (its descriptor and page file) for sending, and
 * verifies a received one. Together with the log segments of a later commit, these files equal what a crash would leave
 * on disk, so the receiver can open them as its own store.
 */
import type { Clock } from '../../../base/clock.ts';
import { type Disk, DiskError, type DiskFile } from '../../../base/disk.ts';
import { runStepsToCompletion, yieldToEventLoop } from '../../../base/slicing/time-slices.ts';
import { StoreClosedError, type StoreFile } from '../../backend.ts';
import { indexPageBytes } from '../../index/page-format.ts';
import type { IndexPageStore } from '../../index/page-store.ts';
import { tryUnlink } from '../../files.ts';
import { checkpointFileName, type LoadedCheckpoint, loadCheckpoint } from './checkpoint.ts';
import { parseSegmentName } from '../format.ts';
import {
  pagesPerReadBlock,
  pinCheckpoint,
  isPageBlockIntact,
  mapSlotsToPages,
  usedSlotCount,
} from './pinned-checkpoint.ts';

/**
 * Pins the checkpoint until the page file is released. Returns no files if there is no usable checkpoint: the other
 * member then builds its index from the segments.
 */
export function pinIndexFiles(disk: Disk, dir: string, pages: IndexPageStore): readonly StoreFile[] {
  const held = pinCheckpoint(disk, dir, pages);
  if (held === undefined) return [];
  const { state, table, descriptor, pagesFile } = held;
  // Do not cache a checksum for these files, since they change with every checkpoint.
  const common = { indexLayout: table.layout, sum: undefined };
  const bytes = usedSlotCount(table) * indexPageBytes;
  let isReleased = false;
  return [
    { ...common, name: checkpointFileName, bytesAbout: descriptor.length, open: () => descriptor },
    {
      ...common,
      name: state.pagesName,
      bytesAbout: bytes,
      open() {
        if (isReleased) throw new StoreClosedError();
        return { file: pagesFile, bytes };
      },
      release() {
        if (isReleased) return;
        isReleased = true;
        pagesFile.close();
        pages.unpin();
      },
    },
  ];
}

/**
 * Removes a received index if any of its pages is corrupt. Otherwise the member would discover the corruption while
 * serving, and stop. Takes one second per two gigabytes.
 */
export function removeCorruptIndex(disk: Disk, dir: string): void {
  const { loaded } = loadCheckpoint(disk, dir);
  if (loaded === undefined) return;
  if (!runStepsToCompletion(checkIndex(disk, dir, loaded))) tryUnlink(disk, `${dir}/${checkpointFileName}`);
}

/**
 * The size, in pages, of the largest index received from another member that is verified on the event loop (1 MiB per
 * turn). Verifying that much takes about 0.1 s of CPU time, as much as opening the store in a new thread.
 */
const checkedPagesMax = (256 * 1024 * 1024) / indexPageBytes;
/**
 * The maximum number of log bytes that are replayed on the event loop into an index received from another member. The
 * sender checkpoints its index first if it lags the log by half this much; the other half allows for concurrent writes.
 */
const unindexedBytesMax = 2 * 1024 * 1024;

/**
 * Whether a received store has an intact and almost complete index. If so, opening the store is faster than starting a
 * thread to complete the index.
 */
export async function isIndexNearlyComplete(disk: Disk, dir: string, clock: Pick<Clock, 'defer'>): Promise<boolean> {
  const { loaded } = loadCheckpoint(disk, dir);
  if (loaded === undefined || loaded.state.slotCount > checkedPagesMax) return false;
  const { segment, offset } = loaded.state.end;
  let restBytes = -offset;
  for (const name of disk.list(dir))
    if ((parseSegmentName(name)?.last ?? -1) >= segment) restBytes += disk.stat(`${dir}/${name}`)?.bytes ?? 0;
  if (restBytes > unindexedBytesMax) return false;
  const check = checkIndex(disk, dir, loaded);
  for (let step = check.next(); ; step = check.next()) {
    if (step.done === true) return step.value;
    await yieldToEventLoop(clock);
  }
}

/** Reads all pages of an index, one block per step. Returns whether all are intact. */
function* checkIndex(disk: Disk, dir: string, { state, table }: LoadedCheckpoint): Generator<void, boolean> {
  const pageIn = mapSlotsToPages(table);
  const block = Buffer.allocUnsafeSlow(Math.min(pagesPerReadBlock, pageIn.length) * indexPageBytes);
  let file: DiskFile | undefined;
  try {
    file = disk.open(`${dir}/${state.pagesName}`, { write: false });
    for (let from = 0; from < pageIn.length; from += pagesPerReadBlock) {
      const pages = pageIn.subarray(from, from + pagesPerReadBlock);
      const bytes = file.read(block.subarray(0, pages.length * indexPageBytes), from * indexPageBytes);
      if (!isPageBlockIntact(block.subarray(0, bytes), pages, table)) return false;
      yield;
    }
    return true;
  } catch (error) {
    if (!(error instanceof DiskError)) throw error;
    return false;
  } finally {
    file?.close();
  }
}
