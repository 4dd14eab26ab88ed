import type { OperationClock } from '../base/clock.ts';
import { timerMsMax } from '../base/timer-delay.ts';

/** A clock whose timers keep the process alive, unlike `RealClock`: for commands with nothing else to wait for. */
export const processClock: OperationClock = {
  mono: () => performance.now(),
  wall: () => Date.now(),
  after(ms, fn) {
    let timer: NodeJS.Timeout;
    const arm = (leftMs: number): void => {
      timer = setTimeout(leftMs > timerMsMax ? () => arm(leftMs - timerMsMax) : fn, Math.min(leftMs, timerMsMax));
    };
    arm(Math.max(0, ms));
    return { cancel: () => clearTimeout(timer) };
  },
};
