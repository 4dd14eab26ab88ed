/**
 * Decides what to restore. Pure: it sees only the catalog and the names of the files.
 *
 * Backups and change segments are immutable, and each covers revisions of one history. A restore is
 * a path through them: a base, then consecutive segments of its chain. `planRestore` ranks all
 * paths. The first one is restored, and all advice to the user comes from the others.
 */
import { clockSkewToleranceMs } from '../../store/times/select-revision.ts';
import { BackupError } from '../backup-error.ts';
import { backupChainId, type Manifest } from '../catalog.ts';
import { groupSegmentsByChain } from '../continuous/chain.ts';
import type { ParsedSegmentName } from '../continuous/segment.ts';
import { indexOfSegmentAfterTime, backupRevision, segmentsAfter } from './chain-path.ts';
import { clockSkewWarningMs } from '../take-backup.ts';
import type { StorageFileInfo } from '../storage/storage.ts';
import { ContainedBackupSet } from '../lineage/containment-proof.ts';
import { backupHistoryId, canPositionPrecede } from '../lineage/fingerprint.ts';

export interface RestoreTarget {
  /** The time or revision to restore. If neither is set, the newest state is restored. */
  readonly atMs?: number | undefined;
  readonly revision?: number | undefined;
  /** Required if the location has backups of several clusters; otherwise empty. */
  readonly clusterId: string;
}

export interface RestorePlan {
  readonly base: Manifest;
  /**
   * The last revision that the plan reaches. For a target time, the last revision of the segment that contains that
   * time.
   */
  readonly revision: number;
  /** The latest time among the plan's base backup and segments, ignoring segments dated in the future. */
  readonly timeMs: number;
}

export interface BackupChain {
  readonly id: string;
  /** The base backups and the change segments are both sorted by revision. */
  readonly bases: readonly Manifest[];
  readonly segments: readonly ParsedSegmentName[];
}

export class RestoreGraph {
  /** Sorted from newest to oldest. */
  readonly entries: readonly Manifest[];
  /** The current time. Any later timestamp must come from a wrong clock. */
  readonly nowMs: number;
  readonly #segments: ReadonlyMap<string, readonly ParsedSegmentName[]>;

  constructor(manifests: readonly Manifest[], files: readonly StorageFileInfo[], nowMs = Infinity) {
    this.entries = manifests;
    this.nowMs = nowMs;
    this.#segments = groupSegmentsByChain(files);
  }

  /** The chains that have a base. */
  get chains(): BackupChain[] {
    return [...new Set(this.entries.flatMap((e) => backupChainId(e) ?? []))].map((id) => ({
      id,
      bases: this.entries
        .filter((e) => backupChainId(e) === id)
        .sort((a, b) => a.revision - b.revision || a.timeMs - b.timeMs),
      segments: this.#segments.get(id) ?? [],
    }));
  }

