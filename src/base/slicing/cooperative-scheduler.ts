/**
 * Spreads long tasks over several turns of the event loop. A task is a generator that yields about every 0.1 ms. Tasks
 * run one at a time, in order of arrival, so that only one holds intermediate results in memory. They share a time
 * budget per turn.
 */
import type { Clock } from '../clock.ts';
import { Queue } from '../queue.ts';
import { runSteps, TimeSlice, timeSliceMs, type PausableSteps } from './time-slices.ts';

export type CooperativeTask = PausableSteps<void>;

export class CooperativeScheduler {
  readonly #clock: Pick<Clock, 'mono' | 'defer'>;
  readonly #turnMs: number;
  /** Unfinished tasks; the first one resumes in the next turn. */
  readonly #waiting = new Queue<CooperativeTask>();
  /** This turn's time budget; undefined if no task has run in this turn. */
  #turn: TimeSlice | undefined;
  #closed = false;

  constructor(clock: Pick<Clock, 'mono' | 'defer'>, turnMs = timeSliceMs) {
    this.#clock = clock;
    this.#turnMs = turnMs;
  }

  /**
   * Starts the task immediately, unless this turn's time budget is used up. A short task finishes before this returns.
   */
  run(work: CooperativeTask): void {
    if (this.#closed) return;
    if (this.#turn?.isOver() === true) return this.#waiting.push(work);
    const turn = this.#turn ?? this.#beginTurn();
    if (this.#waiting.length > 0 || runSteps(work, turn).done !== true) this.#waiting.push(work);
  }

  /** Drops all unfinished work. */
  close(): void {
    this.#closed = true;
    this.#waiting.takeAll();
  }

  #beginTurn(): TimeSlice {
    this.#turn = new TimeSlice(this.#clock, this.#turnMs);
    this.#clock.defer(this.#next);
    return this.#turn;
  }

  readonly #next = (): void => {
    this.#turn = undefined;
    if (this.#waiting.length === 0) return;
    const turn = this.#beginTurn();
    do {
      // A task may queue further tasks while it runs.
      if (runSteps(this.#waiting.head as CooperativeTask, turn).done !== true) return;
      this.#waiting.shift();
    } while (this.#waiting.length > 0 && !turn.isOver());
  };
}
