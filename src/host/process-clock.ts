import type { OperationClock } from '../base/clock.ts';

/** A clock whose timers keep the process alive, unlike `RealClock`: for commands with nothing else to wait for. */
export const processClock: OperationClock = {
  mono: () => performance.now(),
  wall: () => Date.now(),
  after(ms, fn) {
    const timer = setTimeout(fn, Math.max(0, ms));
    return { cancel: () => clearTimeout(timer) };
  },
};
