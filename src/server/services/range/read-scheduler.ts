/**
 * Schedules reads. Small reads are served at once. Long ones run in time slices, a few at a time, and nothing is read
 * for a connection whose client is not consuming its responses. Otherwise, a client that requests all keys in a
 * thousand concurrent calls could block the event loop and exhaust memory.
 */
import type { Clock } from '../../../base/clock.ts';
import { mustExist } from '../../../base/invariant.ts';
import type { UnaryCall } from '../../../wire/call.ts';

/**
 * Maximum number of long reads in progress. Each has 2 ms in every turn of the event loop, and
 * keeps its rows in memory.
 */
const activeReadsMax = 8;
/**
 * Maximum number of large reads in progress per connection. Ranges with a small limit do not count.
 */
const largeReadsMax = 2;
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
  readonly call: Pick<UnaryCall, 'cancelled' | 'congested' | 'connectionLoad'> | undefined;
  /** Whether this read counts against the limit on reads in progress. */
  counted: boolean;
  /** Whether this read's response can be arbitrarily large. */
  readonly boundless: boolean;
  run(): void;
  /** Called when the read has finished, or was cancelled before it started. */
  ended(): void;
}

export class ReadScheduler {
  readonly #clock: Clock;
  #active = 0;
  /** The waiting reads, oldest first, starting at index `#at`. */
  #waiting: ScheduledRead[] = [];
  #at = 0;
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
    if (mustWait(read) || !this.#mayStart()) {
      this.#waiting.push(read);
      this.#pumpSoon(0);
    } else this.#start(read);
  }

  #start(read: ScheduledRead): void {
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

  #mayStart(): boolean {
    if (this.#active >= activeReadsMax) return false;
    const now = this.#clock.mono();
    if (this.#turnEndsMs === -Infinity) {
      this.#turnEndsMs = now + turnMs;
      this.#pumpSoon(0);
    }
    return now < this.#turnEndsMs;
  }

  #startWaiting(): void {
    let checks = Math.min(this.#waiting.length - this.#at, checksPerTurn);
    let parked = 0;
    for (; checks > 0; checks--) {
      const read = this.#waiting[this.#at] as ScheduledRead;
      const call = mustExist(read.call, 'a read that waits has its call');
      if (call.cancelled) this.end(read);
      else if (mustWait(read)) {
        this.#waiting.push(read);
        parked++;
      } else if (this.#mayStart()) this.#start(read);
      else break;
      this.#at++;
    }
    if (this.#at === this.#waiting.length || this.#at > checksPerTurn) {
      this.#waiting.splice(0, this.#at);
      this.#at = 0;
    }
    if (this.#waiting.length > 0) this.#pumpSoon(parked > 0 || this.#active >= activeReadsMax ? blockedPollMs : 0);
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
function mustWait({ call, boundless }: ScheduledRead): boolean {
  if (call?.congested === true) return true;
  const load = call?.connectionLoad;
  return boundless && load !== undefined && (load.isFull === true || load.largeReads >= largeReadsMax);
}
