/**
 * Keeps events from watch streams whose users have lost access. This also covers `Observe`, and waiting `Lock` and
 * `Campaign` calls, which are built on watches.
 *
 * A change of the auth state only marks the streams of the affected users. They accept no deliveries, as if their
 * clients did not read, until a background task has checked them:
 *
 *     the user may read all watched keys            the stream continues, and has missed nothing
 *     the user is gone, or has another password     the stream ends
 *     a permission is missing                       the stream waits for `regrantMs`, and ends unless it is granted again
 *
 * The whole stream ends, like a lost connection. Its client then logs in again, and each watch is checked as a new one.
 * If only one watch were cancelled, etcd's Go client would close its channel without an error, and Python's would wait.
 */
import { emptyBytes } from '../../base/bytes.ts';
import type { Clock, Timer } from '../../base/clock.ts';
import { CooperativeScheduler, type CooperativeTask } from '../../base/slicing/cooperative-scheduler.ts';
import type { PausableSteps } from '../../base/slicing/time-slices.ts';
import type { CallerLogin, StreamCall } from '../../wire/call.ts';
import type { AffectedUsers, AuthStore } from '../auth/auth-store.ts';
import type { WatchStream } from '../mvcc/watcher.ts';

/** How long a stream outlives a permission, ms. Tools replace permissions by revoking and then granting them. */
const regrantMs = 5000;
/** The number of watchers that are checked in one step of about 0.1 ms. */
const watchersPerStep = 64;
/** The range end that stands for all keys from the first one on. */
const unboundedRangeEnd = Uint8Array.of(0);

/** A watch stream, and what is known about its user's access. */
export class WatchAccess {
  /** Undefined until the stream's first watch with authentication enabled. */
  login: CallerLogin | undefined;
  /** Whether the stream must refuse deliveries. */
  isWithheld = false;
  /** While a permission is missing: the timer that ends the wait for it, or that the wait is over. */
  regrantWait: Timer | 'over' | undefined;
  readonly call: Pick<StreamCall, 'metadata' | 'peer'>;
  readonly stream: WatchStream;
  readonly end: () => void;

  constructor(call: Pick<StreamCall, 'metadata' | 'peer'>, stream: WatchStream, end: () => void) {
    this.call = call;
    this.stream = stream;
    this.end = end;
  }
}

type Verdict = 'allowed' | 'loginLost' | 'permissionLost';

/** All watch streams of a member. */
export class WatchAccessGuard {
  readonly #auth: AuthStore;
  readonly #clock: Clock;
  readonly #turns: CooperativeScheduler;
  /** Indexed by user, so that a change costs nothing for the streams of others. */
  readonly #byUser = new Map<string | undefined, Set<WatchAccess>>();
  readonly #awaitingRegrant = new Set<WatchAccess>();
  readonly #unchecked = new Set<WatchAccess>();
  #isChecking = false;

  constructor(auth: AuthStore, clock: Clock) {
    this.#auth = auth;
    this.#clock = clock;
    this.#turns = new CooperativeScheduler(clock);
    auth.onChange((affected) => this.#onChange(affected));
  }

  add(access: WatchAccess): void {
    const username = access.login?.username;
    this.#byUser.set(username, (this.#byUser.get(username) ?? new Set()).add(access));
  }

  delete(access: WatchAccess): void {
    this.#unindex(access);
    this.#unchecked.delete(access);
    this.#stopRegrantWait(access);
  }

  /** Records the stream's user, unless it is known. Call this whenever a watch has been permitted. */
  identify(access: WatchAccess): void {
    if (access.login !== undefined || !this.#auth.enabled) return;
    this.#unindex(access);
    access.login = this.#auth.loginOf(access.call.metadata, access.call.peer);
    this.add(access);
  }

  #unindex(access: WatchAccess): void {
    const username = access.login?.username;
    const streams = this.#byUser.get(username);
    if (streams?.delete(access) === true && streams.size === 0) this.#byUser.delete(username);
  }

  #onChange(affected: AffectedUsers): void {
    for (const username of affected === 'all' ? this.#byUser.keys() : affected)
      for (const access of this.#byUser.get(username) ?? []) this.#withholdUntilChecked(access);
    for (const access of this.#awaitingRegrant) this.#withholdUntilChecked(access);
  }

  #withholdUntilChecked(access: WatchAccess): void {
    access.isWithheld = true;
    this.#unchecked.add(access);
    if (this.#isChecking) return;
    this.#isChecking = true;
    this.#clock.defer(() => this.#turns.run(this.#checkAll()));
  }

  *#checkAll(): CooperativeTask {
    for (const access of this.#unchecked) {
      this.#unchecked.delete(access);
      const verdict = yield* this.#judge(access);
      // During a long check, there may have been another change, or the stream may have ended.
      const isOpen = this.#byUser.get(access.login?.username)?.has(access) === true;
      if (isOpen && !this.#unchecked.has(access)) this.#carryOut(access, verdict);
      yield;
    }
    this.#isChecking = false;
  }

  *#judge(access: WatchAccess): PausableSteps<Verdict> {
    const auth = this.#auth;
    if (!auth.enabled) return 'allowed';
    // The stream may be older than `auth enable`. A certificate identifies its user all the same.
    if (access.stream.size > 0) this.identify(access);
    const { login } = access;
    if (login === undefined || !auth.isLoginValid(login)) return access.stream.size === 0 ? 'allowed' : 'loginLost';
    let count = 0;
    for (const { keyText, endText, single } of access.stream.watchers.values()) {
      const end = single ? emptyBytes : endText === '' ? unboundedRangeEnd : Buffer.from(endText, 'latin1');
      const info = { username: login.username, revision: auth.revision };
      if (auth.checkRange(info, Buffer.from(keyText, 'latin1'), end, false) !== undefined) return 'permissionLost';
      if (++count % watchersPerStep === 0) yield;
    }
    return 'allowed';
  }

  #carryOut(access: WatchAccess, verdict: Verdict): void {
    if (verdict === 'allowed') {
      this.#stopRegrantWait(access);
      access.isWithheld = false;
      access.stream.resume();
    } else if (verdict === 'loginLost' || access.regrantWait === 'over') access.end();
    else {
      this.#awaitingRegrant.add(access);
      access.regrantWait ??= this.#clock.after(regrantMs, () => {
        access.regrantWait = 'over';
        this.#withholdUntilChecked(access);
      });
    }
  }

  #stopRegrantWait(access: WatchAccess): void {
    if (access.regrantWait !== 'over') access.regrantWait?.cancel();
    access.regrantWait = undefined;
    this.#awaitingRegrant.delete(access);
  }
}
