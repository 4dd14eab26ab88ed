import { RpcError } from '../api/status.ts';

/**
 * What a follower returns when it does not recognise the leader's error. With etcd, this happens while authentication
 * is enabled, because followers forward the promotion without the caller's credentials.
 */
const unknownPromoteErrorText = 'member promote: unknown error';

export function isForwardedPromoteError(error: unknown): boolean {
  return error instanceof RpcError && error.message.includes(unknownPromoteErrorText);
}
