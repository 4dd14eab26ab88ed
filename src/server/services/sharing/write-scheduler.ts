/**
 * Limits the writes that each connection has in raft. The log is first in, first out, so whatever one client puts into
 * it delays all others. A write never waits for another connection. Kubernetes and proxies put many callers on one
 * connection, so its small and large writes have separate lanes.
 */
import { errors, type Status } from '../../../api/status.ts';
import type { Clock, Timer } from '../../../base/clock.ts';
import { connectionKey, type UnaryCall } from '../../../wire/call.ts';

/** The bytes in flight at which a lane's further writes wait: four large values, or about 3,000 small puts. */
const inFlightBytesMax = 4 * 1024 * 1024;
/** One HTTP/2 frame. Larger requests are interleaved on the wire, so no client can rely on their order. */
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

class Lane {
  /** The writes in flight. */
  window: { readonly lane: Lane; bytes: number } = { lane: this, bytes: 0 };
  hasProgressed = true;
  readonly waiting = new Set<ScheduledWrite>();
  waitingBytes = 0;
  /** Yields the oldest waiting write. A new iterator would first have to skip all deleted entries. */
  readonly oldest = this.waiting.values();
}

const writeBytes = ({ call }: ScheduledWrite): number => overheadBytes + call.requestBytes.length;

export class WriteScheduler {
  readonly #clock: Clock;
  readonly #pendingBytesMax: number;
  readonly #smallLanes = new Map<unknown, Lane>();
  readonly #largeLanes = new Map<unknown, Lane>();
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
      for (const lanes of [this.#smallLanes, this.#largeLanes]) this.#sweep(lanes, isSlow);
    });
  }

  submit(write: ScheduledWrite): void {
    const { call } = write;
    const isSmall = call.requestBytes.length <= smallRequestBytesMax;
    const lanes = isSmall ? this.#smallLanes : this.#largeLanes;
    let lane = lanes.get(connectionKey(call.peer));
    if (lane === undefined) lanes.set(connectionKey(call.peer), (lane = new Lane()));
    // Large writes leave some space for small ones.
    while (this.#pendingBytes >= this.#pendingBytesMax - (isSmall ? 0 : inFlightBytesMax)) {
      const longest = this.#findLongestLane(lane);
      if (longest === lane) return write.refuse(errors.tooManyRequestsUnknown);
      this.#dequeue(longest).refuse(errors.tooManyRequestsUnknown);
    }
    if (lane.waiting.size === 0 && lane.window.bytes < inFlightBytesMax) this.#propose(lane, write);
    else this.#enqueue(lane, write);
  }

  finish(write: ScheduledWrite): void {
    const window = write.window as Lane['window'];
    this.#pendingBytes -= writeBytes(write);
    window.bytes -= writeBytes(write);
    this.#proposeWaiting(window.lane);
  }

  #sweep(lanes: Map<unknown, Lane>, isSlow: boolean): void {
    for (const [connection, lane] of lanes)
      if (lane.hasProgressed) lane.hasProgressed = false;
      else if (isSlow && lane.window.bytes > 0) continue;
      else if (lane.waiting.size === 0) lanes.delete(connection);
      else {
        lane.window = { lane, bytes: 0 };
        this.#proposeWaiting(lane);
      }
  }

  #findLongestLane(longest: Lane): Lane {
    for (const lanes of [this.#smallLanes, this.#largeLanes])
      for (const lane of lanes.values()) if (lane.waitingBytes > longest.waitingBytes) longest = lane;
    return longest;
  }

  #enqueue(lane: Lane, write: ScheduledWrite): void {
    lane.waiting.add(write);
    lane.waitingBytes += writeBytes(write);
    this.#pendingBytes += writeBytes(write);
    write.call.onCancel = () => this.#dequeue(lane, write).refuse(errors.canceled);
  }

  #dequeue(lane: Lane, write = lane.oldest.next().value as ScheduledWrite): ScheduledWrite {
    lane.waiting.delete(write);
    lane.waitingBytes -= writeBytes(write);
    this.#pendingBytes -= writeBytes(write);
    write.call.onCancel = undefined;
    return write;
  }

  #proposeWaiting(lane: Lane): void {
    // A proposal may fail synchronously, which must not re-enter the loop.
    if (this.#isProposing) return;
    this.#isProposing = true;
    while (lane.waiting.size > 0 && lane.window.bytes < inFlightBytesMax) this.#propose(lane, this.#dequeue(lane));
    this.#isProposing = false;
  }

  #propose(lane: Lane, write: ScheduledWrite): void {
    this.#pendingBytes += writeBytes(write);
    lane.window.bytes += writeBytes(write);
    lane.hasProgressed = true;
    write.window = lane.window;
    write.propose();
  }
}
