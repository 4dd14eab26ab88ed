// Tests the log line for a slow request: which steps it lists, and their times.
import { expect, it } from 'vitest';
import type { Log } from '../../../src/base/log.ts';
import { logTraceIfSlow, type SlowRequestTrace, formatLogTimestamp } from '../../../src/base/step-trace.ts';

const lines: Record<string, unknown>[] = [];
const log = {
  info: (_: string, fields: Record<string, unknown>) => lines.push(fields),
  drops: () => false,
} as unknown as Log;
/** A frozen clock, on which monotonic time 0 corresponds to 00:00:01 UTC. */
const clock = { mono: () => 5000, wall: () => Date.UTC(2026, 0, 1) + 6000 };
function told(trace: Partial<SlowRequestTrace>): Record<string, unknown> | undefined {
  lines.length = 0;
  logTraceIfSlow(log, clock, { operation: 'range', detail: [], startMs: 1000, endMs: 1120, steps: [], ...trace });
  return lines[0];
}

it('a request trace is not logged for 100 ms or less', () => {
  expect(told({ endMs: 1100 })).toBeUndefined();
  expect(told({ endMs: 1100.5 })).toMatchObject({ duration: '100.5ms', step_count: 0 });
});

it('a request trace lists only slow steps, or all non-zero steps with everyStep', () => {
  const steps = [
    { name: 'a', endMs: 1025 },
    { name: 'b', endMs: 1025 },
    { name: 'c', endMs: 1051 },
  ];
  const shown = { a: "'a'  (duration: 25ms)", c: "'c'  (duration: 26ms)" };
  expect(told({ steps })).toMatchObject({ steps: [shown.c], step_count: 1 });
  expect(told({ steps, everyStep: true })).toMatchObject({ steps: [shown.a, shown.c], step_count: 2 });
});

it('a request trace logs the operation, details, times and a unique ID', () => {
  const first = told({
    detail: [
      ['key', 'a'],
      ['count', 2],
    ],
  });
  expect(first).toMatchObject({
    operation: 'range',
    detail: '{key:a; count:2; }',
    duration: '120ms',
    start: '2026-01-01T00:00:02.000000Z',
    end: '2026-01-01T00:00:02.120000Z',
  });
  const second = told({});
  expect([second?.['detail'], second?.['trace_id']]).toEqual(['', (first?.['trace_id'] as number) + 1]);
});

it('formatLogTimestamp includes microseconds', () => {
  expect(formatLogTimestamp(Date.UTC(2026, 0, 1) + 7.0625)).toBe('2026-01-01T00:00:00.007062Z');
});
