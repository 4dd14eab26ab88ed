/** Acts on the failed attempts of unary calls: pauses, discards the token or gives up, as `retry.ts` decides. */
import { Code, errors, RpcError } from '../../api/status.ts';
import { sleep } from '../../base/sleep.ts';
import { isRefusedStream } from '../../wire/client/reset-status.ts';
import { EtcdError, etcdErrorName, unreachableDeadlineError, unreachableError } from '../errors.ts';
import { decideRecovery, isProxyWithoutMember, originalCode, retryBackoffMs, retryRoundsMax } from './retry.ts';
import type { CallOptions } from '../../wire/channel.ts';
import type { BalancerEndpoint, EndpointBalancer } from './balancer.ts';
import type { Authenticator } from '../login.ts';
import type { ClientOptions } from '../options.ts';
import { clientClock } from '../timers.ts';

/** How long one attempt waits for any member to have a leader, ms: as long as etcd waits before it times out. */
const leaderWaitMs = 7000;
/** Pause between rounds over members that have no leader, ms: one heartbeat interval. */
const leaderPollMs = 100;

/**
 * An internal call option, for a call that requires a leader: the pause between rounds that find none, ms. The call
 * gives up after the same time as without it.
 */
export const leaderlessPauseMs = Symbol.for('tsetcd.leaderlessPauseMs');
export type PacedCallOptions = CallOptions & { readonly [leaderlessPauseMs]?: number };

/** The state of a call whose first attempt has failed. */
export interface RetryState {
  readonly options: PacedCallOptions;
  readonly write: boolean;
  readonly beganMs: number;
  readonly timeoutMs: number | undefined;
  readonly deadline: number;
  /** The endpoints that have failed since the last pause. */
  readonly tried: Set<BalancerEndpoint>;
  /** When a member was last known to be reachable. */
  reachedMs: number;
  attempts: number;
  authFailures: number;
  /** The latest Unavailable error, which becomes the cause of a later timeout. */
  unavailable?: RpcError;
}

export class CallRetrier {
  readonly #options: ClientOptions;
  readonly #balancer: EndpointBalancer;
  readonly #auth: Authenticator;
  /** When the latest successful response arrived. */
  #respondedMs = -Infinity;

  constructor(options: ClientOptions, balancer: EndpointBalancer, auth: Authenticator) {
    this.#options = options;
    this.#balancer = balancer;
    this.#auth = auth;
  }

  recordResponse(): void {
    this.#respondedMs = performance.now();
  }

