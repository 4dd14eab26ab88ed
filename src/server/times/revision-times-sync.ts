/**
 * Maintains the table of when each revision was written, while the member runs. It asks other members for times that
 * are unknown here, usually because the revisions came with a snapshot. It also removes the times of compacted
 * revisions. Both tasks run in the background, in short time slices.
 */
import type { Clock, Timer } from '../../base/clock.ts';
import { runSteps, TimeSlice } from '../../base/slicing/time-slices.ts';
import type { MemberId } from '../../raft/types.ts';
import type { Member } from '../consensus/member.ts';
import type { PeerTransport } from '../consensus/peer-transport.ts';
import { fillUnknownTimes, trimCompactedTimes } from '../../store/times/rebuild.ts';
import { decodeRevisionTimes } from '../../store/times/times-file.ts';
import { RevisionTimesTable } from '../../store/times/times-table.ts';
import type { RevisionTimes } from './revision-times.ts';

/** Interval of checks whether there is anything to do, ms. */
const checkIntervalMs = 2000;
/** Time spent working per event-loop turn, and the pause after it, ms. */
const sliceMs = 1;
const pauseMs = 5;
/**
 * The times of compacted revisions are removed only once the table exceeds twice its size after the last removal, plus
 * this many bytes. Continuous writes add this many bytes in about 30,000 seconds.
 */
const growthBytes = 64 * 1024;
/**
 * Maximum number of rounds of asking all members for missing times (a response may be large), and the first delay
 * between rounds, ms. The delay doubles with each round.
 */
const fetchRoundsMax = 12;
const fetchRetryMs = 1000;
/**
 * Interval at which unsaved revision times are written to their file, ms. Normally they are saved with each commit of
 * the store, but that save can fail, and an idle store does not commit.
 */
const retrySaveMs = 60_000;

export interface RevisionTimesSyncOptions {
  readonly member: Pick<Member, 'clock' | 'memberId' | 'leader' | 'isLate' | 'cluster' | 'kv' | 'backend'>;
  readonly transport: Pick<PeerTransport, 'revisionTimes' | 'activeSince'>;
  readonly times: RevisionTimes;
}

export class RevisionTimesSync {
  readonly #options: RevisionTimesSyncOptions;
  readonly #clock: Clock;
  #next: Timer | undefined;
  #pause: Timer | undefined;
  #isBusy = false;
  #isStopped = false;
  /** Members that were already asked for the missing times. */
  readonly #queried = new Set<MemberId>();
  /** The number of rounds so far, and the monotonic time at which the next may start, ms. */
  #queryRounds = 0;
  #queryAtMs = -Infinity;
  #gapsRequested = 0;
  #trimmedBytes = 0;
  #trimmedRev = 0;
  #retrySaveAtMs = -Infinity;

  constructor(options: RevisionTimesSyncOptions) {
    this.#options = options;
    this.#clock = options.member.clock;
    this.#scheduleCheck();
  }

  stop(): void {
    this.#isStopped = true;
    this.#next?.cancel();
    this.#pause?.cancel();
  }

  #scheduleCheck(): void {
    if (this.#clock.mono() >= this.#retrySaveAtMs) {
      this.#retrySaveAtMs = this.#clock.mono() + retrySaveMs;
      this.#options.times.retrySave();
    }
    this.#check();
    this.#next = this.#clock.after(checkIntervalMs, () => this.#scheduleCheck());
  }

  #check(): void {
    const { member, times } = this.#options;
    if (this.#isBusy || member.isLate) return;
    if (times.gaps !== this.#gapsRequested) {
      this.#gapsRequested = times.gaps;
      this.#queried.clear();
      this.#queryRounds = 0;
      this.#queryAtMs = -Infinity;
    }
    const { compactRev, compacting } = member.kv;
    if (times.findMissing()) this.#fetchMissing(times.missingFrom as number);
    const grown = times.table.bytes > 2 * this.#trimmedBytes + growthBytes;
    if (!this.#isBusy && grown && !compacting && compactRev > this.#trimmedRev) this.#trim(compactRev);
  }

  /** Asks the other members one after another for missing times, the leader first. */
  #fetchMissing(from: number): void {
    const { transport, times } = this.#options;
    if (transport.revisionTimes === undefined || this.#clock.mono() < this.#queryAtMs) return;
    const left = this.#remainingPeers();
    const next = left.find((id) => transport.activeSince(id) !== undefined);
    if (next === undefined) {
      if (this.#queried.size === 0) return;
      // Schedule another round of requests, since the other members may learn the missing times meanwhile.
      if (++this.#queryRounds >= fetchRoundsMax && left.length === 0) times.missingFrom = undefined;
      this.#queried.clear();
      this.#queryAtMs = this.#clock.mono() + fetchRetryMs * 2 ** (this.#queryRounds - 1);
      return;
    }
    this.#isBusy = true;
    this.#queried.add(next);
    transport.revisionTimes(next, from, (body) => {
      if (body instanceof Buffer) this.#run(fillFromAnswer(times.table, body), times.table);
      else this.#isBusy = false;
    });
  }

  /** The other members that were not asked, the leader first. */
  #remainingPeers(): readonly MemberId[] {
    const { member } = this.#options;
    const all = new Set([member.leader, ...member.cluster.members().map((m) => m.id)]);
    return [...all].filter((id) => id !== 0n && id !== member.memberId && !this.#queried.has(id));
  }

  #trim(compacted: number): void {
    const { member, times } = this.#options;
    this.#trimmedRev = compacted;
    this.#run(
      trimCompactedTimes(times.table, member.backend, compacted),
      times.table,
      (table) => (this.#trimmedBytes = table.bytes),
    );
  }

  /**
   * Runs `steps` in time slices, and installs the resulting table. Gives up if `table` is no longer the current table.
   */
  #run(
    steps: Generator<void, RevisionTimesTable, void>,
    table: RevisionTimesTable,
    done?: (result: RevisionTimesTable) => void,
  ): void {
    this.#isBusy = true;
    const { times } = this.#options;
    const slice = (): void => {
      if (this.#isStopped || times.table !== table) {
        steps.return(table);
        this.#isBusy = false;
        return;
      }
      try {
        const step = runSteps(steps, new TimeSlice(this.#clock, sliceMs));
        if (step.done === true) {
          times.table = step.value;
          this.#isBusy = false;
          done?.(step.value);
          return;
        }
      } catch {
        // The store was replaced during the scan, or the other member sent invalid data. Keep the
        // table.
        this.#isBusy = false;
        return;
      }
      this.#pause = this.#clock.after(pauseMs, slice);
    };
    slice();
  }
}

function* fillFromAnswer(table: RevisionTimesTable, body: Buffer): Generator<void, RevisionTimesTable, void> {
  const other = new RevisionTimesTable();
  yield* decodeRevisionTimes(body, other);
  return yield* fillUnknownTimes(table, other);
}
