/**
 * Decides which backups to keep, for `--keep 24h,7d,4w`. `24h` keeps the newest backup of each of
 * the last 24 hours that have one, `7d` that of each of the last seven days, and `4w` that of each
 * of the last four weeks. A backup stays if any rule keeps it.
 *
 * "Newest" means the backup with most of the store's history, not the one with the latest time, so
 * a wrong clock never removes a backup. Periods without a backup are not counted, so a long outage
 * removes nothing either. Periods are in UTC, and weeks begin on Monday.
 */
import { BackupError } from './backup-error.ts';
import { Contained, type Provable } from './proof.ts';
import { historyId, inOrder, type Point, type Trace } from './trace.ts';

export interface KeepRule {
  readonly unit: keyof typeof periods;
  readonly count: number;
}

export interface Dated {
  readonly name: string;
  readonly timeMs: number;
}

/**
 * A backup with its position in a history. Within a history, revision and raft index only increase.
 */
export interface Placed extends Dated {
  readonly revision?: number;
  readonly trace?: Trace;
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
export function parseKeep(parts: readonly string[]): KeepRule[] {
  return parts.map((part) => {
    const m = /^([1-9]\d{0,5})([hdwy])$/.exec(part.trim());
    if (m === null)
      throw new BackupError(`--keep does not know "${part}"`, 'it takes a list such as 24h,7d,4w, of hours, days, weeks and years (y)');
    return { count: Number(m[1]), unit: m[2] as KeepRule['unit'] };
  });
}

/** Sorts by time, newest first; if times are equal, by name in descending order. */
export function newestFirst<T extends Dated>(backups: readonly T[]): T[] {
  return [...backups].sort((a, b) => b.timeMs - a.timeMs || (a.name < b.name ? 1 : -1));
}

/** Sorts by content: the backup with most of the history comes first. */
export function furthestFirst<T extends Placed>(backups: readonly T[]): T[] {
  return newestFirst(backups).sort((a, b) => (b.revision ?? 0) - (a.revision ?? 0) || (b.trace?.index ?? 0) - (a.trace?.index ?? 0));
}

/**
 * Returns the names of the backups to keep, given those of one history. Always keeps the one with
 * most of the history, and the one with the latest time.
 */
export function kept(backups: readonly Placed[], rules: readonly KeepRule[]): Set<string> {
  const sorted = furthestFirst(backups);
  const names = new Set([...sorted.slice(0, 1), ...newestFirst(backups).slice(0, 1)].map((b) => b.name));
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

type Historic = Placed & Provable & Parameters<typeof historyId>[0] & { readonly corrupt?: boolean };

interface Decision<T> {
  /**
   * Backups to remove, those with the least content first. So whenever one is removed, the backup
   * that contains its data still exists.
   */
  readonly gone: readonly T[];
  /**
   * No rule keeps these backups, but nothing proves that a remaining backup contains all their
   * data. So they stay.
   */
  readonly unproven: readonly T[];
}

/**
 * A corrupt member may have a higher revision than the others. Its backup must not replace a sound
 * one of the same hour or day.
 */
const groupOf = (one: Historic): string => `${historyId(one)} ${one.corrupt === true}`;

/**
 * Applies the rules to each history separately. A cluster that was restored or created again has a
 * new history.
 */
function decide<T extends Historic>(backups: readonly T[], rules: readonly KeepRule[]): Decision<T> {
  const histories = new Map<string, T[]>();
  for (const one of newestFirst(backups)) {
    const id = groupOf(one);
    histories.set(id, [...(histories.get(id) ?? []), one]);
  }
  const names = new Set([...histories.values()].flatMap((of) => [...kept(of, rules)]));
  const staying = backups.filter((one) => names.has(one.name));
  const contained = new Contained(backups);
  for (const one of staying) contained.addContentOf(one);
  const gone: T[] = [];
  const unproven: T[] = [];
  for (const one of furthestFirst(backups)) {
    if (names.has(one.name)) continue;
    if (contained.has(one) || isEarlyAndReplaced(one, histories.get(groupOf(one)) ?? [], staying)) gone.unshift(one);
    else {
      contained.addContentOf(one);
      staying.push(one);
      unproven.push(one);
    }
  }
  return { gone, unproven };
}

/** Backups that can be removed. */
export const notKept = <T extends Historic>(backups: readonly T[], rules: readonly KeepRule[]): readonly T[] => decide(backups, rules).gone;

/**
 * Backups that no rule keeps, but that stay because nothing proves that a later one contains all
 * their data.
 */
export const unproven = <T extends Historic>(backups: readonly T[], rules: readonly KeepRule[]): readonly T[] =>
  decide(backups, rules).unproven;

/**
 * Backups of early versions have no mark that a later snapshot could contain. So compare their
 * order, as far as it is clear. The last of them stays unless a later backup provably contains it.
 * @param history  sorted from newest to oldest
 */
function isEarlyAndReplaced<T extends Historic>(one: T, history: readonly T[], staying: readonly T[]): boolean {
  if (one.mark !== undefined) return false;
  const later = staying.filter((s) => s.mark === undefined && historyId(s) === historyId(one));
  if (isPoint(one)) return later.some((s) => isPoint(s) && inOrder(one, s));
  const at = history.indexOf(one);
  return (
    later.some((s) => (s.revision ?? 0) >= (one.revision ?? 0)) && !partsFrom(one, history[at - 1]) && !partsFrom(history[at + 1], one)
  );
}

const isPoint = (one: Placed): one is Placed & Point => one.trace !== undefined && one.revision !== undefined;

/**
 * Early versions wrote no trace and did not distinguish histories. If the next backup has a lower
 * revision, either a clock was wrong, or the cluster was created again and the earlier backup may
 * be the last one of the lost cluster. Then keep both, since without the later one nobody could
 * detect this.
 */
function partsFrom(earlier: Placed | undefined, next: Placed | undefined): boolean {
  return earlier !== undefined && earlier.trace === undefined && next !== undefined && (next.revision ?? 0) < (earlier.revision ?? 0);
}
