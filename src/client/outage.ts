/** Retry helpers for operations that must keep waiting during a cluster outage instead of failing. */
import { Code, RpcError } from '../api/status.ts';
import { clientClock } from './timers.ts';
import { sleep } from '../base/sleep.ts';

/** Pause between attempts during an outage, ms. */
const retryMs = 500;

/** Whether a call or a new watch gave up because no member answered. */
export const isClusterOutageError = (error: unknown): error is RpcError =>
  error instanceof RpcError && (error.code === Code.Unavailable || error.code === Code.DeadlineExceeded);

/** Pauses before the next attempt. Resolves early when the signal fires. */
export const sleepBeforeOutageRetry = (signal: AbortSignal | undefined): Promise<void> =>
  sleep(clientClock, retryMs, signal);

/** Whether a call or a new watch gave up because it could not be sent to any member. */
export const isUnreachableError = (error: unknown): boolean => isClusterOutageError(error) && error.unsent;

/**
 * Repeats `attempt` for as long as no member can be reached.
 * @throws any other error from `attempt`
 * @throws the signal's reason if it is aborted
 */
export async function retryWhileUnreachable<T>(attempt: () => Promise<T>, signal: AbortSignal | undefined): Promise<T> {
  for (;;) {
    try {
      return await attempt();
    } catch (error) {
      if (!isUnreachableError(error)) throw error;
    }
    await sleepBeforeOutageRetry(signal);
    signal?.throwIfAborted();
  }
}
