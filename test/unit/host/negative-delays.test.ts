// Node 21 and later print a TimeoutNegativeWarning for a negative delay.
import { afterEach, expect, it, vi } from 'vitest';
import { clientClock } from '../../../src/client/timers.ts';
import { processClock } from '../../../src/host/process-clock.ts';
import { RealClock } from '../../../src/host/real-clock.ts';
import { TestLeaseClock } from '../../../src/testing/lease-clock.ts';

afterEach(() => vi.restoreAllMocks());

it.each(
  Object.entries({ clientClock, processClock, RealClock: new RealClock(), TestLeaseClock: new TestLeaseClock() }),
)('%s runs an overdue timer without a negative delay', async (_, clock) => {
  const timers = vi.spyOn(globalThis, 'setTimeout');
  await new Promise<void>((resolve) => clock.after(-2000, resolve));
  expect(timers.mock.calls[0]?.[1]).toBe(0);
});
