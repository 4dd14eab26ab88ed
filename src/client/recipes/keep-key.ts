/** Recreates a key, such as a service registration, if it is deleted while its session is still alive. */
import { type Bytes, compare, op } from '../client.ts';
import { LeaseExpiredError, WatchCanceledError } from '../errors.ts';
import { responseRevision } from '../revision.ts';
import { rethrowAsLeaseExpired, type Session } from '../concurrency/session.ts';
import { combineAbortSignals } from '../signals.ts';
import { waitForKeyEvent } from './keys.ts';
import { clientClock } from '../timers.ts';
import { sleep } from '../../base/sleep.ts';

/** Pause after a failure, ms. */
const retryMs = 1000;
/** Pause after a member has refused the watch, ms. */
const watchRefusedDelayMs = 60_000;

export interface RegisteredKey {
  readonly key: Uint8Array;
  readonly value: Bytes;
  /** The revision at which the key was written. */
  readonly revision: number;
}

/**
 * Recreates a key, attached to the session's lease, whenever it is deleted. If another client overwrites the key, it is
 * left alone, so that two processes with the same key do not keep overwriting each other. Resolves when the session is
 * lost, the client is closed, or the signal fires. Never rejects.
 */
export async function recreateKeyWhenDeleted(
  session: Session,
  written: RegisteredKey,
  stop?: AbortSignal,
): Promise<void> {
  const { client, lease } = session;
  const { key, value } = written;
  const { signal, release } = combineAbortSignals(session.lost, stop);
  for (let { revision } = written; !signal.aborted && !client.connection.closed;) {
    try {
      await waitForKeyEvent(client, [{ key, type: 'delete' }], revision, { signal });
      const write = client
        .txn()
        .if(compare.version(key, '=', 0))
        .then(op.put(key, value, { lease }));
      revision = responseRevision(await write.commit({ signal }).catch(rethrowAsLeaseExpired));
    } catch (error) {
      // The lease was revoked. End the session now, since it would not notice that until its next renewal.
      if (error instanceof LeaseExpiredError) session.orphan();
      // A user with only write permission cannot watch the key. Wait longer in that case, since the member logs every
      // rejected attempt.
      await sleep(clientClock, error instanceof WatchCanceledError ? watchRefusedDelayMs : retryMs, signal);
    }
  }
  release();
}
