/**
 * Limits the writes that this member has in raft. The log is first in, first out, so whatever one client puts into it
 * delays all others. Large writes share a window whose size follows the commit rate (`InFlightLimit`). Small writes have
 * a window of their own, and use the shared one only when that is full.
 *
 * A write that fits neither waits in the lane of its connection, and the lanes take turns by bytes. A lane keeps its
 * order: a client may send a value and its deletion without waiting in between.
 */
import { errors, type Status } from '../../../api/status.ts';
import type { Clock, Timer } from '../../../base/clock.ts';
import { FairQueue } from '../../../base/fair-queue.ts';
import { Queue } from '../../../base/queue.ts';
import { connectionKey, type UnaryCall } from '../../../wire/call.ts';
import { InFlightLimit } from './in-flight-limit.ts';

const smallRequestBytesMax = 16 * 1024;
/** The window of small writes: about 2,500 short puts, and at most 2.5 s on a link of 10 Mbit/s. */
const smallWindowBytes = 3 * 1024 * 1024;
/**
 * How far a small write may exceed the shared window, with the writes that are ahead of it in its lane. Within these
 * bounds, it is what the last sweep interval committed: on a busy machine, jitter keeps the window itself too small.
 */
const pushedBytes = { min: 768 * 1024, max: 4 * 1024 * 1024 };
/** The part of the memory limit that large writes leave to small ones. */
const smallReserveBytes = 4 * 1024 * 1024;
/** About the memory that a write takes besides its request, in bytes. */
const overheadBytes = 1024;
const sweepMs = 500;

export interface ScheduledWrite {
  readonly call: Pick<UnaryCall, 'fail' | 'onCancel' | 'peer' | 'requestBytes'>;
  /** Set by the scheduler: the window in which the write was proposed. */
  window?: Window | undefined;
  /** Set by the scheduler if it measures the write: the time and the byte counts at its proposal. */
  start?: { readonly ms: number; readonly committedBytes: number; readonly appliedBytes: number } | undefined;
  /** Set by the scheduler: the call has timed out, so a proposal that still waits for a leader must be dropped. */
  isOverdue?: boolean;
  /** Proposes the write. It must call `WriteScheduler.finish` when it has a result. */
  propose(): void;
  refuse(status: Status): void;
}

interface ScheduledMember {
  readonly lastIndex: number;
  readonly appliedIndex: number;
  readonly appliedBytes?: number;
  readonly leader: bigint;
  /** A write that is this old, while nothing was committed, times out as it would in raft. */
  readonly requestTimeoutMs: number;
  readonly isLeader?: boolean;
  readonly isTransferringLeadership?: boolean;
  readonly stall?: { readonly state: string };
}

/** Writes in flight. */
class Window {
  readonly isShared: boolean;
  bytes = 0;
  /** The time without progress, ms. */
  silentMs = 0;

  constructor(isShared: boolean) {
    this.isShared = isShared;
  }
}

interface QueueSlot {
  write: ScheduledWrite | undefined;
  readonly sinceMs: number;
}

/** The waiting writes of one connection. */
interface Lane {
  readonly connection: unknown;
  /** A cancelled write leaves an empty slot, but the first slot is never empty. */
  readonly waiting: Queue<QueueSlot>;
  bytes: number;
}

const writeBytes = ({ call }: ScheduledWrite): number => overheadBytes + call.requestBytes.length;
const isSmall = ({ call }: ScheduledWrite): boolean => call.requestBytes.length <= smallRequestBytesMax;

export class WriteScheduler {
  readonly #clock: Clock;
  readonly #pendingBytesMax: number;
  readonly #limit = new InFlightLimit();
  /** Each lane is also in `#turns`, once. It may be empty, if its writes were cancelled. */
  readonly #lanes = new Map<unknown, Lane>();
  readonly #turns = new FairQueue<Lane>({ favoursCheap: true });
  /** The writes in flight that waited in a lane, with their arrival time. Raft's timeout does not count that wait. */
  readonly #delayed = new Map<ScheduledWrite, number>();
  #member: ScheduledMember | undefined;
  #wal: { readonly syncMs: number } | undefined;
  #small = new Window(false);
  #shared = new Window(true);
  /** The size of all writes without a result, whether they wait here, for a leader or for a quorum. */
  #pendingBytes = 0;
  /** The total size of the writes that were committed from the shared window. */
  #committedBytes = 0;
  /** The latest latency in the shared window, and the time since any write was committed, ms. */
  #latencyMs = 0;
  #outageMs = 0;
  #pushedBytesMax = pushedBytes.min;
  #isProposing = false;

