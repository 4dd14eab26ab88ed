/** What is gathered for each decision in `decide.ts`, and how peers are asked for it. */
import type { MemberId } from '../../raft/types.ts';
import type { ClusterMember } from '../membership/member-json.ts';

export type Members = readonly ClusterMember[];
/** Seconds by member: since 1970 in a marker file, before now in a report. */
export type MemberTimes = ReadonlyMap<MemberId, number>;

/** What a member reports about others. */
export interface PartitionReport {
  /** Members that it removed when it was forced to form a new cluster. */
  readonly forcedOut: MemberTimes;
  /** Members without which its cluster had a leader. */
  readonly goneOnWithout: MemberTimes;
  /** The time by its clock, in seconds since 1970; NaN if unknown. */
  readonly nowSeconds: number;
}

export interface PeerNewestWrite {
  readonly revision: number;
  /** The record of its first row; undefined if the peer does not have it, or runs etcd. */
  readonly row: Uint8Array | undefined;
}

/** Requests to the peers of a running member. `done` gets undefined without an answer. */
export interface FencingTransport {
  requestMembers(id: MemberId, done: (members: Members | undefined) => void): void;
  /** An etcd gives no report. */
  requestPartitionReport(id: MemberId, done: (report: PartitionReport | undefined) => void): void;
  /** @param from  see `PeerTransport.revisions` */
  newestWrite(id: MemberId, from: number, done: (newest: PeerNewestWrite | undefined) => void): void;
  activeSince(id: MemberId): number | undefined;
  /** Whether the peer could be reached since this member started, or since the peer was added. */
  hasEverConnected(id: MemberId): boolean;
}

/** `own` is always this member's list of members, and `theirs` that of a peer. */
export interface Evidence {
  /** A start with an empty data directory. */
  readonly emptyStart: { readonly memberId: MemberId; readonly theirs: Members };
  /** A start with data. */
  readonly dataStart: {
    /** Where another process answers as this member. */
    readonly runningAt: string | undefined;
    /** If this member is alone: the member that its former cluster has added at its address. */
    readonly successor: ClusterMember | undefined;
  };
  /** A start with `--force-new-cluster`, or one after a rescue while nothing has been written since. */
  readonly forcedStart: {
    readonly memberId: MemberId;
    readonly own: Members;
    readonly hasFlag: boolean;
    /** Whether the log has removed the others already. */
    readonly hasLeft: boolean;
    /** The copy from before the rescue, if the member has run with it since. */
    readonly newerCopy: string | undefined;
    /** False for a copy at another address, which the others never connect to. */
    readonly isAtOwnAddress: boolean;
    readonly serving: { readonly url: string; readonly theirs: Members | undefined } | undefined;
    /** The other members that are running with their data. */
    readonly running: Members;
    /** The members that were running when an earlier start was refused: `stopped` if they refuse connections. */
    readonly earlier: 'none' | 'stopped' | 'unknown';
  };
  /** The first raft message of a peer in a role. */
  readonly message: {
    readonly memberId: MemberId;
    readonly peerId: MemberId;
    /**
     * `peer`: any message to a member that has never seen a leader. `voter`, `leader`: a granted vote or a leader's
     * message, before this member has had a leader since its start.
     */
    readonly role: 'peer' | 'voter' | 'leader' | 'other';
    readonly isFreshRestore: boolean;
    readonly own: Members;
    readonly theirs: Members | undefined;
    readonly elapsedMs: number;
    /** Whether an earlier answer of the peer was a reason to wait. */
    readonly wasDoubted: boolean;
    /** Voters that have served, and now list no member as having served. */
    readonly emptied: ReadonlySet<MemberId>;
    /** The newest write of a voter that missed this member's first start, looked up in the store here. */
    readonly write: 'present' | 'missing' | 'compacted' | 'unknown';
    /** The lists of the other voters, if the peer claims to have served and this member has no record of that. */
    readonly witnesses: readonly (Members | undefined)[];
  };
  /** An unknown member calls one that is alone, and knows it as one that has served. */
  readonly caller: { readonly isAloneByChoice: boolean };
  /** A peer says that this member was removed. */
  readonly notice: {
    readonly memberId: MemberId;
    readonly peerId: MemberId;
    readonly own: Members;
    readonly isDiverged: boolean;
    /** Whether the peer was found to be possibly forced at an earlier notice. */
    readonly isSuspect: boolean;
    /** True unless this member has just started: its cluster may have been abandoned while it was down. */
    readonly isEstablished: boolean;
    readonly hasOtherLeader: boolean;
    /** How many peers have sent a notice since there is no leader, and for how long. */
    readonly senders: number;
    readonly elapsedMs: number;
    /** The reports of this member and of the peers that answered. */
    readonly reports: ReadonlyMap<MemberId, PartitionReport>;
    readonly secondsWithLeader: number;
    /** False if the member has run without an absence log: it could not be written, or an older release ran. */
    readonly hasAbsenceLog: boolean;
  };
  /** A member is about to serve for the first time. */
  readonly firstService: {
    /** The revision with which it started if it was restored, else 0. */
    readonly restoredRev: number;
    readonly isLeader: boolean;
    /** Its revision before the peers were asked, and after a linearizable read since. */
    readonly revisionBefore: number;
    readonly revision: number;
    /** The newest revision of any peer, and that of the leader or, for the leader, of any follower. */
    readonly newest: number;
    readonly theirs: number | undefined;
    /** Time since the leader became known. The leader may apply entries later than this member, so one comparison proves nothing. */
    readonly elapsedMs: number;
    readonly hasMajorityRestored: boolean;
    readonly hasEmptyPeers: boolean;
    /** How long an empty peer has received only log entries, which do not contain the backup. */
    readonly emptyFollowerMs: number;
    /** The hash at `restoredRev`, compared with the leader's. */
    readonly hash: 'equal' | 'different' | 'unknown';
  };
}
