/** Tells whether a member delivers so many watch events that they should share messages. */

const stormEventsPerSecond = 100_000;
const windowMs = 100;

export class EventRate {
  #window = 0;
  #events = 0;
  #previousEvents = 0;

  add(events: number, nowMs: number): void {
    const window = Math.floor(nowMs / windowMs);
    if (window !== this.#window) {
      this.#previousEvents = window === this.#window + 1 ? this.#events : 0;
      this.#events = 0;
      this.#window = window;
    }
    this.#events += events;
  }

  /** As of the latest `add`. It counts events, not messages, so that batching does not switch itself off. */
  get isStorm(): boolean {
    return Math.max(this.#events, this.#previousEvents) > (stormEventsPerSecond * windowMs) / 1000;
  }
}
