/**
 * The state machine of one member: its term, role and timers, and the transitions between roles. Messages are handled
 * by role in `step-leader.ts`, `step-candidate.ts` and `step-follower.ts`, elections in `election.ts`, log replication
 * in `replication.ts`. All of these work on the fields of this object. Code outside this module uses `RawNode`.
 *
 * Source: Ongaro's thesis (elections §3.4, membership §4.3, PreVote §9.6, reads §6.4). Message semantics are those of
 * etcd's raft, so that tsetcd and etcd members can form one cluster.
 */
import { emptyBytes } from '../base/bytes.ts';
import { invariant } from '../base/invariant.ts';
import { toConfChangeV2 } from './confchange/codec.ts';
import { applyChangeToConfig } from './confchange/changer.ts';
import type { MembershipConfig } from './confchange/config.ts';
import { configFromConfState } from './confchange/restore.ts';
import { campaignIfDue, countVote, startCampaign } from './election.ts';
import { RaftLog } from './log.ts';
import { StateType, type RaftConfig, type ReadState, type StepResult } from './machine.ts';
import {
  isForwardedMessage,
  isPeerMessageType,
  isLocalMessage,
  isResponseMessage,
  isWellFormedMessage,
  isLeaderTransferContext,
  newRaftMessage,
  messageTypeName,
} from './message.ts';
import { ReadIndexQueue, type ReadIndexRequest } from './read-only.ts';
import {
  broadcastAppend,
  broadcastCommit,
  broadcastHeartbeat,
  maybeAdvanceCommit,
  sendAppendTo,
} from './replication.ts';
import { recoverRaftState } from './recovery.ts';
import { stepCandidate } from './step-candidate.ts';
import { stepFollower } from './step-follower.ts';
import {
  stepDownIfQuorumInactive,
  handOffLeadership,
  leaveJointIfDue,
  releaseConfirmedReads,
  stepLeader,
} from './step-leader.ts';
import { ProgressTracker } from './tracker/tracker.ts';
import {
  EntryType,
  MessageType,
  noMemberId,
  type ConfChange,
  type ConfChangeV2,
  type ConfState,
  type MemberId,
  type Message,
  type Snapshot,
} from './types.ts';

export class Raft {
  readonly id: MemberId;
  readonly config: RaftConfig;
  readonly log: RaftLog;
  readonly tracker: ProgressTracker;

  term: number;
  vote: MemberId;
  lead: MemberId = noMemberId;
  state: StateType = StateType.Follower;
  electionElapsed = 0;
  heartbeatElapsed = 0;
  randomizedElectionTicks = 0;
  /**
   * Set if a leadership transfer arrived while a committed configuration change was not applied yet. The campaign
   * starts once the change is applied.
   */
  campaignWhenApplied = false;
  /**
   * Whether this member's vote in this term does not count yet, because its HardState is not
   * durable.
   */
  selfVotePending = false;
  /** The highest index that this follower has acknowledged to the leader of the current term; 0 if none. */
  notifiedIndex = 0;

  // Fields that only a leader uses:
  /** The member to which leadership is being transferred. Proposals are refused meanwhile. */
  leadTransferee: MemberId = noMemberId;
  /**
   * Whether this leader is no longer a voter in the new configuration. It steps down as soon as a voter can take over,
   * at the latest after an election timeout.
   */
  isLeaving = false;
  /** No configuration change is accepted until the state machine has reached this index. */
  pendingConfIndex = 0;
  /**
   * The index of a committed configuration change that is held back until this member has synced that commit index to
   * disk; 0 if none. A held change is neither applied nor announced as committed. Otherwise a member that the change
   * removes could shut down, and a crash of this member could then restore the old configuration, which needs the
   * removed member's vote.
   */
  heldChange = 0;
  readonly reads = new ReadIndexQueue();
  /** Reads that arrived before the first commit of the term. */
  earlyReads: ReadIndexRequest[] = [];

  /** Messages to send at once. */
  messages: Message[] = [];
  /** Messages to send once the next Ready is persisted. */
  messagesAfterAppend: Message[] = [];
  readStates: ReadState[] = [];
  snapshotSource: (() => Snapshot | undefined) | undefined = undefined;

