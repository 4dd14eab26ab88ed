/** Turns errors into responses that say what the user can do. */
import { Code, errors, RpcError } from '../api/status.ts';
import { OperationError } from '../base/operation-error.ts';
import { etcdErrorName, WatchCanceledError } from '../client/errors.ts';
import { BadRequest } from './bytes.ts';
import { ClusterMismatchError } from './cluster-identity.ts';
import { type ConsoleErrorResponse, ttlSecondsMax, unknownOutcomeSuffix } from './protocol.ts';

/** The etcd errors that mean that the user has to log in, or log in again. */
const needLogin: ReadonlySet<string> = new Set(['authFailed', 'invalidAuthToken', 'userEmpty']);

/** Explanations and advice for terse etcd errors. */
const hints: Readonly<Record<string, string>> = {
  unhealthy:
    'The change was refused because it could cost the quorum: a member is down, or has been connected for less than 5 seconds. Restart or remove the members that are down first.',
  invalidAuthMgmt:
    'While authentication is enabled, the user root must exist and have the role root. Disable authentication first.',
  leaseTTLTooLarge: `A TTL can be at most ${ttlSecondsMax} seconds, which is about 285 years.`,
  memberNotEnoughStarted:
    'The change was refused because too few members would be left for a quorum. Start the members that are down first.',
};

const learnerText =
  'This endpoint is a learner, which cannot serve watches or writes. Start the console with the endpoint of a voting member.';

/** Converts a request error or cluster error to a response; undefined for a bug in the console itself. */
export function errorToFailure(
  error: unknown,
  isWrite: boolean,
): { readonly status: number; readonly failure: ConsoleErrorResponse } | undefined {
  if (error instanceof BadRequest) return { status: 400, failure: { error: error.message, reason: error.reason } };
  if (error instanceof OperationError) return { status: 400, failure: { error: error.message } };
  if (error instanceof ClusterMismatchError)
    return { status: 409, failure: { error: error.message, reason: 'other-cluster' } };
  if (!(error instanceof Error)) return undefined;
  const reason =
    error instanceof WatchCanceledError ? error.reason : error instanceof RpcError ? etcdErrorName(error.status) : '';
  if (reason === 'permissionDenied')
    return { status: 403, failure: { error: errors.permissionDenied.message, reason: 'denied' } };
  if (needLogin.has(reason)) return { status: 401, failure: { error: error.message, reason: 'login' } };
  if (reason === 'compacted') return { status: 502, failure: { error: error.message, reason } };
  if (error.name === 'AbortError' || error instanceof WatchCanceledError)
    return { status: 502, failure: { error: error.message } };
  if (!(error instanceof RpcError)) return undefined;
  if (reason === 'notSupportedForLearner') return { status: 502, failure: { error: learnerText } };
  if (reason in hints) return { status: 502, failure: { error: `${error.message}. ${hints[reason]}` } };
  let cause: Error = error;
  while (cause.cause instanceof Error) cause = cause.cause;
  const detail = cause.message === error.message ? error.message : `${error.message}: ${cause.message}`;
  const isLost = error.code === Code.DeadlineExceeded || error.code === Code.Unavailable;
  const text = isLost && reason === 'unknown' ? `The cluster does not answer (${detail})` : detail;
  if (isWrite && isLost && error.unsent)
    return { status: 502, failure: { error: `${text}. Nothing was changed: try again when the cluster is back.` } };
  const isOpen = isWrite && isLost;
  return {
    status: 502,
    failure: isOpen ? { error: `${text}. ${unknownOutcomeSuffix}`, mayBeDone: true } : { error: text },
  };
}
