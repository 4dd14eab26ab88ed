/**
 * Applies `--keep` to the changes between backups. The rule that covers the shortest time decides
 * how far back every moment can be restored: the last 24 hours with `24h,7d,4w`, the last seven
 * days with `7d,4w`. A line keeps its changes of that time, the last base before them, and all
 * later bases.
 *
 * A wrong clock must not remove anything. So a day that is far ahead of all others is ignored until
 * another day near it appears. ("Far" means more than the time covered, and more than two days.)
 * The last base of each line and the changes after it always stay, since nothing else has the
 * line's newest state.
 */
import type { Manifest } from '../catalog.ts';
import type { RetentionRule } from './retention.ts';
import type { StorageFileInfo } from '../storage/storage.ts';
import { RestoreGraph } from '../restore/restore-planner.ts';
import type { ParsedSegmentName } from '../continuous/segment.ts';

const hourMs = 3_600_000;
/**
 * A cluster without changes gets new files only with each base: once a day, unless the user sets
 * another interval.
 */
const aheadMsMin = 2 * 24 * hourMs;
const unitMs: Readonly<Record<RetentionRule['unit'], number>> = {
  h: hourMs,
  d: 24 * hourMs,
  w: 7 * 24 * hourMs,
  y: 366 * 24 * hourMs,
};

export interface ChainRetentionPlan {
  /** Names of the bases to keep. */
  readonly bases: ReadonlySet<string>;
  /**
   * Pieces that can be removed, sorted from oldest to newest. A base that stays contains their
   * changes.
   */
  readonly gone: readonly ParsedSegmentName[];
}

/**
 * @param incomplete  lines with a base whose entry is missing or cannot be read: their changes
 * stay, since that base may need them
 */
export function planChainRetention(
  entries: readonly Manifest[],
  files: readonly StorageFileInfo[],
  rules: readonly RetentionRule[],
  incomplete: ReadonlySet<string> = new Set(),
): ChainRetentionPlan {
  const bases = new Set<string>();
  const gone: ParsedSegmentName[] = [];
  const reachMs = Math.min(...rules.map(({ unit, count }) => count * unitMs[unit]));
  // Keep pieces without a base, since nobody can tell whether they are needed. Their first base may
  // still be in progress.
  const { chains } = new RestoreGraph(entries, files);
  for (const { id: line, segments: pieces, bases: ofLine } of chains) {
    const ofCluster = chains.filter((one) => one.bases[0]?.clusterId === ofLine[0]?.clusterId);
    const newestMs = newestPlausibleTime(
      ofCluster.flatMap((one) => [...one.bases, ...one.segments].map(({ timeMs }) => timeMs)),
      Math.max(reachMs, aheadMsMin),
    );
    const start = findOldestNeededBase(ofLine, pieces, { fromMs: newestMs - reachMs, newestMs });
    if (start === undefined) continue;
    for (const base of ofLine.slice(ofLine.indexOf(start))) bases.add(base.name);
    if (!incomplete.has(line)) for (const piece of pieces) if (piece.to <= start.revision) gone.push(piece);
  }
  return { bases, gone };
}

/**
 * Returns the last base before everything newer than `fromMs`. Goes by the order of revisions, so a
 * single base with a wrong time does no harm.
 * @param bases  sorted by revision
 */
function findOldestNeededBase(
  bases: readonly Manifest[],
  pieces: readonly ParsedSegmentName[],
  { fromMs, newestMs }: { readonly fromMs: number; readonly newestMs: number },
): Manifest | undefined {
  const steps = [
    ...pieces.map(({ to, timeMs }) => ({ revision: to, timeMs, base: undefined })),
    ...bases.map((base) => ({ revision: base.revision, timeMs: base.timeMs, base })),
  ].sort((a, b) => a.revision - b.revision);
  let isYoung = true;
  let first = steps.length;
  for (const [i, { timeMs }] of [...steps.entries()].reverse()) {
    // Ignore a time that cannot be trusted: the next one decides.
    if (timeMs <= newestMs) isYoung = timeMs > fromMs;
    if (isYoung) first = i;
  }
  // A corrupt member's backup may lack data that the changes before it contain.
  const sound = steps.slice(0, first).findLast(({ base }) => base !== undefined && base.corrupt !== true);
  return sound?.base ?? bases[0];
}

/** The newest plausible time: the one before it is not much older. */
function newestPlausibleTime(times: readonly number[], aheadMs: number): number {
  const days = new Map<number, number>();
  for (const timeMs of times)
    days.set(Math.floor(timeMs / unitMs.d), Math.max(timeMs, days.get(Math.floor(timeMs / unitMs.d)) ?? 0));
  const newestFirst = [...days.values()].sort((a, b) => b - a);
  return newestFirst.find((timeMs, i) => timeMs - (newestFirst[i + 1] ?? timeMs) <= aheadMs) ?? 0;
}
