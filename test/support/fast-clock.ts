/** Shortens the waits of commands that run in this process against real sockets, where `FakeClock` cannot be used. */
import { processClock } from '../../src/host/process-clock.ts';
import { atTestEnd } from './teardown.ts';
import { stubModule } from './stub-module.ts';

const speedFactor = 10;

/**
 * Makes the timers of `processClock` fire ten times sooner until the test ends. When a timer fires, the monotonic time
 * jumps by the skipped time. I/O time is not scaled, so a busy machine does not miss more deadlines.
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
