/**
 * Limits the writes that this member has in raft at a time. The log is first in, first out, so whatever one client puts
 * into it delays all others. Writes beyond the limit wait here, where connections take turns.
 */
import { errors, type Status } from '../../../api/status.ts';
import type { Clock } from '../../../base/clock.ts';
import { FairQueue } from '../../../base/fair-queue.ts';
import { connectionKey, type UnaryCall } from '../../../wire/call.ts';

/** The cost of the writes in raft at which further ones wait: about 3,000 small puts. */
const proposedCostMax = 4 * 1024 * 1024;
/** Writes above this cost are large. They may use only a part of the window, so that small writes wait behind few. */
const smallCostMax = 16 * 1024;
const proposedLargeCostMax = 1024 * 1024;
/** The size of the waiting requests at which the heaviest connection's are refused, in bytes. */
const waitingBytesMax = 256 * 1024 * 1024;
/** A write that has waited this long for its turn is refused, ms. That is etcd's default request timeout. */
const waitMsMax = 7000;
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

const writeBytes = ({ call }: ScheduledWrite): number => costPerWrite + call.requestBytes.length;
/** Capped, or the deletion of a large prefix would not get its turn while others keep writing. */
const writeCost = (write: ScheduledWrite): number =>
  Math.min(proposedLargeCostMax, writeBytes(write) + costPerScannedKey * (write.call.keysScanned ?? 0));

function charge(window: ProposalWindow, write: ScheduledWrite, sign: 1 | -1): void {
  const cost = writeCost(write);
  window.cost += sign * cost;
  if (cost > smallCostMax) window.largeCost += sign * cost;
}

export class WriteScheduler {
  readonly #clock: Pick<Clock, 'mono'>;
  readonly #waiting = new FairQueue<{ readonly write: ScheduledWrite; readonly sinceMs: number }>();
  #waitingBytes = 0;
  #window: ProposalWindow = { cost: 0, largeCost: 0 };
  #isProposing = false;

  constructor(clock: Pick<Clock, 'mono'>) {
    this.#clock = clock;
  }

  submit(write: ScheduledWrite): void {
    if (this.#waiting.length === 0 && this.#fits(write)) return this.#propose(write);
    this.#waiting.push(connectionKey(write.call.peer), { write, sinceMs: this.#clock.mono() }, writeCost(write));
    this.#waitingBytes += writeBytes(write);
    while (this.#waitingBytes > waitingBytesMax) {
      const heaviest = this.#waiting.takeFromHeaviest()?.write as ScheduledWrite;
      this.#waitingBytes -= writeBytes(heaviest);
      heaviest.refuse(errors.tooManyRequestsUnknown);
    }
    this.#proposeWaiting();
  }

  finish(write: ScheduledWrite): void {
    if (write.window !== undefined) charge(write.window, write, -1);
    this.#proposeWaiting();
  }

  /** Writes that were lost with the former leader end only at their timeout, and must not block others until then. */
  leaderChanged(): void {
    this.#window = { cost: 0, largeCost: 0 };
    this.#proposeWaiting();
  }

  #fits(write: ScheduledWrite): boolean {
    const { cost, largeCost } = this.#window;
    return cost < proposedCostMax && (largeCost < proposedLargeCostMax || writeCost(write) <= smallCostMax);
  }

  #proposeWaiting(): void {
    // A proposal may fail synchronously, which must not re-enter the loop.
    if (this.#waiting.length === 0 || this.#isProposing) return;
    this.#isProposing = true;
    while (this.#window.cost < proposedCostMax) {
      const next = this.#waiting.take(({ write }) => this.#fits(write));
      if (next === undefined) break;
      this.#waitingBytes -= writeBytes(next.write);
      const isOverdue = next.write.call.cancelled || this.#clock.mono() - next.sinceMs >= waitMsMax;
      if (isOverdue) next.write.refuse(errors.tooManyRequestsUnknown);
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
