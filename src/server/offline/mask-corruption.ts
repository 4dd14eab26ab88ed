/**
 * During a salvage, replaces each damaged record of a store's log by an empty one, in memory only:
 * first those that prevent the store from opening, then those of rows. The result is an intact
 * store that every tool can read.
 */
import type { Disk, DiskFile } from '../../base/disk.ts';
import { type Backend, StoreCorruptError } from '../../store/backend.ts';
import { loadCheckpoint } from '../../store/revlog/checkpoint/checkpoint.ts';
import {
  decodeSegmentTrailer,
  recordHeaderBytes,
  isRecordIntact,
  revlogRecordType,
  writeRecordHeader,
  formatSegmentName,
  trailerRecordBytes,
} from '../../store/revlog/format.ts';
import type { LogBackend } from '../../store/revlog/log-backend.ts';
import {
  identifyCorruptRow,
  isSingleCorruptRecord,
  inferCorruptRecordLength,
} from '../../store/revlog/repair/salvage.ts';
import type { SkippedCorruptionReporter } from './salvage.ts';

/** Length of an empty `kills` record: its header and a count of 0. */
const emptyKillsBytes = recordHeaderBytes + 4;
/** Length of an empty footer: its header and two counts of 0. */
const emptyFooterBytes = recordHeaderBytes + 8;
const unknownContent = 'which may have held other writes and deletions';
/**
 * How far to search for the next intact record when the length of a damaged one is wrong, too: more
 * than any usual request limit.
 */
const searchBytesMax = 16 * 1024 * 1024;

/**
 * Opens the store in `dir`, and reports what it lost besides single records.
 * @param disk  receives the changes.
 * @throws StoreCorruptError when the damage is not in a record; DiskError
 */
export function openStoreMaskingCorruption(
  disk: Disk,
  dir: string,
  open: () => LogBackend,
  salvage: SkippedCorruptionReporter | undefined,
): LogBackend {
  if (salvage === undefined) return open();
  const durable = loadCheckpoint(disk, dir).loaded?.state.end;
  const store = retryMaskingCorruption(disk, open, salvage);
  if (durable !== undefined) {
    // The store cuts off a damaged last commit with its records, since a member has them in its WAL.
    const path = `${dir}/${formatSegmentName(durable.segment, durable.segment, 0)}`;
    const offset = disk.stat(path)?.bytes ?? Infinity;
    const what = `the last commit is damaged; the store ends at revision ${store.lastMain}, without later writes`;
    if (offset < durable.offset) salvage.leftOut(new StoreCorruptError({ path, offset, what }));
  }
  for (const bucket of store.incompleteAtOpen) salvage.incomplete(bucket);
  return store;
}

/** Reads all rows once, and covers damaged ones. @throws like `openStoreMaskingCorruption` */
export function maskCorruptRows(
  disk: Disk,
  store: Pick<Backend, 'scan' | 'lastMain'>,
  salvage: SkippedCorruptionReporter,
): void {
  let reached = 0;
  retryMaskingCorruption(
    disk,
    () => {
      const rows = store.scan(reached, store.lastMain + 1);
      try {
        for (let row = rows.next(); row !== undefined; row = rows.next()) reached = row.main;
      } finally {
        rows.close();
      }
    },
    salvage,
  );
}

function retryMaskingCorruption<T>(disk: Disk, work: () => T, salvage: SkippedCorruptionReporter): T {
  const covered = new Set<string>();
  for (;;) {
    try {
      return work();
    } catch (error) {
      if (!(error instanceof StoreCorruptError)) throw error;
      const place = `${error.path}:${error.offset}`;
      // This place was already covered, without success.
      if (covered.has(place)) throw error;
      covered.add(place);
      const row = maskCorruptRecord(disk, error);
      if (row === undefined) throw error;
      salvage.leftOut(error, row);
    }
  }
}

/**
 * @returns a description of the record, as far as it is known; undefined when nothing could be
 * covered
 */
function maskCorruptRecord(disk: Disk, error: StoreCorruptError): string | undefined {
  const { path, offset } = error;
  if (disk.stat(path)?.isDirectory !== false) return undefined;
  const file = disk.open(path, { write: true });
  try {
    // No record begins at the last byte: this is how a missing trailer is reported.
    if (offset === file.size() - 1) return appendEmptyFooter(file);
    const footer = findFooterAfter(file, offset);
    const b = Buffer.alloc(Math.max(0, Math.min(searchBytesMax, (footer ?? file.size()) - offset)));
    const end = file.read(b, offset);
    if (end < emptyKillsBytes) return undefined;
    // If no intact record follows, the trailer or the scan may know where the rows of the file end.
    const length = findRecordLength(b, end) ?? (offset + end === footer ? end : (error.size ?? b.readUInt32LE(4)));
    if (length < emptyKillsBytes || length > end) return undefined;
    const place = b.subarray(0, length);
    const row = describe(place);
    place.fill(0, recordHeaderBytes);
    writeRecordHeader(place, 0, length, revlogRecordType.kills);
    file.write(place, offset);
    return row;
  } finally {
    file.close();
  }
}

/** Offset of the footer, if the file has a trailer and the footer begins after `offset`. */
function findFooterAfter(file: DiskFile, offset: number): number | undefined {
  const b = Buffer.alloc(trailerRecordBytes);
  file.read(b, Math.max(0, file.size() - b.length));
  const footer = decodeSegmentTrailer(b)?.footer;
  return footer !== undefined && footer > offset ? footer : undefined;
}

/** Ends a rewritten file that lost its footer and trailer with an empty footer, after its last intact record. */
function appendEmptyFooter(file: DiskFile): string {
  const b = Buffer.alloc(file.size());
  file.read(b, 0);
  let at = 0;
  for (;;) {
    const length = isRecordIntact(b, at, b.length)
      ? b.readUInt32LE(at + 4)
      : findRecordLength(b.subarray(at), b.length - at);
    if (length === undefined) break;
    at += length;
  }
  const footer = Buffer.alloc(emptyFooterBytes);
  writeRecordHeader(footer, 0, footer.length, revlogRecordType.footer);
  file.truncate(at);
  file.write(footer, at);
  return `; all from offset ${at} on, ${unknownContent}`;
}

/**
 * The distance to the next intact record. Most often that begins where the damaged one says that it
 * ends.
 */
function findRecordLength(b: Buffer, end: number): number | undefined {
  if (end < emptyKillsBytes) return undefined;
  const said = b.readUInt32LE(4);
  if (said >= emptyKillsBytes && (said === end || isRecordIntact(b, said, end)))
    return inferCorruptRecordLength(b.subarray(0, said));
  for (let at = emptyKillsBytes; at + recordHeaderBytes <= end; at++) {
    // Two bytes of each header are 0, which excludes nearly every position quickly.
    if (b[at + 10] === 0 && b[at + 11] === 0 && isRecordIntact(b, at, end)) return at;
  }
  return undefined;
}

/** Names the row with which a damaged place begins, and says if that is not all. */
function describe(place: Buffer): string {
  const isOne = isSingleCorruptRecord(place);
  const record = Buffer.from(place);
  if (isOne) record.writeUInt32LE(record.length, 4);
  const { key, revision } = identifyCorruptRow(record, 0, { from: 1, to: Infinity });
  if (key === undefined || revision === undefined) return `; ${place.length} bytes, ${unknownContent}`;
  const row = ` (key ${JSON.stringify(Buffer.from(key).toString('utf8'))}, revision ${revision.main})`;
  return isOne ? row : `${row}; ${place.length} bytes, ${unknownContent}`;
}
