/**
 * Verifies user names and passwords against the cluster. With authentication disabled, a cluster accepts any name, so a
 * login would prove nothing: logins are then rejected, and existing sessions end.
 */
import { Auth, KV } from '../api/gen/methods.ts';
import { markOptional } from '../api/optional-call.ts';
import { Code, RpcError } from '../api/status.ts';
import type { Clock } from '../base/clock.ts';
import type { Client } from '../client/client.ts';
import { etcdErrorName } from '../client/errors.ts';
import { clusterCallTimeoutMs, type LoginCredentials } from './access.ts';

/** How long the authentication status is cached, ms. */
const authStatusCacheMs = 2_000;
/** How long a request waits for a fresh status before using the cached one, ms. */
const authStatusWaitMs = 300;

const anyKey = { key: new Uint8Array(1), countOnly: true, serializable: true };
/** Errors that a cluster returns only with authentication enabled. */
const authErrors: ReadonlySet<string> = new Set(['authFailed', 'userEmpty', 'permissionDenied']);

export class LoginVerifier {
  readonly #client: Client;
  readonly #clock: Clock;
  readonly #given: readonly string[];
  #known: { readonly users: boolean; readonly untilMs: number } | undefined;
  #pendingCheck: Promise<boolean> | undefined;

  /** @param client  needs no credentials */
  constructor(client: Client, clock: Clock) {
    this.#client = client;
    this.#clock = clock;
    this.#given = client.endpoints;
  }

  /**
   * Returns the cluster's token for this user; undefined if authentication is disabled.
   * @throws RpcError if the cluster rejects the login
   */
  async tokenFor(login: LoginCredentials, client = this.#client): Promise<string | undefined> {
    try {
      const { token } = await client.call(Auth.authenticate, login, { timeoutMs: clusterCallTimeoutMs });
      this.#cacheAuthEnabled(true);
      return token;
    } catch (error) {
      if (!isAuthDisabledError(error)) throw error;
      this.#cacheAuthEnabled(false);
      return undefined;
    }
  }

  /**
   * Whether authentication is enabled. While the cluster does not respond, the cached result is used.
   *
   * @param now  wait for the cluster even if the cached result is fresh. Concurrent callers share one request.
   */
  async hasUsers(now = false): Promise<boolean> {
    const known = this.#known;
    if (!now && known !== undefined && known.untilMs > this.#clock.mono()) return known.users;
    const pendingCheck = (this.#pendingCheck ??= this.#probeAuthEnabled().finally(
      () => (this.#pendingCheck = undefined),
    ));
    if (now || known === undefined) return pendingCheck;
    const answer = await new Promise<boolean | undefined>((resolve) => {
      const timer = this.#clock.after(authStatusWaitMs, () => resolve(undefined));
      void pendingCheck.then((users) => {
        timer.cancel();
        resolve(users);
      });
    });
    return answer ?? this.#cacheAuthEnabled(known.users);
  }

  /**
   * Adds endpoints to the verifier's client. The configured endpoints may be down, while a session has discovered other
   * members.
   */
  follow(endpoints: readonly string[]): void {
    const wanted = [...new Set([...this.#given, ...endpoints])];
    if (wanted.join() !== this.#client.endpoints.join()) this.#client.endpoints = wanted;
  }

  /**
   * Detects whether authentication is enabled, by reading a key anonymously. With authentication enabled, a member
   * rejects the read immediately, even without a leader. A successful read is inconclusive, since a client certificate
   * may identify a user. Then the cluster is asked, which needs a quorum. That is `AuthStatus`, unless
   * authentication was last found disabled. Then it is a login with an empty name, which adds no raft entry, but would
   * be logged as failed if authentication were enabled.
   */
  async #probeAuthEnabled(): Promise<boolean> {
    try {
      await this.#client.call(KV.range, anyKey, markOptional({ timeoutMs: clusterCallTimeoutMs }));
      const status = this.#known?.users === false ? undefined : await this.#fetchAuthStatus();
      if (status !== undefined) return this.#cacheAuthEnabled(status.enabled);
      return (await this.tokenFor({ name: '', password: '' })) !== undefined;
    } catch (error) {
      const answered = error instanceof RpcError && authErrors.has(etcdErrorName(error.status));
      return this.#cacheAuthEnabled(answered ? true : (this.#known?.users ?? true));
    }
  }

  /** Undefined for etcd 3.4, which lacks the call. */
  async #fetchAuthStatus(): Promise<{ readonly enabled: boolean } | undefined> {
    try {
      return await this.#client.call(Auth.authStatus, {}, { timeoutMs: clusterCallTimeoutMs });
    } catch (error) {
      if (error instanceof RpcError && error.code === Code.Unimplemented) return undefined;
      throw error;
    }
  }

  #cacheAuthEnabled(users: boolean): boolean {
    this.#known = { users, untilMs: this.#clock.mono() + authStatusCacheMs };
    return users;
  }
}

function isAuthDisabledError(error: unknown): boolean {
  return error instanceof RpcError && etcdErrorName(error.status) === 'authNotEnabled';
}
