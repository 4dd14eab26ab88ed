/**
 * Maintains the times of revisions while the member runs. It asks other members for times that are
 * unknown here, because the revisions came with a snapshot or were written while this member was
 * down. It compares their clocks with the one here, which may have been set while the machine was
 * off. It removes the times of compacted revisions. All of this runs in slices, and nothing waits for
 * it.
 */
import { ProtoDecodeError } from '../../api/proto-io.ts';
import type { Clock, Timer } from '../../base/clock.ts';
import type { MemberId } from '../../raft/types.ts';
import type { Member } from '../consensus/member.ts';
import type { PeerTransport } from '../consensus/peer-transport.ts';
import { fillUnknownTimes, trimCompactedTimes } from '../../store/times/rebuild.ts';
import { decodeRevisionTimes, readSenderClockMs } from '../../store/times/times-file.ts';
import { RevisionTimesTable } from '../../store/times/times-table.ts';
import { PeerClockComparison } from './clock-comparison.ts';
import { isSameClock } from './clock-epochs.ts';
import type { RevisionTimes } from './revision-times.ts';

/** Interval of checks whether there is anything to do, ms. */
const checkIntervalMs = 2000;
/** The same while times are in doubt because the member has just started, ms. */
const startupCheckIntervalMs = 100;
/** Duration of the work in one turn, and the pause after it, ms. */
const sliceMs = 1;
const pauseMs = 5;
/**
 * How much the table must have grown before times of compacted revisions are removed, in bytes:
 * 30,000 seconds with writes.
 */
const growthBytes = 64 * 1024;
/**
 * How often all members are asked for missing times: an answer may be large. Each pause between is
 * twice as long as the one before, ms.
 */
