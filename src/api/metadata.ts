/** Call metadata that only tsetcd members understand. etcd ignores it. */

/**
 * For a watch stream: how long the member may delay events to batch many revisions into one message, ms. One message
 * per change costs both sides more CPU time than the events themselves.
 */
export const watchBatchDelayMetadataKey = 'tsetcd-gather-ms';
