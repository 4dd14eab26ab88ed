/**
 * Linearizable reads that bypass the log (ReadIndex, raft thesis §6.4). Each request is assigned the commit index at
 * its arrival and a sequence number. Heartbeats carry that number as their context, and followers echo it. If a quorum
 * has acknowledged number n, this member was still the leader after request n arrived, so all requests up to n may be
 * answered.
 *
 * Followers echo the eight bytes without interpreting them. Numbering restarts whenever a member becomes leader;
 * responses from an earlier leadership have a lower term and are dropped before they get here.
 */
import type { MemberId } from './types.ts';

/**
 * Maximum number of requests that wait for a heartbeat round, or for the first commit of the term. Further requests are
 * dropped, and their senders retry.
 */
export const pendingReadIndexMax = 4096;

export interface ReadIndexRequest {
  /** The follower that forwarded the request, or this member. */
  readonly from: MemberId;
  readonly context: Uint8Array;
}

export interface ReadIndexResult extends ReadIndexRequest {
  readonly index: number;
}

export interface PendingReadIndex extends ReadIndexResult {
  readonly sequence: number;
}

export class ReadIndexQueue {
  #sequence = 0;
  #pending: PendingReadIndex[] = [];
  readonly #acks = new Map<MemberId, number>();

  get size(): number {
    return this.#pending.length;
  }

  /** Returns false if the queue is full. */
  add(request: ReadIndexRequest, index: number): boolean {
    if (this.#pending.length >= pendingReadIndexMax) return false;
    this.#sequence++;
    this.#pending.push({ from: request.from, context: request.context, index, sequence: this.#sequence });
    return true;
  }

  /**
   * The context for the next heartbeats: the sequence number of the newest pending request; undefined if there is none.
   */
  context(): Uint8Array | undefined {
    if (this.#pending.length === 0) return undefined;
    const out = new Uint8Array(8);
    new DataView(out.buffer).setBigUint64(0, BigInt(this.#sequence));
    return out;
  }

  /**
   * Records that a member responded to a heartbeat with this context.
   * @returns false if this leader never sent that context
   */
  answered(id: MemberId, context: Uint8Array): boolean {
    if (context.length !== 8) return false;
    const sequence = Number(new DataView(context.buffer, context.byteOffset, 8).getBigUint64(0));
    if (sequence === 0 || sequence > this.#sequence) return false;
    if (sequence > (this.#acks.get(id) ?? 0)) this.#acks.set(id, sequence);
    return true;
  }

  /** The highest sequence number that `id` has acknowledged. `self` counts as having acknowledged all. */
  ackedSequence(id: MemberId, self: MemberId): number {
    return id === self ? this.#sequence : (this.#acks.get(id) ?? 0);
  }

  /** Removes and returns the requests up to `sequence`, oldest first. */
  confirm(sequence: number): readonly PendingReadIndex[] {
    let count = 0;
    while (count < this.#pending.length && (this.#pending[count]?.sequence ?? Infinity) <= sequence) count++;
    if (count === 0) return [];
    return this.#pending.splice(0, count);
  }

  clear(): void {
    this.#sequence = 0;
    this.#pending = [];
    this.#acks.clear();
  }
}
