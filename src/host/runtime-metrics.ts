/** The runtime's metrics: event loop delay, garbage collection and heap size. */
import { constants, monitorEventLoopDelay, performance, PerformanceObserver } from 'node:perf_hooks';
import { getHeapStatistics } from 'node:v8';
import { Histogram } from '../base/metrics.ts';
import type { JsRuntimeMetrics } from '../base/runtime-metrics.ts';
import { EventLoopBlockTimes } from '../base/loop-block-times.ts';
import { readMemoryUsage } from './process-metrics.ts';
import { readMemoryLimitBytes } from './memory-limit.ts';
import { isBun, runtimeName } from './platform/runtime.ts';

/**
 * Interval at which the event loop's delay is measured, ms: 50 wake-ups a second cost nothing, and
 * a delay of 20 ms is noticed.
 */
const resolutionMs = 20;
const gcBuckets = [0.001, 0.01, 0.1, 1, 2, 5];

/** Starts the measurements; call it once per process. */
export function startRuntimeMetrics(): JsRuntimeMetrics {
  const delay = monitorEventLoopDelay({ resolution: resolutionMs });
  delay.enable();
  const gc = {
    minor: new Histogram(gcBuckets),
    major: new Histogram(gcBuckets),
    incremental: new Histogram(gcBuckets),
  };
  const turns = new EventLoopBlockTimes();
  return {
    ...(isBun ? observeBun() : observeV8(gc, turns)),
    gc,
    turns,
    /** The event loop delays since the last call, minus the sampling interval, which Node includes in each sample. */
    loopDelay() {
      const seconds = (ns: number): number => Math.max(0, ns / 1e9 - resolutionMs / 1000);
      const count = delay.count;
      const metrics = {
        count,
        sum: count === 0 ? 0 : seconds(delay.mean) * count,
        quantiles: [0.5, 0.9, 0.99, 1].map((q) => [q, count === 0 ? 0 : seconds(delay.percentile(q * 100))] as const),
      };
      delay.reset();
      return metrics;
    },
  };
}

type EngineMetrics = Pick<JsRuntimeMetrics, 'version' | 'loopUtilization' | 'allocated' | 'heap'>;

function observeV8(gc: JsRuntimeMetrics['gc'], turns: EventLoopBlockTimes): EngineMetrics {
  new PerformanceObserver((list) => {
    for (const entry of list.getEntries()) {
      const kind = (entry as unknown as { detail?: { kind?: number } }).detail?.kind;
      const into =
        kind === constants.NODE_PERFORMANCE_GC_MINOR
          ? gc.minor
          : kind === constants.NODE_PERFORMANCE_GC_MAJOR
            ? gc.major
            : gc.incremental;
      into.observe(entry.duration / 1000);
      turns.note('gc', entry.duration);
    }
  }).observe({ entryTypes: ['gc'] });
  let before = performance.eventLoopUtilization();
  return {
    version: process.version,
    loopUtilization() {
      const now = performance.eventLoopUtilization();
      const { utilization } = performance.eventLoopUtilization(now, before);
      before = now;
      return utilization;
    },
    allocated: () => getHeapStatistics().total_allocated_bytes,
    heap() {
      const s = getHeapStatistics();
      const { external, arrayBuffers } = readMemoryUsage();
      return { used: s.used_heap_size, total: s.total_heap_size, limit: s.heap_size_limit, external, arrayBuffers };
    },
  };
}

/**
 * Bun reports neither collections nor the event loop's idle time. Its `node:v8` statistics walk the whole heap, which
 * would block the loop for 50 ms per million objects, so these are the sizes after the last collection.
 */
function observeBun(): EngineMetrics {
  const limit = readMemoryLimitBytes();
  const sample = (): { readonly cpuMs: number; readonly atMs: number } => {
    const { user, system } = (process as unknown as { threadCpuUsage(): NodeJS.CpuUsage }).threadCpuUsage();
    return { cpuMs: (user + system) / 1000, atMs: performance.now() };
  };
  let last = sample();
  return {
    version: runtimeName,
    loopUtilization() {
      const before = last;
      last = sample();
      return Math.min(1, (last.cpuMs - before.cpuMs) / (last.atMs - before.atMs));
    },
    allocated: () => 0,
    heap() {
      const { heapUsed, heapTotal, external, arrayBuffers } = readMemoryUsage();
      // Bun counts external memory as used, but not as a part of the total.
      return { used: Math.min(heapUsed, heapTotal), total: heapTotal, limit, external, arrayBuffers };
    },
  };
}
