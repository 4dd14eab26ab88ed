/** Limits the time that one event-loop turn spends on notifying watchers. */
import type { Clock } from '../../base/clock.ts';
import { TimeSlice } from '../../base/slicing/time-slices.ts';

/** Number of events, and of deliveries, between clock checks; they take up to 0.5 ms. */
const eventsPerClockCheck = 1000;
const deliveriesPerClockCheck = 64;

export class WatchDeliveryTimeBudget {
  readonly #slice: TimeSlice;
  #deliveries = 0;
  #events = 0;
  #isSpent = false;

  constructor(clock: Clock) {
    this.#slice = new TimeSlice(clock);
  }

  get isSpent(): boolean {
    return this.#isSpent;
  }

  /** Counts a delivery with this many events. */
  spend(events: number): void {
    this.#events += events;
    if (++this.#deliveries < deliveriesPerClockCheck && this.#events < eventsPerClockCheck) return;
    this.#deliveries = 0;
    this.#events = 0;
    this.#isSpent = this.#slice.isOver();
  }
}
