/**
 * Queues proposals that followers forwarded to this member, if it is no longer the leader or is transferring its
 * leadership. They are passed on to the next leader, like proposals from this member's own clients. If they were
 * dropped, the follower would not notice, and its client would wait until the timeout. A proposal is never duplicated:
 * it is either in this queue, in raft, or in flight to one other member.
 */
import { entriesPayloadBytes } from '../../raft/message.ts';
import type { RaftMachine } from '../../raft/machine.ts';
import type { MemberId, Message } from '../../raft/types.ts';

/**
 * Maximum number of queued messages; each may hold many proposals from one member. etcd's buffer has the same length.
 */
const waitingMax = 4096;
/** Maximum number of bytes in the entries of waiting messages. */
const waitingBytesMax = 32 << 20;
/**
 * A proposal stays queued for at most this many ms plus two election timeouts. That is etcd's request timeout, after
 * which the proposal's client has already timed out.
 */
const waitingMsMax = 5000;

interface QueuedProposal {
  readonly message: Message;
  readonly bytes: number;
  readonly untilMs: number;
}

export class ForwardedProposalQueue {
  readonly #raft: Pick<RaftMachine, 'step' | 'lead'>;
  readonly #waitMs: number;
  /** The queued proposals, in order of arrival. */
  #waiting: QueuedProposal[] = [];
  #bytes = 0;
  /** The leader when the proposals were last offered to raft. */
  #lead: MemberId = 0n;
  /** Number of proposals dropped since the last `takeDropped`, because the queue was full or there was no leader. */
  #dropped = 0;

  constructor(raft: Pick<RaftMachine, 'step' | 'lead'>, electionMs: number) {
    this.#raft = raft;
    this.#waitMs = waitingMsMax + 2 * electionMs;
  }

  /** Passes a proposal to raft, or queues it while raft cannot accept it. */
  offer(message: Message, nowMs: number): void {
    if (this.#raft.step(message) !== 'dropped') return;
    const bytes = entriesPayloadBytes(message.entries);
    if (this.#waiting.length >= waitingMax || this.#bytes + bytes > waitingBytesMax) {
      this.#dropped++;
      return;
    }
    if (this.#waiting.length === 0) this.#lead = this.#raft.lead;
    this.#waiting.push({ message, bytes, untilMs: nowMs + this.#waitMs });
    this.#bytes += bytes;
  }

  /**
   * Retries the queued proposals when the leader has changed, and on each `tick`, since a leader whose transfer failed
   * accepts proposals again. Call this in every event-loop turn; it costs nothing when the queue is empty.
   */
  retry(nowMs: number, tick: boolean): void {
    if (this.#waiting.length === 0) return;
    const { lead } = this.#raft;
    if (lead === this.#lead && !tick) return;
    this.#lead = lead;
    const waiting = this.#waiting;
    this.#waiting = [];
    this.#bytes = 0;
    for (const one of waiting) {
      if (one.untilMs <= nowMs) this.#dropped++;
      else if (lead === 0n || this.#raft.step(one.message) === 'dropped') {
        this.#waiting.push(one);
        this.#bytes += one.bytes;
      }
    }
  }

  takeDropped(): number {
    const dropped = this.#dropped;
    this.#dropped = 0;
    return dropped;
  }
}
