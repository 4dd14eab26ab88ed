/** Tells a held lock from an outage, and both from a failed job. */
import { KV } from '../../api/gen/methods.ts';
import { equalBytes, prefixEnd } from '../../base/bytes.ts';
import { OperationError } from '../../base/operation-error.ts';
import { argumentToBytes } from '../../base/text/quote.ts';
import { isTimeoutOrUnavailable } from '../../bulk/txn-splitter.ts';
import type { Session } from '../../client/concurrency/session.ts';
import { isConflict } from '../cli/flags/conflict-status.ts';
import { firstCheckMsMin, noAnswerError } from '../cli/flags/wait-limit.ts';
import type { CommandInvocation } from '../cli/invocation.ts';
import { CommandError, ExitCode } from '../process/exit.ts';

/**
 * `--timeout` also expires in an outage, so one read confirms that another client is in the lock's queue.
 * @throws CommandError otherwise
 */
export async function confirmLockHeld(inv: CommandInvocation, { lease }: Session): Promise<void> {
  const queue = argumentToBytes(`${inv.args[0]}/`);
  const request = { key: queue, rangeEnd: prefixEnd(queue), keysOnly: true, limit: 2 };
  const { kvs } = await inv.call(KV.range, request, { timeoutMs: firstCheckMsMin }).catch((error: unknown) => {
    throw isTimeoutOrUnavailable(error) ? noAnswerError() : error;
  });
  const own = argumentToBytes(`/${lease.toString(16)}`);
  if (kvs.every(({ key }) => equalBytes(key.subarray(-own.length), own))) throw noAnswerError();
}

/** For `--once-per` and `--conflict-exit-code`: leaves status 1 to the job, and to a held lock. */
export function withOwnStatus(error: Error): Error {
  if (!(error instanceof OperationError) || isConflict(error)) return error;
  const isLost = error.reason === 'sessionExpired' || error.reason === 'lockKeyDeleted';
  const { message, cause, reason } = error;
  return new CommandError(isLost ? ExitCode.LockLost : ExitCode.NotStarted, message, { cause, reason });
}
