/**
 * How much of a request is done between two checks of its time budget. A request may delete, read or compare all keys,
 * so it runs as `PausableSteps`. The caller continues it in a later turn, and applies nothing else in between.
 */

/** Number of keys read or deleted between checks of the time budget; they take about 0.5 ms. */
export const keysPerStep = 64;

/** Number of a transaction's operations or compares between checks of the time budget. */
export const txnOpsPerStep = 32;
