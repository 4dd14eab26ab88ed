/**
 * Remembers when this member applied each revision, and which user wrote it, for as long as the
 * store contains the revision. `tsetcd history`, `--at 10m` and the console use this. etcd's
 * messages and files have no field for it, so it is stored in a separate file. After a power
 * failure, the times of the last second may be unknown. The times of revisions that another program
 * wrote to the directory are unknown, too.
 */
import type { InternalRaftRequest } from '../../api/gen/etcdserverpb.ts';
import type { Clock } from '../../base/clock.ts';
import type { Disk, DiskThread } from '../../base/disk.ts';
import type { Log } from '../../base/log.ts';
import { mapTimesTableRuns } from '../../store/times/rebuild.ts';
import type { RevisionTimeRun } from '../../store/times/run-block.ts';
import { encodeRevisionTimes, RevisionTimesFile } from '../../store/times/times-file.ts';
import type { RevisionTimesTable } from '../../store/times/times-table.ts';
import { rootUserName } from '../auth/bucket-auth-store.ts';
import {
  type ClockId,
  type ClockEpoch,
  continuesClockEpoch,
  isSameClock,
  mixedClocksId,
  farFutureMs,
  withClockIdReplaced,
  clockSkewToleranceMs,
  withClockEpochTrusted,
  withClockEpochsTrustedFrom,
  clockEpochsUpTo,
  wasClockAhead,
  withUncertainClockEpoch,
  withUnmergedClockEpoch,
  withClockEpoch,
} from './clock-epochs.ts';
import { ClockEpochsFile } from './clock-epochs-file.ts';
import { ClockStepDetector } from './clock-step-detector.ts';

/** The file's name in the folder `member`. */
export const revisionTimesFileName = 'revision-times';
const skewSeconds = clockSkewToleranceMs / 1000;
/** How many times are compared with those of other members: those of the last runs. */
export const timestampRunsToCompare = 10;
/** How many times `findMissing` looks at: that takes less than a millisecond. */
const runsSearched = 1000;
/** Nothing to send in this turn. */
const pause = new Uint8Array(0);

/** What is known about a revision. */
export interface RevisionTimeAndUser {
  /** Seconds since 1970; 0 if unknown. */
  readonly time: number;
  /** Empty without authentication, if a lease expired or root revoked it, or if unknown. */
  readonly user: string;
}

export interface RevisionTimesOptions {
  readonly clock: Clock;
  readonly disk: Disk;
  readonly log: Log;
  readonly dir: string;
  /** Whether the directory was empty before this start. */
  readonly isNew: boolean;
}

/** The entry that is being applied. */
export interface AppliedEntryTiming {
  /**
   * Whether the entry was written some time ago: the member reads its log after a start, or catches
   * up with the others.
   */
  readonly isLate: boolean;
  /**
   * Time at which this member proposed the request with this id, ms since 1970; undefined for
   * requests of other members.
   */
  proposedAt(id: bigint): number | undefined;
}

/** Times that are in doubt, since they are by another clock than that of now. */
export interface UncertainTimeRange {
  readonly stretch: ClockEpoch;
  /** The last revision. */
  readonly last: number;
}

export class RevisionTimes {
  readonly #clock: ClockStepDetector;
  readonly #file: RevisionTimesFile;
  readonly #thread: DiskThread;
  /**
   * The times of all revisions. A new table replaces it when times become known or revisions are
   * deleted.
   */
  table: RevisionTimesTable;
  /**
   * No time before this revision is missing that another member may know; undefined if none is
   * missing. Revision 1 is the empty store.
   */
  missingFrom: number | undefined = 2;
  /** Increases when further times are missing. */
  gaps = 0;
  /** The store's revision after the newest entry. */
  #revision = 0;
  /**
   * Whether this program, and no other, wrote the newest revisions that the store had at the start.
   */
  #isInStep = false;
  readonly #clocks: ClockEpochsFile;
  #epochs: readonly ClockEpoch[];
  /** The clock of the newest times before this start, and the first clock after it. */
  readonly #clockBefore: ClockId | undefined;
  #clockFirst: ClockId | undefined;
  /** The newest revision before this start. */
  #openedUpTo: number | undefined;
  /** The newest revision that was written before this start, or while the member caught up. */
  #caughtUpTo: number | undefined;
  /** When the newest revision certainly existed, ms since the machine started. */
  #thereMs = 0;
  /** When the store was opened, ms since the machine started. */
  #openedAtMs = 0;
  /** Other members have shown that the clock went right until this revision; undefined if there are no others. */
  #verifiedUpTo: number | undefined;
  /** The newest revision whose time was compared with those of other members, or does not have to be. */
  #comparedUpTo = 0;
  /** Whether the clocks of most members show another time than the one here. */
  isApart = false;

