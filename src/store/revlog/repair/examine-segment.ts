/**
 * Finds the corrupt ranges of a segment, and the live rows that they held. Corrupt bytes cannot be trusted to name their
 * rows, and neither can the intact records of a misplaced block. So the index decides: each of its rows must be either
 * outside the ranges, as the index describes it, or listed by the range where it belongs.
 */
import type { IndexVersionWithKey, KeyIndex } from '../../index/key-index.ts';
import { isRecordIntact, isRowRecordType, recordHeaderBytes, rowMainRevision, rowSubRevision } from '../format.ts';
import type { LogSegmentFile } from '../log-file.ts';
import type { SegmentStore } from '../log-store.ts';
import { RowInventory, visitIndexedRows } from './row-inventory.ts';
import { misplacedBytesMax, scanCorruptRange } from './salvage.ts';
import { compareRevisions, type DamagedRange, type DamagedRow, type SegmentDamage } from './segment-damage.ts';

/** The work of one step, which is less than 1 ms. */
const blockBytes = 128 * 1024;
const rowsPerStep = 2000;
/** After this many walks that disagree with the index, the whole file is one range. */
const walksMax = 3;

export interface SegmentExamination {
  readonly log: SegmentStore;
  readonly index: Pick<KeyIndex, 'versionsOf'>;
  readonly file: LogSegmentFile;
  readonly damage: SegmentDamage;
  /** The offset up to which the file's records are on the disk. */
  readonly end: number;
}

/** The bytes [from, to) of the file. */
interface Span {
  from: number;
  to: number;
}

interface Gap extends Span {
  rows: DamagedRow[];
}

interface Walk {
  /** The rows outside the gaps, live or dead. */
  readonly trusted: RowInventory;
  /** In ascending order, by the number of trusted rows before them. */
  readonly gaps: Map<number, Gap>;
}

/** Yields after each step. @throws DiskError */
export function* examineSegment(examination: SegmentExamination): Generator<void, DamagedRange[]> {
  const doubted: Span = { from: Infinity, to: 0 };
  for (let walks = 1; ; walks++) {
    const walk = yield* findGaps(examination, doubted);
    const isAgreed = yield* listRows(examination, walk, doubted);
    if (!isAgreed && walks <= walksMax) {
      if (walks === walksMax) Object.assign(doubted, { from: 0, to: examination.end });
      continue;
    }
    for (const gap of walk.gaps.values()) yield* readRows(examination, gap);
    return [...walk.gaps.values()];
  }
}

function* findGaps({ log, file, end }: SegmentExamination, doubted: Span): Generator<void, Walk> {
  const read = (from: number, to: number): Buffer => {
    const b = Buffer.alloc(to - from);
    file.read(b, from);
    return b;
  };
  const [trusted, gaps] = [new RowInventory(), new Map<number, Gap>()];
  let last: { readonly gap: Gap; readonly rank: number } | undefined;
  const addGap = (from: number, to: number): void => {
    // What lies between two nearby faults may be the inside of one misplaced write.
    if (last !== undefined && from - last.gap.to <= misplacedBytesMax) trusted.truncate(last.rank);
    if (last?.rank !== trusted.count) last = { gap: { from, to, rows: [] }, rank: trusted.count };
    last.gap.to = to;
    gaps.set(last.rank, last.gap);
  };
  for (let offset = 0; offset < end;) {
    let b = read(offset, Math.min(offset + blockBytes, end));
    const firstBytes = sizeAt(b, 0);
    if (firstBytes > b.length && offset + firstBytes <= end) b = read(offset, offset + firstBytes);
    const directory = log.directoryOf(file);
    let at = 0;
    do {
      const from = offset + at;
      if (!isRecordIntact(b, at, b.length)) {
        const { next } = scanCorruptRange(read, () => directory, { offset: from, end });
        addGap(from, next);
        at = next - offset;
        continue;
      }
      const to = from + sizeAt(b, at);
      if (from < doubted.to && to > doubted.from) addGap(from, to);
      else if (isRowRecordType(b[at + 8] as number)) {
        const [main, sub] = [rowMainRevision(b, at), rowSubRevision(b, at)];
        if (file.mayHold(main) && trusted.isNext(main, sub) && directory.allows(main, sub, from))
          trusted.add(b, at, from);
        else addGap(from, to);
      }
      at = to - offset;
    } while (at + recordHeaderBytes <= b.length && at + sizeAt(b, at) <= b.length);
    offset += at;
    yield;
  }
  return { trusted, gaps };
}

