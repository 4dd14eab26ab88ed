/**
 * Finds the end of the last complete commit in the log.
 *
 * A torn tail is normal after a crash; corruption before it is not. A commit is written only when the previous one is
 * durable, and records where that one ends. So an invalid record at position X is corruption if a later intact commit
 * record shows that the log was durable beyond X, and a torn tail otherwise.
 */
import { StoreCorruptError } from '../../backend.ts';
import type { CommitRecord, LogPosition } from '../format.ts';
import {
  commitRecordMagic,
  compareLogPositions,
  decodeCommitRecord,
  recordHeaderBytes,
  isRecordIntact,
  revlogRecordType,
} from '../format.ts';
import { type LogSegmentFile, type CorruptRecordHandler, walkSegmentRecords } from '../log-file.ts';

/**
 * The block size for searching the log, in bytes. It is also the largest record that can be found after a corrupt
 * length field, and exceeds any request size limit in use.
 */
const searchBlockBytes = 4 * 1024 * 1024;

export interface LogTail {
  /** End of the last complete commit. */
  readonly end: number;
  readonly commit: CommitRecord | undefined;
  readonly cutBytes: number;
  /** Whether the truncated bytes contain an invalid record: a torn write, or corruption of the last commit. */
  readonly isTorn: boolean;
  /** Whether a corrupt record was found in a part of the segment that is known to have been durable. */
  readonly isCorrupt: boolean;
  /**
   * Whether the last commit was durable but is now corrupt. Its records are cut off; the raft WAL has their entries.
   */
  readonly lostCommit: boolean;
}

/**
 * Finds the last complete commit of the last segment, and checks all records starting at `from`.
 *
 * @param durable  a position up to which the log is known to have been durable, independently of its own commit records
 * @param passOver  finds the next intact record after corruption in durable data. Without it, such corruption throws an
 * error
 * @throws StoreCorruptError if a durable record is corrupt or missing; DiskError if a bad sector makes it impossible to
 * tell
 */
export function findLogTail(
  f: LogSegmentFile,
  from: number,
  durable: LogPosition,
  passOver?: CorruptRecordHandler,
): LogTail {
  const size = f.file.size();
  let end = from;
  let commit: CommitRecord | undefined;
  let isCorrupt = false;
  let isTorn = false;
  const onCorruptRecord: CorruptRecordHandler = (b, at, offset) => {
    if (passOver === undefined) return undefined;
    // If nothing proves that this part was durable, the log has a torn tail here.
    if (compareLogPositions({ segment: f.last, offset }, durable) >= 0 && !isDurableBeyond(f, offset)) return undefined;
    isCorrupt = true;
    return passOver(b, at, offset);
  };
  const each = (b: Buffer, at: number, offset: number): void => {
    if (b[at + 8] === revlogRecordType.footer || b[at + 8] === revlogRecordType.trailer) return;
    if (b[at + 8] !== revlogRecordType.commit) return;
    const c = decodeCommitRecord(b, at);
    if (c === undefined || c.at.segment !== f.last || c.at.offset !== offset)
      throw new StoreCorruptError({ path: f.path, offset, what: 'commit record out of place' });
    commit = c;
    end = offset + b.readUInt32LE(at + 4);
  };
  try {
    walkSegmentRecords(f, from, size, true, each, onCorruptRecord);
  } catch (error) {
    if (!(error instanceof StoreCorruptError)) throw error;
    if (isDurableBeyond(f, error.offset)) throw error;
    // A bad sector may have held durable commits, so do not treat it as a torn write.
    if (f.badSector !== undefined) throw f.badSector;
    isTorn = true;
  }
  const isShort = compareLogPositions({ segment: f.last, offset: end }, durable) < 0;
  const lostCommit = isShort && isCorrupt && f.last === durable.segment && size >= durable.offset;
  if (isShort && !lostCommit)
    throw new StoreCorruptError({
      path: f.path,
      offset: end,
      what: `the log ends here, although it was durable up to segment ${durable.segment}, offset ${durable.offset}`,
    });
  return { end, commit, cutBytes: size - end, isTorn, isCorrupt, lostCommit };
}

/**
 * Whether an intact commit record at or after `from` proves that the log was durable beyond `from`.
 */
export function isDurableBeyond(f: LogSegmentFile, from: number): boolean {
  return isDurableAfter(f, { segment: f.last, offset: from });
}

/** Like `isDurableBeyond`, for a position in this segment or an earlier one. */
export function isDurableAfter(f: LogSegmentFile, position: LogPosition): boolean {
  const from = position.segment === f.last ? position.offset : 0;
  return findCommit(f, from, (c) => compareLogPositions(c.before, position) > 0) !== undefined;
}

/** The first intact commit record of a segment, whatever precedes it. */
export function findFirstCommitRecord(f: LogSegmentFile): CommitRecord | undefined {
  return findCommit(f, 0, () => true);
}

/** The first intact commit record at or after `from` that `fits` accepts. */
function findCommit(f: LogSegmentFile, from: number, fits: (c: CommitRecord) => boolean): CommitRecord | undefined {
  const size = f.file.size();
  for (let offset = from; offset < size;) {
    const b = Buffer.allocUnsafeSlow(Math.min(searchBlockBytes, size - offset));
    const n = f.read(b, offset);
    for (let at = b.indexOf(commitRecordMagic); at >= 0 && at < n; at = b.indexOf(commitRecordMagic, at + 1)) {
      const start = at - recordHeaderBytes;
      const own = offset + start;
      if (own < from) continue;
      const record = start >= 0 && isRecordIntact(b, start, n) ? b : reread(f, own);
      const c = record === undefined ? undefined : decodeCommitRecord(record, record === b ? start : 0);
      if (c !== undefined && c.at.segment === f.last && c.at.offset === own && fits(c)) return c;
    }
    if (n < b.length || offset + n >= size) return undefined;
    // Overlap the blocks, since a record may cross their boundary.
    offset += n - 64;
  }
  return undefined;
}

function reread(f: LogSegmentFile, offset: number): Buffer | undefined {
  if (offset < 0) return undefined;
  const head = Buffer.alloc(recordHeaderBytes);
  if (f.read(head, offset) !== head.length) return undefined;
  const length = head.readUInt32LE(4);
  if (length > 1024 * 1024 || length < recordHeaderBytes) return undefined;
  const b = Buffer.alloc(length);
  return f.read(b, offset) === length && isRecordIntact(b, 0, length) ? b : undefined;
}

export function readCommitRecord(f: LogSegmentFile, at: LogPosition): CommitRecord | undefined {
  const b = reread(f, at.offset);
  const c = b === undefined ? undefined : decodeCommitRecord(b, 0);
  return c !== undefined && compareLogPositions(c.at, at) === 0 ? c : undefined;
}
