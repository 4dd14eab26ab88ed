/** The longest time that each kind of work has blocked the event loop, for metrics. */
import type { Clock } from './clock.ts';

/**
 * The kinds of work that can block the event loop:
 * - `requests`: handling data from a connection.
 * - `apply`: applying committed entries.
 * - `raft`: consensus, including the entries that it applies in the same turn.
 * - `store`: commits, checkpoints and rewrites.
 * - `mvcc`: long reads, compactions and watchers.
 * - `member`: large responses and periodic tasks.
 * - `gc`: garbage collections, which also interrupt the other kinds.
 */
export type EventLoopWorkKind = 'requests' | 'apply' | 'raft' | 'store' | 'mvcc' | 'member' | 'gc';

export class EventLoopBlockTimes {
  readonly #longestMs: Record<EventLoopWorkKind, number> = {
    requests: 0,
    apply: 0,
    raft: 0,
    store: 0,
    mvcc: 0,
    member: 0,
    gc: 0,
  };

  note(work: EventLoopWorkKind, ms: number): void {
    if (ms > this.#longestMs[work]) this.#longestMs[work] = ms;
  }

  /** Wraps a clock so that the run time of its callbacks is recorded under the given kind of work. */
  measured(clock: Clock, work: EventLoopWorkKind): Clock {
    const timed = (fn: () => void) => (): void => {
      const start = clock.mono();
      fn();
      this.note(work, clock.mono() - start);
    };
    return {
      mono: () => clock.mono(),
      wall: () => clock.wall(),
      after: (ms, fn) => clock.after(ms, timed(fn)),
      every: (ms, fn) => clock.every(ms, timed(fn)),
      defer: (fn) => clock.defer(timed(fn)),
    };
  }

  /** Returns the longest blocking time of each kind of work since the last call, in ms, and resets the times. */
  take(): [EventLoopWorkKind, number][] {
    const taken = Object.entries(this.#longestMs) as [EventLoopWorkKind, number][];
    for (const [work] of taken) this.#longestMs[work] = 0;
    return taken;
  }
}
