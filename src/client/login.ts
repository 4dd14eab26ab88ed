/** A connection's auth token: logs in when it is needed, once for all calls. */
import { Auth } from '../api/gen/methods.ts';
import { RpcError } from '../api/status.ts';
import type { CallOptions } from '../wire/channel.ts';
import { channelClosedStatus } from '../wire/client/channel-options.ts';
import type { BalancerEndpoint, EndpointBalancer } from './failover/balancer.ts';
import { type ErrorReason, EtcdError } from './errors.ts';
import { hedgeAttempts } from './failover/hedge.ts';
import type { ClientOptions } from './options.ts';
import { hasValidUnicode, invalidUtf8Error } from './checks/request-strings.ts';
import { decideRecovery, passwordFailures } from './failover/retry.ts';
import { awaitWithDeadline } from './timers.ts';

/**
 * How long a login waits for one member before it also tries the next, ms. A hung or partitioned member accepts the
 * call but never checks the password, and all of the client's calls wait for the login, including lease keepalives.
 */
const loginHedgeDelayMs = 2000;
/**
 * The number of consecutive timeouts after which the client logs in again. An etcd token contains the raft index at
 * which it was issued. After a restore, the cluster's index is lower, and calls with that token hang until the cluster
 * reaches that index again.
 */
const consecutiveTimeoutsMax = 3;
/**
 * The minimum interval between logins that are triggered by timeouts, in ms. Logins are expensive, and the cluster may
 * merely be busy.
 */
const reloginIntervalMsMin = 30_000;
/** The timeout of a login that is triggered by timed-out calls, in ms. */
const reloginTimeoutMs = 1000;
/**
 * How long watches and recipes wait for a password function to return a changed password, ms. Its file is updated after
 * the cluster. The wait must end, since the user may have been deleted.
 */
const newPasswordWaitMs = 10_000;

export class Authenticator {
  /** The number of successful logins. */
  logins = 0;
  readonly #options: ClientOptions;
  readonly #balancer: EndpointBalancer;
  #token: string | undefined;
  #login: Promise<void> | undefined;
  /** True while the auth token is one that an earlier process saved, and no call with it has had a response yet. */
  #isStored: boolean;
  /** How many calls in a row have timed out. */
  #unanswered = 0;
  #renewedMs = -Infinity;
  /** Whether a token was ever issued or loaded. Otherwise a refused password is wrong, and not outdated. */
  #hasHadAccess: boolean;
  /** When the password function's result was first refused after the last login. */
  #refusedMs: number | undefined;

  constructor(options: ClientOptions, balancer: EndpointBalancer) {
    this.#options = options;
    this.#balancer = balancer;
    this.#token = options.token ?? (this.canLogin ? options.tokens?.load() : undefined);
    this.#isStored = options.token === undefined && this.#token !== undefined;
    this.#hasHadAccess = this.#isStored;
  }

  /** Undefined before a login, and empty if authentication is disabled. */
  get token(): string | undefined {
    return this.#token;
  }

