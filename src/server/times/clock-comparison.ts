/**
 * Decides which times of revisions are certain. The rules:
 *
 * 1. A member answers only while most members' clocks show the same time as its own.
 * 2. Times by the clock as it is now are certain. Those by another one, before the clock was set or the
 *    machine was started or paused, are in doubt.
 * 3. Another member whose clock shows the same time, and who is certain, decides about times in doubt. If
 *    they differ, they are forgotten, and its own take their place.
 * 4. If no member is certain, since the machines of all were off, most members must remember the same
 *    times. A member alone takes its clock to have been right before.
 *
 * 5. Of two members that are certain, the one that was told of a revision earlier is right: what the other
 *    was told since they had last compared is in doubt, because its link or the member itself was slow.
 *    New times are compared with those of all members, since several may be slow.
 *
 * What remains in doubt is refused.
 */
import type { Clock } from '../../base/clock.ts';
import type { RevisionTimesTable } from '../../store/times/times-table.ts';
import { type ClockId, isSameClock, mixedClocksId, clockSkewToleranceMs } from './clock-epochs.ts';
import { type UncertainTimeRange, type RevisionTimes, timestampRunsToCompare } from './revision-times.ts';

/** Interval of comparisons, ms. During it, a machine that was paused may not know that. */
const compareMs = 5000;
/** Pause after the other members did not answer, ms. */
const noResponsePauseMs = 2000;

/** What another member told. */
export interface PeerClockSample {
  readonly nowMs: number;
  /** When it was asked, by the monotonic clock, ms. */
  readonly askedMs: number;
  /** What `RevisionTimes.encoded` yields for a negative revision. */
  readonly times: RevisionTimesTable;
}

/** One question to all members. */
interface ComparisonRound {
  readonly clock: ClockId;
  /** The newest revision at its begin. */
  readonly revision: number;
  readonly doubt: UncertainTimeRange | undefined;
  /** The last revision whose time is compared. */
  readonly last: number;
  /** How many other clocks show the same time, and how many another one. */
  near: number;
  apart: number;
  /** The smallest difference to those, ms. */
  apartMs: number;
  /** What members that are certain say about the times in doubt. */
  isRight: boolean | undefined;
  /** Whether another member was told of some of these revisions much earlier. */
  isLate: boolean;
  /** How many of those that are not certain remember the same times, and how many others. */
  same: number;
  different: number;
}

/** What is remembered here and by another member of a revision and some after it. Times are in seconds since 1970, or 0. */
interface TimestampComparison {
  readonly first: number;
  readonly time: number;
  readonly otherTime: number;
  /** Whether the other member is certain. */
  readonly isCertain: boolean;
}

export class PeerClockComparison {
  readonly #clock: Pick<Clock, 'mono' | 'wall'>;
  readonly #times: RevisionTimes;
  #round: ComparisonRound | undefined;
  /** Earliest begin of the next round, by the monotonic clock, ms. */
  #nextAtMs = -Infinity;
  /** The clock that was compared last. */
  #compared: ClockId | undefined;
  /** The last comparison, if it has shown a difference: the smallest one, and when that was, by the monotonic clock, ms. */
  #apart: { readonly clock: ClockId; readonly ms: number; readonly atMs: number } | undefined;
  /** Times before this revision could not be clarified, or do not have to be. */
  #doubtsUpTo = Infinity;

  constructor(clock: Pick<Clock, 'mono' | 'wall'>, times: RevisionTimes) {
    this.#clock = clock;
    this.#times = times;
  }

