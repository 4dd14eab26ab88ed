/** Time limits of commands that wait, which include connecting and logging in. */
import { clampTimerDelay, timerMsMax } from '../../../base/timer-delay.ts';
import type { Client } from '../../../client/client.ts';
import { isClusterOutageError } from '../../../client/failover/outage.ts';
import type { CommandInvocation } from '../invocation.ts';
import { waitForAbort } from '../../process/signals.ts';
import { errors, RpcError } from '../../../api/status.ts';
import { formatRpcError } from '../../../client/rpc-error-text.ts';
import { CommandError, ExitCode } from '../../process/exit.ts';

/** However short its limit, a command gets this long to reach the cluster and check once, ms. */
export const firstCheckMsMin = 2000;

/** A signal that fires after `ms`, or never for Infinity. */
const abortAfter = (ms: number): AbortSignal =>
  ms > timerMsMax ? new AbortController().signal : AbortSignal.timeout(clampTimerDelay(ms));

export interface WaitLimit {
  /** How long to wait; 0 to check once, Infinity without a limit. */
  readonly ms: number;
  /** Fires after `ms`. */
  readonly late: AbortSignal;
  /** Fires when the command must give up even on its first check. */
  readonly noAnswer: AbortSignal;
}

/** Call `readEnvironment` first. */
export function startWaitLimit(inv: Pick<CommandInvocation, 'commandTimeoutMs'>, ms: number): WaitLimit {
  return {
    ms,
    late: abortAfter(ms),
    noAnswer: abortAfter(ms <= 0 ? inv.commandTimeoutMs : Math.max(ms, firstCheckMsMin)),
  };
}

/** The error of any command that no member has answered in time. */
export function noAnswerError(): Error {
  const cause = new RpcError(errors.contextDeadlineExceeded);
  return new CommandError(ExitCode.Error, formatRpcError(cause), { cause, reason: 'noAnswer' });
}

/**
 * Returns the command's client even if the cluster is down; its first call then logs in.
 * @throws the reason of `late`
 */
export async function connectDespiteOutage(inv: Pick<CommandInvocation, 'client'>, late: AbortSignal): Promise<Client> {
  const client = await Promise.race([inv.client(), waitForAbort(late)]).catch((error: Error) => {
    if (!isClusterOutageError(error.cause)) throw error;
  });
  late.throwIfAborted();
  return client ?? inv.client();
}
