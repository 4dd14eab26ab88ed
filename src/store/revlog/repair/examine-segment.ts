/**
 * Finds the corrupt ranges of a segment, and the live rows that they held. Corrupt bytes cannot be trusted to name their
 * rows, so the index is asked for all versions between the intact rows on either side. It is sorted by key, so that
 * takes one pass over all of it.
 */
import type { Revision } from '../../backend.ts';
import { firstKeyIndexPosition, type IndexVersionWithKey, type KeyIndex } from '../../index/key-index.ts';
import { isRecordIntact, isRowRecordType, recordHeaderBytes, rowMainRevision, rowSubRevision } from '../format.ts';
import type { LogSegmentFile } from '../log-file.ts';
import type { SegmentStore } from '../log-store.ts';
import { scanCorruptRange } from './salvage.ts';
import { compareRevisions, type DamagedRange, type DamagedRow, type SegmentDamage } from './segment-damage.ts';

/** The work of one step, which is less than 1 ms. */
const blockBytes = 128 * 1024;
const versionsPerStep = 500;

export interface SegmentExamination {
  readonly log: SegmentStore;
  readonly index: Pick<KeyIndex, 'versionsOf'>;
  readonly file: LogSegmentFile;
  readonly damage: SegmentDamage;
  /** The offset up to which the file's records are on the disk. */
  readonly end: number;
}

/** A corrupt range, and the revisions of the intact rows around it. */
interface Gap {
  readonly from: number;
  to: number;
  readonly after: Revision;
  before: Revision;
  readonly rows: DamagedRow[];
}

/** Yields after each step. @throws DiskError */
export function* examineSegment(examination: SegmentExamination): Generator<void, DamagedRange[]> {
  const gaps = yield* findGaps(examination);
  if (gaps.length > 0) yield* findRows(examination, gaps);
  for (const { rows } of gaps) {
    rows.sort(compareRevisions);
    for (const row of rows) {
      examination.log.copyOf(examination.file, row);
      yield;
    }
  }
  return gaps;
}

function* findGaps({ log, file, end }: SegmentExamination): Generator<void, Gap[]> {
  const read = (from: number, to: number): Buffer => {
    const b = Buffer.alloc(to - from);
    file.read(b, from);
    return b;
  };
  const gaps: Gap[] = [];
  let last: Revision = { main: 0, sub: 0 };
  let gap: Gap | undefined;
  for (let offset = 0; offset < end;) {
    let b = read(offset, Math.min(offset + blockBytes, end));
    const firstBytes = sizeAt(b, 0);
    if (firstBytes > b.length && offset + firstBytes <= end) b = read(offset, offset + firstBytes);
    let at = 0;
    do {
      const isIntact = isRecordIntact(b, at, b.length);
      const isRow = isIntact && isRowRecordType(b[at + 8] as number);
      const row = isRow ? { main: rowMainRevision(b, at), sub: rowSubRevision(b, at) } : undefined;
      if (isIntact && (row === undefined || (file.mayHold(row.main) && compareRevisions(row, last) > 0))) {
        at += sizeAt(b, at);
        if (row === undefined) continue;
        if (gap !== undefined) gap.before = row;
        gap = undefined;
        last = row;
        continue;
      }
      const from = offset + at;
      const to = isIntact
        ? from + sizeAt(b, at)
        : scanCorruptRange(read, () => log.directoryOf(file), { offset: from, end }).next;
      if (gap === undefined) gaps.push((gap = { from, to, after: last, before: { main: Infinity, sub: 0 }, rows: [] }));
      gap.to = to;
      at = to - offset;
    } while (at + recordHeaderBytes <= b.length && at + sizeAt(b, at) <= b.length);
    offset += at;
    yield;
  }
  return gaps;
}

const sizeAt = (b: Buffer, at: number): number => (at + recordHeaderBytes <= b.length ? b.readUInt32LE(at + 4) : 0);

function* findRows({ log, index, file, damage, end }: SegmentExamination, gaps: readonly Gap[]): Generator<void> {
  const mains = { from: gaps[0]?.after.main ?? 0, to: gaps.at(-1)?.before.main ?? 0 };
  let position: typeof firstKeyIndexPosition | undefined = firstKeyIndexPosition;
  while (position !== undefined) {
    const found: IndexVersionWithKey[] = [];
    position = index.versionsOf(mains, position, versionsPerStep, found);
    for (const { key, version } of found) {
      if (log.fileOf(version.segment) !== file || (file.original && version.position >= end)) continue;
      const gap = gaps.find(({ before }) => compareRevisions(version, before) < 0);
      if (gap === undefined || compareRevisions(version, gap.after) <= 0) continue;
      const row = damage.add(version);
      row.key = key;
      gap.rows.push(row);
    }
    yield;
  }
}
