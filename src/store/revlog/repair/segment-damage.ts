/**
 * What is known about the corruption of one segment file: its corrupt ranges, the live rows that they held, and intact
 * copies of those rows. Readers use the copies until a rewrite has replaced the file.
 */
import { invariant } from '../../../base/invariant.ts';
import type { Revision } from '../../backend.ts';

/** A row that was live when a corrupt range around it was found. */
export interface DamagedRow extends Revision {
  readonly size: number;
  /** The row's offset, if its segment was never rewritten. */
  readonly position: number;
  /** Undefined until an examination has listed the row. */
  readonly key: Uint8Array | undefined;
  /** The intact record, from another member or from a read that succeeded after all. */
  readonly copy: Buffer | undefined;
  /** The file's `kills` once a compaction has removed the row; Infinity while it is live. */
  readonly killedAt: number;
  /** The range that lists the row. */
  readonly range: DamagedRange | undefined;
}

/** The bytes [from, to) of a segment, which cannot be trusted. They may include intact rows. */
export interface DamagedRange {
  readonly from: number;
  readonly to: number;
  /** In the order of their revisions. Empty if the range held only dead rows and other records. */
  readonly rows: readonly DamagedRow[];
}

type Entry = { -readonly [Field in keyof DamagedRow]: DamagedRow[Field] };

/**
 * - `suspected`: a read has failed, and no examination has ended yet;
 * - `noted`: likewise, but an earlier run of the member found the corruption;
 * - `examined`: the ranges are known;
 * - `unreadable`: the last examination failed, because the file could not be opened or read;
 * - `refused`: since the last examination, a rewrite has not produced the file's live rows.
 */
export type SegmentDamageState = 'suspected' | 'noted' | 'examined' | 'unreadable' | 'refused';

export class SegmentDamage {
  #state: SegmentDamageState;
  /** In ascending order; undefined until the file has been examined. */
  #ranges: readonly DamagedRange[] | undefined;
  /** The file's `kills` when the ranges were found. They do not list rows that had died by then. */
  #killsAtSearch = 0;
  #wasRefused = false;
  #copiedBytes = 0;
  readonly #rows = new Map<string, Entry>();
  /** The live rows that the file did not yield, and those of them that have no copy. */
  readonly #corrupt = new Set<DamagedRow>();
  readonly #missing = new Set<DamagedRow>();

  constructor(state: 'suspected' | 'noted' = 'suspected') {
    this.#state = state;
  }

  get state(): SegmentDamageState {
    return this.#state;
  }

  /** Whether any examination has ended, so that there are ranges. */
  get hasRanges(): boolean {
    return this.#ranges !== undefined;
  }

  /** The size of the copies that other members have sent. */
  get copiedBytes(): number {
    return this.#copiedBytes;
  }

  /** The number of live rows that are corrupt on the disk. */
  get corruptRows(): number {
    return this.#corrupt.size;
  }

