/** Limits how many bytes a second a member sends when it copies its store to others, in total. */
import type { Clock } from '../../../base/clock.ts';

export class SnapshotSendRateLimiter {
  readonly #clock: Pick<Clock, 'mono'>;
  readonly #bytesPerSecond: number;
  /** The time at which all pieces so far will have been sent, ms. */
  #sentAtMs = 0;

  /** @param bytesPerSecond  0: no limit */
  constructor(clock: Pick<Clock, 'mono'>, bytesPerSecond: number) {
    this.#clock = clock;
    this.#bytesPerSecond = bytesPerSecond;
  }

  /** Counts a piece, and returns the time to wait before it is sent, ms. */
  delayMs(bytes: number): number {
    if (this.#bytesPerSecond === 0) return 0;
    const now = this.#clock.mono();
    const at = Math.max(now, this.#sentAtMs);
    this.#sentAtMs = at + (bytes * 1000) / this.#bytesPerSecond;
    return at - now;
  }
}
