/**
 * The interface of the raft machine. It uses no clock, promise, timer, file or socket, and its
 * caller provides random numbers: the same inputs always give the same outputs.
 *
 * The caller repeats these steps:
 *   1. Pass inputs: `tick`, `step`, `propose`, `proposeConfChange`, `readIndex`, …
 *   2. While `hasReady()`, take `ready()`. Send its `messages` at once; write `entries`,
 *      `hardState` and `snapshot` to the WAL; apply `committedEntries`; answer `readStates`.
 *   3. When the WAL has made that part durable, call `appendDone(token)`. Then send the
 *      `messagesAfterAppend` of that Ready (rule D-1), and take the next one. The leader counts its
 *      own entries only now (rule D-2).
 *   4. When entries were applied, call `applied(index)`.
 * Several Readys may be written to the WAL at the same time. Call `appendDone` in the order in
 * which they were taken.
 */
import type { Random } from '../base/random.ts';
import type { ConfChange, ConfChangeV2, ConfState, Entry, HardState, MemberId, Message, Snapshot } from './types.ts';

export const StateType = { Follower: 0, Candidate: 1, Leader: 2, PreCandidate: 3 } as const;
export type StateType = (typeof StateType)[keyof typeof StateType];

export interface RaftConfig {
  readonly id: MemberId;
  /** Ticks without a leader before an election starts. The actual number is random in [n, 2n). */
  readonly electionTicks: number;
  readonly heartbeatTicks: number;
  readonly preVote: boolean;
  readonly checkQuorum: boolean;
  /** Maximum number of payload bytes in one MsgApp. A single larger entry is sent alone. */
  readonly maxSizePerMsgBytes: number;
  /** Maximum number of unacknowledged MsgApps per follower. */
  readonly maxInflightMsgs: number;
  /**
   * Maximum number of payload bytes in committedEntries that were returned, but are not `applied`
   * yet.
   */
  readonly maxCommittedBytes: number;
  /**
   * If set, a follower does not respond to a MsgApp that only raises the commit index, provided that the leader already
   * knows the follower's last index. Such a response would only repeat the previous one. If the previous one was lost,
   * the next heartbeat reveals that.
   */
  readonly quietCommits?: boolean;
  readonly random: Random;
  readonly log: RaftLogger;
  /**
   * The recovered state, all of which is durable: `entries` are not returned for the WAL again. A
   * new cluster starts in the same way. The caller writes N ConfChangeAddNode entries (term 1,
   * index 1…N) with hardState {term 1, commit N}, and passes them here. They are returned as
   * committedEntries, and the member may campaign when they are applied. `confState` may already
   * contain these voters, since adding an existing voter changes nothing.
   */
  readonly initial: {
    readonly hardState: HardState;
    readonly confState: ConfState;
    /** The log after the snapshot: contiguous, first index = snapshotIndex + 1. */
    readonly entries: readonly Entry[];
    readonly snapshotIndex: number;
    readonly snapshotTerm: number;
    /** Entries up to this index are already in the state machine, and are not returned again. */
    readonly applied: number;
  };
}

export interface RaftLogger {
  info(message: string): void;
  warn(message: string): void;
  debug(message: string): void;
}

export interface SoftState {
  readonly lead: MemberId;
  readonly state: StateType;
}

export interface ReadState {
  /** The read may be answered when this index is applied. */
  readonly index: number;
  readonly context: Uint8Array;
}

export interface Ready {
  /** Pass this to `appendDone`. */
  readonly token: number;
  /** Set when the leader or this member's role has changed. */
  readonly softState: SoftState | undefined;
  /** Set when term, vote or commit index have changed since the last Ready. */
  readonly hardState: HardState | undefined;
  /**
   * Write these to the WAL. They are contiguous; if they overlap with earlier entries, they replace
   * the tail.
   */
  readonly entries: readonly Entry[];
  /**
   * A received snapshot. Make it durable and install it before `entries`, then call
   * `applied(snapshot index)`. No committedEntries come between this Ready and its `appendDone`.
   * Later ones follow the snapshot and must be applied only after it is installed.
   */
  readonly snapshot: Snapshot | undefined;
  /**
   * Entries that are committed and already durable in this member's log. Apply them in order, then
   * call `applied(last index)`. Entries of the same Ready are never among them (rule D-3).
   */
  readonly committedEntries: readonly Entry[];
  /**
   * Messages to send immediately, without waiting for the WAL sync: the leader's MsgApps, heartbeats and ReadIndex
   * messages.
   */
  readonly messages: readonly Message[];
  /** Send these only after `appendDone(token)`, since they depend on this Ready being persisted. */
  readonly messagesAfterAppend: readonly Message[];
  readonly readStates: readonly ReadState[];
  /**
   * Whether the WAL write must be synced. True if it contains entries, a term, a vote or a snapshot, or if its commit
   * index newly covers a configuration change. Any other change of the commit index needs no sync.
   *
   * A member that forgot in a crash that a configuration change is committed would ask removed members for votes. The
   * remaining member of a two-voter cluster would then wait forever.
   */
  readonly mustSync: boolean;
}

