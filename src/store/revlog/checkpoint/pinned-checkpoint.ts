/** The last durable checkpoint of the index, pinned in its file so that it can be read completely. */
import { crc32 } from 'node:zlib';
import { type Disk, DiskError, type DiskFile } from '../../../base/disk.ts';
import { indexPageBytes } from '../../index/page-format.ts';
import type { IndexPageStore, IndexPageTable } from '../../index/page-store.ts';
import { checkpointFileName, decodeCheckpoint, type LoadedCheckpoint } from './checkpoint.ts';

/** Number of pages that are read at a time: 1 MiB. */
export const pagesPerReadBlock = 256;

export interface PinnedCheckpoint extends LoadedCheckpoint {
  /** The content of `index.ckpt`. The file is not kept open, since that would prevent Windows from replacing it. */
  readonly descriptor: Uint8Array;
  readonly pagesFile: DiskFile;
}

/**
 * Pins the last durable checkpoint, so that its pages are not overwritten; the index file only grows meanwhile. The
 * caller must close `pagesFile` and call `pages.unpin`. Undefined if there is no readable checkpoint.
 */
export function pinCheckpoint(disk: Disk, dir: string, pages: IndexPageStore): PinnedCheckpoint | undefined {
  if (!pages.isCheckpointed) return undefined;
  let file: DiskFile | undefined;
  try {
    file = disk.open(`${dir}/${checkpointFileName}`, { write: false });
    const content = Buffer.allocUnsafeSlow(file.size());
    const descriptor = content.subarray(0, file.read(content, 0));
    const { loaded } = decodeCheckpoint(descriptor);
    if (loaded !== undefined) {
      const pagesFile = disk.open(`${dir}/${loaded.state.pagesName}`, { write: false });
      pages.pin();
      return { ...loaded, descriptor, pagesFile };
    }
  } catch (error) {
    if (!(error instanceof DiskError)) throw error;
  } finally {
    file?.close();
  }
  return undefined;
}

/** The length of the used part of the index file, in page slots: up to and including the last slot in use. */
export function usedSlotCount({ slots }: IndexPageTable): number {
  let count = 0;
  for (let page = 0; page < slots.length; page++) count = Math.max(count, slots[page] as number);
  return count;
}

/**
 * Maps each slot of the index file, up to the last one in use, to the number of the page stored in it; 0 for a free
 * slot.
 */
export function mapSlotsToPages(table: IndexPageTable): Uint32Array {
  const { slots } = table;
  const pageIn = new Uint32Array(usedSlotCount(table));
  for (let page = 0; page < slots.length; page++) if (slots[page] !== 0) pageIn[(slots[page] as number) - 1] = page;
  return pageIn;
}

/** Whether each page in a block of the index file matches its checksum. `pages` lists their numbers; 0 = free slot. */
export function isPageBlockIntact(block: Buffer, pages: Uint32Array, { crcs }: IndexPageTable): boolean {
  return pages.every((page, i) => {
    const end = (i + 1) * indexPageBytes;
    return page === 0 || (end <= block.length && crc32(block.subarray(i * indexPageBytes, end)) === crcs[page]);
  });
}
