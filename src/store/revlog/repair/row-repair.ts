/**
 * Replaces a corrupt row with another member's copy. All members have the same bytes for a row, so the copy fits
 * exactly in its place.
 */
import { asBuffer } from '../../../base/bytes.ts';
import { type Disk, DiskError, type DiskThread } from '../../../base/disk.ts';
import type { StoreCorruptError, Revision } from '../../backend.ts';
import {
  isRowRecordType,
  recordHeaderBytes,
  isRecordIntact,
  revisionKeyBytes,
  rowMainRevision,
  rowRecordBytesMin,
  rowSubRevision,
  type SegmentHeader,
} from '../format.ts';
import { LogSegmentFile, logStartPosition } from '../log-file.ts';
import type { SegmentStore } from '../log-store.ts';

/** A bad sector can only be written as a whole, since the kernel cannot read the rest of it. */
const sectorBytes = 4096;

/**
 * The outcome of a row repair. `unfit`: the peer's copy does not match the corrupt row. `gone`: the row's file no
 * longer exists.
 */
export type RowRepairResult = 'repaired' | 'unfit' | 'gone' | 'failed';

export class RowRepair {
  readonly #disk: Disk;
  readonly #log: SegmentStore;
  readonly #thread: () => DiskThread;
  /** True during a repair, since two concurrent ones in the same sector would undo each other. */
  #isBusy = false;

  constructor(options: { readonly disk: Disk; readonly log: SegmentStore; readonly thread: () => DiskThread }) {
    this.#disk = options.disk;
    this.#log = options.log;
    this.#thread = options.thread;
  }

  /**
   * Returns a copy of a row's log record; undefined if this store does not have the row.
   * @throws StoreCorruptError if the row is corrupt
   */
  copyOf({ main, sub }: Revision): Uint8Array | undefined {
    const found = this.#log.findRevision(main, sub)?.row;
    return found === undefined ? undefined : Uint8Array.from(found.bytes.subarray(found.at, found.at + found.size));
  }

  /**
   * Overwrites a corrupt row with a peer's copy. Reports `failed` if another repair is in progress or a disk operation
   * failed; the repair can then be retried later.
   */
  repair(error: StoreCorruptError, copy: Buffer, done: (result: RowRepairResult) => void): void {
    try {
      this.#repair(error, copy, done);
    } catch (refused) {
      if (!(refused instanceof DiskError)) throw refused;
      done('failed');
    }
  }

  #repair(error: StoreCorruptError, copy: Buffer, done: (result: RowRepairResult) => void): void {
    const file = this.#log.files.find((f) => f.path === error.path);
    if (file === undefined) return done('gone');
    if (!copyMatchesRecord(file, error, copy)) return done('unfit');
    if (this.#isBusy) return done('failed');
    const { bytes, position } = alignToSectors(file, error, copy);
    // Repairing a bad sector rewrites all of it, so give up if a commit may be writing to the same sector.
    if (file.badSector !== undefined && !this.#log.isWritten(file, position + bytes.length)) return done('failed');
    // Finished files are open for reading only.
    const writable = this.#disk.open(file.path, { write: true });
    this.#isBusy = true;
    this.#thread().submit(
      [
        { kind: 'write', file: writable, bytes, position },
        { kind: 'sync', file: writable },
      ],
      (refused) => {
        this.#isBusy = false;
        writable.close();
        this.#log.forgetRead(file);
        done(refused === undefined ? 'repaired' : 'failed');
      },
    );
  }
}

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
  if (
    length < rowRecordBytesMin ||
    !isRecordIntact(copy, 0, length) ||
    copy.readUInt32LE(4) !== length ||
    !isRowRecordType(copy[8] as number)
  )
    return false;
  if (
    rowMainRevision(copy, 0) !== revision?.main ||
    rowSubRevision(copy, 0) !== revision.sub ||
    offset + length > file.end
  )
    return false;
  if (size !== undefined) return size === length;
  const corrupt = Buffer.alloc(length);
  file.read(corrupt, offset);
  const head = recordHeaderBytes + revisionKeyBytes;
  return corrupt.readUInt32LE(0) === copy.readUInt32LE(0) || corrupt.subarray(4, head).equals(copy.subarray(4, head));
}
