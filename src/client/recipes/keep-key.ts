/** Recreates a key, such as a service registration, if it is deleted while its session is still alive. */
import { type Bytes, compare, op } from '../client.ts';
import { LeaseExpiredError, type EtcdError } from '../errors.ts';
import { rethrowAsLeaseExpired, type Session } from '../concurrency/session.ts';
import { combineAbortSignals } from '../signals.ts';
import { followKey } from '../range-follower.ts';
import { pauseBeforeRetry } from '../outage.ts';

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
  const write = client
    .txn()
    .if(compare.version(key, '=', 0))
    .then(op.put(key, value, { lease }));
  const operation = 'registerService';
  for (
    let revision: number | undefined = written.revision;
    !signal.aborted && !client.connection.closed;
    revision = undefined
  ) {
    try {
      for await (const kv of followKey(client, { key, only: 'delete' }, { operation, revision, signal }))
        if (kv === undefined) await write.commit({ signal }).catch(rethrowAsLeaseExpired);
    } catch (error) {
      // The lease was revoked. End the session now, since it would not notice that until its next renewal.
      if (error instanceof LeaseExpiredError) session.orphan();
      // A user with only write permission cannot watch the key. Wait longer in that case, since the member logs every
      // rejected attempt.
      if (!signal.aborted)
        await pauseBeforeRetry(
          operation,
          error,
          signal,
          (error as EtcdError).reason === 'permissionDenied' ? watchRefusedDelayMs : retryMs,
        );
    }
  }
  release();
}
