/** The loop of the recipes that outlive their sessions. */
import type { Client } from '../client.ts';
import { LeaseExpiredError } from '../errors.ts';
import { isClusterOutageError, sleepBeforeOutageRetry } from '../outage.ts';
import { Session } from '../concurrency/session.ts';

const ttlSecondsDefault = 10;
/** Longest attempt to revoke a session's lease, ms. Otherwise it expires by itself. */
const closeMs = 1000;

/** Options of functions that run until they are stopped. */
export interface SessionLoopOptions {
  /** Stops it: the function resolves once its work has ended. */
  readonly signal?: AbortSignal | undefined;
  /** How long the others wait for a process that died, seconds. Default 10. */
  readonly ttlSeconds?: number | undefined;
}

/** `again`: with a new session. `error`: of the caller's own code, to be thrown whatever it is. */
export type SessionLoopOutcome = 'done' | 'again' | { readonly error: unknown };

/**
 * Runs `work` with one session after another, until it is done, the signal fires or the client is closed. If `work` throws because of an
 * outage or a lost session, it runs again after a pause.
 */
export async function runSessionLoop(
  client: Client,
  options: SessionLoopOptions,
  work: (session: Session) => Promise<SessionLoopOutcome>,
): Promise<void> {
  const { signal, ttlSeconds = ttlSecondsDefault } = options;
  const isStopped = (): boolean => signal?.aborted === true || client.connection.closed;
  while (!isStopped()) {
    let outcome: SessionLoopOutcome;
    try {
      const session = await Session.create(client, { ttlSeconds, signal });
      outcome = await work(session).finally(() => session.close({ timeoutMs: closeMs }).catch(() => undefined));
    } catch (error) {
      if (isStopped()) return;
      if (!isClusterOutageError(error) && !(error instanceof LeaseExpiredError)) throw error;
      await sleepBeforeOutageRetry(signal);
      continue;
    }
    if (outcome === 'done') return;
    if (outcome !== 'again') throw outcome.error;
  }
}
