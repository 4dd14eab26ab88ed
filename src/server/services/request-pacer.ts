/**
 * Limits the time that the requests of all watch streams take per event-loop turn. After a restart, clients reopen all
 * their watchers at once, and one read from a socket can hold thousands of requests.
 */
import type { Clock } from '../../base/clock.ts';
import { Queue } from '../../base/queue.ts';
import { timeSliceMs } from '../../base/slicing/time-slices.ts';

export class RequestPacer {
  readonly #clock: Pick<Clock, 'defer'>;
  /** One entry for each paused stream, in the order of their turns. */
  readonly #waiting = new Queue<() => void>();
  #spentMs = 0;
  #isScheduled = false;

  constructor(clock: Pick<Clock, 'defer'>) {
    this.#clock = clock;
  }

  /** Records a request's time. Returns false if its stream must pause; `resume` is then called in a later turn. */
  spend(ms: number, resume: () => void): boolean {
    this.#spentMs += ms;
    if (this.#spentMs < timeSliceMs) return true;
    this.#waiting.push(resume);
    if (!this.#isScheduled) this.#clock.defer(this.#beginTurn);
    this.#isScheduled = true;
    return false;
  }

  readonly #beginTurn = (): void => {
    this.#spentMs = 0;
    while (this.#spentMs < timeSliceMs && this.#waiting.length > 0) this.#waiting.shift()?.();
    this.#isScheduled = this.#waiting.length > 0;
    if (this.#isScheduled) this.#clock.defer(this.#beginTurn);
  };
}
