/**
 * Decides which backups to keep, for `--keep 24h,7d,4w`. `24h` keeps the newest backup in each of the last 24 hours
 * that have one; `7d` and `4w` do the same for the last seven days and four weeks. A backup is kept if any rule keeps
 * it.
 *
 * "Newest" means furthest along in the store's history, not latest by time, so a wrong clock never removes a backup.
 * Periods without a backup are not counted, so a long outage removes nothing either. Periods are in UTC, and weeks
 * begin on Monday.
 */
import { BackupError } from '../backup-error.ts';
import { ContainedBackupSet, type ContainmentProofFields } from '../lineage/containment-proof.ts';
import { backupHistoryId, canPositionPrecede, type StorePosition, type Fingerprint } from '../lineage/fingerprint.ts';

export interface RetentionRule {
  readonly unit: keyof typeof periods;
  readonly count: number;
}

export interface DatedBackup {
  readonly name: string;
  readonly timeMs: number;
}

/** A backup with its revision and raft index, which order the backups of a cluster independently of clocks. */
export interface PositionedBackup extends DatedBackup {
  readonly revision?: number;
  readonly trace?: Fingerprint;
  /** See `Manifest.leaderless`. */
  readonly leaderless?: boolean;
}

const hourMs = 3_600_000;
const dayMs = 24 * hourMs;
/** Days from the Monday before 1970 to the first day of 1970. */
const daysBefore1970 = 3;

/** The number of the hour, day, week or year that contains a time. */
const periods = {
  h: (ms: number) => Math.floor(ms / hourMs),
  d: (ms: number) => Math.floor(ms / dayMs),
  w: (ms: number) => Math.floor((ms / dayMs + daysBefore1970) / 7),
  y: (ms: number) => new Date(ms).getUTCFullYear(),
} as const;

/** @throws BackupError */
export function parseRetentionRules(parts: readonly string[]): RetentionRule[] {
  return parts.map((part) => {
    const m = /^([1-9]\d{0,5})([hdwy])$/.exec(part.trim());
    if (m === null)
      throw new BackupError(
        `invalid --keep rule "${part}"`,
        'write a list such as 24h,7d,4w; the units are h (hours), d (days), w (weeks) and y (years)',
        { reason: 'invalidRetentionRule' },
      );
    return { count: Number(m[1]), unit: m[2] as RetentionRule['unit'] };
  });
}

/** Sorts by time, newest first; if times are equal, by name in descending order. */
export function sortNewestFirst<T extends DatedBackup>(backups: readonly T[]): T[] {
  return [...backups].sort((a, b) => b.timeMs - a.timeMs || (a.name < b.name ? 1 : -1));
}

/** Sorts by position in the history, most advanced first. */
export function sortMostAdvancedFirst<T extends PositionedBackup>(backups: readonly T[]): T[] {
  return sortNewestFirst(backups).sort(
    (a, b) => (b.revision ?? 0) - (a.revision ?? 0) || (b.trace?.index ?? 0) - (a.trace?.index ?? 0),
  );
}

/**
 * Returns the names of the backups to keep out of one history. Always keeps the most advanced one and the one with the
 * latest time. A leaderless backup never counts as fresh, so the same two are also kept among the other backups.
 */
export function retainedBackupNames(
  backups: readonly PositionedBackup[],
  rules: readonly RetentionRule[],
): Set<string> {
  const sorted = sortMostAdvancedFirst(backups);
  const names = new Set(
    [sorted, sortNewestFirst(backups)].flatMap((order) =>
      [order[0], order.find((b) => b.leaderless !== true)].flatMap((b) => b?.name ?? []),
    ),
  );
  for (const { unit, count } of rules) {
    const seen = new Set<number>();
    for (const { name, timeMs } of sorted) {
      const period = periods[unit](timeMs);
      if (seen.has(period)) continue;
      if (seen.size === count) break;
      seen.add(period);
      names.add(name);
    }
  }
  return names;
}

type BackupWithHistory = PositionedBackup &
  ContainmentProofFields &
  Parameters<typeof backupHistoryId>[0] & { readonly corrupt?: boolean };

