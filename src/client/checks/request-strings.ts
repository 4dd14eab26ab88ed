/** Checks the strings of a request before it is sent. */
import { Code, type Status } from '../../api/status.ts';

/** The error for a request with an invalid Unicode string. The message is the same as in Go's client. */
export const invalidUtf8Error: Status = {
  code: Code.Internal,
  message: 'grpc: error while marshaling: string field contains invalid UTF-8',
};

/**
 * Whether all strings of a request are valid Unicode. A lone surrogate would reach the server as a different character.
 * Only top-level fields are checked; keys and values are bytes.
 */
export function hasValidUnicode(request: unknown): boolean {
  for (const value of Object.values(request ?? {}))
    if (typeof value === 'string' && /\p{Surrogate}/u.test(value)) return false;
  return true;
}
