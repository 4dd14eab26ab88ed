/** Counts failed logins per connection, user and address. The more failures, the longer the next attempt is delayed. */

/**
 * Consecutive failures allowed before backoff starts, since people mistype and scripts often start in bulk. An IP
 * address gets a higher limit, since many users may share it.
 */
const failuresBeforeBackoff = { connection: 10, user: 10, address: 100 } as const;
/**
 * Failures expire this long after the last one, ms. A successful login clears only the count of its own connection,
 * since other clients may still be guessing.
 */
const failureExpiryMs = 60_000;
/** The initial backoff between attempts, ms, which then doubles. */
const firstBackoffMs = 25;
/** The maximum backoff, ms. */
export const loginBackoffMsMax = 250;
/** Maximum number of tracked connections, users and addresses; the one with the oldest failure is evicted first. */
const trackedKeysMax = 4096;

export interface LoginCaller {
  /** Address with port, which identifies the connection. */
  readonly from: string;
  /** The client address that a proxy at `from` forwarded, if any. */
  readonly client?: string | undefined;
  readonly user: string;
}

/** The keys under which a caller's failures are counted, each with the number of failures allowed before backoff. */
export type LoginFailureKeys = readonly (readonly [key: string, free: number])[];

interface FailureRecord {
  count: number;
  /** Time of the newest failure. */
  lastMs: number;
  /** When the next attempt may be made, on the monotonic clock. */
  nextMs: number;
}

export class LoginFailureTracker {
  readonly #failures = new Map<string, FailureRecord>();

  /** Number of connections, users and addresses with recorded failures. */
  get size(): number {
    return this.#failures.size;
  }

  add(caller: LoginCaller, now: number): void {
    for (const [key] of loginFailureKeys(caller)) {
      const f = this.#recent(key, now) ?? { count: 0, lastMs: 0, nextMs: 0 };
      f.count++;
      f.lastMs = now;
      setLruEntry(this.#failures, key, f, trackedKeysMax);
    }
  }

  /** Resets the failure count of the caller's connection. Called after a successful login. */
  clearFailures(caller: LoginCaller): void {
    this.#failures.delete(loginConnectionKey(caller));
  }

  /**
   * Computes from a caller's recent failures its rank in the login queue (lower ranks go first), and the earliest time
   * for its next attempt.
   */
  standing(keys: LoginFailureKeys, now: number): { readonly rank: number; readonly nextMs: number } {
    let [rank, nextMs] = [0, 0];
    for (const [key, free] of keys) {
      const f = this.#recent(key, now);
      if (f === undefined || f.count < free) continue;
      rank += 1 + Math.floor(Math.log2(f.count / free));
      nextMs = Math.max(nextMs, f.nextMs);
    }
    return { rank, nextMs };
  }

  /**
   * Call this when a login attempt begins. If its connection, user or address has failed too often, this starts a
   * backoff, which delays their next attempt.
   */
  pause(keys: LoginFailureKeys, now: number): void {
    for (const [key, free] of keys) {
      const f = this.#recent(key, now);
      if (f !== undefined && f.count >= free)
        f.nextMs = now + Math.min(loginBackoffMsMax, firstBackoffMs * 2 ** Math.min(10, f.count - free));
    }
  }

  #recent(key: string, now: number): FailureRecord | undefined {
    const f = this.#failures.get(key);
    return f !== undefined && now - f.lastMs < failureExpiryMs ? f : undefined;
  }
}

/**
 * Moves or adds an entry to the end of the map, and removes the first one when the map is too
 * large.
 */
export function setLruEntry<T>(map: Map<string, T>, key: string, value: T, sizeMax: number): void {
  map.delete(key);
  map.set(key, value);
  const [first] = map.keys();
  if (first !== undefined && map.size > sizeMax) map.delete(first);
}

export const loginConnectionKey = ({ from, client = '' }: LoginCaller): string => `c${from} ${client}`;

/** The address without the port. */
export const loginCallerHost = ({ from }: LoginCaller): string => from.replace(/:\d+$/, '');

export function loginFailureKeys(caller: LoginCaller): LoginFailureKeys {
  const host = loginCallerHost(caller);
  return [
    [loginConnectionKey(caller), failuresBeforeBackoff.connection],
    [`u${host}\n${caller.user}`, failuresBeforeBackoff.user],
    [`a${host}`, failuresBeforeBackoff.address],
  ];
}
