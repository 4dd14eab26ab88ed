/** The system's clocks. */
import { timerMsMax } from '../base/timer-delay.ts';
import type { Clock, Timer } from '../base/clock.ts';

export class RealClock implements Clock {
  mono(): number {
    return performance.now();
  }

  wall(): number {
    return Date.now();
  }

  after(ms: number, fn: () => void): Timer {
    return new OneShotTimer(ms, fn);
  }

  every(ms: number, fn: () => void): Timer {
    return new IntervalTimer(ms, fn);
  }

  defer(fn: () => void): void {
    setImmediate(fn);
  }
}

class OneShotTimer implements Timer {
  #handle: NodeJS.Timeout | undefined;

  constructor(ms: number, fn: () => void) {
    this.#arm(ms, fn);
  }

  #arm(ms: number, fn: () => void): void {
    if (ms <= timerMsMax) this.#handle = setTimeout(fn, Math.max(0, ms));
    else this.#handle = setTimeout(() => this.#arm(ms - timerMsMax, fn), timerMsMax);
    this.#handle.unref();
  }

  cancel(): void {
    clearTimeout(this.#handle);
  }
}

/**
 * A fixed-rate timer, like Go's tickers: a late tick does not delay the next ones, and missed ticks are skipped. Node's
 * own interval restarts after each late tick: on a busy machine, 100 ms ticks came every 107 ms, and elections took
 * that much longer.
 */
class IntervalTimer implements Timer {
  readonly #ms: number;
  readonly #fn: () => void;
  #due: number;
  #handle: NodeJS.Timeout | undefined;

  constructor(ms: number, fn: () => void) {
    this.#ms = Math.min(Math.max(ms, 1), timerMsMax);
    this.#fn = fn;
    const now = performance.now();
    this.#due = now + this.#ms;
    this.#arm(now);
  }

  #arm(now: number): void {
    this.#handle = setTimeout(this.#fire, Math.max(1, Math.min(this.#due - now, timerMsMax)));
    this.#handle.unref();
  }

  readonly #fire = (): void => {
    const now = performance.now();
    // Node's timer may fire a fraction of a millisecond early.
    this.#due += this.#ms * Math.max(1, Math.ceil((now - this.#due) / this.#ms));
    this.#arm(now);
    this.#fn();
  };

  cancel(): void {
    clearTimeout(this.#handle);
    this.#handle = undefined;
  }
}
