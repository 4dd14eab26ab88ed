/** Follows the change segments of a chain from a base. */
import type { Manifest } from '../catalog.ts';
import { contiguousSegmentsAfter } from '../continuous/chain.ts';
import type { ParsedSegmentName } from '../continuous/segment.ts';

/** An empty store is at revision 1 and has no rows. */
export const backupRevision = (entry: Pick<Manifest, 'revision'>): number => Math.max(1, entry.revision);

/** Times in the names of pieces have a resolution of one second. */
export const segmentNameResolutionMs = 1000;

/**
 * Index of the first piece that ends after a moment; -1 if there is none. The last piece that ends
 * before the moment decides, so a clock that was wrong for a while does not matter.
 * @param way  consecutive pieces after the backup
 */
export function indexOfSegmentAfterTime(
  way: readonly ParsedSegmentName[],
  { timeMs: sinceMs }: Manifest,
  atMs: number,
): number {
  const last = way.findLastIndex(({ timeMs }) => timeMs <= atMs && timeMs > sinceMs - segmentNameResolutionMs);
  return way.findIndex(({ timeMs }, i) => i > last && timeMs > atMs);
}

/**
 * The pieces of a line that follow a backup without a gap, in order.
 * @param inexact  see `contiguousSegmentsAfter`
 */
export const segmentsAfter = (
  entry: Manifest,
  pieces: readonly ParsedSegmentName[],
  inexact?: ReadonlySet<string>,
): ParsedSegmentName[] =>
  contiguousSegmentsAfter(pieces, backupRevision(entry), entry.timeMs - segmentNameResolutionMs, inexact);

/**
 * The next piece, if changes before it are missing. If a later base has these, they are not missed,
 * since `--keep` removes the changes before a base that stays.
 * @param pieces  pieces of one line, sorted as in `groupSegmentsByChain`
 * @param reached  the last revision that can be reached
 * @param bases  bases of the line, sorted by revision
 */
export function findSegmentAfterGap(
  pieces: readonly ParsedSegmentName[],
  reached: number,
  bases: readonly Manifest[],
): ParsedSegmentName | undefined {
  const next = pieces.find(({ from }) => from > reached + 1);
  const later = bases.find((base) => backupRevision(base) > reached);
  return next === undefined || (later !== undefined && next.from > backupRevision(later)) ? undefined : next;
}

/**
 * Whether `--keep` has removed the changes behind a base. It begins with the oldest ones, so none
 * follow the base, and a later base has them.
 * @param reached  the last revision that can be reached from the base
 */
export const areSegmentsPruned = (base: Manifest, reached: number, bases: readonly Manifest[]): boolean =>
  reached === backupRevision(base) && bases.some((one) => backupRevision(one) > reached);
