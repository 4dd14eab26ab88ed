/** Limits the time that one event-loop turn spends on notifying watchers. */
import type { Clock } from '../../base/clock.ts';
import { timeSliceMs } from './time-slices.ts';

/** Number of events, and of deliveries, between clock checks; they take up to 0.5 ms. */
const eventsPerClockCheck = 1000;
const deliveriesPerClockCheck = 64;

export class WatchDeliveryTimeBudget {
  readonly #clock: Clock;
  readonly #untilMs: number;
  #deliveries = 0;
  #events = 0;
  #isSpent = false;

  constructor(clock: Clock) {
    this.#clock = clock;
    this.#untilMs = clock.mono() + timeSliceMs;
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
    this.#isSpent = this.#clock.mono() >= this.#untilMs;
  }
}
