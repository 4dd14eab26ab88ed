/** Selects the backups that tell one cluster's past, also across rescues. Pure. */
import { inferRevisionBumps } from '../../api/revision-bump.ts';
import { backupChainId, type Manifest } from '../catalog.ts';
import { ContainedBackupSet } from './containment-proof.ts';
import { backupHistoryId } from './fingerprint.ts';

export interface HistoryPart {
  /** Sorted by revision. */
  readonly backups: readonly Manifest[];
  /** Changes after this revision were lost in the recovery that followed. */
  readonly lastRevision: number;
}

/** The history of `newest`, preceded by those from which it was recovered with a raised revision. */
export function listHistoryParts(
  entries: readonly Manifest[],
  newest: Manifest,
  lastRevision = Infinity,
): HistoryPart[] {
  const isOwn = (e: Manifest): boolean => backupHistoryId(e) === backupHistoryId(newest);
  // A chain's first base backup may have another history id although it belongs to the same cluster; see
  // `restore-planner.ts`.
  const chains = new Set(entries.filter(isOwn).flatMap((e) => backupChainId(e) ?? []));
  const same = entries.filter((e) => isOwn(e) || chains.has(backupChainId(e) ?? ''));
  const sound = same.filter((e) => e.corrupt !== true);
  const backups = (sound.length > 0 ? sound : same).sort((a, b) => a.revision - b.revision);
  const [first = newest] = backups;
  const contained = new ContainedBackupSet(entries);
  contained.addContentOf(first);
  const [before] = entries
    .filter((e) => e.clusterId === newest.clusterId && !same.includes(e) && contained.has(e))
    .sort((a, b) => b.revision - a.revision);
  const isRaised = before !== undefined && inferRevisionBumps(before.revision, first.revision) > 0;
  const earlier = isRaised ? listHistoryParts(entries, before, findLastKeptRevision(before, first)) : [];
  return [...earlier, { backups, lastRevision }];
}

/** A recovery compacts the history at the raised revision. A promotion compacts nothing, and loses no change. */
function findLastKeptRevision(before: Manifest, after: Manifest): number {
  if (after.trace === undefined) return before.revision;
  const bumps = inferRevisionBumps(before.revision, after.trace.compacted);
  return bumps === 0 ? Infinity : Math.max(before.revision, after.trace.compacted - bumps);
}
