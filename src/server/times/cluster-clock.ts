/**
 * The time that a member stamps on its proposals. Times of revisions never decrease, so one clock
 * that is far ahead would spoil all later ones. A member whose clock is off therefore uses that of
 * the majority, which the peer probes report anyway.
 */
import type { Clock } from '../../base/clock.ts';

/** Clock differences up to this are considered normal, ms. */
export const clockSkewToleranceMs = 5000;

export class ClusterClock {
  /** See `PeerTransport.peerClocks`. Replaced when the member is created. */
  peerClocks: () => readonly number[] = () => [];
  readonly #clock: Pick<Clock, 'wall'>;
  /** The result of `seconds`, and the time on the clock here for which it was computed. */
  #seconds = 0;
  #wallMs = -1;

  constructor(clock: Pick<Clock, 'wall'>) {
    this.#clock = clock;
  }

  /** Seconds since 1970; 0 if no majority of the clocks agrees. Runs for each proposal. */
  seconds(): number {
    const wallMs = this.#clock.wall();
    if (wallMs !== this.#wallMs) {
      this.#wallMs = wallMs;
      this.#seconds = Math.max(0, Math.floor((findMajorityClock([wallMs, ...this.peerClocks()]) ?? 0) / 1000));
    }
    return this.#seconds;
  }

  /** Whether the clock here does not agree with a majority. */
  get isSkewed(): boolean {
    const wallMs = this.#clock.wall();
    return findMajorityClock([wallMs, ...this.peerClocks()]) !== wallMs;
  }
}

/** The first of these times that most of them are close to. */
function findMajorityClock(clocksMs: readonly number[]): number | undefined {
  return clocksMs.find(
    (ms) => 2 * clocksMs.filter((other) => Math.abs(other - ms) <= clockSkewToleranceMs).length > clocksMs.length,
  );
}