/** The replication progress of a peer, as tracked by the leader. */
export interface ProgressStatus {
  readonly match: number;
  readonly next: number;
  readonly state: 'probe' | 'replicate' | 'snapshot';
  readonly isLearner: boolean;
  readonly recentActive: boolean;
  readonly pendingSnapshot: number;
  /** In the snapshot state: the estimated last index of the member's log. */
  readonly endsAt: number;
}

export interface RaftStatus {
  readonly id: MemberId;
  readonly term: number;
  readonly vote: MemberId;
  readonly commit: number;
  readonly applied: number;
  readonly lastIndex: number;
  readonly lead: MemberId;
  readonly state: StateType;
  readonly leadTransferee: MemberId;
  readonly confState: ConfState;
  /** Empty unless this member is the leader. */
  readonly progress: ReadonlyMap<MemberId, ProgressStatus>;
}

/**
 * The result of a proposal or a step. `log-lost`: entries that this member acknowledged to the leader are missing from
 * its log, because the log was emptied or replaced by an older copy. The record of its votes is lost as well, so the
 * member must stop participating: do not call `ready()` again.
 */
export type StepResult = 'ok' | 'dropped' | 'peer-not-found' | 'local-message' | 'log-lost';

/** Implemented by `RawNode` in `raw-node.ts`. */
export interface RaftMachine {
  tick(): void;
  /** Starts an election now. */
  campaign(): void;
  step(message: Message): StepResult;
  /**
   * Proposes an entry. 'dropped': there is no leader, a transfer is in progress, or too much is
   * uncommitted. The data must not change afterwards.
   */
  propose(data: Uint8Array): StepResult;
  /** Proposes several normal entries in one MsgProp. Either all are accepted, or none. */
  proposeBatch(data: readonly Uint8Array[]): StepResult;
  proposeConfChange(change: ConfChange | ConfChangeV2): StepResult;
  /**
   * Call this when a committed configuration entry is applied. If the application rejected the change, pass a change
   * with nodeId 0n instead.
   */
  applyConfChange(change: ConfChange | ConfChangeV2): ConfState;
  readIndex(context: Uint8Array): StepResult;
  transferLeader(to: MemberId): void;
  /** Whether this leader is handing over its leadership, during which it drops proposals. */
  readonly isTransferring: boolean;
  forgetLeader(): void;
  reportUnreachable(id: MemberId): void;
  /** Call this while a long message from a member is arriving, since its heartbeat responses are queued behind that. */
  reportActive(id: MemberId): void;
  /**
   * Call this for every MsgSnap once it was delivered or has failed. Nothing else is sent to the follower until this
   * call, or until the follower acknowledges the snapshot.
   */
  reportSnapshot(id: MemberId, ok: boolean): void;

  hasReady(): boolean;
  ready(): Ready;
  appendDone(token: number): void;
  applied(index: number): void;

  /**
   * Removes log entries up to `index` (inclusive, ≤ applied). Followers that need them get a
   * snapshot.
   */
  compactLog(index: number): void;
  /**
   * Raft calls this to get a snapshot for a follower whose next entry is no longer in the log.
   * Return undefined if there is none yet; raft asks again later. Set once by the owner.
   */
  snapshotSource: (() => Snapshot | undefined) | undefined;

  readonly firstIndex: number;
  /** Whether there is no other voter or learner, so that no member will request old entries. */
  readonly isLone: boolean;
  /** The last index that all voters and learners have acknowledged; 0 unless this member is the leader. */
  readonly replicatedIndex: number;
  readonly lastIndex: number;
  readonly term: number;
  readonly lead: MemberId;
  readonly state: StateType;
  readonly commit: number;
  /** Entries in [lo, hi), with at most `maxBytes` of payload, but at least one entry. */
  entriesBetween(lo: number, hi: number, maxBytes: number): readonly Entry[];
  termAt(index: number): number | undefined;
  status(): RaftStatus;
}
