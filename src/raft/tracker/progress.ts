/**
 * The leader's view of one member's replication progress; the leader also tracks itself (raft thesis §10.2.1; the three
 * states are etcd's).
 *
 *   probe      the end of the follower's log is unknown: one MsgApp at a time, the next one after a
 *              response to it or to a heartbeat
 *   replicate  `match` is known, and `next` is ahead of it: as many MsgApps as `inflights` allows
 *   snapshot   a MsgSnap is in flight: nothing else is sent until the follower can continue from our log
 *
 * Invariant: match < next.
 */
import type { MemberId } from '../types.ts';
import { Inflights } from './inflights.ts';

export type ProgressState = 'probe' | 'replicate' | 'snapshot';

export class Progress {
  readonly id: MemberId;
  readonly inflights: Inflights;
  /** Highest index known to be in the follower's durable log. */
  match = 0;
  /** Index of the next entry to send. */
  next: number;
  /** Highest commit index that the follower knows or will learn without another message. */
  sentCommit = 0;
  state: ProgressState = 'probe';
  /** Index of the snapshot in flight; 0 in other states. */
  pendingSnapshot = 0;
  /** In the snapshot state: the estimated last index of the member's log. */
  endsAt = 0;
  /** Whether the member has responded since the last CheckQuorum round. */
  recentActive = true;
  /** If set, no MsgApp is sent until the member responds to the previous one or to a heartbeat. */
  paused = false;
  isLearner: boolean;
  /** The member's vote in the current election. */
  vote: boolean | undefined = undefined;

  constructor(id: MemberId, next: number, isLearner: boolean, maxInflightMsgs: number) {
    this.id = id;
    this.next = Math.max(next, 1);
    this.isLearner = isLearner;
    this.inflights = new Inflights(maxInflightMsgs);
  }

  /** Resets the progress for a new term. */
  restart(match: number, next: number): void {
    this.match = match;
    this.next = Math.max(next, match + 1);
    this.sentCommit = 0;
    this.recentActive = false;
    this.#enter('probe');
  }

  becomeProbe(): void {
    // If the snapshot arrived, the follower's log ends at the snapshot's index, so probe from there. If it did not, the
    // follower rejects the probe and `next` is lowered again.
    const pending = this.state === 'snapshot' ? this.pendingSnapshot : 0;
    this.#enter('probe');
    this.#setNext(Math.max(this.match, pending) + 1);
  }

  becomeReplicate(): void {
    this.#enter('replicate');
    this.next = this.match + 1;
  }

  becomeSnapshot(index: number): void {
    this.#enter('snapshot');
    this.pendingSnapshot = index;
    this.endsAt = this.next - 1;
    this.next = Math.max(index, this.match) + 1;
    this.sentCommit = index;
  }

  /** Whether no MsgApp may be sent now. */
  get isPaused(): boolean {
    return this.state === 'snapshot' || this.paused;
  }

  /**
   * Whether the inflight window has space for a MsgApp with entries. Even if it is full, the leader is allowed to send
   * an empty MsgApp, whose response reveals lost messages.
   */
  get hasRoom(): boolean {
    return this.state !== 'replicate' || !this.inflights.full;
  }

  /** Call this after sending a MsgApp with `count` entries of `bytes` in total, beginning with `next`. */
  sent(count: number, bytes = 0): void {
    if (this.state === 'replicate') {
      if (count > 0) {
        this.next += count;
        this.inflights.add(this.next - 1, bytes);
      }
      this.paused = this.inflights.full;
    } else {
      this.paused = true;
    }
  }

  /** Whether a MsgApp sent now would tell the follower a higher commit index. */
  canRaiseCommit(commit: number): boolean {
    // The follower caps the commit index at its last entry, so once `sentCommit` has reached next−1, sending a higher
    // commit index has no effect.
    return commit > this.sentCommit && this.sentCommit < this.next - 1;
  }

  /**
   * Records that the follower has all entries up to `index`.
   * @returns false if the leader already knew that
   */
  acknowledged(index: number): boolean {
    if (index <= this.match) return false;
    this.match = index;
    this.next = Math.max(this.next, index + 1);
    this.paused = false;
    return true;
  }

  /**
   * Call this when the follower has rejected the MsgApp whose entries start after `rejected`.
   *
   * @param hint  the highest index at which the logs may still agree
   * @returns false if the rejection is late or repeated
   */
  rejected(rejected: number, hint: number): boolean {
    if (this.state === 'replicate') {
      if (rejected <= this.match) return false;
      this.#setNext(this.match + 1);
      return true;
    }
    // In the other states, there is only one unacknowledged MsgApp, which started after next−1.
    if (rejected !== this.next - 1) return false;
    this.#setNext(Math.max(Math.min(rejected, hint + 1), this.match + 1));
    this.paused = false;
    return true;
  }

  #setNext(next: number): void {
    this.next = next;
    this.sentCommit = Math.min(this.sentCommit, next - 1);
  }

  #enter(state: ProgressState): void {
    this.state = state;
    this.paused = false;
    this.pendingSnapshot = 0;
    this.inflights.clear();
  }
}
