import type { Clock } from './clock.ts';

/**
 * Resolves after `ms`, or as soon as the signal is aborted. Always removes its abort listener, which would otherwise
 * leak in a long-running service.
 */
export function sleep(clock: Pick<Clock, 'after'>, ms: number, signal?: AbortSignal): Promise<void> {
  if (signal?.aborted === true) return Promise.resolve();
  return new Promise((resolve) => {
    const end = (): void => {
      timer.cancel();
      signal?.removeEventListener('abort', end);
      resolve();
    };
    const timer = clock.after(ms, signal === undefined ? resolve : end);
    signal?.addEventListener('abort', end);
  });
}
