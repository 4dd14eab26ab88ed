/** Runs attempts to connect to one endpoint side by side, as `decide.ts` directs, and owns their sockets. */
import type { Socket } from 'node:net';
import type { Timer } from '../../base/clock.ts';
import { type AttemptFacts, decideRaceStep, needsAttempt, type RaceSettings } from './decide.ts';
import type { DialClock } from './dial-clock.ts';

/** One attempt, as its transport sees it. `succeed` and `fail` do nothing once it has ended. */
export interface Attempt {
  /** Hands over the attempt's socket. It keeps no process alive, and is destroyed unless the attempt succeeds. */
  own<S extends Socket>(socket: S): S;
  /** Reports the server's first SETTINGS, which ends all other attempts. Returns false if this one has already ended. */
  succeed(): boolean;
  fail(error: unknown): void;
}

export interface RaceOptions extends RaceSettings {
  readonly clock: DialClock;
  /** Returns the addresses to try now, in order. Never empty. */
  readonly findAddresses: () => Promise<readonly string[]>;
  /** Runs an attempt. A rejection fails it. */
  readonly open: (address: string, attempt: Attempt) => Promise<void>;
  /** Called once if all attempts have failed, or the race is aborted. */
  readonly onFailure: (error: Error) => void;
}

/** An attempt got no answer in time. */
export class ConnectTimeoutError extends Error {
  constructor() {
    super('connection timed out');
  }
}

interface RunningAttempt extends AttemptFacts {
  socket: Socket | undefined;
}

export class ConnectRace {
  readonly #options: RaceOptions;
  #attempts: RunningAttempt[] = [];
  #untried: string[] = [];
  /** The failures since the latest lookup. */
  #errors: Error[] = [];
  #lookedUpMs: number | undefined;
  #unwantedSinceMs: number | undefined;
  #timer: Timer | undefined;
  #isOver = false;

  /** Starts the race, with a caller waiting. */
  constructor(options: RaceOptions) {
    this.#options = options;
    this.#lookUp();
  }

  /** Records whether a caller waits for the connection. Only then do stalled attempts get company. */
  setWanted(isWanted: boolean): void {
    const nowMs = this.#options.clock.mono();
    this.#unwantedSinceMs = isWanted ? undefined : (this.#unwantedSinceMs ?? nowMs);
    this.#advance(nowMs);
  }

  abort(error: Error): void {
    if (this.#isOver) return;
    this.#finish();
    this.#options.onFailure(error);
  }

  #advance(nowMs = this.#options.clock.mono()): void {
    this.#timer?.cancel();
    while (!this.#isOver) {
      const step = decideRaceStep(
        {
          nowMs,
          attempts: this.#attempts,
          hasUntried: this.#untried.length > 0,
          lookedUpMs: this.#lookedUpMs,
          unwantedSinceMs: this.#unwantedSinceMs,
        },
        this.#options,
      );
      if (step.kind === 'wait') {
        if (step.untilMs < Infinity)
          this.#timer = this.#options.clock.after(step.untilMs - nowMs, () => this.#advance());
        return;
      }
      if (step.kind === 'end') this.#end(step.attempt, new ConnectTimeoutError());
      else if (step.kind === 'start') this.#start(this.#untried.shift() as string, nowMs);
      else if (step.kind === 'look-up') this.#lookUp();
      else this.abort(combineErrors(this.#errors));
    }
  }

  #lookUp(): void {
    this.#lookedUpMs = undefined;
    const done = (addresses: readonly string[], errors: Error[]): void => {
      const facts = { nowMs: this.#options.clock.mono(), attempts: this.#attempts };
      this.#untried = addresses.filter((address) => needsAttempt(address, facts, this.#options));
      this.#errors = errors;
      this.#lookedUpMs = facts.nowMs;
      this.#advance(facts.nowMs);
    };
    this.#options.findAddresses().then(
      (addresses) => done(addresses, []),
      (error: unknown) => done([], [toError(error)]),
    );
  }

  #start(address: string, beganMs: number): void {
    const running: RunningAttempt = {
      address,
      beganMs,
      socket: undefined,
      get isTcpPending() {
        return this.socket?.connecting !== false;
      },
    };
    this.#attempts.push(running);
    const attempt: Attempt = {
      own: (socket) => {
        running.socket = socket.on('error', attempt.fail).unref();
        return this.#attempts.includes(running) ? socket : socket.destroy();
      },
      succeed: () => {
        if (!this.#remove(running)) return false;
        this.#finish();
        return true;
      },
      fail: (error) => {
        if (this.#end(running, toError(error))) this.#advance();
      },
    };
    // Not within `#advance`, which a failure would enter again.
    Promise.resolve()
      .then(() => this.#options.open(address, attempt))
      .catch(attempt.fail);
  }

  #remove(attempt: RunningAttempt): boolean {
    if (!this.#attempts.includes(attempt)) return false;
    this.#attempts = this.#attempts.filter((other) => other !== attempt);
    return true;
  }

  #end(attempt: RunningAttempt, error: Error): boolean {
    if (!this.#remove(attempt)) return false;
    this.#errors.push(error);
    attempt.socket?.destroy();
    return true;
  }

  #finish(): void {
    this.#isOver = true;
    this.#timer?.cancel();
    for (const { socket } of this.#attempts.splice(0)) socket?.destroy();
  }
}

const toError = (error: unknown): Error => (error instanceof Error ? error : new Error(String(error)));

/** One error that names each distinct failure. */
function combineErrors(errors: readonly Error[]): Error {
  const messages = new Set(errors.map(({ message }) => message));
  const [first = new ConnectTimeoutError()] = errors;
  if (messages.size <= 1) return first;
  const { code } = first as NodeJS.ErrnoException;
  return Object.assign(new AggregateError(errors, [...messages].join('; ')), { code });
}
