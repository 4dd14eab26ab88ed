/**
 * Scales the timers and the monotonic clock of the whole process. Members, clients and commands wait less, while all
 * timeouts keep their proportions. A factor below one slows time down.
 */
import timers from 'node:timers/promises';
import { stubModule } from '../../../support/stub-module.ts';

/** Returns a function that restores normal time. */
export function speedUpTime(factor: number): () => void {
  const { setTimeout: later } = globalThis;
  const { setTimeout: pause } = timers;
  const timeout = AbortSignal.timeout.bind(AbortSignal);
  const now = performance.now.bind(performance);
  const start = now();
  const restore = [
    stubModule(globalThis, {
      setTimeout: Object.assign(
        (fn: (...args: unknown[]) => void, ms = 0, ...args: unknown[]) => later(fn, ms / factor, ...args),
        {
          __promisify__: later.__promisify__,
        },
      ) as typeof setTimeout,
    }),
    stubModule(timers, { setTimeout: (ms = 0, value, options) => pause(ms / factor, value, options) }),
    stubModule(AbortSignal, { timeout: (ms) => timeout(Math.ceil(ms / factor)) }),
    stubModule(performance, { now: () => start + (now() - start) * factor }),
  ];
  return () => {
    for (const undo of restore) undo();
  };
}
