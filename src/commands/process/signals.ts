/** Waits for signals, for commands that must release something before they end. */
import { isatty } from 'node:tty';
import { sameSignalMs } from '../../host/process.ts';

/**
 * Fires at the first SIGINT or SIGTERM. A second one ends the process at once, unless it is `busy`,
 * since others must not yet get what it holds. Call this only when there is something to release;
 * until then, signals should end the process normally.
 */
export function stopSignal(busy: () => boolean = () => false): AbortSignal {
  const abort = new AbortController();
  let firstAt = 0;
  for (const name of ['SIGINT', 'SIGTERM'] as const)
    process.on(name, () => {
      if (!abort.signal.aborted) {
        firstAt = performance.now();
        abort.abort();
      } else if (!busy() && performance.now() - firstAt >= sameSignalMs) {
        forgetSignals();
        process.kill(process.pid, name);
      }
    });
  return abort.signal;
}

/**
 * Stops waiting for signals after a command, so that they do not affect the next one of a shell.
 */
export function forgetSignals(): void {
  for (const name of ['SIGINT', 'SIGTERM'] as const) process.removeAllListeners(name);
}

/** For commands that run as services: like a server, they ignore SIGHUP unless they have a terminal. */
export function outliveTerminal(): void {
  if (![0, 1, 2].some((fd) => isatty(fd))) process.on('SIGHUP', () => undefined);
}

export function aborted(signal: AbortSignal): Promise<void> {
  return new Promise((resolve) => {
    if (signal.aborted) resolve();
    else signal.addEventListener('abort', () => resolve(), { once: true });
  });
}

/** The longest time that Node's timers accept, ms: 24 days. With more, they fire at once. */
export const timerMsMax = 2 ** 31 - 1;
