/**
 * Applies `--keep` to the changes between backups. The rule with the shortest span sets the point-in-time recovery
 * window: the last 24 hours with `24h,7d,4w`, the last seven days with `7d,4w`. A chain keeps the changes in that
 * window, the last base backup before them, and all later bases.
 *
 * The window ends at the newest file time that is not in the future. A wrong clock must not cause any removal, so the
 * files of a day that is far ahead of all others are ignored until files of a nearby day appear. ("Far" means more than
 * the window, and more than two days.) The last base of each chain and the changes after it are always kept, since
 * nothing else has the chain's newest state.
 */
import type { Manifest } from '../catalog.ts';
import { type RetentionRule, sortNewestFirst } from './retention.ts';
import type { StorageFileInfo } from '../storage/storage.ts';
import { rankByTime, RestoreGraph } from '../restore/restore-planner.ts';
import type { ParsedSegmentName } from '../continuous/segment.ts';

const hourMs = 3_600_000;
/**
 * Minimum lead for a timestamp to count as "far ahead", ms. A gap of one day is normal: an idle cluster gets new files
 * only with each base backup, by default once a day.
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
  /** Segments that can be removed, oldest first. A retained base backup contains their changes. */
  readonly expired: readonly ParsedSegmentName[];
  /** Names of the bases that are kept only because they are the last of a chain that ended before the window. */
  readonly outlived: ReadonlySet<string>;
}

/**
 * @param incomplete  chains with a base backup whose manifest is missing or unreadable. Their changes are kept, since
 * that base may need them
 */
export function planChainRetention(
  manifests: readonly Manifest[],
  files: readonly StorageFileInfo[],
  rules: readonly RetentionRule[],
  incomplete: ReadonlySet<string> = new Set(),
  nowMs = Infinity,
): ChainRetentionPlan {
  const graph = new RestoreGraph(manifests, files, nowMs);
  const bases = new Set(graph.orphanedChains.flatMap((chain) => chain.bases.map(({ name }) => name)));
  const expired: ParsedSegmentName[] = [];
  const outlived = new Set<string>();
  const reachMs = Math.min(...rules.map(({ unit, count }) => count * unitMs[unit]));
  // `chains` omits chains without a base backup, so their segments are kept: the first base may still be in progress.
  const { chains } = graph;
  for (const { id: chainId, segments, bases: chainBases } of chains) {
    const ofCluster = chains.filter((one) => one.bases[0]?.clusterId === chainBases[0]?.clusterId);
    const newestMs = newestPlausibleTime(
      ofCluster
        .flatMap((one) => [...one.bases, ...one.segments].map(({ timeMs }) => timeMs))
        .filter((ms) => ms <= nowMs),
      Math.max(reachMs, aheadMsMin),
    );
    const start = findOldestNeededBase(graph, chainBases, segments, { fromMs: newestMs - reachMs, newestMs });
    if (start === undefined) continue;
    for (const base of chainBases.slice(chainBases.indexOf(start))) bases.add(base.name);
    if ([...chainBases, ...segments].every(({ timeMs }) => timeMs < newestMs - reachMs)) outlived.add(start.name);
    if (!incomplete.has(chainId))
      for (const segment of segments) if (segment.to <= start.revision) expired.push(segment);
  }
  return { bases, expired, outlived };
}

/**
 * Returns the base backup from which the planner would restore the moment `fromMs`. Offers it only the bases that precede
 * all newer segments and bases in revision order, so a single base with a wrong time does no harm.
 * @param bases  sorted by revision
 */
function findOldestNeededBase(
  graph: RestoreGraph,
  bases: readonly Manifest[],
  segments: readonly ParsedSegmentName[],
  { fromMs, newestMs }: { readonly fromMs: number; readonly newestMs: number },
): Manifest | undefined {
  const steps = [
    ...segments.map(({ to, timeMs }) => ({ revision: to, timeMs, base: undefined })),
    ...bases.map((base) => ({ revision: base.revision, timeMs: base.timeMs, base })),
  ].sort((a, b) => a.revision - b.revision);
  let isRecent = true;
  let first = steps.length;
  for (const [i, { timeMs }] of [...steps.entries()].reverse()) {
    // A file dated after `newestMs` has a wrong time, so treat it like the next file in revision order.
    if (timeMs <= newestMs) isRecent = timeMs > fromMs;
    if (isRecent) first = i;
  }
  // Skip base backups from corrupt members. They may lack data, so they cannot replace the changes before them.
  const sound = steps.slice(0, first).flatMap(({ base }) => (base === undefined || base.corrupt === true ? [] : base));
  return rankByTime(graph, sortNewestFirst(sound), fromMs)[0]?.base ?? bases[0];
}

/** The newest plausible time, meaning one that is not far ahead of the time before it. */
function newestPlausibleTime(times: readonly number[], aheadMs: number): number {
  const days = new Map<number, number>();
  for (const timeMs of times)
    days.set(Math.floor(timeMs / unitMs.d), Math.max(timeMs, days.get(Math.floor(timeMs / unitMs.d)) ?? 0));
  const newestFirst = [...days.values()].sort((a, b) => b - a);
  return newestFirst.find((timeMs, i) => timeMs - (newestFirst[i + 1] ?? timeMs) <= aheadMs) ?? 0;
}