const sizeAt = (b: Buffer, at: number): number => (at + recordHeaderBytes <= b.length ? b.readUInt32LE(at + 4) : 0);

/**
 * Adds the index's rows to the gaps.
 * @returns false if the trusted rows differ from the index. `doubted` then includes the differences
 */
function* listRows(examination: SegmentExamination, { trusted, gaps }: Walk, doubted: Span): Generator<void, boolean> {
  const { log, index, file, damage, end } = examination;
  let isAgreed = true;
  // An index that was rebuilt from a corrupt file may have a revision twice.
  const listed = new Set<DamagedRow | undefined>();
  const doubt = (i: number): void => {
    isAgreed = false;
    doubted.from = Math.min(doubted.from, i > 0 ? trusted.offset(i - 1) : 0);
    doubted.to = Math.max(doubted.to, i + 1 < trusted.count ? trusted.offset(i + 1) : end);
  };
  const isDead = (i: number): boolean => {
    const { unplacedDead } = file;
    if (log.isDead(file, trusted.offset(i))) return true;
    return unplacedDead?.has(trusted.revision(i).main, trusted.revision(i).sub, Infinity) === true;
  };
  const isSame = (i: number, row: IndexVersionWithKey): boolean =>
    trusted.matches(i, row) && (!file.original || trusted.offset(i) === row.version.position) && !isDead(i);
  yield* visitIndexedRows(index, [file], (row) => {
    const { key, version } = row;
    if (file.original && version.position >= end) return;
    const i = trusted.indexOf(version);
    if (i >= 0) return isSame(i, row) ? trusted.confirm(i) : doubt(i);
    const rank = trusted.rank(version);
    const gap = gaps.get(rank);
    if (gap === undefined) doubt(rank);
    else if (!listed.has(damage.find(version))) {
      const entry = damage.add(version, key);
      listed.add(entry);
      gap.rows.push(entry);
    }
  });
  for (let i = 0; i < trusted.count; i++) {
    if (!trusted.isConfirmed(i) && !isDead(i)) doubt(i);
    if (i % rowsPerStep === 0) yield;
  }
  return isAgreed;
}

/** Sorts the rows of a gap, and finds out which of them the file still yields. */
function* readRows({ log, file, damage }: SegmentExamination, gap: Gap): Generator<void, void> {
  gap.rows = yield* sortRows(gap.rows);
  for (const [i, row] of gap.rows.entries()) {
    damage.place(row, gap, gap.rows[i - 1]);
    const record = log.readListedRow(file, row);
    if (record !== undefined) damage.setCopy(row, record, 'own');
    else {
      damage.markCorrupt(row);
      log.copyFromMemory(file, row);
    }
    yield;
  }
}

/** A merge sort, since a range may have a million rows. */
function* sortRows(rows: DamagedRow[]): Generator<void, DamagedRow[]> {
  if (rows.length <= rowsPerStep) {
    yield;
    return rows.sort(compareRevisions);
  }
  const left = yield* sortRows(rows.slice(0, rows.length >>> 1));
  const right = yield* sortRows(rows.slice(left.length));
  for (let [i, l, r] = [0, 0, 0]; i < rows.length; i++) {
    const [a, b] = [left[l], right[r]];
    const isLeft = b === undefined || (a !== undefined && compareRevisions(a, b) < 0);
    rows[i] = (isLeft ? left[l++] : right[r++]) as DamagedRow;
    if (i % rowsPerStep === 0) yield;
  }
  return rows;
}
