/**
 * Detects entries that a member applies long after they were committed: after startup, a partition, or a wait for its
 * disk. The current time is not the write time of such an entry.
 */
import type { Clock } from '../../base/clock.ts';
import type { RaftMachine } from '../../raft/machine.ts';
import { type Message, MessageType } from '../../raft/types.ts';
import type { LeaderTracker } from './leader-tracker.ts';
import type { ReadyLoop } from './ready-loop.ts';

/** Time within which the leader is assumed to send any missed entries after this member reconnects to it, ms. */
const resentMs = 10_000;

export interface LateEntryDetectorOptions {
  readonly raft: Pick<RaftMachine, 'commit' | 'lastIndex'>;
  readonly clock: Clock;
  readonly electionMs: number;
  readonly leadership: Pick<LeaderTracker, 'isLeader'>;
  readonly loop: Pick<ReadyLoop, 'applied' | 'lastTickMs'>;
  /** Whether this leader may have been replaced without noticing. */
  readonly mayBeDeposed: () => boolean;
}

export class LateEntryDetector {
  readonly #options: LateEntryDetectorOptions;
  /** Entries up to this index may have been committed long before this member applies them. */
  #lateUpTo: number;
  #leaderHeardMs = -Infinity;
  /** Time of the last message from the leader by the wall clock, Unix ms. */
  #leaderHeardWallMs = -Infinity;
  #wasPartitioned = false;
  /** When contact with the leader was restored, monotonic ms. */
  #reconnectedMs = 0;
  /** Until this time, the leader is assumed to be sending entries that it committed earlier, monotonic ms. */
  #catchesUpUntilMs = -Infinity;
  /** A sample of the commit index, and the time at which it was taken, monotonic ms. */
  #committed = { index: 0, atMs: -Infinity };

  constructor(options: LateEntryDetectorOptions) {
    this.#options = options;
    this.#lateUpTo = options.raft.lastIndex;
  }

  /**
   * Records a message from the leader, and detects whether this member was out of contact before it. The entries
   * committed during such a gap arrive late (see `isLate`). Gaps are also measured by the wall clock, since the
   * monotonic clock stops while the machine sleeps or is paused.
   */
  recordLeaderContact(message: Message): void {
    const { raft, clock, electionMs, loop } = this.#options;
    const now = loop.lastTickMs;
    const monoMs = clock.mono();
    const wallMs = clock.wall();
    const downMs = Math.max(now - this.#leaderHeardMs, wallMs - this.#leaderHeardWallMs);
    if (downMs > electionMs) [this.#wasPartitioned, this.#reconnectedMs] = [true, monoMs];
    // If no MsgApp has arrived within `resentMs` of the reconnect, this member had missed no entries.
    else if (monoMs - this.#reconnectedMs > resentMs) this.#wasPartitioned = false;
    this.#leaderHeardMs = now;
    this.#leaderHeardWallMs = wallMs;
    if (this.#wasPartitioned && message.type === MessageType.MsgApp) {
      this.#wasPartitioned = false;
      // Assume that catching up continues for an election timeout: messages buffered in the connection arrive first,
      // and cover only some of the missed entries.
      this.#catchesUpUntilMs = monoMs + electionMs;
    }
    // A leader normally sends entries before they are committed. If they are already committed, this member is catching
    // up, so they may be old.
    const isOld = message.entries.length > 0 && message.commit > message.index;
    if (isOld || this.#wasPartitioned || monoMs < this.#catchesUpUntilMs)
      this.#lateUpTo = Math.max(this.#lateUpTo, message.commit);
    // Entries that arrived on time can still be applied late, if they wait for the disk or for earlier entries. So
    // sample the commit index every half election timeout, and treat entries up to the previous sample as late.
    if (monoMs - this.#committed.atMs < electionMs / 2) return;
    this.#lateUpTo = Math.max(this.#lateUpTo, this.#committed.index);
    this.#committed = { index: raft.commit, atMs: monoMs };
  }

  /**
   * Whether the entry being applied was written some time ago: before startup, or while this member was partitioned or
   * lagging.
   */
  get isLate(): boolean {
    const { raft, clock, electionMs, leadership, loop, mayBeDeposed } = this.#options;
    const { applied } = loop;
    // Check this before `#lateUpTo`, which may be beyond the end of the log if a new leader has shortened the log.
    if (applied >= raft.lastIndex) return false;
    if (applied < this.#lateUpTo) return true;
    // A process that was suspended may apply old entries before it hears from the leader or a quorum again, so treat
    // entries as late while that contact is overdue.
    if (leadership.isLeader) return mayBeDeposed();
    return clock.wall() - this.#leaderHeardWallMs > electionMs;
  }
}
