/**
 * What is known about the corruption of one segment file: its corrupt ranges, the live rows that they held, and intact
 * copies of those rows. Readers use the copies until a rewrite has replaced the file.
 */
import type { Revision } from '../../backend.ts';

/** A row that was live when its corruption was found. */
export interface DamagedRow extends Revision {
  readonly size: number;
  /** The row's offset, if its segment was never rewritten. */
  readonly position: number;
  key: Uint8Array | undefined;
  /** The intact record, from another member or from a read that succeeded after all. */
  copy: Buffer | undefined;
  /** The file's `kills` once a compaction has removed the row; Infinity while it is live. */
  killedAt: number;
}

/** The bytes [from, to) of a segment, between two intact records. */
export interface DamagedRange {
  readonly from: number;
  readonly to: number;
  /** In the order of their revisions. Empty if the range held only dead rows and other records. */
  readonly rows: readonly DamagedRow[];
}

export class SegmentDamage {
  /** Undefined until the file has been examined. */
  ranges: readonly DamagedRange[] | undefined;
  /** The file's `kills` when `ranges` was found. The ranges do not list rows that had died by then. */
  killsAtSearch = 0;
  /** Whether the last examination failed, because the file could not be opened or read. */
  isUnreadable = false;
  readonly #rows = new Map<string, DamagedRow>();

  find({ main, sub }: Revision): DamagedRow | undefined {
    return this.#rows.get(`${main}.${sub}`);
  }

  /** Returns the entry of a row, which is added if it is new. */
  add({ main, sub, size, position }: Pick<DamagedRow, 'main' | 'sub' | 'size' | 'position'>): DamagedRow {
    const known = this.find({ main, sub });
    if (known?.size === size && known.position === position) return known;
    const copy = known?.copy?.length === size ? known.copy : undefined;
    const row = { main, sub, size, position, key: undefined, copy, killedAt: Infinity };
    this.#rows.set(`${main}.${sub}`, row);
    return row;
  }

  /**
   * The range that contains an offset, for a reader that sees the file as it was after `kills` of its rows had died.
   * Undefined also if that reader may need rows that the range does not list.
   */
  rangeAt(offset: number, kills = Infinity): DamagedRange | undefined {
    return kills < this.killsAtSearch ? undefined : this.ranges?.find(({ from, to }) => from <= offset && offset < to);
  }

  *liveRows(): Generator<DamagedRow> {
    for (const { rows } of this.ranges ?? []) for (const row of rows) if (row.killedAt === Infinity) yield row;
  }

  /** Whether a rewrite of the file would lose nothing. */
  get isRepairable(): boolean {
    for (const row of this.liveRows()) if (row.copy === undefined) return false;
    return this.ranges !== undefined;
  }
}

export function compareRevisions(a: Revision, b: Revision): number {
  return a.main - b.main || a.sub - b.sub;
}
