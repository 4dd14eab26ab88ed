/** Turns the errors of calls into a command's final error. */
import { Code, RpcError } from '../../../api/status.ts';
import { LeaseExpiredError, WatchCanceledError } from '../../../client/errors.ts';
import { CommandError, ExitCode } from '../../process/exit.ts';
import { OperationError } from '../../../base/operation-error.ts';
import { formatRpcError } from '../../../client/rpc-error-text.ts';

/** Whether a command has failed because no member responded. */
export const isOutage = ({ cause }: Error): boolean =>
  cause instanceof RpcError && (cause.code === Code.Unavailable || cause.code === Code.DeadlineExceeded);

/** Converts the error of a long-running command: a failed call, an interruption, or the loss of its lease or watch. */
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
