/**
 * The first messages that a member accepts from its peers after its start.
 *
 * After a power failure, members may come back without their data, and the checks at their start
 * find nobody to ask. The ids of members are computed from their addresses, so raft cannot tell them
 * from the members that they were. Three rules keep histories apart. Under each, messages of a peer
 * wait until that peer has told which members it knows.
 */
import type { Clock } from '../../base/clock.ts';
import { type MemberId, type Message, MessageType } from '../../raft/types.ts';
import type { PeerDataLossDetector } from './data-loss-detector.ts';
import type { ClusterMember } from '../membership/member-json.ts';

/** Maximum number of messages that wait for one peer's answer. Raft sends again what is dropped. */
const waitingMax = 64;
/**
 * How long to ask a peer that gives no answer, or one that decides nothing, ms. A peer that has never
 * answered is accepted then.
 */
const queryTimeoutMs = 5000;
/**
 * How long to wait for a leader before a doubtful vote counts, ms: longer than an election takes on
 * a slow machine, and shorter than supervisors usually wait for a start.
 */
const leaderlessMs = 30_000;

/**
 * Why a peer is doubtful: it has a write that this member lacks, it has lost its data
 * (`data-loss-detector.ts`), or it belongs to a former cluster (`former-members.ts`).
 */
export type PeerDistrustReason = 'wrote since' | 'lost its data' | 'served elsewhere';

export interface PeerAdmissionRule {
  /** Whether the peer must be asked before the message is accepted. */
  requiresCheck(m: Message): boolean;
  /**
   * Judges a peer by the entries of this member and of the peer in its list, undefined when there
   * are none.
   *
   * @param askedMs  time since the peer was first asked
   */
  judge(
    own: ClusterMember | undefined,
    askedMs: number,
    peer: ClusterMember | undefined,
    suspicion: PeerDistrustReason | undefined,
  ): 'accept' | 'ask again' | 'refuse';
}

/**
 * The rule for a member of a new cluster. If a peer knows it as one that has served, it has lost its
 * data, and with it its votes and acknowledgements: with its vote, a member could lead that lacks
 * acknowledged writes.
 */
export const newMemberAdmissionRule: PeerAdmissionRule = {
  requiresCheck: () => true,
  judge: (own) => (hasMemberEverServed(own) ? 'refuse' : 'accept'),
};

/**
 * The rule for a member that has served, and returns with its data. A leader has every write of its
 * cluster, also the one by which this member published its addresses. If a leader does not know
 * them, a majority has lost its data and founded the cluster again: raft would mix both histories.
 */
export const returningMemberAdmissionRule: PeerAdmissionRule = {
  requiresCheck: ({ type }) =>
    type === MessageType.MsgApp || type === MessageType.MsgHeartbeat || type === MessageType.MsgSnap,
  judge(own, askedMs) {
    // A leader does not list a member that was removed, which learns that in another way.
    if (own === undefined || hasMemberEverServed(own)) return 'accept';
    // A leader that has just started may not have applied its log yet.
    return askedMs >= queryTimeoutMs ? 'refuse' : 'ask again';
  },
};

/**
 * The rule for the votes that such a member gets. While a cluster that was founded again has no
 * leader, the longer log of a returning member would win the election, and replace what was written
 * since. So the vote of a member that has served, and does not know that this one has, does not count
 * at first: the members that founded the cluster again are a majority, and elect a leader without
 * this one. When none appears, the cluster is more likely intact, and that member was down since
 * before this one first served. Its vote may then be the only one left.
 *
 * In an intact cluster, this member has all writes of such a member (`newest-write.ts`). If it lacks
 * one, the cluster was founded again, however long its leader is away.
 *
 * The vote of a member that has lost its data never counts while others may have writes that this one
 * lacks.
 */
export const returningCandidateVoteRule: PeerAdmissionRule = {
  requiresCheck: ({ type, reject }) =>
    !reject && (type === MessageType.MsgPreVoteResp || type === MessageType.MsgVoteResp),
  judge(own, askedMs, peer, suspicion) {
    if (suspicion === 'lost its data') return 'ask again';
    if (!missedStart(own, peer)) return 'accept';
    return suspicion === 'wrote since' ? 'refuse' : askedMs < leaderlessMs ? 'ask again' : 'accept';
  },
};

/** Whether a peer has served, and does not know that this member has. */
const missedStart = (own: ClusterMember | undefined, peer: ClusterMember | undefined): boolean =>
  hasMemberEverServed(peer) && !hasMemberEverServed(own);

export const hasMemberEverServed = (m: ClusterMember | undefined): boolean =>
  m !== undefined && m.clientUrls.length > 0;

