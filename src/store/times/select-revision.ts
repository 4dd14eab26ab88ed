/**
 * Maps a time to a revision, for members and for backups. Pure.
 *
 * A timestamp is ignored if it is in the future, or if it contradicts another one. Where the stamps step back, either
 * those before the step were ahead, or those after it were behind. If only one side is an outlier, that side is
 * ignored; otherwise both are. A time selects a revision only if it lies between two adjacent, trusted stamps:
 *
 *   revision   2    3    4    5    6
 *   minute     1    2   90    4    5      minute 1.5 selects 2, and 4.5 selects 5; minute 3 is revision 3 or 4
 */

/** Clock differences up to this are considered normal, ms. */
export const clockSkewToleranceMs = 5000;
/** Stamps that differ by less than this count as one, ms. */
export const stampResolutionMs = 1000;
/** Several stamps are an outlier if the clock's error is at least this many times as long as the error lasted. */
const outlierRatioMin = 4;
/** Proposals that waited for a leader can be this late, ms, so a smaller step back does not prove a fast clock. */
const proposalDelayMsMax = 15_000;

/** The time of the revisions from `first` up to the next stamp. */
export interface RevisionStamp {
  readonly first: number;
  /** Ms since 1970; 0 if unknown. */
  readonly timeMs: number;
}

/** The revisions that may have been the newest at some time, inclusive. Equal bounds mean that it is certain. */
export interface RevisionCandidates {
  /** 0 if no revision is known to be old enough. */
  readonly from: number;
  readonly to: number;
}

/** @param stamps  in revision order; the final one extends to the revision `last` */
export function selectRevisionAtTime(
  stamps: readonly RevisionStamp[],
  { atMs, nowMs, last }: { readonly atMs: number; readonly nowMs: number; readonly last: number },
): RevisionCandidates {
  const trusted = findTrustedStamps(stamps, nowMs);
  const after = trusted.findIndex(({ timeMs }) => timeMs > atMs);
  const before = after < 0 ? trusted.at(-1) : trusted[after - 1];
  const revisionBefore = (stamp: RevisionStamp | undefined): number => (stamp === undefined ? last : stamp.first - 1);
  return {
    from: before === undefined ? 0 : revisionBefore(stamps[stamps.indexOf(before) + 1]),
    to: revisionBefore(trusted[after]),
  };
}

/** One side of a contradiction: the period that its stamps cover, and the time between the stamps around it. */
type Side = Readonly<Record<'spanMs' | 'gapMs', number>>;

function findTrustedStamps(stamps: readonly RevisionStamp[], nowMs: number): RevisionStamp[] {
  const known = stamps.filter(({ timeMs }) => timeMs > 0 && timeMs <= nowMs + clockSkewToleranceMs);
  const trusted: RevisionStamp[] = [];
  const trustedMs = (i: number): number => trusted[i]?.timeMs ?? -Infinity;
  const knownMs = (i: number): number => known[i]?.timeMs ?? Infinity;
  for (let i = 0; i < known.length;) {
    const [highMs, lowMs] = [trustedMs(trusted.length - 1), knownMs(i)];
    if (highMs - lowMs <= clockSkewToleranceMs) {
      trusted.push(known[i++] as RevisionStamp);
      continue;
    }
    // The two sides of the contradiction are `trusted[start…]` and `known[i…end)`.
    let [start, end] = [trusted.length, i];
    while (trustedMs(start - 1) > lowMs + clockSkewToleranceMs) start--;
    while (knownMs(end) < highMs - clockSkewToleranceMs) end++;
    const ahead = { spanMs: highMs - trustedMs(start), gapMs: lowMs - trustedMs(start - 1) };
    const behind = { spanMs: knownMs(end - 1) - lowMs, gapMs: Math.min(knownMs(end), nowMs) - highMs };
    const isLone = ({ spanMs }: Side): boolean => Math.abs(spanMs) < stampResolutionMs;
    // One stamp may always be wrong. Several must fit into the gap between the stamps around them, and that gap must be
    // short, unless they are contradicted by just one stamp from a quiet period.
    const mayBeWrong = (side: Side, other: Side, hasNeighbours: boolean): boolean =>
      isLone(side) ||
      (side.spanMs <= side.gapMs + stampResolutionMs &&
        (side.gapMs * outlierRatioMin <= highMs - lowMs ||
          (hasNeighbours && isLone(other) && other.gapMs * outlierRatioMin > side.spanMs)));
    const wasAhead = mayBeWrong(ahead, behind, start > 0);
    const wasBehind = mayBeWrong(behind, ahead, end < known.length);
    if (wasAhead || !wasBehind) trusted.length = start;
    if (wasBehind || !wasAhead || highMs - lowMs <= proposalDelayMsMax) i = end;
  }
  return trusted;
}