  constructor(config: RaftConfig) {
    invariant(config.id !== noMemberId, 'a member has an id');
    invariant(config.heartbeatTicks > 0, 'heartbeats come at least every tick', {
      heartbeatTicks: config.heartbeatTicks,
    });
    invariant(config.electionTicks > config.heartbeatTicks, 'an election takes longer than a heartbeat', {
      electionTicks: config.electionTicks,
    });
    invariant(config.maxInflightMsgs > 0, 'at least one message may be in flight');
    invariant(config.maxCommittedBytes > 0, 'at least one entry may be applied at a time');
    this.config = config;
    this.id = config.id;
    const start = recoverRaftState(config);
    this.log = new RaftLog(start.log);
    this.tracker = new ProgressTracker(config.maxInflightMsgs);
    this.tracker.adopt(start.config, this.log.lastIndex);
    this.term = start.term;
    this.vote = start.vote;
    config.log.info(`${this.name} switched to configuration ${describe(this.tracker.confState())}`);
    this.becomeFollower(this.term, noMemberId);
    config.log.info(`${this.name} became follower at term ${this.term}`);
    const peers = this.tracker.members.map((m) => m.id.toString(16)).join(',');
    const { committed, applied, lastIndex, lastTerm } = this.log;
    config.log.info(
      `newRaft ${this.name} [peers: [${peers}], term: ${this.term}, commit: ${committed}, applied: ${applied}, lastindex: ${lastIndex}, lastterm: ${lastTerm}]`,
    );
  }

  get name(): string {
    return this.id.toString(16);
  }

  /** The last term and index of the log, formatted for log lines about votes. */
  get logEnd(): string {
    return `[logterm: ${this.log.lastTerm}, index: ${this.log.lastIndex}]`;
  }

  /** Whether this member may campaign: it is a voter and has no pending snapshot. */
  get isPromotable(): boolean {
    const own = this.tracker.get(this.id);
    return own !== undefined && !own.isLearner && this.log.pendingSnapshot === undefined;
  }

  /** The commit index that may be announced to other members and to this member's state machine. */
  get announceableCommit(): number {
    return this.heldChange === 0 ? this.log.committed : this.heldChange - 1;
  }

  /**
   * Whether an entry of this leader's term is committed. Until then, earlier leaders may have
   * committed more than this one knows.
   */
  get hasCommittedInTerm(): boolean {
    return this.log.termAt(this.log.committed) === this.term;
  }

  // --- time --------------------------------------------------------------------------------------

  tick(): void {
    this.electionElapsed++;
    if (this.state !== StateType.Leader) {
      campaignIfDue(this);
      return;
    }
    this.heartbeatElapsed++;
    if (this.electionElapsed >= this.config.electionTicks) {
      this.electionElapsed = 0;
      if (this.config.checkQuorum) stepDownIfQuorumInactive(this);
      // The transfer took too long: accept proposals again.
      this.leadTransferee = noMemberId;
      if (this.isLeaving) this.becomeFollower(this.term, noMemberId);
    }
    if (this.isLeader() && this.heartbeatElapsed >= this.config.heartbeatTicks) {
      this.heartbeatElapsed = 0;
      broadcastHeartbeat(this);
    }
  }

  // --- messages ----------------------------------------------------------------------------------

  step(m: Message): StepResult {
    if (isLocalMessage(m.type)) return 'local-message';
    if (m.to !== this.id || !isPeerMessageType(m.type) || !isWellFormedMessage(m))
      return this.#drop(m, 'it is not addressed to this member, or is malformed');
    // A forwarded request may come back to its sender.
    if (m.from === noMemberId || (m.from === this.id && !isForwardedMessage(m.type)))
      return this.#drop(m, 'it lacks a sender');
    if (m.type === MessageType.MsgProp || m.type === MessageType.MsgReadIndex) return this.#stepRole(m);
    if (m.term === 0) return this.#drop(m, 'it lacks a term');
    if (isResponseMessage(m.type) && this.tracker.get(m.from) === undefined) return 'peer-not-found';
    if (m.term > this.term) {
      if (!this.#enterMessageTerm(m)) return 'dropped';
    } else if (m.term < this.term) {
      this.#respondToStaleTerm(m);
      return 'dropped';
    }
    if (m.type === MessageType.MsgVote || m.type === MessageType.MsgPreVote) {
      this.#handleVoteRequest(m);
      return 'ok';
    }
    return this.#stepRole(m);
  }

  /** Handles a request that originates on this member. Such a request has no term to compare. */
  stepLocal(m: Message): StepResult {
    return this.#stepRole(m);
  }

  #stepRole(m: Message): StepResult {
    if (this.state === StateType.Leader) return stepLeader(this, m);
    return this.state === StateType.Follower ? stepFollower(this, m) : stepCandidate(this, m);
  }

