/** Metadata of calls that only tsetcd's members know. An etcd ignores it. */

/**
 * For a watch stream: for how many ms the member may hold back events, so that it sends those of
 * many revisions as one message. To send and receive a message for each change takes both sides
 * more CPU time than the events themselves.
 */
export const watchBatchDelayMetadataKey = 'tsetcd-gather-ms';
