/** The interface for time. Timers use the monotonic clock; the wall clock is for display, ids and certificates. */
export interface Clock {
  /** Milliseconds since an arbitrary moment, with fractions; never decreases. */
  mono(): number;
  /** Milliseconds since the Unix epoch; may jump. */
  wall(): number;
  /** Runs `fn` once after `ms`, which may be negative, unless cancelled. Does not keep the process alive. */
  after(ms: number, fn: () => void): Timer;
  /** Runs `fn` every `ms` until cancelled. Missed runs are not repeated. */
  every(ms: number, fn: () => void): Timer;
  /**
   * Runs `fn` after the I/O of the current event loop turn. Use it to split long work, and to batch everything that
   * arrives in one turn.
   */
  defer(fn: () => void): void;
}

/** The part of `Clock` that a one-off operation needs in order to wait and to measure time. */
export type OperationClock = Pick<Clock, 'mono' | 'wall' | 'after'>;

export interface Timer {
  cancel(): void;
}
