/** By how much a recovery raises the revision. */

/**
 * It must exceed the number of revisions that clients can have seen since the recovered state. One billion covers eleven
 * days at 1,000 writes per second. It is a constant, since members that are restored separately must agree on it.
 */
export const defaultRevisionBump = 1_000_000_000;

/** The store has 48 bits for a revision. A committed entry that exceeds them would stop every start. */
export const revisionBumpMax = 1_000_000_000_000;
