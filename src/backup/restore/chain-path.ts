/** Finds the consecutive change segments of a backup chain that follow a base backup. */
import type { Manifest } from '../catalog.ts';
import { contiguousSegmentsAfter } from '../continuous/chain.ts';
import type { ParsedSegmentName } from '../continuous/segment.ts';

/** The store's revision in a backup. It is at least 1, the revision of an empty store, which has no rows. */
export const backupRevision = (manifest: Pick<Manifest, 'revision'>): number => Math.max(1, manifest.revision);

/** Times in segment names have a resolution of one second. */
export const segmentNameResolutionMs = 1000;

/**
 * Returns the index of the first segment that ends after `atMs`; -1 if there is none. The search starts after the last
 * segment that ends by `atMs`, so earlier segments that a wrong clock dated too late are skipped.
 * @param way  consecutive segments after the backup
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
 * The segments of a chain that follow a backup without a gap, in order.
 * @param inexact  see `contiguousSegmentsAfter`
 */
export const segmentsAfter = (
  manifest: Manifest,
  segments: readonly ParsedSegmentName[],
  inexact?: ReadonlySet<string>,
): ParsedSegmentName[] =>
  contiguousSegmentsAfter(segments, backupRevision(manifest), manifest.timeMs - segmentNameResolutionMs, inexact);

/**
 * Returns the first segment after a gap in the recorded changes, or undefined if there is no gap. Changes that a later
 * base backup contains do not count as a gap, since `--keep` removes their segments on purpose.
 * @param segments  segments of one chain, sorted as in `groupSegmentsByChain`
 * @param reached  the last reachable revision
 * @param bases  base backups of the chain, sorted by revision
 */
export function findSegmentAfterGap(
  segments: readonly ParsedSegmentName[],
  reached: number,
  bases: readonly Manifest[],
): ParsedSegmentName | undefined {
  const next = segments.find(({ from }) => from > reached + 1);
  const later = bases.find((base) => backupRevision(base) > reached);
  return next === undefined || (later !== undefined && next.from > backupRevision(later)) ? undefined : next;
}

/**
 * Whether retention (`--keep`) has pruned the changes after a base backup. It removes all segments up to a later base,
 * so this is the case if no segment follows this base, and the next one continues a later base.
 * @param reached  the last revision reachable from the base
 * @param next  the first segment beyond that revision
 */
export const areSegmentsPruned = (
  base: Manifest,
  reached: number,
  bases: readonly Manifest[],
  next: ParsedSegmentName,
): boolean =>
  reached === backupRevision(base) &&
  next.from > reached + 1 &&
  bases.some((one) => segmentsAfter(one, [next]).length > 0);
