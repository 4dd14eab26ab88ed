/**
 * Schedules reads. Small reads are served at once. Long ones run in time slices, a few at a time, and nothing is read
 * for a connection whose client is not consuming its responses. Otherwise, a client that requests all keys in a
 * thousand concurrent calls could block the event loop and exhaust memory. Waiting reads take turns by connection.
 */
import type { Clock } from '../../../base/clock.ts';
import { mustExist } from '../../../base/invariant.ts';
import { errors } from '../../../api/status.ts';
import { FairQueue } from '../../../base/fair-queue.ts';
import { connectionKey, type UnaryCall } from '../../../wire/call.ts';

/**
 * Maximum number of long reads in progress. Each has 2 ms in every turn of the event loop, and
 * keeps its rows in memory. As many again are reserved for short reads.
 */
const activeReadsMax = 8;
/** Maximum number of long reads in progress per connection, and again as many short ones. */
const connectionReadsMax = 2;
/** A read that scans at most this many keys is short: a Kubernetes page, and the key that shows that more follow. */
export const shortReadKeysMax = 501;
/** Maximum number of waiting reads of either length. Above it, those of the heaviest connection are refused. */
const waitingMax = 50_000;
/** Time within one event-loop turn during which new reads may begin, ms. */
const turnMs = 4;
/**
 * Maximum number of queued reads that are examined in one event-loop turn, and the delay before the queue is examined
 * again while reads are blocked, ms.
 */
const checksPerTurn = 1024;
const blockedPollMs = 5;

/** A call that waits for its turn to read. */
export interface ScheduledRead {
  readonly call: Pick<UnaryCall, 'cancelled' | 'congested' | 'connectionLoad' | 'fail' | 'peer'> | undefined;
  /** Whether this read counts against the limit on reads in progress. */
  counted: boolean;
  /** Whether this read must wait while the memory for responses is used up. */
  hasLargeResponse(): boolean;
  /** Estimates the number of keys that the read scans. */
  estimateCost(): number;
  run(): void;
  /** Called when the read has finished, or was cancelled before it started. */
  ended(): void;
}

/** Short reads wait apart from long ones, so that they also overtake those of their own connection. */
interface ReadLane {
  readonly waiting: FairQueue<ScheduledRead>;
  /** Multiplies the limits on reads in progress. */
  readonly limitFactor: number;
}

export class ReadScheduler {
  readonly #clock: Clock;
  #active = 0;
  readonly #short: ReadLane = { waiting: new FairQueue(), limitFactor: 2 };
  readonly #long: ReadLane = { waiting: new FairQueue(), limitFactor: 1 };
  /** The deadline for starting reads in this event-loop turn; −∞ between turns. */
  #turnEndsMs = -Infinity;
  #pumping = false;
  readonly #pump = (): void => {
    this.#pumping = false;
    this.#turnEndsMs = -Infinity;
    this.#startWaiting();
  };

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Starts `read` now, or queues it until there is capacity. */
  enter(read: ScheduledRead): void {
    // While even a long read could start, the cost does not matter.
    const isNext = this.#short.waiting.length + this.#long.waiting.length === 0;
    if (isNext && !mustWait(read, this.#long) && this.#mayStart(this.#long)) return this.#start(read);
    const cost = read.estimateCost();
    const lane = cost <= shortReadKeysMax ? this.#short : this.#long;
    lane.waiting.push(connectionKey(mustExist(read.call, 'a new read has its call').peer), read, cost + 1);
    this.#startNext(lane);
    this.#pumpSoon(0);
    if (lane.waiting.length <= waitingMax) return;
    const refused = mustExist(lane.waiting.takeFromHeaviest(), 'a full queue has a read');
    refused.call?.fail(errors.tooManyRequestsUnknown);
    this.end(refused);
  }

  #start(read: ScheduledRead): void {
    this.#beginTurn();
    this.#active++;
    read.counted = true;
    const load = read.call?.connectionLoad;
    if (load !== undefined) load.largeReads++;
    try {
      read.run();
    } catch (error) {
      this.end(read);
      throw error;
    }
  }

  #mayStart({ limitFactor }: ReadLane): boolean {
    if (this.#active >= limitFactor * activeReadsMax) return false;
    return this.#turnEndsMs === -Infinity || this.#clock.mono() < this.#turnEndsMs;
  }

  #beginTurn(): void {
    if (this.#turnEndsMs !== -Infinity) return;
    this.#turnEndsMs = this.#clock.mono() + turnMs;
    this.#pumpSoon(0);
  }

  #startWaiting(): void {
    for (let checks = 0; checks < checksPerTurn; checks++) {
      // The long read goes first: it uses only one time slice now, whereas short ones could fill every turn.
      const hasStartedLong = this.#startNext(this.#long);
      if (!this.#startNext(this.#short) && !hasStartedLong) break;
    }
    if (this.#short.waiting.length + this.#long.waiting.length > 0) this.#pumpSoon(blockedPollMs);
  }

  /** Returns false if no read of this lane can start now. */
  #startNext(lane: ReadLane): boolean {
    if (lane.waiting.length === 0 || !this.#mayStart(lane)) return false;
    const read = lane.waiting.take((next) => next.call?.cancelled === true || !mustWait(next, lane));
    if (read === undefined) return false;
    this.#beginTurn();
    if (read.call?.cancelled === true) this.end(read);
    else this.#start(read);
    return true;
  }

  /** Schedules the next attempt to start queued reads: after `ms`, or at the end of this event-loop turn if it is 0. */
  #pumpSoon(ms: number): void {
    if (this.#pumping) return;
    this.#pumping = true;
    if (ms === 0) this.#clock.defer(this.#pump);
    else this.#clock.after(ms, this.#pump);
  }

  /** Releases the slot of `read` for the next waiting read. */
  end(read: ScheduledRead): void {
    // Ignore a second call for the same read. That happens when a later step fails after the read has ended.
    if (read.call === undefined) return;
    if (read.counted) {
      read.counted = false;
      this.#active--;
      const load = read.call?.connectionLoad;
      if (load !== undefined) load.largeReads--;
    }
    read.ended();
  }
}

/** Whether the call's connection already has too much unsent data or too many large reads. */
function mustWait(read: ScheduledRead, { limitFactor }: ReadLane): boolean {
  const { call } = read;
  if (call?.congested === true) return true;
  const load = call?.connectionLoad;
  if (load === undefined) return false;
  if (load.isFull === true && read.hasLargeResponse()) return true;
  return load.largeReads - (load.blockedReads ?? 0) >= limitFactor * connectionReadsMax;
}
