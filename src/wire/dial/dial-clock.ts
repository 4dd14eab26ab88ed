/** The clock of this module. Its timers keep no process alive. */
import type { Clock } from '../../base/clock.ts';
import { clampTimerDelay } from '../../base/timer-delay.ts';

export type DialClock = Pick<Clock, 'mono' | 'after'>;

export const systemDialClock: DialClock = {
  mono: () => performance.now(),
  after(ms, fn) {
    const timer = setTimeout(fn, clampTimerDelay(ms)).unref();
    return { cancel: () => clearTimeout(timer) };
  },
};
