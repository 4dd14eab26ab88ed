/**
 * Splits long work into steps. A request may delete, read or compare all keys. Done at once, that
 * would block the event loop for seconds, and a leader that sends no heartbeats for so long loses
 * its leadership. So such work is a generator that yields where it may pause. The caller continues
 * it in a later turn, and applies nothing else in between.
 */

/** Yields where it may pause; returns the result. */
export type PausableSteps<T> = Generator<undefined, T, undefined>;

/** Checked between two units of work; `isOver` returns true when it is time to pause. */
export interface TimeSliceBudget {
  isOver(): boolean;
}

/** For work that is known to be short, or whose caller has nothing else to do. */
export const unlimitedTimeSlice: TimeSliceBudget = { isOver: () => false };

/** Keys that are read or deleted before the next check for a pause; they take about 0.5 ms. */
export const keysPerStep = 64;

/** Operations or compares of a txn before the next check for a pause. */
export const txnOpsPerStep = 32;

/** Runs the work without a pause. */
export function runStepsToCompletion<T>(steps: PausableSteps<T>): T {
  for (;;) {
    const step = steps.next();
    if (step.done === true) return step.value;
  }
}
