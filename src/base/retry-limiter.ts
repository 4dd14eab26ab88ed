/**
 * Retries operations a few at a time. If all operations that timed out in an overload were repeated at once, they
 * would time out again, and the overload would never end.
 */
import type { Clock } from './clock.ts';
import { Queue } from './queue.ts';
import { sleep } from './sleep.ts';

export interface RetryLimiterOptions {
  readonly clock: Pick<Clock, 'after'>;
  /** Pause after a failed attempt, ms. */
  readonly pauseMs: number;
  /** Maximum number of retries that are running or pausing. First attempts are not limited. */
  readonly concurrentMax: number;
}

export class RetryLimiter {
  readonly #options: RetryLimiterOptions;
  /** Each callback passes a slot to a waiting operation, and returns false if that was aborted. */
  readonly #waiting = new Queue<() => boolean>();
  #slotsUsed = 0;

  constructor(options: RetryLimiterOptions) {
    this.#options = options;
  }

  /**
   * Repeats `attempt` until it succeeds.
   * @throws the first error that `isRetryable` rejects; the signal's reason, but never while an attempt is running
   */
  async run<T>(attempt: () => Promise<T>, isRetryable: (error: unknown) => boolean, signal?: AbortSignal): Promise<T> {
    const { clock, pauseMs } = this.#options;
    for (let isRetry = false; ; isRetry = true) {
      if (isRetry) await this.#acquireSlot(signal);
      try {
        return await attempt();
      } catch (error) {
        if (!isRetryable(error)) throw error;
        await sleep(clock, pauseMs);
      } finally {
        if (isRetry) this.#releaseSlot();
      }
    }
  }

  async #acquireSlot(signal: AbortSignal | undefined): Promise<void> {
    signal?.throwIfAborted();
    if (this.#slotsUsed < this.#options.concurrentMax) {
      this.#slotsUsed++;
      return;
    }
    await new Promise<void>((resolve, reject) => {
      const abort = (): void => reject(signal?.reason);
      signal?.addEventListener('abort', abort);
      this.#waiting.push(() => {
        signal?.removeEventListener('abort', abort);
        resolve();
        return signal?.aborted !== true;
      });
    });
  }

  #releaseSlot(): void {
    while (this.#waiting.length > 0) if (this.#waiting.shift()?.() === true) return;
    this.#slotsUsed--;
  }
}