  constructor(clock: Clock, pendingBytesMax: number) {
    this.#clock = clock;
    this.#pendingBytesMax = pendingBytesMax;
  }

  /** Checks for lost and overdue writes at intervals, until the timer is cancelled. */
  start(member: ScheduledMember, wal?: { readonly syncMs: number }): Timer {
    this.#wal = wal;
    this.#member = member;
    let { lastIndex, leader } = member;
    let committedBytes = 0;
    return this.#clock.every(sweepMs, () => {
      const isSlow = member.leader !== 0n && member.appliedIndex < lastIndex;
      if (member.leader !== leader) this.#latencyMs = 0;
      lastIndex = member.lastIndex;
      leader = member.leader;
      this.#pushedBytesMax = Math.max(
        pushedBytes.min,
        Math.min(this.#committedBytes - committedBytes, pushedBytes.max),
      );
      committedBytes = this.#committedBytes;
      if ((this.#outageMs += sweepMs) >= member.requestTimeoutMs) this.#failOverdue(member.requestTimeoutMs);
      this.#sweep(isSlow);
    });
  }

  submit(write: ScheduledWrite): void {
    const connection = connectionKey(write.call.peer);
    while (this.#pendingBytes >= this.#pendingBytesMax - (isSmall(write) ? 0 : smallReserveBytes)) {
      const longest = this.#findLaneAbove((this.#lanes.get(connection)?.bytes ?? 0) + writeBytes(write));
      if (longest === undefined) return write.refuse(errors.tooManyRequestsUnknown);
      this.#dequeue(longest).refuse(errors.tooManyRequestsUnknown);
    }
    let lane = this.#lanes.get(connection);
    const window = lane?.waiting.head === undefined ? this.#findWindow(write) : undefined;
    if (window !== undefined) return this.#propose(write, window);
    if (lane === undefined) {
      this.#lanes.set(connection, (lane = { connection, waiting: new Queue(), bytes: 0 }));
      this.#turns.push(lane, lane, writeBytes(write));
    }
    this.#enqueue(lane, write);
    if (this.#findWindow(write) === this.#small) this.#pushAhead(lane);
  }

  /**
   * Kubernetes and proxies put many callers on one connection. A small write may not overtake, so it takes a few large
   * ones along, unless other connections wait too.
   */
  #pushAhead(lane: Lane): void {
    if (this.#lanes.size > 1 || this.#shared.bytes + lane.bytes > this.#limit.bytes + this.#pushedBytesMax) return;
    while (lane.waiting.length > 0) this.#proposeFirst(lane);
  }

  /** @param isCommitted  false if the write was refused or has timed out, which says nothing about the commit rate */
  finish(write: ScheduledWrite, isCommitted = true): void {
    const window = write.window as Window;
    const wasSmallWindowFull = this.#small.bytes >= smallWindowBytes;
    this.#pendingBytes -= writeBytes(write);
    window.bytes -= writeBytes(write);
    if (isCommitted) this.#recordCommit(write, window);
    if (this.#delayed.size > 0) this.#delayed.delete(write);
    // The writes in the shared window are queued behind these, not lost.
    if (wasSmallWindowFull) this.#shared.silentMs = 0;
    if (window.isShared || wasSmallWindowFull) this.#proposeWaiting();
  }

  #recordCommit(write: ScheduledWrite, { isShared }: Window): void {
    this.#outageMs = 0;
    (isShared ? this.#shared : this.#small).silentMs = 0;
    if (write.start === undefined) return;
    const latencyMs = this.#clock.mono() - write.start.ms;
    if (isSmall(write)) this.#limit.recordSmallWrite(latencyMs);
    if (!isShared) return;
    const bytes = writeBytes(write);
    this.#latencyMs = latencyMs;
    this.#committedBytes += bytes;
    const committedBytes = this.#committedBytes - write.start.committedBytes;
    this.#limit.recordLargeWrite({
      bytes,
      latencyMs,
      waitMs: write.start.ms - (this.#delayed.get(write) ?? write.start.ms),
      committedBytes,
      appliedBytes: (this.#member?.appliedBytes ?? 0) - write.start.appliedBytes,
      syncMs: this.#wal?.syncMs ?? 0,
      isForwarded: this.#member?.isLeader === false,
    });
  }

  /**
   * Raft does not report lost proposals. If a window makes no progress although the member keeps up with its log, its
   * writes no longer count, so that they do not block others until they time out. To a follower, a slow link looks the
   * same, so the wait is twice the latest latency, and doubles each time.
   */
  #sweep(isSlow: boolean): void {
    const isLost = (window: Window, waitMs: number): boolean =>
      window.bytes > 0 && (window.silentMs += sweepMs) >= Math.max(2 * sweepMs, waitMs) && !isSlow;
    if (isLost(this.#small, 0)) this.#small = new Window(false);
    if (isLost(this.#shared, 2 * this.#latencyMs)) {
      this.#latencyMs = this.#shared.silentMs;
      this.#shared = new Window(true);
      this.#limit.restart();
    }
    this.#limit.tick(sweepMs);
    this.#proposeWaiting();
  }

  #failOverdue(timeoutMs: number): void {
    const dueMs = this.#clock.mono() - timeoutMs;
    for (const [write, sinceMs] of this.#delayed) {
      if (sinceMs > dueMs) continue;
      this.#delayed.delete(write);
      write.isOverdue = true;
      write.call.fail(errors.timeout);
    }
    for (const lane of this.#lanes.values())
      while ((lane.waiting.head?.sinceMs ?? Infinity) <= dueMs) this.#dequeue(lane).refuse(errors.timeout);
  }

  /** The longest lane, if it has more than `bytes`. */
  #findLaneAbove(bytes: number): Lane | undefined {
    let longest: Lane | undefined;
    for (const lane of this.#lanes.values()) if (lane.bytes > (longest?.bytes ?? bytes)) longest = lane;
    return longest;
  }

  /** The window that has space for a write. */
  #findWindow(write: ScheduledWrite): Window | undefined {
    if (isSmall(write) && this.#small.bytes < smallWindowBytes) return this.#small;
    return this.#hasSharedSpace ? this.#shared : undefined;
  }

  /** A stalled member refuses all writes, so that clients go elsewhere. None has to wait for that. */
  get #hasSharedSpace(): boolean {
    return this.#shared.bytes < this.#limit.bytes || (this.#member?.stall?.state ?? 'none') !== 'none';
  }

  #enqueue(lane: Lane, write: ScheduledWrite): void {
    const slot = { write, sinceMs: this.#clock.mono() };
    lane.waiting.push(slot);
    lane.bytes += writeBytes(write);
    this.#pendingBytes += writeBytes(write);
    write.call.onCancel = () => {
      const wasFirst = slot === lane.waiting.head;
      this.#dequeue(lane, slot).refuse(errors.canceled);
      // Later, since the connection may be cancelling all its writes.
      if (wasFirst && lane.waiting.length > 0) this.#clock.defer(() => this.#proposeWaiting());
    };
  }

  #dequeue(lane: Lane, slot = lane.waiting.head as QueueSlot): ScheduledWrite {
    const write = slot.write as ScheduledWrite;
    slot.write = undefined;
    while (lane.waiting.length > 0 && lane.waiting.head?.write === undefined) lane.waiting.shift();
    lane.bytes -= writeBytes(write);
    this.#pendingBytes -= writeBytes(write);
    write.call.onCancel = undefined;
    return write;
  }

  /** Whether the lane's first write fits a window, or the lane is empty and can be removed. */
  readonly #isReady = ({ waiting: { head } }: Lane): boolean =>
    head?.write === undefined || this.#findWindow(head.write) !== undefined;

  #proposeWaiting(): void {
    // A proposal may fail synchronously, which must not re-enter the loop.
    if (this.#isProposing) return;
    // Raft would drop these writes, which arrived before the transfer.
    if (this.#member?.isTransferringLeadership === true) return;
    this.#isProposing = true;
    while (this.#turns.length > 0 && (this.#small.bytes < smallWindowBytes || this.#hasSharedSpace)) {
      const lane = this.#turns.take(this.#isReady);
      if (lane === undefined) break;
      if (lane.waiting.length > 0) this.#proposeFirst(lane);
      const next = lane.waiting.head?.write;
      if (next === undefined) this.#lanes.delete(lane.connection);
      else this.#turns.push(lane, lane, writeBytes(next));
    }
    this.#isProposing = false;
  }

  #proposeFirst(lane: Lane): void {
    const { sinceMs } = lane.waiting.head as QueueSlot;
    const write = this.#dequeue(lane);
    this.#delayed.set(write, sinceMs);
    this.#propose(write, this.#findWindow(write) ?? this.#shared);
  }

  #propose(write: ScheduledWrite, window: Window): void {
    if (window.bytes === 0) window.silentMs = 0;
    window.bytes += writeBytes(write);
    this.#pendingBytes += writeBytes(write);
    write.window = window;
    // Without large writes, small ones need no clock.
    if (this.#shared.bytes > 0) {
      const appliedBytes = this.#member?.appliedBytes ?? 0;
      write.start = { ms: this.#clock.mono(), committedBytes: this.#committedBytes, appliedBytes };
    }
    write.propose();
  }
}
