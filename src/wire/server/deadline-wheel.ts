/**
 * Many deadlines on one timer: a hashed timing wheel with intrusive lists, so that a call needs
 * only two pointer writes to set or clear its deadline. A deadline fires up to one slot late, never
 * early. The timer runs only while a deadline is set.
 */
import type { Clock, Timer } from '../../base/clock.ts';

/**
 * The width of a timing wheel slot, in ms. Coarse precision is enough: clients enforce their own deadlines, and the
 * server's deadline only stops useless work.
 */
const slotMs = 10;
const slotCount = 1024;

export interface DeadlineEntry {
  /** On the monotonic clock, in ms. */
  readonly deadline: number;
  deadlinePrev: DeadlineEntry | undefined;
  deadlineNext: DeadlineEntry | undefined;
  /** Called once when the deadline has passed. The entry has already been removed from the wheel. */
  onDeadline(): void;
}

class Slot implements DeadlineEntry {
  readonly deadline = Infinity;
  deadlinePrev: DeadlineEntry | undefined = this;
  deadlineNext: DeadlineEntry | undefined = this;
  onDeadline(): void {}
}

export class DeadlineWheel {
  readonly #clock: Clock;
  readonly #slots: Slot[] = Array.from({ length: slotCount }, () => new Slot());
  #armed = 0;
  #tick = 0;
  #timer: Timer | undefined;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  get armed(): number {
    return this.#armed;
  }

  arm(entry: DeadlineEntry): void {
    if (this.#timer === undefined) {
      this.#tick = Math.floor(this.#clock.mono() / slotMs);
      this.#timer = this.#clock.every(slotMs, () => this.#turn());
    }
    // Use the slot after the one that contains the deadline, so that the deadline has certainly passed when the slot is
    // visited.
    const tick = Math.max(Math.floor(entry.deadline / slotMs) + 1, this.#tick + 1);
    const slot = this.#slots[tick % slotCount] as Slot;
    const last = slot.deadlinePrev as DeadlineEntry;
    entry.deadlinePrev = last;
    entry.deadlineNext = slot;
    last.deadlineNext = entry;
    slot.deadlinePrev = entry;
    this.#armed++;
  }

  /** Clears a deadline; does nothing if none is set. */
  disarm(entry: DeadlineEntry): void {
    const prev = entry.deadlinePrev;
    const next = entry.deadlineNext;
    if (prev === undefined || next === undefined) return;
    prev.deadlineNext = next;
    next.deadlinePrev = prev;
    entry.deadlinePrev = undefined;
    entry.deadlineNext = undefined;
    if (--this.#armed === 0) this.close();
  }

  close(): void {
    this.#timer?.cancel();
    this.#timer = undefined;
  }

  #turn(): void {
    const now = this.#clock.mono();
    const target = Math.floor(now / slotMs);
    // After a long pause of the process, visit each slot once rather than once for each missed
    // tick.
    const from = Math.max(this.#tick + 1, target - slotCount + 1);
    this.#tick = Math.max(this.#tick, target);
    for (let tick = from; tick <= target; tick++) {
      const slot = this.#slots[tick % slotCount] as Slot;
      let entry = slot.deadlineNext as DeadlineEntry;
      while (entry !== slot) {
        // `onDeadline` may clear other deadlines, even the next one in the list, so start again
        // from the slot's head.
        const next = entry.deadlineNext as DeadlineEntry;
        if (entry.deadline <= now) {
          this.disarm(entry);
          entry.onDeadline();
          entry = slot.deadlineNext as DeadlineEntry;
        } else entry = next;
      }
    }
  }
}
