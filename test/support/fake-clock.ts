/** A fake clock for unit tests. Time advances and callbacks run only when the test asks for it. */
import type { Clock, Timer } from '../../src/base/clock.ts';

interface PendingTimer {
  readonly at: number;
  readonly fn: () => void;
}

export interface FakeClockOptions {
  /** The initial monotonic time. */
  readonly startMs?: number;
  readonly wallOffsetMs?: number;
  /**
   * Schedules deferred callbacks, for code that also uses real sockets or streams. By default, they are queued until
   * the test calls `turn()`.
   */
  readonly defer?: (fn: () => void) => void;
}

export class FakeClock implements Clock {
  now: number;
  /** `wall()` is this much ahead of `mono()`. Changing it sets the wall clock. */
  wallOffsetMs: number;
  /** How far each call of `mono()` advances the time. It makes work with a time budget yield often. */
  msPerRead = 0;
  /** The pending timers, in the order of their creation. */
  readonly timers = new Set<PendingTimer>();
  readonly #defer: (fn: () => void) => void;
  #deferred: (() => void)[] = [];

  constructor({ startMs = 0, wallOffsetMs = 1_700_000_000_000, defer }: FakeClockOptions = {}) {
    this.now = startMs;
    this.wallOffsetMs = wallOffsetMs;
    this.#defer = defer ?? ((fn) => void this.#deferred.push(fn));
  }

  mono(): number {
    return (this.now += this.msPerRead);
  }

  wall(): number {
    return this.wallOffsetMs + this.now;
  }

  after(ms: number, fn: () => void): Timer {
    const timer = { at: this.now + ms, fn };
    this.timers.add(timer);
    return { cancel: () => void this.timers.delete(timer) };
  }

  every(ms: number, fn: () => void): Timer {
    const tick = (): void => {
      timer = this.after(ms, tick);
      fn();
    };
    let timer = this.after(ms, tick);
    return { cancel: () => timer.cancel() };
  }

  defer(fn: () => void): void {
    this.#defer(fn);
  }

  get idle(): boolean {
    return this.#deferred.length === 0 && this.timers.size === 0;
  }

  get deferredCount(): number {
    return this.#deferred.length;
  }

  /** Runs the callbacks that have been deferred so far. Returns whether there were any. */
  turn(): boolean {
    const deferred = this.#deferred;
    this.#deferred = [];
    for (const fn of deferred) fn();
    return deferred.length > 0;
  }

  /** Moves time to the next timer and runs it, unless it is due later than `withinMs`. Returns whether one ran. */
  fire(withinMs = Infinity): boolean {
    let next: PendingTimer | undefined;
    for (const timer of this.timers) if (next === undefined || timer.at < next.at) next = timer;
    if (next === undefined || next.at > this.now + withinMs) return false;
    this.timers.delete(next);
    this.now = Math.max(this.now, next.at);
    next.fn();
    return true;
  }

  /** Runs the deferred work, or the next timer if there is none. Returns whether anything ran. */
  step(withinMs = Infinity): boolean {
    return this.turn() || this.fire(withinMs);
  }

  /** Moves time by `ms`, and runs the timers that become due. */
  advance(ms: number): void {
    const end = this.now + ms;
    while (this.fire(end - this.now));
    this.now = end;
  }

  /** Runs deferred work until none is left, without firing timers. */
  drain(turnsMax = 1_000_000): void {
    for (let i = 0; i < turnsMax; i++) if (!this.turn()) return;
    throw new Error('deferred work does not end');
  }

  /** Runs deferred work and timers until none are left or `until` returns true. */
  settle(until: () => boolean = () => false, stepsMax = 1_000_000): void {
    for (let i = 0; i < stepsMax; i++) if (until() || !this.step()) return;
    throw new Error('timers or deferred work do not end');
  }

  /** Like `settle`, but promise callbacks run between the steps. */
  async run(until: () => boolean = () => false): Promise<void> {
    do for (let i = 0; i < 4; i++) await Promise.resolve();
    while (!until() && this.step());
  }

  /** Drops all timers and deferred work, as a crash does. */
  clear(): void {
    this.timers.clear();
    this.#deferred = [];
  }
}

/** Wraps `clock` so that its callbacks are dropped once `isAlive` is false, as when a simulated process has crashed. */
export function whileAlive(clock: Clock, isAlive: () => boolean): Clock {
  const guard = (fn: () => void) => (): void => (isAlive() ? fn() : undefined);
  return {
    mono: () => clock.mono(),
    wall: () => clock.wall(),
    after: (ms, fn) => clock.after(ms, guard(fn)),
    every(ms, fn) {
      const timer = clock.every(ms, () => (isAlive() ? fn() : timer.cancel()));
      return timer;
    },
    defer: (fn) => clock.defer(guard(fn)),
  };
}
