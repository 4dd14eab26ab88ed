/** Names of files in a member's directory that `peer` writes, and that a conversion of the directory has to keep. */

/** See `peer/absence-log.ts`. */
export const absenceLogFileName = 'gone-on-without';
/** See `peer/diverged-peers.ts`. */
export const divergedPeersFileName = 'split-off';