  /** Handles the higher term of a message. @returns false when the message must be ignored */
  #enterMessageTerm(m: Message): boolean {
    switch (m.type) {
      case MessageType.MsgVote:
      case MessageType.MsgPreVote: {
        // A member that heard from its leader within an election timeout ignores candidates, so that a partitioned
        // member cannot depose a healthy leader. A leadership transfer is exempt, since the leader itself requested the
        // election.
        const hearsLeader =
          this.config.checkQuorum && this.lead !== noMemberId && this.electionElapsed < this.config.electionTicks;
        if (hearsLeader && !isLeaderTransferContext(m.context)) {
          this.config.log.info(
            `${this.#describeVote('ignored', m)} at term ${this.term}: lease is not expired (remaining ticks: ${this.config.electionTicks - this.electionElapsed})`,
          );
          return false;
        }
        // Only a real vote request advances our term. A pre-vote refers to a future term that no member has entered
        // yet.
        if (m.type === MessageType.MsgVote) this.#follow(m, noMemberId);
        return true;
      }
      case MessageType.MsgPreVoteResp:
        // A granted pre-vote carries the term in which this member would campaign; a rejected one carries the term of
        // the rejecting member.
        if (m.reject) this.#follow(m, noMemberId);
        return true;
      case MessageType.MsgApp:
      case MessageType.MsgHeartbeat:
      case MessageType.MsgSnap:
        this.#follow(m, m.from);
        return true;
      default:
        this.#follow(m, noMemberId);
        return true;
    }
  }

  /** Becomes a follower in the message's term, which is higher than ours. */
  #follow(m: Message, lead: MemberId): void {
    const from = m.from.toString(16);
    this.config.log.info(
      `${this.name} [term: ${this.term}] received a ${messageTypeName(m.type)} message with higher term from ${from} [term: ${m.term}]`,
    );
    this.becomeFollower(m.term, lead);
  }

  /** The log message for the response to a vote request. */
  #describeVote(done: string, m: Message): string {
    const own = `${this.logEnd.slice(0, -1)}, vote: ${this.vote.toString(16)}]`;
    const link = done === 'cast' ? 'for' : 'from';
    return `${this.name} ${own} ${done} ${messageTypeName(m.type)} ${link} ${m.from.toString(16)} [logterm: ${m.logTerm}, index: ${m.index}]`;
  }

  #respondToStaleTerm(m: Message): void {
    const fromLeader = m.type === MessageType.MsgHeartbeat || m.type === MessageType.MsgApp;
    if (fromLeader && (this.config.checkQuorum || this.config.preVote)) {
      // The other members hear from this leader and ignore our campaigns, so without a response we would be stuck in
      // our higher term forever. The term in this response makes the leader step down, and the next leader is elected
      // in a higher term.
      this.sendAfterAppend(newRaftMessage(MessageType.MsgAppResp, m.from));
    } else if (m.type === MessageType.MsgPreVote) {
      // Send a rejection, so that a candidate with an older term learns our term. This is needed while some members run
      // without PreVote.
      this.config.log.info(`${this.#describeVote('rejected', m)} at term ${this.term}`);
      const answer = newRaftMessage(MessageType.MsgPreVoteResp, m.from);
      answer.reject = true;
      this.sendAfterAppend(answer);
    }
  }

  #handleVoteRequest(m: Message): void {
    // A learner also responds to vote requests: it may have been promoted by a configuration change that it has not
    // received yet.
    const isPre = m.type === MessageType.MsgPreVote;
    const free =
      this.vote === m.from || (this.vote === noMemberId && this.lead === noMemberId) || (isPre && m.term > this.term);
    const grant = free && this.log.isUpToDate(m.logTerm, m.index);
    this.config.log.info(`${this.#describeVote(grant ? 'cast' : 'rejected', m)} at term ${this.term}`);
    const answer = newRaftMessage(isPre ? MessageType.MsgPreVoteResp : MessageType.MsgVoteResp, m.from);
    answer.term = grant ? m.term : this.term;
    answer.reject = !grant;
    this.sendAfterAppend(answer);
    if (grant && !isPre) {
      this.electionElapsed = 0;
      this.vote = m.from;
    }
  }

  #drop(m: Message, why: string): StepResult {
    this.config.log.debug(
      `${this.name} dropped message ${m.type} from ${m.from.toString(16)} at term ${m.term}: ${why}`,
    );
    return 'dropped';
  }

  /** Sends a message at once. Sets its term if it has none; forwarded requests have no term. */
  send(m: Message): void {
    this.#address(m);
    this.messages.push(m);
  }

  /** Sends a message once the current in-memory state has been persisted. */
  sendAfterAppend(m: Message): void {
    this.#address(m);
    this.messagesAfterAppend.push(m);
  }

  #address(m: Message): void {
    invariant(m.to !== this.id && m.to !== noMemberId, 'messages go to other members', { type: m.type });
    if (m.from === noMemberId) m.from = this.id;
    if (m.term === 0 && m.type !== MessageType.MsgProp && m.type !== MessageType.MsgReadIndex) m.term = this.term;
  }

  // --- roles -------------------------------------------------------------------------------------

  /**
   * This is a method rather than a getter, so that TypeScript's type narrowing does not assume that the result stays
   * the same between calls.
   */
  isLeader(): boolean {
    return this.state === StateType.Leader;
  }

  becomeFollower(term: number, lead: MemberId): void {
    const before = this.state;
    const termBefore = this.term;
    this.#startTerm(term);
    this.lead = lead;
    this.state = StateType.Follower;
    if (before !== StateType.Follower || termBefore !== term)
      this.config.log.info(`${this.name} became follower at term ${this.term}`);
  }

  becomeCandidate(): void {
    invariant(this.state !== StateType.Leader, 'a leader does not campaign');
    this.#startTerm(this.term + 1);
    this.vote = this.id;
    this.state = StateType.Candidate;
    this.selfVotePending = true;
    this.config.log.info(`${this.name} became candidate at term ${this.term}`);
  }

  /** Begins a pre-vote, which changes no term and no durable state. */
  becomePreCandidate(): void {
    invariant(this.state !== StateType.Leader, 'a leader does not campaign');
    this.tracker.clearVotes();
    this.lead = noMemberId;
    this.state = StateType.PreCandidate;
    this.config.log.info(`${this.name} became pre-candidate at term ${this.term}`);
  }

  becomeLeader(): void {
    invariant(this.state === StateType.Candidate, 'only a candidate becomes leader', { state: this.state });
    this.#startTerm(this.term);
    this.lead = this.id;
    this.state = StateType.Leader;
    const own = this.tracker.get(this.id);
    invariant(own !== undefined, 'a leader is a member');
    own.becomeReplicate();
    own.recentActive = true;
    // The log may contain a configuration change that is not applied yet. So accept no other until
    // all current entries are applied.
    this.pendingConfIndex = this.log.lastIndex;
    // Without an entry of its own term a leader cannot commit those of earlier terms.
    this.log.push(EntryType.EntryNormal, this.term, emptyBytes);
    this.config.log.info(`${this.name} became leader at term ${this.term}`);
    broadcastAppend(this);
  }

  #startTerm(term: number): void {
    if (this.term !== term) {
      this.term = term;
      this.vote = noMemberId;
    }
    this.lead = noMemberId;
    this.electionElapsed = 0;
    this.heartbeatElapsed = 0;
    this.randomizedElectionTicks = this.config.electionTicks + (this.config.random.u32() % this.config.electionTicks);
    this.selfVotePending = false;
    this.notifiedIndex = 0;
    this.campaignWhenApplied = false;
    this.leadTransferee = noMemberId;
    this.pendingConfIndex = 0;
    this.isLeaving = false;
    this.heldChange = 0;
    this.reads.clear();
    this.earlyReads = [];
    this.tracker.clearVotes();
    for (const member of this.tracker.members) {
      member.restart(member.id === this.id ? this.log.stable : 0, this.log.lastIndex + 1);
    }
  }

  // --- called by RawNode -------------------------------------------------------------------------

  campaign(): void {
    startCampaign(this, this.config.preVote ? 'pre-vote' : 'election');
  }

  /**
   * Called when a WAL write is durable, so that the log is on disk up to `log.stable`. If the write contained this
   * member's vote for itself, `electionTerm` is the term of that vote; otherwise 0.
   */
  appendDone(electionTerm: number): void {
    if (electionTerm !== 0 && electionTerm === this.term && this.state === StateType.Candidate)
      countVote(this, this.id, true);
    if (!this.isLeader()) return;
    const released = this.heldChange !== 0 && this.log.durableCommit >= this.heldChange;
    if (released) this.heldChange = this.log.firstChange(this.log.durableCommit + 1, this.log.committed);
    const own = this.tracker.get(this.id);
    if (own !== undefined && own.acknowledged(this.log.stable) && maybeAdvanceCommit(this)) this.onCommitAdvanced();
    else if (released) broadcastCommit(this);
  }

  /** Called when the leader's commit index has increased. */
  onCommitAdvanced(): void {
    releaseConfirmedReads(this);
    broadcastCommit(this);
  }

  appliedTo(index: number): void {
    this.log.appliedTo(index);
    if (this.campaignWhenApplied) startCampaign(this, 'transfer');
    leaveJointIfDue(this);
  }

  applyConfChange(change: ConfChange | ConfChangeV2): ConfState {
    const changed = applyChangeToConfig(this.tracker.config, toConfChangeV2(change));
    if (changed.config === undefined)
      this.config.log.warn(`${this.name} ignored a committed configuration change: ${changed.refused}`);
    else if (changed.config !== this.tracker.config) this.switchConfig(changed.config);
    return this.tracker.confState();
  }

  switchConfig(config: MembershipConfig): void {
    const knewLead = this.tracker.get(this.lead) !== undefined;
    this.tracker.adopt(config, this.log.lastIndex);
    this.config.log.info(`${this.name} switched to configuration ${describe(this.tracker.confState())}`);
    if (this.state !== StateType.Leader) {
      // Forget a leader that was removed, since it accepts no proposals. Proposals then wait for the next leader.
      if (knewLead && this.tracker.get(this.lead) === undefined) this.lead = noMemberId;
      return;
    }
    const own = this.tracker.get(this.id);
    if (own === undefined || own.isLearner) {
      this.isLeaving = true;
      this.electionElapsed = 0;
    }
    // If the quorum has shrunk, more entries may now be committed. Otherwise send appends, so that a new member gets
    // the log immediately.
    if (maybeAdvanceCommit(this)) this.onCommitAdvanced();
    else for (const member of this.tracker.members) if (member.id !== this.id) sendAppendTo(this, member, false);
    if (this.leadTransferee !== noMemberId && !this.tracker.isVoter(this.leadTransferee))
      this.leadTransferee = noMemberId;
    // The acknowledgements received so far might form a quorum in the new configuration, confirming pending reads.
    releaseConfirmedReads(this);
    if (this.isLeaving) handOffLeadership(this);
  }

  #describeLogState(): string {
    return `[commit: ${this.log.committed}, lastindex: ${this.log.lastIndex}, lastterm: ${this.log.lastTerm}]`;
  }

  /** Replaces the log by a leader's snapshot. @returns false if the snapshot is not needed */
  restoreSnapshot(snapshot: Snapshot, index: number, term: number): boolean {
    const confState = snapshot.metadata?.confState;
    if (index <= this.log.committed || confState === undefined) return false;
    const restored = configFromConfState(confState);
    if (restored.config === undefined) {
      this.config.log.warn(`${this.name} ignored a snapshot at ${index} with a bad configuration: ${restored.refused}`);
      return false;
    }
    const c = restored.config;
    if (!c.voters.has(this.id) && !c.votersOutgoing.has(this.id) && !c.learners.has(this.id)) {
      this.config.log.warn(`${this.name} ignored a snapshot at ${index}: this member is not in its configuration`);
      return false;
    }
    if (this.log.matches(index, term)) {
      // The log already contains every entry that the snapshot covers; only the commit index was behind.
      this.config.log.info(
        `${this.name} ${this.#describeLogState()} fast-forwarded commit to snapshot [index: ${index}, term: ${term}]`,
      );
      this.log.commitTo(index);
      return false;
    }
    this.log.restore(snapshot, index, term);
    this.switchConfig(c);
    this.config.log.info(`${this.name} ${this.#describeLogState()} restored snapshot [index: ${index}, term: ${term}]`);
    return true;
  }
}

function describe(state: ConfState): string {
  const ids = (list: readonly MemberId[]): string => `(${list.map((id) => id.toString(16)).join(' ')})`;
  let text = `voters=${ids(state.voters)}`;
  if (state.votersOutgoing.length > 0) text += `&&${ids(state.votersOutgoing)}`;
  if (state.learners.length > 0) text += ` learners=${ids(state.learners)}`;
  if (state.learnersNext.length > 0) text += ` learners_next=${ids(state.learnersNext)}`;
  return state.autoLeave ? `${text} autoleave` : text;
}
