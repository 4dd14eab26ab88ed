/**
 * Remembers by which clock the times of revisions were taken. A clock counts as another one after it
 * was set, and after its machine was started or paused. Only times by the clock as it is now tell for
 * certain how long ago something was.
 */

/** Names a clock. */
export interface ClockId {
  /** Names the start of the machine. */
  readonly boot: string;
  /** Time on the clock when the machine started, ms since 1970. */
  readonly offsetMs: number;
}

/** Revisions whose times are by one clock. */
export interface ClockEpoch extends ClockId {
  /** The first revision. The stretch lasts until that of the next one. */
  readonly first: number;
  /** The revision before existed at that time, by this clock, ms since 1970. */
  readonly sinceMs: number;
}

/** Clock differences up to this are considered normal, ms. */
export const clockSkewToleranceMs = 5000;
/** A clock that differs by less is the same one, ms. Systems may round the time since their start to seconds. */
const sameClockToleranceMs = 2000;
/** Maximum number of stretches. The times of the oldest are unknown until the next start. */
const epochsMax = 200;
/** Later than any time, ms since 1970. */
export const farFutureMs = 8.64e15;

/**
 * Stands for several clocks, so that one time tells nothing about another: entries that were read late
 * have the times in their ids, and a clock that is apart from those of others may be corrected slowly.
 */
export const mixedClocksId: ClockId = { boot: 'many', offsetMs: 0 };

export const isSameClock = (a: ClockId, b: ClockId): boolean =>
  a.boot === b.boot && Math.abs(a.offsetMs - b.offsetMs) < sameClockToleranceMs;

/** Whether a clock was ahead of what it shows now. If it was behind instead, the machine may only have been paused. */
export const wasClockAhead = ({ boot, offsetMs }: ClockId, now: ClockId): boolean =>
  boot === now.boot && offsetMs > now.offsetMs + clockSkewToleranceMs;

/**
 * Whether a stretch only continues the one before. It does not if it is the first to tell since when a
 * revision existed, as that of the first write to a restored store does.
 */
export const continuesClockEpoch = (before: ClockEpoch, clock: ClockId, sinceMs: number): boolean =>
  isSameClock(before, clock) && (before.sinceMs < farFutureMs || sinceMs >= farFutureMs);

/** The stretches that have a revision up to this one. */
export const clockEpochsUpTo = (list: readonly ClockEpoch[], revision: number): readonly ClockEpoch[] =>
  list.filter(({ first }) => first <= revision);

/** The revisions from that of the stretch on are by its clock. */
export function withClockEpoch(list: readonly ClockEpoch[], stretch: ClockEpoch): readonly ClockEpoch[] {
  const before = clockEpochsUpTo(list, stretch.first - 1);
  const last = before.at(-1);
  if (last === undefined || !continuesClockEpoch(last, stretch, stretch.sinceMs))
    return withUnmergedClockEpoch(before, stretch);
  return before.length === list.length ? list : before;
}

/** The same, but the stretch is listed even if it continues the one before. */
export const withUnmergedClockEpoch = (list: readonly ClockEpoch[], stretch: ClockEpoch): readonly ClockEpoch[] =>
  [...clockEpochsUpTo(list, stretch.first - 1), stretch].slice(-epochsMax);

/** It is unknown how the clock went that showed the times from this revision on. */
export function withUncertainClockEpoch(list: readonly ClockEpoch[], first: number): readonly ClockEpoch[] {
  const sinceMs = list.find((one) => one.first === first)?.sinceMs ?? farFutureMs;
  return [...clockEpochsUpTo(list, first - 1), { ...mixedClocksId, first, sinceMs }];
}

/** The clock was set a little: its times are compared as before. */
export const withClockIdReplaced = (list: readonly ClockEpoch[], was: ClockId, is: ClockId): readonly ClockEpoch[] =>
  mergeEpochs(list.map((one) => (isSameClock(one, was) ? { ...one, ...is } : one)));

/** The times of a stretch up to `last` turned out to be those that this clock would have shown. */
export function withClockEpochTrusted(
  list: readonly ClockEpoch[],
  stretch: ClockEpoch,
  last: number,
  clock: ClockId,
): readonly ClockEpoch[] {
  const i = list.findIndex(({ first }) => first === stretch.first);
  const next = list[i + 1]?.first ?? Infinity;
  // More may have been written since the times were compared.
  const rest = last + 1 < next ? [{ ...(list[i] as ClockEpoch), first: last + 1, sinceMs: farFutureMs }] : [];
  return i < 0 ? list : mergeEpochs([...list.slice(0, i), { ...stretch, ...clock }, ...rest, ...list.slice(i + 1)]);
}

/** All times from this revision on turned out to be by this clock. */
export const withClockEpochsTrustedFrom = (
  list: readonly ClockEpoch[],
  first: number,
  clock: ClockId,
): readonly ClockEpoch[] => mergeEpochs(list.map((one) => (one.first >= first ? { ...one, ...clock } : one)));

const mergeEpochs = (list: readonly ClockEpoch[]): readonly ClockEpoch[] =>
  list.filter((one, i) => i === 0 || !continuesClockEpoch(list[i - 1] as ClockEpoch, one, one.sinceMs));
