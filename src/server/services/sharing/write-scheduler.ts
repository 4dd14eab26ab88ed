/**
 * Limits the writes that this member has in raft at a time. The log is first in, first out, so whatever one client puts
 * into it delays all others. Writes beyond the limit wait here, where connections take turns.
 */
import { errors, type Status } from '../../../api/status.ts';
import type { Clock } from '../../../base/clock.ts';
import { FairQueue } from '../../../base/fair-queue.ts';
import { connectionKey, type UnaryCall } from '../../../wire/call.ts';

/** The cost of the writes in raft at which further ones wait: 4 MiB of values, or about 3,000 small puts. */
const proposedCostMax = 4 * 1024 * 1024;
/**
 * Writes above this cost are large. If several connections have written within `sharedMs`, and some write was small,
 * large writes may use only a part of the window, so that the next small write waits behind few of them.
 */
const smallCostMax = 16 * 1024;
const proposedLargeCostMax = 512 * 1024;
const sharedMs = 10_000;
/** The size of the waiting requests at which the heaviest connection's are refused, in bytes. */
const waitingBytesMax = 256 * 1024 * 1024;
/** A write that has waited this long for its turn is refused, ms. That is etcd's default request timeout. */
const waitMsMax = 7000;
/** After this wait, large writes use the whole window again: delaying small ones is better than refusing these. */
const yieldMsMax = 4000;
/** A write and a scanned key take about as long as this many bytes of a value. */
const costPerWrite = 1024;
const costPerScannedKey = 64;

/** The writes in raft that were proposed under one leader. */
interface ProposalWindow {
  cost: number;
  /** The part of `cost` that is due to large writes. */
  largeCost: number;
}

export interface ScheduledWrite {
  readonly call: Pick<UnaryCall, 'cancelled' | 'keysScanned' | 'peer' | 'requestBytes'>;
  /** Set by the scheduler: the window in which the write was proposed. */
  window?: ProposalWindow | undefined;
  /** Proposes the write. It must call `WriteScheduler.finish` when it has a result. */
  propose(): void;
  refuse(status: Status): void;
}

interface WaitingWrite {
  readonly write: ScheduledWrite;
  readonly sinceMs: number;
}

const writeBytes = ({ call }: ScheduledWrite): number => costPerWrite + call.requestBytes.length;
/** At most a whole window, or the deletion of a large prefix would not get its turn while others keep writing. */
const writeCost = (write: ScheduledWrite): number =>
  Math.min(proposedCostMax, writeBytes(write) + costPerScannedKey * (write.call.keysScanned ?? 0));
const isSmall = (write: ScheduledWrite): boolean => writeCost(write) <= smallCostMax;

function charge(window: ProposalWindow, write: ScheduledWrite, sign: 1 | -1): void {
  const cost = writeCost(write);
  window.cost += sign * cost;
  if (cost > smallCostMax) window.largeCost += sign * cost;
}

export class WriteScheduler {
  readonly #clock: Pick<Clock, 'mono'>;
  readonly #waiting = new FairQueue<WaitingWrite>();
  #waitingBytes = 0;
  #window: ProposalWindow = { cost: 0, largeCost: 0 };
  #isProposing = false;
  /** The latest writer, and the times of the latest write, of one by any other connection, and of a small one. */
  readonly #latest = { owner: undefined as unknown, ms: -Infinity, otherMs: -Infinity, smallMs: -Infinity };

  constructor(clock: Pick<Clock, 'mono'>) {
    this.#clock = clock;
  }

  submit(write: ScheduledWrite): void {
    const owner = connectionKey(write.call.peer);
    this.#recordWrite(owner, write);
    if (!this.#waiting.has(owner) && this.#fits(write)) return this.#propose(write);
    this.#waiting.push(owner, { write, sinceMs: this.#clock.mono() }, writeCost(write));
    this.#waitingBytes += writeBytes(write);
    while (this.#waitingBytes > waitingBytesMax) {
      const heaviest = this.#waiting.takeFromHeaviest()?.write as ScheduledWrite;
      this.#waitingBytes -= writeBytes(heaviest);
      heaviest.refuse(errors.tooManyRequestsUnknown);
    }
  }

  finish(write: ScheduledWrite): void {
    const wasFull = this.#window.cost >= proposedCostMax;
    if (write.window !== undefined) charge(write.window, write, -1);
    // Otherwise only large writes are next, and this one has made no space for them.
    if (wasFull || !isSmall(write)) this.#proposeWaiting();
  }

  /** Writes that were lost with the former leader end only at their timeout, and must not block others until then. */
  leaderChanged(): void {
    this.#window = { cost: 0, largeCost: 0 };
    this.#proposeWaiting();
  }

  #fits(write: ScheduledWrite): boolean {
    const { cost, largeCost } = this.#window;
    if (cost >= proposedCostMax) return false;
    if (largeCost < proposedLargeCostMax || isSmall(write)) return true;
    return this.#clock.mono() - Math.min(this.#latest.otherMs, this.#latest.smallMs) >= sharedMs;
  }

  #mayLeaveQueue({ write, sinceMs }: WaitingWrite): boolean {
    return this.#fits(write) || write.call.cancelled || this.#clock.mono() - sinceMs >= yieldMsMax;
  }

  #isOverdue({ write, sinceMs }: WaitingWrite): boolean {
    return write.call.cancelled || this.#clock.mono() - sinceMs >= waitMsMax;
  }

  #recordWrite(owner: unknown, write: ScheduledWrite): void {
    const latest = this.#latest;
    if (owner !== latest.owner) latest.otherMs = latest.ms;
    latest.owner = owner;
    latest.ms = this.#clock.mono();
    if (isSmall(write)) latest.smallMs = latest.ms;
  }

  #proposeWaiting(): void {
    // A proposal may fail synchronously, which must not re-enter the loop.
    if (this.#waiting.length === 0 || this.#isProposing) return;
    this.#isProposing = true;
    while (this.#window.cost < proposedCostMax) {
      const next = this.#waiting.take((waiting) => this.#mayLeaveQueue(waiting));
      if (next === undefined) break;
      this.#waitingBytes -= writeBytes(next.write);
      if (this.#isOverdue(next)) next.write.refuse(errors.tooManyRequestsUnknown);
      else this.#propose(next.write);
    }
    this.#isProposing = false;
  }

  #propose(write: ScheduledWrite): void {
    charge(this.#window, write, 1);
    write.window = this.#window;
    write.propose();
  }
}