export interface PeerAdmissionOptions {
  readonly memberId: MemberId;
  readonly clock: Pick<Clock, 'mono'>;
  readonly rule: PeerAdmissionRule;
  /**
   * Asks a peer for the members that it knows; `done` gets undefined without an answer.
   */
  readonly ask: (
    peer: MemberId,
    done: (members: readonly ClusterMember[] | undefined, suspicion?: PeerDistrustReason) => void,
  ) => void;
  /** Whether this member knows a leader. Those that made it leader have been asked then. */
  readonly hasLeader: () => boolean;
  readonly step: (m: Message) => void;
  /** Called once for each peer whose answer decides nothing yet. */
  readonly onDoubt: (peer: MemberId, suspicion: PeerDistrustReason | undefined) => void;
  /** Called once when the rule refuses a peer. No message is accepted after that. */
  readonly onRefused: () => void;
}

export interface PeerDistrustCheckOptions extends Pick<PeerAdmissionOptions, 'memberId' | 'ask'> {
  /** Asks whether this member lacks the peer's newest write. False without an answer. */
  readonly lacksWriteOf: (peer: MemberId, done: (does: boolean) => void) => void;
  readonly emptied: Pick<PeerDataLossDetector, 'isHarmful'>;
}

/**
 * Returns an `ask` that also finds reasons to suspect a peer. One that missed this member's first start
 * is asked for its newest write.
 */
export function withPeerDistrustChecks({
  memberId,
  ask,
  lacksWriteOf,
  emptied,
}: PeerDistrustCheckOptions): PeerAdmissionOptions['ask'] {
  return (peer, done) => {
    const missed = (members: readonly ClusterMember[] | undefined): boolean =>
      missedStart(
        members?.find((m) => m.id === memberId),
        members?.find((m) => m.id === peer),
      );
    ask(peer, (members) => {
      if (members !== undefined && emptied.isHarmful(peer, members)) return done(members, 'lost its data');
      if (!missed(members)) return done(members);
      lacksWriteOf(peer, (does) => {
        if (!does) return done(members);
        // The peer may have caught up meanwhile. Only if it certainly has not, the write is from before
        // this member's first start.
        ask(peer, (now) => done(now ?? members, missed(now) ? 'wrote since' : undefined));
      });
    });
  };
}

interface PeerAdmissionState {
  readonly sinceMs: number;
  isAsked: boolean;
  isDoubted: boolean;
  isMet: boolean;
  waiting: Message[];
}

export class PeerAdmission {
  readonly #options: PeerAdmissionOptions;
  readonly #peers = new Map<MemberId, PeerAdmissionState>();
  #isFinished = false;
  #isRefused = false;

  constructor(options: PeerAdmissionOptions) {
    this.#options = options;
  }

  step(m: Message): void {
    const { clock, rule, hasLeader, step } = this.#options;
    if (this.#isRefused) return;
    this.#isFinished ||= hasLeader();
    if (this.#isFinished) return step(m);
    let peer = this.#peers.get(m.from);
    if (peer?.isMet === true || !rule.requiresCheck(m)) return step(m);
    if (peer === undefined) {
      peer = { sinceMs: clock.mono(), isAsked: false, isDoubted: false, isMet: false, waiting: [] };
      this.#peers.set(m.from, peer);
    }
    if (peer.waiting.length < waitingMax) peer.waiting.push(m);
    if (!peer.isAsked) this.#checkPeer(m.from, peer);
  }

  #checkPeer(id: MemberId, peer: PeerAdmissionState): void {
    const { clock, rule, ask, memberId, hasLeader, onDoubt, onRefused, step } = this.#options;
    peer.isAsked = true;
    ask(id, (members, suspicion) => {
      const { waiting } = peer;
      peer.waiting = [];
      peer.isAsked = false;
      if (this.#isRefused) return;
      // With a leader, this member may have published itself meanwhile.
      this.#isFinished ||= hasLeader();
      if (!this.#isFinished) {
        const askedMs = clock.mono() - peer.sinceMs;
        const entryOf = (member: MemberId): ClusterMember | undefined => members?.find((m) => m.id === member);
        // A peer that once gave reason for doubt must answer: it may have become busy, or be about to stop.
        const silentVerdict = askedMs >= queryTimeoutMs && !peer.isDoubted ? 'accept' : 'ask again';
        const verdict =
          members === undefined ? silentVerdict : rule.judge(entryOf(memberId), askedMs, entryOf(id), suspicion);
        if (verdict === 'ask again') {
          if (members !== undefined && !peer.isDoubted) onDoubt(id, suspicion);
          peer.isDoubted ||= members !== undefined;
          return;
        }
        if (verdict === 'refuse') {
          this.#isRefused = true;
          onRefused();
          return;
        }
      }
      peer.isMet = true;
      for (const m of waiting) step(m);
    });
  }
}
