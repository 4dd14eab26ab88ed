/**
 * Splits long work on the event loop into time slices, so that heartbeats and other requests can run in between. A
 * leader that blocks the loop for seconds loses its leadership.
 *
 * The work keeps its position in one of two ways. A scan keeps it in its cursor, and returns when its `TimeSlice` is
 * over; `runInTimeSlices` calls it again. Other work is a generator that yields wherever it may pause; `runSteps` runs
 * it for one slice. Generators that must share the time of one turn queue in a `CooperativeScheduler`.
 */
import type { Clock } from '../clock.ts';

/**
 * Length of one time slice, ms. Nothing may block the event loop for more than 5 ms, and this leaves a margin, since
 * the last step of a slice can overrun, and other long work shares the same turn.
 */
export const timeSliceMs = 2;
/** Number of rows between clock checks. A row takes 1–3 µs, so a slice ends at most about 0.1 ms late. */
const rowsPerClockCheck = 32;
/**
 * Each `bytesPerRow` bytes of a row count as one extra row towards the next clock check. Reading, checking and hashing
 * that many bytes takes about as long as handling a small row.
 */
const bytesPerRow = 2048;

/** Checked between two units of work; `isOver` returns true when it is time to pause. */
export interface TimeSliceBudget {
  isOver(): boolean;
}

/** A time budget that never runs out: for work that is known to be short, or whose caller has nothing else to do. */
export const unlimitedTimeSlice: TimeSliceBudget = { isOver: () => false };

/** A time budget that runs out `lengthMs` after `startMs`. */
export class TimeSlice implements TimeSliceBudget {
  readonly #clock: Pick<Clock, 'mono'>;
  readonly #untilMs: number;
  #rowsSinceCheck = 0;

  constructor(clock: Pick<Clock, 'mono'>, lengthMs = timeSliceMs, startMs = clock.mono()) {
    this.#clock = clock;
    this.#untilMs = startMs + lengthMs;
  }

  /** Reads the clock. */
  isOver(): boolean {
    this.#rowsSinceCheck = 0;
    return this.#clock.mono() >= this.#untilMs;
  }

  /**
   * Like `isOver`, but reads the clock only once in many rows. Call it after each row, with its size. Pass undefined if
   * the scan paused without returning a row; the clock is then read at once.
   */
  spend(bytes: number | undefined): boolean {
    if (bytes === undefined) return this.isOver();
    this.#rowsSinceCheck += 1 + Math.floor(bytes / bytesPerRow);
    return this.#rowsSinceCheck >= rowsPerClockCheck && this.isOver();
  }
}

export interface TimeSlicedTask {
  /** Works until the time slice is over. @returns true when nothing is left to do */
  slice(budget: TimeSlice): boolean;
}

/** Runs the first slice in this turn, and each further slice in its own turn. */
export function runInTimeSlices(clock: Pick<Clock, 'mono' | 'defer'>, work: TimeSlicedTask): void {
  if (!work.slice(new TimeSlice(clock))) clock.defer(() => runInTimeSlices(clock, work));
}

/** A generator that yields wherever the work may pause, and returns the work's result. */
export type PausableSteps<T> = Generator<undefined, T, undefined>;

/** Runs at least one step, and continues until the work is done or the budget is over. Returns the last step. */
export function runSteps<T>(steps: Iterator<void, T, undefined>, budget: TimeSliceBudget): IteratorResult<void, T> {
  for (;;) {
    const step = steps.next();
    if (step.done === true || budget.isOver()) return step;
  }
}

/** Runs the work without a pause. */
export function runStepsToCompletion<T>(steps: Iterator<void, T, undefined>): T {
  for (;;) {
    const step = steps.next();
    if (step.done === true) return step.value;
  }
}

/** Lets other work run between two slices of an asynchronous function. */
export function yieldToEventLoop(clock: Pick<Clock, 'defer'>): Promise<void> {
  return new Promise((resolve) => clock.defer(resolve));
}
