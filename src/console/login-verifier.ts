/**
 * Checks names and passwords with the cluster. A cluster without users accepts calls under any
 * name, so a login would prove nothing there: logins are refused, and sessions end that began
 * before authentication was disabled.
 */
import { Auth, KV } from '../api/gen/methods.ts';
import { RpcError } from '../api/status.ts';
import type { Clock } from '../base/clock.ts';
import type { Client } from '../client/client.ts';
import { etcdErrorName } from '../client/errors.ts';
import { clusterCallTimeoutMs, type LoginCredentials } from './access.ts';

/** The answer whether the cluster has users is kept for this long, ms. */
const authStatusCacheMs = 2_000;
/** A visitor waits this long for a new answer, ms, before the last one counts. */
const authStatusWaitMs = 300;

const anyKey = { key: new Uint8Array(1), countOnly: true, serializable: true };
/** Refusals that only a cluster with users sends. */
const authErrors: ReadonlySet<string> = new Set(['authFailed', 'userEmpty', 'permissionDenied']);

export class LoginVerifier {
  readonly #client: Client;
  readonly #clock: Clock;
  readonly #given: readonly string[];
  #known: { readonly users: boolean; readonly untilMs: number } | undefined;
  #asking: Promise<boolean> | undefined;

  /** The client needs no credentials. */
  constructor(client: Client, clock: Clock) {
    this.#client = client;
    this.#clock = clock;
    this.#given = client.endpoints;
  }

  /**
   * Returns the cluster's token for this user; undefined when the cluster has no users. @throws
   * RpcError when it refuses the login
   */
  async tokenFor(login: LoginCredentials): Promise<string | undefined> {
    try {
      const { token } = await this.#client.call(Auth.authenticate, login, { timeoutMs: clusterCallTimeoutMs });
      this.#cacheAuthEnabled(true);
      return token;
    } catch (error) {
      if (!isAuthDisabledError(error)) throw error;
      this.#cacheAuthEnabled(false);
      return undefined;
    }
  }

  /**
   * Whether the cluster has users. While the cluster does not answer, the last answer counts.
   *
   * @param now  wait for the cluster even if its last answer is new. Concurrent callers share one
   * question.
   */
  async hasUsers(now = false): Promise<boolean> {
    const known = this.#known;
    if (!now && known !== undefined && known.untilMs > this.#clock.mono()) return known.users;
    const asking = (this.#asking ??= this.#probeAuthEnabled().finally(() => (this.#asking = undefined)));
    if (now || known === undefined) return asking;
    const answer = await new Promise<boolean | undefined>((resolve) => {
      const timer = this.#clock.after(authStatusWaitMs, () => resolve(undefined));
      void asking.then((users) => {
        timer.cancel();
        resolve(users);
      });
    });
    return answer ?? this.#cacheAuthEnabled(known.users);
  }

  /** Also asks these endpoints: the given ones may be dead, while a visitor has found other members. */
  follow(endpoints: readonly string[]): void {
    const wanted = [...new Set([...this.#given, ...endpoints])];
    if (wanted.join() !== this.#client.endpoints.join()) this.#client.endpoints = wanted;
  }

  /**
   * Reads a key without a name. With authentication enabled, a member refuses that at once, even
   * without a leader. Only if it does not, a token is requested without a name: a certificate may
   * name a user, too. Members need a majority to refuse that, and log it as a failed login.
   */
  async #probeAuthEnabled(): Promise<boolean> {
    try {
      await this.#client.call(KV.range, anyKey, { timeoutMs: clusterCallTimeoutMs });
      return (await this.tokenFor({ name: '', password: '' })) !== undefined;
    } catch (error) {
      const answered = error instanceof RpcError && authErrors.has(etcdErrorName(error.status));
      return this.#cacheAuthEnabled(answered ? true : (this.#known?.users ?? true));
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
