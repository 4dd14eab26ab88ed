/**
 * Spreads long work over several turns of the event loop. Work is a generator that yields about
 * every tenth of a millisecond. Only one piece of work runs at a time, in order of arrival, so that
 * only one keeps intermediate results in memory. All together have a limited time per turn.
 */
import type { Clock } from './clock.ts';
import { Queue } from './queue.ts';

/**
 * Nothing may block the event loop for more than 5 ms, and other long work runs in the same turn.
 */
const turnMsDefault = 2;

export type CooperativeTask = Generator<undefined, void, undefined>;

export class CooperativeScheduler {
  readonly #clock: Pick<Clock, 'mono' | 'defer'>;
  readonly #turnMs: number;
  /** Unfinished work; the first one continues in the next turn. */
  readonly #waiting = new Queue<CooperativeTask>();
  /** When this turn's time is over; undefined when no work has run in it. */
  #untilMs: number | undefined;
  #closed = false;

  constructor(clock: Pick<Clock, 'mono' | 'defer'>, turnMs = turnMsDefault) {
    this.#clock = clock;
    this.#turnMs = turnMs;
  }

  /**
   * Starts the work at once, and finishes it if it is short, unless other work has used up this
   * turn's time.
   */
  run(work: CooperativeTask): void {
    if (this.#closed) return;
    if (this.#untilMs === undefined) this.#beginTurn();
    else if (!this.#hasTime) return this.#waiting.push(work);
    if (this.#waiting.length > 0 || !this.#advance(work)) this.#waiting.push(work);
  }

  /** Drops all unfinished work. */
  close(): void {
    this.#closed = true;
    this.#waiting.takeAll();
  }

  #beginTurn(): void {
    this.#untilMs = this.#clock.mono() + this.#turnMs;
    this.#clock.defer(this.#next);
  }

  readonly #next = (): void => {
    this.#untilMs = undefined;
    if (this.#waiting.length === 0) return;
    this.#beginTurn();
    do {
      // The work may add further work before it is done.
      if (!this.#advance(this.#waiting.head as CooperativeTask)) return;
      this.#waiting.shift();
    } while (this.#waiting.length > 0 && this.#hasTime);
  };

  get #hasTime(): boolean {
    return this.#clock.mono() < (this.#untilMs as number);
  }

  /**
   * Runs at least one step. @returns false when this turn's time was over before the work was done
   */
  #advance(work: CooperativeTask): boolean {
    do if (work.next().done === true) return true;
    while (this.#hasTime);
    return false;
  }
}
