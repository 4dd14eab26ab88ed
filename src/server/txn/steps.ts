/**
 * Splits long work into steps. A request may delete, read or compare all keys. Done at once, that
 * would block the event loop for seconds, and a leader that sends no heartbeats for so long loses
 * its leadership. So such work is a generator that yields where it may pause. The caller continues
 * it in a later turn, and applies nothing else in between.
 */

/** A generator that yields wherever the work may pause, and returns the work's result. */
export type PausableSteps<T> = Generator<undefined, T, undefined>;

/** Checked between two units of work; `isOver` returns true when it is time to pause. */
export interface TimeSliceBudget {
  isOver(): boolean;
}

/** A time budget that never runs out: for work that is known to be short, or whose caller has nothing else to do. */
export const unlimitedTimeSlice: TimeSliceBudget = { isOver: () => false };

/** Number of keys read or deleted between checks of the time budget; they take about 0.5 ms. */
export const keysPerStep = 64;

/** Number of a transaction's operations or compares between checks of the time budget. */
export const txnOpsPerStep = 32;

/** Runs the work without a pause. */
export function runStepsToCompletion<T>(steps: PausableSteps<T>): T {
  for (;;) {
    const step = steps.next();
    if (step.done === true) return step.value;
  }
}
