// Tests negative timer delays and those above 24.8 days, which Node would replace by 1 ms with a warning.
import { afterEach, expect, it, onTestFinished, vi } from 'vitest';
import { clientClock } from '../../../src/client/timers.ts';
import { processClock } from '../../../src/host/process-clock.ts';
import { RealClock } from '../../../src/host/real-clock.ts';
import { TestLeaseClock } from '../../../src/testing/lease-clock.ts';

afterEach(() => vi.restoreAllMocks());

const clocks = Object.entries({
  clientClock,
  processClock,
  RealClock: new RealClock(),
  TestLeaseClock: new TestLeaseClock(),
});

it.each(clocks)('%s runs an overdue timer without a negative delay', async (_, clock) => {
  const timers = vi.spyOn(globalThis, 'setTimeout');
  await new Promise<void>((resolve) => clock.after(-2000, resolve));
  expect(timers.mock.calls[0]?.[1]).toBe(0);
});

it.each(clocks)('%s limits a delay of a year to the maximum of Node', (_, clock) => {
  const timers = vi.spyOn(globalThis, 'setTimeout');
  clock.after(365 * 86_400_000, () => {}).cancel();
  expect(timers.mock.calls[0]?.[1]).toBe(2 ** 31 - 1);
});

it('processClock fires a 30-day timer on time, and can cancel it beyond 24.8 days', () => {
  vi.useFakeTimers();
  onTestFinished(() => void vi.useRealTimers());
  const monthMs = 30 * 86_400_000;
  const fired: string[] = [];
  processClock.after(monthMs, () => fired.push('kept'));
  const cancelled = processClock.after(monthMs, () => fired.push('cancelled'));
  vi.advanceTimersByTime(monthMs - 1);
  expect(fired).toEqual([]);
  cancelled.cancel();
  vi.advanceTimersByTime(1);
  expect(fired).toEqual(['kept']);
});
