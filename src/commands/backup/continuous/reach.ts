/**
 * Finds out up to which state a backup and the changes after it can be restored. A backup that was
 * made by hand beside a continuous one has no changes of its own, while an earlier base may lead
 * further.
 *
 * All bases of a line belong to the history that its changes describe. So each base, together with
 * the changes after it, leads to the same states. Within a history, the revision tells which state
 * is later. The time is compared only between histories. A backup of a corrupt member never
 * replaces a sound one.
 */
import type { Catalogue, Entry } from '../catalogue.ts';
import { clocksDifferMs } from '../make.ts';
import type { Stored } from '../place.ts';
import { areOne, historyId } from '../trace.ts';
import { linesIn, piecesBehind } from './line.ts';
import type { PieceName } from './piece.ts';

/** An empty store is at revision 1 and has no rows. */
export const revisionOf = (entry: Pick<Entry, 'revision'>): number => Math.max(1, entry.revision);

/** Times in the names of pieces have a resolution of one second. */
export const nameStepMs = 1000;

/**
 * Index of the first piece that ends after a moment; -1 if there is none. The last piece that ends
 * before the moment decides, so a clock that was wrong for a while does not matter.
 * @param way  consecutive pieces after the backup
 */
export function nextAfter(way: readonly PieceName[], { timeMs: sinceMs }: Entry, atMs: number): number {
  const last = way.findLastIndex(({ timeMs }) => timeMs <= atMs && timeMs > sinceMs - nameStepMs);
  return way.findIndex(({ timeMs }, i) => i > last && timeMs > atMs);
}

/**
 * The pieces of a line that follow a backup without a gap, in order.
 * @param inexact  see `piecesBehind`
 */
export const wayFrom = (entry: Entry, pieces: readonly PieceName[], inexact?: ReadonlySet<string>): PieceName[] =>
  piecesBehind(pieces, revisionOf(entry), entry.timeMs - nameStepMs, inexact);

/**
 * The next piece, if changes before it are missing. If a later base has these, they are not missed,
 * since `--keep` removes the changes before a base that stays.
 * @param pieces  pieces of one line, sorted as in `linesIn`
 * @param reached  the last revision that can be reached
 * @param bases  bases of the line, sorted by revision
 */
export function behindGap(pieces: readonly PieceName[], reached: number, bases: readonly Entry[]): PieceName | undefined {
  const next = pieces.find(({ from }) => from > reached + 1);
  const later = bases.find((base) => revisionOf(base) > reached);
  return next === undefined || (later !== undefined && next.from > revisionOf(later)) ? undefined : next;
}

/**
 * Whether `--keep` has removed the changes behind a base. It begins with the oldest ones, so none
 * follow the base, and a later base has them.
 * @param reached  the last revision that can be reached from the base
 */
export const isPruned = (base: Entry, reached: number, bases: readonly Entry[]): boolean =>
  reached === revisionOf(base) && bases.some((one) => revisionOf(one) > reached);

/** Whether another machine may have backed up the same cluster just before `later`: see `areOne`. */
function mayBePair({ trace: a, ...earlier }: Entry, { trace: b, ...later }: Entry): boolean {
  const apartMs = later.timeMs - earlier.timeMs;
  if (a === undefined || b === undefined || earlier.clusterId !== later.clusterId || apartMs < 0 || apartMs > clocksDifferMs) return false;
  const [first, second] = [
    { ...earlier, trace: a },
    { ...later, trace: b },
  ];
  return areOne(first, second) || areOne(second, first);
}

export class Reach {
  readonly #lines: ReadonlyMap<string, readonly PieceName[]>;
  readonly #nowMs: number;

  /** @param nowMs  times after this are in the future, so they are ignored */
  constructor(files: readonly Stored[], nowMs = Infinity) {
    this.#lines = linesIn(files);
    this.#nowMs = nowMs;
  }

  /** The files of changes that follow a backup without a gap, in order. */
  way(entry: Entry): readonly PieceName[] {
    return entry.line === undefined ? [] : wayFrom(entry, this.#lines.get(entry.line) ?? []);
  }

  /** The last revision that can be restored from a backup. */
  of(entry: Entry): number {
    return this.#end(entry).revision;
  }

  /** Whether the backup, or the changes after it, contain the state at a revision. */
  leadsTo(revision: number, entry: Entry): boolean {
    return revisionOf(entry) <= revision && revision <= this.of(entry);
  }

  /** Follows the changes up to the first file that ends after the given time. */
  #end(entry: Entry, atMs = Infinity): { readonly revision: number; readonly timeMs: number } {
    const way = this.way(entry);
    // Without a next piece, the index is -1, which selects the last one.
    const last = way.at(nextAfter(way, entry, atMs));
    let latestMs = entry.timeMs;
    for (const piece of way) {
      if (piece.timeMs <= this.#nowMs) latestMs = Math.max(latestMs, piece.timeMs);
      if (piece === last) break;
    }
    return { revision: last?.to ?? revisionOf(entry), timeMs: latestMs };
  }

  /**
   * Returns the newest backup of the same history whose changes lead to a later state than the
   * chosen one; if there is none, the chosen one. If that is of a corrupt member, a sound backup
   * whose changes lead equally far is better.
   *
   * Two machines that make the first backups at the same moment begin a history each. The other
   * history counts only if its changes went on for longer, which those of a lost cluster never do.
   */
  latest({ entries }: Catalogue, chosen: Entry, atMs = Infinity): Entry {
    let [latest, end] = [chosen, this.#end(chosen, atMs)];
    for (const one of entries) {
      const isSame = historyId(one) === historyId(chosen);
      const isSounder = latest.corrupt === true && one.corrupt !== true;
      if (one.line === undefined || one.timeMs > atMs || !(isSame || mayBePair(one, chosen))) continue;
      if ((one.corrupt === true && latest.corrupt !== true) || (end.timeMs > atMs && !isSounder)) continue;
      const its = this.#end(one, atMs);
      if (!isSame && its.timeMs <= end.timeMs) continue;
      // If a member was forced to continue from an older state, the changes of an earlier run may
      // have higher revisions although they are older.
      const slackMs = latest.line === undefined ? clocksDifferMs : 0;
      const isLater = its.revision > end.revision && (its.timeMs + slackMs > end.timeMs || end.timeMs > this.#nowMs);
      if (isLater || (isSounder && its.revision >= end.revision)) [latest, end] = [one, its];
    }
    return latest;
  }

  /** The flags that select a backup with all changes after it. */
  flagsFor(entry: Entry): string {
    const last = this.of(entry);
    return last > revisionOf(entry) ? `--backup=${entry.name} --revision=${last}` : '--backup';
  }
}