  /** The plan that restores `base` and its consecutive segments, up to the first one that ends after `atMs`. */
  pathFrom(base: Manifest, atMs = Infinity): RestorePlan {
    const segments = segmentsAfter(base, this.#segments.get(backupChainId(base) ?? '') ?? []);
    const path = segments.slice(0, indexOfSegmentAfterTime(segments, base, atMs) + 1 || undefined);
    const timeMs = path.reduce(
      (latest, one) => (one.timeMs <= this.nowMs ? Math.max(latest, one.timeMs) : latest),
      base.timeMs,
    );
    return { base, revision: path.at(-1)?.to ?? backupRevision(base), timeMs };
  }

  /** A chain's recovery windows, oldest first: the longest spans without a gap, in which any moment can be restored. */
  windows({ bases }: BackupChain): RestorePlan[] {
    const windows: RestorePlan[] = [];
    for (const base of bases)
      if (backupRevision(base) > (windows.at(-1)?.revision ?? 0)) windows.push(this.pathFrom(base));
    return windows;
  }

  /**
   * The chains that no manifest names, each with the backups from which its changes could be restored. A manifest that
   * was rebuilt without the chain state file does not say that its backup is a base.
   */
  get orphanedChains(): BackupChain[] {
    return [...this.#segments]
      .filter(([id]) => !this.entries.some((e) => backupChainId(e) === id))
      .map(([id, segments]) => ({
        id,
        bases: this.entries
          .filter((e) => backupChainId(e) === undefined && segmentsAfter(e, segments).length > 0)
          .sort((a, b) => a.revision - b.revision),
        segments,
      }));
  }
}

/**
 * Returns the possible plans for restoring the target, best first.
 * @param location  name of the backup location, for messages
 * @throws BackupError if no plan reaches the target, or if it is unclear which of several clusters is meant
 */
export function planRestore(
  graph: RestoreGraph,
  target: RestoreTarget,
  location: string,
): [RestorePlan, ...RestorePlan[]] {
  const { atMs, revision, clusterId } = target;
  const manifests = graph.entries.filter((e) => clusterId === '' || e.clusterId === clusterId);
  const [best, ...others] =
    revision === undefined
      ? rankByTime(graph, manifests, atMs)
      : rankRestorePlansByRevision(graph, manifests, revision);
  if (best === undefined) {
    if (revision !== undefined)
      throw new BackupError(
        `no backup leads to revision ${revision}`,
        '`backup list` shows which revisions can be restored',
        { reason: 'revisionNotBackedUp' },
      );
    const oldest = manifests.at(-1);
    if (oldest !== undefined)
      throw new BackupError(`no backup in ${location} is old enough: the oldest is from ${oldest.time}`, undefined, {
        reason: 'noBackupOldEnough',
      });
    throw new BackupError(
      `no backup${graph.entries.length === 0 ? '' : ` of the cluster ${clusterId}`} in ${location}`,
      undefined,
      { reason: 'noBackups' },
    );
  }
  const bases = [best, ...others].map(({ base }) => base);
  // Count all clusters, since the user may mean one whose backups do not reach the target.
  const clusters = new Set(manifests.map((e) => e.clusterId)).size;
  if (clusters > 1) {
    const firsts = bases.filter((e, i) => bases.findIndex((one) => one.clusterId === e.clusterId) === i);
    const flags = firsts.map((e) => `--cluster-id=${e.clusterId} (${e.name} by ${e.host})`).join(' or ');
    const which =
      revision !== undefined
        ? ` that leads to revision ${revision}`
        : atMs !== undefined
          ? ' that had a backup at that time'
          : '';
    throw new BackupError(`${location} has backups of ${clusters} clusters`, `choose one${which}: ${flags}`, {
      reason: 'ambiguousCluster',
    });
  }
  const twin = revision === undefined ? findSameIdClusterBackup(best.base, manifests, atMs) : undefined;
  if (twin !== undefined)
    throw new BackupError(
      `${location} has backups of several clusters with the id ${twin.clusterId}`,
      `select one with --backup; the newest backups of two of them are ${best.base.name} by ${best.base.host}, ${twin.name} by ${twin.host}`,
      { reason: 'ambiguousHistory' },
    );
  return [best, ...others];
}

/** Whether a backup still contains the state at an earlier revision. */
export const backupContainsRevision = (e: Manifest, revision: number): boolean =>
  e.revision > revision && e.trace !== undefined && e.trace.compacted <= revision;

/**
 * Ranks the plans that can restore `revision`, best first. A restored cluster reuses revision numbers, so backups from
 * the newest cluster history come first. Within a history, the nearest backup before the revision comes first, then the
 * nearest one after it. Backups of corrupt members come last in their history.
 */
export function rankRestorePlansByRevision(
  graph: RestoreGraph,
  manifests: readonly Manifest[],
  revision: number,
): RestorePlan[] {
  const histories = [...new Set(manifests.map(backupHistoryId))];
  const before = manifests.filter((e) => backupRevision(e) <= revision && revision <= graph.pathFrom(e).revision);
  const after = manifests.filter((e) => backupRevision(e) > revision && backupContainsRevision(e, revision)).reverse();
  const rank = (e: Manifest): number => 2 * histories.indexOf(backupHistoryId(e)) + Number(e.corrupt === true);
  return [...before, ...after]
    .sort((a, b) => rank(a) - rank(b))
    .map((base) => ({ base, revision, timeMs: base.timeMs }));
}

/**
 * Ranks the plans for a target time, or for the newest state. The newest backup ranks first, unless an older base
 * backup plus its recorded changes reaches a later state.
 */
export function rankByTime(
  graph: RestoreGraph,
  manifests: readonly Manifest[],
  atMs: number | undefined,
): RestorePlan[] {
  const bases =
    atMs === undefined ? sortMisdatedBackupsLast(manifests, graph.nowMs) : manifests.filter((e) => e.timeMs <= atMs);
  const plans = sortOutdatedPlansLast(bases.map((base) => graph.pathFrom(base, atMs)));
  const [newest] = plans;
  if (newest === undefined) return [];
  const best = plans.reduce((best, plan) =>
    supersedes(plan, best, newest.base, atMs ?? Infinity, graph.nowMs) ? plan : best,
  );
  return [best, ...plans.filter((plan) => plan !== best)];
}

/**
 * A backup from a member without a leader may be newer than the last ordinary one, and yet have fewer writes. In another
 * history, a lower revision proves nothing: the cluster may have been restored.
 */
function sortOutdatedPlansLast(plans: readonly RestorePlan[]): RestorePlan[] {
  const isOutdated = ({ base, revision }: RestorePlan): boolean =>
    base.leaderless === true &&
    revision <
      (plans.find(
        (one) =>
          backupHistoryId(one.base) === backupHistoryId(base) &&
          one.base.leaderless !== true &&
          one.base.corrupt !== true,
      )?.revision ?? 0);
  return [...plans.filter((plan) => !isOutdated(plan)), ...plans.filter(isOutdated)];
}

/** Whether `plan`, an older base backup plus its recorded changes, is better than `best`, the best plan so far. */
function supersedes(plan: RestorePlan, best: RestorePlan, newest: Manifest, atMs: number, nowMs: number): boolean {
  const { base } = plan;
  if (backupChainId(base) === undefined || base.clusterId !== newest.clusterId || isCorruptVersusSound(base, best.base))
    return false;
  // Reject a chain whose history id differs from the newest backup's, with one exception. A backup gets a new history
  // id whenever it cannot be proven to continue earlier ones, even if the cluster is the same. So accept the chain if
  // it has changes dated after that backup, which the chain of a lost cluster never has.
  if (
    backupHistoryId(base) !== backupHistoryId(newest) &&
    !((canPositionPrecede(base, newest) || canPositionPrecede(newest, base)) && plan.timeMs > best.timeMs)
  )
    return false;
  if (isCorruptVersusSound(best.base, base)) return plan.revision >= best.revision;
  // The backup contains changes that were recorded after the target time. Only their records show which time is right.
  if (plan.revision <= best.base.revision && plan.timeMs > Math.max(atMs, best.base.timeMs + clockSkewToleranceMs))
    return true;
  // After `--force-new-cluster`, the changes of an earlier chain may have higher revisions although they are older.
  const slackMs = backupChainId(best.base) === undefined ? clockSkewWarningMs : 0;
  return (
    best.timeMs <= atMs && plan.revision > best.revision && (plan.timeMs + slackMs > best.timeMs || best.timeMs > nowMs)
  );
}

/** A corrupt member's backup never replaces a healthy member's. */
export const isCorruptVersusSound = (one: Manifest, than: Manifest): boolean =>
  one.corrupt === true && than.corrupt !== true;

/**
 * Sorts backups with a provably wrong time last: those that an older backup contains, and those dated in the future
 * when another backup of the same history has a higher revision.
 */
export function sortMisdatedBackupsLast(manifests: readonly Manifest[], nowMs = Infinity): Manifest[] {
  // Skip backups without a fingerprint (`trace`). They are from early releases, so their history is unknown.
  const past = manifests.filter((e) => e.timeMs <= nowMs && e.trace !== undefined);
  const isAhead = (one: Manifest): boolean =>
    one.timeMs > nowMs &&
    past.some(
      (e) => backupHistoryId(e) === backupHistoryId(one) && e.revision > one.revision && !isCorruptVersusSound(e, one),
    );
  const inOlder = new ContainedBackupSet(manifests);
  /**
   * Maps a backup's SHA-256 to whether a backup with an earlier date contains it. Backups with identical files appear
   * to contain one another, so only the oldest of them is checked, and the rest share its result.
   */
  const isContained = new Map<string, boolean>();
  for (const one of manifests.toReversed()) {
    if (!isContained.has(one.sha256)) isContained.set(one.sha256, inOlder.has(one));
    inOlder.addContentOf(one);
  }
  const isMisdated = (one: Manifest): boolean => isContained.get(one.sha256) === true || isAhead(one);
  return [...manifests.filter((one) => !isMisdated(one)), ...manifests.filter(isMisdated)];
}

/** If backups of two clusters alternate this many times, a wrong clock is not the cause. */
const alternationsMin = 3;

/**
 * Returns a backup of another cluster with the same id that is backed up alternately with this one.
 * Clusters that were created with the same flags have the same id. If one cluster replaced a lost
 * one, their backups do not alternate.
 */
function findSameIdClusterBackup(
  backup: Manifest,
  manifests: readonly Manifest[],
  atMs = Infinity,
): Manifest | undefined {
  if (backup.corrupt === true) return undefined;
  const sound = manifests.filter((e) => e.corrupt !== true);
  const turns = new Map<string, Set<number>>();
  // Exclude backups whose data this backup's history contains: they are from the same cluster. They can still have
  // another history id, if two machines made their first backups at the same time.
  const contained = new ContainedBackupSet(sound);
  let own = 0;
  for (const one of sound) {
    const id = backupHistoryId(one);
    if (id !== backupHistoryId(backup)) turns.set(id, (turns.get(id) ?? new Set()).add(own));
    else if (own++ === 0 || one === backup) contained.addContentOf(one);
  }
  const twins = sound.filter(
    (one) => (turns.get(backupHistoryId(one))?.size ?? 0) >= alternationsMin && !contained.has(one),
  );
  return twins.find((one) => one.timeMs <= atMs) ?? twins[0];
}
