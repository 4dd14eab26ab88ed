/**
 * Opens the log, and decides which files of its directory belong to it.
 *
 * Nothing is changed until the format of every file has been recognised. A file with rows is removed only if an intact
 * rewritten file contains those rows. Any other file that does not belong to the log is renamed and kept.
 */
import type { Disk } from '../../../base/disk.ts';
import type { Log } from '../../../base/log.ts';
import { StoreCorruptError } from '../../backend.ts';
import { tryUnlink } from '../../files.ts';
import { checkpointFileName, loadCheckpoint } from '../checkpoint/checkpoint.ts';
import { NewerFormatError } from '../format-error.ts';
import {
  type LogPosition,
  type SegmentHeader,
  decodeSegmentHeader,
  revlogFormatVersion,
  headerRecordBytes,
  isRowRecordType,
  newerFormatVersion,
  parseSegmentName,
  recordHeaderBytes,
  revlogRecordType,
  rowMainRevision,
  rowSubRevision,
} from '../format.ts';
import {
  LogSegmentFile,
  logStartPosition,
  readAroundBadSectors,
  RowDirectory,
  type CorruptRecordHandler,
  walkSegmentRecords,
} from '../log-file.ts';
import { isDurableBeyond, findFirstCommitRecord } from './recovery.ts';
import { scanCorruptRangeAtOpen } from '../repair/salvage.ts';
import type { SegmentReaderPool } from '../segment-readers.ts';

export interface OpenLogResult {
  /** The segment files, oldest first. The last one is open for writing. */
  readonly files: LogSegmentFile[];
  /** Whether the log was empty: nothing was ever committed. */
  readonly fresh: boolean;
  /**
   * The position up to which the log was durable at the last index checkpoint. Anything missing before this position
   * was lost afterwards.
   */
  readonly durable: LogPosition;
  /** Paths of obsolete files that could not be removed. */
  readonly unremoved: readonly string[];
}

export interface OpenLogOptions {
  readonly disk: Disk;
  readonly dir: string;
  readonly log: Log;
  readonly readers: SegmentReaderPool;
  /** Opens the log even if a file is corrupt; only the corrupt records are lost. */
  readonly toleratesCorruption: boolean;
  /** Leaves obsolete and broken files in place, so that nothing is changed. */
  readonly keepsFiles?: boolean;
  /** Refuses a rewritten segment whose footer and trailer are corrupt, although the index can tell which rows they held. */
  readonly needsSegmentEnds?: boolean;
  /** See `LogBackendOptions.onTruncated`. */
  readonly onTruncated?: ((error: StoreCorruptError) => void) | undefined;
}

interface Segment {
  readonly name: string;
  readonly path: string;
  readonly first: number;
  readonly last: number;
  readonly generation: number;
  /** The first bytes of the file. */
  readonly head: Buffer;
}

function refuseNewerVersion(path: string, head: Buffer): void {
  const version = newerFormatVersion(head);
  if (version !== undefined) throw new NewerFormatError(path, version, revlogFormatVersion);
}

/**
 * Opens the log's current segment files, and removes obsolete ones where possible.
 * @throws StoreCorruptError if a file is missing or corrupt
 * @throws NewerFormatError if a later release wrote the store
 */