  /**
   * The revision that other members should be asked about; undefined if there is nothing to compare
   * now.
   *
   * @param compacted  no times before this revision have to be clarified
   */
  from(compacted: number): number | undefined {
    const { clock, table } = this.#times;
    this.#times.caughtUp();
    const isNew = this.#compared === undefined || !isSameClock(this.#compared, clock);
    if (this.#round !== undefined && !isSameClock(this.#round.clock, clock)) this.#round = undefined;
    if (this.#round === undefined) {
      if (this.#clock.mono() < this.#nextAtMs && !isNew) return undefined;
      const doubt = this.#times.uncertainRangeUpTo(this.#doubtsUpTo, compacted);
      const last = doubt?.last ?? this.#times.comparable;
      this.#round = {
        clock,
        revision: table.last,
        doubt,
        last,
        near: 0,
        apart: 0,
        apartMs: Infinity,
        isRight: undefined,
        isLate: false,
        same: 0,
        different: 0,
      };
    }
    return this.#round.last;
  }

  /** By how much the clock of another member is ahead, ms. */
  #peerOffsetMs({ nowMs, askedMs }: Pick<PeerClockSample, 'nowMs' | 'askedMs'>): number {
    const wallMs = this.#clock.wall();
    const earliestMs = wallMs - (this.#clock.mono() - askedMs);
    return nowMs > wallMs ? nowMs - wallMs : Math.min(0, nowMs - earliestMs);
  }

  /**
   * Whether the clock of another member shows the same time as the one here. Only then, the times
   * that it tells can be stored here.
   */
  isNear(other: Pick<PeerClockSample, 'nowMs' | 'askedMs'>): boolean {
    return Math.abs(this.#peerOffsetMs(other)) <= clockSkewToleranceMs;
  }

  /** Call this when another member answered about `from`. */
  add(other: PeerClockSample): void {
    const round = this.#round;
    if (round === undefined) return;
    if (!this.isNear(other)) {
      round.apart++;
      round.apartMs = Math.min(round.apartMs, Math.abs(this.#peerOffsetMs(other)));
      return;
    }
    round.near++;
    if (round.doubt === undefined) {
      round.isLate ||= this.#wasEarlier(other.times, round.last);
      return;
    }
    const { certain, shown } = this.#compare(round.doubt, other.times);
    if (certain !== undefined) round.isRight = certain;
    else if (shown !== undefined) round[shown ? 'same' : 'different']++;
  }

  /** What is remembered here and there of the last revisions, from the newest on. */
  *#pairedTimestamps(
    others: RevisionTimesTable,
    last: number,
    first: number,
  ): Generator<TimestampComparison, void, void> {
    let revision = last;
    // Where one has a run, the other may have two.
    for (let i = 0; i < 2 * timestampRunsToCompare && revision >= first; i++) {
      const [own, other] = [this.#times.table.find(revision), others.find(revision)];
      if (own === undefined || other === undefined) return;
      const from = Math.max(own.first, other.first, first);
      yield { first: from, time: own.time, otherTime: other.time, isCertain: other.user !== undefined };
      revision = from - 1;
    }
  }

  /** Whether another member is certain that one of the last revisions was written much earlier than it arrived here. */
  #wasEarlier(others: RevisionTimesTable, last: number): boolean {
    for (const { time, otherTime, isCertain } of this.#pairedTimestamps(others, last, 2))
      if (isCertain && otherTime > 0 && (time - otherTime) * 1000 > clockSkewToleranceMs) return true;
    return false;
  }

  /** Whether another member remembers the same times; undefined if it does not remember them. */
  #compare(
    { stretch, last }: UncertainTimeRange,
    others: RevisionTimesTable,
  ): { readonly certain?: boolean; readonly shown?: boolean } {
    // One of these times tells nothing about another.
    const isEach = isSameClock(stretch, mixedClocksId);
    const isSame: { certain?: boolean; shown?: boolean } = {};
    let isWhole = false;
    for (const { first, time, otherTime, isCertain } of this.#pairedTimestamps(others, last, stretch.first)) {
      const kind = isCertain ? 'certain' : 'shown';
      if (time > 0 && (otherTime > 0 || isEach))
        isSame[kind] = isSame[kind] !== false && Math.abs(time - otherTime) * 1000 <= clockSkewToleranceMs;
      isWhole = first === stretch.first;
    }
    if (!isEach) return isSame;
    // All of them have to be compared, and confirmed in the same way.
    if (isSame.certain === undefined) return { shown: isWhole && isSame.shown === true };
    return { certain: isWhole && isSame.certain && isSame.shown === undefined };
  }

  /**
   * Whether further answers would change nothing.
   *
   * @param members  how many remember times, with this one
   */
  isConclusive(members: number): boolean {
    const round = this.#round;
    if (round === undefined || !isMajority(round.near + 1, members)) return false;
    if (round.doubt !== undefined) return round.isRight !== undefined;
    // A member that agrees may have been reached late, too.
    return round.isLate || round.last <= this.#times.comparedUpTo;
  }

  /**
   * Ends the round.
   *
   * @param members  see `isConclusive`
   * @returns times that are wrong, and have to be forgotten
   */
  end(members: number): UncertainTimeRange | undefined {
    const round = this.#round as ComparisonRound;
    this.#round = undefined;
    this.#compared = round.clock;
    const { near, apart, doubt } = round;
    const isRight = isMajority(near + 1, members);
    if (!isRight && apart === 0) {
      // Too many are down, or did not answer in time.
      this.#nextAtMs = this.#clock.mono() + noResponsePauseMs;
      return undefined;
    }
    if (isRight && near > 0 && doubt === undefined) this.#times.markCompared(round.last, round.isLate);
    if (!isRight) this.#times.markClockSkewed();
    else if (members > 1 || this.#times.isApart) this.#times.isNear(round.revision, this.#hasSkewVanished(round));
    this.#apart = isRight ? undefined : { clock: round.clock, ms: round.apartMs, atMs: this.#clock.mono() };
    if (doubt === undefined || !isRight) {
      this.#doubtsUpTo = Infinity;
      this.#nextAtMs = this.#clock.mono() + compareMs;
      return undefined;
    }
    const isTrue = round.isRight ?? (this.#isPresumedCorrect(round, doubt, members) ? true : undefined);
    if (isTrue === true) this.#times.trust(doubt);
    // Older times come next, and those that remain in doubt again after them.
    this.#doubtsUpTo = doubt.stretch.first - 1;
    this.#nextAtMs = isTrue === undefined ? this.#clock.mono() + compareMs : -Infinity;
    return isTrue === false ? doubt : undefined;
  }

  /**
   * Whether a difference to other clocks has vanished at once although nobody set the one here. After
   * an unnoticed pause, it would shrink slowly, or this clock would have been set.
   */
  #hasSkewVanished({ clock }: ComparisonRound): boolean {
    const apart = this.#apart;
    if (apart === undefined || !isSameClock(apart.clock, clock)) return false;
    return apart.ms > 2 * clockSkewToleranceMs && this.#clock.mono() - apart.atMs <= 3 * compareMs;
  }

  /** Whether times count as right although no member is certain. */
  #isPresumedCorrect({ same, different }: ComparisonRound, doubt: UncertainTimeRange, members: number): boolean {
    const times = this.#times;
    if (!times.isPlausible(doubt) || !times.isNewest(doubt)) return false;
    return members === 1 ? times.isClockUnchanged : same > 0 && isMajority(same + 1, same + 1 + different);
  }
}

const isMajority = (count: number, all: number): boolean => 2 * count > all;