  /**
   * Logs in now rather than with the first call. Does nothing without user name and password.
   * @throws EtcdError
   */
  async login(timeoutMs: number): Promise<void> {
    if (this.#token === undefined && this.canLogin) await this.#loginOnce(performance.now() + timeoutMs);
  }

  forgetToken(): boolean {
    if (this.canLogin) this.#token = undefined;
    return this.canLogin;
  }

  /**
   * Handles the refusal of a call or stream. A client that found authentication disabled sends no token. Once it is
   * enabled, a member takes the name in the client's certificate for the user, and denies access instead of asking for a
   * login. A denial in spite of a token is final.
   * @param sent  the metadata of the refused request
   * @returns whether to repeat the request, which then has a login. Do so only once: authentication may still be disabled.
   */
  recordDenial(reason: ErrorReason, sent: Readonly<Record<string, string>>): boolean {
    // Administrative calls report a certificate's name as an unknown user.
    const isDenial = reason === 'permissionDenied' || reason === 'userNotFound';
    if (!isDenial || !this.canLogin || sent['token'] !== undefined) return false;
    if (this.#token === '') this.#token = undefined;
    return true;
  }

  async metadata(options: CallOptions, deadline: number): Promise<Record<string, string>> {
    const out: Record<string, string> = { ...this.#options.metadata, ...options.metadata };
    // All callers share one login, but each waits no longer than its own deadline.
    if (this.#token === undefined && this.canLogin)
      await awaitWithDeadline(this.#loginOnce(Infinity), deadline, options.signal);
    if (this.#token !== undefined && this.#token !== '') out['token'] = this.#token;
    return out;
  }

  /** Logs in again, unless `old` was already replaced. Returns the newer token; undefined if the login fails. */
  async replaceToken(old: string): Promise<string | undefined> {
    if ((this.#token ?? old) === old) await this.#loginOnce(Infinity).catch(() => undefined);
    return this.#token === old ? undefined : this.#token;
  }

  recordResponse(): void {
    this.#isStored = false;
    this.#unanswered = 0;
  }

  /**
   * Logs in again after calls have timed out, since an auth token from before a restore can make calls hang. The old
   * token stays in use until the login succeeds.
   */
  async recordTimeout(): Promise<void> {
    if (!this.canLogin || this.#token === undefined || this.#token === '') return;
    const now = performance.now();
    if (
      (!this.#isStored && ++this.#unanswered < consecutiveTimeoutsMax) ||
      now - this.#renewedMs < reloginIntervalMsMin
    )
      return;
    this.#renewedMs = now;
    const renewed = this.#loginOnce(now + reloginTimeoutMs).catch(() => undefined);
    // If the token came from the token store, wait until the new one is saved: the process may exit after this call,
    // and the next process would load the stale token.
    if (this.#isStored) await renewed;
  }

  #loginOnce(deadline: number): Promise<void> {
    this.#login ??= this.#authenticate(deadline).finally(() => {
      this.#login = undefined;
    });
    return this.#login;
  }

  get credentials(): 'password' | 'token' | 'none' {
    const { token, username, password } = this.#options;
    if (token !== undefined) return 'token';
    return username !== undefined && password !== undefined ? 'password' : 'none';
  }

  get canLogin(): boolean {
    return this.credentials === 'password';
  }

  async #authenticate(deadline: number): Promise<void> {
    const { password = '' } = this.#options;
    if (typeof password === 'string') return this.#authenticateWith(password, deadline);
    const first = await callPasswordFunction(() => password(), deadline);
    try {
      await this.#authenticateWith(first, deadline);
    } catch (error) {
      if (!(error instanceof EtcdError) || error.reason !== 'authFailed') throw error;
      // Ask the password callback again: the password may have been rotated since the callback last read it.
      const second = await callPasswordFunction(() => password(first), deadline);
      if (second !== first) return await this.#authenticateWith(second, deadline);
      this.#refusedMs ??= performance.now();
      if (this.#hasHadAccess && performance.now() - this.#refusedMs < newPasswordWaitMs) passwordFailures.add(error);
      throw error;
    }
  }

  async #authenticateWith(password: string, deadline: number): Promise<void> {
    const { username = '', tokens } = this.#options;
    const login = { name: username, password };
    if (!hasValidUnicode(login))
      throw new EtcdError(new RpcError(invalidUtf8Error, { unsent: true }), this.#balancer.describe());
    const tried = new Set<BalancerEndpoint>();
    let failure: EtcdError | undefined;
    const attempt = async (
      _: number,
      signal: AbortSignal,
    ): Promise<{ readonly slot: BalancerEndpoint; readonly token: string } | undefined> => {
      const slot = await this.#balancer.pickOrFail(tried, deadline).catch((error: unknown) => {
        // Do not fail yet: an earlier login attempt on another endpoint may still get a response.
        if (tried.size > 0) return undefined;
        throw error;
      });
      if (slot === undefined || signal.aborted) return undefined;
      tried.add(slot);
      const left = deadline - performance.now();
      try {
        const timeoutMs = left === Infinity ? undefined : Math.max(1, left);
        const { token } = await slot.channel.unary(Auth.authenticate, login, { timeoutMs, signal });
        return { slot, token };
      } catch (error) {
        if (!(error instanceof RpcError)) throw error;
        if (signal.aborted) return undefined;
        failure = new EtcdError(error, slot.endpoint.text);
        // Authentication is disabled: continue without a token, as etcd's client does.
        if (failure.reason === 'authNotEnabled') return { slot, token: '' };
        // Try the next endpoint after a retryable error. For example, a learner rejects every login, but a voter
        // accepts it.
        if (decideRecovery(error, 'read', this.#balancer.size) !== 'retry') throw failure;
        this.#balancer.failed(slot);
        return undefined;
      }
    };
    const answer = await hedgeAttempts(this.#balancer.size, loginHedgeDelayMs, attempt);
    if (answer === undefined)
      throw failure ?? new EtcdError(new RpcError(channelClosedStatus, { unsent: true }), this.#balancer.describe());
    // Mark the other endpoints that this login tried as failed, so that they get no calls for a while.
    for (const slot of tried) if (slot !== answer.slot) this.#balancer.failed(slot);
    this.#token = answer.token;
    this.logins++;
    this.#hasHadAccess ||= answer.token !== '';
    this.#refusedMs = undefined;
    if (answer.token !== '') tokens?.save(answer.token);
  }
}

/** Marks the function's errors, so that background work is retried after them. */
function callPasswordFunction(password: () => string | Promise<string>, deadline: number): Promise<string> {
  const call = async (): Promise<string> => {
    try {
      return await password();
    } catch (thrown) {
      const error = typeof thrown === 'object' && thrown !== null ? thrown : new Error(String(thrown));
      passwordFailures.add(error);
      throw error;
    }
  };
  return awaitWithDeadline(call(), deadline, undefined);
}
