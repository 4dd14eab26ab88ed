import { RpcError } from '../api/status.ts';

/**
 * The error of a follower that does not know its leader's error. An etcd leader returns such an
 * error while authentication is enabled, since followers forward the request without its login.
 */
const unknownPromoteErrorText = 'member promote: unknown error';

export function isForwardedPromoteError(error: unknown): boolean {
  return error instanceof RpcError && error.message.includes(unknownPromoteErrorText);
}
