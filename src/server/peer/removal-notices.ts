/**
 * Judges peers that say that this member was removed from the cluster.
 *
 * A member that was started with `--force-new-cluster` has removed all others, and tells them so when
 * they reach it again. There are two cases:
 *
 * - It was only cut off, and the others have gone on without it. They are the majority, and have
 *   writes that it lacks. They must not stop, whenever they restart.
 * - The majority was lost, and the survivor was forced to go on alone on purpose. The others must not
 *   found the former cluster again beside it when their machines return.
 *
 * Each member notes which members its cluster has gone on without, and until when
 * (`absence-log.ts`). A forced member tells when it removed this one. In the first case, some member
 * had a leader after that, or this one has a write from after it. Then this member never believes that
 * peer again (`diverged-peers.ts`).
 *
 * A clock may be wrong while a machine starts. So two events are compared both by how long ago they were
 * and by their dates, and the majority must not stop if either says that it has gone on.
 *
 * An etcd and older releases do not tell whether they were forced. If the cluster has gone on without
 * such a peer, it may be either a forced member or one that was away for a while, and then took part in
 * removing this one properly. So this member looks whether there is another leader, who sends nothing to
 * a member that was really removed. It waits long for one.
 *
 * While this member is connected to another leader, or leads itself, a notice is wrong, except just
 * after the start. Without a leader, a majority must agree, or no leader appear for a while: the members
 * that removed this one may be away, or replaced.
 */
import type { Clock } from '../../base/clock.ts';
import type { Log } from '../../base/log.ts';
import { type MemberId, noMemberId } from '../../raft/types.ts';
import type { MemberTimestamps } from '../membership/member-timestamps.ts';
import { absenceLogSaveSeconds, absenceStartupGraceMs } from './absence-log.ts';
import type { DivergedPeers } from './diverged-peers.ts';
import type { ClusterMember } from '../membership/member-json.ts';

/**
 * How long to wait for a leader, ms, when only a minority says that this member was removed: the
 * others may be holding an election, or starting again.
 */
const leaderlessMs = 30_000;
/** The same when the cluster has gone on without that minority: the others may have to repair a machine, or read a large store. */
const suspectNoticeWaitMs = 10 * 60_000;
/**
 * How long this member must be connected to a leader while a peer sends notices, ms, to prove them
 * wrong. A leader disconnects a member that was removed as soon as it has applied that.
 */
const disproveNoticeMs = 10_000;
/**
 * Times that are apart by up to this do not show which of two events was later, seconds: clocks are
 * corrected, and a member that is killed has not saved its last time.
 */
const slackSeconds = absenceLogSaveSeconds + 5;

/** What a member says about others. Times are in seconds before now. */
export interface PartitionReport {
  /** Members that it removed when it was forced to go on alone. */
  readonly forcedOut: MemberTimestamps;
  /** Members without which its cluster had a leader. */
  readonly goneOnWithout: MemberTimestamps;
  /** The time by its clock, in seconds since 1970; NaN if unknown. */
  readonly nowSeconds: number;
}

/** A time, in seconds before now and in seconds since 1970. */
interface EventTime {
  readonly ago: number;
  readonly at: number;
}

export interface RemovalNoticeHandlerOptions {
  readonly memberId: MemberId;
  readonly clock: Pick<Clock, 'mono'>;
  readonly log: Log;
  /** The leader to which this member is connected, or `noMemberId`. */
  readonly leader: () => MemberId;
  /** The members in this member's store; may be empty. */
  readonly members: () => readonly ClusterMember[];
  readonly splitOff: Pick<DivergedPeers, 'has' | 'add'>;
  readonly ownStanding: () => PartitionReport;
  /** For how long this member has had a leader since it started, seconds. */
  readonly secondsWithLeader: () => number;
  /** Time of the newest write that this member had when it started, s since 1970; 0 if unknown. */
  readonly newestTime: number;
  /** `done` gets undefined without an answer, or from an etcd. */
  readonly requestPartitionReport: (peer: MemberId, done: (standing: PartitionReport | undefined) => void) => void;
  /**
   * Called when this member must stop. `forcedBy`: the member that removed it when it was forced to go
   * on alone; `noMemberId` if nobody says so: that member may be down, or replaced.
   */
  readonly onRemoved: (forcedBy: MemberId) => void;
}

export class RemovalNoticeHandler {
  readonly #options: RemovalNoticeHandlerOptions;
  /** Peers whose notice was ignored, so that each is logged once. */
  readonly #ignored = new Set<MemberId>();
  /** Since when notices of a peer arrive while a leader is known, monotonic ms. */
  readonly #wrongSince = new Map<MemberId, number>();
  /** Peers that have sent a notice since no leader is known. */
  readonly #senders = new Set<MemberId>();
  /** Peers without which the cluster has gone on, and that do not tell whether they were forced. */
  readonly #suspect = new Set<MemberId>();
  #isAsking = false;
  readonly #startedMs: number;
  #sinceMs = 0;

  constructor(options: RemovalNoticeHandlerOptions) {
    this.#options = options;
    this.#startedMs = options.clock.mono();
  }

