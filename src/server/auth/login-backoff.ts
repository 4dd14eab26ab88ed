/**
 * The queue of login attempts in front of the password hasher. A correct password succeeds no matter how many other
 * clients are guessing: no caller is rejected because of others' failures, and attempts stay queued for as long as
 * their callers wait. Guessing is still slowed down:
 *
 * - A password that was recently correct goes first and is never delayed, so that programs can log in again during
 *   any number of guesses, even behind a proxy that does not forward client addresses.
 * - Half of the remaining slots go to the connection, user and address with the fewest failures, and on a tie to the
 *   password with the most callers: programs share the correct password, while guesses differ. The other half go to
 *   the attempt that has waited longest, so that none starves.
 * - After several consecutive failures, further attempts for that user from that address are spaced out by a
 *   backoff. A single attempt is never delayed by more than a second, since it may be correct.
 *
 * When a proxy forwards client addresses, each client counts as a connection. When the queue is full, an attempt is
 * evicted from the address with the most attempts, and within it from the connection with the most, so spoofing client
 * addresses does not help.
 *
 * Attempts with the same password for the same user share one comparison. Each member has its own queue.
 */
import type { Clock } from '../../base/clock.ts';
import type { Random } from '../../base/random.ts';
import { RecentPasswordHints } from './password-hints.ts';
import {
  loginConnectionKey,
  loginCallerHost,
  type LoginFailureKeys,
  loginFailureKeys,
  type LoginCaller,
  LoginFailureTracker,
} from './login-failures.ts';

/** Maximum time by which backoff delays an attempt, ms. */
export const loginDelayMsMax = 1000;
/** Maximum number of concurrent password comparisons: enough to keep the hasher's one thread busy. */
const concurrentComparesMax = 4;
/** Maximum number of queued attempts; further ones are rejected. Enough for a whole fleet of clients that restarts. */
export const queuedLoginsMax = 4096;

interface LoginCredentials extends LoginCaller {
  readonly password: string;
}

export interface LoginAttempt extends LoginCredentials {
  /** Whether the caller has disconnected meanwhile. */
  readonly isAbandoned: () => boolean;
  /**
   * Called when this attempt's password may be checked. After the check, the code that queued the attempt must call
   * `LoginBackoff.left` once with the outcome.
   */
  readonly go: () => void;
  /** Called when this attempt is evicted from a full queue to make space for another attempt. */
  readonly refuse: () => void;
}

/** A connection with queued attempts for one user. */
interface LoginSource {
  readonly name: string;
  /** The connection's address without the port. */
  readonly host: string;
  readonly keys: LoginFailureKeys;
  waiting: number;
  /** Attempts with a lower rank go first. */
  rank: number;
  nextMs: number;
}

interface QueuedAttempt extends LoginAttempt {
  readonly sinceMs: number;
  readonly sender: LoginSource;
}

/** Attempts with the same password for the same user. */
interface PasswordGroup {
  readonly group: string;
  /** Whether the password was recently correct. */
  known: boolean;
  /** Oldest attempt first. */
  callers: QueuedAttempt[];
}

export class LoginBackoff {
  readonly #clock: Pick<Clock, 'mono' | 'after'>;
  readonly #failures = new LoginFailureTracker();
  readonly #known: RecentPasswordHints;
  /** The queued login attempts, grouped by user and password. The oldest group comes first. */
  readonly #guesses = new Map<string, PasswordGroup>();
  readonly #senders = new Map<string, LoginSource>();
  #waiting = 0;
  /**
   * Whether the next attempt to check is the one that has waited longest. If false, it is the one whose caller has the
   * fewest failed logins.
   */
  #longestNext = false;
  /** For each password group (same user and password), the number of attempts that the hasher is checking. */
  readonly #comparing = new Map<string, number>();
  /** When the timer resumes the queue, on the monotonic clock; Infinity if there is no timer. */
  #wakeMs = Infinity;
  #timer: { cancel(): void } | undefined;
  /** Number of rejected attempts since startup. */
  refused = 0;

