import { RpcError, unknownPromoteErrorText } from '../../api/status.ts';

/**
 * Whether a follower forwarded a learner promotion to the leader and did not recognise the leader's error. With etcd,
 * this happens when authentication is enabled, because followers forward the promotion without the caller's
 * credentials.
 */
export function isForwardedPromoteError(error: unknown): boolean {
  return error instanceof RpcError && error.message.includes(unknownPromoteErrorText);
}
