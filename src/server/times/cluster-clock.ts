/**
 * The time that a member stamps on its proposals. A member with a skewed clock uses the majority's time, which the peer
 * probes already report.
 */
import type { Clock } from '../../base/clock.ts';
import { clockSkewToleranceMs } from '../../store/times/select-revision.ts';

/** The clocks are compared at most once in this many ms. It divides a second, so the local second is exact. */
const compareIntervalMs = 20;

export class ClusterClock {
  /** Returns the peers' current times; see `PeerTransport.peerClocks`. Set when the member is created. */
  peerClocks: () => readonly number[] = () => [];
  /** Returns the number of voting members, including those whose clocks are unknown. Set when the member is created. */
  voterCount: () => number = () => 1;
  readonly #clock: Pick<Clock, 'wall'>;
  /** The cached result of `seconds`, and the interval of the local wall clock in which it was computed. */
  #seconds = 0;
  #interval = -1;

  constructor(clock: Pick<Clock, 'wall'>) {
    this.#clock = clock;
  }

  /** Seconds since 1970; 0 if no majority of the clocks agrees. Runs for each proposal. */
  seconds(): number {
    const wallMs = this.#clock.wall();
    const interval = Math.floor(wallMs / compareIntervalMs);
    if (interval !== this.#interval) {
      this.#interval = interval;
      // Require a majority of all voters, so that a partitioned member does not trust its own clock: its proposals may
      // be committed after it reconnects.
      const majorityMs = findMajorityClock([wallMs, ...this.peerClocks()], this.voterCount());
      this.#seconds = Math.max(0, Math.floor((majorityMs ?? 0) / 1000));
    }
    return this.#seconds;
  }

  /** Whether the local clock disagrees with the majority. */
  get isSkewed(): boolean {
    const wallMs = this.#clock.wall();
    return findMajorityClock([wallMs, ...this.peerClocks()]) !== wallMs;
  }
}

/**
 * Returns the first time in `clocksMs` that agrees with a majority of the clocks, within the skew tolerance. The
 * majority is taken of at least `countMin` clocks; missing ones count as disagreeing.
 */
function findMajorityClock(clocksMs: readonly number[], countMin = 0): number | undefined {
  const count = Math.max(clocksMs.length, countMin);
  return clocksMs.find(
    (ms) => 2 * clocksMs.filter((other) => Math.abs(other - ms) <= clockSkewToleranceMs).length > count,
  );
}
