/** Shortens the waits of commands that run in this process against real sockets, where `FakeClock` cannot be used. */
import { processClock } from '../../src/host/process-clock.ts';
import { atTestEnd } from './teardown.ts';
import { stubModule } from './stub-module.ts';

const speedFactor = 10;

/**
 * Until the end of the test, timers of `processClock` fire ten times sooner, and `mono` then jumps by the time that was
 * skipped. Time spent on I/O counts at its real rate, so a busy machine does not miss deadlines more often.
 */
export function speedUpProcessClock(): void {
  const real = { ...processClock };
  let skippedMs = 0;
  atTestEnd(
    stubModule(processClock, {
      mono: () => real.mono() + skippedMs,
      after: (ms, fn) =>
        real.after(ms / speedFactor, () => {
          skippedMs += ms - ms / speedFactor;
          fn();
        }),
    }),
  );
}
