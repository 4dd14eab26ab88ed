/** Repairs the end of a log after a crash (rule F-4). */
import { DiskError, type Disk, type DiskFile } from '../../base/disk.ts';
import type { Log } from '../../base/log.ts';
import { copyFileBytes, parentDirPath, tryUnlink, lengthWithoutTrailingZeros } from '../../store/files.ts';
import { walFrameHeaderBytes, walRecordPadding } from './format.ts';
import type { WalSegmentHandle } from './replay.ts';

/** The end of the valid records, and the length that the segment should have. */
interface TornWalTail {
  readonly offset: number;
  readonly segmentBytes: number;
}

/**
 * Zeroes everything after `offset`. Saves the removed bytes in `NAME.broken`, if there is enough space. The change is
 * durable when this returns. Returns the number of removed bytes, up to the last non-zero one.
 */
export function zeroTornWalTail(
  location: { readonly disk: Disk; readonly log: Log },
  segment: WalSegmentHandle,
  to: TornWalTail,
): number {
  const end = lengthWithoutTrailingZeros(segment.file);
  const kept = `${segment.path}.broken`;
  try {
    saveTornBytes(location.disk, segment.file, { path: kept, bytes: end });
  } catch (error) {
    if (!(error instanceof DiskError)) throw error;
    // The copy is only for diagnosis, and a full disk is a common cause of a torn tail.
    tryUnlink(location.disk, kept);
    location.log.warn('failed to keep a copy of the torn WAL segment', {
      event: 'tornSegmentNotKept',
      path: kept,
      error: error.message,
    });
  }
  segment.file.truncate(to.offset);
  // Sync the file before it grows again, so that the old bytes cannot reappear after new records.
  segment.file.sync();
  segment.file.truncate(Math.max(to.segmentBytes, to.offset));
  segment.file.sync();
  return Math.max(0, end - to.offset);
}

/** Restores the length fields of valid records whose sector was lost. The caller syncs the file. */
export function restoreWalLengthFields(
  file: DiskFile,
  lost: readonly { readonly offset: number; readonly bodyBytes: number }[],
  log: Log,
): void {
  for (const { offset, bodyBytes } of lost) {
    const field = new Uint8Array(walFrameHeaderBytes);
    const padding = walRecordPadding(bodyBytes);
    new DataView(field.buffer).setUint32(0, bodyBytes, true);
    if (padding !== 0) field[7] = 0x80 | padding;
    file.write(field, offset);
    log.warn('repaired WAL: restored the length of an intact record', { path: file.path, offset });
  }
}

function saveTornBytes(disk: Disk, from: DiskFile, to: { readonly path: string; readonly bytes: number }): void {
  const copy = disk.open(to.path, { write: true, create: true, truncate: true, mode: 0o600 });
  try {
    copyFileBytes(from, copy, to.bytes);
    copy.sync();
    disk.syncDir(parentDirPath(to.path));
  } finally {
    copy.close();
  }
}
