/** Call metadata that only tsetcd members understand. etcd ignores it. */

/**
 * Metadata key by which a watch stream sets how long the member may delay events, in ms, to batch many revisions into
 * one message. Sending one message per change costs both sides more CPU time than the events themselves.
 */
export const watchBatchDelayMetadataKey = 'tsetcd-gather-ms';
