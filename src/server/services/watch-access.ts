/**
 * Keeps events from watch streams whose users have lost access. This also covers `Observe`, and waiting `Lock` and
 * `Campaign` calls, which are built on watches.
 *
 * A change of the auth state only marks the streams of the affected users. Until a background task has checked all
 * watches of such a stream, each delivery is checked instead, so that a series of changes holds up no permitted event.
 * The task decides:
 *
 *     the user may read all watched keys            the stream continues, and has missed nothing
 *     the user is gone, or has another password     the stream ends
 *     a permission is missing                       the stream accepts no deliveries, as if its client did not read, and
 *                                                   ends unless the permission is granted again within `regrantMs`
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
import type { Watcher, WatchStream } from '../mvcc/watcher.ts';

/** How long a stream outlives a permission, ms. Tools replace permissions by revoking and then granting them. */
const regrantMs = 5000;
/** The number of watchers that are checked in one step of about 0.1 ms. */
const watchersPerStep = 64;
/** The range end that stands for all keys from the first one on. */
const unboundedRangeEnd = Uint8Array.of(0);

interface LostPermission {
  /** The first watcher that was found without it. */
  readonly watcher: Watcher;
  /** The timer that ends the wait for it, or that the wait is over. */
  wait: Timer | 'over';
}

/** A watch stream, and what is known about its user's access. */
export class WatchAccess {
  /** Undefined until the stream's first watch with authentication enabled. */
  login: CallerLogin | undefined;
  /** Whether the user had access to all watches, and no change may have taken it away since. */
  isChecked = true;
  lost: LostPermission | undefined;
  readonly call: Pick<StreamCall, 'metadata' | 'peer'>;
  readonly stream: WatchStream;
  readonly end: () => void;

  constructor(call: Pick<StreamCall, 'metadata' | 'peer'>, stream: WatchStream, end: () => void) {
    this.call = call;
    this.stream = stream;
    this.end = end;
  }
}

/** A watcher stands for a missing permission to read its keys. */
type Verdict = 'allowed' | 'loginLost' | Watcher;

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

  /** Whether the stream may receive a delivery for this watcher now. If not, it is resumed or ended later. */
  admits(access: WatchAccess, watcher: Watcher): boolean {
    return access.isChecked || (access.lost === undefined && this.#mayRead(access, watcher));
  }

  #mayRead({ login }: WatchAccess, { keyText, endText, single }: Watcher): boolean {
    const auth = this.#auth;
    if (!auth.enabled) return true;
    if (login === undefined || !auth.isLoginValid(login)) return false;
    const end = single ? emptyBytes : endText === '' ? unboundedRangeEnd : Buffer.from(endText, 'latin1');
    const info = { username: login.username, revision: auth.revision };
    return auth.checkRange(info, Buffer.from(keyText, 'latin1'), end, false) === undefined;
  }

  #unindex(access: WatchAccess): void {
    const username = access.login?.username;
    const streams = this.#byUser.get(username);
    if (streams?.delete(access) === true && streams.size === 0) this.#byUser.delete(username);
  }

  #onChange(affected: AffectedUsers): void {
    for (const username of affected === 'all' ? this.#byUser.keys() : affected)
      for (const access of this.#byUser.get(username) ?? []) this.#scheduleCheck(access);
    for (const access of this.#awaitingRegrant) this.#scheduleCheck(access);
  }

  #scheduleCheck(access: WatchAccess): void {
    access.isChecked = false;
    this.#unchecked.add(access);
    if (this.#isChecking) return;
    this.#isChecking = true;
    this.#clock.defer(() => this.#turns.run(this.#checkAll()));
  }

  *#checkAll(): CooperativeTask {
    for (const access of this.#unchecked) {
      this.#unchecked.delete(access);
      const verdict = yield* this.#judge(access);
      // During a long check, the stream may have ended.
      if (this.#byUser.get(access.login?.username)?.has(access) === true) this.#carryOut(access, verdict);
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
    // Another permission that is missing by now gets a wait of its own. Tools replace many, one after the other.
    if (access.lost !== undefined && this.#mayRead(access, access.lost.watcher)) this.#stopRegrantWait(access);
    let count = 0;
    for (const watcher of access.stream.watchers.values()) {
      if (!this.#mayRead(access, watcher)) return auth.isLoginValid(login) ? watcher : 'loginLost';
      if (++count % watchersPerStep === 0) yield;
    }
    return 'allowed';
  }

  #carryOut(access: WatchAccess, verdict: Verdict): void {
    if (verdict === 'allowed') {
      this.#stopRegrantWait(access);
      // A change during the check has scheduled another one.
      access.isChecked = !this.#unchecked.has(access);
      access.stream.resume();
    } else if (verdict === 'loginLost' || access.lost?.wait === 'over') access.end();
    else if (access.lost === undefined) {
      const onOver = (): void => {
        lost.wait = 'over';
        this.#scheduleCheck(access);
      };
      const lost: LostPermission = { watcher: verdict, wait: this.#clock.after(regrantMs, onOver) };
      access.lost = lost;
      this.#awaitingRegrant.add(access);
    }
  }

  #stopRegrantWait(access: WatchAccess): void {
    if (access.lost?.wait !== 'over') access.lost?.wait.cancel();
    access.lost = undefined;
    this.#awaitingRegrant.delete(access);
  }
}