  /**
   * Handles a failed attempt. Resolves when the call may be sent again.
   * @param slot  the endpoint of that attempt; undefined if none could be reached
   * @throws EtcdError when the call must fail
   */
  async prepareRetry(retry: RetryState, error: RpcError, slot: BalancerEndpoint | undefined): Promise<void> {
    const { options, timeoutMs, tried } = retry;
    const reason = etcdErrorName(error.status);
    const awaitsLeader = reason === 'noLeader' && error.unsent;
    // A proxy ends each connection after so many calls, so a long queue may be refused many times while it advances.
    if (isRefusedStream(error.status) && this.#respondedMs > retry.reachedMs) retry.attempts = 0;
    // A proxy without a member counts as an unreachable member, for which a call waits until its time is up.
    const hasNoMember = isProxyWithoutMember(error);
    const { reachTimeoutMs = Infinity } = this.#options;
    if (hasNoMember) {
      if (Math.min(retry.deadline, reachTimeoutMs) < Infinity) retry.attempts = 0;
    } else if (!error.unsent || isRefusedStream(error.status) || this.#balancer.connected)
      retry.reachedMs = performance.now();
    const isLastAttempt = awaitsLeader
      ? performance.now() - retry.beganMs >= leaderWaitMs * (retry.write ? 1 : retryRoundsMax)
      : ++retry.attempts >= retryRoundsMax;
    const recovery = decideRecovery(error, retry.write ? 'write' : 'read', this.#balancer.size);
    const failure =
      error instanceof EtcdError ? error : this.#failure(withCause(error, retry.unavailable), slot, timeoutMs);
    if (originalCode(error) === Code.Unavailable) retry.unavailable = error;
    if (options.signal?.aborted === true)
      throw abortedCallError(options.signal, this.#balancer.describe(slot), error.unsent);
    if (this.#balancer.closed) throw failure;
    if (error.code === Code.DeadlineExceeded) await this.#auth.recordTimeout();
    // With a client certificate there is no login, but a call that raced with a change of roles can be repeated.
    const mayRenew = this.#auth.canLogin || (this.#auth.credentials === 'none' && reason === 'authOldRevision');
    if (!isLastAttempt && recovery === 'login' && mayRenew) {
      // The token may have expired, or a restarted member has forgotten it: log in again and
      // repeat the call. The server refused the call, so it had no effect.
      this.#auth.forgetToken();
      if (++retry.authFailures > 1) await this.#pause(retry, error, slot);
      return;
    }
    if (originalCode(error) === Code.Unavailable) this.#recordUnavailable(error, slot, retry.reachedMs);
    if (isLastAttempt || recovery !== 'retry') throw failure;
    if (slot !== undefined) tried.add(slot);
    // Pause and start a new round once all reachable endpoints were tried; an undefined `slot` means that none is left.
    // Do not wait for an unreachable member to come back, since a member that just rejected the call may accept it a
    // moment later.
    if (slot === undefined || !this.#balancer.hasUntriedEndpoint(tried)) {
      if (hasNoMember && performance.now() - retry.reachedMs >= reachTimeoutMs)
        throw unreachableError(this.#balancer.endpoints, reachTimeoutMs, error.status);
      tried.clear();
      const pauseMs = (reason === 'noLeader' ? options[leaderlessPauseMs] : undefined) ?? retryBackoffMs;
      retry.attempts += pauseMs / retryBackoffMs - 1;
      await this.#pause(retry, error, slot, awaitsLeader ? leaderPollMs : pauseMs);
    }
  }

  /**
   * Reports the endpoint to the balancer as failed.
   * @throws EtcdError if no member could be reached within `reachTimeoutMs`
   */
  #recordUnavailable(error: RpcError, slot: BalancerEndpoint | undefined, reachedMs: number): void {
    if (slot !== undefined) this.#balancer.failed(slot);
    const reachTimeoutMs = this.#options.reachTimeoutMs ?? Infinity;
    if (performance.now() - reachedMs >= reachTimeoutMs && error.unsent && !this.#balancer.connected)
      throw unreachableError(this.#balancer.endpoints, reachTimeoutMs, error.status);
  }

  /**
   * Waits before a call is sent again.
   * @throws EtcdError when the call's deadline would pass meanwhile
   */
  async #pause(
    { deadline, options, timeoutMs }: RetryState,
    cause: RpcError,
    slot: BalancerEndpoint | undefined,
    pauseMs = retryBackoffMs,
  ): Promise<void> {
    const pause = pauseMs * (0.9 + 0.2 * Math.random());
    if (performance.now() + pause >= deadline)
      throw this.#failure(
        new RpcError(errors.contextDeadlineExceeded, { cause, unsent: cause.unsent }),
        slot,
        timeoutMs,
      );
    await sleep(clientClock, pause, options.signal);
    if (options.signal?.aborted === true)
      throw abortedCallError(options.signal, this.#balancer.describe(slot), cause.unsent);
  }

  /**
   * Builds the caller's error. If the deadline passed while looking for a reachable member, the error lists the
   * endpoints that were tried.
   */
  #failure(error: RpcError, slot: BalancerEndpoint | undefined, timeoutMs: number | undefined): EtcdError {
    const foundNoMember = this.#options.reachTimeoutMs !== undefined && !this.#balancer.connected;
    const inVain = foundNoMember && error.unsent && error.code === Code.DeadlineExceeded;
    return new EtcdError(
      inVain ? unreachableDeadlineError(this.#balancer.endpoints, timeoutMs, error) : error,
      this.#balancer.describe(slot),
    );
  }
}

/**
 * The error for a call that its caller aborted. The status code distinguishes an explicit abort from
 * `AbortSignal.timeout`.
 */
function abortedCallError(signal: AbortSignal, endpoint: string, unsent: boolean): EtcdError {
  const reason: unknown = signal.reason;
  const timedOut = reason instanceof Error && reason.name === 'TimeoutError';
  return new EtcdError(
    new RpcError(timedOut ? errors.contextDeadlineExceeded : errors.contextCanceled, { unsent }),
    endpoint,
    reason,
  );
}

/** Adds the connection failure as the cause of a DeadlineExceeded error. */
function withCause(error: RpcError, unreachable: RpcError | undefined): RpcError {
  if (error.code !== Code.DeadlineExceeded || unreachable === undefined) return error;
  return new RpcError(error.status, { cause: unreachable, unsent: error.unsent });
}