interface RetentionDecision<T> {
  /**
   * Backups to remove, least advanced first, so that whenever one is removed, the backup that contains its data still
   * exists.
   */
  readonly expired: readonly T[];
  /** Backups that no rule keeps, but that are retained because no remaining backup provably contains all their data. */
  readonly unproven: readonly T[];
}

/**
 * Groups backups by history, with those of corrupt members apart. A corrupt member may have a higher revision than the
 * others, but its backup must not replace a healthy member's from the same hour or day.
 */
const groupOf = (one: BackupWithHistory): string => `${backupHistoryId(one)} ${one.corrupt === true}`;

/**
 * Applies the rules to each history separately. A cluster that was restored or created again has a
 * new history.
 */
function applyRetention<T extends BackupWithHistory>(
  backups: readonly T[],
  rules: readonly RetentionRule[],
): RetentionDecision<T> {
  const histories = new Map<string, T[]>();
  for (const one of sortNewestFirst(backups)) {
    const id = groupOf(one);
    if (histories.has(id)) histories.get(id)?.push(one);
    else histories.set(id, [one]);
  }
  const names = new Set([...histories.values()].flatMap((of) => [...retainedBackupNames(of, rules)]));
  const staying = backups.filter((one) => names.has(one.name));
  const contained = new ContainedBackupSet(backups);
  for (const one of staying) contained.addContentOf(one);
  const expired: T[] = [];
  const unproven: T[] = [];
  for (const one of sortMostAdvancedFirst(backups)) {
    if (names.has(one.name)) continue;
    if (contained.has(one) || isSupersededLegacyBackup(one, histories.get(groupOf(one)) ?? [], staying))
      expired.push(one);
    else {
      contained.addContentOf(one);
      staying.push(one);
      unproven.push(one);
    }
  }
  return { expired: expired.reverse(), unproven };
}

/** Backups that can be removed. */
export const expiredBackups = <T extends BackupWithHistory>(
  backups: readonly T[],
  rules: readonly RetentionRule[],
): readonly T[] => applyRetention(backups, rules).expired;

/**
 * Backups that no rule keeps, but that stay because nothing proves that a later one contains all
 * their data.
 */
export const expiredButUncoveredBackups = <T extends BackupWithHistory>(
  backups: readonly T[],
  rules: readonly RetentionRule[],
): readonly T[] => applyRetention(backups, rules).unproven;

/**
 * Whether a backup from an early release is superseded by another such backup that is being kept. These backups have no
 * marker lease to prove that a later one contains their data, so their order decides, where it is unambiguous. The last
 * of them is never superseded this way.
 * @param history  sorted from newest to oldest
 */
function isSupersededLegacyBackup<T extends BackupWithHistory>(
  one: T,
  history: readonly T[],
  staying: readonly T[],
): boolean {
  if (one.mark !== undefined) return false;
  const later = staying.filter((s) => s.mark === undefined && backupHistoryId(s) === backupHistoryId(one));
  if (hasStorePosition(one)) return later.some((s) => hasStorePosition(s) && canPositionPrecede(one, s));
  const at = history.indexOf(one);
  return (
    later.some((s) => (s.revision ?? 0) >= (one.revision ?? 0)) &&
    !divergesFrom(one, history[at - 1]) &&
    !divergesFrom(history[at + 1], one)
  );
}

const hasStorePosition = (one: PositionedBackup): one is PositionedBackup & StorePosition =>
  one.trace !== undefined && one.revision !== undefined;

/**
 * Whether the cluster may have been re-created between two backups from early releases, which recorded no history id.
 * If the next backup has a lower revision, either a clock was wrong, or the earlier backup may be a lost cluster's
 * last. Both backups are then kept, since a later prune needs both to detect this again.
 */
function divergesFrom(earlier: PositionedBackup | undefined, next: PositionedBackup | undefined): boolean {
  return (
    earlier !== undefined &&
    earlier.trace === undefined &&
    next !== undefined &&
    (next.revision ?? 0) < (earlier.revision ?? 0)
  );
}
