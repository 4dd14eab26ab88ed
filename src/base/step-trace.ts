/**
 * `trace` lines in the log: the steps of a slow request, each with its duration, in etcd's format.
 */
import { formatDuration } from './duration.ts';
import type { Clock } from './clock.ts';
import type { Log } from './log.ts';

/** Duration above which a request's steps are logged, ms. */
export const slowTraceThresholdMs = 100;
export const slowTraceLogMessage = 'trace';

/** A step that ended at this time on the monotonic clock, ms. */
export interface TraceStep {
  readonly name: string;
  readonly endMs: number;
}

export interface SlowRequestTrace {
  readonly operation: string;
  readonly detail: readonly (readonly [string, unknown])[];
  readonly startMs: number;
  readonly endMs: number;
  /** The steps, in order. */
  readonly steps: readonly TraceStep[];
  /** Includes steps that took no measurable time. */
  readonly everyStep?: boolean;
}

/** The counter for trace ids in this process. */
let traces = 0;

/** Logs a trace if it took longer than `slowTraceThresholdMs`. */
export function logTraceIfSlow(log: Log, clock: Pick<Clock, 'mono' | 'wall'>, trace: SlowRequestTrace): void {
  const { operation, detail, startMs, endMs, steps } = trace;
  const duration = endMs - startMs;
  if (duration <= slowTraceThresholdMs || log.drops('info', slowTraceLogMessage)) return;
  const shownMs = trace.everyStep === true ? 0 : slowTraceThresholdMs / (steps.length + 1);
  const shown: string[] = [];
  let last = startMs;
  for (const { name, endMs: at } of steps) {
    const ms = at - last;
    if (ms > shownMs) shown.push(`'${name}'  (duration: ${formatDuration(ms)})`);
    last = at;
  }
  const wall = (ms: number): string => formatLogTimestamp(clock.wall() - (clock.mono() - ms));
  traces = (traces + 1) & 0x7fffffff;
  log.info(slowTraceLogMessage, {
    trace_id: traces,
    operation,
    detail: detail.length === 0 ? '' : `{${detail.map(([key, value]) => `${key}:${String(value)}; `).join('')}}`,
    duration: formatDuration(duration),
    start: wall(startMs),
    end: wall(endMs),
    steps: shown,
    step_count: shown.length,
  });
}

/** Formats a time as in the log, in UTC with microseconds. */
export function formatLogTimestamp(wallMs: number): string {
  const whole = Math.floor(wallMs);
  const micros = Math.floor((wallMs - whole) * 1000);
  return `${new Date(whole).toISOString().slice(0, 23)}${String(micros).padStart(3, '0')}Z`;
}
