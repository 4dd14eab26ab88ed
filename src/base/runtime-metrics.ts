/** Figures of the JavaScript runtime, for metrics. */
import type { Histogram } from './metrics.ts';
import type { EventLoopBlockTimes } from './loop-block-times.ts';

/** Figures of the JavaScript runtime. */
export interface JsRuntimeMetrics {
  readonly version: string;
  readonly gc: Readonly<Record<'minor' | 'major' | 'incremental', Histogram>>;
  /** What blocked the event loop for how long. */
  readonly turns: EventLoopBlockTimes;
  /** Delays of the event loop since the last reading, in seconds. */
  loopDelay(): {
    readonly quantiles: readonly (readonly [number, number])[];
    readonly sum: number;
    readonly count: number;
  };
  /** Share of time in which the event loop was busy, since the last reading. */
  loopUtilization(): number;
  /**
   * Approximate number of bytes ever allocated on the heap, including freed ones; never decreases.
   */
  allocated(): number;
  heap(): Readonly<Record<'used' | 'total' | 'limit' | 'external' | 'arrayBuffers', number>>;
}
