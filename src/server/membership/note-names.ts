/** Names of files in a member's directory that `peer` writes, and that a conversion of the directory has to keep. */

/** See `peer/gone-on-without.ts`. */
export const absenceLogFileName = 'gone-on-without';
/** See `peer/split-off.ts`. */
export const divergedPeersFileName = 'split-off';
