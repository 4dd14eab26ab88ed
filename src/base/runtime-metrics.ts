/** The interface through which a member reads metrics of the JavaScript runtime. */
import type { Histogram } from './metrics.ts';
import type { EventLoopBlockTimes } from './loop-block-times.ts';

/** Garbage collection, event loop and heap metrics. */
export interface JsRuntimeMetrics {
  readonly version: string;
  readonly gc: Readonly<Record<'minor' | 'major' | 'incremental', Histogram>>;
  /** How long each kind of work blocked the event loop. */
  readonly turns: EventLoopBlockTimes;
  /** Event loop delays since the last scrape, in seconds. */
  loopDelay(): {
    readonly quantiles: readonly (readonly [number, number])[];
    readonly sum: number;
    readonly count: number;
  };
  /** The fraction of time that the event loop was busy since the last scrape. */
  loopUtilization(): number;
  /** The number of bytes ever allocated on the heap, including freed ones. */
  allocated(): number;
  heap(): Readonly<Record<'used' | 'total' | 'limit' | 'external' | 'arrayBuffers', number>>;
}
