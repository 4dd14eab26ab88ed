import type { OperationClock } from '../base/clock.ts';

/** Timers that keep the process alive, unlike those of `RealClock`: for commands that have nothing else to wait for. */
export const processTimers: OperationClock = {
  mono: () => performance.now(),
  wall: () => Date.now(),
  after(ms, fn) {
    const timer = setTimeout(fn, ms);
    return { cancel: () => clearTimeout(timer) };
  },
};