  /** Must be called for each notice; peers repeat them. */
  received(from: MemberId): void {
    const { clock, leader, splitOff } = this.#options;
    if (splitOff.has(from)) return;
    const nowMs = clock.mono();
    const isYoung = nowMs - this.#startedMs < absenceStartupGraceMs;
    if (isYoung && !this.#suspect.has(from)) return this.#evaluateNotice(from);
    const known = leader();
    if (known !== noMemberId && known !== from) {
      this.#senders.clear();
      this.#ignore(from, nowMs);
      return;
    }
    this.#wrongSince.clear();
    if (this.#senders.size === 0) this.#sinceMs = nowMs;
    this.#senders.add(from);
    const waitMs = this.#suspect.has(from) ? suspectNoticeWaitMs : leaderlessMs;
    if (this.#senders.size >= this.#noticesNeeded() || nowMs - this.#sinceMs >= waitMs) this.#evaluateNotice(from);
  }

  /** How many members must agree when there is no leader. */
  #noticesNeeded(): number {
    const { members, memberId } = this.#options;
    const voters = members().filter((m) => !m.isLearner);
    const others = voters.filter((m) => m.id !== memberId).length;
    return Math.min(Math.floor(voters.length / 2) + 1, others);
  }

  /** Stops this member, unless the peer was forced to go on alone while the cluster went on, or may have been. */
  #evaluateNotice(from: MemberId): void {
    if (this.#isAsking) return;
    this.#isAsking = true;
    const { memberId, members, ownStanding, requestPartitionReport: standingOf, onRemoved } = this.#options;
    const others = members().filter((m) => m.id !== memberId && m.id !== from);
    const asked = [from, ...others.map((m) => m.id)];
    const standings = new Map([[memberId, ownStanding()]]);
    const ledWithout = (id: MemberId): EventTime[] =>
      [...standings.values()].flatMap(
        (standing) => eventTimeFromReport(standing, standing.goneOnWithout.get(id)) ?? [],
      );
    const forcedAt = (id: MemberId): EventTime | undefined =>
      eventTimeFromReport(standings.get(id), standings.get(id)?.forcedOut.get(memberId));
    const isSplitOff = (id: MemberId): boolean => {
      const forced = forcedAt(id);
      return forced !== undefined && this.#hadLeaderSince(forced, ledWithout(id));
    };
    let left = asked.length;
    const answered = (): void => {
      if (--left > 0) return;
      this.#isAsking = false;
      if (isSplitOff(from)) return this.#markDiverged(from);
      // Members that have joined the forced one since say the same, and may be the first to be heard: at
      // the address of a former member, this one takes them for that.
      const forcedBy = asked.find((id) => forcedAt(id) !== undefined && !isSplitOff(id));
      if (forcedBy !== undefined) return onRemoved(forcedBy);
      if (ledWithout(from).length === 0 || this.#suspect.has(from)) return onRemoved(noMemberId);
      this.#suspect.add(from);
    };
    for (const id of asked)
      standingOf(id, (standing) => {
        if (standing !== undefined) standings.set(id, standing);
        answered();
      });
  }

  /** @param lastLed  when members last had a leader without the forced one */
  #hadLeaderSince(forced: EventTime, lastLed: readonly EventTime[]): boolean {
    const { secondsWithLeader: ledSeconds, newestTime, ownStanding } = this.#options;
    if (lastLed.some(({ ago, at }) => ago <= forced.ago + slackSeconds || at + slackSeconds >= forced.at)) return true;
    // There may be no note: the disk was full, or an older release ran here.
    const wroteAgo = ownStanding().nowSeconds - newestTime;
    return ledSeconds() > forced.ago + 1 || (wroteAgo >= 0 && wroteAgo + slackSeconds < forced.ago);
  }

  #ignore(from: MemberId, nowMs: number): void {
    const since = this.#wrongSince.get(from);
    if (since === undefined) this.#wrongSince.set(from, nowMs);
    else if (nowMs - since >= disproveNoticeMs) this.#options.splitOff.add(from);
    this.#warn(from);
  }

  #markDiverged(from: MemberId): void {
    this.#senders.delete(from);
    this.#options.splitOff.add(from);
    this.#warn(from);
  }

  #warn(from: MemberId): void {
    if (this.#ignored.has(from)) return;
    this.#ignored.add(from);
    this.#options.log.warn(
      'another member says that this one was removed, but the cluster has a leader and goes on: that member was probably forced to go on alone (--force-new-cluster, cluster rescue) while it was cut off, or while the others were down. ' +
        'Clients that reach it see other data. If it was cut off, stop it, keep its directory if clients have written there, and replace that member: tsetcd cluster replace. ' +
        'If it was rescued on purpose, and is to go on, stop this member and the others of its cluster instead, and keep their directories',
      { 'remote-peer-id': from },
    );
  }
}

const eventTimeFromReport = (standing: PartitionReport | undefined, ago: number | undefined): EventTime | undefined =>
  standing === undefined || ago === undefined ? undefined : { ago, at: standing.nowSeconds - ago };
