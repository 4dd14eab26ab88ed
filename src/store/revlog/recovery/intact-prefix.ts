/**
 * Finds corruption in the part of the log that a start replays, and cuts the log before it. The raft WAL can then supply
 * the later entries again (`server/bootstrap/rewind-store.ts`).
 */
import type { Disk } from '../../../base/disk.ts';
import { StoreCorruptError } from '../../backend.ts';
import { checkpointFileName, type CheckpointState, loadCheckpoint } from '../checkpoint/checkpoint.ts';
import {
  type CommitRecord,
  compareLogPositions,
  decodeCommitRecord,
  decodeSegmentHeader,
  isRowRecordType,
  type LogPosition,
  parseSegmentName,
  revlogRecordType,
  rowMainRevision,
} from '../format.ts';
import { LogSegmentFile, logStartPosition, readAroundBadSectors, walkSegmentRecords } from '../log-file.ts';
import { sharedChecksumCopier } from '../row-copier.ts';
import { SegmentReaderPool } from '../segment-readers.ts';
import { chooseSegments, findQuarantinePath, listSegments } from './open-log.ts';
import { isDurableAfter, readCommitRecord } from './recovery.ts';

/** The segments are read one after another, so few need to be open. */
const openSegmentsMax = 4;
/** Bytes that are copied at a time. */
const copyBlockBytes = 1024 * 1024;

/** A commit, and where its record ends. */
export interface LogCut {
  readonly commit: CommitRecord;
  readonly end: LogPosition;
}

export interface IntactPrefix {
  /** The first record that is corrupt or missing. */
  readonly path: string;
  readonly offset: number;
  /**
   * - `corrupt`: the record was durable;
   * - `torn`: it may be a write that a crash has interrupted;
   * - `truncated`: a segment is missing, or the log ends before the commit that the index checkpoint refers to.
   */
  readonly fault: 'corrupt' | 'torn' | 'truncated';
  /** The last commit before that record; undefined if the store cannot go back to one. */
  readonly cut: LogCut | undefined;
}

/**
 * Changes nothing. Returns undefined if all records that a start replays are intact.
 * @throws DiskError, NewerFormatError
 */
export function findIntactPrefix(disk: Disk, dir: string): IntactPrefix | undefined {
  const readers = new SegmentReaderPool(disk, openSegmentsMax);
  let segments: ReturnType<typeof listSegments>;
  try {
    segments = chooseSegments(dir, listSegments(disk, dir)).chosen;
  } catch (error) {
    if (!(error instanceof StoreCorruptError)) throw error;
    return { path: dir, offset: 0, fault: 'truncated', cut: undefined };
  }
  const files = segments.map(({ path, head, first, last, generation }) => {
    const unknown = { first, last, generation, before: logStartPosition, commitsBefore: 0, deadAsOf: logStartPosition };
    const header = decodeSegmentHeader(head);
    const isOwn = header?.first === first && header.last === last && header.generation === generation;
    return new LogSegmentFile(path, readers.reader(path), isOwn ? header : unknown);
  });
  try {
    return inspect(dir, files, loadCheckpoint(disk, dir).loaded?.state);
  } finally {
    for (const { file } of files) file.close();
  }
}

function inspect(
  dir: string,
  files: readonly LogSegmentFile[],
  checkpoint?: CheckpointState,
): IntactPrefix | undefined {
  const originals = files.slice(files.findLastIndex((f) => !f.original) + 1);
  const indexed = originals.find((f) => f.last === checkpoint?.end.segment);
  const known = checkpoint && indexed && readCommitRecord(indexed, checkpoint.at);
  const start = known?.at ?? { segment: (checkpoint?.end.segment ?? files.at(-1)?.last ?? 0) - 1, offset: 0 };
  const replayed = originals.filter((f) => f.last >= start.segment);
  const { cut, bad } = walk(replayed, start);
  const usable = cut && canGoBack(files, cut, checkpoint) ? cut : undefined;
  const isShort = checkpoint !== undefined && (indexed === undefined || indexed.file.size() < checkpoint.end.offset);
  if (isShort || (originals.length === 0 && files.length > 0))
    return { path: bad?.file.path ?? indexed?.path ?? dir, offset: bad?.offset ?? 0, fault: 'truncated', cut: usable };
  if (bad === undefined) return undefined;
  const { file, offset } = bad;
  const position = { segment: file.last, offset };
  const wasDurable =
    file.badSector !== undefined ||
    compareLogPositions(position, checkpoint?.end ?? logStartPosition) < 0 ||
    replayed.some((f) => f.last >= file.last && isDurableAfter(f, position));
  return { path: file.path, offset, fault: wasDurable ? 'corrupt' : 'torn', cut: usable };
}