  /** Like `corruptRows`, but a file whose losses are uncertain counts as at least one. */
  get unrepairedRows(): number {
    const isUncertain = this.#wasRefused || this.#state === 'noted' || this.#state === 'unreadable';
    return Math.max(this.#corrupt.size, Number(isUncertain));
  }

  /** The live rows without a copy. */
  get missingRows(): ReadonlySet<DamagedRow> {
    return this.#missing;
  }

  /** Whether a rewrite of the file should lose nothing. */
  get isRepairable(): boolean {
    return this.#ranges !== undefined && this.#missing.size === 0 && this.#state !== 'refused';
  }

  find(revision: Revision): DamagedRow | undefined {
    return this.#rows.get(idOf(revision));
  }

  /**
   * The range that contains an offset, for a reader that sees the file as it was after `kills` of its rows had died.
   * Undefined also if that reader may need rows that the range does not list.
   */
  rangeAt(offset: number, kills = Infinity): DamagedRange | undefined {
    if (this.#ranges === undefined || kills < this.#killsAtSearch) return undefined;
    const range = this.#ranges[countRangesBefore(this.#ranges, offset)];
    return range !== undefined && range.from <= offset ? range : undefined;
  }

  /** Returns the entry of a row, which is added if it is new. */
  add(row: Pick<DamagedRow, 'main' | 'sub' | 'size' | 'position'>, key?: Uint8Array): DamagedRow {
    const { main, sub, size, position } = row;
    const id = idOf(row);
    const entry = this.#rows.get(id) ?? { main, sub, size, position, key, ...unlisted };
    this.#rows.set(id, entry);
    if (key === undefined) return entry;
    // The index overrules what a failed read has assumed.
    if (entry.size !== size) this.#dropCopy(entry);
    return Object.assign(entry, { size, position, key });
  }

  /** Notes that a listed row could not be read from the file. */
  markCorrupt(row: DamagedRow): void {
    const entry = this.#entry(row);
    invariant(entry.key !== undefined, 'only a row that the index has listed is corrupt', { main: row.main });
    if (entry.killedAt !== Infinity) return;
    this.#corrupt.add(entry);
    if (entry.copy === undefined) this.#missing.add(entry);
  }

  /** Keeps a row's intact record, which the caller must not change afterwards. */
  setCopy(row: DamagedRow, copy: Buffer, source: 'peer' | 'own'): void {
    const entry = this.#entry(row);
    invariant(copy.length === entry.size, 'a copy is as long as its row', { main: row.main, bytes: copy.length });
    if (entry.copy === undefined && source === 'peer') this.#copiedBytes += copy.length;
    entry.copy = copy;
    this.#missing.delete(entry);
  }

  /** Notes that a compaction has removed a row, as the file's kill number `kills`. */
  markKilled(revision: Revision, kills: number): void {
    const entry = this.#rows.get(idOf(revision));
    if (entry === undefined) return;
    invariant(kills > this.#killsAtSearch, 'the kills of a file go up', { kills });
    entry.killedAt = Math.min(entry.killedAt, kills);
    this.#corrupt.delete(entry);
    this.#missing.delete(entry);
  }

  /** Notes the range that will list a row. The rows of a range must be placed in ascending order. */
  place(row: DamagedRow, range: DamagedRange, previous: DamagedRow | undefined): void {
    const isAscending = previous === undefined || compareRevisions(previous, row) < 0;
    invariant(isAscending, 'the rows of a range ascend', { main: row.main });
    this.#entry(row).range = range;
  }

  /** Takes the result of an examination, which saw the file after `kills` of its rows had died. */
  setRanges(ranges: readonly DamagedRange[], kills: number): void {
    invariant(kills >= this.#killsAtSearch, 'the kills of a file go up', { kills });
    for (const [i, { from, to }] of ranges.entries())
      invariant((ranges[i - 1]?.to ?? 0) <= from && from < to, 'corrupt ranges ascend', { from, to });
    // A read error may have been transient, so that a row of the former ranges is in none now.
    const current = new Set<DamagedRange | undefined>(ranges);
    for (const row of this.#corrupt) {
      if (current.has(row.range)) continue;
      this.#corrupt.delete(row);
      this.#missing.delete(row);
    }
    this.#ranges = ranges;
    this.#killsAtSearch = kills;
    this.#state = 'examined';
  }

  markUnreadable(): void {
    this.#state = 'unreadable';
  }

  markRefused(): void {
    this.#state = 'refused';
    this.#wasRefused = true;
  }

  #dropCopy(entry: Entry): void {
    entry.copy = undefined;
    if (this.#corrupt.has(entry)) this.#missing.add(entry);
  }

  #entry(row: DamagedRow): Entry {
    const entry = this.#rows.get(idOf(row));
    invariant(entry === row, 'the row belongs to this file', { main: row.main, sub: row.sub });
    return entry;
  }
}

const unlisted = { copy: undefined, killedAt: Infinity, range: undefined };

const idOf = ({ main, sub }: Revision): string => `${main}.${sub}`;

function countRangesBefore(ranges: readonly DamagedRange[], offset: number): number {
  let [lo, hi] = [0, ranges.length];
  while (lo < hi) {
    const mid = (lo + hi) >>> 1;
    if ((ranges[mid] as DamagedRange).to <= offset) lo = mid + 1;
    else hi = mid;
  }
  return lo;
}

export function compareRevisions(a: Revision, b: Revision): number {
  return a.main - b.main || a.sub - b.sub;
}
