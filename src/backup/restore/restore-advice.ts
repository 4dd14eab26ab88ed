/** Produces advice about the restore plans that were not chosen. Pure. */
import { backupChainId, type Manifest } from '../catalog.ts';
import { backupRevision } from './chain-path.ts';
import { manifestListsAsContained } from '../lineage/containment-proof.ts';
import {
  isCorruptVersusSound,
  sortMisdatedBackupsLast,
  rankRestorePlansByRevision,
  type RestoreGraph,
  type RestorePlan,
  type RestoreTarget,
} from './restore-planner.ts';
import { backupHistoryId, canPositionPrecede } from '../lineage/fingerprint.ts';

/**
 * One line for each piece of advice.
 * @param others  the other plans, best first
 */
export function adviseOnRestorePlan(
  graph: RestoreGraph,
  { atMs, revision }: RestoreTarget,
  base: Manifest,
  others: readonly RestorePlan[],
): string[] {
  const lines: string[] = [];
  if (base.corrupt === true) {
    const sound = others.find((plan) => plan.base.corrupt !== true)?.base;
    lines.push(
      `${describeCorruptSource(base)}${sound ? `; the newest backup from another member is ${sound.name} of ${sound.time}, revision ${sound.revision}` : ''}`,
    );
  }
  if (base.leaderless === true && revision === undefined && backupChainId(base) === undefined)
    lines.push('it comes from a member without a leader, so it may lack writes from before its time');
  if (revision !== undefined) {
    const other = others.find(
      (plan) => backupHistoryId(plan.base) !== backupHistoryId(base) && backupRevision(plan.base) <= revision,
    )?.base;
    if (other !== undefined)
      lines.push(
        `${other.name} of ${other.time} leads to revision ${revision} as well, but in another history of this cluster (from before or after a restore); --backup=${other.name} --revision=${revision} selects that one`,
      );
    return lines;
  }
  const outdated = others.find((plan) => plan.base.leaderless === true && plan.base.timeMs > base.timeMs)?.base;
  if (outdated !== undefined)
    lines.push(
      `${outdated.name} of ${outdated.time} is newer, but comes from a member without a leader, and has fewer writes`,
    );
  const next = others.find((plan) => plan.base.leaderless !== true)?.base;
  const newest = next !== undefined && backupChainId(base) !== undefined && next.timeMs > base.timeMs ? next : base;
  if (newest !== base)
    lines.push(
      `${newest.name} of ${newest.time} is newer, but ${isCorruptVersusSound(newest, base) ? describeCorruptSource(newest) : 'the changes recorded after the selected backup reach a later revision'}`,
    );
  lines.push(...adviseOnClocks(graph, newest, atMs));
  const flags = ({ base, revision }: RestorePlan): string =>
    revision > backupRevision(base) ? `--backup=${base.name} --revision=${revision}` : '--backup';
  const further = findHigherRevisionPlan(graph, base, others);
  if (further !== undefined) {
    const { name, time, host } = further.base;
    lines.push(
      `${name} is older (${time} by the clock of ${host}), but reaches the later revision ${further.revision}; ${flags(further)} selects it`,
    );
  }
  const lost = findDivergedBackup(base, others);
  if (lost !== undefined && lost.entry !== further?.base) {
    const path = graph.pathFrom(lost.entry);
    lines.push(
      `${lost.text} ${lost.entry.name} of ${lost.entry.time}, revision ${path.revision}; ${flags(path)} selects that one`,
    );
  }
  return lines;
}

/** Says that a backup is from a corrupt member, or "may" be if its manifest was rebuilt and so names no member. */
const describeCorruptSource = ({ memberId }: Manifest): string =>
  `it ${memberId === 'unknown' ? 'may come' : 'comes'} from a member whose data differed from that of other members`;

function adviseOnClocks({ entries, nowMs }: RestoreGraph, base: Manifest, atMs: number | undefined): string[] {
  const own = entries.filter((e) => e.clusterId === base.clusterId && e.leaderless !== true);
  const later = own.find(
    (e) =>
      e.timeMs > base.timeMs && e.sha256 !== base.sha256 && (atMs === undefined || manifestListsAsContained(base, e)),
  );
  if (later === undefined)
    return atMs === undefined && base.timeMs > nowMs
      ? [
          `this backup is dated in the future: the clock of ${base.host} or of this machine is wrong, so check \`backup list\` for a newer backup`,
        ]
      : [];
  const { name, host, time } = later;
  const container = [base, ...own].find((e) => manifestListsAsContained(e, later));
  if (container === undefined)
    return [
      `${name} is ignored: it is dated in the future (${time} by the clock of ${host}), and another backup reaches a later revision`,
    ];
  const more = atMs === undefined ? '' : ', so the restored data may contain writes made after --at';
  return [
    `${container === base ? 'this backup' : container.name} contains the data of ${name}, although that backup is dated later (${time} by the clock of ${host}): a clock was wrong${more}`,
  ];
}

/**
 * Finds an older backup that leads to a higher revision, which means that a clock was wrong or the cluster was restored
 * since. Prefers a backup of the same history.
 */
export function findHigherRevisionPlan(
  graph: RestoreGraph,
  base: Manifest,
  others: readonly RestorePlan[],
): RestorePlan | undefined {
  const { revision } = graph.pathFrom(base);
  const isOther = (plan: RestorePlan): number => Number(backupHistoryId(plan.base) !== backupHistoryId(base));
  return others
    .map((plan) => graph.pathFrom(plan.base))
    .filter(
      (plan) => plan.base.timeMs < base.timeMs && plan.revision > revision && !isCorruptVersusSound(plan.base, base),
    )
    .sort((a, b) => isOther(a) - isOther(b) || b.revision - a.revision)[0];
}

/**
 * Finds the newest backup that is older than `base` but from a different history, for example from before a restore.
 * Returns it with a message for the user.
 */
export function findDivergedBackup(
  base: Manifest,
  others: readonly RestorePlan[],
): { readonly entry: Manifest; readonly text: string } | undefined {
  // If `base` is from a corrupt member, a difference from older backups does not show that the cluster was restored.
  if (base.corrupt === true) return undefined;
  const isContinued = (e: Manifest): boolean =>
    backupHistoryId(e) === backupHistoryId(base) || (canPositionPrecede(e, base) && manifestListsAsContained(base, e));
  const older = others
    .map((plan) => plan.base)
    .filter((e) => e.timeMs < base.timeMs && e.corrupt !== true && !isContinued(e));
  const [manifest] = sortMisdatedBackupsLast(older);
  if (manifest === undefined) return undefined;
  const isUnclear = manifest.trace === undefined || base.trace === undefined || canPositionPrecede(manifest, base);
  return {
    entry: manifest,
    text: isUnclear
      ? 'there is no proof that this cluster continues the history of'
      : 'this cluster was recreated or restored after',
  };
}

/** After a base backup has failed, finds another one in the same history from which this revision can be restored. */
export function findFallbackBase(
  graph: RestoreGraph,
  failed: Manifest,
  revision: number,
  isUsable: (base: Manifest) => boolean,
): Manifest | undefined {
  const isSame = (e: Manifest): boolean =>
    backupHistoryId(e) === backupHistoryId(failed) ||
    (backupChainId(e) !== undefined && backupChainId(e) === backupChainId(failed));
  const usable = graph.entries.filter(
    (e) => e.name !== failed.name && isSame(e) && !isCorruptVersusSound(e, failed) && isUsable(e),
  );
  return rankRestorePlansByRevision(graph, usable, revision)[0]?.base;
}
