/** Formats the errors of calls like etcdctl. */
import { Code, RpcError, formatGrpcStatus } from '../api/status.ts';
import { etcdErrorName, oldDenialText } from './errors.ts';

/**
 * Errors that etcd's own client does not recognise by their text, so that etcdctl prints the whole
 * status.
 */
const untranslatedErrors = new Set([
  'invalidClientAPIVersion',
  'permissionNotGiven',
  'watchCanceled',
  'timeoutWaitAppliedIndex',
  'rangeStreamSort',
  'rangeStreamFilter',
  'noPasswordUser',
]);

/** Formats the error of a failed call as etcdctl prints it. */
export function formatRpcError(error: unknown): string {
  if (!(error instanceof RpcError)) return error instanceof Error ? error.message : String(error);
  const reason = etcdErrorName(error.status);
  if (reason !== 'unknown' && !untranslatedErrors.has(reason) && error.message !== oldDenialText) return error.message;
  if (error.code === Code.DeadlineExceeded) return 'context deadline exceeded';
  return formatGrpcStatus(error);
}

/** Like `formatRpcError`, for streams, whose errors etcd's client never translates. */
export function formatRawRpcError(error: RpcError): string {
  if (error.code === Code.DeadlineExceeded) return 'context deadline exceeded';
  return formatGrpcStatus(error);
}
