/** Decides from the catalog alone how recent the newest restorable state is, and whether its recorder is stalled. */
import { formatDuration } from '../base/duration.ts';
import { clockSkewToleranceMs } from '../base/text/time.ts';
import type { Manifest } from './catalog.ts';
import type { RecoveryWindow } from './restore/recovery-windows.ts';

export interface BackupFreshness {
  /** All changes up to this time and revision can be restored. */
  readonly untilMs: number;
  readonly revision: number;
}

/**
 * @param latestMs  later times are ignored: they come from a wrong clock and would hide a stopped job
 * @returns undefined if there is no backup with a plausible time from a member with a leader
 */
export function assessBackupFreshness(
  manifests: readonly Pick<Manifest, 'timeMs' | 'revision' | 'leaderless'>[],
  spans: readonly Pick<RecoveryWindow, 'until' | 'to'>[],
  latestMs: number,
): BackupFreshness | undefined {
  // Chains are listed first and the sort is stable, so a chain without changes wins a tie with its own base backup.
  const states: BackupFreshness[] = [
    ...spans.map(({ until, to }) => ({ untilMs: Date.parse(until), revision: to })),
    ...manifests.filter((e) => e.leaderless !== true).map(({ timeMs, revision }) => ({ untilMs: timeMs, revision })),
  ];
  return states.filter(({ untilMs }) => untilMs <= latestMs).sort((a, b) => b.untilMs - a.untilMs)[0];
}

/**
 * The ids of clusters that were backed up during the same period, so that one's backups would hide that the other's have
 * stopped. A restored cluster only follows its predecessor.
 * @param latestMs  as in `assessBackupFreshness`
 */
export function findConcurrentClusters(
  manifests: readonly Pick<Manifest, 'clusterId' | 'timeMs'>[],
  spans: readonly Pick<RecoveryWindow, 'clusterId' | 'until'>[],
  latestMs: number,
): string[] {
  const periods = new Map<string, { fromMs: number; toMs: number }>();
  for (const { clusterId, timeMs } of manifests.filter((e) => e.timeMs <= latestMs)) {
    const period = periods.getOrInsert(clusterId, { fromMs: timeMs, toMs: timeMs });
    [period.fromMs, period.toMs] = [Math.min(period.fromMs, timeMs), Math.max(period.toMs, timeMs)];
  }
  for (const { clusterId, until } of spans) {
    const [period, untilMs] = [periods.get(clusterId), Date.parse(until)];
    if (period !== undefined && untilMs <= latestMs)
      period.toMs = Math.max(period.toMs, untilMs - clockSkewToleranceMs);
  }
  return [...periods]
    .filter(([, a]) => periods.values().some((b) => a !== b && a.fromMs < b.toMs && b.fromMs < a.toMs))
    .map(([clusterId]) => clusterId);
}

/** @param problem  why a stalled recorder stores no later changes */
export function describeBackupFreshness(
  state: BackupFreshness | undefined,
  { nowMs, ageMsMax }: { readonly nowMs: number; readonly ageMsMax: number },
  problem?: string,
): { readonly isOk: boolean; readonly text: string } {
  if (state === undefined)
    return {
      isOk: false,
      text: 'all backups are dated in the future: check the clocks of this machine and of the machine that runs the backup job',
    };
  const ageMs = Math.max(0, nowMs - state.untilMs);
  const facts = `stored up to ${new Date(state.untilMs).toISOString()} (${formatDuration(Math.round(ageMs / 1000) * 1000)} ago), revision ${state.revision}`;
  if (problem !== undefined) return { isOk: false, text: `stalled: ${facts}; no later changes are stored: ${problem}` };
  return ageMs > ageMsMax
    ? { isOk: false, text: `too old: ${facts}; check the backup job` }
    : { isOk: true, text: `fresh: ${facts}` };
}