export function openLogFiles(options: OpenLogOptions): OpenLogResult {
  const { disk, dir } = options;
  const names = disk.list(dir);
  const found = listSegments(disk, dir);
  const { chosen, leftovers } = chooseSegments(dir, found);
  const durable = durableEnd(disk, dir);
  const { headers, broken } = readHeaders(options, chosen, durable);
  const files = headers.map((header, i) => {
    const { path } = chosen[i] as Segment;
    const last = i === headers.length - 1;
    return new LogSegmentFile(path, last ? disk.open(path, { write: true }) : options.readers.reader(path), header);
  });
  try {
    for (const [i, f] of files.entries())
      if (i < files.length - 1) loadRows(options, f, files[i + 1] as LogSegmentFile);
    checkEnds(files);
    if (files.length === 0 && disk.stat(`${dir}/${checkpointFileName}`) !== undefined)
      throw new StoreCorruptError({
        path: dir,
        offset: 0,
        what: 'there is an index, but no revision log',
        reason: 'revisionLogMissing',
      });
    if (options.keepsFiles === true) return { files, fresh: files.length === 0, durable, unremoved: [] };
    for (const b of broken) quarantineSegment(options, b);
    const unneeded = [...names.filter((name) => name.endsWith('.tmp')), ...leftovers.map((l) => l.name)].map(
      (name) => `${dir}/${name}`,
    );
    const unremoved = unneeded.filter((path) => !tryUnlink(disk, path));
    if (unneeded.length + broken.length > 0) disk.syncDir(dir);
    return { files, fresh: files.length === 0, durable, unremoved };
  } catch (error) {
    for (const f of files) f.file.close();
    throw error;
  }
}

/** @throws NewerFormatError if a later release wrote one of them */
export function listSegments(disk: Disk, dir: string): Segment[] {
  return disk.list(dir).flatMap((name) => {
    const [parsed, path] = [parseSegmentName(name), `${dir}/${name}`];
    if (parsed === undefined) return [];
    const head = readHead(disk, path);
    refuseNewerVersion(path, head);
    return [{ name, path, ...parsed, head }];
  });
}

/** Creates the first segment of an empty log. */
export function createFirstSegment(disk: Disk, dir: string): LogSegmentFile {
  return LogSegmentFile.create(disk, dir, {
    first: 1,
    last: 1,
    generation: 0,
    before: logStartPosition,
    commitsBefore: 0,
    deadAsOf: logStartPosition,
  });
}

function readHead(disk: Disk, path: string): Buffer {
  const file = disk.open(path, { write: false });
  try {
    const head = Buffer.alloc(headerRecordBytes);
    return head.subarray(0, readAroundBadSectors(file, head, 0));
  } finally {
    file.close();
  }
}

/**
 * Decides which files are current. If several files cover the same segments, the result of the latest rewrite wins, and
 * the others are leftovers.
 */
export function chooseSegments(dir: string, found: Segment[]): { chosen: Segment[]; leftovers: Segment[] } {
  found.sort((a, b) => a.first - b.first || b.last - a.last || b.generation - a.generation);
  const chosen: Segment[] = [];
  const leftovers: Segment[] = [];
  let next = 1;
  for (const f of found) {
    if (f.first === next) {
      chosen.push(f);
      next = f.last + 1;
    } else if (f.last < next) leftovers.push(f);
    else
      throw new StoreCorruptError({
        path: dir,
        offset: 0,
        what: `segment ${next} of the revision log is missing`,
        reason: 'segmentMissing',
      });
  }
  return { chosen, leftovers };
}

/**
 * Returns a position up to which the log is known to have been durable: the end of the last commit included in the
 * index checkpoint, since that commit was synced before the checkpoint. Without a checkpoint, returns the start of the
 * log.
 */
function durableEnd(disk: Disk, dir: string): LogPosition {
  const { loaded } = loadCheckpoint(disk, dir);
  if (loaded !== undefined) return loaded.state.end;
  // Even an unreadable checkpoint proves that there was a commit.
  return disk.stat(`${dir}/${checkpointFileName}`) === undefined
    ? logStartPosition
    : { segment: 1, offset: headerRecordBytes };
}

/**
 * Reads the segment headers. If a header is corrupt and no durable commit is in or after its segment, that segment and
 * all later ones are returned as `broken`. Any other corrupt header is an error, unless `toleratesCorruption` is set
 * and the header can be reconstructed.
 */
