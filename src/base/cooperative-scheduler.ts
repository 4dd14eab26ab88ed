/**
 * Spreads long tasks over several turns of the event loop. A task is a generator that yields about every 0.1 ms. Tasks
 * run one at a time, in order of arrival, so that only one holds intermediate results in memory. They share a time
 * budget per turn.
 */
import type { Clock } from './clock.ts';
import { Queue } from './queue.ts';

/**
 * The default time budget per event loop turn. It is small because nothing may block the event loop for more than 5 ms,
 * and other long-running work shares the same turn.
 */
const turnMsDefault = 2;

export type CooperativeTask = Generator<undefined, void, undefined>;

export class CooperativeScheduler {
  readonly #clock: Pick<Clock, 'mono' | 'defer'>;
  readonly #turnMs: number;
  /** Unfinished tasks; the first one resumes in the next turn. */
  readonly #waiting = new Queue<CooperativeTask>();
  /** When this turn's time budget ends; undefined if no task has run in this turn. */
  #untilMs: number | undefined;
  #closed = false;

  constructor(clock: Pick<Clock, 'mono' | 'defer'>, turnMs = turnMsDefault) {
    this.#clock = clock;
    this.#turnMs = turnMs;
  }

  /**
   * Starts the task immediately, unless this turn's time budget is used up. A short task finishes before this returns.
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
      // A task may queue further tasks while it runs.
      if (!this.#advance(this.#waiting.head as CooperativeTask)) return;
      this.#waiting.shift();
    } while (this.#waiting.length > 0 && this.#hasTime);
  };

  get #hasTime(): boolean {
    return this.#clock.mono() < (this.#untilMs as number);
  }

  /**
   * Runs a task until it finishes or the time budget is used up, but always for at least one step.
   * @returns whether the task has finished
   */
  #advance(work: CooperativeTask): boolean {
    do if (work.next().done === true) return true;
    while (this.#hasTime);
    return false;
  }
}