const fetchRoundsMax = 12;
const fetchRetryMs = 1000;
/** Interval of attempts to save times that no commit of the store has saved, ms. */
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
  readonly #asked = new Set<MemberId>();
  /** How often all were asked, and when they may be asked again, by the monotonic clock, ms. */
  #askRounds = 0;
  #askAtMs = -Infinity;
  readonly #comparison: PeerClockComparison;
  /** Members that were already asked about their clocks. */
  readonly #compared = new Set<MemberId>();
  /** Members that do not remember times, and since when they are connected: another version may run after that. */
  readonly #unable = new Map<MemberId, number | undefined>();
  #gapsAsked = 0;
  #trimmedBytes = 0;
  #trimmedRev = 0;
  #retrySaveAtMs = -Infinity;

  constructor(options: RevisionTimesSyncOptions) {
    this.#options = options;
    this.#clock = options.member.clock;
    this.#comparison = new PeerClockComparison(this.#clock, options.times);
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
    const isSoon = this.#comparison.from(this.#options.member.kv.compactRev) !== undefined;
    this.#next = this.#clock.after(isSoon ? startupCheckIntervalMs : checkIntervalMs, () => this.#scheduleCheck());
  }

  #check(): void {
    const { member, times } = this.#options;
    if (this.#isBusy || member.isLate) return;
    if (times.gaps !== this.#gapsAsked) {
      this.#gapsAsked = times.gaps;
      this.#asked.clear();
      this.#askRounds = 0;
      this.#askAtMs = -Infinity;
    }
    const { compactRev, compacting } = member.kv;
    const from = this.#comparison.from(compactRev);
    if (from !== undefined) this.#compare(from);
    // While the clock here is wrong, the others could tell nothing: wait until it is corrected.
    if (!this.#isBusy && !times.isApart && times.findMissing()) this.#fetchMissing(times.missingFrom as number);
    const grown = times.table.bytes > 2 * this.#trimmedBytes + growthBytes;
    if (!this.#isBusy && grown && !compacting && compactRev > this.#trimmedRev) this.#trim(compactRev);
  }

  /** Asks the other members one after another for missing times, the leader first. */
  #fetchMissing(from: number): void {
    const { transport, times } = this.#options;
    if (transport.revisionTimes === undefined || this.#clock.mono() < this.#askAtMs) return;
    const { up, down } = this.#remainingPeers(this.#asked);
    const [next] = up;
    if (next === undefined) {
      if (this.#asked.size === 0) return;
      // The others may have learned the times meanwhile.
      if (++this.#askRounds >= fetchRoundsMax && down.length === 0) times.missingFrom = undefined;
      this.#asked.clear();
      this.#askAtMs = this.#clock.mono() + fetchRetryMs * 2 ** (this.#askRounds - 1);
      return;
    }
    this.#isBusy = true;
    this.#asked.add(next);
    const askedMs = this.#clock.mono();
    transport.revisionTimes(next, from, (body) => {
      const nowMs = body instanceof Buffer ? readSenderClockMs(body) : 0;
      // Earlier versions do not tell their time.
      if (!(body instanceof Buffer) || (nowMs > 0 && !this.#comparison.isNear({ nowMs, askedMs })))
        this.#isBusy = false;
      else this.#fill(body);
    });
  }

  #fill(body: Buffer): void {
    const { times } = this.#options;
    const { table, clock } = times;
    this.#run(
      (function* (): Generator<void, RevisionTimesTable, void> {
        const other = new RevisionTimesTable();
        yield* decodeRevisionTimes(body, other);
        const full = yield* fillUnknownTimes(table, yield* times.withoutOtherClockTimes(other));
        // The times are by the clock as it was.
        return isSameClock(clock, times.clock) ? full : table;
      })(),
      table,
    );
  }

  /** The other members that were not asked, the leader first. */
  #remainingPeers(asked: ReadonlySet<MemberId>): {
    readonly up: readonly MemberId[];
    readonly down: readonly MemberId[];
  } {
    const { member, transport } = this.#options;
    const all = new Set([member.leader, ...member.cluster.members().map((m) => m.id)]);
    const left = [...all].filter((id) => id !== 0n && id !== member.memberId && !asked.has(id));
    const isUp = (id: MemberId): boolean => transport.activeSince(id) !== undefined;
    return { up: left.filter(isUp), down: left.filter((id) => !isUp(id)) };
  }

  /** Asks the other members one after another what their clocks show, until that is clear. */
  #compare(from: number): void {
    const { member, transport, times } = this.#options;
    const members = member.cluster.members();
    // Until the start is over, the member may not know the others.
    if (!members.some(({ id }) => id === member.memberId)) return;
    for (const [id, since] of this.#unable) if (transport.activeSince(id) !== since) this.#unable.delete(id);
    const able = members.length - members.filter(({ id }) => this.#unable.has(id)).length;
    const [next] = this.#remainingPeers(new Set([...this.#compared, ...this.#unable.keys()])).up;
    if (next === undefined || transport.revisionTimes === undefined || this.#comparison.isConclusive(able)) {
      const wrong = this.#comparison.end(transport.revisionTimes === undefined ? 1 : able);
      this.#compared.clear();
      if (wrong !== undefined) this.#run(times.without(wrong), times.table, () => times.forgotten(wrong));
      return;
    }
    this.#isBusy = true;
    this.#compared.add(next);
    const askedMs = this.#clock.mono();
    transport.revisionTimes(next, -from, (body) => {
      this.#isBusy = false;
      const nowMs = body instanceof Buffer ? readSenderClockMs(body) : 0;
      if (body !== undefined && nowMs <= 0) this.#unable.set(next, transport.activeSince(next));
      if (!(body instanceof Buffer) || nowMs <= 0) return;
      const told = new RevisionTimesTable();
      try {
        // These are a few times only.
        for (const _ of decodeRevisionTimes(body, told));
        this.#comparison.add({ nowMs, askedMs, times: told });
      } catch (error) {
        if (!(error instanceof ProtoDecodeError)) throw error;
      }
    });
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

  /** Runs `steps`, and replaces `table` by the result, unless it was replaced meanwhile. */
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
      const until = this.#clock.mono() + sliceMs;
      try {
        for (;;) {
          const step = steps.next();
          if (step.done === true) {
            times.table = step.value;
            this.#isBusy = false;
            done?.(step.value);
            return;
          }
          if (this.#clock.mono() >= until) break;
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
