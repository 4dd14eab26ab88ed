/**
 * Replaces a corrupt row in place, in a store that cannot be opened without it. All members have the same bytes for a
 * row, so another member's copy fits exactly.
 */
import { asBuffer } from '../../../base/bytes.ts';
import type { Disk } from '../../../base/disk.ts';
import type { StoreCorruptError } from '../../backend.ts';
import { isRowRecordOf, recordHeaderBytes, revisionKeyBytes, type SegmentHeader } from '../format.ts';
import { LogSegmentFile, logStartPosition } from '../log-file.ts';

/** A bad sector can only be written as a whole, since the kernel cannot read the rest of it. */
const sectorBytes = 4096;

/**
 * Repairs a row of a store that is not open. Returns false if the copy does not match the corrupt row.
 * @throws DiskError
 */
export function repairRowOffline(disk: Disk, error: StoreCorruptError, row: Uint8Array): boolean {
  const copy = asBuffer(row);
  const file = new LogSegmentFile(error.path, disk.open(error.path, { write: true }), noHeader);
  try {
    file.end = file.file.size();
    if (!copyMatchesRecord(file, error, copy)) return false;
    const { bytes, position } = alignToSectors(file, error, copy);
    file.file.write(bytes, position);
    file.file.sync();
    return true;
  } finally {
    file.file.close();
  }
}

const noHeader: SegmentHeader = {
  first: 0,
  last: 0,
  generation: 0,
  before: logStartPosition,
  commitsBefore: 0,
  deadAsOf: logStartPosition,
};

/**
 * Returns the bytes to write and their position: the peer's copy of the row, extended to whole sectors if the file has
 * a bad sector.
 */
function alignToSectors(
  file: LogSegmentFile,
  { offset }: StoreCorruptError,
  copy: Buffer,
): { readonly bytes: Buffer; readonly position: number } {
  if (file.badSector === undefined) return { bytes: copy, position: offset };
  const position = offset - (offset % sectorBytes);
  const end = Math.min(Math.ceil((offset + copy.length) / sectorBytes) * sectorBytes, file.file.size());
  const bytes = Buffer.alloc(end - position);
  file.read(bytes, position);
  copy.copy(bytes, offset - position);
  return { bytes, position };
}

/**
 * Whether a copy belongs at the position of the corrupt record, judged by the index, the checksum, or the length and
 * revision.
 */
function copyMatchesRecord(file: LogSegmentFile, { offset, size, revision }: StoreCorruptError, copy: Buffer): boolean {
  const { length } = copy;
  if (revision === undefined || !isRowRecordOf(copy, revision) || offset + length > file.end) return false;
  if (size !== undefined) return size === length;
  const corrupt = Buffer.alloc(length);
  file.read(corrupt, offset);
  const head = recordHeaderBytes + revisionKeyBytes;
  return corrupt.readUInt32LE(0) === copy.readUInt32LE(0) || corrupt.subarray(4, head).equals(copy.subarray(4, head));
}
