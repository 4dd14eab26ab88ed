/** Logs in once for calls to several members: checking a password is slow by design. */
import { KV } from '../api/gen/methods.ts';
import { RpcError } from '../api/status.ts';
import { utf8Bytes } from '../base/bytes.ts';
import { Client } from './client.ts';
import { etcdErrorName } from './errors.ts';
import { hedgeAttempts } from './failover/hedge.ts';
import type { ClientOptions } from './options.ts';

/**
 * How long to wait for one member before also trying the next, ms. A partitioned or hung member accepts the call but
 * never checks the password.
 */
const hedgeDelayMs = 1000;

export interface SharedLoginResult {
  /** The caller's client options, with an auth token in place of the user name and password. */
  readonly client: ClientOptions;
  /** Why the login was refused. The client then calls without credentials. */
  readonly refused?: string | undefined;
  /** Whether no member responded to the login, which needs a quorum. The client then calls without credentials. */
  readonly unanswered?: boolean | undefined;
}

/** A member's answer to a login. `token` is undefined when the cluster has no users. */
interface LoginResponse {
  readonly token?: string | undefined;
  readonly refused?: string | undefined;
  readonly unanswered?: boolean | undefined;
}

export async function loginToAnyMember(options: ClientOptions, timeoutMs: number): Promise<SharedLoginResult> {
  const { username, password } = options;
  if (options.token !== undefined || username === undefined || password === undefined || options.endpoints.length === 0)
    return { client: options };
  const stranger = { ...options, username: undefined, password: undefined, tokens: undefined };
  let secret: Promise<string> | undefined;
  // Cache the result of the password callback, so that trying several members calls it only once. It is called again
  // only if the password is rejected.
  const once =
    typeof password === 'string'
      ? password
      : (refused?: string) => (refused === undefined ? (secret ??= Promise.resolve(password())) : password(refused));
  const attempt = (i: number, signal: AbortSignal): Promise<LoginResponse | undefined> =>
    loginToMember({ ...options, endpoints: options.endpoints.slice(i, i + 1), password: once }, timeoutMs, signal);
  const answer: LoginResponse = (await hedgeAttempts(options.endpoints.length, hedgeDelayMs, attempt)) ?? {
    unanswered: true,
  };
  const { token, refused, unanswered } = answer;
  if (refused !== undefined) return { client: stranger, refused };
  return token === undefined ? { client: stranger, unanswered } : { client: { ...stranger, token } };
}

/** Returns undefined if the member neither accepts nor rejects the login. */
async function loginToMember(
  options: ClientOptions,
  timeoutMs: number,
  signal: AbortSignal,
): Promise<LoginResponse | undefined> {
  let token = options.tokens?.load();
  const tokens = {
    load: () => token,
    save: (fresh: string) => {
      token = fresh;
      options.tokens?.save(fresh);
    },
  };
  const client = new Client({ ...options, tokens, connectTimeoutMs: timeoutMs, failFast: true });
  try {
    // Validate the stored token with an arbitrary read: if the token has expired, the client logs in again.
    await client.call(
      KV.range,
      { key: utf8Bytes('health'), serializable: true, countOnly: true },
      { timeoutMs, signal },
    );
    return { token };
  } catch (error) {
    if (!(error instanceof RpcError)) throw error;
    if (etcdErrorName(error.status) === 'authFailed') return { refused: error.message };
    return token === undefined ? undefined : { token };
  } finally {
    client.close();
  }
}
