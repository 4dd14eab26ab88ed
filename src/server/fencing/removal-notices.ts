/**
 * Handles removal notices: reports from peers that this member was removed from the cluster. A member that forced a new
 * cluster sends this notice to all its former peers. The notice is valid if the quorum was really lost, but not if that
 * member was only partitioned.
 */
import type { Clock } from '../../base/clock.ts';
import type { Log } from '../../base/log.ts';
import { type MemberId, noMemberId } from '../../raft/types.ts';
import type { AbsenceLog } from './absence-log.ts';
import { decide, findForcingMember, leaderlessMs } from './decide.ts';
import type { Evidence, FencingTransport, Members, PartitionReport } from './evidence.ts';
import type { Markers } from './markers.ts';

/**
 * How long a connection must last to prove that both sides are in the same cluster, ms. Shorter ones prove nothing: a
 * leader disconnects a removed member only once it has applied the removal, and an etcd with `--force-new-cluster`
 * connects briefly before it removes the others.
 */
const connectedMs = 10_000;

export interface RemovalNoticeHandlerOptions {
  readonly memberId: MemberId;
  readonly clock: Pick<Clock, 'mono'>;
  readonly log: Pick<Log, 'warn'>;
  readonly markers: Markers;
  readonly transport: Pick<FencingTransport, 'requestPartitionReport' | 'activeSince'>;
  /** The leader to which this member is connected, or `noMemberId`. */
  readonly leader: () => MemberId;
  readonly members: () => Members;
  readonly absences: Pick<AbsenceLog, 'secondsWithLeader' | 'isComplete'>;
  readonly report: () => PartitionReport;
  /**
   * Called when the removal is accepted. `forcedBy` is the member that removed this one by forcing a new cluster;
   * `noMemberId` if no peer reports one.
   */
  readonly onRemoved: (forcedBy: MemberId) => void;
}

export class RemovalNoticeHandler {
  readonly #options: RemovalNoticeHandlerOptions;
  /** Peers that forced a new cluster while this member's cluster still had a leader. */
  readonly #diverged: Set<MemberId>;
  readonly #suspects = new Set<MemberId>();
  readonly #warned = new Set<MemberId>();
  /** When each peer's first notice arrived, in monotonic ms; cleared when a leader appears or is lost. */
  readonly #senders = new Map<MemberId, number>();
  readonly #startedMs: number;
  #hadOtherLeader = false;
  #isQuerying = false;

  constructor(options: RemovalNoticeHandlerOptions) {
    this.#options = options;
    this.#startedMs = options.clock.mono();
    this.#diverged = new Set(options.markers.read('split-off').keys());
  }

  /** Must be called for every removal notice, including repeated ones. */
  received(peerId: MemberId): void {
    const { memberId, clock, leader, members, absences } = this.#options;
    const nowMs = clock.mono();
    const hasOtherLeader = leader() !== noMemberId && leader() !== peerId;
    const isEstablished = nowMs - this.#startedMs >= leaderlessMs;
    const [isDiverged, isSuspect] = [this.#diverged.has(peerId), this.#suspects.has(peerId)];
    if (!isDiverged && (isEstablished || isSuspect)) {
      if (hasOtherLeader !== this.#hadOtherLeader) this.#senders.clear();
      this.#hadOtherLeader = hasOtherLeader;
      if (!this.#senders.has(peerId)) this.#senders.set(peerId, nowMs);
    }
    const evidence: Evidence['notice'] = {
      memberId,
      peerId,
      own: members(),
      isDiverged,
      isSuspect,
      isEstablished,
      hasOtherLeader,
      senders: this.#senders.size,
      elapsedMs: nowMs - Math.min(nowMs, ...this.#senders.values()),
      reports: new Map(),
      secondsWithLeader: 0,
      hasAbsenceLog: absences.isComplete,
    };
    const { action, rule } = decide('notice', evidence);
    // Before stopping, fetch the peers' `PartitionReport`s, which the remaining rules of the decision table need.
    if (action === 'stop') return this.#decideWithReports(evidence);
    if (rule !== 'has-leader') return;
    this.#warn(peerId);
    if (nowMs - (this.#senders.get(peerId) ?? nowMs) >= connectedMs) this.#markDiverged(peerId);
  }

  /**
   * Stops ignoring removal notices from peers that had forced a new cluster, but have since rejoined this one with
   * their former data. If such a peer forces a new cluster again later, that may be legitimate.
   */
  forgetRejoined(): void {
    const { clock, transport, markers } = this.#options;
    const back = [...this.#diverged].filter(
      (id) => clock.mono() - (transport.activeSince(id) ?? Infinity) >= connectedMs,
    );
    for (const id of back) this.#diverged.delete(id);
    if (back.length > 0) markers.tryWrite('split-off', this.#diverged, { sync: false });
  }

  #decideWithReports(known: Evidence['notice']): void {
    if (this.#isQuerying) return;
    this.#isQuerying = true;
    const { transport, report, absences, onRemoved } = this.#options;
    const { memberId, peerId, own } = known;
    const queried = new Set([peerId, ...own.map((m) => m.id).filter((id) => id !== memberId)]);
    const reports = new Map([[memberId, report()]]);
    let left = queried.size;
    for (const id of queried)
      transport.requestPartitionReport(id, (answer) => {
        if (answer !== undefined) reports.set(id, answer);
        if (--left > 0) return;
        this.#isQuerying = false;
        const evidence = { ...known, reports, secondsWithLeader: absences.secondsWithLeader };
        const { action, rule } = decide('notice', evidence);
        if (rule === 'forced-while-led') this.#markDiverged(peerId);
        else if (rule === 'possibly-forced') this.#suspects.add(peerId);
        else if (action === 'stop') onRemoved(findForcingMember(evidence) ?? noMemberId);
      });
  }

  #markDiverged(peerId: MemberId): void {
    this.#senders.delete(peerId);
    this.#options.markers.tryWrite('split-off', this.#diverged.add(peerId), { sync: false });
    this.#warn(peerId);
  }

  #warn(peerId: MemberId): void {
    if (this.#warned.has(peerId)) return;
    this.#warned.add(peerId);
    this.#options.log.warn(
      'another member says that this one was removed, but the cluster has a leader and keeps running. That member was probably forced into a new cluster (--force-new-cluster, cluster rescue) while it was cut off, or while the others were down. ' +
        'Clients of that member see different data. If that member was cut off, stop it, keep its data directory if clients have written there, and replace it: tsetcd cluster replace. ' +
        'If that member was rescued on purpose and should keep running, stop this member and the rest of this cluster instead, and keep their data directories',
      { event: 'removalNoticeIgnored', 'remote-peer-id': peerId },
    );
  }
}
