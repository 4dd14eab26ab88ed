/**
 * The clock by which a test cluster's leases expire and its clients renew them. It runs in real time, but can skip
 * ahead. Raft keeps the real clock, because a member interprets a jump of its own clock as a process suspension.
 */
import type { Timer } from '../base/clock.ts';
import { timerMsMax } from '../base/timer-delay.ts';

interface PendingTimer {
  readonly at: number;
  readonly fn: () => void;
  handle?: NodeJS.Timeout;
}

export class TestLeaseClock {
  skippedMs = 0;
  readonly #timers = new Set<PendingTimer>();

  readonly mono = (): number => performance.now() + this.skippedMs;

  after(ms: number, fn: () => void): Timer {
    const timer: PendingTimer = { at: this.mono() + ms, fn };
    this.#timers.add(timer);
    this.#arm(timer);
    return { cancel: () => this.#remove(timer) };
  }

  /** Skips `msMax`, or less if a timer is due earlier, and runs the timers that are due. Returns the time skipped. */
  skip(msMax: number): number {
    const now = this.mono();
    let ms = msMax;
    for (const { at } of this.#timers) ms = Math.min(ms, Math.max(0, at - now));
    this.skippedMs += ms;
    for (const timer of [...this.#timers]) {
      if (!this.#timers.has(timer)) continue;
      if (timer.at - now <= ms) this.#fire(timer);
      else this.#arm(timer);
    }
    return ms;
  }

  #arm(timer: PendingTimer): void {
    clearTimeout(timer.handle);
    timer.handle = setTimeout(() => this.#fire(timer), Math.min(Math.max(0, timer.at - this.mono()), timerMsMax));
  }

  #fire(timer: PendingTimer): void {
    this.#remove(timer);
    timer.fn();
  }

  #remove(timer: PendingTimer): void {
    clearTimeout(timer.handle);
    this.#timers.delete(timer);
  }
}
