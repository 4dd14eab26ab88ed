import type { Clock } from '../base/clock.ts';

/** Timers that keep the process alive, unlike those of `RealClock`: for commands that have nothing else to wait for. */
export const processTimers: Pick<Clock, 'after'> = {
  after(ms, fn) {
    const timer = setTimeout(fn, ms);
    return { cancel: () => clearTimeout(timer) };
  },
};
