/** Splits long work on the event loop into time slices, so that heartbeats and other requests can run in between. */
import type { Clock } from '../../base/clock.ts';

/**
 * Length of one time slice, ms. Nothing may block the event loop for more than 5 ms, and this leaves a margin, since
 * the last step of a slice can overrun.
 */
export const timeSliceMs = 2;
/** Number of rows between clock checks. A row takes 1–3 µs, so a slice ends at most about 0.1 ms late. */
const rowsPerClockCheck = 32;
/**
 * Each `bytesPerRow` bytes of a row count as one extra row towards the next clock check. Reading, checking and hashing
 * that many bytes takes about as long as handling a small row.
 */
const bytesPerRow = 2048;

export interface TimeSlicedTask {
  /** Works until the deadline `until`. @returns true when nothing is left to do */
  slice(until: number): boolean;
}

/** Keeps track of the time left in one slice. */
export class TimeSliceBudget {
  readonly #clock: Clock;
  readonly #until: number;
  #rows = 0;

  constructor(clock: Clock, until: number) {
    this.#clock = clock;
    this.#until = until;
  }

  /**
   * Accounts for a row of this size, and returns true if the time slice is over. Pass undefined if the scan paused
   * without returning a row; the clock is then checked at once.
   */
  spend(bytes: number | undefined): boolean {
    if (bytes === undefined) return this.isSpent();
    this.#rows += 1 + Math.floor(bytes / bytesPerRow);
    if (this.#rows < rowsPerClockCheck) return false;
    this.#rows = 0;
    return this.isSpent();
  }

  /** Checks the clock, and returns whether the slice has run out. */
  isSpent(): boolean {
    return this.#clock.mono() >= this.#until;
  }
}

/** Runs the first slice in this turn, and each further slice in its own turn. */
export function runInTimeSlices(clock: Clock, work: TimeSlicedTask): void {
  if (work.slice(clock.mono() + timeSliceMs)) return;
  clock.defer(() => {
    runInTimeSlices(clock, work);
  });
}