  /**
   * Returns the time in the newest request id, ms since 1970. Replaced when the member is created.
   */
  idMs: () => number = () => this.#file.idMs;
  /** See `MemberOptions.newestIdMs`. */
  readonly newestIdMs: number | undefined;

  constructor({ clock, disk, log, dir, isNew }: RevisionTimesOptions) {
    this.#clock = new ClockStepDetector(clock, (was, is, isSmall) => this.#onClockStep(was, is, isSmall));
    // Use the same thread as the store's commits. So whatever is written here before a commit is
    // durable when the commit is.
    this.#thread = disk.thread('revlog');
    this.#file = new RevisionTimesFile({
      disk,
      clock,
      log,
      path: `${dir}/${revisionTimesFileName}`,
      thread: this.#thread,
    });
    this.table = this.#file.read();
    this.#clocks = new ClockEpochsFile({ disk, log, dir, thread: this.#thread });
    this.#epochs = clockEpochsUpTo(this.#clocks.read(), this.table.last);
    // Earlier versions did not store by which clock the times were taken.
    const first = Math.max(2, this.table.first);
    if (first <= this.table.last && first < (this.#epochs[0]?.first ?? Infinity))
      this.#epochs = [{ first, boot: '', offsetMs: 0, sinceMs: farFutureMs }, ...this.#epochs];
    this.#clockBefore = this.#epochs.at(-1);
    this.newestIdMs = isNew || this.#file.idMs > 0 ? this.#file.idMs : undefined;
  }

  /**
   * Forgets the times and users after a revision, by default the store's newest one. They are left
   * from data that was replaced, and other writes will get the same numbers.
   */
  forgetAfter(revision = this.#revision): void {
    if (this.table.last <= revision) return;
    this.table = this.table.upTo(revision);
    this.#epochs = clockEpochsUpTo(this.#epochs, revision);
    this.save();
  }

  /** Call this when the store was opened, or replaced by a snapshot from the leader. */
  opened(revision: number): void {
    const { id, ageMs } = this.#clock.read();
    this.#clockFirst ??= id;
    if (this.#openedUpTo === undefined) this.#comparedUpTo = this.#firstOfRuns(this.table.last) - 1;
    this.#openedUpTo ??= this.table.last;
    this.#isInStep = this.table.last >= revision;
    if (!this.#isInStep) this.#addUnknown(revision, id);
    this.#revision = revision;
    this.#thereMs = this.#openedAtMs = ageMs;
  }

  /** Call this when an entry was applied. `revision` is the store's revision after it. */
  applied(revision: number, request: InternalRaftRequest, entry: AppliedEntryTiming): void {
    if (revision === this.#revision) return;
    this.#revision = revision;
    const { id, wallMs, ageMs } = this.#clock.read();
    const sinceMs = this.#thereMs + id.offsetMs;
    this.#thereMs = ageMs;
    if (revision <= this.table.last) {
      // After a start, the log may contain entries whose revisions are already known.
      if (entry.isLate) return;
      this.forgetAfter(revision - 1);
    }
    if (revision > this.table.last + 1) this.#addUnknown(revision - 1, id);
    const { header } = request;
    const time = entry.isLate ? this.#timeOfLate(entry, header?.ID ?? 0n) : Math.floor(wallMs / 1000);
    if (!entry.isLate && !this.isApart) {
      // If the revision before has no time, only a new stretch tells since when it existed.
      if (this.table.isLatestTimeUnknown)
        this.#epochs = withUnmergedClockEpoch(this.#epochs, { ...id, first: revision, sinceMs });
      else this.#recordClock(id, revision, sinceMs);
    } else if (!entry.isLate || !this.#isNext(time)) this.#recordClock(mixedClocksId, revision, farFutureMs);
    if (time === 0) this.#markMissing(revision);
    this.table.add(revision, time, userOf(request));
  }

  /** Notes the clock of a new revision. That creates nothing while it stays the same, since this runs for each entry. */
  #recordClock(clock: ClockId, first: number, sinceMs: number): void {
    const newest = this.#epochs[this.#epochs.length - 1];
    if (newest !== undefined && newest.first < first && continuesClockEpoch(newest, clock, sinceMs)) return;
    this.#epochs = withClockEpoch(this.#epochs, { ...clock, first, sinceMs });
  }

  /** The time of this revision is unknown here, but other members may tell it later. */
  #markMissing(revision: number): void {
    this.missingFrom = Math.min(this.missingFrom ?? revision, revision);
    this.gaps++;
  }

  #addUnknown(last: number, clock: ClockId): void {
    const first = this.table.last + 1;
    // Revision 1 is the empty store.
    if (last > 1) {
      this.#markMissing(first);
      this.#epochs = withClockEpoch(this.#epochs, { ...clock, first, sinceMs: farFutureMs });
    }
    this.table.add(last, 0, undefined);
  }

  /**
   * The time when a late entry was proposed, taken from its id; 0 if unknown. The id tells it only
   * for requests of this member, and not if another program used the directory in between.
   */
  #timeOfLate(entry: AppliedEntryTiming, id: bigint): number {
    const ms = this.#isInStep ? entry.proposedAt(id) : undefined;
    if (ms === undefined) return 0;
    const time = Math.floor(ms / 1000);
    return time >= this.table.newestTime - skewSeconds && time <= this.#clock.read().wallMs / 1000 + skewSeconds
      ? time
      : 0;
  }

  /** Whether the clock that showed this time can only be that of the revision before: otherwise, it would be far from it. */
  #isNext(time: number): boolean {
    if (time === 0) return false;
    const before = this.table.find(this.table.last)?.time ?? 0;
    return before > 0 && Math.abs(time - before) <= skewSeconds;
  }

  /** The clock was set, or the machine paused. */
  #onClockStep(was: ClockId, is: ClockId, isSmall: boolean): void {
    if (isSmall) this.#epochs = withClockIdReplaced(this.#epochs, was, is);
    else if (this.#verifiedUpTo !== undefined) {
      // It may have gone wrong at any time after the others had last shown that it was right.
      this.#markUncertainFrom(this.#verifiedUpTo + 1);
      this.#verifiedUpTo = this.table.last;
    }
  }

  #markUncertainFrom(first: number): void {
    if (first <= this.table.last) this.#epochs = withUncertainClockEpoch(this.#epochs, first);
  }

  /** The clock as it is. */
  get clock(): ClockId {
    return this.#clock.read().id;
  }

  /** Looks for the first revision whose time is missing. @returns false if it was not found yet, or there is none */
  findMissing(): boolean {
    for (let i = 0; i < runsSearched && this.missingFrom !== undefined; i++) {
      // Earlier revisions were compacted.
      this.missingFrom = Math.max(this.missingFrom, this.table.first);
      const found = this.table.stretch(this.missingFrom);
      if (found?.run.time === 0) return true;
      this.missingFrom = found === undefined ? undefined : found.last + 1;
    }
    return false;
  }

  /**
   * Call this when most members' clocks show the same time as the one here.
   *
   * @param revision  the newest one at that time
   * @param wasRight  whether these clocks were set since they showed another time, and the one here was right
   */
  isNear(revision: number, wasRight: boolean): void {
    if (this.isApart) {
      if (wasRight && this.#verifiedUpTo !== undefined)
        this.#epochs = withClockEpochsTrustedFrom(this.#epochs, this.#verifiedUpTo + 1, this.clock);
      // The others can tell now what is missing.
      this.gaps++;
      // If the clock was corrected slowly, the machine did not know either when the newest revision was written.
      this.#thereMs = this.#clock.read().ageMs;
    }
    this.isApart = false;
    this.#verifiedUpTo = revision;
  }

  get comparedUpTo(): number {
    return this.#comparedUpTo;
  }

  /** The revision up to which the next times are to be compared with those of other members. */
  get comparable(): number {
    let last = this.#comparedUpTo;
    for (let i = 0; i < timestampRunsToCompare; i++) {
      const next = this.table.stretch(last + 1);
      // Others may know many times where one run is unknown here.
      if (next === undefined || (i > 0 && next.run.time === 0)) break;
      last = next.last;
    }
    return last;
  }

  /**
   * Call this when the times up to `comparable` were compared.
   *
   * @param wereLate  whether other members had been told of some of these revisions much earlier
   */
  markCompared(revision: number, wereLate: boolean): void {
    if (wereLate) this.#markUncertainFrom(this.#comparedUpTo + 1);
    // Members were told of most of what lies between while they caught up, and know that.
    this.#comparedUpTo = Math.max(revision, this.#firstOfRuns(this.table.last) - 1);
  }

  /** Call this when most members' clocks show another time than the one here. */
  markClockSkewed(): void {
    if (this.isApart) return;
    this.isApart = true;
    this.#markUncertainFrom((this.#verifiedUpTo ?? this.#openedUpTo ?? 0) + 1);
    this.#verifiedUpTo ??= this.table.last;
  }

  /**
   * The newest revisions up to `last` whose times are in doubt; undefined if there are none. Those
   * before `compacted` do not count.
   */
  uncertainRangeUpTo(last: number, compacted: number): UncertainTimeRange | undefined {
    const now = this.clock;
    const list = this.#epochs;
    for (let i = list.length - 1; i >= 0; i--) {
      const stretch = list[i] as ClockEpoch;
      const end = (list[i + 1]?.first ?? this.table.last + 1) - 1;
      if (end < compacted) break;
      if (end > last || isSameClock(stretch, now)) continue;
      const doubt: UncertainTimeRange = { stretch, last: end };
      if (this.#latestIn(doubt) > 0) return doubt;
      // Where no time is known, none is wrong.
      this.trust(doubt);
    }
    return undefined;
  }

  /** The latest known time, in seconds since 1970; 0 if there is none. */
  #latestIn({ stretch, last }: UncertainTimeRange): number {
    return this.table.within(stretch.first, last).latest;
  }

  /**
   * Whether these times can be by a clock that was right until the machine was switched off, and is
   * right since it was started. Only other members could tell more.
   */
  isPlausible(doubt: UncertainTimeRange): boolean {
    const { stretch } = doubt;
    const { boot, offsetMs } = this.clock;
    return stretch.boot !== boot && this.#latestIn(doubt) * 1000 <= this.#openedAtMs + offsetMs + clockSkewToleranceMs;
  }

  /** Whether these times are the last ones before the start. */
  isNewest({ stretch, last }: UncertainTimeRange): boolean {
    if (last > (this.#caughtUpTo ?? 0)) return false;
    if (isSameClock(stretch, mixedClocksId)) return stretch.first > (this.#openedUpTo ?? 0);
    return this.#clockBefore !== undefined && isSameClock(stretch, this.#clockBefore);
  }

  /** Call this when the member has caught up with the others. */
  caughtUp(): void {
    this.#caughtUpTo ??= this.table.last;
  }

  /** Whether nothing shows that the clock was set since these times. */
  get isClockUnchanged(): boolean {
    const [now, before, first] = [this.clock, this.#clockBefore, this.#clockFirst];
    return first !== undefined && isSameClock(first, now) && (before?.boot !== now.boot || isSameClock(before, now));
  }

  /** Call this when these times turned out to be right by the clock as it is now. */
  trust({ stretch, last }: UncertainTimeRange): void {
    this.#epochs = withClockEpochTrusted(this.#epochs, stretch, last < this.table.last ? last : Infinity, this.clock);
  }

  /** Returns a table that lacks these times. Call `forgotten` when it has replaced the old one. */
  without({ stretch: { first }, last }: UncertainTimeRange): Generator<void, RevisionTimesTable, void> {
    return mapTimesTableRuns(this.table, (run) => {
      if (run.first < first) return { run, last: first - 1 };
      return run.first <= last ? { run: { ...run, time: 0 }, last } : { run, last: Infinity };
    });
  }

  /** Other members may know the times that `without` left out. */
  forgotten(doubt: UncertainTimeRange): void {
    this.trust({ ...doubt, stretch: { ...doubt.stretch, sinceMs: farFutureMs } });
    this.#markMissing(doubt.stretch.first);
  }

  /** Leaves out the times of revisions where this table has times by another clock. */
  withoutOtherClockTimes(times: RevisionTimesTable): Generator<void, RevisionTimesTable, void> {
    return this.#marked(times, (run, isCertain) => (isCertain ? run : { ...run, time: 0 }));
  }

  /** Copies a table. `mark` is told whether the times of a run are certain here. */
  #marked(
    table: RevisionTimesTable,
    mark: (run: RevisionTimeRun, isCertain: boolean) => RevisionTimeRun,
  ): Generator<void, RevisionTimesTable, void> {
    const now = this.clock;
    const stretches = this.#epochs;
    return mapTimesTableRuns(table, (run) => {
      const i = stretches.findLastIndex(({ first }) => first <= run.first);
      const isCertain = !this.isApart && i >= 0 && isSameClock(stretches[i] as ClockEpoch, now);
      return { run: mark(run, isCertain), last: (stretches[i + 1]?.first ?? Infinity) - 1 };
    });
  }

  /**
   * Encodes the times that are certain for another member, from a revision on. Yields nothing to
   * pause.
   *
   * @param from  if it is negative, the other member compares clocks: it gets the times up to that
   * revision, of the last runs. The user is then `''` if they are certain, or else
   * unknown.
   */
  *encoded(from: number): Generator<Uint8Array, void, void> {
    const { wallMs } = this.#clock.read();
    const isCompared = from < 0;
    const revision = Math.abs(from);
    let { table } = this;
    if (isCompared || this.isApart || this.uncertainRangeUpTo(Infinity, 0) !== undefined) {
      const last = isCompared ? Math.min(revision, table.last) : table.last;
      const first = isCompared ? this.#firstOfRuns(last) : (table.blocksFrom(revision)[0]?.first ?? 0);
      const steps = this.#marked(table.within(first, last), (run, isCertain) =>
        isCompared ? { ...run, user: isCertain ? '' : undefined } : isCertain ? run : { ...run, time: 0 },
      );
      for (let step = steps.next(); ; step = steps.next()) {
        if (step.done === true) {
          table = step.value;
          break;
        }
        yield pause;
      }
    }
    yield* encodeRevisionTimes(table, revision, wallMs);
  }

  /** The first revision of the last runs up to this one. */
  #firstOfRuns(last: number): number {
    let first = last + 1;
    for (let i = 0; i < timestampRunsToCompare && first > 1; i++) first = this.table.find(first - 1)?.first ?? 0;
    return Math.max(first, 1);
  }

  /** Call this before the store commits. */
  save(): void {
    this.#clocks.write(this.#epochs);
    this.#file.write(this.table, this.idMs());
  }

  /**
   * Saves what could not be saved before, as on a full disk, and what other members have told since.
   * The store may not commit again for long.
   *
   * @param bytesMax  see `RevisionTimesFile.write`
   */
  retrySave(bytesMax?: number): void {
    this.#clocks.retry(this.#epochs);
    this.#file.retry(this.table, this.idMs(), bytesMax);
    if (this.#file.isFromOtherTable(this.table)) this.save();
  }

  /**
   * Returns what the clock showed when a revision was written. The time is unknown if that clock may
   * have been wrong, or the one of now is. A member alone cannot tell whether its clock was behind.
   */
  of(revision: number): RevisionTimeAndUser {
    const run = this.table.find(revision);
    const stretch = this.#epochs.findLast(({ first }) => first <= revision);
    const now = this.clock;
    const isAlone = this.#verifiedUpTo === undefined;
    const isShown = stretch === undefined || isSameClock(stretch, now) || (isAlone && !wasClockAhead(stretch, now));
    return { time: isShown ? (run?.time ?? 0) : 0, user: run?.user ?? '' };
  }

  /**
   * Returns the newest revision at a given time, by the clock as it is now; undefined if it is
   * unknown or in doubt. It is certain only if the next revision was certainly written later.
   */
  at(wallMs: number): number | undefined {
    const now = this.#clock.read();
    if (wallMs >= now.wallMs) return this.#revision;
    if (this.isApart) return undefined;
    if (wallMs >= this.#thereMs + now.id.offsetMs) return this.#revision;
    let last = this.#revision;
    let isNextLater = true;
    for (const stretch of this.#epochs.toReversed()) {
      const { first, sinceMs } = stretch;
      if (isSameClock(stretch, now.id)) {
        // Use the second before, since revisions of the same second may be newer than the given time.
        const found = this.table.within(first, last).at(Math.floor(wallMs / 1000) - 1);
        if (found !== undefined) return (found === last ? isNextLater : this.#isKnown(found + 1)) ? found : undefined;
        isNextLater = this.#isKnown(first);
        if (isNextLater && wallMs >= sinceMs) return first - 1;
      } else isNextLater = false;
      last = first - 1;
    }
    return undefined;
  }

  #isKnown(revision: number): boolean {
    return (this.table.find(revision)?.time ?? 0) > 0;
  }

  /**
   * Answers `/revision?ago=SECONDS` and `/revision?at=SECONDS` (since 1970); undefined for other
   * queries.
   */
  answer(query: URLSearchParams): string | undefined {
    const seconds = (name: string): number | undefined => {
      const text = query.get(name) ?? '';
      return /^\d{1,12}(\.\d+)?$/.test(text) ? Number(text) : undefined;
    };
    const [ago, at] = [seconds('ago'), seconds('at')];
    const { id, wallMs: nowMs } = this.#clock.read();
    const atMs = ago === undefined ? (at === undefined ? undefined : at * 1000) : nowMs - ago * 1000;
    if (atMs === undefined) return undefined;
    const since = Math.min(this.table.oldest * 1000, this.#openedAtMs + id.offsetMs);
    // A time that is still to come may have passed already, if this clock is behind.
    const revision = atMs > nowMs + clockSkewToleranceMs ? 0 : (this.at(atMs) ?? 0);
    const inDoubt = revision === 0 && atMs >= since ? true : undefined;
    const isApart = inDoubt && this.isApart ? true : undefined;
    return `${JSON.stringify({ revision, since: new Date(since).toISOString(), now: new Date(nowMs).toISOString(), inDoubt, isApart })}\n`;
  }

  /** Makes a last attempt to save after a failure, and waits for it. Call this before `close`. */
  async flush(): Promise<void> {
    this.retrySave(Infinity);
    if (this.#thread.pending > 0) await new Promise((resolve) => this.#thread.submit([], resolve));
  }

  /** Call this after the store was closed. */
  close(): void {
    this.#clocks.close();
    this.#file.close();
    this.#thread.close();
  }
}

/**
 * The user who wrote a request. Leaders revoke expired leases as root, also those of etcd, so that
 * name does not show that anybody revoked a lease.
 */
function userOf({ header, leaseRevoke }: InternalRaftRequest): string {
  const user = header?.username ?? '';
  return leaseRevoke !== undefined && user === rootUserName ? '' : user;
}
