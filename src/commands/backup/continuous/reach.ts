/** Follows the change segments of a chain from a base. */
import type { Entry } from '../catalogue.ts';
import { piecesBehind } from './line.ts';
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