interface Walked {
  readonly cut: LogCut | undefined;
  readonly bad?: { readonly file: LogSegmentFile; readonly offset: number };
}

/** Reads up to the first record that is corrupt, or that a misdirected write has left. */
function walk(files: readonly LogSegmentFile[], start: LogPosition): Walked {
  let cut: LogCut | undefined;
  for (const [i, file] of files.entries()) {
    const next = files[i + 1]?.header.before;
    // The footer and the trailer are not replayed.
    const end = next?.segment === file.last ? next.offset : file.file.size();
    const check = (b: Buffer, at: number, offset: number): void => {
      const type = b[at + 8] as number;
      const commit = type === revlogRecordType.commit ? decodeCommitRecord(b, at) : undefined;
      const isForeign =
        commit === undefined
          ? isRowRecordType(type) && rowMainRevision(b, at) < (cut?.commit.lastMain ?? 0)
          : compareLogPositions(commit.at, { segment: file.last, offset }) !== 0;
      if (isForeign) throw new StoreCorruptError({ path: file.path, offset, what: 'record out of place' });
      // A store that is being built from a snapshot commits once at the end of each segment, with its final raft index.
      const mayBeIncomplete = commit?.before.segment !== file.last && cut === undefined && start.offset === 0;
      if (commit === undefined || mayBeIncomplete) return;
      cut = { commit, end: { segment: file.last, offset: offset + b.readUInt32LE(at + 4) } };
    };
    try {
      const from = file.last === start.segment ? start.offset : 0;
      walkSegmentRecords(file, from, end, true, check, undefined, sharedChecksumCopier());
    } catch (error) {
      if (!(error instanceof StoreCorruptError)) throw error;
      return { cut, bad: { file, offset: error.offset } };
    }
  }
  return { cut };
}

/** Whether the store, as of that commit, needs nothing that a rewrite has dropped or marked as dead since. */
function canGoBack(files: readonly LogSegmentFile[], { commit, end }: LogCut, checkpoint?: CheckpointState): boolean {
  const kept = checkpoint !== undefined && compareLogPositions(checkpoint.end, end) <= 0 ? checkpoint : undefined;
  const isInCheckpoint = ({ first, last, header }: LogSegmentFile): boolean =>
    kept?.files.some((f) => f.first === first && f.last === last && f.generation === header.generation) === true;
  const isSafe = (f: LogSegmentFile): boolean =>
    f.original ||
    isInCheckpoint(f) ||
    (f.header.deadAsOf !== logStartPosition &&
      compareLogPositions(f.header.deadAsOf, end) <= 0 &&
      (kept !== undefined || f.last < commit.imageSegment) &&
      f.loadTrailer() &&
      f.footerDead()?.length === 0);
  return files.every(isSafe);
}

/**
 * Cuts the log after a commit; without one, empties the store. What is cut off is kept in `.broken` files. After a
 * crash in between, the log still has its fault, or ends at a later commit.
 * @throws DiskError
 */
export function cutLog(disk: Disk, dir: string, cut: LogCut | undefined): void {
  const end = cut?.end ?? logStartPosition;
  const indexed = loadCheckpoint(disk, dir).loaded?.state.end;
  const checkpoint = `${dir}/${checkpointFileName}`;
  if (disk.stat(checkpoint) !== undefined && (indexed === undefined || compareLogPositions(indexed, end) > 0))
    disk.unlink(checkpoint);
  disk.syncDir(dir);
  for (const name of disk.list(dir).reverse()) {
    const [segment, path] = [parseSegmentName(name), `${dir}/${name}`];
    if (segment === undefined || segment.last < end.segment) continue;
    if (segment.last > end.segment) disk.rename(path, findQuarantinePath(disk, path));
    else truncateSegment(disk, path, end.offset);
    disk.syncDir(dir);
  }
}

function truncateSegment(disk: Disk, path: string, end: number): void {
  const file = disk.open(path, { write: true });
  try {
    const aside = disk.open(findQuarantinePath(disk, path), { write: true, create: true });
    try {
      const block = Buffer.alloc(copyBlockBytes);
      for (let at = end, n; (n = readAroundBadSectors(file, block, at)) > 0; at += n)
        aside.write(block.subarray(0, n), at - end);
      aside.sync();
    } finally {
      aside.close();
    }
    file.truncate(end);
    file.sync();
  } finally {
    file.close();
  }
}
