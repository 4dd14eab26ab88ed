/** Retry helpers for operations that must keep waiting during a cluster outage instead of failing. */
import { Code, type RpcError } from '../../api/status.ts';
import type { CallOptions } from '../../wire/channel.ts';
import { clientClock } from '../timers.ts';
import { sleep } from '../../base/sleep.ts';
import { decideRecovery, mayWriteHaveApplied, retryBackoffMs } from './retry.ts';
import { reportRetry } from '../diagnostics.ts';
import { hedgeAttempts } from './hedge.ts';
import { combineAbortSignals } from '../signals.ts';

/** Pause between attempts during an outage, ms. */
const retryMs = 500;
/** How long to try to learn the outcome of a write, ms: long enough for a failover. */
export const readBackMs = 5000;
/** How often a repeatable write is sent while it has no response. */
const sendsMax = 3;
/** The pause between these, ms. After the maximum, the client avoids a frozen member, and a new leader is elected. */
const resendMsMin = 300;
const resendMsMax = 3000;
/**
 * The total size of the values that may be sent again at a time. On a slow link, copies of more would delay the originals,
 * so other writes wait for their only response.
 */
const resendableBytesMax = 8 * 1024;
let resendableBytes = 0;

/** Whether a step of a recipe failed for a reason that may pass, such as an unreachable or overloaded cluster. */
export const isClusterOutageError = (error: unknown): boolean => decideRecovery(error, 'task') === 'retry';

/** Reports a failed attempt, and pauses before the next one. Resolves early when the signal fires. */
export function pauseBeforeRetry(
  operation: string,
  error: unknown,
  signal: AbortSignal | undefined,
  ms = retryMs,
): Promise<void> {
  reportRetry(operation, error);
  return sleep(clientClock, ms, signal);
}

/**
 * Repeats `attempt` for as long as an outage lasts. `again` is true once an earlier attempt may have been applied, so a
 * write must be idempotent.
 * @throws any other error from `attempt`, or the signal's reason
 */
export async function retryDuringOutage<T>(
  operation: string,
  attempt: (again: boolean) => Promise<T>,
  signal?: AbortSignal,
): Promise<T> {
  for (let again = false, pauseMs = retryBackoffMs; ; pauseMs = Math.min(2 * pauseMs, retryMs)) {
    try {
      return await attempt(again);
    } catch (error) {
      signal?.throwIfAborted();
      if (!isClusterOutageError(error)) throw error;
      again ||= mayWriteHaveApplied(error);
      await pauseBeforeRetry(operation, error, signal, pauseMs);
    }
    signal?.throwIfAborted();
  }
}

/**
 * Sends a write that may be applied twice, or late, without harm. While it has no response, it is sent again, so that a
 * frozen member does not delay it. The first response wins.
 * @param bytes  the size of the write's value, if it may be large
 * @throws the error of the first attempt
 */
export async function sendRepeatable<T extends object>(
  options: CallOptions,
  write: (options: CallOptions) => Promise<T>,
  bytes = 0,
): Promise<T> {
  if (resendableBytes + bytes > resendableBytesMax) return write(options);
  resendableBytes += bytes;
  const resendMs = Math.max(resendMsMin, Math.min(resendMsMax, (options.timeoutMs ?? Infinity) / sendsMax));
  const response = await hedgeAttempts(sendsMax, resendMs, (attempt, answered) => {
    const { signal, release } = combineAbortSignals(options.signal, answered);
    const sent = write({ ...options, signal }).finally(release);
    return attempt === 0 ? sent : sent.catch(() => undefined);
  }).finally(() => (resendableBytes -= bytes));
  return response as T;
}

/**
 * Returns the result of a write. If its response is lost, `recover` may find the result out, within the write's timeout.
 * @param recover  returns undefined or false if the outcome is still unknown
 * @throws the write's error
 */
export async function recoverLostResponse<T, R>(
  write: Promise<T>,
  { timeoutMs, signal, metadata }: CallOptions,
  recover: (options: CallOptions) => Promise<R | false | undefined>,
): Promise<T | R> {
  const deadline = performance.now() + (timeoutMs ?? Infinity);
  try {
    return await write;
  } catch (error) {
    if (!mayWriteHaveApplied(error) || (error as RpcError).code === Code.DeadlineExceeded || signal?.aborted)
      throw error;
    const options = { timeoutMs: Math.min(readBackMs, deadline - performance.now()), signal, metadata };
    const result = await recover(options).catch(() => undefined);
    if (result === undefined || result === false) throw error;
    return result;
  }
}
