/** Limits the total rate at which a member sends its store to other members, in bytes per second. */
import type { Clock } from '../../../base/clock.ts';

export class SnapshotSendRateLimiter {
  readonly #clock: Pick<Clock, 'mono'>;
  readonly #bytesPerSecond: number;
  /** The time at which all chunks so far will have been sent, ms. */
  #sentAtMs = 0;

  /** @param bytesPerSecond  0: no limit */
  constructor(clock: Pick<Clock, 'mono'>, bytesPerSecond: number) {
    this.#clock = clock;
    this.#bytesPerSecond = bytesPerSecond;
  }

  /** Accounts for a chunk, and returns the time to wait before sending it, ms. */
  delayMs(bytes: number): number {
    if (this.#bytesPerSecond === 0) return 0;
    const now = this.#clock.mono();
    const at = Math.max(now, this.#sentAtMs);
    this.#sentAtMs = at + (bytes * 1000) / this.#bytesPerSecond;
    return at - now;
  }
}