function readHeaders(
  options: OpenLogOptions,
  chosen: readonly Segment[],
  durable: LogPosition,
): { headers: SegmentHeader[]; broken: Segment[] } {
  const headers: SegmentHeader[] = [];
  for (const [i, f] of chosen.entries()) {
    const header = decodeSegmentHeader(f.head);
    if (
      header !== undefined &&
      header.first === f.first &&
      header.last === f.last &&
      header.generation === f.generation
    ) {
      headers.push(header);
      continue;
    }
    const rest = chosen.slice(i);
    if (f.first > durable.segment && !rest.some((r) => r.generation !== 0 || hasDurableCommit(options, r)))
      return { headers, broken: rest };
    const rebuilt = options.toleratesCorruption ? headerFromContent(options, f) : undefined;
    if (rebuilt === undefined)
      throw new StoreCorruptError({ path: f.path, offset: 0, what: 'segment header with a wrong checksum' });
    options.log.warn('a log segment has a corrupt header; the segment was read without the header', { path: f.path });
    headers.push(rebuilt);
  }
  return { headers, broken: [] };
}

/** Reconstructs a corrupt header from the file name and, for a segment that was never rewritten, its first commit. */
function headerFromContent(options: OpenLogOptions, segment: Segment): SegmentHeader | undefined {
  const { first, last, generation } = segment;
  const header = { first, last, generation, before: logStartPosition, commitsBefore: 0, deadAsOf: logStartPosition };
  if (generation !== 0) return header;
  const file = options.readers.reader(segment.path);
  try {
    const commit = findFirstCommitRecord(new LogSegmentFile(segment.path, file, header));
    if (commit === undefined) return undefined;
    // If the segment's first commit record is lost, the one found here does not show where the previous segment ended.
    // Keep the default values for those header fields, which are not needed then.
    return commit.before.segment === first
      ? header
      : { ...header, before: commit.before, commitsBefore: commit.number - 1 };
  } finally {
    file.close();
  }
}

/** Whether a segment has an intact commit record that proves that an earlier commit in it was durable. */
function hasDurableCommit(options: OpenLogOptions, segment: Segment): boolean {
  const file = options.readers.reader(segment.path);
  const header = {
    first: segment.first,
    last: segment.first,
    generation: 0,
    before: logStartPosition,
    commitsBefore: 0,
    deadAsOf: logStartPosition,
  };
  try {
    return isDurableBeyond(new LogSegmentFile(segment.path, file, header), 0);
  } finally {
    file.close();
  }
}

/**
 * Renames a segment without a durable commit, so that it no longer belongs to the log. The WAL
 * contains its entries. The file is never removed automatically.
 */
function quarantineSegment(options: OpenLogOptions, segment: Segment): void {
  const { disk, log } = options;
  const { path } = segment;
  if (isEmpty(disk, path)) {
    disk.unlink(path);
    log.info('removed a log segment without a durable commit', { path });
    return;
  }
  const aside = findQuarantinePath(disk, path);
  disk.rename(path, aside);
  log.warn('set aside a log segment without a durable commit; it can be removed once the member is healthy', {
    path: aside,
  });
}

/** Finds an unused name under which a segment can be kept. */
export function findQuarantinePath(disk: Disk, path: string): string {
  let aside = `${path}.broken`;
  for (let n = 2; disk.stat(aside) !== undefined; n++) aside = `${path}.broken-${n}`;
  return aside;
}

/** Whether a segment contains only its header. */
function isEmpty(disk: Disk, path: string): boolean {
  const file = disk.open(path, { write: false });
  try {
    const block = Buffer.alloc(256 * 1024);
    for (let at = headerRecordBytes; ;) {
      const n = file.read(block, at);
      if (n === 0) return true;
      for (let i = 0; i < n; i++) if (block[i] !== 0) return false;
      at += n;
    }
  } finally {
    file.close();
  }
}

/** Reads the row statistics of a finished segment from its trailer, or counts the rows. */
function loadRows(options: OpenLogOptions, f: LogSegmentFile, next: LogSegmentFile): void {
  if (f.loadTrailer()) return;
  if (f.original) {
    // A segment that was never rewritten can be used without its trailer: count its rows.
    const expected = next.header.before;
    if (expected.segment !== f.last || expected.offset > f.file.size())
      throw new StoreCorruptError({
        path: f.path,
        offset: f.file.size(),
        what: 'segment truncated',
        reason: 'segmentTruncated',
      });
    f.end = expected.offset;
  } else f.end = findEndWithoutTrailer(options, f);
  rebuildRowStats(f, options.toleratesCorruption);
  f.sealed = f.isRecounted = true;
  options.log.warn('a log segment had no readable trailer; its rows were recounted', {
    event: 'segmentRecounted',
    path: f.path,
  });
}

