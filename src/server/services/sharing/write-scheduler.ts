/**
 * Limits the writes that each connection has in raft. The log is first in, first out, so whatever one client puts into
 * it delays all others. A write never waits for another connection. The writes of one connection, its lane, keep their
 * order: a client may send a value and its deletion without waiting in between.
 */
import { errors, type Status } from '../../../api/status.ts';
import type { Clock, Timer } from '../../../base/clock.ts';
import { Queue } from '../../../base/queue.ts';
import { connectionKey, type UnaryCall } from '../../../wire/call.ts';

/** The bytes in flight at which a lane's further writes wait: four large values, or about 3,000 small puts. */
const inFlightBytesMax = 4 * 1024 * 1024;
/**
 * The limit while a small write waits behind large ones, in bytes. Kubernetes and proxies put many callers on one
 * connection, and since the small write may not overtake, the large ones must move on.
 */
const mixedInFlightBytesMax = 4 * inFlightBytesMax;
const smallRequestBytesMax = 16 * 1024;
/** About the memory that a write takes besides its request, in bytes. */
const overheadBytes = 1024;
/**
 * Raft does not report lost proposals. If a lane makes no progress from one sweep to the next, although the member keeps
 * up with its log, its writes in flight no longer count, so that they do not block it until they time out.
 */
const sweepMs = 500;

export interface ScheduledWrite {
  readonly call: Pick<UnaryCall, 'onCancel' | 'peer' | 'requestBytes'>;
  /** Set by the scheduler: the window in which the write was proposed. */
  window?: Lane['window'] | undefined;
  /** Proposes the write. It must call `WriteScheduler.finish` when it has a result. */
  propose(): void;
  refuse(status: Status): void;
}

interface QueueSlot {
  write: ScheduledWrite | undefined;
}

class Lane {
  /** The writes in flight. */
  window: { readonly lane: Lane; bytes: number; smallBytes: number } = { lane: this, bytes: 0, smallBytes: 0 };
  hasProgressed = true;
  /** A cancelled write leaves an empty slot, but the first slot is never empty. */
  readonly waiting = new Queue<QueueSlot>();
  waitingBytes = 0;
  waitingSmallBytes = 0;

  hasSpace(forSmallWrite = this.waitingSmallBytes > 0): boolean {
    const { bytes, smallBytes } = this.window;
    return forSmallWrite ? smallBytes < inFlightBytesMax && bytes < mixedInFlightBytesMax : bytes < inFlightBytesMax;
  }
}

const writeBytes = ({ call }: ScheduledWrite): number => overheadBytes + call.requestBytes.length;
const isSmall = ({ call }: ScheduledWrite): boolean => call.requestBytes.length <= smallRequestBytesMax;

export class WriteScheduler {
  readonly #clock: Clock;
  readonly #pendingBytesMax: number;
  readonly #lanes = new Map<unknown, Lane>();
  /** The size of all writes without a result, whether they wait here, for a leader or for a quorum. */
  #pendingBytes = 0;
  #isProposing = false;

  constructor(clock: Clock, pendingBytesMax: number) {
    this.#clock = clock;
    this.#pendingBytesMax = pendingBytesMax;
  }

  /** Sweeps the lanes at intervals, until the timer is cancelled. */
  start(member: { readonly lastIndex: number; readonly appliedIndex: number; readonly leader: bigint }): Timer {
    let loggedIndex = 0;
    return this.#clock.every(sweepMs, () => {
      const isSlow = member.leader !== 0n && member.appliedIndex < loggedIndex;
      loggedIndex = member.lastIndex;
      this.#sweep(isSlow);
    });
  }

  submit(write: ScheduledWrite): void {
    const connection = connectionKey(write.call.peer);
    let lane = this.#lanes.get(connection);
    if (lane === undefined) this.#lanes.set(connection, (lane = new Lane()));
    // Large writes leave some space for small ones.
    while (this.#pendingBytes >= this.#pendingBytesMax - (isSmall(write) ? 0 : inFlightBytesMax)) {
      const longest = this.#findLongestLane(lane);
      if (longest === lane) return write.refuse(errors.tooManyRequestsUnknown);
      this.#dequeue(longest).refuse(errors.tooManyRequestsUnknown);
    }
    if (lane.waiting.length === 0 && lane.hasSpace(isSmall(write))) return this.#propose(lane, write);
    this.#enqueue(lane, write);
    this.#proposeWaiting(lane);
  }

  finish(write: ScheduledWrite): void {
    const window = write.window as Lane['window'];
    this.#pendingBytes -= writeBytes(write);
    window.bytes -= writeBytes(write);
    if (isSmall(write)) window.smallBytes -= writeBytes(write);
    this.#proposeWaiting(window.lane);
  }

  #sweep(isSlow: boolean): void {
    for (const [connection, lane] of this.#lanes)
      if (lane.hasProgressed) lane.hasProgressed = false;
      else if (isSlow && lane.window.bytes > 0) continue;
      else if (lane.waiting.length === 0) this.#lanes.delete(connection);
      else {
        lane.window = { lane, bytes: 0, smallBytes: 0 };
        this.#proposeWaiting(lane);
      }
  }

  #findLongestLane(longest: Lane): Lane {
    for (const lane of this.#lanes.values()) if (lane.waitingBytes > longest.waitingBytes) longest = lane;
    return longest;
  }

  #enqueue(lane: Lane, write: ScheduledWrite): void {
    const slot = { write };
    lane.waiting.push(slot);
    lane.waitingBytes += writeBytes(write);
    if (isSmall(write)) lane.waitingSmallBytes += writeBytes(write);
    this.#pendingBytes += writeBytes(write);
    write.call.onCancel = () => this.#dequeue(lane, slot).refuse(errors.canceled);
  }

  #dequeue(lane: Lane, slot = lane.waiting.head as QueueSlot): ScheduledWrite {
    const write = slot.write as ScheduledWrite;
    slot.write = undefined;
    while (lane.waiting.length > 0 && lane.waiting.head?.write === undefined) lane.waiting.shift();
    lane.waitingBytes -= writeBytes(write);
    if (isSmall(write)) lane.waitingSmallBytes -= writeBytes(write);
    this.#pendingBytes -= writeBytes(write);
    write.call.onCancel = undefined;
    return write;
  }

  #proposeWaiting(lane: Lane): void {
    // A proposal may fail synchronously, which must not re-enter the loop.
    if (this.#isProposing) return;
    this.#isProposing = true;
    while (lane.waiting.length > 0 && lane.hasSpace()) this.#propose(lane, this.#dequeue(lane));
    this.#isProposing = false;
  }

  #propose(lane: Lane, write: ScheduledWrite): void {
    this.#pendingBytes += writeBytes(write);
    lane.window.bytes += writeBytes(write);
    if (isSmall(write)) lane.window.smallBytes += writeBytes(write);
    lane.hasProgressed = true;
    write.window = lane.window;
    write.propose();
  }
}
