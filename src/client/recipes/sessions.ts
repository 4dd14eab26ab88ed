/** The retry loop of recipes that continue with a new session after losing one. */
import type { Client } from '../client.ts';
import { LeaseExpiredError } from '../errors.ts';
import { isClusterOutageError, pauseBeforeRetry } from '../failover/outage.ts';
import { Session } from '../concurrency/session.ts';
import { reportRetry } from '../diagnostics.ts';

const ttlSecondsDefault = 10;

/** Options of functions that run until they are stopped. */
export interface SessionLoopOptions {
  /** Stops the function, which resolves once its running work has finished. */
  readonly signal?: AbortSignal | undefined;
  /** How long the other processes wait before taking over from a crashed one, in seconds. Default 10. */
  readonly ttlSeconds?: number | undefined;
}

/** `again`: run again with a new session. `error`: an error from the caller's code, which is always rethrown. */
export type SessionLoopOutcome = 'done' | 'again' | { readonly error: unknown };

/**
 * Runs `work` with one session after another, until it is done, the signal fires or the client is closed. If `work`
 * throws because of an outage or a lost session, it runs again after a pause.
 */
export async function runSessionLoop(
  client: Client,
  operation: string,
  options: SessionLoopOptions,
  work: (session: Session) => Promise<SessionLoopOutcome>,
): Promise<void> {
  const { signal, ttlSeconds = ttlSecondsDefault } = options;
  const isStopped = (): boolean => signal?.aborted === true || client.connection.closed;
  while (!isStopped()) {
    let outcome: SessionLoopOutcome;
    try {
      const session = await Session.create(client, { ttlSeconds, signal });
      outcome = await work(session).finally(() =>
        session.close({ timeoutMs: session.releaseTimeoutMs }).catch(() => undefined),
      );
    } catch (error) {
      if (isStopped()) return;
      if (!isClusterOutageError(error) && !(error instanceof LeaseExpiredError)) throw error;
      await pauseBeforeRetry(operation, error, signal);
      continue;
    }
    if (outcome === 'done') return;
    if (outcome !== 'again') throw outcome.error;
    if (!isStopped()) reportRetry(operation, new LeaseExpiredError('the session or its key was lost'));
  }
}
