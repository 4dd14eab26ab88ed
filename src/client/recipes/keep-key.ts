/** Keeps keys, such as a service registration, in the store for as long as their process wants them. */
import type { CallOptions } from '../../wire/channel.ts';
import type { Bytes } from '../arguments.ts';
import type { Client } from '../client.ts';
import { compare, op } from '../txn.ts';
import { reportRetry } from '../diagnostics.ts';
import { responseRevision } from '../revision.ts';
import { LeaseExpiredError, type EtcdError } from '../errors.ts';
import { rethrowAsLeaseExpired, Session } from '../concurrency/session.ts';
import { combineAbortSignals } from '../signals.ts';
import { withSharedTimeout } from '../timers.ts';
import { followKey } from '../range-follower.ts';
import { pauseBeforeRetry, recoverLostResponse } from '../failover/outage.ts';

/** Pause after a failure, ms. */
const retryMs = 1000;
/** The longest pause after a member has refused the watch, ms. */
const refusedPauseMsMax = 60_000;
/** The name under which retries are reported. */
const operation = 'registerService';

export interface KeyToKeep {
  readonly key: Uint8Array;
  readonly value: Bytes;
}

export interface KeepKeysOptions {
  readonly ttlSeconds: number;
  /** The timeout of each call that writes all keys or grants their lease. */
  readonly timeoutMs?: number | undefined;
  /** Aborts the first write. */
  readonly signal?: AbortSignal | undefined;
  /** Called each time that the keys were written with a new lease. */
  readonly onWritten?: () => void;
}

export interface KeptKeys {
  /** Revokes the lease, by default within its TTL. A key that another process has taken over stays. */
  close(options?: CallOptions): Promise<void>;
}

/**
 * Writes keys with one lease in one transaction, and again after a deletion or the loss of the lease. A lost lease is
 * not revoked: after an outage it may still hold the keys, which then move to the new lease without a gap.
 * @throws EtcdError if the first write fails
 */
export async function keepKeys(
  client: Client,
  keys: readonly KeyToKeep[],
  options: KeepKeysOptions,
): Promise<KeptKeys> {
  const { ttlSeconds, timeoutMs, onWritten } = options;
  let revision = 0;
  const write = async (signal: AbortSignal | undefined): Promise<Session> => {
    const session = await Session.create(client, { ttlSeconds, timeoutMs, signal });
    try {
      const call = { timeoutMs, signal };
      revision = await recoverLostResponse(putAll(session, keys, call), call, (rest) => putAll(session, keys, rest));
    } catch (error) {
      // A failed rewrite may have moved the keys to this lease, so leave them there until the next attempt.
      if (revision > 0 && signal?.aborted !== true) session.orphan();
      else await session.close({ timeoutMs: retryMs }).catch(() => undefined);
      throw error;
    }
    onWritten?.();
    return session;
  };
  const closed = new AbortController();
  const isOpen = (): boolean => !closed.signal.aborted && !client.connection.closed;
  let session = await write(options.signal);
  const keep = async (): Promise<void> => {
    while (isOpen()) {
      await Promise.all(keys.map((kept) => recreateKeyWhenDeleted(session, { ...kept, revision }, closed.signal)));
      if (isOpen()) reportRetry(operation, session.lost.reason);
      while (session.lost.aborted && isOpen()) {
        try {
          session = await write(closed.signal);
        } catch (error) {
          if (isOpen()) await pauseBeforeRetry(operation, error, closed.signal, retryMs);
        }
      }
    }
  };
  const keeping = keep();
  return {
    async close(callOptions) {
      const timeoutMs = callOptions?.timeoutMs ?? session.closeTimeoutMs;
      const remaining = withSharedTimeout({ ...callOptions, timeoutMs });
      closed.abort();
      await keeping;
      await session.close(remaining());
    },
  };
}

/** Returns the revision of the write. A single key needs no transaction. */
async function putAll({ client, lease }: Session, keys: readonly KeyToKeep[], options: CallOptions): Promise<number> {
  const only = keys.length === 1 ? keys[0] : undefined;
  if (only !== undefined) return responseRevision(await client.put(only.key, only.value, { ...options, lease }));
  const txn = client.txn().then(...keys.map(({ key, value }) => op.put(key, value, { lease })));
  return responseRevision(await txn.commit(options));
}

export interface RegisteredKey extends KeyToKeep {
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
  let pauseMs = retryMs / 2;
  for (
    let revision: number | undefined = written.revision;
    !signal.aborted && !client.connection.closed;
    revision = undefined
  ) {
    try {
      for await (const kv of followKey(client, { key, only: 'delete' }, { operation, revision, signal })) {
        if (kv === undefined) await write.commit({ signal }).catch(rethrowAsLeaseExpired);
        pauseMs = retryMs / 2;
      }
    } catch (error) {
      // The lease was revoked. End the session now, since it would not notice that until its next renewal.
      if (error instanceof LeaseExpiredError) session.orphan();
      // A user with only write permission cannot watch the key. The member logs every rejected attempt, so the pause
      // grows. It starts short, since a permission may be away only for a moment.
      pauseMs = (error as EtcdError).reason === 'permissionDenied' ? Math.min(2 * pauseMs, refusedPauseMsMax) : retryMs;
      if (!signal.aborted) await pauseBeforeRetry(operation, error, signal, pauseMs);
    }
  }
  release();
}
