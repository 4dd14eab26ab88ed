/** Formats errors of calls like etcdctl. */
import { Code, RpcError, formatGrpcStatus } from '../../api/status.ts';
import { LeaseExpiredError, etcdErrorName, WatchCanceledError } from '../../client/errors.ts';
import { CommandError, ExitCode } from '../process/exit.ts';
import { OperationError } from '../../base/operation-error.ts';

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

/** The text of a failed call. */
export function formatRpcError(error: unknown): string {
  if (!(error instanceof RpcError)) return error instanceof Error ? error.message : String(error);
  const reason = etcdErrorName(error.status);
  if (reason !== 'unknown' && !untranslatedErrors.has(reason)) return error.message;
  if (error.code === Code.DeadlineExceeded) return 'context deadline exceeded';
  return formatGrpcStatus(error);
}

/** Like `formatRpcError`, for streams, whose errors etcd's client never translates. */
export function formatRawRpcError(error: RpcError): string {
  if (error.code === Code.DeadlineExceeded) return 'context deadline exceeded';
  return formatGrpcStatus(error);
}

/**
 * The error of a command that waited: a failed call, an interruption, or the loss of its lease or
 * watch.
 */
export function waitErrorToCommandError(error: unknown, stop: AbortSignal | undefined): Error {
  if (stop?.aborted === true && !(error instanceof OperationError))
    return new CommandError(ExitCode.Error, 'context canceled');
  if (error instanceof LeaseExpiredError || error instanceof WatchCanceledError)
    return new CommandError(ExitCode.Error, error.message, { cause: error });
  return rpcErrorToCommandError(error);
}

/**
 * Converts a failed call to the command's final error. Other errors are returned unchanged, since
 * they are bugs.
 */
export function rpcErrorToCommandError(error: unknown, exit: number = ExitCode.Error): Error {
  if (error instanceof OperationError) return error;
  if (error instanceof RpcError) return new CommandError(exit, formatRpcError(error), { cause: error });
  return error instanceof Error ? error : new Error(String(error));
}