/** Rebuilds a file's row statistics and directory from its records. */
function rebuildRowStats(f: LogSegmentFile, toleratesCorruption: boolean): void {
  f.rows = 0;
  f.rowBytes = 0;
  f.setDirectory(new RowDirectory());
  const passOver: CorruptRecordHandler = (_b, _at, offset) =>
    scanCorruptRangeAtOpen(f, offset, f.end, { from: f.lastMain, to: Infinity }).next;
  const each = (b: Buffer, at: number, offset: number): void => {
    // An earlier revision is another segment's, left by a misdirected write.
    if (isRowRecordType(b[at + 8] as number) && rowMainRevision(b, at) >= f.lastMain)
      f.noteRow(rowMainRevision(b, at), rowSubRevision(b, at), offset, b.readUInt32LE(at + 4));
  };
  walkSegmentRecords(f, headerRecordBytes, f.end, true, each, toleratesCorruption ? passOver : undefined);
}

/** Finds the end of the rows in a rewritten file whose trailer is unreadable. @throws StoreCorruptError */
function findEndWithoutTrailer(options: OpenLogOptions, f: LogSegmentFile): number {
  const { toleratesCorruption, onTruncated, needsSegmentEnds = false } = options;
  const { path } = f;
  const size = f.file.size();
  const problem = { what: 'segment without a trailer', reason: 'segmentTrailerMissing' };
  let footer: number | undefined;
  let intactEnd = Math.min(headerRecordBytes, size);
  const each = (b: Buffer, at: number, offset: number): void => {
    if (b[at + 8] === revlogRecordType.footer) footer ??= offset;
    intactEnd = offset + b.readUInt32LE(at + 4);
  };
  let firstCorrupt: number | undefined;
  const passOver: CorruptRecordHandler = (_b, _at, offset) => {
    firstCorrupt ??= offset;
    return scanCorruptRangeAtOpen(f, offset, size, { from: 0, to: Infinity }).next;
  };
  f.setDirectory(new RowDirectory());
  if (toleratesCorruption) walkSegmentRecords(f, headerRecordBytes, size, true, each, passOver);
  if (footer !== undefined) return footer;
  if (onTruncated === undefined) {
    const error = new StoreCorruptError({ path, offset: Math.max(0, size - 1), ...problem });
    // Truncation leaves the header. If that is corrupt, the records that seem cut off may be another segment's.
    const hasHeader = f.header.deadAsOf !== logStartPosition;
    if (needsSegmentEnds || firstCorrupt === undefined || (hasHeader && isCutOff(f, firstCorrupt))) throw error;
    f.lostEnd = error;
    return size;
  }
  onTruncated(new StoreCorruptError({ path, offset: intactEnd, ...problem, lostBytes: Infinity }));
  return intactEnd;
}

/** Whether the record at `offset` reaches beyond the end of its file, as the last one of a truncated file does. */
function isCutOff(f: LogSegmentFile, offset: number): boolean {
  const head = Buffer.alloc(recordHeaderBytes);
  return f.read(head, offset) < head.length || offset + head.readUInt32LE(4) > f.file.size();
}

function checkEnds(files: readonly LogSegmentFile[]): void {
  for (const [i, f] of files.entries()) {
    const before = files[i - 1];
    if (before === undefined) continue;
    const sealedAt = f.header.before;
    if (sealedAt === logStartPosition) continue;
    if (
      f.original &&
      before.original &&
      (sealedAt.segment !== before.last || sealedAt.offset !== before.end) &&
      before.sealed
    )
      throw new StoreCorruptError({
        path: before.path,
        offset: before.end,
        what: `segment does not end where the next one says (${sealedAt.offset})`,
        reason: 'segmentEndMismatch',
      });
  }
}
