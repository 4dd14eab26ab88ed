/**
 * During a salvage, replaces each damaged record of a store's log by an empty one, in memory only:
 * first those that prevent the store from opening, then those of rows. The result is an intact
 * store that every tool can read.
 */
import type { Disk } from '../../base/disk.ts';
import { type Backend, CorruptError } from '../../store/backend.ts';
import {
  isRow,
  keyValueFields,
  recordHeader,
  recordIsSound,
  recordType,
  rowMain,
  rowValue,
  sealRecord,
} from '../../store/revlog/format.ts';
import { provenLength } from '../../store/revlog/salvage.ts';
import type { Salvage } from './salvage.ts';

/** Length of an empty `kills` record: its header and a count of 0. */
const emptyKillsBytes = recordHeader + 4;
/**
 * How far to search for the next intact record when the length of a damaged one is wrong, too: more
 * than any usual request limit.
 */
const searchBytesMax = 16 * 1024 * 1024;

/**
 * @param disk  receives the changes.
 * @throws CorruptError when the damage is not in a record; DiskError
 */
export function openCovered<T>(disk: Disk, open: () => T, salvage: Salvage | undefined): T {
  return salvage === undefined ? open() : repeatedly(disk, open, salvage);
}

/** Reads all rows once, and covers damaged ones. @throws like `openCovered` */
export function coverRows(disk: Disk, store: Pick<Backend, 'scan' | 'lastMain'>, salvage: Salvage): void {
  let reached = 0;
  repeatedly(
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

function repeatedly<T>(disk: Disk, work: () => T, salvage: Salvage): T {
  const covered = new Set<string>();
  for (;;) {
    try {
      return work();
    } catch (error) {
      if (!(error instanceof CorruptError)) throw error;
      const place = `${error.path}:${error.offset}`;
      // This place was already covered, without success.
      if (covered.has(place)) throw error;
      covered.add(place);
      const row = cover(disk, error);
      if (row === undefined) throw error;
      salvage.leftOut(error, row);
    }
  }
}

/**
 * @returns a description of the record, as far as it is known; undefined when nothing could be
 * covered
 */
function cover(disk: Disk, { path, offset }: CorruptError): string | undefined {
  if (disk.stat(path)?.isDirectory !== false) return undefined;
  const file = disk.open(path, { write: true });
  try {
    const b = Buffer.alloc(Math.max(0, Math.min(searchBytesMax, file.size() - offset)));
    const end = file.read(b, offset);
    const length = lengthOf(b, end);
    if (length === undefined) return undefined;
    b.writeUInt32LE(length, 4);
    const row = describe(b);
    b.fill(0, recordHeader, length);
    sealRecord(b, 0, length, recordType.kills);
    file.write(b.subarray(0, length), offset);
    return row;
  } finally {
    file.close();
  }
}

/**
 * The distance to the next intact record. Most often that begins where the damaged one says that it
 * ends.
 */
function lengthOf(b: Buffer, end: number): number | undefined {
  if (end < emptyKillsBytes) return undefined;
  const said = b.readUInt32LE(4);
  if (said >= emptyKillsBytes && (said === end || recordIsSound(b, said, end))) return provenLength(b.subarray(0, said));
  for (let at = emptyKillsBytes; at + recordHeader <= end; at++) {
    // Two bytes of each header are 0, which excludes nearly every position quickly.
    if (b[at + 10] === 0 && b[at + 11] === 0 && recordIsSound(b, at, end)) return at;
  }
  return undefined;
}

function describe(b: Buffer): string {
  if (!isRow(b[8] as number)) return '';
  try {
    return ` (key ${JSON.stringify(Buffer.from(keyValueFields(rowValue(b, 0)).key).toString('utf8'))}, revision ${rowMain(b, 0)})`;
  } catch {
    return '';
  }
}