  constructor(clock: Pick<Clock, 'mono' | 'after'>, random: Pick<Random, 'bytes'>) {
    this.#clock = clock;
    this.#known = new RecentPasswordHints(random);
  }

  /**
   * Queues a login attempt, and calls `attempt.go` when its password may be checked, possibly at once. Returns false if
   * the queue is full.
   */
  enter(attempt: LoginAttempt): boolean {
    const known = this.#known.has(attempt);
    if (this.#waiting >= queuedLoginsMax)
      for (const guess of this.#guesses.values()) this.#drop(guess, (w) => w.isAbandoned());
    if (this.#waiting >= queuedLoginsMax) {
      this.refused++;
      if (!this.#evictFor(attempt, known)) return false;
    }
    const now = this.#clock.mono();
    const sender = this.#join(attempt);
    const group = passwordGroupKey(attempt);
    const guess = this.#guesses.get(group) ?? { group, known, callers: [] };
    guess.known ||= known;
    guess.callers.push({ ...attempt, sinceMs: now, sender });
    this.#guesses.set(group, guess);
    Object.assign(sender, this.#failures.standing(sender.keys, now));
    // The queue may be long, so scanning it is costly. If it is waiting for a backoff to end, scan it again only if the
    // new attempt could start before then.
    if (known || sender.nextMs < this.#wakeMs) this.#next();
    return true;
  }

  /** Records the outcome of an attempt's password check, so that further queued attempts can start. */
  left(attempt: LoginCredentials, outcome: 'right' | 'wrong' | 'unknown'): void {
    if (outcome === 'wrong') this.#failures.add(attempt, this.#clock.mono());
    else if (outcome === 'right') {
      this.#failures.clearFailures(attempt);
      this.#known.add(attempt);
    }
    const group = passwordGroupKey(attempt);
    const rest = (this.#comparing.get(group) ?? 1) - 1;
    if (rest > 0) this.#comparing.set(group, rest);
    else {
      this.#comparing.delete(group);
      this.#next();
    }
  }

  /** Number of connections, users and addresses with recorded failures. */
  get remembered(): number {
    return this.#failures.size;
  }

  get waiting(): number {
    return this.#waiting;
  }

  #join(attempt: LoginAttempt): LoginSource {
    const name = loginSourceKey(attempt);
    const sender = this.#senders.get(name) ?? {
      name,
      host: loginCallerHost(attempt),
      keys: loginFailureKeys(attempt),
      waiting: 0,
      rank: 0,
      nextMs: 0,
    };
    this.#senders.set(name, sender);
    sender.waiting++;
    this.#waiting++;
    return sender;
  }

  #leave({ sender }: QueuedAttempt): void {
    this.#waiting--;
    if (--sender.waiting === 0) this.#senders.delete(sender.name);
  }

  /** Removes the attempts of this password group that match `isOut` from the queue. */
  #drop(guess: PasswordGroup, isOut: (waiting: QueuedAttempt) => boolean): void {
    guess.callers = guess.callers.filter((w) => {
      const out = isOut(w);
      if (out) this.#leave(w);
      return !out;
    });
    if (guess.callers.length === 0) this.#guesses.delete(guess.group);
  }

  /**
   * Makes space in the full queue for `newcomer` by evicting the newest attempt of the busiest source (a connection and
   * user) at the busiest address.
   *
   * Evicts nothing and returns false if the newcomer's own address or source is about as busy. That restriction does
   * not apply if `known` is set, which means that the newcomer's password was recently correct.
   */
  #evictFor(newcomer: LoginAttempt, known: boolean): boolean {
    const hosts = new Map<string, number>();
    for (const { host, waiting } of this.#senders.values()) hosts.set(host, (hosts.get(host) ?? 0) + waiting);
    const own = { host: loginCallerHost(newcomer), name: loginSourceKey(newcomer) };
    const crowded = maxByCount([...hosts.keys()], (host) => hosts.get(host) ?? 0);
    const isNeighbour = crowded === own.host;
    const atCrowdedHost = [...this.#senders.values()].filter((s) => s.host === crowded);
    const most = maxByCount(atCrowdedHost, (s) => s.waiting);
    if (crowded === undefined || most === undefined) return false;
    const spare = isNeighbour
      ? most.waiting - (this.#senders.get(own.name)?.waiting ?? 0)
      : (hosts.get(crowded) ?? 0) - (hosts.get(own.host) ?? 0);
    if (!known && spare < 2) return false;
    let newest: { readonly guess: PasswordGroup; readonly last: QueuedAttempt } | undefined;
    for (const guess of this.#guesses.values()) {
      const last = guess.known ? undefined : guess.callers.findLast((w) => w.sender === most);
      if (last !== undefined && last.sinceMs >= (newest?.last.sinceMs ?? 0)) newest = { guess, last };
    }
    if (newest === undefined) return false;
    const { guess, last } = newest;
    this.#drop(guess, (w) => w === last);
    last.refuse();
    return true;
  }

  /** Sends attempts to the hasher while it has capacity. */
  #next(): void {
    this.#timer?.cancel();
    this.#timer = undefined;
    this.#wakeMs = Infinity;
    while (this.#waiting > 0 && this.#comparing.size < concurrentComparesMax) {
      const now = this.#clock.mono();
      const { guess, wakeMs } = this.#choose(now);
      if (guess === undefined) {
        this.#wakeMs = wakeMs;
        this.#timer = this.#clock.after(wakeMs - now, () => this.#next());
        return;
      }
      this.#send(guess, now);
    }
  }

  /** The next password to check; if all are in backoff, the time at which the first backoff ends. */
  #choose(now: number): { readonly guess: PasswordGroup | undefined; readonly wakeMs: number } {
    for (const sender of this.#senders.values()) Object.assign(sender, this.#failures.standing(sender.keys, now));
    let [longest, likeliest]: (PasswordGroup | undefined)[] = [];
    let likeliestRank = Infinity;
    let wakeMs = Infinity;
    for (const guess of this.#guesses.values()) {
      let rank = guess.known ? -1 : Infinity;
      for (const { sender, sinceMs } of guess.callers) {
        const atMs = Math.min(sender.nextMs, sinceMs + loginDelayMsMax);
        if (atMs > now) wakeMs = Math.min(wakeMs, atMs);
        else rank = Math.min(rank, sender.rank);
      }
      if (rank === Infinity) continue;
      longest ??= guess;
      const isLikelier =
        rank < likeliestRank || (rank === likeliestRank && guess.callers.length > (likeliest?.callers.length ?? 0));
      if (isLikelier) [likeliest, likeliestRank] = [guess, rank];
    }
    const guess = this.#longestNext ? longest : likeliest;
    if (guess !== undefined) this.#longestNext = !this.#longestNext;
    return { guess, wakeMs };
  }

  #send({ group, callers }: PasswordGroup, now: number): void {
    this.#guesses.delete(group);
    for (const w of callers) this.#leave(w);
    const left = callers.filter((w) => !w.isAbandoned());
    if (left.length === 0) return;
    this.#comparing.set(group, (this.#comparing.get(group) ?? 0) + left.length);
    for (const { sender } of left) this.#failures.pause(sender.keys, now);
    for (const w of left) w.go();
  }
}

/** The first of the elements with the highest count. */
function maxByCount<T>(list: readonly T[], countOf: (of: T) => number): T | undefined {
  return list.reduce<T | undefined>(
    (most, one) => (most === undefined || countOf(one) > countOf(most) ? one : most),
    undefined,
  );
}

function passwordGroupKey({ user, password }: LoginCredentials): string {
  return `${user.length}:${user}${password}`;
}

const loginSourceKey = (attempt: LoginCaller): string => `${loginConnectionKey(attempt)}\n${attempt.user}`;
