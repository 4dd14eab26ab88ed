/** Sessions: a lease that lives as long as its process, with the keys attached to it. */
import type { CallOptions } from '../../wire/channel.ts';
import { checkClient, type Client } from '../client.ts';
import { checkTtl } from '../arguments.ts';
import { EtcdError, LeaseExpiredError } from '../errors.ts';
import { callOptionSchema, validateOptions, type OptionSchema, checkOptions } from '../known-options.ts';
import { recoverLostResponse, sendRepeatable } from '../failover/outage.ts';
import type { KeptLease } from '../lease.ts';
import { checkArgumentCount } from '../checks/ignored-arguments.ts';
import { typeTag } from '../checks/type-names.ts';

/** Default TTL of a session, as in etcd's clients. */
const sessionTtlSeconds = 60;
/** The bounds of `releaseTimeoutMs`. The upper one allows for a new login, which a member may delay by a second. */
const releaseMsMin = 1000;
const releaseMsMax = 5000;

/** The options of `Session.create`. */
export interface SessionOptions extends CallOptions {
  /** The lease's TTL in seconds: how long the session's keys outlive a crashed process. Default 60. */
  readonly ttlSeconds?: number | undefined;
  /** An existing lease to use instead of a new one. */
  readonly lease?: bigint | undefined;
}

const sessionOptions = {
  ...callOptionSchema,
  ttlSeconds: true,
  lease: true,
} as const satisfies OptionSchema<SessionOptions>;

/**
 * A lease that is kept alive for as long as the process runs. Keys attached to it are deleted when the session ends.
 * Locks and elections need a session.
 *
 *   const session = await Session.create(client, { ttlSeconds: 10 });
 *   await client.put('online/7', '', { lease: session.lease });
 *   await session.close();
 */
export class Session {
  /** The client that created the session. */
  readonly client: Client;
  /** The id of the session's lease. Pass it to `put` to have a key deleted when the session ends. */
  readonly lease: bigint;
  readonly #kept: KeptLease;
  readonly #lost = new AbortController();

  /** Whether the renewals were stopped on purpose. @internal */
  isOrphaned = false;
  #closed = false;
  /** How many requests to revoke the lease were sent. */
  #revocations = 0;

  private constructor(client: Client, lease: bigint, ttl: number) {
    if (typeof lease !== 'bigint') throw new TypeError('create a Session with await Session.create(client)');
    this.client = client;
    this.lease = lease;
    this.#kept = client.keepLease(lease, ttl);
    this.#kept.onLost = () => this.#lost.abort(new LeaseExpiredError('session lease expired'));
  }

  /** Creates a session with a new lease, or with the existing one in `options.lease`. */
  static async create(client: Client, options: SessionOptions = {}): Promise<Session> {
    options = checkOptions(options, arguments, 1, 'Session.create(client, { ttlSeconds })');
    checkClient(client, 'a Session');
    validateOptions(options, sessionOptions, 'Session.create');
    const { timeoutMs, signal, metadata } = options;
    const ttlSeconds = options.ttlSeconds ?? sessionTtlSeconds;
    checkTtl(ttlSeconds);
    if (options.lease !== undefined) return new Session(client, options.lease, ttlSeconds);
    const grant = (rest: CallOptions): Promise<{ readonly lease: bigint; readonly leftSeconds: number }> =>
      sendRepeatable(rest, async (call) => {
        const began = performance.now();
        const granted = await client.grantLease(ttlSeconds, undefined, call);
        // The TTL started running before the response arrived.
        return { lease: granted.ID, leftSeconds: granted.TTL - (performance.now() - began) / 1000 };
      });
    // A lease whose id never arrived has no keys, and expires.
    const { lease, leftSeconds } = await recoverLostResponse(grant({ timeoutMs, signal, metadata }), options, grant);
    return new Session(client, lease, Math.max(1, leftSeconds));
  }

  /**
   * Fires when the lease is lost or no longer renewed. From then on, other processes may take over
   * the session's locks.
   */
  get lost(): AbortSignal {
    if (!this.#lost.signal.aborted) this.#kept.check();
    return this.#lost.signal;
  }

  /** Whether the session was ended by `close`, rather than lost. */
  get closed(): boolean {
    return this.#closed;
  }

  /** The lease's TTL, ms. @internal */
  get ttlMs(): number {
    return 3 * this.#kept.everyMs;
  }

  /** The default timeout of `close`, ms. After the TTL, the lease expires without being revoked. @internal */
  get closeTimeoutMs(): number {
    return Math.min(Math.round(this.ttlMs), this.client.connection.requestTimeoutMs ?? Infinity);
  }

  /** How long a program that has done its work waits for `close`, ms. An expired lease blocks nobody. @internal */
  get releaseTimeoutMs(): number {
    return Math.max(releaseMsMin, Math.min(releaseMsMax, Math.round(this.remainingMs)));
  }

  /** The time until the lease expires unless it is renewed, ms. @internal */
  get remainingMs(): number {
    return this.#kept.remainingMs;
  }

  /** Stops renewing the lease without revoking it, so that it expires after its TTL. */
  orphan(): void {
    checkArgumentCount(arguments, 0, 'session.orphan()');
    this.isOrphaned = true;
    this.#kept.stop();
    this.#lost.abort(new LeaseExpiredError('session lease is no longer renewed'));
  }

  /**
   * Revokes the lease, which deletes the session's keys. If the client is already closed, the lease is left to expire.
   * It also is during an outage, when this throws after the TTL at the latest, unless `timeoutMs` is given.
   */
  async close(options: CallOptions = {}): Promise<void> {
    options = checkOptions(options, arguments, 0, 'session.close({ timeoutMs })', callOptionSchema);
    const over = this.lost.aborted;
    this.#closed = true;
    this.orphan();
    if (this.client.connection.closed) return;
    const isRevoked = async (call: CallOptions): Promise<boolean> =>
      (await this.client.leaseTimeToLive(this.lease, call)).TTL < 0;
    const revoke = async (call: CallOptions): Promise<object> => {
      this.#revocations++;
      await this.client.revokeLease(this.lease, call).catch((error: unknown) => {
        // The lease had already expired, or another attempt has revoked it, which is the wanted result.
        if (!(over || this.#revocations > 1) || !(error instanceof EtcdError) || error.reason !== 'leaseNotFound')
          throw error;
      });
      return {};
    };
    const limited = { ...options, timeoutMs: options.timeoutMs ?? this.closeTimeoutMs };
    await recoverLostResponse(sendRepeatable(limited, revoke), limited, isRevoked);
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }
}

/** @throws TypeError when a client is passed instead of a session, and for other mistakes */
export function checkSession(session: Session, what: string): void {
  if (typeTag(session) === 'Promise' || typeof (session as Partial<Session> | undefined)?.lease !== 'bigint')
    throw new TypeError(`${what} needs a session: const session = await Session.create(client)`);
}

/** The options of functions that wait, such as `Mutex.lock`. */
export interface WaitOptions {
  /** Aborts the wait, which then rejects with the signal's reason. */
  readonly signal?: AbortSignal | undefined;
}

/** Rethrows a `leaseNotFound` error as a `LeaseExpiredError`, and other errors unchanged. */
export function rethrowAsLeaseExpired(error: unknown): never {
  if (error instanceof EtcdError && error.reason === 'leaseNotFound')
    throw new LeaseExpiredError('session lease expired', { cause: error });
  throw error;
}
